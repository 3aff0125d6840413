//! Calls of a query worker that are under way: loads, a bounded number at a time; releases; fetches
//! of views. Which call to make is decided in ledger.rs and views.rs.
//! Called by duties.rs.

use std::collections::BTreeMap;
use std::sync::Arc;

use tokio::runtime::Handle;
use tokio::time::{Duration, sleep};

use crate::agent::tasks::Tasks;
use crate::error::Error;
use crate::operator::Operator;
use crate::proto::{Consistency, GetShardViewRequest, ItemResult, ReadOptions};
use crate::query::item::{Item, ItemId};
use crate::query::ledger::Outcome;
use crate::query::view::ShardView;
use crate::query::views::Fetch;
use crate::query::worker::{Load, LoadFailure, QueryWorker};
use crate::worker::ReleaseFailure;

/// Before the view of a channel that is being loaded is asked for again.
const PAUSE: Duration = Duration::from_millis(100);

/// The end of one call.
#[derive(Debug)]
pub(crate) enum Finished {
    Item {
        item: ItemId,
        serial: u64,
        outcome: Outcome,
    },
    /// None: no view could be had.
    View {
        shard: ItemId,
        serial: u64,
        revision: Option<u64>,
    },
}

/// A load that waits for its turn.
struct Waiting {
    serial: u64,
    load: Load,
    revision: u64,
}

/// Everything under way.
pub(crate) struct Operations<W> {
    worker: Arc<W>,
    operator: Operator,
    items: Tasks<ItemId, Outcome>,
    views: Tasks<ItemId, Option<u64>>,
    loads_max: usize,
    /// Channels first, then by priority, then as they came.
    queue: BTreeMap<(u8, u64), Waiting>,
    /// Places in the queue.
    queued: BTreeMap<ItemId, (u8, u64)>,
    /// Loads under way, by their serials.
    loading: BTreeMap<ItemId, u64>,
}

impl<W: QueryWorker> Operations<W> {
    pub(crate) fn new(worker: Arc<W>, operator: Operator, loads_max: usize, home: &Handle) -> Self {
        Self {
            worker,
            operator,
            items: Tasks::new(home.clone()),
            views: Tasks::new(home.clone()),
            loads_max: loads_max.max(1),
            queue: BTreeMap::new(),
            queued: BTreeMap::new(),
            loading: BTreeMap::new(),
        }
    }

    /// The next call that ended. May be dropped and called again.
    pub(crate) async fn next(&mut self) -> Finished {
        let Self { items, views, .. } = self;
        tokio::select! {
            Some(ended) = items.next() => {
                let (item, serial) = (ended.key, ended.serial);
                if self.loading.get(&item) == Some(&serial) {
                    self.loading.remove(&item);
                    self.fill();
                }
                Finished::Item { item, serial, outcome: ended.outcome }
            }
            Some(ended) = views.next() => {
                Finished::View { shard: ended.key, serial: ended.serial, revision: ended.outcome }
            }
            // Both have a sender here, so neither ends.
            else => std::future::pending().await,
        }
    }

    /// Loads once there is room. `revision`: of which a view of the channel must be at least.
    pub(crate) fn load(&mut self, serial: u64, load: Load, revision: u64) {
        self.leave_queue(&load.item);
        if self.loading.remove(&load.item).is_some() {
            self.items.cancel(&load.item);
        }
        let class = match (&load.item.item, load.content.low_priority) {
            (Item::Channel(_), _) => 0,
            (Item::Segment(_), false) => 1,
            (Item::Segment(_), true) => 2,
        };
        self.queued.insert(load.item.clone(), (class, serial));
        self.queue.insert((class, serial), Waiting { serial, load, revision });
        self.fill();
    }

    /// Ends a load that is under way or waits, and releases the item.
    pub(crate) fn release(&mut self, serial: u64, item: ItemId) {
        self.abandon(&item);
        self.views.cancel(&item);
        let (worker, name) = (Arc::clone(&self.worker), item.clone());
        let work = async move { released(worker.release(&name).await) };
        let panicked = Outcome::ReleaseFailed { reason: "the worker panicked".to_owned() };
        self.items.begin(serial, item, panicked, work);
        self.fill();
    }

    /// Ends a load that is under way or waits.
    pub(crate) fn abandon(&mut self, item: &ItemId) {
        self.leave_queue(item);
        if self.loading.remove(item).is_some() {
            self.items.cancel(item);
            self.fill();
        }
    }

    /// Fetches a view and hands it to the worker.
    pub(crate) fn fetch(&mut self, fetch: Fetch) {
        let Fetch { shard, min_revision, serial, pause } = fetch;
        let (worker, operator, name) =
            (Arc::clone(&self.worker), self.operator.clone(), shard.clone());
        let work = async move {
            if !pause.is_zero() {
                sleep(pause).await;
            }
            match fetched(worker.as_ref(), &operator, &name, min_revision).await {
                Ok(revision) => Some(revision),
                Err(error) => {
                    tracing::debug!(shard = %name, %error, "no view");
                    None
                }
            }
        };
        self.views.begin(serial, shard, None, work);
    }

    /// Ends all calls, then everything the worker serves. Nothing is left once this returns.
    pub(crate) async fn stop_all(&mut self) {
        self.end_calls().await;
        self.worker.stop_all().await;
    }

    /// Nothing is under way or waits once this returns.
    pub(crate) async fn end_calls(&mut self) {
        self.queue.clear();
        self.queued.clear();
        self.loading.clear();
        self.items.end_all().await;
        self.views.end_all().await;
    }

    pub(crate) fn worker(&self) -> &W {
        &self.worker
    }

    fn leave_queue(&mut self, item: &ItemId) {
        if let Some(place) = self.queued.remove(item) {
            self.queue.remove(&place);
        }
    }

    fn fill(&mut self) {
        while self.loading.len() < self.loads_max
            && let Some((_, next)) = self.queue.pop_first()
        {
            let item = next.load.item.clone();
            self.queued.remove(&item);
            self.loading.insert(item.clone(), next.serial);
            let (worker, operator) = (Arc::clone(&self.worker), self.operator.clone());
            let work = loaded(worker, operator, next.load, next.revision);
            let panicked = Outcome::LoadBroke { reason: "the worker panicked".to_owned() };
            self.items.begin(next.serial, item, panicked, work);
        }
    }
}

async fn loaded<W: QueryWorker>(
    worker: Arc<W>,
    operator: Operator,
    load: Load,
    revision: u64,
) -> Outcome {
    let (item, reload) = (load.item.clone(), load.reload);
    let ended = match &item.item {
        Item::Segment(_) => worker.load_segment(load).await,
        Item::Channel(_) => worker.load_channel(load).await,
    };
    match ended {
        // A leader that is loaded again has a view, and is told of newer ones.
        Ok(()) if reload || item.channel_name().is_none() => Outcome::Loaded { view: None },
        Ok(()) => loop {
            match fetched(worker.as_ref(), &operator, &item, revision).await {
                Ok(revision) => return Outcome::Loaded { view: Some(revision) },
                Err(error) if error.is_passing() => sleep(PAUSE).await,
                Err(error) => {
                    return Outcome::LoadBroke { reason: format!("no view of the shard: {error}") };
                }
            }
        },
        Err(failure) => Outcome::LoadFailed {
            reason: failure.to_string(),
            result: match failure {
                LoadFailure::Failed(_) => ItemResult::Failed,
                LoadFailure::Exhausted(_) => ItemResult::Exhausted,
                LoadFailure::Missing(_) => ItemResult::Missing,
            },
        },
    }
}

fn released(result: Result<(), ReleaseFailure>) -> Outcome {
    match result {
        Ok(()) => Outcome::Released,
        Err(ReleaseFailure { reason }) => Outcome::ReleaseFailed { reason },
    }
}

/// Any coordinator that has applied the revision can answer, with or without a leader.
async fn fetched<W: QueryWorker>(
    worker: &W,
    operator: &Operator,
    shard: &ItemId,
    min_revision: u64,
) -> Result<u64, Error> {
    let channel = shard.channel_name().unwrap_or_default().to_owned();
    let replica_id = shard.replica_id;
    let read = ReadOptions { consistency: Consistency::Stale.into(), min_revision };
    let request = GetShardViewRequest { read: Some(read), replica_id, channel: channel.clone() };
    let view = operator.get_shard_view(request).await?;
    let revision = view.revision;
    worker.update_view(ShardView { replica_id, channel, view }).await;
    Ok(revision)
}
