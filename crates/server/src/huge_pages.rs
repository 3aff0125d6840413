//! Huge pages make a large member faster, and quicker to exit. But the allocator touches dozens of
//! them at the start, which would be most of a small member's memory.

use std::time::Duration;

use rustix::thread::{disable_transparent_huge_pages, transparent_huge_pages_are_disabled};

const WORTH_FROM_BYTES: u64 = 32 << 20;
const LOOK_EVERY: Duration = Duration::from_millis(250);

/// Huge pages are off for now. If whoever started the process has turned them off, they stay so.
#[derive(Debug)]
#[must_use]
pub struct Deferred {
    was_on: bool,
}

/// Call it first of all: parsing the command line alone would touch several.
pub fn defer() -> Deferred {
    let was_on = transparent_huge_pages_are_disabled() == Ok(false)
        && disable_transparent_huge_pages(true).is_ok();
    Deferred { was_on }
}

impl Deferred {
    /// Turns them on again. A process that starts members must, because they inherit the setting.
    pub fn end(self) {
        if self.was_on
            && let Err(error) = disable_transparent_huge_pages(false)
        {
            tracing::debug!(%error, "huge pages stay off");
        }
    }

    /// The same once the process has grown, unless memory is scarce.
    pub async fn end_when_grown(self) {
        if !self.was_on || coordinator::memory::is_scarce() {
            return;
        }
        while coordinator::memory::anonymous_bytes().is_some_and(|it| it < WORTH_FROM_BYTES) {
            tokio::time::sleep(LOOK_EVERY).await;
        }
        self.end();
    }
}
