//! The directory of a member: its lock, and the FORMAT file that says what it holds and whose it
//! is. `start.rs` opens it, `bootstrap.rs` writes the group into it, `offline.rs` peeks.

use std::fs::{self, File, OpenOptions, TryLockError};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::RwLock;
use serde::de::DeserializeOwned;

use crate::error::StartError;
use crate::log::record::{Kind, Position, decode_small, encode_small};
use crate::log::stores::Store;
use crate::member::ClusterId;
use crate::membership::recovery;

/// Newest format of the directory that is known here.
const FORMAT: u32 = 2;

/// What the format of a directory says about its log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Layout {
    /// In sled, as all versions know it.
    Sled,
    /// In a journal, which the first version does not know.
    Journal,
}

impl Layout {
    fn format(self) -> u32 {
        match self {
            Self::Sled => 1,
            Self::Journal => 2,
        }
    }
}

/// The entry that this member's log must reach before it votes freely: how far the group had
/// committed when it was added, or what it had acknowledged before it was put on an older copy.
pub(crate) const JOINED: &str = "joined";
/// Tells this directory from others that have had the same member's number; missing: 0.
pub(crate) const INCARNATION: &str = "incarnation";
/// Empty. It is there once this directory has learned that its group has replaced it.
pub(crate) const REPLACED: &str = "replaced";
const TITLE: &str = "quorate data directory";

/// What the FORMAT file says.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Format {
    pub(crate) version: u32,
    pub(crate) member: u64,
    pub(crate) cluster: Option<ClusterId>,
}

/// A locked directory of one member.
pub(crate) struct DataDir {
    path: PathBuf,
    /// Readers include every probe, so they are kept out only after the disk has taken a change.
    format: RwLock<Format>,
    incarnation: AtomicU64,
    _lock: File,
}

/// Where things are in a directory.
pub(crate) fn mark_file(dir: &Path) -> PathBuf {
    dir.join("high-water")
}

pub(crate) fn lock_file(dir: &Path) -> PathBuf {
    dir.join("LOCK")
}

pub(crate) fn snapshot_dir(dir: &Path) -> PathBuf {
    dir.join("snapshots")
}

pub(crate) fn format_file(dir: &Path) -> PathBuf {
    dir.join("FORMAT")
}

/// Locks a directory, and finishes a recovery that was cut short there.
pub(crate) fn lock(path: &Path) -> Result<File, StartError> {
    let lock = OpenOptions::new()
        .read(true)
        .write(true)
        .create(true)
        .truncate(false)
        .open(lock_file(path))
        .map_err(|source| unwritable(path, source))?;
    lock.try_lock().map_err(|error| match error {
        TryLockError::WouldBlock => StartError::Locked { dir: path.to_owned() },
        TryLockError::Error(source) => unwritable(path, source),
    })?;
    recovery::finish(path).map_err(|source| unwritable(path, source))?;
    Ok(lock)
}

impl DataDir {
    /// Makes the directory when it is not there, locks it, and compares whose it is.
    pub(crate) fn open(path: &Path, member: u64) -> Result<Self, StartError> {
        fs::create_dir_all(path).map_err(|source| unwritable(path, source))?;
        let lock = lock(path)?;
        let format = match read_format(path)? {
            Some(format) => format,
            None if holds_data(path) => {
                return Err(StartError::Damaged {
                    file: format_file(path),
                    detail: "it is missing, though the directory holds data".into(),
                });
            }
            None => {
                let format = Format { version: Layout::Sled.format(), member, cluster: None };
                write_format(path, &format).map_err(|source| unwritable(path, source))?;
                format
            }
        };
        if format.member != member {
            let dir = path.to_owned();
            return Err(StartError::OtherMember { dir, found: format.member, wanted: member });
        }
        // Without a group, the file is of an admission that broke off.
        let stored =
            format.cluster.as_ref().map(|_| read_small(path, INCARNATION, Kind::INCARNATION));
        let incarnation = AtomicU64::new(stored.transpose()?.flatten().unwrap_or_default());
        Ok(Self { path: path.to_owned(), format: RwLock::new(format), incarnation, _lock: lock })
    }

    /// A locked directory that is taken for this member's, whatever is left of its FORMAT file.
    pub(crate) fn assume(path: &Path, lock: File, member: u64, cluster: Option<ClusterId>) -> Self {
        let format = RwLock::new(Format { version: FORMAT, member, cluster });
        Self { path: path.to_owned(), format, incarnation: AtomicU64::default(), _lock: lock }
    }

    /// The directory.
    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// The number of the member.
    pub(crate) fn member(&self) -> u64 {
        self.format.read().member
    }

    /// The group, once there is one.
    pub(crate) fn cluster(&self) -> Option<ClusterId> {
        self.format.read().cluster.clone()
    }

    /// Says where the log is; durable when it returns.
    pub(crate) fn set_layout(&self, layout: Layout) -> io::Result<()> {
        let mut format = self.format.upgradable_read();
        if format.version != layout.format() {
            let changed = Format { version: layout.format(), ..format.clone() };
            write_format(&self.path, &changed)?;
            format.with_upgraded(|format| *format = changed);
        }
        Ok(())
    }

    /// See [`INCARNATION`].
    pub(crate) fn incarnation(&self) -> u64 {
        self.incarnation.load(Ordering::Relaxed)
    }

    /// See [`REPLACED`].
    pub(crate) fn is_replaced(&self) -> bool {
        self.cluster().is_some() && self.path.join(REPLACED).exists()
    }

    /// See [`JOINED`]; none for a founder that has never lost an entry.
    pub(crate) fn joined_at(&self) -> Result<Option<Position>, StartError> {
        // Without a group, the file is of an admission that broke off.
        let stored = self.cluster().map(|_| read_small(&self.path, JOINED, Kind::POSITION));
        stored.transpose().map(Option::flatten)
    }

    /// Raises [`JOINED`] to this entry; durable when it returns.
    pub(crate) fn require_up_to(&self, required: Position) -> io::Result<()> {
        let _one_writer = self.format.upgradable_read();
        self.raise_joined(required)
    }

    fn raise_joined(&self, required: Position) -> io::Result<()> {
        let stored = read_small::<Position>(&self.path, JOINED, Kind::POSITION).ok().flatten();
        if stored.is_some_and(|it| (it.term, it.index) >= (required.term, required.index)) {
            return Ok(());
        }
        write_whole(&self.path, JOINED, &encode_small(Kind::POSITION, &required))
    }

    /// Makes this a member of a group; durable when it returns. The same group twice is fine.
    pub(crate) fn found(&self, cluster: &ClusterId, joins: Option<Admission>) -> io::Result<()> {
        let mut format = self.format.upgradable_read();
        match &format.cluster {
            Some(present) if present != cluster => {
                return Err(io::Error::other(format!("it belongs to group {present}")));
            }
            Some(_) => {}
            None => {
                let left = [JOINED, INCARNATION, REPLACED];
                left.iter().try_for_each(|it| set_file(&self.path, it, None))?;
            }
        }
        // A request that was held up must not undo a later one.
        let incarnation = joins.map_or(0, |it| it.incarnation).max(self.incarnation());
        if let Some(Admission { at, .. }) = joins {
            self.raise_joined(at)?;
        }
        if incarnation > 0 {
            write_whole(&self.path, INCARNATION, &encode_small(Kind::INCARNATION, &incarnation))?;
        }
        let founded = Format { cluster: Some(cluster.clone()), ..format.clone() };
        write_format(&self.path, &founded)?;
        self.incarnation.store(incarnation, Ordering::Relaxed);
        format.with_upgraded(|format| *format = founded);
        Ok(())
    }
}

/// How a member joins a group that runs already.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Admission {
    /// How far the group has committed.
    pub(crate) at: Position,
    pub(crate) incarnation: u64,
}

fn read_small<T: DeserializeOwned>(
    dir: &Path,
    name: &str,
    kind: Kind,
) -> Result<Option<T>, StartError> {
    let file = dir.join(name);
    match fs::read(&file) {
        Ok(record) => decode_small(kind, &record)
            .map(Some)
            .map_err(|error| StartError::Damaged { file, detail: error.to_string() }),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(source) => Err(unwritable(dir, source)),
    }
}

/// Reads the FORMAT file without a lock. `None` when it is not there.
pub(crate) fn read_format(dir: &Path) -> Result<Option<Format>, StartError> {
    let file = format_file(dir);
    let text = match fs::read_to_string(&file) {
        Ok(text) => text,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(source) if source.kind() == io::ErrorKind::InvalidData => {
            return Err(StartError::Damaged { file, detail: "it is not valid text".into() });
        }
        Err(source) => return Err(unwritable(dir, source)),
    };
    parse_format(&file, &text).map(Some)
}

fn parse_format(file: &Path, text: &str) -> Result<Format, StartError> {
    let damaged =
        |detail: &str| StartError::Damaged { file: file.to_owned(), detail: detail.to_owned() };
    let mut lines = text.lines();
    if lines.next() != Some(TITLE) {
        return Err(damaged("its first line is not the expected title"));
    }
    let mut field = |name: &str| {
        lines
            .next()
            .and_then(|line| line.strip_prefix(name))
            .map(|value| value.trim().to_owned())
            .ok_or_else(|| damaged(&format!("it does not say its {name}")))
    };
    let version: u32 =
        field("format")?.parse().map_err(|_| damaged("its format is not a number"))?;
    if version > FORMAT {
        return Err(StartError::NewerFormat {
            file: file.to_owned(),
            found: version,
            known: FORMAT,
        });
    }
    let member = field("member")?.parse().map_err(|_| damaged("its member is not a number"))?;
    let cluster = match field("cluster")?.as_str() {
        "none" => None,
        text => Some(ClusterId::parse(text).ok_or_else(|| damaged("its cluster is not an id"))?),
    };
    let sum = field("checksum")?;
    let format = Format { version, member, cluster };
    if sum != checksum(&body(&format)) {
        return Err(damaged("checksum mismatch"));
    }
    Ok(format)
}

fn body(format: &Format) -> String {
    let cluster = format.cluster.as_ref().map_or("none", ClusterId::as_str);
    format!("{TITLE}\nformat {}\nmember {}\ncluster {cluster}\n", format.version, format.member)
}

fn checksum(text: &str) -> String {
    format!("{:08x}", crc32fast::hash(text.as_bytes()))
}

fn write_format(dir: &Path, format: &Format) -> io::Result<()> {
    let text = body(format);
    write_whole(dir, "FORMAT", format!("{text}checksum {}\n", checksum(&text)).as_bytes())?;
    sync_name(dir)
}

/// Writes a small file, or removes it; durable when it returns.
pub(crate) fn set_file(dir: &Path, name: &str, bytes: Option<&[u8]>) -> io::Result<()> {
    match bytes {
        Some(bytes) => write_whole(dir, name, bytes),
        None if !dir.join(name).try_exists()? => Ok(()),
        None => fs::remove_file(dir.join(name)).and_then(|()| File::open(dir)?.sync_all()),
    }
}

/// Writes a small file durably, whole or not at all.
fn write_whole(dir: &Path, name: &str, bytes: &[u8]) -> io::Result<()> {
    let temporary = dir.join(format!("{name}.tmp"));
    let mut file = File::create(&temporary)?;
    file.write_all(bytes)?;
    file.sync_all()?;
    fs::rename(&temporary, dir.join(name))?;
    File::open(dir)?.sync_all()
}

/// Makes the name of the directory itself durable.
fn sync_name(dir: &Path) -> io::Result<()> {
    match File::open(dir.join("..")) {
        // A parent that may be passed but not read cannot be synced alone.
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {
            Ok(rustix::fs::syncfs(File::open(dir)?)?)
        }
        parent => parent?.sync_all(),
    }
}

pub(crate) fn holds_data(dir: &Path) -> bool {
    mark_file(dir).exists() || Store::find(dir).is_some()
}

fn unwritable(dir: &Path, source: io::Error) -> StartError {
    match source.kind() {
        io::ErrorKind::PermissionDenied | io::ErrorKind::ReadOnlyFilesystem => {
            StartError::ReadOnly { dir: dir.to_owned(), source }
        }
        _ => StartError::Io { what: format!("cannot use {}", dir.display()), source },
    }
}

/// True while another process holds the lock of a directory.
pub(crate) fn is_locked(dir: &Path) -> bool {
    let Ok(lock) = File::open(dir.join("LOCK")) else { return false };
    matches!(lock.try_lock_shared(), Err(TryLockError::WouldBlock))
}

#[cfg(test)]
mod tests {
    use rustix::fs::{CWD, Mode, mkfifoat};

    use super::*;

    #[test]
    fn a_disk_that_hangs_while_a_member_joins_holds_up_nobody_who_asks_for_its_group() {
        let home = tempfile::tempdir().unwrap();
        let dir = DataDir::open(home.path(), 1).unwrap();
        // Opening it for writing waits for a reader.
        let pipe = home.path().join(format!("{JOINED}.tmp"));
        mkfifoat(CWD, &pipe, Mode::RWXU).unwrap();
        std::thread::scope(|scope| {
            let at = Some(Admission { at: Position { index: 1, term: 1 }, incarnation: 0 });
            let dir = &dir;
            scope.spawn(move || dir.found(&ClusterId::random().unwrap(), at));
            while !dir.format.is_locked() {
                std::thread::yield_now();
            }
            let is_readable = dir.format.try_read().is_some();
            fs::read(&pipe).unwrap();
            assert!(is_readable);
        });
    }
}
