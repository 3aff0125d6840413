//! Simulations of our own layer: one thread, one seed, no Raft library, no IO, no clock. Here is
//! what both halves of the product share; `channels` and `queries` add workers, operators, faults
//! and rules of their own.

mod broken;
mod channels;
mod churn;
mod coverage;
mod faults;
mod leader;
mod log;
mod members;
mod message;
mod net;
mod oracle;
mod parts;
mod queries;
mod refusals;
mod replica;
mod rng;
pub mod running;
mod seeds;
mod sessions;
mod worker;
mod world;

pub use broken::Broken;
pub use channels::{CHANNELS, Rolled, roll};
pub use coverage::{Coverage, Kind};
pub use queries::QUERIES;
pub use rng::Rng;
pub use seeds::{Failure, Simulation, Story, Violation};
