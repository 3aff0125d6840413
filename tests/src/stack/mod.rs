//! A simulation of the whole stack: the real server with openraft, gRPC and the journal, on one
//! thread, over a simulated network, disk and clock. One seed gives one run, byte for byte.

mod checker;
mod clients;
mod clock;
mod deadlines;
mod disaster;
mod disk;
mod faults;
mod history;
mod lasting;
mod member;
mod net;
mod operator;
mod seeds;
mod streams;
mod volumes;
mod watched;
mod wire;
mod world;

pub use seeds::{Ended, Planted, Report, Scenario, find, hold, run, run_one};
