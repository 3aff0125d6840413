//! Gives back the memory between the keys that stay when many others have gone. Writes are what
//! needs that memory, so each batch of them does a step of it.

use memory::{Budget, Fragments};
use state::State;
use state::keys::Repack;

/// Small, because the next writes wait for it.
const STEP_BYTES_MIN: u64 = 128 << 10;
/// It has to free memory much faster than the writes take it.
const BYTES_PER_WRITTEN: u64 = 16;

#[derive(Debug, Default)]
pub(crate) struct Repacking {
    fragments: Fragments,
    /// While it is under way.
    next: Option<Repack>,
}

impl Repacking {
    pub(crate) fn step(&mut self, state: &mut State, budget: &Budget, written_bytes: usize) {
        let state_bytes = state.whole_weight() + state.keys().history_size().1;
        let is_due = self.next.is_some() || self.fragments.are_many(budget, state_bytes);
        // A reader would keep each original beside its copy.
        if !is_due || budget.has_readers() {
            return;
        }
        let bytes = u64::try_from(written_bytes).unwrap_or(0).saturating_mul(BYTES_PER_WRITTEN);
        let most = u64::try_from(budget.buffer_bytes()).unwrap_or(0);
        let from = self.next.take().unwrap_or_default();
        self.next = state.repack_keys(from, bytes.min(most).max(STEP_BYTES_MIN));
        if self.next.is_none() {
            self.fragments.note_copy(budget, state_bytes);
        }
    }
}
