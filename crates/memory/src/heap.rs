//! Gives freed memory back to the system. The allocator does that only while it is being used, and
//! only a thread itself can let go of its own pages, so a member at rest would keep its peak.

use std::cell::Cell;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};

use tokio::sync::Notify;

/// What the allocator is to let go of.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Scope {
    /// The empty pages of the calling thread; that is quick.
    Thread,
    /// Also all that no thread owns, to the system.
    Process,
}

/// The allocator of a process that is a member.
#[derive(Debug, Clone, Copy)]
pub struct Allocator {
    pub collect: fn(Scope),
    pub give_back: fn(When),
}

/// When freed memory goes back to the system. The later, the faster the process is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum When {
    Later,
    /// Once all blocks beside it are free too.
    Soon,
    /// A large block goes back as it is freed. Otherwise a few that stay would keep the memory of
    /// many that have gone, in each size and for each thread.
    AtOnce,
}

static ALLOCATOR: OnceLock<Allocator> = OnceLock::new();
static ROUND: AtomicU64 = AtomicU64::new(0);
static ASKED: Notify = Notify::const_new();

/// For this process. Without it, nothing is measured or given back here.
pub fn set(allocator: Allocator) {
    ALLOCATOR.get_or_init(|| allocator);
    give_back(When::Soon);
}

pub(crate) fn is_set() -> bool {
    ALLOCATOR.get().is_some()
}

pub(crate) fn give_back(when: When) {
    ALLOCATOR.get().inspect(|it| (it.give_back)(when));
}

/// Gives back what is free, and has the other threads free their pages for the next time. Blocks.
pub(crate) fn release() {
    ROUND.fetch_add(1, Ordering::Relaxed);
    ASKED.notify_waiters();
    ALLOCATOR.get().inspect(|it| (it.collect)(Scope::Process));
}

/// For a thread that has nothing to do.
pub fn on_idle() {
    thread_local!(static DONE: Cell<u64> = const { Cell::new(0) });
    let round = ROUND.load(Ordering::Relaxed);
    if DONE.replace(round) != round {
        free_own_pages();
    }
}

/// For a thread of a pool, after each job. It would otherwise keep a page for each size of buffer
/// that it has ever made.
pub fn free_own_pages() {
    ALLOCATOR.get().inspect(|it| (it.collect)(Scope::Thread));
}

/// For a thread that nothing else may wake. Never ends.
pub async fn follow() {
    loop {
        ASKED.notified().await;
        on_idle();
    }
}
