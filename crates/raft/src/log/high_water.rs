//! The mark in a small file of its own: it turns the silent loss of a damaged tail into a refusal
//! to start. `writer.rs` moves it, `open.rs` compares.

use std::fs::{File, OpenOptions};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::log::backend::{LogError, Mark, MarkStore, MarkSync};
use crate::log::record::{HEADER, Kind, decode_small, encode_small, head};
use crate::log::trace::{self, Trace};

const SLOT: u64 = 4096;
const SLOT_MAX: usize = 512;
/// Two slots are synced, in turn, so that a torn write leaves the older mark intact. This third one
/// is written after every sync of the log, and not synced itself: the system keeps it when
/// the process dies, and may tear it when the machine does.
const NOTED: u64 = 2;

/// The file.
pub(crate) struct HighWater {
    path: PathBuf,
    file: Arc<File>,
    /// The synced slot that holds the older mark.
    older: u64,
    /// Of the last synced mark, and of the noted one. A copy of the whole directory takes them back
    /// even if it is too old to have the file of the log that is being written.
    traces: [Trace; 2],
}

impl HighWater {
    /// Opens or makes the file; the directory is synced so that the name survives.
    pub(crate) fn open(path: &Path) -> Result<Self, LogError> {
        let file =
            OpenOptions::new().read(true).write(true).create(true).truncate(false).open(path)?;
        trace::keep_access_time(&file);
        // A killed process may have left one slot unsynced, and the next write goes to the other.
        file.sync_data()?;
        if let Some(parent) = path.parent() {
            File::open(parent)?.sync_all()?;
        }
        Ok(Self::of(path, file))
    }

    /// Reads the mark of a file that may not be there, and never makes it.
    pub(crate) fn peek(path: &Path) -> Result<Option<Mark>, LogError> {
        match File::open(path) {
            Ok(file) => Self::of(path, file).read(),
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(error.into()),
        }
    }

    fn of(path: &Path, file: File) -> Self {
        Self { path: path.to_owned(), file: file.into(), older: 0, traces: Default::default() }
    }

    fn put(&mut self, slot: u64, mark: &Mark) -> Result<(), LogError> {
        let record = encode_small(Kind::MARK, mark);
        self.file.write_all_at(&record, slot * SLOT).map_err(LogError::of_write)?;
        self.traces[usize::from(slot == NOTED)] = Trace::of(slot * SLOT, &record);
        Ok(())
    }

    fn slot(&self, slot: u64) -> Result<Option<Mark>, LogError> {
        let mut bytes = vec![0_u8; SLOT_MAX];
        let mut filled = 0;
        while filled < bytes.len() {
            let at = slot * SLOT + u64::try_from(filled).unwrap_or(0);
            match self.file.read_at(bytes.get_mut(filled..).unwrap_or_default(), at)? {
                0 => break,
                read => filled += read,
            }
        }
        if bytes.iter().all(|byte| *byte == 0) {
            return Ok(None);
        }
        let mark = head(Kind::MARK, SLOT_MAX - HEADER, &bytes).and_then(|head| {
            decode_small(Kind::MARK, bytes.get(..HEADER + head.length).unwrap_or_default())
        });
        if mark.is_err() {
            let file = self.path.display();
            tracing::warn!(%file, slot, "a copy of the mark cannot be read; the others count");
        }
        Ok(mark.ok())
    }
}

impl MarkStore for HighWater {
    fn read(&mut self) -> Result<Option<Mark>, LogError> {
        let synced = [self.slot(0)?, self.slot(1)?];
        let sequence = |mark: Option<Mark>| mark.map(|mark| mark.sequence);
        self.older = u64::from(sequence(synced[0]) > sequence(synced[1]));
        let noted = self.slot(NOTED)?;
        let newest = synced.into_iter().chain([noted]).flatten().max_by_key(|mark| mark.sequence);
        if newest.is_none() && self.file.metadata()?.len() > 0 {
            let detail = format!("{}: no slot holds a valid mark", self.path.display());
            return Err(LogError::Damaged(detail));
        }
        Ok(newest)
    }

    fn note(&mut self, mark: &Mark) -> Result<(), LogError> {
        self.put(NOTED, mark)
    }

    fn write(&mut self, mark: &Mark) -> Result<(), LogError> {
        Ok(self.start_write(mark)?.map_or(Ok(()), |sync| sync())?)
    }

    fn start_write(&mut self, mark: &Mark) -> Result<Option<MarkSync>, LogError> {
        self.put(self.older, mark)?;
        self.older = 1 - self.older;
        let file = Arc::clone(&self.file);
        Ok(Some(Arc::new(move || file.sync_data())))
    }

    fn check(&self) -> Result<(), LogError> {
        self.traces.iter().try_for_each(|trace| trace.check(&self.file, &self.path))
    }
}
