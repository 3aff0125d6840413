//! One search across the shards of a collection, whose answers all have the same layout.
//! How a shard leader is called is up to the router.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::future::try_join_all;
use tokio::time::{Instant, sleep};

use crate::error::{Error, Refused};
use crate::leaders::{LeaderChange, ShardLeaderCache};
use crate::proto::ShardLeaders;
use crate::search::pauses;

const PAUSE_MIN: Duration = Duration::from_millis(5);
const PAUSE_MAX: Duration = Duration::from_millis(100);

/// Which shard has which rows, in the view by which a shard leader has searched.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Layout {
    /// Between two versions, rows may have moved to another shard. Publications do not change it.
    pub version: u64,
    /// How many shards the collection had at that version.
    pub shards: u32,
}

impl ShardLeaderCache {
    /// Searches all shards at once, and gives their answers by channel. Together these have each
    /// row once, also while rows move between shards.
    ///
    /// `search_shard` asks one of the shard's leaders, and returns its answer with the
    /// [layout](crate::query::SearchPlan::layout) of its plan. It is called again for a shard that
    /// has answered by an older layout than another, within the operator's deadline. Its first
    /// error ends the search.
    pub async fn search<T, E, F>(
        &self,
        collection_id: u64,
        search_shard: impl Fn(ShardLeaders) -> F,
    ) -> Result<BTreeMap<String, T>, E>
    where
        E: From<Error>,
        F: Future<Output = Result<(T, Layout), E>>,
    {
        let after = self.operator.options().deadline;
        let end = Instant::now() + after;
        let mut pauses = pauses(PAUSE_MIN, PAUSE_MAX);
        let mut answers = BTreeMap::<String, (T, Layout)>::new();
        let mut replicas = BTreeSet::new();
        loop {
            let known = self.for_search(collection_id).await?;
            let leaders = known.shards.iter().flat_map(|shard| &shard.leaders);
            let present = BTreeSet::from_iter(leaders.map(|leader| leader.replica_id));
            // The id may have gone to another collection, which has other replicas in any case.
            if present.is_disjoint(&replicas) {
                answers.clear();
            }
            replicas = present;
            let due = known.shards.iter().filter(|shard| !answers.contains_key(&shard.channel));
            let due = Vec::from_iter(due.cloned());
            let channels = Vec::from_iter(due.iter().map(|shard| shard.channel.clone()));
            let found = try_join_all(due.into_iter().map(&search_shard)).await?;
            answers.extend(channels.into_iter().zip(found));

            let newest = answers.values().map(|(_, layout)| *layout).max().unwrap_or_default();
            answers.retain(|_, (_, layout)| *layout == newest);
            let behind = known.shards.iter().find(|shard| !answers.contains_key(&shard.channel));
            let why = if let Some(shard) = behind {
                format!("the leader of {} does not know yet that rows have moved", shard.channel)
            } else if usize::try_from(newest.shards).is_ok_and(|all| all <= known.shards.len()) {
                return Ok(answers.into_iter().map(|(channel, it)| (channel, it.0)).collect());
            } else {
                let collection_ids = vec![collection_id];
                self.apply(&LeaderChange::Collections { revision: newest.version, collection_ids });
                "rows have moved to a shard whose leader is not known yet".to_owned()
            };
            let pause = pauses.next().unwrap_or(PAUSE_MAX);
            if Instant::now() + pause >= end {
                let last = Refused::unavailable("VIEW_BEHIND", why);
                return Err(Error::Deadline { after, last: Some(Box::new(last)) }.into());
            }
            sleep(pause).await;
        }
    }
}
