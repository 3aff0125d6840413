//! Every entry of a journal that can still be read, before and behind damage. Nothing is written.
//! Which of them belong together is judged in `offline/beginning.rs`.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;

use super::files::Directory;
use super::frame::Write;
use super::segment::{self, Segment};
use super::walk::{Reader, walk};
use crate::log::backend::LogError;

/// What is left of a log.
#[derive(Default)]
pub(crate) struct Salvage {
    /// In ascending order of index.
    pub(crate) records: Vec<Record>,
    /// The last record of the committed position in each stretch that has one.
    pub(crate) committed: Vec<(usize, Vec<u8>)>,
    /// One line for each place where writes are missing.
    pub(crate) damage: Vec<String>,
}

/// The record of an entry.
pub(crate) struct Record {
    pub(crate) index: u64,
    /// How many gaps lie before it. A gap may have replaced the entries of an earlier stretch.
    pub(crate) stretch: usize,
    pub(crate) bytes: Stored,
}

/// Where the bytes of a record are.
#[derive(Clone, Debug)]
pub(crate) enum Stored {
    Held(Bytes),
    InFile { file: Arc<File>, at: u64, length: usize },
}

impl Stored {
    pub(crate) fn read(&self) -> io::Result<Bytes> {
        match self {
            Self::Held(bytes) => Ok(bytes.clone()),
            Self::InFile { file, at, length } => {
                let mut bytes = vec![0; *length];
                file.read_exact_at(&mut bytes, *at).map(|()| bytes.into())
            }
        }
    }
}

/// Fills a [`Salvage`] from the files in a directory.
struct Salvaging<'a> {
    dir: &'a Path,
    /// None: it could not be opened once more, as for lack of descriptors.
    file: Option<Arc<File>>,
    remains: Salvage,
}

impl Salvage {
    /// Reads the journal in this directory.
    pub(crate) fn of_journal(dir: &Path) -> Result<Self, LogError> {
        let mut reader = Salvaging { dir, file: None, remains: Self::default() };
        walk(&Directory::read_only(dir), &mut reader)?;
        Ok(reader.remains)
    }

    /// Adds an entry; it replaces the one at its index and all behind it.
    pub(crate) fn push(&mut self, index: u64, bytes: Stored) {
        self.truncate(index);
        self.records.push(Record { index, stretch: self.damage.len(), bytes });
    }

    /// Notes the committed position.
    pub(crate) fn commit(&mut self, record: &[u8]) {
        let stretch = self.damage.len();
        self.committed.pop_if(|(of, _)| *of == stretch);
        self.committed.push((stretch, record.to_vec()));
    }

    fn truncate(&mut self, from: u64) {
        self.records.truncate(self.records.partition_point(|record| record.index < from));
    }
}

impl Reader for Salvaging<'_> {
    fn file(&mut self, segment: &Segment) {
        self.file = File::open(self.dir.join(segment::name(segment.number()))).ok().map(Arc::new);
        if let Some(record) = segment.committed() {
            self.remains.commit(record);
        }
    }

    fn write(&mut self, _segment: u64, frame: u64, write: &Write<'_>) {
        match write {
            Write::Entry { index, at, record } => {
                let at = frame.saturating_add(u64::try_from(*at).unwrap_or(u64::MAX));
                let bytes = match self.file.clone() {
                    Some(file) => Stored::InFile { file, at, length: record.len() },
                    None => Stored::Held(Bytes::copy_from_slice(record)),
                };
                self.remains.push(*index, bytes);
            }
            Write::Truncate { from } => self.remains.truncate(*from),
            Write::Committed { record } => self.remains.commit(record),
        }
    }

    /// Only damage is passed over: a file that we may not read is whole.
    fn gap(&mut self, cause: LogError) -> Result<(), LogError> {
        let LogError::Damaged(detail) = cause else { return Err(cause) };
        self.remains.damage.push(detail);
        Ok(())
    }
}
