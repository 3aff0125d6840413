//! Drains waiting commands into log entries and matches outcomes to waiters. The batch is the group
//! commit: what comes while an entry is in flight goes into the next one.
//! It is the only way into the log, so the level is checked here; fences are in the commands.

mod crowd;
mod growth;
mod weight;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures::stream::{FuturesUnordered, StreamExt};
use raft::ProposeError;
use state::command::Request;
use state::outcome::Outcome;
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;

use self::crowd::{Answered, Crowd};
use crate::clock::Clock;
use crate::limits;
use crate::machine::Outcomes;
use crate::view::{Views, WaitError};

/// An entry costs the group as much as a dozen commands in it, so a small one waits for the entry
/// before it. On slow disks and long links it follows after this time.
const FOLLOW_AFTER: Duration = Duration::from_millis(5);
/// An entry of this size does not wait.
const LARGE_BYTES: usize = 64 * 1024;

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
    requests: Vec<Request>,
    bytes: usize,
    done: oneshot::Sender<Result<Done, ProposeError>>,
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
}

impl std::fmt::Debug for Submission {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} commands", self.requests.len())
    }
}

impl Proposer {
    /// Starts the task that proposes; it ends when every handle is dropped.
    #[must_use]
    pub(crate) fn start(log: raft::ProposeHandle, clock: Arc<Clock>, views: Views) -> Self {
        let (queue, waiting) = mpsc::channel(limits::SUBMISSIONS_MAX);
        let counters = Arc::new(Counters::default());
        net::host::spawn(run(waiting, log.clone(), clock, Arc::clone(&counters)));
        Self { queue, counters, views, log }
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
        self.write_within(limits::WRITE_WAIT_MAX, requests).await
    }

    /// The same with another time limit.
    ///
    /// # Errors
    /// See [`Self::write`].
    pub async fn write_within(
        &self,
        wait: Duration,
        requests: Vec<Request>,
    ) -> Result<Done, ProposeError> {
        let done = tokio::time::timeout(wait, self.submit(requests)).await;
        done.unwrap_or(Err(ProposeError::Unknown))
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
        self.applied(self.submit(requests).await?).await
    }

    async fn applied(&self, done: Done) -> Result<Done, RecordError> {
        self.views.at_index(done.index, limits::READ_WAIT_MAX).await?;
        Ok(done)
    }

    async fn submit(&self, requests: Vec<Request>) -> Result<Done, ProposeError> {
        // Levels only rise, so what this view admits is admitted wherever the entry lands.
        let view = self.views.now();
        if let Err(rejection) = requests.iter().try_for_each(|it| view.state.admits(&it.command)) {
            let outcomes = vec![Outcome::Rejected(rejection); requests.len()];
            return Ok(Done { index: view.index, position: 0, outcomes });
        }
        drop(view);
        let bytes = requests.iter().map(weight::weigh).sum();
        if requests.iter().any(|request| growth::adds_data(&request.command)) {
            self.log.room_for(bytes).await?;
        }
        let (done, outcome) = oneshot::channel();
        match self.queue.try_send(Submission { requests, bytes, done }) {
            Ok(()) => outcome.await.unwrap_or(Err(ProposeError::Stopped)),
            Err(mpsc::error::TrySendError::Full(_)) => Err(ProposeError::Overloaded),
            Err(mpsc::error::TrySendError::Closed(_)) => Err(ProposeError::Stopped),
        }
    }
}

/// The commands of the next entry.
#[derive(Default)]
struct Batch {
    requests: Vec<Request>,
    waiters: Vec<(usize, oneshot::Sender<Result<Done, ProposeError>>)>,
    bytes: usize,
}

impl Batch {
    fn add(&mut self, submission: Submission) {
        self.bytes += submission.bytes;
        self.waiters.push((submission.requests.len(), submission.done));
        self.requests.extend(submission.requests);
    }

    /// Takes what waits, up to the bounds of one entry.
    fn fill(&mut self, waiting: &mut mpsc::Receiver<Submission>) {
        while self.requests.len() < limits::BATCH_COMMANDS_MAX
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
    counters: Arc<Counters>,
) {
    let (mut in_flight, mut batching) = (FuturesUnordered::new(), net::Batching::default());
    let mut crowd = None;
    loop {
        let mut batch = Batch::default();
        tokio::select! {
            biased;
            Some(answered) = in_flight.next(), if !in_flight.is_empty() => {
                crowd = Crowd::after(answered, waiting.len());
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
            crowd = answered.ok().flatten().and_then(|it| Crowd::after(it, batch.waiters.len()));
        }
        if let Some(crowd) = crowd.take().filter(|_| in_flight.is_empty()) {
            while batch.bytes < LARGE_BYTES
                && let Some(next) = crowd.next(batch.waiters.len(), &mut waiting).await
            {
                batch.add(next);
                batch.fill(&mut waiting);
            }
        }
        batching.note(batch.waiters.len() > 1);
        let commands = u64::try_from(batch.requests.len()).unwrap_or(u64::MAX);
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
    let body = Bytes::from(state::codec::encode_batch(&entry.requests));
    drop(entry.requests);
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
    let outcomes = committed.reply.0.downcast_ref::<Outcomes>();
    let mut rest = outcomes.map_or(&[][..], |outcomes| &outcomes.0);
    let mut position = 0;
    for (count, done) in entry.waiters {
        let (mine, others) = rest.split_at(count.min(rest.len()));
        rest = others;
        let _ = done.send(Ok(Done { index: committed.index, position, outcomes: mine.to_vec() }));
        position += count;
    }
    answered
}
