//! The machine: commands come in, the handler of their concern emits events, events change the
//! state, outcomes go back. What the commands are about is in the other folders.

pub(crate) mod apply;
pub mod calendar;
pub mod command;
mod display;
pub mod event;
pub(crate) mod growth;
pub(crate) mod invariants;
pub mod level;
mod needs;
pub mod outcome;
mod quick;
pub(crate) mod retry;
pub mod snapshot;
pub(crate) mod state;
pub(crate) mod tx;
