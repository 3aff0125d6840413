//! The continuous backup: snapshots and the committed log after them, in a directory or a bucket.
//! Knows neither the state nor who leads. `server` runs an [`Uploader`], and restores by a
//! [`Reader`]; docs/design/backup.md has the format and why it is safe.

mod catalog;
mod error;
pub mod files;
#[doc(hidden)]
pub mod fuzz;
mod location;
mod object;
mod piece;
mod reader;
mod repository;
mod snapshot;
mod store;
#[cfg(test)]
mod tests;
mod timeline;
mod upload;

pub use catalog::Catalog;
pub use error::{Error, split_remedy};
pub use location::Location;
pub use object::Point;
pub use reader::{Reader, Replay, Restored, Until, Unusable, Verified};
pub use repository::{EARLIER_MISSING, GENERATION_NOTE, Repository};
pub use snapshot::Content;
pub use store::sync_folder;
pub use timeline::{Span, Timeline};
pub use upload::{Fork, Frozen, Group, Policy, Source, Status, Uploader};
