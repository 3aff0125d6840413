//! The tests that judge how much a group gets done by the wall clock. They need an idle machine and
//! an optimised build, so `cargo test` leaves them to `cargo xtask ci soak group/timed`.

mod bench;
mod drills;
mod leases;
mod pauses;
mod watchers;
