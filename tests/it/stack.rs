//! Goal: no fault of network, disk, power, clock or operator makes members forget or differ.
//! `SEED=7 cargo test -p tests stack::one_seed -- --nocapture` runs one seed and tells it;
//! `STACK_SEEDS=500 cargo test -p tests stack::every` runs more than the gate does.

use tests::stack::{Planted, find, hold, run, run_one};

const ONE: &str = "stack::one_seed";

/// The other tests run this one, in a process for each seed.
#[test]
fn one_seed() {
    run_one();
}

#[test]
fn every_history_could_be_that_of_one_machine() {
    hold(ONE, 40);
}

#[test]
fn a_seed_is_reproduced() {
    let (one, two) = (run(ONE, 3, None), run(ONE, 3, None));
    assert!(one.counts["packets"] > 1_000, "{one:?}");
    assert_eq!(one, two);
}

#[test]
fn faults_put_in_on_purpose_are_found() {
    find(ONE, Planted::EarlyAcknowledgement, 50);
    find(ONE, Planted::StaleReads, 50);
    find(ONE, Planted::SkippedEntry, 50);
    find(ONE, Planted::MissingFence, 50);
    find(ONE, Planted::UncheckedHole, 50);
}
