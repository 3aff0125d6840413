//! Writes a snapshot as a reader of the memory budget, which can have it give up its state.

use std::sync::Arc;

use memory::Reader;

use crate::machine::{SectionWriter, SnapshotError, SnapshotJob};

/// Fails with [`SnapshotError::Ended`] at the next section once its reader is ended.
pub(crate) struct Yielding<T> {
    pub(crate) inner: T,
    pub(crate) reader: Arc<Reader>,
}

impl SnapshotJob for Yielding<Box<dyn SnapshotJob>> {
    fn write(self: Box<Self>, out: &mut dyn SectionWriter) -> Result<(), SnapshotError> {
        self.inner.write(&mut Yielding { inner: out, reader: self.reader })
    }

    fn digest(&self) -> [u8; 16] {
        self.inner.digest()
    }

    fn witness(&self) -> [u8; 16] {
        self.inner.witness()
    }
}

impl SectionWriter for Yielding<&mut dyn SectionWriter> {
    fn section(&mut self, kind: u16, bytes: &[u8]) -> Result<(), SnapshotError> {
        self.reader.note_progress();
        let written = self.inner.section(kind, bytes);
        if self.reader.is_ended() { Err(SnapshotError::Ended) } else { written }
    }
}
