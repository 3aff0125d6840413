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

static COLLECT: OnceLock<fn(Scope)> = OnceLock::new();
static ROUND: AtomicU64 = AtomicU64::new(0);
static ASKED: Notify = Notify::const_new();

/// For this process. Without it, nothing is given back here.
pub fn set(collect: fn(Scope)) {
    let _first_stays = COLLECT.set(collect);
}

/// Gives back what is free, and has the other threads free their pages for the next time. Blocks.
pub fn release() {
    ROUND.fetch_add(1, Ordering::Relaxed);
    ASKED.notify_waiters();
    COLLECT.get().inspect(|collect| collect(Scope::Process));
}

/// For a thread that has nothing to do.
pub fn on_idle() {
    thread_local!(static DONE: Cell<u64> = const { Cell::new(0) });
    let round = ROUND.load(Ordering::Relaxed);
    if DONE.replace(round) != round {
        COLLECT.get().inspect(|collect| collect(Scope::Thread));
    }
}

/// For a thread that nothing else may wake. Never ends.
pub async fn follow() {
    loop {
        ASKED.notified().await;
        on_idle();
    }
}
