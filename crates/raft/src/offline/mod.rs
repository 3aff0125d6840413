//! Reads the files of a stopped member. Never changes them, and refuses a directory in use.
//! Called by the offline commands of the operator.

mod beginning;
mod directory;
mod sled_copy;

use std::io;
use std::path::{Path, PathBuf};

pub use self::beginning::{Beginning, replay};
pub(crate) use self::directory::read_dir;
pub use self::directory::{LogBody, LogEntry, LogReport, StoredBody, is_data_dir};
use crate::error::OfflineError;
use crate::log::data_dir;
use crate::machine::{RestoreError, SectionReader};
use crate::member::Member;
use crate::snapshot::snapshot_file::{Sections, SnapshotFile};
use crate::snapshot::snapshot_store::SnapshotStore;
use crate::status::SnapshotInfo;

/// Head of a snapshot file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SnapshotHeader {
    /// Format of the file.
    pub version: u16,
    /// Newest entry inside.
    pub index: u64,
    /// Term of that entry.
    pub term: u64,
    /// The group.
    pub cluster_id: String,
    /// Members at that entry.
    pub members: Vec<Member>,
    /// Digest of the state.
    pub digest: [u8; 16],
    /// Witness of the state.
    pub witness: [u8; 16],
}

/// A snapshot file: what it holds, or why it cannot be used.
pub type FoundSnapshot = (PathBuf, Result<SnapshotInfo, String>);

/// An open snapshot file; its sections come in order.
pub struct OpenSnapshot {
    /// Its head.
    pub header: SnapshotHeader,
    sections: Sections,
}

impl OpenSnapshot {
    fn new(sections: Sections) -> Self {
        let head = &sections.head;
        let header = SnapshotHeader {
            version: 1,
            index: head.meta.last.map_or(0, |last| last.index),
            term: head.meta.last.map_or(0, |last| last.term),
            cluster_id: head.cluster.clone(),
            members: head.meta.membership.members(),
            digest: head.digest,
            witness: head.witness,
        };
        Self { header, sections }
    }
}

impl SectionReader for OpenSnapshot {
    fn section(&mut self) -> Result<Option<(u16, Vec<u8>)>, RestoreError> {
        self.sections.section()
    }
}

/// Whether this is the directory of a member that has a group, or is too damaged to tell.
pub fn has_group(dir: &Path) -> bool {
    match data_dir::read_format(dir) {
        Ok(Some(format)) => format.cluster.is_some(),
        Ok(None) => data_dir::holds_data(dir) || list_snapshots(dir).is_ok_and(|it| !it.is_empty()),
        Err(_) => true,
    }
}

/// Whether a member runs on this directory.
pub fn is_in_use(dir: &Path) -> bool {
    data_dir::is_locked(dir)
}

/// Reads all that is left of the log of a stopped member. Damage is in the report.
///
/// # Errors
/// When the directory is in use, may not be read, or is that of a newer version.
pub fn inspect_log(dir: &Path) -> Result<LogReport, OfflineError> {
    refuse_locked(dir)?;
    read_dir(dir)
}

/// The snapshot files of a data directory, newest first; a damaged one comes with the reason.
///
/// # Errors
/// When the directory is in use or cannot be read.
pub fn list_snapshots(dir: &Path) -> Result<Vec<FoundSnapshot>, OfflineError> {
    refuse_locked(dir)?;
    let place = data_dir::snapshot_dir(dir);
    let paths = match SnapshotStore::paths(&place) {
        Ok(paths) => paths,
        Err(error) if error.kind() == io::ErrorKind::NotFound && dir.exists() => Vec::new(),
        Err(source) => return Err(OfflineError::Io { file: place, source }),
    };
    let verified = |path: PathBuf| {
        let file = SnapshotFile::open(&path);
        (path, file.map(|file| file.info).map_err(|error| error.to_string()))
    };
    Ok(paths.into_iter().map(verified).collect())
}

/// Opens one snapshot file after all its checksums were compared.
///
/// # Errors
/// When the file cannot be read or is damaged.
pub fn open_snapshot(path: &Path) -> Result<OpenSnapshot, OfflineError> {
    open_file(path)?.sections().map(OpenSnapshot::new).map_err(|error| unusable(path, error))
}

/// Reads the head of a snapshot. Damage behind it shows when the sections are read.
///
/// # Errors
/// When it does not begin like a snapshot.
pub fn read_snapshot(
    from: impl io::Read + Send + Sync + 'static,
) -> Result<OpenSnapshot, RestoreError> {
    Sections::read(Box::new(from)).map(OpenSnapshot::new)
}

fn open_file(path: &Path) -> Result<SnapshotFile, OfflineError> {
    SnapshotFile::open(path).map_err(|error| unusable(path, error))
}

fn unusable(snapshot: &Path, error: RestoreError) -> OfflineError {
    match error {
        RestoreError::Io(source) if source.kind() == io::ErrorKind::UnexpectedEof => {
            damaged(snapshot, "it ends too early".into())
        }
        RestoreError::Io(source) => OfflineError::Io { file: snapshot.to_owned(), source },
        RestoreError::Memory(why) => {
            let source = io::Error::new(io::ErrorKind::OutOfMemory, why);
            OfflineError::Io { file: snapshot.to_owned(), source }
        }
        RestoreError::Damaged(detail) => damaged(snapshot, detail),
        RestoreError::Refused(_) => damaged(snapshot, error.to_string()),
    }
}

fn refuse_locked(dir: &Path) -> Result<(), OfflineError> {
    if data_dir::is_locked(dir) {
        return Err(OfflineError::Locked { dir: dir.to_owned() });
    }
    Ok(())
}

fn damaged(file: &Path, detail: String) -> OfflineError {
    OfflineError::Damaged { file: file.to_owned(), detail }
}
