//! The snapshot files of a member: written beside, made durable, then named; the last two stay.
//! What is inside is `snapshot_file.rs`'s business, when to write one openraft's.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;

use crate::error::StartError;
use crate::machine::{SnapshotError, SnapshotJob};
use crate::snapshot::paced_file::{Pace, PacedFile};
use crate::snapshot::snapshot_file::{self, SnapshotFile};
use crate::space::removal;
use crate::status::SnapshotInfo;
use crate::transport::wire::MetaRecord;

const SUFFIX: &str = ".snap";
const TEMPORARY: &str = ".tmp";
const KEPT: usize = 2;

/// A directory of snapshot files.
pub(crate) struct SnapshotStore {
    dir: PathBuf,
    newest: Mutex<Option<SnapshotFile>>,
    /// Held while files are listed, renamed or removed.
    names: Mutex<()>,
    /// Of the files, so that nobody waits for the disk to learn them.
    indexes: Mutex<Vec<u64>>,
    pace: Arc<Pace>,
}

impl SnapshotStore {
    /// Opens or makes the directory and removes what a crash left half written.
    pub(crate) fn open(dir: PathBuf) -> Result<Self, StartError> {
        let fail = || format!("cannot use {}", dir.display());
        fs::create_dir_all(&dir).map_err(StartError::io(fail()))?;
        for entry in fs::read_dir(&dir).map_err(StartError::io(fail()))? {
            let path = entry.map_err(StartError::io(fail()))?.path();
            if path.to_string_lossy().ends_with(TEMPORARY) {
                fs::remove_file(&path).map_err(StartError::io(fail()))?;
            }
        }
        let found = names(&dir).map_err(StartError::io(fail()))?;
        let indexes = Mutex::new(found.iter().map(|(place, _)| place.0).collect());
        Ok(Self {
            dir,
            newest: Mutex::new(None),
            names: Mutex::new(()),
            indexes,
            pace: Arc::default(),
        })
    }

    /// Whether snapshots are written slowly, to leave the disk to the log.
    pub(crate) fn yield_to_log(&self, yields: bool) {
        self.pace.set_slow(yields);
    }

    /// The files, newest first; none was looked into.
    pub(crate) fn paths(dir: &Path) -> io::Result<Vec<PathBuf>> {
        let mut paths = names(dir)?;
        paths.sort_by_key(|(place, _)| std::cmp::Reverse(*place));
        Ok(paths.into_iter().map(|(_, path)| path).collect())
    }

    /// Where the files are.
    pub(crate) fn dir(&self) -> &Path {
        &self.dir
    }

    /// The newest file that was written, installed or restored.
    pub(crate) fn newest(&self) -> Option<SnapshotFile> {
        self.newest.lock().clone()
    }

    /// The log indexes of the files, in no order.
    pub(crate) fn indexes(&self) -> Vec<u64> {
        self.indexes.lock().clone()
    }

    /// Makes a file the newest one without touching the disk.
    pub(crate) fn set_newest(&self, file: SnapshotFile) {
        *self.newest.lock() = Some(file);
    }

    /// Writes a snapshot. Blocks until it is durable.
    pub(crate) fn write(
        &self,
        cluster: &str,
        meta: MetaRecord,
        job: Box<dyn SnapshotJob>,
    ) -> Result<SnapshotFile, SnapshotError> {
        Ok(self.keep(self.draft(cluster, meta, job)?)?)
    }

    /// Writes a snapshot that does not count before it is kept.
    pub(crate) fn draft(
        &self,
        cluster: &str,
        meta: MetaRecord,
        job: Box<dyn SnapshotJob>,
    ) -> Result<SnapshotFile, SnapshotError> {
        let temporary = self.dir.join(format!("written{TEMPORARY}"));
        let create = || PacedFile::with_pace(&temporary, Arc::clone(&self.pace));
        let write = || snapshot_file::write(&mut create()?, cluster, meta, job);
        // Half a file would take the room that the log needs. The next start removes it as well.
        write().inspect_err(|_| _ = fs::remove_file(&temporary))?;
        // Read back what was written: a purge will rely on it.
        SnapshotFile::open(&temporary)
            .map_err(|error| SnapshotError::Inconsistent(error.to_string()))
    }

    /// A name for a file that is being received; a second receiver would get the same.
    pub(crate) fn incoming(&self) -> PathBuf {
        self.dir.join(format!("received{TEMPORARY}"))
    }

    /// Gives a verified file its name, durably, and deletes what is too old.
    pub(crate) fn keep(&self, file: SnapshotFile) -> io::Result<SnapshotFile> {
        let name = format!("snapshot-{:020}-{:020}{SUFFIX}", file.info.term, file.info.index);
        let path = self.dir.join(name);
        let names = self.names.lock();
        fs::rename(&file.info.path, &path)?;
        drop(names);
        File::open(&self.dir)?.sync_all()?;
        let file = file.renamed(path);
        {
            let mut newest = self.newest.lock();
            if newest.as_ref().is_none_or(|old| old.info.index <= file.info.index) {
                *newest = Some(file.clone());
            }
        }
        self.free_slowly(self.prune(&file.info, KEPT)?);
        Ok(file)
    }

    /// Whatever fails here, the room is free once the files are closed.
    fn free_slowly(&self, old: Vec<Option<File>>) {
        if old.is_empty() || !self.pace.is_slow() || net::host::is_simulated() {
            return;
        }
        let (dir, pace) = (self.dir.clone(), Arc::clone(&self.pace));
        let _detached =
            std::thread::Builder::new().name("raft-snap-free".into()).spawn(move || {
                // After a crash, no name may come back with half of its file.
                File::open(dir)?.sync_all()?;
                old.iter().flatten().try_for_each(|file| removal::shrink(file, || pace.rest()))
            });
    }

    /// Gives up the snapshot before the newest, for its room. False: there was none.
    pub(crate) fn remove_older(&self) -> bool {
        let Some(newest) = self.newest() else { return false };
        self.prune(&newest.info, 1).map(|old| !old.is_empty()).unwrap_or_else(|error| {
            tracing::warn!(%error, "cannot remove the older snapshot");
            false
        })
    }

    /// Of all files, unfinished ones too.
    pub(crate) fn size_bytes(&self) -> u64 {
        let _names = self.names.lock();
        let files = fs::read_dir(&self.dir).into_iter().flatten().flatten();
        files.filter_map(|file| Some(file.metadata().ok()?.len())).sum()
    }

    fn prune(&self, newest: &SnapshotInfo, kept: usize) -> io::Result<Vec<Option<File>>> {
        let _names = self.names.lock();
        let mut paths = names(&self.dir)?;
        paths.retain(|(place, _)| *place <= (newest.index, newest.term));
        paths.sort_by_key(|(place, _)| std::cmp::Reverse(*place));
        *self.indexes.lock() = paths.iter().take(kept).map(|(place, _)| place.0).collect();
        paths.iter().skip(kept).map(|(_, path)| removal::unlink(path)).collect()
    }
}

/// Names of snapshot files with their index and term.
pub(crate) fn names(dir: &Path) -> io::Result<Vec<((u64, u64), PathBuf)>> {
    let mut found = Vec::new();
    for entry in fs::read_dir(dir)? {
        let path = entry?.path();
        let name = path.file_name().map(|name| name.to_string_lossy().into_owned());
        let place = name.as_deref().and_then(|name| {
            let (term, index) =
                name.strip_prefix("snapshot-")?.strip_suffix(SUFFIX)?.split_once('-')?;
            Some((index.parse().ok()?, term.parse().ok()?))
        });
        if let Some(place) = place {
            found.push((place, path));
        }
    }
    Ok(found)
}
