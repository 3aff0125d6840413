//! A process can go on writing and syncing files that no path leads to any more, and its next start
//! would lack all of that. So the log's thread checks that its directory is the one that it opened.

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use parking_lot::Mutex;

use crate::log::backend::{LogBackend, LogError};
use crate::log::data_dir::{lock_file, mark_file};
use crate::log::trace::{self, Trace};

/// Where a running member has its data.
pub(crate) struct Place {
    lock: Anchor,
    log: Anchor,
    mark: Anchor,
    /// The file of the log that was written last, and the end of that write.
    written: Mutex<Option<(Anchor, Trace)>>,
}

/// A file or directory, and the path at which it was opened.
struct Anchor {
    path: PathBuf,
    /// Open, so that its number cannot be given to another file.
    file: File,
}

impl Place {
    pub(crate) fn of(data_dir: &Path, log_dir: &Path) -> io::Result<Self> {
        let (lock, log) = (Anchor::at(&lock_file(data_dir))?, Anchor::at(log_dir)?);
        let mark = Anchor::at(&mark_file(data_dir))?;
        Ok(Self { lock, log, mark, written: Mutex::default() })
    }

    /// Cheap enough for every sync.
    pub(crate) fn check(&self) -> Result<(), LogError> {
        let written = self.written.lock();
        let written = written.iter().map(|(anchor, _)| anchor);
        [&self.lock, &self.log, &self.mark].into_iter().chain(written).try_for_each(Anchor::check)
    }

    /// Notes the last write, if the one that was noted before is still there. To be called after
    /// each sync: before it, a copy could land in between, and the new write would hide that.
    pub(crate) fn follow(&self, backend: &dyn LogBackend) -> Result<(), LogError> {
        let Some((name, trace)) = backend.written_file() else { return Ok(()) };
        let (path, mut written) = (self.log.path.join(name), self.written.lock());
        if let Some((anchor, noted)) = written.as_mut() {
            noted.check(&anchor.file, &anchor.path)?;
            if anchor.path == path {
                *noted = trace;
                return Ok(());
            }
        }
        *written = None;
        match Anchor::at(&path) {
            Err(error) if is_absence(&error) => return Err(LogError::Displaced(path)),
            opened => *written = opened.ok().map(|anchor| (anchor, trace)),
        }
        Ok(())
    }
}

impl Anchor {
    fn at(path: &Path) -> io::Result<Self> {
        let file = File::open(path)?;
        trace::keep_access_time(&file);
        // Only an absolute path shows a mount over one of its ancestors.
        let absolute = std::path::absolute(path).ok().filter(|it| it.exists());
        Ok(Self { path: absolute.unwrap_or_else(|| path.to_owned()), file })
    }

    /// Fails only on a definite answer of the file system. A slow one is waited for, and any other
    /// error is left to the writes.
    fn check(&self) -> Result<(), LogError> {
        if self.is_in_place().unwrap_or_else(|error| !is_absence(&error)) {
            return Ok(());
        }
        Err(LogError::Displaced(self.path.clone()))
    }

    /// Once somebody has asked for the times of a file, Linux gives its next write a new one. Each
    /// write of the log would then change the inode too, so this asks for its number alone.
    fn is_in_place(&self) -> io::Result<bool> {
        #[cfg(target_os = "linux")]
        {
            use rustix::fs::{AtFlags, CWD, Statx, StatxFlags, statx};
            let identity = |found: Statx| (found.stx_dev_major, found.stx_dev_minor, found.stx_ino);
            match statx(&self.file, c"", AtFlags::EMPTY_PATH, StatxFlags::INO) {
                // Kernels before 4.11, and some sandboxes.
                Err(rustix::io::Errno::NOSYS) => {}
                open => {
                    let named = statx(CWD, &self.path, AtFlags::empty(), StatxFlags::INO)?;
                    return Ok(identity(named) == identity(open?));
                }
            }
        }
        let identity = |found: fs::Metadata| (found.dev(), found.ino());
        Ok(identity(self.path.metadata()?) == identity(self.file.metadata()?))
    }
}

fn is_absence(error: &io::Error) -> bool {
    use ErrorKind::{NotADirectory, NotFound, PermissionDenied, StaleNetworkFileHandle};
    matches!(error.kind(), NotFound | NotADirectory | PermissionDenied | StaleNetworkFileHandle)
}
