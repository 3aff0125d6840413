//! Small tenants, query workers whose loads take no time, and a router that asks them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use client::demo::{DemoQueryOptions, DemoQueryWorker};
use client::proto::SetOnDemandRequest;
use client::query::{self, ItemId, QueryOptions};
use client::{CancellationToken, Endpoints, InUse, Operator, ShardLeaderCache};
use console::Failure;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use super::calls::{Calls, SEGMENT_BYTES};
use super::node::channels;
use crate::group::{Group, wait};

pub(super) const SEGMENTS: u64 = 3;
pub(super) const PATIENCE: Duration = Duration::from_secs(900);
const SEARCH_DEADLINE: Duration = Duration::from_secs(10);
/// A router learns of a release a moment after the node.
const AGAIN: Duration = Duration::from_millis(2);
/// The default of the setting `node_memory_percent`.
const USABLE_PERCENT: u64 = 90;

/// The workers end when this is dropped.
pub(super) struct Fleet {
    pub(super) calls: Calls,
    pub(super) operator: Operator,
    endpoints: Endpoints,
    memory_bytes: u64,
    workers: BTreeMap<String, (DemoQueryWorker, CancellationToken)>,
    tasks: JoinSet<()>,
    cache: Arc<ShardLeaderCache>,
    /// The most that a worker had in use when a search came.
    peak_bytes: AtomicU64,
}

impl Fleet {
    /// So many nodes, each with room for so many replicas.
    pub(super) async fn start(group: &Group, nodes: u64, room: u64) -> Result<Self, Failure> {
        let (endpoints, operator) =
            (group.endpoints()?, group.operator.with_deadline(SEARCH_DEADLINE));
        let channels = channels(&endpoints).map_err(|error| Failure::failed(error.to_string()))?;
        let mut fleet = Self {
            calls: Calls { channels },
            cache: Arc::new(ShardLeaderCache::new(operator.clone())),
            operator,
            endpoints,
            memory_bytes: (room * SEGMENTS * SEGMENT_BYTES).div_ceil(USABLE_PERCENT) * 100,
            workers: BTreeMap::new(),
            tasks: JoinSet::new(),
            peak_bytes: AtomicU64::new(0),
        };
        let cache = Arc::clone(&fleet.cache);
        fleet.tasks.spawn(async move { cache.run("bench").await });
        for _ in 0..nodes {
            fleet.add_node().await?;
        }
        Ok(fleet)
    }

    /// Returns once it has joined its resource group and told its memory.
    pub(super) async fn add_node(&mut self) -> Result<(), Failure> {
        let name = format!("bench-{}", self.workers.len());
        let (load, release, memory_bytes) = (Duration::ZERO, Duration::ZERO, self.memory_bytes);
        let options =
            DemoQueryOptions { memory_bytes, load, release, cpus: 8, ..Default::default() };
        let (worker, stop) = (DemoQueryWorker::new(options), CancellationToken::new());
        let mut options = QueryOptions::new(self.endpoints.clone(), &name);
        options.agent.address.clone_from(&name);
        options.agent.drain_timeout = PATIENCE;
        self.workers.insert(name.clone(), (worker.onlooker(), stop.clone()));
        // A worker that is refused never joins, which the wait below reports.
        self.tasks.spawn(async move { drop(query::run(options, worker, stop).await) });
        let end = Instant::now() + SEARCH_DEADLINE;
        loop {
            let nodes = self.operator.all_nodes(None).await?;
            if nodes
                .iter()
                .any(|it| it.name == name && it.memory_bytes > 0 && !it.resource_group.is_empty())
            {
                return Ok(());
            }
            wait(end, "a query node to join").await?;
        }
    }

    /// Has the first node stop in good order, and waits until all that it had is served elsewhere.
    pub(super) async fn retire_first(&self) -> Result<(), Failure> {
        let Some((worker, stop)) = self.workers.values().next() else { return Ok(()) };
        let (all, end) = (self.used_bytes(), Instant::now() + PATIENCE);
        stop.cancel();
        while worker.used_bytes() > 0 || self.used_bytes() != all {
            wait(end, "a node to be emptied").await?;
        }
        Ok(())
    }

    pub(super) fn used_bytes(&self) -> u64 {
        self.workers.values().map(|(worker, _)| worker.used_bytes()).sum()
    }

    /// Collections 1 to `count`; those that exist stay as they are.
    pub(super) async fn put(&self, count: u64) -> Result<(), Failure> {
        self.calls.put_catalog(count, count * SEGMENTS).await
    }

    pub(super) async fn mark_all(&self) -> Result<(), Failure> {
        let request = SetOnDemandRequest { on_demand: Some(true), ..Default::default() };
        Ok(self.operator.set_on_demand(request).await.map(drop)?)
    }

    /// Whether a shard leader that has all segments was found within the deadline.
    pub(super) async fn search(&self, collection_id: u64) -> bool {
        let end = Instant::now() + SEARCH_DEADLINE;
        while Instant::now() < end {
            let Ok(leaders) = self.cache.for_search(collection_id).await else { return false };
            if self.answers(&leaders) == Some(true) {
                return true;
            }
            sleep(AGAIN).await;
        }
        false
    }

    fn answers(&self, leaders: &InUse) -> Option<bool> {
        let shard = leaders.shards.first()?;
        let leader = shard.leaders.first()?;
        let (worker, _) = self.workers.get(&leader.address)?;
        self.peak_bytes.fetch_max(worker.used_bytes(), Ordering::Relaxed);
        let searched =
            worker.searched(&ItemId::channel(leader.replica_id, shard.channel.clone()))?;
        Some(searched.into_iter().eq(1..=SEGMENTS))
    }

    pub(super) fn is_cached(&self, collection_id: u64) -> bool {
        self.cache.is_kept(collection_id)
    }

    /// How often a collection was loaded, as the workers have counted its channel.
    pub(super) fn loads(&self) -> u64 {
        let loads = self.workers.values().flat_map(|(worker, _)| worker.loads());
        loads.filter(|(item, _)| matches!(item.item, query::Item::Channel(_))).map(|it| it.1).sum()
    }

    /// The fullest that a node has been, in hundredths of its memory.
    pub(super) fn peak_percent(&self) -> u64 {
        (self.peak_bytes.load(Ordering::Relaxed) * 100).div_ceil(self.memory_bytes)
    }
}
