//! The simulation of data channels over many seeds.
//! `SEED=7 cargo test --test it sim::` runs one seed and tells it; `SIM_SEEDS=20000` runs more than
//! the usual few.

use ::sim::CHANNELS;

/// Safety under faults, then rest: in every run; every fault, transition and fence: in some run.
#[test]
fn nothing_forbidden_happens_and_everything_comes_to_rest() {
    CHANNELS.holds(8, "SIM_SEEDS");
}
