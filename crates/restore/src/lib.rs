//! Every way to begin a group from old data. A `source` is read, the pure `plan` says what that
//! gives and refuses what lacks consent, the `guards` protect Milvus, and a `destination` takes it.
//! Nothing is printed here. Called by `cli`, by `server` for `standalone` and empty members, and by
//! `migrate`.

pub mod advice;
pub mod backup_dir;
pub mod contents;
pub mod destination;
mod files;
mod generation;
pub mod guards;
pub mod known;
pub mod listing;
mod outlook;
pub mod plan;
mod refusal;
mod request;
pub mod source;
mod storage;
mod users;

pub use generation::{GENERATION_MAX, Record};
pub use outlook::Outlook;
pub use refusal::Refusal;
pub use request::{Places, Planned, Request};
pub use source::backup::Backup;
pub use state::keys::memory::Memory;
pub use state::snapshot::DigestMismatch;
