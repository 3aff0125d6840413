//! The memory for the states that a command reads. A restore may have to hold a second one.

use std::sync::LazyLock;

use parking_lot::Mutex;
use state::State;
use state::keys::memory::{Memory, Shortage};

const MIB: u64 = 1 << 20;
/// For the pieces of a backup that are read ahead. A member's own figure leaves room for them.
const READING_BYTES: u64 = 16 * MIB;

/// To read it for each entry would take longer than to apply that.
static LIMIT_BYTES: LazyLock<Option<u64>> = LazyLock::new(memory::guest::limit_bytes);
/// The memory is that of the whole process, so this is too: the bytes of a state that is held, and
/// what another has lacked beside it.
static HELD: Mutex<(u64, Option<Shortage>)> = Mutex::new((0, None));

/// While it lives, a state that is read has to fit beside one that is in memory already.
#[derive(Debug)]
#[must_use]
pub struct Held(());

impl Held {
    pub fn of(state: &State) -> Self {
        let bytes = state.whole_weight() + state.keys().history_size().1;
        // With what the allocator has kept of reading it.
        let bytes = bytes + bytes / 16 + bytes.min(READING_BYTES);
        *HELD.lock() = (bytes.next_multiple_of(MIB), None);
        Self(())
    }

    /// # Errors
    /// When a state did not fit meanwhile, even if its reader has done without it.
    pub fn finish(self) -> Result<(), String> {
        let Some(Shortage { needed, present }) = HELD.lock().1 else { return Ok(()) };
        Err(format!(
            "this restore has to compare its source with another state, and needs at least {} MiB \
             of memory, and the limit is {} MiB: {}",
            needed.0 / MIB,
            present.0 / MIB,
            memory::guest::advice()
        ))
    }
}

impl Drop for Held {
    fn drop(&mut self) {
        *HELD.lock() = (0, None);
    }
}

/// For one more state; none: no limit is known.
pub(crate) fn left() -> Option<Memory> {
    LIMIT_BYTES.map(|limit| Memory(limit.saturating_sub(HELD.lock().0 + READING_BYTES)))
}

/// Notes a shortage of what is [`left`], and returns it as one of the whole process.
pub(crate) fn lacks(Shortage { needed, present }: Shortage) -> Shortage {
    let (bytes, noted) = &mut *HELD.lock();
    let (needed, present) = (Memory(needed.0 + *bytes), LIMIT_BYTES.map_or(present, Memory));
    *noted.insert(Shortage { needed, present })
}
