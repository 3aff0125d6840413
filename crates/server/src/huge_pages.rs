//! Huge pages make a large member faster, and quicker to exit. But the allocator touches dozens of
//! them at the start, which would be most of a small member's memory.

use std::time::Duration;

use rustix::thread::{disable_transparent_huge_pages, transparent_huge_pages_are_disabled};

const WORTH_FROM_BYTES: u64 = 32 << 20;
const LOOK_EVERY: Duration = Duration::from_millis(250);

/// Turns them off at once, and returns what turns them on when the process has grown. If whoever
/// started it has turned them off, they stay so, as they do where memory is scarce.
pub fn defer() -> impl Future<Output = ()> {
    let is_deferred = transparent_huge_pages_are_disabled() == Ok(false)
        && disable_transparent_huge_pages(true).is_ok();
    async move {
        if !is_deferred || coordinator::memory::is_scarce() {
            return;
        }
        while coordinator::memory::anonymous_bytes().is_some_and(|it| it < WORTH_FROM_BYTES) {
            tokio::time::sleep(LOOK_EVERY).await;
        }
        if let Err(error) = disable_transparent_huge_pages(false) {
            tracing::debug!(%error, "huge pages stay off");
        }
    }
}
