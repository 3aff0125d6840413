//! Tests of this crate: scripts, properties, golden bytes, hostile bytes, speed.

#![expect(clippy::arithmetic_side_effects, reason = "a test may panic")]

mod access;
mod balance;
mod build;
mod bytes;
mod changes;
mod coverage;
mod dice;
mod faults;
mod generate;
mod generation;
mod golden;
mod hostile;
mod invariants;
mod keys;
mod level_7;
mod limits;
mod parse;
pub(crate) mod poison;
mod properties;
mod query;
mod samples;
mod script;
mod speed;
