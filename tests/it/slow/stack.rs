//! The simulation of the whole stack repeats a seed, and notices what is broken.

use raft::simulation::Defect;
use tests::stack::{Planted, find, run};

use crate::stack::{DEADLINES, LASTING, ONE, VOLUMES};

#[test]
fn wrong_assumptions_about_names_and_volumes_are_found() {
    find(DEADLINES, Planted::InRaft(Defect::ForgetsAddresses), 1);
    find(DEADLINES, Planted::InRaft(Defect::ForgetsLostEntries), 1);
    find(DEADLINES, Planted::InRaft(Defect::HandsOverWithoutLog), 8);
    find(VOLUMES, Planted::InRaft(Defect::TakesOldVolumes), 4);
}

#[test]
fn outages_put_in_on_purpose_are_found() {
    find(LASTING, Planted::LateHeartbeats, 11);
    find(LASTING, Planted::LeaderOfMinority, 16);
    find(LASTING, Planted::OwnLinksOnly, 17);
    find(LASTING, Planted::SkippedEvent, 1);
    find(LASTING, Planted::LostRenewals, 4);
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
    find(ONE, Planted::EarlyAcknowledgement, 1);
    find(ONE, Planted::StaleReads, 1);
    find(ONE, Planted::SkippedEntry, 1);
    find(ONE, Planted::MissingFence, 1);
    find(ONE, Planted::UncheckedHole, 9);
}
