//! Goal: no fault of network, disk, power, clock or operator makes members forget or differ, or
//! keeps a connected majority from writing. tests/README.md says how to run one seed, or more.

use tests::stack::{Scenario, hold, run_one};

pub(crate) const ONE: &str = "stack::one_seed";
pub(crate) const LASTING: &str = "stack::one_lasting_seed";
pub(crate) const DEADLINES: &str = "stack::one_seed_with_deadlines";
pub(crate) const VOLUMES: &str = "stack::one_seed_with_lost_volumes";

/// The other tests run these four, in a process for each seed.
#[test]
fn one_seed() {
    run_one(Scenario::Brief);
}

#[test]
fn one_lasting_seed() {
    run_one(Scenario::Lasting);
}

#[test]
fn one_seed_with_deadlines() {
    run_one(Scenario::Deadlines);
}

#[test]
fn one_seed_with_lost_volumes() {
    run_one(Scenario::Volumes);
}

#[test]
fn lost_volumes_cost_no_write_and_make_no_second_group() {
    hold(VOLUMES, Scenario::Volumes, 2);
}

#[test]
fn a_group_gets_over_each_fault_in_time() {
    hold(DEADLINES, Scenario::Deadlines, 1);
}

#[test]
fn every_history_could_be_that_of_one_machine() {
    hold(ONE, Scenario::Brief, 2);
}

#[test]
fn every_connected_majority_writes() {
    hold(LASTING, Scenario::Lasting, 2);
}
