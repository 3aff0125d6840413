//! sled's own `snap.*` files: an index of its log, written at each open. It can be made anew from
//! the log, so damage there costs nothing; whether the log is whole is judged in `open.rs`.
//! The same holds for `conf`, which only repeats the settings in `sled.rs`.

use std::fs::{self, File};
use std::io;
use std::path::Path;

const INDEX: &str = "snap.";
const SETTINGS: &str = "conf";
const HALF_WRITTEN: &str = ".generating";

/// Removes what a full disk or a kill during a start left. sled would take it for the newest index,
/// and call the log damaged.
pub(super) fn remove_half_written(dir: &Path) -> io::Result<()> {
    remove_where(dir, |name| name.starts_with(INDEX) && name.ends_with(HALF_WRITTEN)).map(drop)
}

/// Removes the index and the settings; false when there is neither.
pub(super) fn remove(dir: &Path) -> io::Result<bool> {
    remove_where(dir, |name| name.starts_with(INDEX) || name == SETTINGS)
}

fn remove_where(dir: &Path, wanted: impl Fn(&str) -> bool) -> io::Result<bool> {
    let entries = match fs::read_dir(dir) {
        Ok(entries) => entries,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(false),
        Err(error) => return Err(error),
    };
    let mut removed = false;
    for entry in entries {
        let entry = entry?;
        if entry.file_name().to_str().is_some_and(&wanted) {
            fs::remove_file(entry.path())?;
            removed = true;
        }
    }
    if removed {
        File::open(dir)?.sync_all()?;
    }
    Ok(removed)
}
