//! Those who keep an old state alive. What that costs depends on what is written meanwhile, so
//! they take no share. They are ended instead, when the process has grown too far under them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::{Condvar, Mutex};
use tokio_util::sync::CancellationToken;

use crate::Budget;

/// Until memory is nearly gone, only a reader that has shown no progress for so long is ended.
const PATIENCE_MS: u64 = 2_000;
/// All writes wait meanwhile.
const LET_GO_WAIT: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
pub(crate) struct Readers {
    all: Mutex<BTreeMap<u64, Known>>,
    none_left: Condvar,
    /// The keeper's clock, so that a simulation reads none.
    now_ms: AtomicU64,
    begun: AtomicU64,
    pub(crate) finished: AtomicU64,
    pub(crate) ended: AtomicU64,
}

#[derive(Debug)]
struct Known {
    signs: Arc<Signs>,
    /// The least that the process has used since this reader began.
    least_used: usize,
    is_essential: bool,
}

#[derive(Debug)]
struct Signs {
    end: CancellationToken,
    progress_ms: AtomicU64,
}

/// Whoever holds it has to let go of its old state at once when it is ended.
#[derive(Debug)]
#[must_use]
pub struct Reader {
    budget: Budget,
    number: u64,
    signs: Arc<Signs>,
}

impl Budget {
    pub fn reader(&self) -> Reader {
        self.add_reader(false)
    }

    /// One that the keeper spares until Raft's own reserve is touched. That is for Raft's snapshot:
    /// if greedy callers could have it begun again and again, the log would fill and writes stop.
    pub fn essential_reader(&self) -> Reader {
        self.add_reader(true)
    }

    fn add_reader(&self, is_essential: bool) -> Reader {
        let readers = &self.0.readers;
        let number = readers.begun.fetch_add(1, Ordering::Relaxed);
        let progress_ms = self.now_ms().into();
        let signs = Arc::new(Signs { end: CancellationToken::new(), progress_ms });
        let known = Known { signs: Arc::clone(&signs), least_used: self.used(), is_essential };
        readers.all.lock().insert(number, known);
        Reader { budget: self.clone(), number, signs }
    }

    /// Whether somebody keeps an old state alive.
    #[must_use]
    pub fn has_readers(&self) -> bool {
        !self.0.readers.all.lock().is_empty()
    }

    pub(crate) fn now_ms(&self) -> u64 {
        self.0.readers.now_ms.load(Ordering::Relaxed)
    }

    /// Ends all readers, and blocks until they have let go, but no longer than `wait`.
    pub fn end_readers(&self, wait: Duration) {
        let readers = &self.0.readers;
        let mut all = readers.all.lock();
        all.values().for_each(|it| readers.end(it));
        if !wait.is_zero() {
            readers.none_left.wait_while_for(&mut all, |all| !all.is_empty(), wait);
            drop(all);
            crate::heap::release();
        }
    }

    /// For an allocation that cannot be refused, such as that of a committed delete: if it does not
    /// fit beside the old states, their readers are ended first. Blocks.
    pub fn make_room(&self, bytes: u64) {
        let (marks, bytes) = (self.marks(), crate::narrow(bytes));
        if bytes > marks.step() / 4 && self.used().saturating_add(bytes) > marks.ceiling {
            self.end_readers(LET_GO_WAIT);
        }
    }

    /// One look of the keeper. Returns whether a reader has yet to let go.
    pub(crate) fn end_oldest_readers(&self, now_ms: u64) -> bool {
        let (readers, marks, used) = (&self.0.readers, self.marks(), self.used());
        readers.now_ms.store(now_ms, Ordering::Relaxed);
        let mut all = readers.all.lock();
        all.values_mut().for_each(|it| it.least_used = it.least_used.min(used));
        if used <= marks.tight {
            return false;
        }
        let progress_ms = |it: &Known| it.signs.progress_ms.load(Ordering::Relaxed);
        // Where memory is short for another reason, their end would gain nothing.
        let costs = |it: &&Known| used > it.least_used + marks.step();
        let is_due = |it: &&Known| match it.is_essential {
            true => used > marks.last,
            false => used > marks.ceiling || progress_ms(it) + PATIENCE_MS <= now_ms,
        };
        let living = all.values().filter(|it| !it.signs.end.is_cancelled());
        let mut due = Vec::from_iter(living.filter(costs).filter(is_due));
        due.sort_by_key(|it| progress_ms(it));
        // The next look shows what that has gained.
        due.iter().take(due.len().div_ceil(4)).for_each(|it| readers.end(it));
        !due.is_empty()
    }
}

impl Readers {
    fn end(&self, reader: &Known) {
        if !reader.signs.end.is_cancelled() {
            self.ended.fetch_add(1, Ordering::Relaxed);
            reader.signs.end.cancel();
        }
    }
}

impl Reader {
    /// For messages.
    pub const ENDED: &str = "this member needed the memory of the old state that was being read";

    #[must_use]
    pub fn is_ended(&self) -> bool {
        self.signs.end.is_cancelled()
    }

    pub async fn ended(&self) {
        self.signs.end.cancelled().await;
    }

    /// For work that takes long by its nature, such as a snapshot: it counts as new again.
    pub fn note_progress(&self) {
        self.signs.progress_ms.store(self.budget.now_ms(), Ordering::Relaxed);
    }
}

impl Drop for Reader {
    fn drop(&mut self) {
        let readers = &self.budget.0.readers;
        let mut all = readers.all.lock();
        // Only one that has seen the process grow can have left much to give back.
        let has_grown = |it: Known| self.budget.used() > it.least_used + crate::MIB;
        if all.remove(&self.number).is_some_and(has_grown) {
            readers.finished.fetch_add(1, Ordering::Relaxed);
        }
        if all.is_empty() {
            readers.none_left.notify_all();
        }
    }
}
