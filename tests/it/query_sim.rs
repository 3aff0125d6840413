//! The simulation of the query side over many seeds.
//! `SEED=7 cargo test --test it query_sim` runs one seed and tells it; `QUERY_SIM_SEEDS=20000` runs
//! more than the usual few.

use ::sim::QUERIES;

/// Readable at every step, then rest: in every run; every fault, event and fence: in some run.
#[test]
fn loaded_collections_stay_readable_and_everything_comes_to_rest() {
    QUERIES.holds(8, "QUERY_SIM_SEEDS");
}
