//! Where a log lives, behind two small traits. No rule of Raft is known here; `writer.rs` orders
//! the calls and `open.rs` judges what is found.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::log::record::{Ballot, Position};
use crate::log::trace::Trace;

/// A log cannot be written or read.
#[derive(Debug, thiserror::Error)]
pub(crate) enum LogError {
    #[error(transparent)]
    Io(#[from] io::Error),
    /// Nothing was written, and the same may be tried again.
    #[error("no room on the disk: {0}")]
    Full(io::Error),
    #[error("damaged: {0}")]
    Damaged(String),
    #[error(
        "{} was deleted, replaced or hidden by a mount while this member ran. If the data was only \
         hidden or moved, put it back before the next start. If it is gone, a member of a group \
         rejoins when it starts empty, and a group of one needs its backup",
        .0.display()
    )]
    Displaced(PathBuf),
    #[error(
        "{} was overwritten or cut short while this member ran, so its data may lack writes that \
         it has acknowledged. Move the data directory aside: a member of a group rejoins when it \
         starts empty, and a group of one needs its backup",
        .0.display()
    )]
    Overwritten(PathBuf),
    #[error("its previous owner still holds it")]
    Busy,
    #[error("the store panicked: {0}")]
    Panicked(String),
}

impl LogError {
    /// The error of a write that may be made again as a whole.
    pub(crate) fn of_write(error: io::Error) -> Self {
        if crate::log::disk::is_full(&error) { Self::Full(error) } else { Self::Io(error) }
    }
}

impl From<LogError> for io::Error {
    fn from(error: LogError) -> Self {
        match error {
            LogError::Io(error) | LogError::Full(error) => error,
            other => Self::other(other.to_string()),
        }
    }
}

/// Small values beside the entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum MetaKey {
    Vote,
    Committed,
    Purged,
}

impl MetaKey {
    pub(crate) fn as_str(self) -> &'static str {
        match self {
            Self::Vote => "vote",
            Self::Committed => "committed",
            Self::Purged => "purged",
        }
    }
}

/// Visits one stored entry: its index and its record.
pub(crate) type Visit<'a> = dyn FnMut(u64, Bytes) -> Result<(), LogError> + 'a;

/// Storage of entries and of a few small values.
///
/// A write is readable at once and durable after the next `sync`, which covers all writes before
/// it in the order in which they were made: a crash keeps a prefix of them.
pub(crate) trait LogBackend: Send + Sync + 'static {
    fn read_meta(&self, key: MetaKey) -> Result<Option<Vec<u8>>, LogError>;
    fn save_meta(&self, key: MetaKey, record: &[u8]) -> Result<(), LogError>;
    /// Appends records in ascending order of index.
    fn append(&self, records: &[(u64, Vec<u8>)]) -> Result<(), LogError>;
    /// The records from `from` on and before `to`, at least one, then up to `max_bytes`.
    fn read(&self, from: u64, to: u64, max_bytes: usize) -> Result<Vec<(u64, Bytes)>, LogError>;
    /// Removes the records at `from` and behind it, the last one first.
    fn truncate(&self, from: u64) -> Result<(), LogError>;
    /// Frees room of records up to and including `index`; some of them may stay.
    fn free(&self, index: u64) -> Result<(), LogError>;
    /// Visits all records from `from` on in ascending order.
    fn scan(&self, from: u64, visit: &mut Visit<'_>) -> Result<(), LogError>;
    fn sync(&self) -> Result<(), LogError>;
    /// Makes durable anew what was found at the open and judged whole. After a sync that failed,
    /// the system may show writes that never reached the disk.
    fn renew(&self) -> Result<(), LogError>;
    fn size_bytes(&self) -> u64;
    /// The name of the file that is being written, and the end of its last write.
    fn written_file(&self) -> Option<(String, Trace)> {
        None
    }
    /// How long a sync takes in a simulation, where it must not block; `None`: there is no room.
    fn sync_delay(&self) -> Option<Duration> {
        Some(Duration::ZERO)
    }
}

/// What must be found at the next open, kept outside the log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Mark {
    /// Rises with every write of the mark.
    pub(crate) sequence: u64,
    /// The log, or a snapshot, must reach this.
    pub(crate) position: Option<Position>,
    /// The vote must not be older than this.
    pub(crate) ballot: Option<Ballot>,
}

/// The sync that a written mark still needs.
pub(crate) type MarkSync = Arc<dyn Fn() -> io::Result<()> + Send + Sync>;

/// Storage of the mark; a write is durable when it returns.
pub(crate) trait MarkStore: Send + 'static {
    fn read(&mut self) -> Result<Option<Mark>, LogError>;
    /// Writes the mark without a sync: it outlives the process, though perhaps not the machine.
    fn note(&mut self, mark: &Mark) -> Result<(), LogError>;
    fn write(&mut self, mark: &Mark) -> Result<(), LogError>;
    /// Like `write`, but may leave the sync to the caller. It must succeed before the next write,
    /// or a power loss could tear both copies of the mark.
    fn start_write(&mut self, mark: &Mark) -> Result<Option<MarkSync>, LogError> {
        self.write(mark).map(|()| None)
    }
    /// Fails if somebody else has overwritten the mark.
    fn check(&self) -> Result<(), LogError> {
        Ok(())
    }
}
