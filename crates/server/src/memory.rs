//! What the program has to know about memory before, or without, starting a member.

use state::keys::memory::Memory;

/// The largest quota that fits into members with so much memory.
#[must_use]
pub fn quota_for(memory_bytes: u64) -> u64 {
    Memory(memory_bytes).room(state::level::KNOWN)
}
