//! Event files of this member: the history beyond what memory holds. Derived, size-capped, synced
//! late: what is lost of them is lost to readers only, who are told. Written by one thread behind
//! the history, never by apply.

mod frames;
mod segment;

use std::collections::VecDeque;
use std::fs::{self, File, OpenOptions};
use std::io::{self, BufWriter, Write};
use std::path::{Path, PathBuf};

use parking_lot::Mutex;
use state::codec;
use state::epoch::{Revision, Timestamp};
use state::event::EventRecord;
use tracing::warn;

use self::segment::Segment;
use crate::history::{BATCH_BYTES, Recorded, batch};
use crate::limits;

/// What the newest records may take in memory, about: more than one answer can hold.
const NEWEST_BYTES: usize = 8 << 20;

#[derive(Debug, Default)]
struct Inner {
    segments: VecDeque<Segment>,
    writer: Option<BufWriter<File>>,
    last: Option<Revision>,
    is_syncing: bool,
}

impl Inner {
    fn is_sync_due(&self) -> bool {
        let unsynced = self.segments.iter().map(|it| it.bytes.saturating_sub(it.synced_bytes));
        unsynced.sum::<u64>() >= limits::HISTORY_SYNC_BYTES
    }
}

/// What the records say of a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Applied {
    /// It was applied then.
    At(Timestamp),
    /// Not since then; what was before is not kept.
    NotSince(Timestamp),
}

/// Which records a search from the newest on has to see.
#[derive(Debug, Clone, Copy)]
pub struct Search {
    /// Only earlier ones.
    pub before: Revision,
    /// Not puts, deletes of one key, compactions and leases.
    pub skips_routine: bool,
}

impl Search {
    /// Every one.
    pub const ALL: Self = Self { before: Revision(u64::MAX), skips_routine: false };
}

/// The event files in one directory.
#[derive(Debug)]
pub struct HistoryFiles {
    dir: PathBuf,
    inner: Mutex<Inner>,
}

impl HistoryFiles {
    /// Opens the files in `dir`, which is created if missing.
    ///
    /// # Errors
    /// When the directory cannot be created or listed.
    pub fn open(dir: PathBuf) -> io::Result<Self> {
        fs::create_dir_all(&dir)?;
        let mut segments: Vec<Segment> = Vec::new();
        for entry in fs::read_dir(&dir)? {
            segments.extend(Segment::at(entry?.path())?);
        }
        segments.sort_unstable_by_key(|segment| segment.first);
        let last = segments.iter().rev().find_map(|segment| segment.revisions().pop());
        let inner = Inner { segments: segments.into(), writer: None, last, is_syncing: false };
        Ok(Self { dir, inner: Mutex::new(inner) })
    }

    fn inner(&self) -> parking_lot::MutexGuard<'_, Inner> {
        self.inner.lock()
    }

    fn segments(&self) -> Vec<Segment> {
        self.inner().segments.iter().cloned().collect()
    }

    /// Where the member keeps when it last had a leader. That is history too, and goes with it.
    pub(crate) fn contact_file(&self) -> PathBuf {
        self.dir.join("quorum")
    }

    /// The last revision in the files.
    #[must_use]
    pub fn last(&self) -> Option<Revision> {
        self.inner().last
    }

    /// Says in the log what is missing between the first and the last record, and puts files aside
    /// that have none. Blocks on the disk, for as long as it takes to read all files: the way of a
    /// start does not lead through here.
    pub fn examine(&self) {
        let mut last: Option<Revision> = None;
        for segment in self.segments() {
            let revisions = segment.revisions();
            if revisions.is_empty() {
                self.put_aside(&segment);
            }
            for revision in revisions {
                if let Some((first, last)) = last.and_then(|last| gap(last, revision)) {
                    let file = segment.path.display();
                    warn!(%first, %last, before = %file, "event records are lost on this member");
                }
                last = last.max(Some(revision));
            }
        }
    }

    /// A file without a single record: damaged, emptied, or begun by a process that died.
    fn put_aside(&self, segment: &Segment) {
        let mut inner = self.inner();
        let is_written = inner.writer.is_some()
            && inner.segments.back().is_some_and(|last| last.path == segment.path);
        if is_written {
            return;
        }
        inner.segments.retain(|other| other.path != segment.path);
        if let Err(error) = put_aside(&segment.path) {
            warn!(file = %segment.path.display(), %error, "an event file cannot be put aside");
        }
    }

    /// Adds records; those already there are passed over.
    ///
    /// # Errors
    /// When a file cannot be written. What was kept stays readable.
    pub fn append(&self, records: &[Recorded]) -> io::Result<()> {
        let mut inner = self.inner();
        for recorded in records {
            let revision = recorded.record.revision;
            if inner.last.is_some_and(|last| revision <= last) {
                continue;
            }
            if let Some((first, last)) = inner.last.and_then(|last| gap(last, revision)) {
                warn!(%first, %last, "event records are missing in the files of this member");
            }
            self.write(&mut inner, recorded)?;
            inner.last = Some(revision);
        }
        if let Some(writer) = &mut inner.writer {
            writer.flush()?;
        }
        Ok(())
    }

    pub(crate) fn is_sync_due(&self) -> bool {
        self.inner().is_sync_due()
    }

    /// Syncs for as long as that is due, unless another thread does. Blocks on the disk, but holds
    /// up neither readers nor appends.
    pub(crate) fn sync(&self) {
        let mut inner = self.inner();
        if std::mem::replace(&mut inner.is_syncing, true) {
            return;
        }
        while inner.is_sync_due()
            && let Some(segment) = inner.segments.iter_mut().find(|it| it.synced_bytes < it.bytes)
        {
            segment.synced_bytes = segment.bytes;
            let path = segment.path.clone();
            drop(inner);
            // It may have been the oldest file, and be deleted by now.
            if let Err(error) = File::open(&path).and_then(|file| file.sync_data())
                && error.kind() != io::ErrorKind::NotFound
            {
                warn!(file = %path.display(), %error, "an event file cannot be synced");
            }
            inner = self.inner();
        }
        inner.is_syncing = false;
    }

    fn write(&self, inner: &mut Inner, recorded: &Recorded) -> io::Result<()> {
        let full =
            inner.segments.back().is_none_or(|last| last.bytes >= limits::HISTORY_FILE_BYTES_MAX);
        if full || inner.writer.is_none() {
            self.begin_segment(inner, recorded.record.revision)?;
        }
        let body = codec::encode_record(&recorded.record);
        let Some(head) = frames::head(recorded.index, &body) else { return Ok(()) };
        let Some(writer) = &mut inner.writer else { return Ok(()) };
        writer.write_all(&head)?;
        writer.write_all(&body)?;
        if let Some(last) = inner.segments.back_mut() {
            let written = u64::try_from(head.len() + body.len()).unwrap_or(u64::MAX);
            last.grow(&recorded.record, written);
        }
        Ok(())
    }

    /// A new file for each run and each full one: an old file is never appended to, so that a torn
    /// end of it stays an end.
    fn begin_segment(&self, inner: &mut Inner, first: Revision) -> io::Result<()> {
        inner.writer = None;
        let path = self.dir.join(format!("history-{:020}.bin", first.0));
        if path.exists() {
            put_aside(&path)?;
        }
        let file = OpenOptions::new().create(true).write(true).truncate(true).open(&path)?;
        inner.segments.retain(|segment| segment.path != path);
        inner.segments.push_back(Segment::new(first, path));
        inner.writer = Some(BufWriter::with_capacity(64 << 10, file));
        while inner.segments.len() > limits::HISTORY_FILES_MAX {
            if let Some(oldest) = inner.segments.pop_front()
                && let Err(error) = fs::remove_file(oldest.path)
                && error.kind() != io::ErrorKind::NotFound
            {
                return Err(error);
            }
        }
        Ok(())
    }

    /// First revision in the files, as far as their names say.
    #[must_use]
    pub fn oldest(&self) -> Option<Revision> {
        self.inner().segments.front().map(|first| first.first)
    }

    /// Up to `most` records from `from` on, oldest first, and fewer if they are large; some may be
    /// missing. Blocks on the disk.
    #[must_use]
    pub fn read(&self, from: Revision, most: usize) -> Vec<Recorded> {
        let segments = self.segments();
        let start = segments.partition_point(|segment| segment.first <= from).saturating_sub(1);
        batch(
            segments.iter().skip(start).flat_map(|it| it.records_from(from)).take(most),
            BATCH_BYTES,
        )
    }

    /// The newest `most` records that `wanted` accepts, newest first, and fewer if they are large.
    /// Blocks on the disk.
    #[must_use]
    pub fn newest(
        &self,
        most: usize,
        search: Search,
        wanted: impl Fn(&EventRecord) -> bool,
    ) -> Vec<Recorded> {
        let segments = self.segments();
        let all = segments.iter().rev().flat_map(|it| it.records_backwards(search));
        batch(
            all.filter(|it| it.record.revision < search.before && wanted(&it.record)).take(most),
            NEWEST_BYTES,
        )
    }

    /// Where a reader that has this revision, and [skips routine](Search), can go on from.
    #[must_use]
    pub fn end_of_routine(&self, last: Revision) -> Revision {
        // The writer may be waiting for the disk.
        let Some(inner) = self.inner.try_lock() else { return last };
        inner.segments.iter().fold(last, |last, segment| segment.end_of_routine(last))
    }

    /// When the request that `is_it` accepts was applied, as far as the records go back from
    /// `later`, the oldest revision in memory, without one missing. Blocks on the disk.
    #[must_use]
    pub fn applied(
        &self,
        (later, at): (Revision, Timestamp),
        is_it: impl Fn(&EventRecord) -> bool,
    ) -> Applied {
        let (mut first, mut since) = (later, at);
        for segment in self.segments().iter().rev() {
            for Recorded { record, .. } in segment.records_backwards(Search::ALL) {
                if is_it(&record) {
                    return Applied::At(record.at);
                }
                if record.revision >= first {
                    continue;
                }
                if record.revision.next() != Some(first) {
                    return Applied::NotSince(since);
                }
                (first, since) = (record.revision, record.at);
            }
        }
        Applied::NotSince(if first.0 <= 1 { Timestamp(0) } else { since })
    }
}

/// Leaves a file to people: nothing here reads, overwrites or deletes it again.
fn put_aside(path: &Path) -> io::Result<()> {
    let mut aside = path.as_os_str().to_owned();
    aside.push(".damaged");
    fs::rename(path, &aside)?;
    warn!(file = %path.display(), "an event file without a record was renamed to .damaged");
    Ok(())
}

/// The first and the last revision that are missing between two.
fn gap(before: Revision, after: Revision) -> Option<(Revision, Revision)> {
    let first = before.next()?;
    (first < after).then(|| (first, Revision(after.0.saturating_sub(1))))
}
