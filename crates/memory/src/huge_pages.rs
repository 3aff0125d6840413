//! Huge pages make a large member faster, and quicker to exit, but cost a small one much memory.

use std::sync::atomic::{AtomicBool, Ordering};

/// If whoever started the process has turned them off, they stay so.
static WERE_ON: AtomicBool = AtomicBool::new(false);

/// Turns them off for now. Call it first of all: parsing the command line would touch several.
pub fn defer() {
    #[cfg(target_os = "linux")]
    WERE_ON.store(
        rustix::thread::transparent_huge_pages_are_disabled() == Ok(false),
        Ordering::Relaxed,
    );
    allow(false);
}

/// A process that starts members must allow them again, because they inherit the setting.
pub fn allow(are_allowed: bool) {
    if WERE_ON.load(Ordering::Relaxed) {
        #[cfg(target_os = "linux")]
        if let Err(error) = rustix::thread::disable_transparent_huge_pages(!are_allowed) {
            tracing::debug!(%error, are_allowed, "huge pages stay as they are");
        }
    }
}
