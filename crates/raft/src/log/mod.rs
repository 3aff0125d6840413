//! The log of a member: one trait for where it lives, one thread that makes it durable, and the
//! checks at open. Records are of our own layout; openraft sees `store.rs` only.

pub(crate) mod anchor;
pub(crate) mod backend;
pub(crate) mod cache;
pub(crate) mod data_dir;
mod derived;
pub(crate) mod disk;
pub(crate) mod high_water;
pub(crate) mod journal;
pub(crate) mod memory;
pub(crate) mod open;
pub(crate) mod record;
pub(crate) mod rules;
pub(crate) mod sizes;
pub(crate) mod sled;
pub(crate) mod stall;
pub(crate) mod store;
pub(crate) mod stores;
mod trace;
mod votes;
pub(crate) mod writer;
