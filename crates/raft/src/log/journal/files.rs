//! The few things that a journal needs of a file system, behind traits: a test can then lose power
//! at any write. Nothing is known here of what the files hold.

use std::fs::{self, File, OpenOptions};
use std::io;
use std::num::NonZeroU64;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

/// A directory of files.
pub trait Folder: Send + Sync + 'static {
    fn names(&self) -> io::Result<Vec<String>>;
    /// Makes an empty file, or empties the one that is there.
    fn create(&self, name: &str) -> io::Result<Arc<dyn Blocks>>;
    fn open(&self, name: &str) -> io::Result<Arc<dyn Blocks>>;
    fn remove(&self, name: &str) -> io::Result<()>;
    /// Makes names durable, and that they are gone.
    fn sync(&self) -> io::Result<()>;
    /// Room that is left, if it is known.
    fn free_bytes(&self) -> Option<u64> {
        None
    }
    /// How long a sync takes in a simulation, where it must not block; `None`: there is no room.
    fn sync_delay(&self) -> Option<Duration> {
        Some(Duration::ZERO)
    }
}

/// One file.
pub trait Blocks: Send + Sync + 'static {
    fn length(&self) -> io::Result<u64>;
    /// Fills `into`, or fails.
    fn read(&self, at: u64, into: &mut [u8]) -> io::Result<()>;
    fn write(&self, at: u64, bytes: &[u8]) -> io::Result<()>;
    /// Zeros that many small writes are going to replace.
    fn write_zeros(&self, at: u64, bytes: usize) -> io::Result<()> {
        self.write(at, &vec![0; bytes])
    }
    fn set_length(&self, length: u64) -> io::Result<()>;
    fn sync(&self) -> io::Result<()>;
    /// A hint that the first bytes are durable, and need not stay in the page cache.
    fn evict(&self, _bytes: NonZeroU64) {}
}

/// A directory of the operating system.
pub(crate) struct Directory {
    path: PathBuf,
    writable: bool,
}

impl Directory {
    pub(crate) fn new(path: &Path) -> Self {
        Self { path: path.to_owned(), writable: true }
    }

    /// One whose files are opened for reading only, as on a volume that is mounted so.
    pub(crate) fn read_only(path: &Path) -> Self {
        Self { path: path.to_owned(), writable: false }
    }
}

impl Folder for Directory {
    fn names(&self) -> io::Result<Vec<String>> {
        let mut names = Vec::new();
        for entry in fs::read_dir(&self.path)? {
            names.extend(entry?.file_name().into_string());
        }
        Ok(names)
    }

    fn create(&self, name: &str) -> io::Result<Arc<dyn Blocks>> {
        let mut options = OpenOptions::new();
        let options = options.read(true).write(true).create(true).truncate(true);
        Ok(Arc::new(options.open(self.path.join(name))?))
    }

    fn open(&self, name: &str) -> io::Result<Arc<dyn Blocks>> {
        Ok(Arc::new(OpenOptions::new().read(true).write(self.writable).open(self.path.join(name))?))
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        fs::remove_file(self.path.join(name))
    }

    fn sync(&self) -> io::Result<()> {
        File::open(&self.path)?.sync_all()
    }

    fn free_bytes(&self) -> Option<u64> {
        crate::log::disk::free_bytes(&self.path)
    }
}

impl Blocks for File {
    fn length(&self) -> io::Result<u64> {
        Ok(self.metadata()?.len())
    }

    fn read(&self, at: u64, into: &mut [u8]) -> io::Result<()> {
        self.read_exact_at(into, at)
    }

    fn write(&self, at: u64, bytes: &[u8]) -> io::Result<()> {
        self.write_all_at(bytes, at)
    }

    /// Linux caches a large write in large folios. Each later write into one would make all of it
    /// dirty, and count as that many bytes written: 16 times what reaches the disk.
    fn write_zeros(&self, at: u64, bytes: usize) -> io::Result<()> {
        const PAGE: [u8; 4096] = [0; 4096];
        let mut pages = (at..).step_by(PAGE.len()).zip((0..bytes).step_by(PAGE.len()));
        pages.try_for_each(|(at, done)| self.write(at, &PAGE[..PAGE.len().min(bytes - done)]))
    }

    fn set_length(&self, length: u64) -> io::Result<()> {
        self.set_len(length)
    }

    fn sync(&self) -> io::Result<()> {
        self.sync_data()
    }

    #[cfg(target_os = "linux")]
    fn evict(&self, bytes: NonZeroU64) {
        let _only_a_hint = rustix::fs::fadvise(self, 0, Some(bytes), rustix::fs::Advice::DontNeed);
    }
}
