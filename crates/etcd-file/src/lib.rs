//! The files of etcd 3.4 to 3.7: reads a snapshot or a stopped member's directory, and writes a
//! snapshot. Knows nothing of Quorate's state, never changes what it reads, and blocks.

mod accounts;
mod audit;
mod bolt;
mod database;
mod directory;
mod error;
#[doc(hidden)]
pub mod forge;
mod log;
pub mod options;
mod ranges;
mod recognise;
mod records;
mod replay;
mod report;
mod sizes;
mod snapshot;
mod source;
mod store;
#[cfg(test)]
mod tests;

pub use accounts::{Accounts, Permission, Role, User, UserOptions};
pub use directory::{Directory, Lock, Witness};
pub use error::{Cause, Error};
pub use recognise::{is_database, unpacker};
pub use records::Key;
pub use report::{Loss, Report, Scope};
pub use sizes::Sizes;
pub use snapshot::Snapshot;
pub use store::Store;

/// A length in memory as a length in a file.
fn wide(length: usize) -> u64 {
    u64::try_from(length).unwrap_or(u64::MAX)
}

/// The reverse.
fn narrow(length: u64) -> usize {
    usize::try_from(length).unwrap_or(usize::MAX)
}
