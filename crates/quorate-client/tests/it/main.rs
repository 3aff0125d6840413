//! Tests of the client crate against a scripted coordinator in the same process.
//! The real coordinator is met in the workspace's integration tests.
//! Run by `cargo test -p quorate-client`.

mod agent;
mod cleaner;
mod fake;
mod fake_query;
mod fencing;
mod keeping;
mod leaders;
mod memory;
mod operator;
mod publish;
mod query;
mod query_faults;
mod watch;
mod worker;
