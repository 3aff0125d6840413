//! The files of etcd 3.4 and 3.5: reads a snapshot or a stopped member's directory, and writes a
//! snapshot. Knows nothing of Quorate's state, never changes what it reads, and blocks.

mod bolt;
mod directory;
mod error;
#[doc(hidden)]
pub mod forge;
mod recognise;
mod records;
mod snapshot;
mod store;
#[cfg(test)]
mod tests;

pub use directory::Directory;
pub use error::{Cause, Error};
pub use recognise::{is_database, unpacker};
pub use records::Key;
pub use snapshot::Snapshot;
pub use store::Store;

/// A length in memory as a length in a file.
fn wide(length: usize) -> u64 {
    u64::try_from(length).unwrap_or(u64::MAX)
}
