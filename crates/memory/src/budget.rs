//! What the parts of one member share. It counts; only the keeper measures.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};

use crate::account::Callers;
use crate::marks::Marks;
use crate::readers::Readers;
use crate::share::{Ledger, Owner};
use crate::{MIB, Purpose, Share, Shortage, narrow, wide};

/// Stands for a limit that is not known.
const UNKNOWN: usize = usize::MAX / 4;

/// Cheap to clone.
#[derive(Debug, Clone)]
pub struct Budget(pub(crate) Arc<Shared>);

#[derive(Debug, Default)]
pub(crate) struct Shared {
    pub(crate) limit: AtomicUsize,
    /// What the kernel could not take back at the last look.
    pub(crate) used: AtomicUsize,
    pub(crate) held: Ledger,
    pub(crate) callers: Callers,
    pub(crate) readers: Readers,
    pub(crate) refused: AtomicU64,
}

/// For metrics.
#[derive(Debug, Clone, Copy)]
pub struct Usage {
    pub used_bytes: u64,
    pub held_bytes: u64,
    pub refused: u64,
    pub readers_ended: u64,
    pub connections_closed: u64,
}

impl Default for Budget {
    fn default() -> Self {
        Self::new(None)
    }
}

impl Budget {
    #[must_use]
    pub fn new(limit: Option<u64>) -> Self {
        let budget = Self(Arc::default());
        budget.set_limit(limit);
        budget
    }

    pub(crate) fn set_limit(&self, limit: Option<u64>) {
        self.0.limit.store(limit.map_or(UNKNOWN, narrow).min(UNKNOWN), Ordering::Relaxed);
    }

    /// How much memory this member may use now.
    #[must_use]
    pub fn limit(&self) -> Option<u64> {
        Some(self.marks().limit).filter(|it| *it < UNKNOWN).map(wide)
    }

    /// What one buffer or cache may hold.
    #[must_use]
    pub fn buffer_bytes(&self) -> usize {
        (self.marks().limit / 32).clamp(4 * MIB, 128 * MIB)
    }

    /// By how much writes may still make the process grow; none: no limit is known. It is used up
    /// below the mark at which readers are ended, so that a backup can finish while writes trickle
    /// on. One byte is left for that trickle, until the kernel is about to kill the process.
    #[must_use]
    pub fn headroom(&self) -> Option<u64> {
        let (marks, used) = (self.marks(), self.used());
        let bytes = marks.common.saturating_sub(used).max((used <= marks.full()).into());
        self.limit().map(|_| wide(bytes))
    }

    /// Whether stalled readers and greedy callers have to make room.
    #[must_use]
    pub fn is_tight(&self) -> bool {
        self.used() > self.marks().tight
    }

    /// Memory for work that will allocate it soon.
    ///
    /// # Errors
    /// When there is no room for it now.
    pub fn take_for_job(&self, bytes: u64) -> Result<Share, Shortage> {
        let mut share = Share { owner: Owner::Job(self.clone()), bytes: 0 };
        share.grow(bytes).map(|()| share)
    }

    #[must_use]
    pub fn usage(&self) -> Usage {
        let Shared { held, callers, readers, refused, .. } = &*self.0;
        Usage {
            used_bytes: wide(self.used()),
            held_bytes: wide(held.of(&Purpose::LASTING) + held.of(&Purpose::PASSING)),
            refused: refused.load(Ordering::Relaxed),
            readers_ended: readers.ended.load(Ordering::Relaxed),
            connections_closed: callers.closed.load(Ordering::Relaxed),
        }
    }

    /// Counts a refusal that a caller is told of.
    pub fn note_refusal(&self) {
        self.0.refused.fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn marks(&self) -> Marks {
        Marks::of(self.0.limit.load(Ordering::Relaxed))
    }

    pub(crate) fn used(&self) -> usize {
        self.0.used.load(Ordering::Relaxed)
    }

    /// What the process would use if nothing that passing shares stand for were allocated yet. Some
    /// of it is, so this errs on the safe side.
    pub(crate) fn committed(&self) -> usize {
        self.used().saturating_add(self.0.held.of(&Purpose::PASSING))
    }

    pub(crate) fn judge_job(&self, bytes: usize) -> Result<(), Shortage> {
        let marks = self.marks();
        let mark = match self.0.held.of(&[Purpose::Jobs]) {
            // A small job must not depend on what others have left, as long as few run at once.
            all if all <= marks.step() / 2 => marks.last,
            // Nor must one backup, while a snapshot and the writes beside it fill what is common.
            all if all <= marks.step() * 3 / 2 => marks.ceiling + marks.step(),
            _ => marks.common,
        };
        if self.committed() <= mark {
            return Ok(());
        }
        self.note_refusal();
        Err(self.shortage(Purpose::Jobs, bytes))
    }

    pub(crate) fn shortage(&self, purpose: Purpose, wanted: usize) -> Shortage {
        let (held, limit) = (self.0.held.of(&[purpose]), self.marks().limit);
        Shortage { purpose, wanted, held, used: self.used(), limit }
    }
}
