//! Goal: no fault of network, disk, power, clock or operator makes members forget or differ, or
//! keeps a connected majority from writing. tests/README.md says how to run one seed, or more.

use tests::stack::{Planted, Scenario, find, hold, run, run_one};

const ONE: &str = "stack::one_seed";
const LASTING: &str = "stack::one_lasting_seed";

/// The other tests run these two, in a process for each seed.
#[test]
fn one_seed() {
    run_one(Scenario::Brief);
}

#[test]
fn one_lasting_seed() {
    run_one(Scenario::Lasting);
}

#[test]
fn every_history_could_be_that_of_one_machine() {
    hold(ONE, Scenario::Brief, 40);
}

#[test]
fn every_connected_majority_writes() {
    hold(LASTING, Scenario::Lasting, 30);
}

#[test]
fn outages_put_in_on_purpose_are_found() {
    find(LASTING, Planted::LateHeartbeats, 100);
    find(LASTING, Planted::LeaderOfMinority, 100);
    find(LASTING, Planted::OwnLinksOnly, 100);
    find(LASTING, Planted::SkippedEvent, 100);
    find(LASTING, Planted::LostRenewals, 100);
}

#[test]
fn a_seed_is_reproduced() {
    for test in [ONE, LASTING] {
        let (one, two) = (run(test, 3, None), run(test, 3, None));
        assert!(one.counts["packets"] > 1_000, "{one:?}");
        assert_eq!(one, two);
    }
}

#[test]
fn faults_put_in_on_purpose_are_found() {
    find(ONE, Planted::EarlyAcknowledgement, 50);
    find(ONE, Planted::StaleReads, 50);
    find(ONE, Planted::SkippedEntry, 50);
    find(ONE, Planted::MissingFence, 50);
    find(ONE, Planted::UncheckedHole, 50);
}
