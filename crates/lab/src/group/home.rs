//! The directory of a group on this machine: marked as ours, used by one process at a time, emptied
//! unless it is to be kept. Remembers the ports, which are part of the membership.

use std::fs::{DirEntry, File, OpenOptions};
use std::path::{Path, PathBuf};

use console::{Code, Failure};
use rustix::fs::{FlockOperation, flock};

use super::marker::{Marker, NAME as MARKER};
use super::ports::{self, Port};
use super::{MEMBERS, PORTS_EACH};

/// This file says that an etcd was imported. The group may be all that is left of it.
pub(crate) const IMPORTED: &str = "imported";
/// Groups that a benchmark starts within its directory, besides the numbered ones.
const CHILD_GROUPS: [&str; 5] = ["quorate", "etcd", "bare", "acks", "secured"];

/// The directory, locked while it lives. Dropping it removes the group unless it is kept, so it
/// has to outlive the processes that write there.
#[derive(Debug)]
pub(crate) struct Home {
    directory: PathBuf,
    /// It is emptied but not removed: a shell is in it, or a link leads to it.
    stays: bool,
    lock: File,
    marker: Marker,
    keep: bool,
    _claims: Vec<Port>,
}

impl Home {
    /// Takes `directory`: made, or emptied, or with `keep` taken as it is. One that holds anything
    /// else is refused.
    pub(crate) fn take(
        directory: &Path,
        keep: bool,
        wishes: &[Option<u16>],
    ) -> Result<Self, Failure> {
        let broken = |error| unusable(directory, &error);
        std::fs::create_dir_all(directory).map_err(broken)?;
        let is_link = directory.components().as_path().is_symlink();
        let directory = directory.canonicalize().map_err(broken)?;
        let stays = is_link || std::env::current_dir().is_ok_and(|here| here == directory);
        let lock = lock(&directory, FlockOperation::NonBlockingLockExclusive)?;
        let mut found = contents(&directory).map_err(broken)?;
        let Some(lock) = lock else { return Err(foreign(&directory, found.iter().map(name))) };
        let is_unmarked = lock.metadata().map_err(broken)?.len() == 0;
        if is_unmarked && !found.iter().all(is_child_group) {
            found.retain(|entry| !is_child_group(entry));
            return Err(foreign(&directory, found.iter().map(name)));
        }
        let before = Marker::read(&lock).map_err(broken)?;
        let known = before.as_ref().filter(|_| keep);
        let all = |each| each * usize::from(MEMBERS);
        let claims = match known {
            Some(marker) if marker.ports.len() == wishes.len() => claim_again(&marker.ports)?,
            Some(marker)
                if [marker.ports.len(), wishes.len()] == [PORTS_EACH, PORTS_EACH + 1].map(all) =>
            {
                with_last_ports(claim_again(&marker.ports)?, wishes)?
            }
            _ if directory.join(IMPORTED).exists() => {
                let reason = format!(
                    "directory {} holds imported keys: start it as before but with --keep, or \
                     delete it",
                    directory.display()
                );
                return Err(Failure::new(Code::Conflict, reason));
            }
            _ => {
                // A benchmark would take their directories for its own groups.
                found.retain(|entry| is_child_group(entry) && abandoned(entry).is_none());
                if !found.is_empty() {
                    return Err(foreign(&directory, found.iter().map(name)));
                }
                clean(&directory, before.as_ref().unwrap_or(&Marker::default())).map_err(broken)?;
                ports::free(wishes)?
            }
        };
        let before = before.unwrap_or_default();
        let left = contents(&directory).map_err(broken)?;
        let written = Some(left.iter().map(name).filter(|name| before.owns(name)).collect());
        let ports = claims.iter().map(|port| port.number).collect();
        let marker = Marker { ports, keep, written };
        marker.write(&lock).map_err(broken)?;
        Ok(Self { directory, stays, lock, marker, keep, _claims: claims })
    }

    /// The path of a file or directory that the group is about to create. That is deleted with the
    /// group, so a name that the user has taken is refused.
    pub(crate) fn reserve(&mut self, name: &str) -> Result<PathBuf, Failure> {
        let path = self.directory.join(name);
        if !self.marker.owns(name) {
            if path.symlink_metadata().is_ok() {
                return Err(foreign(&self.directory, Some(name.to_owned())));
            }
            self.marker.written.get_or_insert_default().insert(name.to_owned());
            self.marker.write(&self.lock).map_err(|error| unusable(&self.directory, &error))?;
        }
        Ok(path)
    }

    pub(crate) fn directory(&self) -> &Path {
        &self.directory
    }

    pub(crate) fn ports(&self) -> &[u16] {
        &self.marker.ports
    }

    /// Something failed: logs and data are needed to find out why.
    pub(crate) fn keep(&mut self) {
        self.keep = true;
    }

    pub(crate) fn is_kept(&self) -> bool {
        self.keep || self.directory.join(IMPORTED).exists()
    }
}

impl Drop for Home {
    fn drop(&mut self) {
        // What cannot be deleted is taken over by the next run: it is still marked as ours.
        if self.is_kept() || clean(&self.directory, &self.marker).is_err() {
            return;
        }
        // Without the marker, a user's files keep the next run out.
        if self.stays {
            let _left = std::fs::remove_file(self.directory.join(MARKER));
        } else {
            remove(&self.directory);
        }
    }
}

/// A directory that holds numbered directories of groups. While this lives no group can take it,
/// which would delete theirs. It may be one of the user's, so its marker stays empty:
/// such a marker lets the next run take it only if it holds nothing but groups.
pub(crate) struct Parent {
    directory: PathBuf,
    /// None: it holds other files, so every group refuses it anyway.
    lock: Option<File>,
}

impl Parent {
    pub(crate) fn take(directory: &Path) -> Result<Self, Failure> {
        std::fs::create_dir_all(directory).map_err(|error| unusable(directory, &error))?;
        let lock = lock(directory, FlockOperation::NonBlockingLockShared)?;
        Ok(Self { directory: directory.to_owned(), lock })
    }

    /// The directory for a group, unless a user has asked to keep the one that is in it.
    pub(crate) fn child(&self, name: String) -> Result<PathBuf, Failure> {
        let path = self.directory.join(&name);
        match File::open(path.join(MARKER)).and_then(|file| Marker::read(&file)) {
            Ok(Some(marker)) if marker.keep => Err(foreign(&self.directory, Some(name))),
            Ok(_) | Err(_) => Ok(path),
        }
    }
}

impl Drop for Parent {
    fn drop(&mut self) {
        if let Some(marker) = &self.lock
            && flock(marker, FlockOperation::NonBlockingLockExclusive).is_ok()
            && marker.metadata().is_ok_and(|marker| marker.len() == 0)
            && contents(&self.directory).is_ok_and(|left| !left.iter().any(is_child_group))
        {
            remove(&self.directory);
        }
    }
}

fn is_child_group(entry: &DirEntry) -> bool {
    let name = name(entry);
    (name.parse::<u32>().is_ok() || CHILD_GROUPS.contains(&&*name))
        && entry.path().join(MARKER).exists()
}

/// Everything but the marker.
fn contents(directory: &Path) -> std::io::Result<Vec<DirEntry>> {
    let mut entries = directory.read_dir()?.collect::<Result<Vec<_>, _>>()?;
    entries.retain(|entry| entry.file_name() != MARKER);
    Ok(entries)
}

/// Marks a directory as ours, and locks the marker. None: it holds something else.
fn lock(directory: &Path, operation: FlockOperation) -> Result<Option<File>, Failure> {
    let broken = |error| unusable(directory, &error);
    let path = directory.join(MARKER);
    let is_empty = directory.read_dir().map_err(broken)?.next().is_none();
    if !is_empty && !path.exists() {
        return Ok(None);
    }
    let mut options = OpenOptions::new();
    options.read(true).write(true).create(true).truncate(false);
    let marker = options.open(&path).map_err(broken)?;
    if flock(&marker, operation).is_err() {
        let reason = format!(
            "directory {} is used by another group: stop it, or give another --data-dir",
            directory.display()
        );
        return Err(Failure::new(Code::Conflict, reason));
    }
    Ok(Some(marker))
}

/// Removes the marker, and the directory if it is empty then.
fn remove(directory: &Path) {
    let _left =
        std::fs::remove_file(directory.join(MARKER)).and_then(|()| std::fs::remove_dir(directory));
}

fn unusable(directory: &Path, error: &std::io::Error) -> Failure {
    Failure::failed(format!("directory {}: {error}", directory.display()))
}

/// Whoever has one of these ports now would be mistaken for a member.
fn claim_again(ports: &[u16]) -> Result<Vec<Port>, Failure> {
    let taken = |port| {
        let reason = format!("the kept group needs port {port}, which is in use");
        Failure::new(Code::Conflict, reason)
    };
    ports.iter().map(|port| Port::claim(*port).ok_or_else(|| taken(port))).collect()
}

/// A kept group that had no etcd ports.
fn with_last_ports(mut kept: Vec<Port>, wishes: &[Option<u16>]) -> Result<Vec<Port>, Failure> {
    let each = wishes.len() / usize::from(MEMBERS);
    for at in (each - 1..wishes.len()).step_by(each) {
        kept.splice(at..at, ports::free(&wishes[at..=at])?);
    }
    Ok(kept)
}

/// Deletes what groups have created. Whatever a user has saved beside that stays.
fn clean(directory: &Path, marker: &Marker) -> std::io::Result<()> {
    for entry in contents(directory)? {
        let (path, is_directory) = (entry.path(), entry.file_type()?.is_dir());
        if let Some((_lock, child)) = abandoned(&entry) {
            clean(&path, &child)?;
            remove(&path);
        } else if marker.owns(&name(&entry)) {
            if is_directory { std::fs::remove_dir_all(path) } else { std::fs::remove_file(path) }?;
        }
    }
    Ok(())
}

/// Locks a child group that does not run and that nobody has asked to keep.
fn abandoned(entry: &DirEntry) -> Option<(File, Marker)> {
    let is_directory = entry.file_type().is_ok_and(|it| it.is_dir());
    if !is_directory || !is_child_group(entry) || entry.path().join(IMPORTED).exists() {
        return None;
    }
    let lock = File::open(entry.path().join(MARKER)).ok()?;
    flock(&lock, FlockOperation::NonBlockingLockExclusive).ok()?;
    let marker = Marker::read(&lock).ok()?.unwrap_or_default();
    (!marker.keep).then_some((lock, marker))
}

fn name(entry: &DirEntry) -> String {
    entry.file_name().to_string_lossy().into_owned()
}

fn foreign(directory: &Path, found: impl IntoIterator<Item = String>) -> Failure {
    let example = found.into_iter().min().map(|name| format!(", such as `{name}`"));
    let reason = format!(
        "directory {} holds something else{}: move that, or give another one with --data-dir",
        directory.display(),
        example.unwrap_or_default()
    );
    Failure::new(Code::Conflict, reason)
}
