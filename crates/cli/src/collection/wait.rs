//! When a load, an update or a release is done.

use std::time::Duration;

use client::Operator;
use client::proto::{
    DescribeCollectionRequest, DescribeCollectionResponse, ListTasksRequest, LoadStatus, Replica,
};
use console::{Code, Failure, Output, Progress};

use super::collection_ref;
use crate::change::{ChangeFlags, held_up};

/// As many as a coordinator lists.
const TASKS_MAX: u32 = 10_000;
const LOOK: Duration = Duration::from_millis(500);

/// What `--wait` waits for.
#[derive(PartialEq, Eq)]
pub(super) enum Goal {
    /// Every replica serves every shard, with all that was put before.
    Loaded,
    /// Every replica serves every shard, and only on the nodes that they may use.
    Updated,
    /// No worker holds these partitions any more; none: the whole collection.
    Released(Vec<u64>),
}

impl Goal {
    /// Returns at once without `--wait`.
    pub(super) async fn wait(
        &self,
        operator: &Operator,
        collection: &str,
        flags: &ChangeFlags,
        output: &Output,
    ) -> Result<(), Failure> {
        let Some(mut wait) = flags.wait() else { return Ok(()) };
        let progress = match self {
            Self::Loaded => Some(Progress::bar(output, "loading", 100)),
            Self::Updated | Self::Released(_) => None,
        };
        // Linearizable whatever the flags say: a state from before the write could pass for done.
        let (read, mut asked_at) = (Some(Default::default()), None);
        loop {
            let request =
                DescribeCollectionRequest { read, collection: Some(collection_ref(collection)) };
            let found = operator.describe_collection(request).await?;
            if let Some((progress, load)) = progress.as_ref().zip(found.load.as_ref()) {
                progress.set(load.percent.into());
            }
            let asked_at =
                *asked_at.get_or_insert(found.header.as_ref().map_or(0, |it| it.revision));
            let id = found.spec.as_ref().map(|it| it.collection_id);
            let missing = match self {
                Self::Loaded => match self.not_served(found)? {
                    None => not_searched(operator, id, asked_at).await,
                    missing => missing,
                },
                Self::Updated => self.not_served(found)?,
                Self::Released(partitions) => still_held(operator, found, partitions).await?,
            };
            let Some(missing) = missing else { return Ok(()) };
            wait.pause(&format!("collection {collection} {missing}")).await?;
        }
    }

    fn not_served(&self, found: DescribeCollectionResponse) -> Result<Option<String>, Failure> {
        let load = found.load.unwrap_or_default();
        let why = held_up(&load.waiting_for, &load.unblocked_by);
        let is_done = |replica: &&Replica| {
            replica.phase == "serving"
                && replica.shards.iter().all(|shard| shard.serviceable)
                && (*self == Self::Loaded || replica.ro_nodes.is_empty())
        };
        match load.status() {
            LoadStatus::Loading => Ok(Some(format!("is loaded to {} %{why}", load.percent))),
            LoadStatus::Loaded => {
                let (done, all) =
                    (found.replicas.iter().filter(is_done).count(), found.replicas.len());
                Ok((done < all).then(|| format!("has {done} of {all} replicas in place{why}")))
            }
            _ if load.failure.is_empty() => {
                Err(Failure::new(Code::Conflict, "the collection is not loaded any more"))
            }
            _ => Err(Failure::failed(format!("the load failed: {}", load.failure))),
        }
    }
}

async fn not_searched(operator: &Operator, id: Option<u64>, revision: u64) -> Option<String> {
    let waited = operator.with_deadline(LOOK).until_served(id, revision).await;
    waited.err().map(|error| match error.refused() {
        Some(refusal) => format!("is loaded, and {}", refusal.message),
        None => error.to_string(),
    })
}

async fn still_held(
    operator: &Operator,
    found: DescribeCollectionResponse,
    partitions: &[u64],
) -> Result<Option<String>, Failure> {
    let load = found.load.unwrap_or_default();
    let is_meant = |partition: &u64| partitions.is_empty() || partitions.contains(partition);
    if load.partitions.iter().any(|partition| is_meant(&partition.partition_id)) {
        return Err(Failure::new(Code::Conflict, "it was loaded again meanwhile"));
    }
    if found.current.is_some_and(|target| target.partition_ids.iter().any(is_meant)) {
        let why = held_up(&load.waiting_for, &load.unblocked_by);
        return Ok(Some(format!("still serves the partitions{why}")));
    }
    let request = ListTasksRequest { read: Some(Default::default()), limit: TASKS_MAX };
    let listed = operator.list_tasks(request).await?;
    let own = listed.tasks.iter().filter(|task| task.collection_id == load.collection_id);
    Ok(match own.filter(|task| task.state == "leaving").count() {
        0 if listed.total <= TASKS_MAX.into() => None,
        0 => Some(format!("may still be held: workers have {} things to do", listed.total)),
        count => Some(format!("still has {count} items on workers")),
    })
}
