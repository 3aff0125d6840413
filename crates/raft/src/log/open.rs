//! Judges a log at open by `rules.rs`, and refuses rather than start with less than was
//! acknowledged. Called by `start.rs` only.

use std::path::Path;
use std::sync::Arc;

use crate::error::StartError;
use crate::log::anchor::Place;
use crate::log::backend::{LogBackend, LogError, Mark, MarkStore, MetaKey};
use crate::log::cache::Cache;
use crate::log::data_dir;
use crate::log::record::{Ballot, Kind, Position};
use crate::log::rules::{self, Notes};
use crate::log::sizes::Sizes;

/// A log that was read completely and found whole.
pub(crate) struct Opened {
    pub(crate) vote: Option<Ballot>,
    pub(crate) committed: Option<Position>,
    pub(crate) purged: Option<Position>,
    pub(crate) last: Option<Position>,
    pub(crate) mark: Mark,
    pub(crate) cache: Cache,
    pub(crate) sizes: Sizes,
    /// None: the log is not on a real disk.
    pub(crate) place: Option<Arc<Place>>,
    /// The entries are what an install of the snapshot was about to remove.
    stale: bool,
}

/// Reads and judges the log under `dir`. `snapshot` is the newest snapshot that was restored.
///
/// A snapshot ahead of the log means that a crash came between installing and purging: the purge
/// is finished here.
pub(crate) fn open_log(
    dir: &Path,
    backend: &dyn LogBackend,
    marks: &mut dyn MarkStore,
    snapshot: Option<Position>,
    cache_bytes: usize,
) -> Result<Opened, StartError> {
    let fail = |error| start_error(dir, error);
    let mark = marks.read().map_err(fail)?;
    let mut opened = read_all(backend, mark, snapshot, cache_bytes).map_err(fail)?;
    if mark.is_none() && (opened.vote.is_some() || opened.last.is_some()) {
        let file = data_dir::mark_file(dir.parent().unwrap_or(dir));
        return Err(damaged(&file, "it holds no mark, though there is a log"));
    }
    // What is missing then is the snapshot: the log was shortened because there was one.
    let snapshots = data_dir::snapshot_dir(dir.parent().unwrap_or(dir));
    opened.notes().check_beginning(snapshot).map_err(|detail| damaged(&snapshots, &detail))?;
    let judge_end = |opened: &Opened| {
        opened.notes().check_end(opened.last, snapshot).map_err(|detail| damaged(dir, &detail))
    };
    if !opened.stale {
        // Before anything is changed, and before a snapshot hides that the end of the log is gone.
        judge_end(&opened)?;
    }
    if let Some(snapshot) = snapshot {
        finish_purge(backend, marks, &mut opened, snapshot).map_err(fail)?;
    }
    judge_end(&opened)?;
    backend.renew().map_err(fail)?;
    opened.mark = Mark {
        sequence: opened.mark.sequence.saturating_add(1),
        position: opened.last,
        ballot: opened.vote,
    };
    marks.write(&opened.mark).map_err(fail)?;
    if let Some(purged) = opened.purged {
        backend.free(purged.index).map_err(fail)?;
    }
    Ok(opened)
}

impl Opened {
    fn notes(&self) -> Notes {
        Notes { vote: self.vote, committed: self.committed, purged: self.purged, mark: self.mark }
    }
}

fn read_all(
    backend: &dyn LogBackend,
    mark: Option<Mark>,
    snapshot: Option<Position>,
    cache_bytes: usize,
) -> Result<Opened, LogError> {
    let notes = Notes::read(backend, mark.unwrap_or_default())?;
    let Notes { vote, committed, purged, mark } = notes;
    let (mut cache, mut sizes) = (Cache::new(cache_bytes), Sizes::default());
    let (mut last, mut stale, mut marked) = (purged, false, Ok(()));
    backend.scan(notes.first(), &mut |index, record| {
        let entry = rules::entry(index, &record).map_err(LogError::Damaged)?;
        let position = Position::of(&entry.log_id);
        rules::follows(last, position).map_err(LogError::Damaged)?;
        if let Err(detail) = notes.check_mark(position) {
            marked = Err(detail);
        }
        stale |= rules::is_replaced(position, snapshot);
        last = Some(position);
        sizes.push(index, record.len());
        cache.push(entry);
        cache.written(index.saturating_add(1));
        Ok(())
    })?;
    if !stale {
        marked.map_err(LogError::Damaged)?;
    }
    Ok(Opened {
        vote,
        committed,
        purged,
        last: last.filter(|_| !stale),
        mark,
        cache,
        sizes,
        place: None,
        stale,
    })
}

fn finish_purge(
    backend: &dyn LogBackend,
    marks: &mut dyn MarkStore,
    opened: &mut Opened,
    snapshot: Position,
) -> Result<(), LogError> {
    if opened.purged.is_some_and(|purged| purged.index >= snapshot.index)
        || opened.last.is_some_and(|last| last.index >= snapshot.index)
    {
        return Ok(());
    }
    let from = opened.purged.map_or(0, |purged| purged.index.saturating_add(1));
    let above = opened.mark.position.is_none_or(|at| at.index < snapshot.index);
    if above || opened.stale {
        // Before entries vanish the mark must not ask for them.
        opened.mark.sequence = opened.mark.sequence.saturating_add(1);
        opened.mark.position = Some(snapshot);
        marks.write(&opened.mark)?;
    }
    backend.truncate(from)?;
    backend
        .save_meta(MetaKey::Purged, &crate::log::record::encode_small(Kind::POSITION, &snapshot))?;
    backend.sync()?;
    opened.cache.truncate(0);
    opened.sizes = Sizes::default();
    opened.purged = Some(snapshot);
    opened.last = Some(snapshot);
    Ok(())
}

fn damaged(dir: &Path, detail: &str) -> StartError {
    StartError::Damaged { file: dir.to_owned(), detail: detail.to_owned() }
}

/// The error of a start for one of the log.
pub(crate) fn start_error(dir: &Path, error: LogError) -> StartError {
    match error {
        LogError::Io(source) | LogError::Full(source) => {
            StartError::Io { what: format!("cannot use {}", dir.display()), source }
        }
        LogError::Busy => StartError::Locked { dir: dir.to_owned() },
        LogError::Damaged(detail) => damaged(dir, &detail),
        LogError::Panicked(_) | LogError::Displaced(_) | LogError::Overwritten(_) => {
            damaged(dir, &error.to_string())
        }
    }
}
