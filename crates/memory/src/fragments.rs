//! Says when the state should be copied to new places on the heap. The allocator can give back
//! only whole pages, and can reuse a hole only for a block of the same size.

use crate::{Budget, PROGRAM_BYTES, Purpose, narrow};

/// Follows the memory that nothing accounts for.
#[derive(Debug, Default)]
pub struct Fragments {
    /// The least since the last copy. It is not for the state to give back.
    least: usize,
}

impl Fragments {
    /// Whether a copy of a state of this size would free memory that will soon be needed.
    pub fn are_many(&mut self, budget: &Budget, state_bytes: u64) -> bool {
        let (marks, bytes) = (budget.marks(), unexplained(budget, state_bytes));
        self.least = self.least.min(bytes);
        bytes > self.least + marks.step() * 3 / 2 && budget.used() >= marks.scarce()
    }

    /// The whole state has been copied.
    pub fn note_copy(&mut self, budget: &Budget, state_bytes: u64) {
        self.least = unexplained(budget, state_bytes);
    }
}

fn unexplained(budget: &Budget, state_bytes: u64) -> usize {
    let held = budget.0.held.of(&Purpose::LASTING) + budget.0.held.of(&Purpose::PASSING);
    budget.used().saturating_sub(held + narrow(state_bytes + PROGRAM_BYTES))
}
