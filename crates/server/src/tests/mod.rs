//! Tests of the pure parts of the server. What needs a group runs in the `tests` crate.

mod admission;
mod cleaners;
mod health;
mod history;
mod item_outbox;
mod leases;
mod level;
mod look;
mod outbox;
mod pauses;
mod rest;
mod samples;
mod sessions;
mod silence;
mod spelling;
mod verdict;
