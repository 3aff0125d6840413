//! Drains waiting commands into log entries and matches outcomes to waiters. The batch is the group
//! commit: what comes while an entry is in flight goes into the next one.
//! It is the only way into the log, so the level is checked here; fences are in the commands.

mod batch_delay;
mod growth;

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures::future::{FutureExt, ready};
use futures::stream::{FuturesUnordered, StreamExt};
use raft::ProposeError;
use state::calendar::NOISE_MS;
use state::codec::BatchPart;
use state::command::{Command, Request};
use state::ids::Text;
use state::outcome::{Outcome, Rejection};
use tokio::sync::{Mutex, mpsc, oneshot};
use tokio::time::Instant;

use self::batch_delay::{Answered, BatchDelay};
use crate::clock::Clock;
use crate::limits;
use crate::machine::{Outcomes, applying_bytes, is_transaction};
use crate::view::{View, Views, WaitError};

/// An entry costs the group as much as a dozen commands in it, so a small one waits for the entry
/// before it. On slow disks and long links it follows after this time.
const FOLLOW_AFTER: Duration = Duration::from_millis(5);
/// An entry of this size does not wait.
const LARGE_BYTES: usize = 64 * 1024;
/// A submission's share of what the log stores around the commands, about.
const FRAMING_BYTES: usize = 64;
/// Deletes that allocate less do not wait for each other.
const LARGE_DELETE_BYTES: u64 = 64 * 1024;

/// The outcomes of a submission, and the log entry that carried it.
#[derive(Debug)]
pub struct Done {
    /// Log index of the entry.
    pub index: u64,
    /// How many commands of others stand before these in it.
    pub position: usize,
    /// One for each command, in order.
    pub outcomes: Vec<Outcome>,
}

/// The same among the outcomes of the whole entry, which it keeps alive.
#[derive(Debug)]
pub struct Placed {
    index: u64,
    positions: Range<usize>,
    entry: Arc<Outcomes>,
}

impl Placed {
    /// Without an entry of its own.
    fn rejected(index: u64, requests: &[Request], rejection: Rejection) -> Self {
        let entry = Arc::new(Outcomes(vec![Outcome::Rejected(rejection); requests.len()]));
        Self { index, positions: 0..requests.len(), entry }
    }

    /// One for each command, in order.
    #[must_use]
    pub fn outcomes(&self) -> &[Outcome] {
        self.entry.0.get(self.positions.clone()).unwrap_or_default()
    }
}

impl From<Placed> for Done {
    fn from(placed: Placed) -> Self {
        let outcomes = placed.outcomes().to_vec();
        Self { index: placed.index, position: placed.positions.start, outcomes }
    }
}

/// Why commands are not known to be in this member's view.
#[derive(Debug, thiserror::Error)]
pub enum RecordError {
    /// See [`Proposer::write`].
    #[error(transparent)]
    NotCommitted(#[from] ProposeError),
    /// They are committed.
    #[error(transparent)]
    NotApplied(#[from] WaitError),
}

struct Submission {
    part: BatchPart,
    done: oneshot::Sender<Result<Placed, ProposeError>>,
}

/// Counters of the proposer, for metrics.
#[derive(Debug, Default)]
pub struct Counters {
    /// Entries proposed.
    pub entries: AtomicU64,
    /// Commands proposed.
    pub commands: AtomicU64,
    /// Entries that ended without an outcome.
    pub failed: AtomicU64,
    /// From proposing an entry until it is applied here.
    pub commit_times: raft::Latencies,
}

/// Where commands are handed in.
#[derive(Debug, Clone)]
pub struct Proposer {
    queue: mpsc::Sender<Submission>,
    counters: Arc<Counters>,
    views: Views,
    log: raft::ProposeHandle,
    large_deletes: Arc<Mutex<()>>,
}

impl std::fmt::Debug for Submission {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} commands", self.part.count())
    }
}

impl Proposer {
    /// Starts the task that proposes; it ends when every handle is dropped.
    #[must_use]
    pub(crate) fn start(log: raft::ProposeHandle, clock: Arc<Clock>, views: Views) -> Self {
        let (queue, waiting) = mpsc::channel(limits::SUBMISSIONS_MAX);
        let counters = Arc::new(Counters::default());
        net::host::spawn(run(waiting, log.clone(), clock, views.clone(), Arc::clone(&counters)));
        Self { queue, counters, views, log, large_deletes: Arc::default() }
    }

    /// Counters since the start.
    #[must_use]
    pub fn counters(&self) -> &Counters {
        &self.counters
    }

    /// Proposes these commands, in order, in one entry, and waits for their outcomes. If one of
    /// them needs a higher level than the group has, none is proposed and all are rejected.
    ///
    /// # Errors
    /// [`ProposeError::Overloaded`] when too many wait; else what the raft crate says. After
    /// [`ProposeError::Unknown`] the commands may still take effect.
    pub async fn write(&self, requests: Vec<Request>) -> Result<Done, ProposeError> {
        let placed = self.write_within(limits::WRITE_WAIT_MAX, &requests);
        drop(requests);
        placed.await.map(Done::from)
    }

    /// The same with another time limit, and without a copy of the outcomes.
    ///
    /// # Errors
    /// See [`Self::write`].
    pub fn write_within<'a>(
        &'a self,
        wait: Duration,
        requests: &[Request],
    ) -> impl Future<Output = Result<Placed, ProposeError>> + use<'a> {
        let placed = tokio::time::timeout(wait, self.submit(requests));
        placed.map(|placed| placed.unwrap_or(Err(ProposeError::Unknown)))
    }

    /// Writes, and waits until this member's view has what the commands did.
    ///
    /// # Errors
    /// See [`RecordError`].
    pub async fn record(&self, requests: Vec<Request>) -> Result<Done, RecordError> {
        self.applied(self.write(requests).await?).await
    }

    /// The same for a duty of the leader, which has no caller that waits, and so no time limit:
    /// it would only queue its commands a second time.
    pub async fn record_duty(&self, requests: Vec<Request>) -> Result<Done, RecordError> {
        self.applied(self.submit(&requests).await?.into()).await
    }

    async fn applied(&self, done: Done) -> Result<Done, RecordError> {
        self.views.at_index(done.index, limits::READ_WAIT_MAX).await?;
        Ok(done)
    }

    /// Encodes at once, while the commands are still in the processor's cache.
    fn submit<'a>(
        &'a self,
        requests: &[Request],
    ) -> impl Future<Output = Result<Placed, ProposeError>> + use<'a> {
        // Levels only rise, so what this view admits is admitted wherever the entry lands.
        let view = self.views.now();
        if let Err(rejection) = requests.iter().try_for_each(|it| view.state.admits(&it.command)) {
            return ready(Ok(Placed::rejected(view.index, requests, rejection))).left_future();
        }
        let deletes_many = |Request { command, .. }: &Request| {
            is_transaction(command) && applying_bytes(&view.state, command) > LARGE_DELETE_BYTES
        };
        if requests.iter().any(deletes_many) {
            return Box::pin(self.delete_many(requests.to_vec())).left_future().right_future();
        }
        self.enqueue(requests).right_future().right_future()
    }

    /// Apply counts a deleted key as freed, but the allocator may be left with holes that serve no
    /// other size, and a snapshot keeps the key. So the leader also goes by what members measure.
    async fn delete_many(&self, requests: Vec<Request>) -> Result<Placed, ProposeError> {
        // Each must see what the one before it has taken.
        let _turn = self.large_deletes.lock().await;
        if let Some(free) = self.log.free_for_deletes() {
            let View { state, index, .. } = self.views.now();
            let checked = requests.iter().try_for_each(|it| state.check_deletes(&it.command, free));
            if let Err(rejection) = checked {
                return Ok(Placed::rejected(index, &requests, rejection.into()));
            }
        }
        self.enqueue(&requests).await
    }

    fn enqueue<'a>(
        &'a self,
        requests: &[Request],
    ) -> impl Future<Output = Result<Placed, ProposeError>> + use<'a> {
        let adds_data = requests.iter().any(|request| growth::adds_data(&request.command));
        self.enqueue_encoded(BatchPart::new(requests), adds_data)
    }

    async fn enqueue_encoded(
        &self,
        part: BatchPart,
        adds_data: bool,
    ) -> Result<Placed, ProposeError> {
        if adds_data {
            self.log.room_for(part.bytes() + FRAMING_BYTES).await?;
        }
        let (done, outcome) = oneshot::channel();
        self.queue.try_send(Submission { part, done }).map_err(|error| match error {
            mpsc::error::TrySendError::Full(_) => ProposeError::Overloaded,
            mpsc::error::TrySendError::Closed(_) => ProposeError::Stopped,
        })?;
        outcome.await.unwrap_or(Err(ProposeError::Stopped))
    }
}

/// The commands of the next entry.
#[derive(Default)]
struct Batch {
    parts: Vec<BatchPart>,
    waiters: Vec<(usize, oneshot::Sender<Result<Placed, ProposeError>>)>,
    commands: usize,
    bytes: usize,
}

impl Batch {
    fn add(&mut self, Submission { part, done }: Submission) {
        self.commands += part.count();
        self.bytes += part.bytes() + FRAMING_BYTES;
        self.waiters.push((part.count(), done));
        self.parts.push(part);
    }

    /// For a step of the clock: no write after it may be dated by the clock before it.
    fn begin_with(&mut self, command: Command) {
        let request = Request { actor: Text::cut("leader"), retry: None, command };
        self.parts.insert(0, BatchPart::new(&[request]));
        self.waiters.insert(0, (1, oneshot::channel().0));
        self.commands += 1;
    }

    /// Takes what waits, up to the bounds of one entry.
    fn fill(&mut self, waiting: &mut mpsc::Receiver<Submission>) {
        while self.commands < limits::BATCH_COMMANDS_MAX
            && self.bytes < limits::BATCH_BYTES_MAX
            && let Ok(submission) = waiting.try_recv()
        {
            self.add(submission);
        }
    }
}

async fn run(
    mut waiting: mpsc::Receiver<Submission>,
    log: raft::ProposeHandle,
    clock: Arc<Clock>,
    views: Views,
    counters: Arc<Counters>,
) {
    let (mut in_flight, mut batching) = (FuturesUnordered::new(), net::Batching::default());
    let mut batch_delay = None;
    loop {
        let mut batch = Batch::default();
        tokio::select! {
            biased;
            Some(answered) = in_flight.next(), if !in_flight.is_empty() => {
                batch_delay = BatchDelay::after(answered, waiting.len());
                continue;
            }
            next = waiting.recv(), if in_flight.len() < limits::ENTRIES_IN_FLIGHT_MAX => {
                let Some(first) = next else { break };
                batch.add(first);
            }
        }
        // Requests that came in the same packets are a moment behind the first.
        if batching.should_yield() {
            tokio::task::yield_now().await;
        }
        batch.fill(&mut waiting);
        if batch.bytes < LARGE_BYTES && !in_flight.is_empty() {
            let answered = tokio::time::timeout(FOLLOW_AFTER, in_flight.next()).await;
            batch.fill(&mut waiting);
            batch_delay =
                answered.ok().flatten().and_then(|it| BatchDelay::after(it, batch.waiters.len()));
        }
        if let Some(batch_delay) = batch_delay.take().filter(|_| in_flight.is_empty()) {
            while batch.bytes < LARGE_BYTES
                && let Some(next) = batch_delay.next(batch.waiters.len(), &mut waiting).await
            {
                batch.add(next);
                batch.fill(&mut waiting);
            }
        }
        batching.note(batch.waiters.len() > 1);
        if let Some(command) = clock.correction(&views.now().state, NOISE_MS) {
            batch.begin_with(command);
        }
        let commands = u64::try_from(batch.commands).unwrap_or(u64::MAX);
        counters.entries.fetch_add(1, Ordering::Relaxed);
        counters.commands.fetch_add(commands, Ordering::Relaxed);
        in_flight.push(propose(batch, log.clone(), clock.stamp().0, Arc::clone(&counters)));
    }
    while in_flight.next().await.is_some() {}
}

async fn propose(
    entry: Batch,
    log: raft::ProposeHandle,
    stamp_ms: u64,
    counters: Arc<Counters>,
) -> Answered {
    let body = Bytes::from(BatchPart::join(&entry.parts));
    drop(entry.parts);
    let begun = Instant::now();
    let committed = match log.propose(stamp_ms, body).await {
        Ok(committed) => committed,
        Err(error) => {
            counters.failed.fetch_add(1, Ordering::Relaxed);
            for (_, done) in entry.waiters {
                // A waiter that gave up is no fault.
                let _ = done.send(Err(error.clone()));
            }
            return Answered::default();
        }
    };
    let answered = Answered { writers: entry.waiters.len(), took: begun.elapsed() };
    counters.commit_times.observe(answered.took);
    let outcomes = committed.reply.0.downcast().unwrap_or_else(|_| Outcomes(Vec::new()).into());
    let (index, mut position) = (committed.index, 0);
    for (count, done) in entry.waiters {
        let positions = position..position + count;
        let _ = done.send(Ok(Placed { index, positions, entry: Arc::clone(&outcomes) }));
        position += count;
    }
    answered
}
