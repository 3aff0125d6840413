//! Gives room back to the disk in steps. Where a file system discards what is freed, every sync
//! waits for that, and all members remove their large files at about the same moment.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::{Duration, Instant};

const STEP_BYTES: u64 = 4 << 20;
/// A step is followed by a pause of so many times its length.
const PAUSE_FACTOR: u32 = 4;
const PAUSE_MAX: Duration = Duration::from_millis(50);

/// Takes one step, and then leaves the disk to others.
#[expect(clippy::disallowed_methods, reason = "it runs on a thread that is there to block")]
pub(crate) fn step(free: impl FnOnce() -> io::Result<()>) -> io::Result<()> {
    let begun = Instant::now();
    free()?;
    std::thread::sleep(begun.elapsed().saturating_mul(PAUSE_FACTOR).min(PAUSE_MAX));
    Ok(())
}

/// Opens a file that [`shrink`] then leaves whole.
pub(crate) fn open_protected(path: &Path) -> io::Result<File> {
    let file = File::open(path)?;
    // Without locks nothing shrinks. If it shrinks already, its reader finds no footer.
    let _ = file.try_lock_shared();
    Ok(file)
}

/// Removes the name. The room is free once the file that this returns is dropped.
pub(crate) fn unlink(path: &Path) -> io::Result<Option<File>> {
    let file = File::options().write(true).open(path).ok();
    fs::remove_file(path).map(|()| file)
}

/// Frees the room step by step while `has_time`, unless the file has a reader or another name.
pub(crate) fn shrink(file: &File, has_time: impl Fn() -> bool) -> io::Result<()> {
    let metadata = file.metadata()?;
    if metadata.nlink() > 0 || file.try_lock().is_err() {
        return Ok(());
    }
    let mut bytes = metadata.len();
    while bytes > STEP_BYTES && has_time() {
        bytes -= STEP_BYTES;
        step(|| file.set_len(bytes))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_file_that_nobody_needs_is_cut() {
        let folder = tempfile::tempdir().unwrap();
        for (case, steps_left) in [("read", 3), ("linked", 3), ("hurried", 3), ("unused", 1)] {
            let path = folder.path().join(case);
            File::create(&path).unwrap().set_len(3 * STEP_BYTES).unwrap();
            let _reader = (case == "read").then(|| open_protected(&path).unwrap());
            if case == "linked" {
                fs::hard_link(&path, folder.path().join("backup")).unwrap();
            }
            let file = unlink(&path).unwrap().unwrap();
            shrink(&file, || case != "hurried").unwrap();
            assert!(!path.exists());
            assert_eq!(file.metadata().unwrap().len(), steps_left * STEP_BYTES, "{case}");
        }
    }
}
