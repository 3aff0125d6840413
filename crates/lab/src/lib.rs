//! Whole groups on this machine, to be shown, broken and measured: `dev`, `bench`, `bench query`.
//! Called by cli, whose binary every process of such a group runs.

pub mod bench;
pub mod dev;
mod group;
pub mod query_bench;
