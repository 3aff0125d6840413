//! Tests of the pure parts of the API; what needs a group is in the package `tests`.
#![cfg(test)]

mod admission;
mod cleaners;
mod item_outbox;
mod load_window;
mod outbox;
mod pages;
mod pauses;
#[path = "../../../coordinator/src/tests/samples.rs"]
#[expect(dead_code, reason = "the tests of the core use the rest")]
mod samples;
mod spelling;
mod verdict;
