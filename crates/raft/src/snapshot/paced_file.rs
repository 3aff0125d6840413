//! A large file that goes to the disk in small steps: a sync of the log waits behind one step, not
//! behind the whole file. It leaves the last room on the disk to the log. Used for snapshots.

use std::fs::File;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Condvar, Mutex};

use crate::log::disk::free_bytes;
use crate::space::disk::RESERVE_BYTES;

const STEP_BYTES: usize = 1 << 20;
/// Without it, the longest puts beside snapshots on a virtual disk took four times as long.
const REST: Duration = Duration::from_millis(40);

/// Whether a file rests after each step.
#[derive(Default)]
pub(crate) struct Pace {
    is_slow: Mutex<bool>,
    changed: Condvar,
}

impl Pace {
    pub(crate) fn set_slow(&self, is_slow: bool) {
        *self.is_slow.lock() = is_slow;
        self.changed.notify_all();
    }

    pub(crate) fn is_slow(&self) -> bool {
        *self.is_slow.lock()
    }

    /// False: it was cut short, or there was none.
    pub(crate) fn rest(&self) -> bool {
        self.changed.wait_while_for(&mut self.is_slow.lock(), |is_slow| *is_slow, REST).timed_out()
    }
}

/// Durable once it is flushed.
pub(crate) struct PacedFile {
    file: File,
    path: PathBuf,
    unsynced_bytes: usize,
    pace: Arc<Pace>,
}

impl PacedFile {
    pub(crate) fn create(path: &Path) -> io::Result<Self> {
        Self::with_pace(path, Arc::default())
    }

    pub(crate) fn with_pace(path: &Path, pace: Arc<Pace>) -> io::Result<Self> {
        Ok(Self { file: File::create(path)?, path: path.to_owned(), unsynced_bytes: 0, pace })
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
            self.pace.rest();
        }
        self.file.write(bytes).inspect(|written| self.unsynced_bytes += written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.sync_all()
    }
}
