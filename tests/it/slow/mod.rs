//! The subjects whose tests take the most time. The gate runs them; plain `cargo test` does not.

mod bench;
mod certificates;
mod cleanup;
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
