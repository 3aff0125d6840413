//! A large file that goes to the disk in small steps: a sync of the log waits behind one step, not
//! behind the whole file. It leaves the last room on the disk to the log. Used for snapshots.

use std::fs::File;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use crate::log::disk::free_bytes;
use crate::space::disk::RESERVE_BYTES;

const STEP_BYTES: usize = 1 << 20;
/// Virtual disks have a budget of bytes, and stall every sync once a burst has used it up.
const REST: Duration = Duration::from_millis(40);

/// Durable once it is flushed.
pub(crate) struct PacedFile {
    file: File,
    path: PathBuf,
    unsynced_bytes: usize,
    /// While set, it rests after each step.
    yields: Arc<AtomicBool>,
}

impl PacedFile {
    pub(crate) fn create(path: &Path) -> io::Result<Self> {
        Self::yielding(path, Arc::default())
    }

    pub(crate) fn yielding(path: &Path, yields: Arc<AtomicBool>) -> io::Result<Self> {
        Ok(Self { file: File::create(path)?, path: path.to_owned(), unsynced_bytes: 0, yields })
    }
}

impl Write for PacedFile {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.unsynced_bytes >= STEP_BYTES {
            self.file.sync_data()?;
            self.unsynced_bytes = 0;
            if free_bytes(&self.path).is_some_and(|free| free < RESERVE_BYTES) {
                return Err(io::ErrorKind::StorageFull.into());
            }
            if self.yields.load(Ordering::Relaxed) {
                #[expect(
                    clippy::disallowed_methods,
                    reason = "a pace, on a thread that may block"
                )]
                std::thread::sleep(REST);
            }
        }
        self.file.write(bytes).inspect(|written| self.unsynced_bytes += written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.sync_all()
    }
}
