//! The log in files that are only ever appended to: one write and one sync for all that waits.
//! Votes and the purged position, which are looked up by key, are in a small store beside them.

pub(crate) mod files;
mod frame;
mod places;
pub(crate) mod salvage;
mod segment;
#[cfg(test)]
mod tests;
mod walk;

use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};

use self::files::{Blocks, Directory, Folder};
use self::frame::{Frame, Write};
use self::places::{Place, Places};
use self::segment::Segment;
use self::walk::{Reader, walk};
use crate::log::backend::{LogBackend, LogError, MetaKey, Visit};
use crate::log::disk::is_full;
use crate::log::sled::SledLog;
use crate::log::trace::Trace;
use crate::simulation::Disk;

/// A file is closed once it has this size: what is purged is given back by whole files.
const SEGMENT_BYTES: u64 = 16 << 20;
const SCAN_BYTES: usize = 4 << 20;
/// Records further apart are read one by one.
const GAP_BYTES: u64 = 64 << 10;
/// The folder of the small store.
pub(crate) const KEYS: &str = "keys";
/// More than one sync of the keys ever needs: sled writes in segments of 512 KiB.
const KEYS_ROOM_BYTES: u64 = 2 << 20;

/// See the head of the file.
pub(crate) struct Journal {
    folder: Box<dyn Folder>,
    keys: Box<dyn LogBackend>,
    segment_bytes: u64,
    state: Mutex<State>,
    /// Held while a frame is written; readers only need `state`.
    tail: Mutex<Option<Segment>>,
}

#[derive(Default)]
struct State {
    places: Places,
    files: BTreeMap<u64, File>,
    committed: Option<Vec<u8>>,
    committed_changed: bool,
    keys_changed: bool,
    /// Where the frame that is filled now will stand.
    next: (u64, u64),
    frame: Frame,
    /// The frame that is being written: it can be read already.
    writing: Bytes,
}

#[derive(Clone)]
struct File {
    file: Arc<dyn Blocks>,
    length: u64,
}

impl State {
    /// Takes in a write that was found in a frame at that place.
    fn learn(&mut self, segment: u64, frame: u64, write: &Write<'_>) {
        match write {
            Write::Entry { index, at, record } => {
                let at = frame.saturating_add(u64::try_from(*at).unwrap_or(u64::MAX));
                self.places.push(*index, Place { segment, at, length: record.len() });
            }
            Write::Truncate { from } => self.places.truncate(*from),
            Write::Committed { record } => self.committed = Some(record.to_vec()),
        }
    }

    fn keep(&mut self, segment: &Segment) {
        let file = File { file: Arc::clone(&segment.file), length: segment.length() };
        self.files.insert(segment.number(), file);
    }

    /// Where the frame that is filled now will stand.
    fn frame_at(&self) -> u64 {
        self.next.1.saturating_add(u64::try_from(self.writing.len()).unwrap_or(u64::MAX))
    }

    /// An entry that no file holds yet.
    fn unwritten(&self, place: Place) -> Option<Bytes> {
        if place.segment != self.next.0 {
            return None;
        }
        let at = usize::try_from(place.at.checked_sub(self.next.1)?).ok()?;
        let end = at.saturating_add(place.length);
        Some(match at.checked_sub(self.writing.len()) {
            Some(at) => Bytes::copy_from_slice(self.frame.slice(at, place.length)),
            None => self.writing.slice(at..end.min(self.writing.len())),
        })
    }

    /// Closes the frame that was filled: it is to be written next.
    fn seal(&mut self, segment: &Segment) {
        if std::mem::take(&mut self.committed_changed)
            && let Some(record) = &self.committed
        {
            self.frame.committed(record);
        }
        if !self.frame.is_empty() {
            self.writing = std::mem::take(&mut self.frame).seal(&segment.next()).into();
        }
    }
}

impl Reader for State {
    fn file(&mut self, segment: &Segment) {
        // Later files repeat what the first one says, unless frames know more.
        if self.files.is_empty() {
            self.committed = segment.committed().map(<[u8]>::to_vec);
        }
        self.keep(segment);
    }

    fn write(&mut self, segment: u64, frame: u64, write: &Write<'_>) {
        self.learn(segment, frame, write);
    }

    fn gap(&mut self, cause: LogError) -> Result<(), LogError> {
        Err(cause)
    }
}

impl Journal {
    /// Opens the journal in a directory, which may be empty. Nothing that is found is changed
    /// before [`LogBackend::renew`].
    pub(crate) fn open(dir: &Path) -> Result<Self, LogError> {
        Self::on(Box::new(Directory::new(dir)), open_keys(dir)?, SEGMENT_BYTES)
    }

    /// The same on a simulated disk.
    pub(crate) fn simulated(dir: &Path, disk: &dyn Disk) -> Result<Self, LogError> {
        Self::on(disk.folder(Box::new(Directory::new(dir))), open_keys(dir)?, disk.segment_bytes())
    }

    /// Opens a journal in any folder, with any store for its keys.
    pub(crate) fn on(
        folder: Box<dyn Folder>,
        keys: Box<dyn LogBackend>,
        segment_bytes: u64,
    ) -> Result<Self, LogError> {
        let mut state = State::default();
        let tail = walk(&*folder, &mut state)?;
        if let Some(tail) = &tail {
            state.next = (tail.number(), tail.end);
        }
        Ok(Self { folder, keys, segment_bytes, state: Mutex::new(state), tail: Mutex::new(tail) })
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    fn tail(&self) -> MutexGuard<'_, Option<Segment>> {
        self.tail.lock()
    }

    /// Begins a new file after the last one; frames go there from now on.
    fn begin(&self, tail: &mut Option<Segment>) -> io::Result<()> {
        let (number, end) = tail.as_ref().map_or((0, 0), |tail| (tail.number(), tail.end));
        let committed = self.state().committed.clone();
        let segment = Segment::create(&*self.folder, number.saturating_add(1), end, committed)?;
        let mut state = self.state();
        state.keep(&segment);
        state.next = (segment.number(), segment.end);
        drop(state);
        *tail = Some(segment);
        Ok(())
    }

    /// Writes what waits as one frame. False when nothing waited.
    fn write_frame(&self, tail: &mut Option<Segment>) -> Result<bool, LogError> {
        let Some(segment) = tail.as_mut() else { return Ok(false) };
        let frame = {
            let mut state = self.state();
            if state.writing.is_empty() {
                state.seal(segment);
            }
            state.writing.clone()
        };
        if frame.is_empty() {
            return Ok(false);
        }
        segment.write(&frame).map_err(LogError::of_write)?;
        let mut state = self.state();
        state.writing = Bytes::new();
        state.keep(segment);
        state.next = (segment.number(), segment.end);
        let ends = segment.end >= self.segment_bytes && state.frame.is_empty();
        drop(state);
        if ends {
            match self.begin(tail) {
                // Without room the old file grows on, and this is tried again after the next frame.
                Err(error) if is_full(&error) => {}
                begun => begun?,
            }
        }
        Ok(true)
    }

    /// The places of what `read` asks for, and what is not in a file yet.
    fn find(&self, from: u64, to: u64, max_bytes: usize) -> Vec<Found> {
        let state = self.state();
        let mut bytes = 0_usize;
        let mut found = Vec::new();
        for (index, place) in state.places.range(from, to) {
            bytes = bytes.saturating_add(place.length);
            if !found.is_empty() && bytes > max_bytes {
                break;
            }
            let file = state.files.get(&place.segment).map(|file| Arc::clone(&file.file));
            found.push(Found { index, place, file, record: state.unwritten(place) });
        }
        found
    }
}

/// Fails if the small store is lost, which sled would take for a new one.
pub(crate) fn check_keys(dir: &Path) -> Result<(), LogError> {
    let is_lost = match std::fs::metadata(dir.join(KEYS).join("db")) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => true,
        found => found?.len() == 0,
    };
    if is_lost && !segment::numbers(&Directory::read_only(dir))?.is_empty() {
        let detail = "keys/db is missing or empty: it holds the vote, and where the log begins";
        return Err(LogError::Damaged(detail.into()));
    }
    Ok(())
}

fn open_keys(dir: &Path) -> Result<Box<dyn LogBackend>, LogError> {
    std::fs::create_dir_all(dir.join(KEYS))?;
    check_keys(dir)?;
    Ok(Box::new(SledLog::open(&dir.join(KEYS))?))
}

struct Found {
    index: u64,
    place: Place,
    file: Option<Arc<dyn Blocks>>,
    record: Option<Bytes>,
}

/// Reads records that stand close to each other in one file at once.
fn read_together(run: &[Found]) -> Result<Vec<(u64, Bytes)>, LogError> {
    let [first, .., last] = run else {
        let one = run.iter().map(|found| read_one(found).map(|record| (found.index, record)));
        return one.collect();
    };
    let missing = || LogError::Damaged(format!("entry {} has no file", first.index));
    let file = first.file.as_ref().ok_or_else(missing)?;
    let begin = first.place.at;
    let place = |at: u64| usize::try_from(at.saturating_sub(begin)).unwrap_or(usize::MAX);
    let mut bytes = vec![0_u8; place(last.place.at).saturating_add(last.place.length)];
    file.read(begin, &mut bytes)?;
    let bytes = Bytes::from(bytes);
    let record = |found: &Found| {
        let at = place(found.place.at);
        (found.index, bytes.slice(at..at.saturating_add(found.place.length)))
    };
    Ok(run.iter().map(record).collect())
}

fn read_one(found: &Found) -> Result<Bytes, LogError> {
    if let Some(record) = &found.record {
        return Ok(record.clone());
    }
    let missing = || LogError::Damaged(format!("entry {} has no file", found.index));
    let mut bytes = vec![0_u8; found.place.length];
    found.file.as_ref().ok_or_else(missing)?.read(found.place.at, &mut bytes)?;
    Ok(bytes.into())
}

fn are_together(one: &Found, next: &Found) -> bool {
    let end = one.place.at.saturating_add(u64::try_from(one.place.length).unwrap_or(u64::MAX));
    one.record.is_none()
        && next.record.is_none()
        && one.place.segment == next.place.segment
        && next.place.at.checked_sub(end).is_some_and(|gap| gap <= GAP_BYTES)
}

impl LogBackend for Journal {
    fn read_meta(&self, key: MetaKey) -> Result<Option<Vec<u8>>, LogError> {
        match key {
            MetaKey::Committed => Ok(self.state().committed.clone()),
            MetaKey::Vote | MetaKey::Purged => self.keys.read_meta(key),
        }
    }

    fn save_meta(&self, key: MetaKey, record: &[u8]) -> Result<(), LogError> {
        match key {
            MetaKey::Committed => {
                let mut state = self.state();
                state.committed = Some(record.to_vec());
                state.committed_changed = true;
            }
            MetaKey::Vote | MetaKey::Purged => {
                self.keys.save_meta(key, record)?;
                self.state().keys_changed = true;
            }
        }
        Ok(())
    }

    fn append(&self, records: &[(u64, Vec<u8>)]) -> Result<(), LogError> {
        {
            let mut tail = self.tail();
            if tail.is_none() {
                self.begin(&mut tail)?;
            }
        }
        let mut state = self.state();
        for (index, record) in records {
            let at = state.frame.entry(*index, record);
            let (segment, frame) = (state.next.0, state.frame_at());
            state.learn(segment, frame, &Write::Entry { index: *index, at, record });
        }
        Ok(())
    }

    fn read(&self, from: u64, to: u64, max_bytes: usize) -> Result<Vec<(u64, Bytes)>, LogError> {
        let found = self.find(from, to, max_bytes);
        let mut records = Vec::with_capacity(found.len());
        for run in found.chunk_by(are_together) {
            records.extend(read_together(run)?);
        }
        Ok(records)
    }

    fn truncate(&self, from: u64) -> Result<(), LogError> {
        let mut state = self.state();
        state.places.truncate(from);
        state.frame.truncate(from);
        Ok(())
    }

    fn free(&self, index: u64) -> Result<(), LogError> {
        let gone: Vec<u64> = {
            let mut state = self.state();
            state.places.forget(index);
            let oldest = state.places.oldest().map_or(state.next.0, |place| place.segment);
            let kept = state.files.split_off(&oldest);
            std::mem::replace(&mut state.files, kept).into_keys().collect()
        };
        for number in &gone {
            self.folder.remove(&segment::name(*number))?;
        }
        if gone.is_empty() { Ok(()) } else { Ok(self.folder.sync()?) }
    }

    fn scan(&self, from: u64, visit: &mut Visit<'_>) -> Result<(), LogError> {
        let mut next = from;
        loop {
            let records = self.read(next, u64::MAX, SCAN_BYTES)?;
            let Some((last, _)) = records.last() else { return Ok(()) };
            next = last.saturating_add(1);
            for (index, record) in records {
                visit(index, record)?;
            }
        }
    }

    /// Keys first: an entry must not be there without the vote for its term.
    fn sync(&self) -> Result<(), LogError> {
        let keys_changed = self.state().keys_changed;
        if keys_changed {
            // After one write that failed sled refuses all others, so it must not be tried.
            if self.folder.free_bytes().is_some_and(|free| free < KEYS_ROOM_BYTES) {
                return Err(LogError::Full(io::ErrorKind::StorageFull.into()));
            }
            self.keys.sync()?;
            self.state().keys_changed = false;
        }
        let mut tail = self.tail();
        if tail.is_none() && !self.state().frame.is_empty() {
            self.begin(&mut tail)?;
        }
        while self.write_frame(&mut tail)? {}
        Ok(())
    }

    fn renew(&self) -> Result<(), LogError> {
        self.keys.renew()?;
        if let Some(tail) = self.tail().as_mut() {
            if let Some(bytes) = tail.torn {
                let (file, at) = (segment::name(tail.number()), tail.end);
                tracing::warn!(%file, at, bytes, "a write that a crash cut short was dropped");
            }
            tail.renew()?;
            self.state().keep(tail);
        }
        Ok(self.folder.sync()?)
    }

    fn size_bytes(&self) -> u64 {
        self.state().files.values().map(|file| file.length).sum()
    }

    fn written_file(&self) -> Option<(String, Trace)> {
        self.tail().as_ref().map(|tail| (segment::name(tail.number()), tail.trace.clone()))
    }

    fn sync_delay(&self) -> Option<Duration> {
        self.folder.sync_delay()
    }
}
