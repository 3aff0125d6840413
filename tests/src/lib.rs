//! What the integration tests share: an in-process group of real coordinators with its checkers,
//! the simulation of the whole stack, and the runner of known answers. The tests themselves are in
//! `it`, one binary.
#![expect(clippy::unwrap_used, reason = "whoever calls is a test: what is missing fails it")]

pub mod harness;
pub mod members;
pub mod parity;
pub mod processes;
pub mod stack;
pub mod surface;
