//! The directory of a group on this machine: marked as ours, used by one process at a time, emptied
//! unless it is to be kept. Remembers the ports, which are part of the membership.

use std::fs::{DirEntry, File, OpenOptions};
use std::io::{Read, Seek, Write};
use std::path::{Path, PathBuf};

use console::{Code, Failure};
use rustix::fs::{FlockOperation, flock};
use serde::{Deserialize, Serialize};

use super::ports::{self, Port};
use super::{MEMBERS, PORTS_EACH};

const MARKER: &str = "quorate-group.json";
/// This file says that an etcd was imported. The group may be all that is left of it.
pub(crate) const IMPORTED: &str = "imported";
pub(crate) const MILVUS_CONFIG: &str = "milvus.yaml";
pub(super) const TLS: &str = "tls";
/// Each has a numbered log, and some a numbered directory.
const PROCESSES: [&str; 4] = ["member", "worker", "query", "etcd"];
/// Groups that a benchmark starts within its directory, besides the numbered ones.
const CHILD_GROUPS: [&str; 4] = ["quorate", "etcd", "acks", "secured"];

/// The directory, locked while it lives. Dropping it removes the group unless it is kept, so it
/// has to outlive the processes that write there.
#[derive(Debug)]
pub(crate) struct Home {
    directory: PathBuf,
    _lock: File,
    keep: bool,
    ports: Vec<u16>,
    _claims: Vec<Port>,
}

#[derive(Serialize, Deserialize)]
struct Marker {
    ports: Vec<u16>,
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
        let directory = directory.canonicalize().map_err(broken)?;
        let foreign = || {
            let reason = format!(
                "directory {} holds something else: give another one with --data-dir",
                directory.display()
            );
            Failure::new(Code::Conflict, reason)
        };
        let marker = lock(&directory, FlockOperation::NonBlockingLockExclusive)?;
        let (mut marker, mut text) = (marker.ok_or_else(foreign)?, String::new());
        marker.read_to_string(&mut text).map_err(broken)?;
        if text.is_empty() && !contents(&directory).map_err(broken)?.iter().all(is_child_group) {
            return Err(foreign());
        }
        let known = serde_json::from_str::<Marker>(&text).ok().filter(|_| keep);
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
                clean(&directory).map_err(broken)?;
                ports::free(wishes)?
            }
        };
        let ports: Vec<u16> = claims.iter().map(|port| port.number).collect();
        let text = serde_json::to_string(&Marker { ports: ports.clone() }).unwrap_or_default();
        marker.set_len(0).and_then(|()| marker.rewind()).map_err(broken)?;
        marker.write_all(text.as_bytes()).map_err(broken)?;
        Ok(Self { directory, _lock: marker, keep, ports, _claims: claims })
    }

    pub(crate) fn directory(&self) -> &Path {
        &self.directory
    }

    pub(crate) fn ports(&self) -> &[u16] {
        &self.ports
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
        if !self.is_kept() {
            // What cannot be deleted is taken over by the next run: it is still marked as ours.
            let _left = dissolve(&self.directory);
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
    let name = entry.file_name().to_string_lossy().into_owned();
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

/// Deletes what groups have written. Whatever a user has saved there stays.
fn clean(directory: &Path) -> std::io::Result<()> {
    for entry in contents(directory)? {
        let (path, is_directory) = (entry.path(), entry.file_type()?.is_dir());
        if is_directory && is_child_group(&entry) {
            dissolve(&path)?;
        } else if is_own(&entry.file_name().to_string_lossy()) {
            if is_directory { std::fs::remove_dir_all(path) } else { std::fs::remove_file(path) }?;
        }
    }
    Ok(())
}

/// The same, and gives the directory up: what is left in it keeps the next run out.
fn dissolve(directory: &Path) -> std::io::Result<()> {
    clean(directory)?;
    remove(directory);
    Ok(())
}

fn is_own(name: &str) -> bool {
    let process = name.strip_suffix(".log").unwrap_or(name).split_once('-');
    let is_process = process
        .is_some_and(|(kind, number)| PROCESSES.contains(&kind) && number.parse::<u32>().is_ok());
    is_process || [IMPORTED, MILVUS_CONFIG, TLS].contains(&name)
}
