//! What the backups say about a volume: whether there was data, whether the volume is an old copy,
//! and which backup to restore. Every backup is judged by itself, so no file can hide another.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use backup::{Location, Repository, Timeline};
use coordinator::clock::wall_ms;
use raft::Lineage;
use raft::offline::{LogBody, SnapshotHeader, inspect_log, list_snapshots};
use tokio::time::timeout;
use tracing::warn;

use super::Refusal;
use crate::backup_dir::{self, header, is_sound, name_at};

/// In a member's directory: the name of the last backup file that it has saved.
pub(super) const LAST_BACKUP: &str = "last-backup";
/// The bucket may be on this machine, and start later.
const LISTING_WAIT: Duration = Duration::from_secs(5);

pub(super) struct Evidence {
    /// By name, which is by time; each with its header if that can be read.
    files: Vec<(PathBuf, Option<SnapshotHeader>)>,
    /// Why the files cannot be listed.
    pub(super) unlisted: Option<std::io::Error>,
    timelines: Vec<Timeline>,
    location: Location,
}

/// How far a volume has come.
struct Standing {
    group: String,
    generation: u16,
    index: u64,
    written_ms: u64,
    restored_ms: u64,
    is_alone: bool,
    last_backup: Option<String>,
}

impl Evidence {
    pub(super) async fn gather(dir: &Path, continuous: Option<&Location>) -> Self {
        let location = continuous.cloned().unwrap_or_else(|| Location::Directory(dir.to_owned()));
        let listed = timeout(LISTING_WAIT, Repository::open(&location).timelines()).await;
        let listed = listed.unwrap_or_else(|_| Err(backup::Error::Store("no answer".into())));
        let mut timelines = listed.unwrap_or_else(|error| {
            warn!(%location, %error, "cannot compare the volume with the continuous backup");
            Vec::new()
        });
        timelines.retain(|timeline| timeline.end().is_some());
        let files = backup_dir::list(dir, None);
        let with_headers = files.iter().flatten().map(|file| (file.clone(), header(file)));
        Self { files: with_headers.collect(), unlisted: files.err(), timelines, location }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.files.is_empty() && self.timelines.is_empty()
    }

    pub(super) fn newest_header(&self) -> Option<&SnapshotHeader> {
        self.files.iter().rev().find_map(|(_, header)| header.as_ref())
    }

    /// How to restore the newest state, in words that follow "run this command once with".
    pub(super) fn advice(&self) -> String {
        let is_usable =
            |file: &Path| file.is_file() && (etcd_file::unpacker(file).is_some() || is_sound(file));
        let mut file = self.files.iter().rfind(|(file, _)| is_usable(file));
        // Within a group the index decides: a name is only as right as the clock was.
        for other in self.files.iter().rev() {
            if let (Some((_, Some(best))), (path, Some(it))) = (file, other)
                && (it.cluster_id == best.cluster_id && it.index > best.index && is_sound(path))
            {
                file = Some(other);
            }
        }
        let has_as_much = |timeline: &Timeline| {
            timeline.reach().is_some_and(|reach| match file {
                Some((_, Some(it))) if it.cluster_id == timeline.cluster_id => {
                    reach.index >= it.index
                }
                Some((file, _)) => *name(file) < *name_at(reach.time_ms, ""),
                None => true,
            })
        };
        if self.timelines.iter().any(has_as_much) {
            return restore_flag(&self.location);
        }
        let Some((file, _)) = file else {
            return "`--restore BACKUP`, although none of these can be read as it is".into();
        };
        let path = quoted(&file.display().to_string());
        match etcd_file::unpacker(file) {
            Some(unpack) => {
                format!("`--restore -` and the output of `{unpack} {path}` as its input")
            }
            None => restore_flag(file.display()),
        }
    }

    /// An old copy of the volume would be served as current, with Milvus collecting garbage. A
    /// volume that cannot be read is left to the start.
    pub(super) fn check_current(&self, own: &Path) -> Result<(), Refusal> {
        if let Some(error) = &self.unlisted {
            warn!(%error, "cannot compare the volume with the files in --backup-dir");
        }
        match Standing::of(own).filter(|it| self.has_later_writes(it) || self.has_successor(it)) {
            Some(_) => Err(Refusal::RolledBack { own: own.to_owned(), restore: self.advice() }),
            None => Ok(()),
        }
    }

    /// Of its own group, and without other members that would bring it up to date.
    fn has_later_writes(&self, volume: &Standing) -> bool {
        let headers = self.files.iter().flat_map(|(_, header)| header);
        let newest = headers.filter(|it| it.cluster_id == volume.group).max_by_key(|it| it.index);
        if let Some(newest) = newest.filter(|it| it.index > volume.index) {
            return newest.members.len() == 1;
        }
        // Of several timelines one may be this volume's; the uploader compares the entries.
        let own = self.timelines.iter().filter(|it| it.cluster_id == volume.group);
        let is_ahead = own.filter_map(|it| Some(it.end()?.index)).min() > Some(volume.index);
        let mut unread = self.files.iter().filter(|(file, header)| {
            header.is_none() && backup_dir::is_of(name(file), &volume.group)
        });
        volume.is_alone && (is_ahead || unread.any(|(file, _)| volume.is_older_than(file)))
    }

    /// A restore has chosen against all backups before it, but not against later ones.
    fn has_successor(&self, volume: &Standing) -> bool {
        let is_own = |file: &&str| backup_dir::is_of(file, &volume.group);
        let backups = self.files.iter().filter(|(file, header)| {
            header.is_some() || (file.is_file() && etcd_file::unpacker(file).is_some())
        });
        let (own, others): (Vec<_>, Vec<_>) = backups.map(|(file, _)| name(file)).partition(is_own);
        let (now, restored) = (name_at(wall_ms(), "~~~~~~~~"), name_at(volume.restored_ms, ""));
        let known = own.into_iter().rfind(|file| **file <= *now).max(Some(&restored));
        let later = self.timelines.iter().filter(|it| it.generation > volume.generation);
        others.last().copied() > known
            || later.filter_map(Timeline::end).any(|end| end.time_ms > volume.written_ms)
    }
}

impl Standing {
    fn of(own: &Path) -> Option<Self> {
        let (log, lineage) = (inspect_log(own).ok()?, Lineage::of_directory(own));
        let snapshot = list_snapshots(own).ok()?.iter().find_map(|(file, _)| header(file));
        let restored_ms = lineage.as_ref().map_or(0, |it| it.made_ms);
        let (mut members, mut written_ms) =
            (snapshot.as_ref().map(|it| it.members.len()), restored_ms);
        for entry in &log.entries {
            match &entry.body {
                LogBody::Proposal { stamp_ms, .. } => written_ms = written_ms.max(*stamp_ms),
                LogBody::Membership(all) => members = Some(all.len()),
                LogBody::Blank => {}
            }
        }
        let last = log.entries.last().map(|entry| entry.index).max(log.high_water());
        Some(Self {
            group: log.cluster_id?,
            generation: lineage.map_or(0, |it| it.generation),
            index: last.max(snapshot.map(|it| it.index)).unwrap_or(0),
            written_ms,
            restored_ms,
            is_alone: members == Some(1),
            last_backup: fs::read_to_string(own.join(LAST_BACKUP)).ok(),
        })
    }

    /// By its name alone: it was saved after the volume's last write, and not from this volume.
    fn is_older_than(&self, file: &Path) -> bool {
        if *name(file) <= *name_at(self.written_ms, &self.group) {
            return false;
        }
        let Some(last) = self.last_backup.as_deref().filter(|last| !last.is_empty()) else {
            warn!(file = %file.display(), "cannot compare the volume with this backup");
            return false;
        };
        name(file) > last && !name(file).starts_with(last)
    }
}

pub(super) fn restore_flag(backup: impl ToString) -> String {
    format!("`--restore {}`", quoted(&backup.to_string()))
}

fn name(file: &Path) -> &str {
    file.file_name().and_then(|name| name.to_str()).unwrap_or_default()
}

/// As one word of a shell.
#[must_use]
pub fn quoted(text: &str) -> String {
    let is_plain = text.chars().all(|it| it.is_alphanumeric() || "/._-:=,".contains(it));
    if is_plain { text.to_owned() } else { format!("'{}'", text.replace('\'', r"'\''")) }
}
