//! Snapshots: their files, how they are written, kept and received, and earlier states from them.

pub(crate) mod export;
pub(crate) mod paced_file;
pub(crate) mod past;
pub(crate) mod receive;
pub(crate) mod send;
pub(crate) mod snapshot_file;
pub(crate) mod snapshot_store;
pub(crate) mod yielding;
