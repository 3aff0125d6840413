//! The thread that owns the order of writes: it drains what waits, writes it, syncs once, and
//! answers. It moves the high-water mark, and stops for ever at the first error.

use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex};
use tokio::sync::mpsc;

use crate::counters::Meters;
use crate::log::anchor::Place;
use crate::log::backend::{LogBackend, LogError, Mark, MarkStore, MetaKey};
use crate::log::record::{Ballot, Kind, Position, encode_entry, encode_small};
use crate::log::sled::panic_text;
use crate::log::stall::StallTimer;
use crate::log::store::Inner;
use crate::types::Entry;
use net::host;

/// So often the mark is synced while entries come in.
const MARK_EVERY: Duration = Duration::from_millis(100);
/// Appends wait for a sync of the mark that takes longer, so that its stall is noticed.
const MARK_LAG_MAX: Duration = Duration::from_secs(1);
/// The committed index goes with the next write. A sync of its own would hold that write up, so it
/// gets one only after a pause as long as this many syncs...
const COMMITTED_AFTER_SYNCS: u32 = 10;
/// ... or this long.
const COMMITTED_AFTER_MAX: Duration = Duration::from_secs(3);
const CHECK_PLACE_EVERY: Duration = Duration::from_secs(1);
const LOOK_FOR_ROOM: Duration = Duration::from_millis(100);
const FREE_PARTS: u64 = 8;
/// A part that takes this long is followed by a pause.
const SLOW_FREE: Duration = Duration::from_millis(3);
const BATCH_OPS: usize = 512;
const BATCH_BYTES: usize = 8 << 20;
/// Writes that may wait for the thread.
pub(crate) const QUEUE: usize = 4096;

/// Told once, after the write is durable or has failed.
pub(crate) type Done = Box<dyn FnOnce(Result<(), io::Error>) + Send>;

/// One write.
pub(crate) enum Op {
    Append { entries: Vec<Entry>, done: Done },
    Vote { ballot: Ballot, done: Done },
    Elected { ballot: Ballot },
    Truncate { from: u64, keep: Option<Position>, done: Done },
    Purge { upto: Position },
    Sync { done: Done },
    Close { done: Done },
}

/// What the thread works on.
pub(crate) struct Writer {
    pub(crate) backend: Arc<dyn LogBackend>,
    pub(crate) marks: Box<dyn MarkStore>,
    pub(crate) inner: Arc<Mutex<Inner>>,
    pub(crate) meters: Arc<Meters>,
    pub(crate) stall: Arc<StallTimer>,
    pub(crate) mark: Mark,
    pub(crate) place: Option<Arc<Place>>,
    /// The last entry in the backend.
    pub(crate) tail: Option<Position>,
    /// The last vote in the backend.
    pub(crate) ballot: Option<Ballot>,
    pub(crate) freed: mpsc::Sender<u64>,
    /// Told the first error.
    pub(crate) failed: Box<dyn Fn(String) + Send>,
    pub(crate) marked_at: Instant,
    /// The sync of `mark`, until its result is collected.
    pub(crate) mark_sync: Option<JoinHandle<io::Result<()>>>,
    /// From when on the committed index is worth a sync of its own.
    pub(crate) committed_due: Instant,
    pub(crate) closing: Arc<Closing>,
}

/// Whether the log is being closed: nothing is waited for then.
#[derive(Default)]
pub(crate) struct Closing {
    begun: Mutex<bool>,
    told: Condvar,
}

impl Closing {
    pub(crate) fn begin(&self) {
        *self.begun.lock() = true;
        self.told.notify_all();
    }

    fn has_begun(&self) -> bool {
        *self.begun.lock()
    }

    /// Writes, and again for as long as there is no room and the log stays open. Nothing of it was
    /// acknowledged, so nothing is lost by waiting.
    fn with_room(
        &self,
        stall: &StallTimer,
        mut write: impl FnMut() -> Result<(), LogError>,
    ) -> Result<(), LogError> {
        let mut told = false;
        while let Err(error) = write() {
            if !matches!(error, LogError::Full(_)) {
                return Err(error);
            }
            if !std::mem::replace(&mut told, true) {
                tracing::error!(%error, "the log waits for room on the disk");
            }
            stall.note_full();
            if self.wait(LOOK_FOR_ROOM) {
                return Err(error);
            }
        }
        if told {
            tracing::info!("there is room for the log again");
        }
        Ok(())
    }

    /// Waits for a while; true as soon as the log is being closed.
    fn wait(&self, pause: Duration) -> bool {
        let mut begun = self.begun.lock();
        self.told.wait_while_for(&mut begun, |begun| !*begun, pause);
        *begun
    }
}

impl Writer {
    /// Runs until it is closed, all senders are gone, or a write fails.
    pub(crate) async fn run(mut self, mut ops: mpsc::Receiver<Op>) {
        loop {
            let is_settled = self.is_settled();
            let waited = match (is_settled, &self.place) {
                (true, None) => Ok(ops.recv().await),
                (true, Some(_)) => tokio::time::timeout(CHECK_PLACE_EVERY, ops.recv()).await,
                (false, _) => tokio::time::timeout(MARK_EVERY, ops.recv()).await,
            };
            if host::is_simulated() {
                wait_for_simulated_disk(&*self.backend, &self.stall).await;
            }
            let outcome = match waited {
                Ok(Some(first)) => self.batch(first, &mut ops),
                Ok(None) => self.guard(Self::finish).map(|()| true),
                Err(_) if is_settled => self.guard(Self::check_place).map(|()| false),
                Err(_) if self.may_pass_mark_sync() => Ok(false),
                Err(_) => self.guard(Self::settle).map(|()| false),
            };
            match outcome {
                Ok(false) => {}
                Ok(true) => return,
                Err(error) => {
                    ops.close();
                    while let Some(op) = ops.recv().await {
                        answer(op, Err(io::Error::other(error.clone())));
                    }
                    return;
                }
            }
        }
    }

    /// Handles what waits; true when it was the last batch.
    fn batch(&mut self, first: Op, ops: &mut mpsc::Receiver<Op>) -> Result<bool, String> {
        let mut batch = vec![first];
        let mut bytes = 0;
        while batch.len() < BATCH_OPS && bytes < BATCH_BYTES {
            let Ok(op) = ops.try_recv() else { break };
            bytes += weight(&op);
            batch.push(op);
        }
        let last = batch.iter().any(|op| matches!(op, Op::Close { .. }));
        let result = self.guard(|writer| writer.write(&batch));
        for op in batch {
            answer(op, result.clone().map_err(io::Error::other));
        }
        result?;
        let is_due = self.marked_at.elapsed() >= MARK_EVERY && self.is_mark_behind();
        if is_due && !self.may_pass_mark_sync() {
            self.guard(Self::move_mark_in_background)?;
        }
        Ok(last)
    }

    fn write(&mut self, batch: &[Op]) -> Result<(), LogError> {
        let mut purged = None;
        let mut must_mark = false;
        for op in batch {
            match op {
                Op::Append { entries, .. } => self.append(entries)?,
                // A later vote has overtaken it.
                Op::Elected { ballot } if !ballot.is_result_of(self.ballot) => {}
                Op::Vote { ballot, .. } | Op::Elected { ballot } => {
                    self.backend.save_meta(MetaKey::Vote, &encode_small(Kind::BALLOT, ballot))?;
                    self.ballot = Some(*ballot);
                }
                Op::Truncate { from, keep, .. } => self.truncate(*from, *keep)?,
                Op::Purge { upto } => {
                    let record = encode_small(Kind::POSITION, upto);
                    self.backend.save_meta(MetaKey::Purged, &record)?;
                    if self.tail.is_none_or(|tail| tail.index < upto.index) {
                        self.tail = Some(*upto);
                    }
                    purged = Some(upto.index);
                }
                // Entries make the disk show that it syncs; without any, the mark has to.
                Op::Sync { .. } => {
                    must_mark |= !batch.iter().any(|it| matches!(it, Op::Append { .. }))
                }
                Op::Close { .. } => must_mark = true,
            }
        }
        // It goes into another file than a vote or the mark, and would cost those one more sync.
        if !batch.iter().all(|it| matches!(it, Op::Vote { .. } | Op::Sync { .. })) {
            self.save_committed()?;
        }
        self.sync()?;
        if purged.is_some() || must_mark {
            self.write_mark(self.due_mark())?;
        } else if self.is_mark_behind() {
            // Before anybody is answered: what was acknowledged is missed even if only the process
            // dies.
            self.mark.sequence = self.mark.sequence.saturating_add(1);
            let noted = self.due_mark();
            self.closing.with_room(&self.stall, || self.marks.note(&noted))?;
        }
        if let Some(index) = purged {
            // A full queue is fine: a later purge frees this room too.
            let _ = self.freed.try_send(index);
        }
        Ok(())
    }

    fn append(&mut self, entries: &[Entry]) -> Result<(), LogError> {
        let records: Vec<(u64, Vec<u8>)> =
            entries.iter().map(|entry| (entry.log_id.index, encode_entry(entry))).collect();
        let bytes: usize = records.iter().map(|(_, record)| record.len()).sum();
        self.backend.append(&records)?;
        self.meters.log_written_bytes.add(u64::try_from(bytes).unwrap_or(u64::MAX));
        if let Some(last) = entries.last() {
            self.tail = Some(Position::of(&last.log_id));
            let next = last.log_id.index.saturating_add(1);
            self.inner.lock().cache.written(next);
        }
        Ok(())
    }

    /// The mark goes down, durably, before any entry vanishes: else a crash in between would
    /// leave a log that ends below its mark.
    fn truncate(&mut self, from: u64, keep: Option<Position>) -> Result<(), LogError> {
        if self.mark.position.is_some_and(|at| at.index >= from) {
            self.write_mark(Mark { position: keep, ..self.mark })?;
        }
        self.backend.truncate(from)?;
        if self.tail.is_some_and(|tail| tail.index >= from) {
            self.tail = keep;
        }
        self.inner.lock().cache.truncate(from);
        Ok(())
    }

    fn sync(&mut self) -> Result<(), LogError> {
        let begun = Instant::now();
        self.closing.with_room(&self.stall, || self.backend.sync())?;
        let took = begun.elapsed();
        // A simulation must not depend on how long a real sync took.
        if !host::is_simulated() {
            let pause = took.saturating_mul(COMMITTED_AFTER_SYNCS).min(COMMITTED_AFTER_MAX);
            self.committed_due = Instant::now() + pause;
        }
        self.meters.log_syncs.add(1);
        self.meters.sync_times.observe(took);
        self.meters.recent_syncs.lock().note(took);
        self.meters.sync_max_us.max(u64::try_from(took.as_micros()).unwrap_or(u64::MAX));
        self.check_place()
    }

    fn check_place(&mut self) -> Result<(), LogError> {
        let Some(place) = &self.place else { return Ok(()) };
        place.follow(&*self.backend)?;
        place.check()?;
        self.marks.check()
    }

    fn save_committed(&mut self) -> Result<(), LogError> {
        let dirty = {
            let mut inner = self.inner.lock();
            std::mem::take(&mut inner.committed_dirty).then_some(inner.committed).flatten()
        };
        // An entry that is not in the backend yet must not be called committed there.
        let known = dirty.filter(|at| self.tail.is_some_and(|tail| tail.index >= at.index));
        if let Some(position) = known {
            let record = encode_small(Kind::POSITION, &position);
            self.backend.save_meta(MetaKey::Committed, &record)?;
        } else if dirty.is_some() {
            self.inner.lock().committed_dirty = true;
        }
        Ok(())
    }

    /// Nothing is left to do when no write comes.
    fn is_settled(&self) -> bool {
        let inner = self.inner.lock();
        !self.is_mark_behind()
            && self.mark_sync.is_none()
            && !inner.committed_dirty
            && inner.cache.is_at_rest()
    }

    fn settle(&mut self) -> Result<(), LogError> {
        self.join_mark_sync()?;
        self.inner.lock().cache.rest();
        if self.committed_due <= Instant::now() && self.inner.lock().committed_dirty {
            self.save_committed()?;
            self.sync()?;
        }
        if self.is_mark_behind() { self.move_mark_in_background() } else { Ok(()) }
    }

    /// Settles without a pause, since no write can come any more.
    fn finish(&mut self) -> Result<(), LogError> {
        self.committed_due = Instant::now();
        self.settle()?;
        self.join_mark_sync()
    }

    fn due_mark(&self) -> Mark {
        Mark { position: self.tail, ballot: self.ballot, ..self.mark }
    }

    fn is_mark_behind(&self) -> bool {
        self.mark != self.due_mark()
    }

    /// On a slow disk the mark is due after every batch, and the next would wait for two syncs.
    fn move_mark_in_background(&mut self) -> Result<(), LogError> {
        if host::is_simulated() {
            return self.write_mark(self.due_mark());
        }
        self.join_mark_sync()?;
        let sequence = self.mark.sequence.saturating_add(1);
        let (mark, mut sync) = (Mark { sequence, ..self.due_mark() }, None);
        let start = || self.marks.start_write(&mark).map(|left| sync = left);
        self.closing.with_room(&self.stall, start)?;
        (self.mark, self.marked_at) = (mark, Instant::now());
        let Some(sync) = sync else { return Ok(()) };
        let on_thread = Arc::clone(&sync);
        match thread::Builder::new().name("raft-mark".into()).spawn(move || on_thread()) {
            Ok(running) => self.mark_sync = Some(running),
            Err(_no_thread) => sync()?,
        }
        Ok(())
    }

    fn may_pass_mark_sync(&self) -> bool {
        self.mark_sync.as_ref().is_some_and(|sync| !sync.is_finished())
            && self.marked_at.elapsed() < MARK_LAG_MAX
    }

    fn join_mark_sync(&mut self) -> Result<(), LogError> {
        let Some(sync) = self.mark_sync.take() else { return Ok(()) };
        Ok(sync.join().map_err(|panic| LogError::Panicked(panic_text(panic.as_ref())))??)
    }

    fn write_mark(&mut self, mark: Mark) -> Result<(), LogError> {
        self.join_mark_sync()?;
        let mark = Mark { sequence: mark.sequence.saturating_add(1), ..mark };
        self.closing.with_room(&self.stall, || self.marks.write(&mark))?;
        self.mark = mark;
        self.marked_at = Instant::now();
        Ok(())
    }

    /// Turns panics of the store and errors into the one failure that ends the thread.
    fn guard<T>(
        &mut self,
        work: impl FnOnce(&mut Self) -> Result<T, LogError>,
    ) -> Result<T, String> {
        self.stall.start();
        let done = catch_unwind(AssertUnwindSafe(|| work(self)))
            .unwrap_or_else(|panic| Err(LogError::Panicked(panic_text(panic.as_ref()))));
        self.stall.stop();
        done.map_err(|error| {
            let text = error.to_string();
            // A write that waited for room until the stop has changed nothing: that is no damage.
            if !(matches!(error, LogError::Full(_)) && self.closing.has_begun()) {
                (self.failed)(text.clone());
            }
            text
        })
    }
}

/// A simulation has one thread, so its syncs cannot block. Their time is spent before them.
async fn wait_for_simulated_disk(backend: &dyn LogBackend, stall: &StallTimer) {
    let begun = tokio::time::Instant::now();
    stall.start();
    loop {
        let left = backend.sync_delay().map(|delay| delay.saturating_sub(begun.elapsed()));
        if left.is_none() {
            stall.note_full();
        }
        tokio::time::sleep(left.unwrap_or(LOOK_FOR_ROOM).min(LOOK_FOR_ROOM)).await;
        if left.is_some_and(|left| left <= LOOK_FOR_ROOM) {
            return stall.stop();
        }
    }
}

fn weight(op: &Op) -> usize {
    match op {
        Op::Append { entries, .. } => {
            entries.iter().map(crate::log::record::entry_bytes).sum::<usize>()
        }
        _ => 64,
    }
}

fn answer(op: Op, result: Result<(), io::Error>) {
    match op {
        Op::Append { done, .. }
        | Op::Vote { done, .. }
        | Op::Truncate { done, .. }
        | Op::Sync { done }
        | Op::Close { done } => done(result),
        Op::Elected { .. } | Op::Purge { .. } => {}
    }
}

/// Frees room in a thread of its own: dropping trees must not delay a sync.
pub(crate) fn spawn_cleaner(
    backend: Arc<dyn LogBackend>,
    failed: impl Fn(String) + Send + 'static,
) -> io::Result<mpsc::Sender<u64>> {
    let (sender, mut receiver) = mpsc::channel::<u64>(16);
    host::spawn_thread("raft-log-free", async move {
        let (mut done, mut next) = (0, receiver.recv().await);
        while let Some(index) = next.take() {
            // In parts, since syncs wait while a disk discards a file.
            let part = index.saturating_sub(done) / FREE_PARTS;
            for left in (0..FREE_PARTS).rev().filter(|left| part > 0 || *left == 0) {
                let begun = tokio::time::Instant::now();
                let freed = catch_unwind(AssertUnwindSafe(|| backend.free(index - left * part)))
                    .unwrap_or_else(|panic| Err(LogError::Panicked(panic_text(panic.as_ref()))));
                if let Err(error) = freed {
                    failed(error.to_string());
                    return;
                }
                // More work ends the pause, and so does a stop: a restart needs the backend's lock.
                if begun.elapsed() >= SLOW_FREE && next.is_none() {
                    let paused = tokio::time::timeout(SLOW_FREE * 10, receiver.recv());
                    next = paused.await.ok().flatten();
                }
            }
            done = index;
            if next.is_none() {
                next = receiver.recv().await;
            }
        }
    })?;
    Ok(sender)
}
