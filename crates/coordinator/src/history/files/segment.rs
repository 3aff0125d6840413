//! One event file. It is read in small blocks, so that a reader's memory and time follow what it
//! asks for.

use std::fs::{self, File};
use std::io::{self, Read, Seek, SeekFrom};
use std::path::PathBuf;
use std::sync::Arc;

use parking_lot::Mutex;
use state::codec;
use state::epoch::Revision;
use state::event::{Event, EventRecord};
use state::keys::KeysEvent;
use tracing::warn;

use super::Search;
use super::frames::{self, Framing};
use crate::history::Recorded;

/// Beginnings of file names; the number of the first revision follows.
const NAMES: [(&str, Framing); 2] = [("events-", Framing::Bare), ("history-", Framing::Checked)];
/// The first record after so many bytes begins a new block.
const BLOCK_BYTES: u64 = 32 << 10;

#[derive(Debug, Clone)]
pub(super) struct Segment {
    pub(super) first: Revision,
    pub(super) path: PathBuf,
    framing: Framing,
    pub(super) bytes: u64,
    pub(super) synced_bytes: u64,
    /// None: the file is of an earlier run, and was not read yet.
    blocks: Arc<Mutex<Option<Vec<Block>>>>,
}

/// Its first record, and where that is in the file.
#[derive(Debug, Clone, Copy)]
struct Block {
    first: Revision,
    offset: u64,
    /// Up to here its records are known to be [routine](is_routine), without one missing.
    routine_until: Option<Revision>,
}

impl Block {
    fn take(&mut self, record: &EventRecord) {
        let next = self.routine_until.map_or(Some(self.first), Revision::next);
        if next == Some(record.revision) && is_routine(record) {
            self.routine_until = next;
        }
    }
}

impl Segment {
    /// An empty one, to be written.
    pub(super) fn new(first: Revision, path: PathBuf) -> Self {
        let blocks = Arc::new(Mutex::new(Some(Vec::new())));
        Self { first, path, framing: Framing::Checked, bytes: 0, synced_bytes: 0, blocks }
    }

    pub(super) fn at(path: PathBuf) -> io::Result<Option<Self>> {
        // What was put aside has another ending.
        let name = path.extension().is_some_and(|end| end == "bin").then(|| path.file_stem());
        let name = name.flatten().and_then(|stem| stem.to_str()).unwrap_or_default();
        let known = NAMES
            .iter()
            .find_map(|(begin, framing)| Some((name.strip_prefix(begin)?.parse().ok()?, *framing)));
        let Some((first, framing)) = known else { return Ok(None) };
        let (first, bytes, blocks) = (Revision(first), fs::metadata(&path)?.len(), Arc::default());
        Ok(Some(Self { first, path, framing, bytes, synced_bytes: bytes, blocks }))
    }

    /// A record of so many bytes was appended.
    pub(super) fn grow(&mut self, record: &EventRecord, bytes: u64) {
        let mut blocks = self.blocks.lock();
        let blocks = blocks.get_or_insert_default();
        note(blocks, record.revision, self.bytes);
        blocks.last_mut().into_iter().for_each(|block| block.take(record));
        self.bytes = self.bytes.saturating_add(bytes);
    }

    /// Revisions of its whole records. Reads all of the file.
    pub(super) fn revisions(&self) -> Vec<Revision> {
        let (revisions, blocks) = self.scan();
        self.blocks.lock().get_or_insert(blocks);
        revisions
    }

    /// Its whole records from a revision on.
    pub(super) fn records_from(&self, from: Revision) -> impl Iterator<Item = Recorded> {
        let blocks = self.blocks();
        let start = blocks.partition_point(|block| block.first <= from).saturating_sub(1);
        (start..blocks.len()).flat_map(move |at| self.records(&blocks, at, from))
    }

    /// Its whole records, newest first, and at least those that the search asks for.
    pub(super) fn records_backwards(&self, search: Search) -> impl Iterator<Item = Recorded> {
        let blocks = self.blocks();
        let positions = (0..blocks.partition_point(|block| block.first < search.before)).rev();
        positions.flat_map(move |at| {
            let after_routine = blocks[at].routine_until.and_then(Revision::next);
            let is_routine = blocks.get(at + 1).is_some_and(|it| after_routine == Some(it.first));
            let is_read = !(search.skips_routine && is_routine);
            is_read.then(|| self.records(&blocks, at, Revision(0))).into_iter().flatten().rev()
        })
    }

    /// The last of the routine records that directly follow a revision, as far as that is known.
    pub(super) fn end_of_routine(&self, mut last: Revision) -> Revision {
        let blocks = self.blocks.try_lock();
        let blocks = blocks.as_ref().and_then(|it| it.as_deref()).unwrap_or_default();
        let is_reached = |block: &Block, last: Revision| block.first.0.saturating_sub(1) <= last.0;
        let start = blocks.partition_point(|block| is_reached(block, last)).saturating_sub(1);
        for block in &blocks[start..] {
            if !is_reached(block, last) {
                break;
            }
            last = last.max(block.routine_until.unwrap_or_default());
        }
        last
    }

    /// Those of one block. A file of an earlier run learns here which of them are routine.
    fn records(&self, blocks: &[Block], at: usize, from: Revision) -> Vec<Recorded> {
        let [start, end] = [at, at + 1].map(|at| blocks.get(at).map_or(self.bytes, |it| it.offset));
        let bytes = self.read(start, end);
        let wanted = |body: &[u8]| codec::record_revision(body).is_ok_and(|found| found >= from);
        let whole = frames::whole(self.framing, &bytes).filter(|(_, _, body)| wanted(body));
        let records = Vec::from_iter(whole.filter_map(|(_, index, body)| {
            Some(Recorded { index, record: Arc::new(codec::decode_record(body).ok()?) })
        }));
        if let Some(block) = self.blocks.lock().as_mut().and_then(|all| all.get_mut(at)) {
            records.iter().for_each(|it| block.take(&it.record));
        }
        records
    }

    fn blocks(&self) -> Vec<Block> {
        // Under the lock, so that of many readers only one has the whole file in memory.
        self.blocks.lock().get_or_insert_with(|| self.scan().1).clone()
    }

    fn scan(&self) -> (Vec<Revision>, Vec<Block>) {
        let (bytes, mut revisions, mut blocks) = (self.read(0, self.bytes), Vec::new(), Vec::new());
        for (offset, _, body) in frames::whole(self.framing, &bytes) {
            if let (Ok(revision), Ok(offset)) = (codec::record_revision(body), offset.try_into()) {
                note(&mut blocks, revision, offset);
                revisions.push(revision);
            }
        }
        (revisions, blocks)
    }

    /// Nothing if it cannot be read, or was deleted meanwhile.
    fn read(&self, start: u64, end: u64) -> Vec<u8> {
        let length = end.saturating_sub(start);
        let mut bytes = Vec::with_capacity(usize::try_from(length).unwrap_or_default());
        let read = File::open(&self.path).and_then(|mut file| {
            file.seek(SeekFrom::Start(start))?;
            file.take(length).read_to_end(&mut bytes)
        });
        // The oldest file may go under a reader.
        if let Err(error) = read
            && (start == 0 || error.kind() != io::ErrorKind::NotFound)
        {
            warn!(file = %self.path.display(), %error, "an event file is passed over");
        }
        bytes
    }
}

fn note(blocks: &mut Vec<Block>, first: Revision, offset: u64) {
    if blocks.last().is_none_or(|last| offset.saturating_sub(last.offset) >= BLOCK_BYTES) {
        blocks.push(Block { first, offset, routine_until: None });
    }
}

/// The daily work of etcd clients. It is most of the history, and concerns neither a channel nor
/// an item, nor the audit.
fn is_routine(record: &EventRecord) -> bool {
    use KeysEvent::{
        HistoryCompacted, KeyPut, KeysDeleted, LeaseEnded, LeaseGranted, LeaseSilenceChanged,
        LeaseSilenceReported,
    };
    record.events.iter().all(|event| {
        matches!(
            event,
            Event::Keys(KeyPut { .. } | KeysDeleted { count: ..=1, .. } | HistoryCompacted { .. })
                | Event::Keys(LeaseGranted { .. } | LeaseEnded { .. })
                | Event::Keys(LeaseSilenceChanged { .. } | LeaseSilenceReported { .. })
        )
    })
}
