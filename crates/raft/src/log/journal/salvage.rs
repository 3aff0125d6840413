//! Every entry of a journal that can still be read, before and behind damage. Nothing is written.
//! Which of them belong together is judged in `offline/beginning.rs`.

use std::path::Path;

use bytes::Bytes;

use super::files::Directory;
use super::frame::Write;
use super::segment::Segment;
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
    pub(crate) bytes: Bytes,
}

impl Salvage {
    /// Reads the journal in this directory.
    pub(crate) fn of_journal(dir: &Path) -> Result<Self, LogError> {
        let mut remains = Self::default();
        walk(&Directory::read_only(dir), &mut remains)?;
        Ok(remains)
    }

    /// Adds an entry; it replaces the one at its index and all behind it.
    pub(crate) fn push(&mut self, index: u64, bytes: Bytes) {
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

impl Reader for Salvage {
    fn file(&mut self, segment: &Segment) {
        if let Some(record) = segment.committed() {
            self.commit(record);
        }
    }

    fn write(&mut self, _segment: u64, _frame: u64, write: &Write<'_>) {
        match write {
            Write::Entry { index, record, .. } => self.push(*index, Bytes::copy_from_slice(record)),
            Write::Truncate { from } => self.truncate(*from),
            Write::Committed { record } => self.commit(record),
        }
    }

    /// Only damage is passed over: a file that we may not read is whole.
    fn gap(&mut self, cause: LogError) -> Result<(), LogError> {
        let LogError::Damaged(detail) = cause else { return Err(cause) };
        self.damage.push(detail);
        Ok(())
    }
}
