//! A directory of backups, named by time and group. Used by `snapshot save --dir` and `standalone`.

use std::path::{Path, PathBuf};
use std::{fs, io};

use coordinator::clock::wall_ms;
use jiff::Timestamp;
use raft::offline::{SnapshotHeader, open_snapshot, read_snapshot};

/// How a name begins, with 0 for each digit.
const TIME_SHAPE: &str = "quorate-00000000T000000.000Z";
const GROUP_DIGITS: usize = 8;

/// For a backup of this group that is made now.
#[must_use]
pub fn new_name(cluster_id: &str) -> String {
    name_at(wall_ms(), cluster_id)
}

/// Names sort by this time.
pub(crate) fn name_at(at_ms: u64, cluster_id: &str) -> String {
    let now = at_ms.try_into().ok().and_then(|ms| Timestamp::from_millisecond(ms).ok());
    let time = format!("{:.3}", now.unwrap_or_default()).replace(['-', ':'], "");
    format!("quorate-{time}{}", ending(cluster_id))
}

/// Deletes all but `keep` backups of one group, and never `newest`. Those of other groups stay: an
/// empty group that was bootstrapped by mistake must not push out the backups of the lost one.
///
/// # Errors
/// When the directory cannot be read or written.
pub fn prune(dir: &Path, newest: &Path, cluster_id: &str, keep: u16) -> io::Result<Vec<String>> {
    let mut older = list(dir, Some(cluster_id))?;
    older.retain(|path| path.file_name() != newest.file_name());
    older.truncate((older.len() + 1).saturating_sub(keep.into()));
    older.iter().map(|old| fs::remove_file(old).map(|()| old.display().to_string())).collect()
}

/// The same before a backup is saved, which may need the room; the newest sound one stays.
///
/// # Errors
/// When the directory cannot be read or written.
pub fn prune_surplus(dir: &Path, cluster_id: &str, keep: u16) -> io::Result<Vec<String>> {
    let files = list(dir, Some(cluster_id))?;
    let newest = files.iter().rfind(|file| files.len() > keep.into() && is_sound(file));
    newest.map_or(Ok(Vec::new()), |newest| prune(dir, newest, cluster_id, keep))
}

/// Reads all of it.
pub(crate) fn is_sound(file: &Path) -> bool {
    file.is_file() && open_snapshot(file).is_ok()
}

/// Reads only its beginning. Opening a pipe would wait for a writer.
pub(crate) fn header(file: &Path) -> Option<SnapshotHeader> {
    Some(read_snapshot(file.is_file().then(|| fs::File::open(file))?.ok()?).ok()?.header)
}

/// Whether a name is that of a backup of this group, compressed or not.
pub(crate) fn is_of(name: &str, cluster_id: &str) -> bool {
    name.get(TIME_SHAPE.len()..).is_some_and(|rest| rest.starts_with(&ending(cluster_id)))
}

/// Those of one group, or all, compressed ones too; oldest first.
pub(crate) fn list(dir: &Path, cluster_id: Option<&str>) -> io::Result<Vec<PathBuf>> {
    let mut found = Vec::new();
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        let name = entry.file_name();
        let parts = name.to_str().and_then(|name| name.split_at_checked(TIME_SHAPE.len()));
        let (time, rest) = parts.unwrap_or_default();
        if time.replace(|char: char| char.is_ascii_digit(), "0") == TIME_SHAPE
            && cluster_id.is_none_or(|id| rest == ending(id))
        {
            found.push(entry.path());
        }
    }
    found.sort();
    Ok(found)
}

fn ending(cluster_id: &str) -> String {
    format!("-{}.snap", cluster_id.get(..GROUP_DIGITS).unwrap_or_default())
}
