//! The subjects whose tests take the most time. Plain `cargo test` leaves them out. The gate runs
//! all but the longest, which xtask/src/tests.rs names, and the soak runs all.

mod bench;
mod certificates;
mod cleanup;
mod deadlines;
mod etcd_keys;
mod fences;
mod python;
mod query_sim;
mod recovery;
mod released;
mod sim;
mod stack;
mod stalls;
mod surface;
