//! Who leads the shards of collections, for proxies: a watch that survives its connections, and a
//! cache that drops what the watch says is no longer so.
//! Called by proxies, the command line and the tests.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};
use tonic::codec::Streaming;

use crate::agent::clock::Clock;
use crate::channel::DECODE_BYTES_MAX;
use crate::collections::collection_numbered;
use crate::demand::{Demands, InUse};
use crate::error::Error;
use crate::operator::Operator;
use crate::proto;
use crate::proto::collection_service_client::CollectionServiceClient;
use crate::router_lease::RouterLease;

/// Before a watch that nobody served for the whole deadline is opened again.
const PAUSE: Duration = Duration::from_millis(500);
/// A stream that says nothing for this long is given up: coordinators speak every 5 s.
const SILENCE_MAX: Duration = Duration::from_secs(15);
/// How long a caller that could have a stale answer waits for a fresh one, and how often one does.
const FRESH_WITHIN: Duration = Duration::from_millis(500);
const FRESH_EVERY: Duration = Duration::from_secs(2);

/// What has to be dropped of what a proxy cached.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LeaderChange {
    /// Of these collections.
    Collections {
        /// At which they changed.
        revision: u64,
        /// Ascending.
        collection_ids: Vec<u64>,
    },
    /// Everything: what happened until then is not known. The first change of every watch.
    Everything {
        /// Later changes are told. What was read at an earlier revision must not be kept.
        revision: u64,
    },
}

/// A watch of shard leaders that goes on at another coordinator, from the last revision, after any
/// break. It fails only if nobody serves it for as long as the operator's deadline.
#[derive(Debug)]
pub struct LeaderWatch {
    operator: Operator,
    proxy: String,
    stream: Option<(String, Streaming<proto::WatchShardLeadersResponse>)>,
    /// The last revision heard of; 0: none yet.
    position: u64,
    broke: Option<(String, Error)>,
}

impl Operator {
    /// Watches shard leaders under the name of a proxy, 1 to 128 bytes. The first connection is
    /// made by the first `next` or `opened`.
    pub fn watch_shard_leaders(&self, proxy: impl Into<String>) -> LeaderWatch {
        LeaderWatch {
            operator: self.apart(),
            proxy: proxy.into(),
            stream: None,
            position: 0,
            broke: None,
        }
    }
}

impl LeaderWatch {
    /// Returns once a coordinator serves the watch. From which revision on changes are told, the
    /// first `next` says.
    pub async fn opened(&mut self) -> Result<(), Error> {
        if self.stream.is_some() {
            return Ok(());
        }
        let (proxy, from_revision) = (self.proxy.clone(), self.position);
        let ask = |channel| {
            let request = proto::WatchShardLeadersRequest { proxy: proxy.clone(), from_revision };
            async move {
                CollectionServiceClient::new(channel)
                    .max_decoding_message_size(DECODE_BYTES_MAX)
                    .watch_shard_leaders(request)
                    .await
            }
        };
        self.stream = Some(self.operator.open(self.broke.take(), ask).await?);
        Ok(())
    }

    /// Whether a stream is open now.
    pub fn is_open(&self) -> bool {
        self.stream.is_some()
    }

    /// The next change.
    pub async fn next(&mut self) -> Result<LeaderChange, Error> {
        loop {
            self.opened().await?;
            if let Some(change) = self.once().await {
                return Ok(change);
            }
        }
    }

    /// The next message, if it is a change; a broken stream is left.
    async fn once(&mut self) -> Option<LeaderChange> {
        let (address, stream) = self.stream.as_mut()?;
        let error = match timeout(SILENCE_MAX, stream.message()).await {
            Ok(Ok(Some(message))) => {
                let revision = message.revision;
                // 1. Leaders are read. 2. They change. 3. The coordinator begins this watch, after
                // the change: nobody would tell of it.
                let first = self.position == 0;
                self.position = self.position.max(revision);
                if message.everything || first {
                    return Some(LeaderChange::Everything { revision });
                }
                let collection_ids = message.collection_ids;
                let changed = !collection_ids.is_empty();
                return changed.then_some(LeaderChange::Collections { revision, collection_ids });
            }
            Ok(Ok(None)) => Error::unreachable(address, "the stream ended"),
            Ok(Err(status)) => Error::from_status(address, &status),
            Err(_) => Error::unreachable(address, "the stream went silent"),
        };
        self.broke = Some((address.clone(), error));
        self.stream = None;
        None
    }
}

/// The leaders of collections as last read, without those that the watch has invalidated since.
/// While nobody serves the watch, or the leader renews no lease, every question is asked anew.
#[derive(Debug)]
pub struct ShardLeaderCache {
    pub(crate) operator: Operator,
    kept: Mutex<Kept>,
    demands: Demands,
    clock: Clock,
}

/// The leaders of a collection for a caller that accepts stale answers.
#[derive(Debug, Clone, PartialEq)]
pub enum Leaders {
    /// As [`ShardLeaderCache::leaders`] gives them.
    Fresh(Arc<proto::GetShardLeadersResponse>),
    /// As they were when the group was lost. Mark what is read through them as stale.
    Stale(Arc<proto::GetShardLeadersResponse>),
}

#[derive(Debug, Default)]
struct Kept {
    /// A watch is served and has said from which revision on.
    followed: bool,
    /// None: the lease has ended.
    leased_until: Option<Instant>,
    leaders: BTreeMap<u64, Arc<proto::GetShardLeadersResponse>>,
    stale: BTreeMap<u64, Stale>,
    /// By collection, the revision of its last change: an answer of before is not kept.
    changed: BTreeMap<u64, u64>,
    /// The same for all.
    floor: u64,
}

/// What was kept when a watch broke.
#[derive(Debug)]
struct Stale {
    answer: Arc<proto::GetShardLeadersResponse>,
    since: Instant,
    ask_at: Instant,
}

impl ShardLeaderCache {
    /// An empty cache; it keeps nothing until it is `run`.
    pub fn new(operator: Operator) -> Self {
        Self {
            operator,
            kept: Mutex::default(),
            demands: Demands::default(),
            clock: Clock::default(),
        }
    }

    /// The leaders of a collection: kept, or asked for at the revision of their last change.
    pub async fn leaders(
        &self,
        collection_id: u64,
    ) -> Result<Arc<proto::GetShardLeadersResponse>, Error> {
        let at_least = {
            let kept = self.kept();
            if let Some(found) = kept.leaders.get(&collection_id) {
                return Ok(Arc::clone(found));
            }
            kept.floor_of(collection_id)
        };
        let mut read = self.operator.options().read;
        read.min_revision = read.min_revision.max(at_least);
        let request = proto::GetShardLeadersRequest {
            read: Some(read),
            collection: Some(collection_numbered(collection_id)),
            with_unserviceable: false,
        };
        let answer = Arc::new(self.operator.get_shard_leaders(request).await?);
        self.keep(collection_id, &answer);
        Ok(answer)
    }

    /// The leaders for one search; hold them until it is over. A collection that is loaded on
    /// demand is loaded if it has to be, within the operator's deadline, and once for all searches
    /// that wait. Its use is reported only while the cache is [`run`](Self::run).
    pub async fn for_search(&self, collection_id: u64) -> Result<InUse, Error> {
        let leaders = match self.leaders(collection_id).await {
            Err(error) if error.is_on_demand() => {
                let loaded = self.demands.load(&self.operator, collection_id).await?;
                self.keep(collection_id, &loaded);
                loaded
            }
            found => found?,
        };
        Ok(self.in_use(leaders))
    }

    /// Counts a search by leaders that [`Self::leaders_or_stale`] has given.
    pub fn in_use(&self, leaders: Arc<proto::GetShardLeadersResponse>) -> InUse {
        self.demands.in_use(leaders)
    }

    fn keep(&self, collection_id: u64, answer: &Arc<proto::GetShardLeadersResponse>) {
        let mut kept = self.kept();
        let revision = answer.header.as_ref().map_or(0, |header| header.revision);
        // 1. The leaders are read. 2. They change, and the watch says so. 3. The answer arrives:
        // kept, it would stay until the next change.
        if kept.followed && kept.leased_until.is_some() && revision >= kept.floor_of(collection_id)
        {
            kept.leaders.insert(collection_id, Arc::clone(answer));
            kept.stale.remove(&collection_id);
        }
    }

    /// The same, but for the group's `stale_read_ms` after the watch broke, what was kept until
    /// then stands in for an answer.
    pub async fn leaders_or_stale(&self, collection_id: u64) -> Result<Leaders, Error> {
        let has_turn = self.kept().take_turn(collection_id);
        if has_turn {
            match timeout(FRESH_WITHIN, self.leaders(collection_id)).await {
                Err(_) | Ok(Err(Error::Deadline { .. })) => {}
                Ok(answer) => return answer.map(Leaders::Fresh),
            }
        }
        let stale = self.kept().stale_of(collection_id);
        match stale {
            Some(stale) => Ok(Leaders::Stale(stale)),
            None => self.leaders(collection_id).await.map(Leaders::Fresh),
        }
    }

    /// Whether the leaders of a collection are kept now.
    pub fn is_kept(&self, collection_id: u64) -> bool {
        self.kept().leaders.contains_key(&collection_id)
    }

    /// Takes a change in, for callers that have a watch of their own.
    pub fn apply(&self, change: &LeaderChange) {
        let mut kept = self.kept();
        match change {
            LeaderChange::Collections { revision, collection_ids } => {
                for collection_id in collection_ids {
                    kept.leaders.remove(collection_id);
                    kept.stale.remove(collection_id);
                    let changed = kept.changed.entry(*collection_id).or_default();
                    *changed = (*changed).max(*revision);
                }
            }
            LeaderChange::Everything { revision } => {
                kept.leaders.clear();
                kept.floor = kept.floor.max(*revision);
                let floor = kept.floor;
                kept.changed.retain(|_, changed| *changed > floor);
            }
        }
    }

    /// Follows the watch under the name of this proxy, and reports use, until it is dropped.
    pub async fn run(&self, proxy: &str) {
        futures::future::join(self.hold(proxy), self.demands.report(&self.operator)).await;
    }

    async fn hold(&self, proxy: &str) {
        let mut lease = match RouterLease::new(&self.operator, proxy, self.clock.clone()) {
            Ok(lease) => lease,
            Err(error) => return tracing::warn!(%error, "no shard leaders are cached"),
        };
        self.renew(&mut lease).await;
        let renewing = async {
            loop {
                self.renew(&mut lease).await;
            }
        };
        futures::future::join(self.follow(proxy), renewing).await;
    }

    async fn renew(&self, lease: &mut RouterLease) {
        let (change, until) = lease.renew().await;
        change.inspect(|change| self.apply(change));
        self.kept().leased_until = Some(until);
    }

    async fn follow(&self, proxy: &str) {
        let mut watch = self.operator.watch_shard_leaders(proxy);
        let _following = Following(self);
        loop {
            if let Err(error) = watch.opened().await {
                tracing::debug!(%error, "nobody serves the watch of shard leaders");
                sleep(PAUSE).await;
                continue;
            }
            while watch.is_open() {
                if let Some(change) = watch.once().await {
                    self.apply(&change);
                }
                if watch.is_open() {
                    self.kept().follow(watch.position);
                }
            }
            self.kept().unfollow();
        }
    }

    fn kept(&self) -> MutexGuard<'_, Kept> {
        let mut kept = self.kept.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(end) = kept.leased_until.take_if(|end| *end <= self.clock.now()) {
            kept.doubt(self.clock.now().duration_since(end));
        }
        kept
    }
}

/// Whoever drops `run` ends the watch: nothing may be kept any more.
struct Following<'a>(&'a ShardLeaderCache);

impl Drop for Following<'_> {
    fn drop(&mut self) {
        self.0.kept().unfollow();
    }
}

impl Kept {
    /// Changes after this revision are told from now on.
    fn follow(&mut self, revision: u64) {
        if !self.followed {
            self.followed = true;
            self.floor = self.floor.max(revision);
        }
    }

    /// Nobody tells of changes: whoever leads now may be gone at any moment.
    fn unfollow(&mut self) {
        self.followed = false;
        self.doubt(Duration::ZERO);
    }

    /// What is kept has not been certain for so long.
    fn doubt(&mut self, lapsed: Duration) {
        let now = Instant::now();
        let since = now.checked_sub(lapsed).unwrap_or(now);
        let last = std::mem::take(&mut self.leaders).into_iter();
        self.stale.extend(
            last.map(|(collection_id, answer)| {
                (collection_id, Stale { answer, since, ask_at: now })
            }),
        );
        self.stale.retain(|_, stale| stale.may_be_used());
    }

    /// Whether this caller tries to replace a stale answer. A member without a quorum serves the
    /// watch for a while, but no read: not every search is to wait for it.
    fn take_turn(&mut self, collection_id: u64) -> bool {
        let now = Instant::now();
        let Some(stale) = self.stale.get_mut(&collection_id) else { return false };
        let has_turn = self.followed && now >= stale.ask_at;
        if has_turn {
            stale.ask_at = now + FRESH_EVERY;
        }
        has_turn
    }

    fn stale_of(&self, collection_id: u64) -> Option<Arc<proto::GetShardLeadersResponse>> {
        let stale = self.stale.get(&collection_id)?;
        stale.may_be_used().then(|| Arc::clone(&stale.answer))
    }

    fn floor_of(&self, collection_id: u64) -> u64 {
        self.changed.get(&collection_id).copied().unwrap_or_default().max(self.floor)
    }
}

impl Stale {
    fn may_be_used(&self) -> bool {
        self.since.elapsed() < Duration::from_millis(self.answer.stale_read_ms)
    }
}
