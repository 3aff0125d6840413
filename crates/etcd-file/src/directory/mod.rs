//! The data directory of a stopped etcd that was the only member of its cluster. Its database is
//! synced only now and then, so the last acknowledged writes are replayed from its log.

pub(crate) mod frames;
pub(crate) mod log;
pub(crate) mod messages;
mod replay;

use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use prost::Message;

use crate::bolt::Bolt;
use crate::error::{Cause, Error, damaged};
use crate::recognise;
use crate::store::Store;
use log::Log;
use messages::{Snap, SnapFile, SnapMeta};

/// All that a stopped etcd has acknowledged. No etcd can start on its files while this exists.
#[derive(Debug)]
pub struct Directory {
    pub store: Store,
    /// The last entry of its log. It rises whenever etcd runs.
    pub last_index: u64,
    /// Revisions that were only in the log.
    pub revisions_replayed: i64,
}

impl Directory {
    /// Reads the folder `member` of an etcd, embedded or not.
    ///
    /// # Errors
    /// When etcd runs, has other members or a login, or may have acknowledged more than is found.
    pub fn open(member: &Path) -> Result<Self, Error> {
        let (database, wal) = (Self::database(member), member.join("wal"));
        let mut store = read_database(&database).map_err(|cause| cause.at(&database))?;
        let snap = newest_snap(&member.join("snap")).map_err(|it| Cause::Io(it).at(member))?;
        let log = Log::read(&wal, snap.index, store.consistent_index)?;
        let members = log.members(snap.members.unwrap_or_default());
        if members > 1 {
            return Err(Cause::OneOfSeveral(members).at(member));
        }
        if store.has_login() {
            return Err(Cause::Login.at(member));
        }
        let before = store.revision;
        // Also those not marked as committed: the mark is not synced, and an only member commits
        // all that it finds.
        replay::run(&mut store, &log.requests, member)?;
        Ok(Self { revisions_replayed: store.revision - before, store, last_index: log.last_index })
    }

    /// Reads only [`Self::last_index`].
    ///
    /// # Errors
    /// When etcd runs, or its last log file cannot be read.
    pub fn read_last_index(member: &Path) -> Result<u64, Error> {
        let database = Self::database(member);
        let _locked = recognise::lock(&database).map_err(|cause| cause.at(&database))?;
        Log::read_last_index(&member.join("wal"))
    }

    /// Where a member has its database.
    #[must_use]
    pub fn database(member: &Path) -> PathBuf {
        member.join("snap/db")
    }
}

fn read_database(path: &Path) -> Result<Store, Cause> {
    if !path.try_exists()? {
        return Err(damaged("it is missing"));
    }
    let bolt = Bolt::open(recognise::lock(path)?)?;
    Store::read(path, bolt.ok_or_else(|| damaged("it has no header"))?).map_err(|it| match it {
        Cause::Foreign(_) => damaged("a bucket is missing"),
        other => other,
    })
}

/// Says who the members were. The database does too, but etcd 3.4 leaves those of the old cluster
/// in it when it restores a snapshot. Like etcd, this passes over a broken file.
fn newest_snap(folder: &Path) -> io::Result<SnapMeta> {
    for path in files(folder, "snap")?.iter().rev() {
        let file = SnapFile::decode(&*fs::read(path)?).ok();
        let whole = file.filter(|file| frames::crc(0, &file.data) == file.crc);
        if let Some(meta) = whole.and_then(|file| Snap::decode(file.data).ok()?.meta) {
            return Ok(meta);
        }
    }
    Ok(SnapMeta::default())
}

/// Oldest first.
fn files(folder: &Path, ending: &str) -> io::Result<Vec<PathBuf>> {
    let mut files = match fs::read_dir(folder) {
        Err(error) if error.kind() == ErrorKind::NotFound => Vec::new(),
        listed => listed?.map(|entry| Ok(entry?.path())).collect::<io::Result<_>>()?,
    };
    files.retain(|path: &PathBuf| path.extension().is_some_and(|it| it == ending));
    files.sort();
    Ok(files)
}
