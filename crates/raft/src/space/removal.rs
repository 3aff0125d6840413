//! Gives room back to the disk in steps. Where a file system discards what is freed, every sync
//! waits for that, and all members remove their large files at about the same moment.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

const STEP_BYTES: u64 = 4 << 20;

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

/// Frees the room in steps, unless the file has a reader or another name. `rest` pauses before
/// each; false: there is no time for that.
pub(crate) fn shrink(file: &File, rest: impl Fn() -> bool) -> io::Result<()> {
    let metadata = file.metadata()?;
    if metadata.nlink() > 0 || file.try_lock().is_err() {
        return Ok(());
    }
    let mut bytes = metadata.len();
    while bytes > STEP_BYTES && rest() {
        bytes -= STEP_BYTES;
        file.set_len(bytes)?;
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
