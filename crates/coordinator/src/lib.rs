//! The core of one coordinator: the state machine on Raft, the one way into the log, the duties of
//! a leader, leases, history, access and health. It knows no service: each is a crate that takes a
//! [`Core`], and adds to it through a [`door::Door`].

pub mod access;
pub mod ancestry;
pub mod clock;
pub mod contact;
mod context;
pub mod dated;
pub mod door;
pub mod forward;
pub mod history;
pub mod leader;
pub mod leases;
pub mod limits;
pub mod liveness;
pub mod machine;
pub mod manual;
pub mod port;
pub mod proposer;
mod repacking;
pub mod replay;
#[cfg(test)]
mod tests;
pub mod verdict;
pub mod view;

pub use context::{Core, NotLeading, Readiness, Setup, readiness};
