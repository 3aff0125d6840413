//! Tells what a source is, and reads the state that was asked for out of it: a backup file, a
//! continuous backup or any part of one, a member's directory, or etcd's snapshot or directory.

pub mod backup;
pub mod continuous;
pub mod etcd;
pub mod file;
mod part;

use std::path::{Path, PathBuf};

use ::backup::Location;
use input::Moment;
use input::moments::time;
use raft::offline::{has_group, is_data_dir};
use remedy::{Code, Problem};

use self::backup::Backup;
use self::file::Input;
use self::part::Part;
use crate::Request;
use crate::destination::volume::OWN;
use crate::generation::Record;
use crate::known::{Known, families, newest};
use crate::listing::{Listing, is_blank};
use crate::plan::{Kind, Wanted};

/// A state, and what its source says beside it.
pub struct Read {
    pub backup: Backup,
    pub(crate) kind: Kind,
    pub(crate) name: String,
    pub(crate) timeline: Option<String>,
    pub wanted: Wanted,
    /// The end of the source, if an earlier moment was asked for.
    pub(crate) later: Option<Backup>,
    /// The backups around the source; first those of the place where it records generations.
    pub(crate) beside: Vec<Listing>,
    pub(crate) etcd_losses: Vec<String>,
    pub(crate) notes: Vec<String>,
}

/// Whether this is a directory in which no source can be recognised.
#[must_use]
fn is_other_directory(given: &Path) -> bool {
    given.is_dir()
        && !matches!(Part::of(given), Ok(Some(_)))
        && member_directory(given).is_none()
        && etcd::member(given).is_none()
}

/// The folder in which a file or directory lies.
#[must_use]
pub fn folder_of(path: &Path) -> PathBuf {
    let parent = path.parent().filter(|parent| !parent.as_os_str().is_empty());
    parent.unwrap_or(Path::new(".")).to_owned()
}

/// The backup file in this directory that is furthest on. A group that never had data hides no
/// other, however new its files are.
///
/// # Errors
/// When it has none, or files of unrelated groups that had data.
pub async fn newest_file(dir: &Path) -> Result<PathBuf, Problem> {
    let mut files = Listing::of(&Location::Directory(dir.to_owned())).await.known();
    files.retain(|it| it.timeline.is_none());
    let (blank, with_data): (Vec<_>, Vec<_>) =
        families(&files).into_iter().partition(|family| family.iter().all(|it| is_blank(it)));
    let heads = Vec::from_iter(with_data.into_iter().filter_map(newest));
    if heads.len() > 1 {
        let words = |Known { source, position, .. }: &&Known| {
            format!("{source} (group {}, saved at {})", position.group, time(position.written_ms))
        };
        let heads = Vec::from_iter(heads.iter().map(words)).join(", or ");
        let reason = format!("{} has files of unrelated groups: name {heads}", dir.display());
        return Err(Problem::new(Code::Conflict, reason));
    }
    let file = heads.first().copied().or_else(|| newest(blank.into_iter().flatten()));
    file.map(|file| PathBuf::from(&file.source)).ok_or_else(|| {
        Problem::new(Code::NotFound, format!("{} has no backup file", dir.display()))
    })
}

/// The newest state of any source, and the backups that lie beside it.
///
/// # Errors
/// When it cannot be read.
pub async fn newest_state(
    source: PathBuf,
    timeline: Option<String>,
) -> Result<(Backup, Vec<Listing>), Problem> {
    let read = read(&Request { source, timeline, ..Request::default() }).await?;
    Ok((read.backup, read.beside))
}

pub(crate) async fn read(request: &Request) -> Result<Read, Problem> {
    let given = &*request.source;
    if let Some(part) = Part::of(given)?.filter(|_| !Part::is_snapshot_file(given)) {
        return continuous::read(part, request).await;
    }
    if is_other_directory(given) {
        return Err(no_source(given).await);
    }
    let at = match (request.at, &request.timeline) {
        (None, None) => None,
        (Some(Moment::Revision(revision)), None) => Some(revision),
        (Some(Moment::Time(_) | Moment::Ago(_)), _) | (_, Some(_)) => {
            let needs = "--timeline, and --at with a time, need a continuous backup";
            return Err(Problem::usage(format!("{needs}, and {} is none", given.display())));
        }
    };
    let mut read = match member_directory(given) {
        Some(dir) => {
            let mut read = Read::new(Backup::read(&dir, at)?, Kind::Directory, &dir);
            if at.is_some() {
                read.later = read.backup.beside(async { Backup::read(&dir, None) }).await?;
            }
            read
        }
        None => match Input::open(given)? {
            input if !(given.is_dir() || input.is_of_etcd()) => {
                Read::new(input.backup(at)?, Kind::File, given)
            }
            _ if at.is_some() => {
                return Err(Problem::usage("--at cannot go back in etcd's files: leave it out"));
            }
            input => input.with_path(|path| etcd::read(path, given, request))?,
        },
    };
    if !file::is_stream(given) {
        let place = Part::of(given)?.map(|part| part.location);
        let place = place.unwrap_or_else(|| Location::Directory(folder_of(given)));
        read.beside.push(Listing::of(&place).await);
    }
    Ok(read)
}

impl Read {
    pub(crate) fn new(backup: Backup, kind: Kind, given: &Path) -> Self {
        Self {
            backup,
            kind,
            name: given.display().to_string(),
            timeline: None,
            wanted: Wanted::Named,
            later: None,
            beside: Vec::new(),
            etcd_losses: Vec::new(),
            notes: Vec::new(),
        }
    }

    /// The place where the next restore of this source will look for the generation.
    #[must_use]
    pub fn record(&self) -> Record {
        self.beside.first().map_or(Record::Pipe, |listing| Record::at(&listing.location))
    }
}

/// The volume of `standalone` stands for its member. etcd's files beside that are stale.
fn member_directory(given: &Path) -> Option<PathBuf> {
    let inner = given.join(OWN);
    if given.is_dir() && is_data_dir(given) {
        Some(given.to_owned())
    } else {
        Some(inner).filter(|it| it.is_dir() && has_group(it))
    }
}

async fn no_source(dir: &Path) -> Problem {
    let files = Listing::of(&Location::Directory(dir.to_owned())).await.known();
    let remedy = match newest(&files) {
        Some(file) => format!("name one backup file, such as the newest, {}", file.source),
        None if Part::is_timeline(dir) => {
            "if this is a timeline, move it into a folder named `continuous`".into()
        }
        None => "name one backup file".into(),
    };
    let what = "is no continuous backup, and not the data directory of a member or an etcd";
    Problem::new(Code::Conflict, format!("{} {what}: {remedy}", dir.display()))
}
