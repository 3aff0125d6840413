//! What openraft sees of the log. Reads come from the cache or the backend, writes go to the
//! writer thread; an entry can be read as soon as `append` returns, durable or not.

use std::fmt::Debug;
use std::io;
use std::ops::{Bound, RangeBounds};
use std::sync::Arc;
use std::time::Instant;

use openraft::storage::{IOFlushed, LogState, RaftLogStorage};
use openraft::{OptionalSend, RaftLogReader};
use parking_lot::Mutex;
use proto::raft::v1::LogEnd;
use tokio::sync::{mpsc, oneshot};

use crate::counters::{Counter, Meters};
use crate::election::facts::LastVote;
use crate::error::Fault;
use crate::log::backend::{LogBackend, MarkStore};
use crate::log::cache::Cache;
use crate::log::open::Opened;
use crate::log::record::{Ballot, Position, decode_entry, entry_bytes};
use crate::log::sizes::Sizes;
use crate::log::stall::StallTimer;
use crate::log::votes::Votes;
use crate::log::writer::{Closing, Done, Op, QUEUE, Writer, spawn_cleaner};
use crate::member_status::MemberStatus;
use crate::types::{Entry, LogId, TypeConfig, Vote};
use net::host;

/// Bytes of entries that are read at once for a follower: the largest message of `transport::pace`.
/// They come out of the last reserve of memory, and each stalled stream keeps so many for a while.
const APPEND_BYTES: usize = 1 << 20;
/// The same for a read that does not continue the one before. A leader may look for the end of a
/// follower's log by bisection, and commits nothing meanwhile; a follower that is down is offered
/// the same entries again and again.
const PROBE_BYTES: usize = 32 << 10;
/// The result of an election is stored after a pause as long as this many votes, so that the new
/// leader's first entries do not wait for it.
const RESULT_AFTER_VOTES: u32 = 10;

/// The state of the log in memory.
pub(crate) struct Inner {
    votes: Votes,
    purged: Option<Position>,
    last: Option<Position>,
    /// Where a log begins from which nothing was purged.
    begin: u64,
    pub(crate) committed: Option<Position>,
    pub(crate) committed_dirty: bool,
    pub(crate) cache: Cache,
    sizes: Sizes,
}

/// The log; clones share it.
#[derive(Clone)]
pub(crate) struct LogStore {
    shared: Arc<Shared>,
    /// Who says what was applied here, and must not be given up any more.
    applied: Option<Arc<MemberStatus>>,
    /// Where the last message ended; openraft has a clone for each follower.
    sent_until: Option<u64>,
}

struct Shared {
    backend: Arc<dyn LogBackend>,
    inner: Arc<Mutex<Inner>>,
    ops: mpsc::Sender<Op>,
    grown_bytes: Counter,
    voted_term: Counter,
    closing: Arc<Closing>,
    stall: Arc<StallTimer>,
}

impl LogStore {
    /// Starts the threads of a log that was judged good. `failed` is told the first error.
    pub(crate) fn start(
        opened: Opened,
        backend: Arc<dyn LogBackend>,
        marks: Box<dyn MarkStore>,
        meters: Arc<Meters>,
        failed: impl Fn(String) + Send + Clone + 'static,
    ) -> io::Result<Self> {
        let inner = Arc::new(Mutex::new(Inner {
            votes: Votes::new(opened.vote),
            purged: opened.purged,
            last: opened.last,
            begin: 0,
            committed: opened.committed,
            committed_dirty: false,
            cache: opened.cache,
            sizes: opened.sizes,
        }));
        let closing = Arc::new(Closing::default());
        let stall = Arc::new(StallTimer::default());
        let (ops, queue) = mpsc::channel(QUEUE);
        let freed = spawn_cleaner(Arc::clone(&backend), failed.clone())?;
        let writer = Writer {
            backend: Arc::clone(&backend),
            marks,
            inner: Arc::clone(&inner),
            meters,
            stall: Arc::clone(&stall),
            mark: opened.mark,
            place: opened.place,
            tail: opened.last,
            ballot: opened.vote,
            freed,
            failed: Box::new(failed),
            marked_at: Instant::now(),
            mark_sync: None,
            committed_due: Instant::now(),
            closing: Arc::clone(&closing),
        };
        host::spawn_thread("raft-log", writer.run(queue))?;
        let (grown_bytes, voted_term) = (Counter::default(), Counter::default());
        let shared = Shared { backend, inner, ops, grown_bytes, voted_term, closing, stall };
        Ok(Self { shared: Arc::new(shared), applied: None, sent_until: None })
    }

    /// The same log for the core of raft. A leader that replaces what was applied here has lost
    /// what a majority had acknowledged, or this member has.
    pub(crate) fn keeping_what_is_applied(&self, status: &Arc<MemberStatus>) -> Self {
        Self { applied: Some(Arc::clone(status)), ..self.clone() }
    }

    /// Fails, and stops the member, when an entry at `from` or behind it was applied.
    fn refuse_if_applied(&self, from: u64) -> Result<(), io::Error> {
        let Some(status) = &self.applied else { return Ok(()) };
        let Some(applied) = status.applied().filter(|applied| applied.index >= from) else {
            return Ok(());
        };
        let fault = Fault::Replaced { index: from, applied: applied.index };
        let refused = io::Error::other(fault.to_string());
        status.raise(fault);
        Err(refused)
    }

    /// Counts an entry that was applied, or replayed after a restart.
    pub(crate) fn grew(&self, entry: &Entry) {
        self.shared.grown_bytes.add(u64::try_from(entry_bytes(entry)).unwrap_or(u64::MAX));
    }

    /// Bytes of entries applied since the last call of `forget_growth`: what a restart replays.
    pub(crate) fn grown_bytes(&self) -> u64 {
        self.shared.grown_bytes.get()
    }

    /// Starts counting anew, for the next snapshot.
    pub(crate) fn forget_growth(&self) {
        self.shared.grown_bytes.set(0);
    }

    /// True when there is a vote, an entry, or room where entries were.
    pub(crate) fn holds_data(&self) -> bool {
        let inner = self.shared.inner.lock();
        inner.votes.stored.is_some() || inner.last.is_some()
    }

    /// The vote, if there is nothing else.
    pub(crate) fn lone_vote(&self) -> Option<Ballot> {
        let inner = self.shared.inner.lock();
        inner.votes.stored.filter(|_| inner.last.is_none())
    }

    /// The last entry that is known to be committed; 0 before the first.
    pub(crate) fn committed(&self) -> u64 {
        self.shared.inner.lock().committed.map_or(0, |at| at.index)
    }

    /// Roughly how many bytes the entries after this one take.
    pub(crate) fn bytes_after(&self, index: u64) -> u64 {
        self.shared.inner.lock().sizes.after(index)
    }

    /// The last entry, for members that compare logs; zeros before the first.
    pub(crate) fn end(&self) -> LogEnd {
        let last = self.shared.inner.lock().last;
        last.map_or(LogEnd::default(), |at| LogEnd { term: at.term, index: at.index })
    }

    /// The term of the last vote since the start, whether or not the disk has taken it yet.
    pub(crate) fn voted_term(&self) -> u64 {
        self.shared.voted_term.get()
    }

    pub(crate) fn last_vote(&self) -> LastVote {
        self.shared.inner.lock().votes.last()
    }

    /// The vote that counts as stored.
    pub(crate) fn ballot(&self) -> Option<Ballot> {
        self.shared.inner.lock().votes.stored
    }

    /// Bytes on disk.
    pub(crate) fn size_bytes(&self) -> u64 {
        self.shared.backend.size_bytes()
    }

    pub(crate) fn stall(&self) -> &StallTimer {
        &self.shared.stall
    }

    /// Shows that the disk syncs, and how quickly, even if there is nothing to store. A disk that
    /// has just shown itself to be slow or stalled is spared the work.
    pub(crate) async fn sync(&self) -> Result<(), io::Error> {
        let begun = tokio::time::Instant::now();
        self.stall().present_write().await?;
        if let Some(took) = self.stall().just_took() {
            tokio::time::sleep_until(begun + took).await;
            return self.stall().present_write().await;
        }
        let (done, synced) = done();
        self.send(Op::Sync { done }).await?;
        synced.await.map_err(|_| stopped())?
    }

    /// Makes everything durable and ends the writer. Later writes fail.
    pub(crate) async fn close(&self) {
        self.shared.closing.begin();
        if let Some(ballot) = self.ballot() {
            let _failed = self.send(Op::Elected { ballot }).await;
        }
        let (done, closed) = done();
        if self.shared.ops.send(Op::Close { done }).await.is_ok() {
            let _ = closed.await;
        }
    }

    /// Ends once the log is closed or has failed.
    pub(crate) async fn closed(&self) {
        self.shared.ops.closed().await;
    }

    async fn send(&self, op: Op) -> Result<(), io::Error> {
        self.shared.ops.send(op).await.map_err(|_| stopped())
    }

    /// Where the newest entries begin that together take at most `bytes`; `None` when all do.
    pub(crate) fn newest(&self, bytes: u64) -> Option<u64> {
        self.shared.inner.lock().sizes.newest(bytes)
    }

    /// The first entry that was not purged.
    pub(crate) fn first(&self) -> u64 {
        let inner = self.shared.inner.lock();
        inner.purged.map_or(inner.begin, |at| at.index.saturating_add(1))
    }

    /// The entries from `from` on and before `to`, without a gap: at least one if there is any,
    /// then up to `max_bytes`.
    pub(crate) async fn read(
        &self,
        from: u64,
        to: u64,
        max_bytes: usize,
    ) -> Result<Vec<Entry>, io::Error> {
        let mut found = Vec::new();
        let (mut next, to) = {
            let inner = self.shared.inner.lock();
            let first = inner.purged.map_or(inner.begin, |at| at.index.saturating_add(1));
            let end = inner.last.map_or(0, |at| at.index.saturating_add(1));
            (from.max(first), to.min(end))
        };
        let mut room = max_bytes;
        // While the backend is read, appends go on and push older entries out of the cache: where
        // it begins is asked anew for each piece.
        while next < to && (room > 0 || found.is_empty()) {
            let until = {
                let inner = self.shared.inner.lock();
                match inner.cache.first() {
                    Some(cached) if next >= cached => {
                        inner.cache.read(next, to, room, &mut found);
                        return Ok(found);
                    }
                    cached => cached.unwrap_or(to).min(to),
                }
            };
            let stored = self.stored(next, until, room).await?;
            let bytes = stored.iter().map(entry_bytes).fold(0, usize::saturating_add);
            next = next.saturating_add(u64::try_from(stored.len()).unwrap_or(u64::MAX));
            found.extend(stored);
            room = if next < until { 0 } else { room.saturating_sub(bytes) };
        }
        Ok(found)
    }

    /// Entries that the cache no longer has; the first one is there, or this fails.
    async fn stored(&self, from: u64, to: u64, max_bytes: usize) -> Result<Vec<Entry>, io::Error> {
        let backend = Arc::clone(&self.shared.backend);
        let records = host::spawn_blocking(move || backend.read(from, to, max_bytes))
            .await
            .map_err(|error| io::Error::other(format!("reading the log panicked: {error}")))??;
        let missing = |index: u64| io::Error::other(format!("entry {index} is missing"));
        let mut found = Vec::with_capacity(records.len());
        for (wanted, (index, record)) in (from..).zip(records) {
            let entry = decode_entry(&record)
                .map_err(|error| io::Error::other(format!("entry {index}: {error}")))?;
            if entry.log_id.index != wanted {
                return Err(missing(wanted));
            }
            found.push(entry);
        }
        if found.is_empty() { Err(missing(from)) } else { Ok(found) }
    }
}

fn stopped() -> io::Error {
    io::Error::other("the log thread has stopped")
}

fn done() -> (Done, oneshot::Receiver<Result<(), io::Error>>) {
    let (sender, receiver) = oneshot::channel();
    let done: Done = Box::new(move |result| {
        let _ = sender.send(result);
    });
    (done, receiver)
}

impl RaftLogReader<TypeConfig> for LogStore {
    async fn try_get_log_entries<RB: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: RB,
    ) -> Result<Vec<Entry>, io::Error> {
        let from = match range.start_bound() {
            Bound::Included(from) => *from,
            Bound::Excluded(before) => before.saturating_add(1),
            Bound::Unbounded => 0,
        };
        let to = match range.end_bound() {
            Bound::Included(last) => last.saturating_add(1),
            Bound::Excluded(to) => *to,
            Bound::Unbounded => u64::MAX,
        };
        self.read(from, to, usize::MAX).await
    }

    async fn limited_get_log_entries(
        &mut self,
        start: u64,
        end: u64,
    ) -> Result<Vec<Entry>, io::Error> {
        let is_probe = self.sent_until != Some(start);
        let max_bytes = if is_probe { PROBE_BYTES } else { APPEND_BYTES };
        let entries = self.read(start, end, max_bytes).await?;
        self.sent_until = entries.last().map(|last| last.log_id.index.saturating_add(1));
        Ok(entries)
    }

    async fn read_vote(&mut self) -> Result<Option<Vote>, io::Error> {
        Ok(self.ballot().map(Ballot::vote))
    }
}

impl RaftLogStorage<TypeConfig> for LogStore {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> Result<LogState<TypeConfig>, io::Error> {
        let inner = self.shared.inner.lock();
        Ok(LogState {
            last_purged_log_id: inner.purged.map(Position::log_id),
            last_log_id: inner.last.map(Position::log_id),
        })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> Result<(), io::Error> {
        let ballot = Ballot::of(vote);
        self.shared.voted_term.set(ballot.term);
        if !self.shared.inner.lock().votes.begin(ballot) {
            // Raft needs only the term and the member on the disk. Who has won matters to a member
            // that restarts, which then keeps that leader's lease.
            let pause = self.last_vote().took.saturating_mul(RESULT_AFTER_VOTES);
            let ops = self.shared.ops.downgrade();
            host::spawn(async move {
                tokio::time::sleep(pause).await;
                ops.upgrade()?.send(Op::Elected { ballot }).await.ok()
            });
            return Ok(());
        }
        let (done, saved) = done();
        self.send(Op::Vote { ballot, done }).await?;
        saved.await.map_err(|_| stopped())??;
        self.shared.inner.lock().votes.end();
        Ok(())
    }

    async fn save_committed(&mut self, committed: Option<LogId>) -> Result<(), io::Error> {
        let mut inner = self.shared.inner.lock();
        inner.committed = committed.as_ref().map(Position::of);
        inner.committed_dirty = true;
        Ok(())
    }

    async fn read_committed(&mut self) -> Result<Option<LogId>, io::Error> {
        Ok(self.shared.inner.lock().committed.map(Position::log_id))
    }

    async fn append<I>(
        &mut self,
        entries: I,
        callback: IOFlushed<TypeConfig>,
    ) -> Result<(), io::Error>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let entries: Vec<Entry> = entries.into_iter().collect();
        {
            let mut inner = self.shared.inner.lock();
            if let Some(first) = entries.first().filter(|_| inner.last.is_none()) {
                inner.begin = first.log_id.index;
            }
            for entry in &entries {
                inner.sizes.push(entry.log_id.index, entry_bytes(entry));
                inner.cache.push(entry.clone());
            }
            if let Some(last) = entries.last() {
                inner.last = Some(Position::of(&last.log_id));
            }
        }
        let done: Done = Box::new(move |result| callback.io_completed(result));
        self.send(Op::Append { entries, done }).await
    }

    async fn truncate_after(&mut self, last_log_id: Option<LogId>) -> Result<(), io::Error> {
        let keep = last_log_id.as_ref().map(Position::of);
        let from = keep.map_or(0, |at| at.index.saturating_add(1));
        self.refuse_if_applied(from)?;
        if self.shared.inner.lock().last.is_none_or(|last| last.index < from) {
            return Ok(());
        }
        let (done, truncated) = done();
        self.send(Op::Truncate { from, keep, done }).await?;
        truncated.await.map_err(|_| stopped())??;
        let mut inner = self.shared.inner.lock();
        inner.last = keep;
        inner.sizes.truncate(from);
        Ok(())
    }

    async fn purge(&mut self, log_id: LogId) -> Result<(), io::Error> {
        let upto = Position::of(&log_id);
        {
            let mut inner = self.shared.inner.lock();
            if inner.purged.is_some_and(|purged| purged.index >= upto.index) {
                return Ok(());
            }
            inner.purged = Some(upto);
            inner.cache.forget(upto.index);
            inner.sizes.forget(upto.index.saturating_add(1));
            if inner.last.is_none_or(|last| last.index < upto.index) {
                inner.last = Some(upto);
            }
        }
        self.send(Op::Purge { upto }).await
    }
}
