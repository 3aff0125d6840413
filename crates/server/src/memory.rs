//! What the program has to know about memory before, or without, starting a member.

use state::keys::memory::Memory;

/// The largest quota that fits into members with so much memory.
#[must_use]
pub fn quota_for(memory_bytes: u64) -> u64 {
    Memory(memory_bytes).room(state::level::KNOWN)
}

/// What a new member needs, so that it neither runs out of memory nor makes the group too full.
pub(crate) fn needed(views: &coordinator::view::Views) -> raft::NeededMemory {
    let views = views.clone();
    raft::NeededMemory(std::sync::Arc::new(move || {
        let state = views.now().state;
        state.needed_memory().max(Memory::to_hold(state.weight(), state.level())).0
    }))
}
