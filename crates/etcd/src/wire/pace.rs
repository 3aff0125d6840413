//! Keeps long work for clients from holding up Raft and short calls, which share its threads.
//! Yielding alone would not do: a heartbeat would still queue behind thousands of busy tasks.

use std::num::NonZeroUsize;
use std::sync::Arc;

use memory::Budget;
use state::keys::Scan;
use tokio::sync::{Semaphore, SemaphorePermit};
use tonic::Status;

use crate::errors;

/// Records that are looked at without a break.
pub(crate) const SLICE: usize = 1_024;
/// What a stream may look at each time that it is woken, without it adding up to long work.
const WAKE_RECORDS: usize = 64;

/// Of large writes that one member has under way, and from which size on one counts. The leader
/// holds several copies of each, so a member with little memory has fewer.
const WRITES_BYTES: usize = 4 << 20;
const LARGE_WRITE_BYTES: usize = 16 << 10;

/// Long work waits here, so that it is runnable on half of the processors at most.
#[derive(Debug)]
pub(crate) struct Turns {
    sliced: Semaphore,
    blocking: Arc<Semaphore>,
    writes: Semaphore,
    writes_bytes: usize,
    pub(super) budget: Budget,
}

/// The work of one call since its last break.
#[derive(Debug)]
pub(crate) struct Pace {
    pub(super) turns: Arc<Turns>,
    records: usize,
}

impl Turns {
    pub(crate) fn new(budget: &Budget) -> Arc<Self> {
        let processors = std::thread::available_parallelism().map_or(1, NonZeroUsize::get);
        let count = if net::host::is_simulated() { 1 } else { processors.div_ceil(2) };
        let writes_bytes = WRITES_BYTES.min(budget.buffer_bytes() / 8);
        Arc::new(Self {
            sliced: Semaphore::new(count),
            blocking: Semaphore::new(count).into(),
            writes: Semaphore::new(writes_bytes),
            writes_bytes,
            budget: budget.clone(),
        })
    }

    /// Nothing overtakes in the log, so large writes queue before it, where small ones pass.
    pub(crate) async fn for_write(&self, bytes: usize) -> Option<SemaphorePermit<'_>> {
        let bytes =
            Some(bytes.min(self.writes_bytes)).filter(|bytes| *bytes > LARGE_WRITE_BYTES)?;
        self.writes.acquire_many(bytes.try_into().ok()?).await.ok()
    }

    pub(crate) fn pace(self: &Arc<Self>) -> Pace {
        Pace { turns: Arc::clone(self), records: 0 }
    }
}

impl Pace {
    /// To be called before so many records are looked at.
    pub(crate) async fn step(&mut self, records: usize) {
        self.records = self.records.saturating_add(records);
        if self.records > SLICE {
            self.records = 0;
            let _turn = Box::pin(self.turns.sliced.acquire()).await;
            tokio::task::yield_now().await;
        }
    }

    /// For a stream that is woken with few others. All watchers of a key would otherwise use up
    /// their slices with the same event, and then send it one turn after the other.
    pub(crate) const fn rest(&mut self) {
        self.records = self.records.saturating_sub(WAKE_RECORDS);
    }

    /// See [`Scan::narrow`].
    pub(crate) async fn narrow(&mut self, mut scan: Scan) -> Result<Scan, Status> {
        let records = scan.narrow_cost().saturating_add(64);
        let narrow = move || {
            scan.narrow();
            scan
        };
        self.whole(records, narrow).await
    }

    /// Work that cannot be sliced; it gets a thread of its own if it is long.
    pub(crate) async fn whole<T: Send + 'static>(
        &mut self,
        records: usize,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, Status> {
        if records <= SLICE * 8 {
            self.step(records).await;
            return Ok(work());
        }
        let turn = Arc::clone(&self.turns.blocking).acquire_owned().await;
        let done = net::host::spawn_blocking(move || (work(), turn).0).await;
        done.map_err(|_| errors::stopped())
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    #[tokio::test]
    async fn only_a_stream_that_does_much_between_waits_queues_for_a_turn() {
        let turns = Turns::new(&Budget::default());
        let _all = turns.sliced.forget_permits(usize::MAX);
        for (records, queues) in [(1, false), (WAKE_RECORDS, false), (WAKE_RECORDS * 2, true)] {
            let mut pace = turns.pace();
            let queued = (0..SLICE * 2).any(|_| {
                pace.rest();
                pace.step(records).now_or_never().is_none()
            });
            assert_eq!(queued, queues, "{records}");
        }
    }
}
