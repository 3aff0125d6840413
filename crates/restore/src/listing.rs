//! Which backups lie in a directory or a bucket: the timelines of a continuous backup, and files.
//! A listing reads only names and heads.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufReader};
use std::path::{Path, PathBuf};

use backup::{Catalog, Location, Repository, Timeline, Until};
use coordinator::ancestry;
use net::host::spawn_blocking;
use raft::offline::read_snapshot;
use raft::{Member, SectionReader};
use state::epoch::{Revision, Term};

use crate::contents::has_data;
use crate::known::{Known, Position, mark_copies};
use crate::{Backup, backup_dir};

/// A larger file is taken to have data, and is not read.
const BLANK_BYTES_MAX: u64 = 64 << 10;

/// In a member's directory: its group's timeline on one line, and the location on the next.
pub const LOCATION_NOTE: &str = "continuous-backup";

/// What one place holds.
#[derive(Debug, Clone)]
pub struct Listing {
    pub location: Location,
    pub catalog: Catalog,
    /// By name, which is by time.
    pub(crate) files: Vec<ListedFile>,
    /// Why there may be more than this.
    pub error: Option<String>,
    /// By timeline, once [`Self::look_for_losses`] has read them.
    before_losses: BTreeMap<String, Revision>,
}

/// A file whose name is that of a backup.
#[derive(Debug, Clone)]
pub(crate) struct ListedFile {
    pub(crate) path: PathBuf,
    pub(crate) known: Known,
    /// Empty if its head cannot be read.
    pub(crate) members: Vec<Member>,
}

impl Listing {
    /// Whatever goes wrong is in the result.
    pub async fn of(location: &Location) -> Self {
        let catalog = Catalog::read(&Repository::open(location)).await;
        let error =
            catalog.as_ref().err().filter(|it| !it.is_missing_bucket()).map(ToString::to_string);
        let listing = Self::beside(location, catalog.unwrap_or_default()).await;
        Self { error: error.or(listing.error.clone()), ..listing }
    }

    /// For a place whose catalogue was read already.
    pub(crate) async fn beside(location: &Location, catalog: Catalog) -> Self {
        let files = match location.clone() {
            Location::Directory(dir) => {
                spawn_blocking(move || files(&dir)).await.map_err(io::Error::other).flatten()
            }
            Location::Bucket(_) => Ok(Vec::new()),
        };
        let error = files.as_ref().err().map(ToString::to_string);
        let (location, files) = (location.clone(), files.unwrap_or_default());
        Self { location, catalog, files, error, before_losses: BTreeMap::new() }
    }

    pub(crate) fn unanswered(location: &Location, error: &str) -> Self {
        let (catalog, error) = (Catalog::default(), Some(error.to_owned()));
        let (location, files) = (location.clone(), Vec::new());
        Self { location, catalog, files, error, before_losses: BTreeMap::new() }
    }

    /// Replays each timeline that may be restored, and notes how far back a restore has to go if a
    /// Milvus has lost keys there. What cannot be read is left to that restore, which reports it.
    pub(crate) async fn look_for_losses(&mut self) {
        let repository = Repository::open(&self.location);
        for timeline in self.catalog.heads() {
            let end = Backup::replay(&repository, timeline, Until::End).await;
            let Some(before) = end.ok().and_then(|it| it.before_loss()) else { continue };
            let until = Until::Revision { revision: before.0, generation: before.generation() };
            if Backup::replay(&repository, timeline, until).await.is_ok() {
                self.before_losses.insert(timeline.name.clone(), before);
            }
        }
    }

    /// Damaged backups count: they prove that there was data.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.files.is_empty() && self.catalog.timelines.is_empty()
    }

    /// Those that could be restored, as far as their names and heads show.
    #[must_use]
    pub fn known(&self) -> Vec<Known> {
        let timelines = self.catalog.timelines.iter().filter_map(|timeline| {
            let reach = timeline.reach()?;
            Some(Known {
                source: self.location.to_string(),
                timeline: Some(timeline.name.clone()),
                is_replaced: self.catalog.timelines.iter().any(|other| other.replaces(timeline)),
                began_ms: Some(timeline.restored_ms()).filter(|ms| *ms > 0),
                position: position(timeline, reach),
                before_loss: self.before_losses.get(&timeline.name).copied(),
                ..Known::default()
            })
        });
        let files = self.files.iter().filter(|file| file.is_backup());
        let mut all = Vec::from_iter(timelines.chain(files.map(|file| file.known.clone())));
        // A copy that keeps only files here shows by the first of them.
        for Known { position: file, .. } in all.iter_mut().filter(|it| it.timeline.is_none()) {
            file.is_copy = self.catalog.timelines.iter().any(|it| {
                it.has_outlived(file.generation, file.written_ms)
                    && file.is_related_to(&position(it, backup::Point::default()))
            });
        }
        mark_copies(&mut all);
        all
    }
}

impl ListedFile {
    fn read(path: PathBuf) -> Self {
        let (written_ms, group) = backup_dir::parts(&path);
        let named = Position { group, written_ms, ..Position::default() };
        let (position, members) = head(&path, written_ms).unwrap_or((named, Vec::new()));
        let (source, unpacker) = (path.display().to_string(), etcd_file::unpacker(&path));
        Self { path, known: Known { source, unpacker, position, ..Known::default() }, members }
    }

    /// As opposed to a checksum beside one, or one whose beginning is damaged.
    pub(crate) const fn is_backup(&self) -> bool {
        self.known.position.index.is_some() || self.known.unpacker.is_some()
    }
}

pub(crate) fn position(timeline: &Timeline, at: backup::Point) -> Position {
    Position {
        group: timeline.cluster_id.clone(),
        generation: timeline.generation,
        ancestors: timeline.predecessors().to_vec(),
        index: Some(at.index),
        written_ms: timeline.time_of_day(at),
        is_copy: timeline.is_copy,
    }
}

/// Whether it is a file of a group without data, as one that was formed in place of a lost one.
pub(crate) fn is_blank(known: &Known) -> bool {
    let path = Path::new(&known.source);
    known.timeline.is_none()
        && path.metadata().is_ok_and(|it| it.is_file() && it.len() <= BLANK_BYTES_MAX)
        && Backup::read(path, None).is_ok_and(|it| !has_data(it.state()))
}

/// Where the member with this directory last saw its group's continuous backup.
pub(crate) fn noted_location(dir: &Path) -> Option<Location> {
    std::fs::read_to_string(dir.join(LOCATION_NOTE)).ok()?.lines().nth(1)?.parse().ok()
}

/// Whether two locations are one place, as far as that can be told.
pub(crate) fn is_same(one: &Location, other: &Location) -> bool {
    match (one, other) {
        (Location::Directory(one), Location::Directory(other)) if one != other => {
            one.canonicalize().is_ok_and(|one| other.canonicalize().is_ok_and(|other| one == other))
        }
        _ => one == other,
    }
}

fn files(dir: &Path) -> io::Result<Vec<ListedFile>> {
    match backup_dir::list(dir, None) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        listed => Ok(listed?.into_iter().map(ListedFile::read).collect()),
    }
}

/// Opening a pipe would wait for a writer.
fn head(path: &Path, written_ms: u64) -> Option<(Position, Vec<Member>)> {
    let file = path.is_file().then(|| File::open(path))?.ok()?;
    let mut open = read_snapshot(BufReader::new(file)).ok()?;
    let first = open.section().ok().flatten();
    let ancestors = first.and_then(|(kind, bytes)| ancestry::read(kind, &bytes));
    let position = Position {
        group: open.header.cluster_id,
        generation: Term(open.header.term).generation(),
        ancestors: ancestors.unwrap_or_default(),
        index: Some(open.header.index),
        written_ms,
        is_copy: false,
    };
    Some((position, open.header.members))
}
