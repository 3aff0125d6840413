//! What the integration tests share: an in-process group of real coordinators with its checkers,
//! the simulation of the whole stack, and the runner of known answers. The tests themselves are in
//! `it`, one binary.

pub mod harness;
pub mod members;
pub mod parity;
pub mod processes;
pub mod stack;
pub mod surface;

/// `full` in the long suite, which sets `AT_SCALE` on an optimised build, and otherwise `usual`.
#[must_use]
pub fn sized(usual: usize, full: usize) -> usize {
    if std::env::var_os("AT_SCALE").is_some() { full } else { usual }
}
