//! A directory of backups, named by time and group. Used by `backup save --dir` and `standalone`.

use std::path::{Path, PathBuf};
use std::{fs, io};

use coordinator::clock::wall_ms;
use jiff::Timestamp;
use raft::offline::open_snapshot;
use state::calendar::SKEW_MS;

use crate::known::GROUP_DIGITS;

/// How a name begins, with 0 for each digit.
const TIME_SHAPE: &str = "quorate-00000000T000000.000Z";

/// For a backup of this group that is made now.
#[must_use]
pub fn new_name(cluster_id: &str) -> String {
    let now = wall_ms().try_into().ok().and_then(|ms| Timestamp::from_millisecond(ms).ok());
    let time = format!("{:.3}", now.unwrap_or_default()).replace(['-', ':'], "");
    format!("quorate-{time}{}", ending(cluster_id))
}

/// Deletes all but `keep` backups of one group, and never `newest`. Those of other groups stay: an
/// empty group that was bootstrapped by mistake must not push out the backups of the lost one.
///
/// # Errors
/// When the directory cannot be read or written.
pub fn prune(dir: &Path, newest: &Path, cluster_id: &str, keep: u16) -> io::Result<Vec<String>> {
    let mut older = by_age(dir, cluster_id)?;
    older.retain(|path| path.file_name() != newest.file_name());
    older.truncate((older.len() + 1).saturating_sub(keep.into()));
    older.iter().map(|old| fs::remove_file(old).map(|()| old.display().to_string())).collect()
}

/// The same before a backup is saved, which may need the room; the newest sound one stays.
///
/// # Errors
/// When the directory cannot be read or written.
pub fn prune_surplus(dir: &Path, cluster_id: &str, keep: u16) -> io::Result<Vec<String>> {
    let files = by_age(dir, cluster_id)?;
    let newest = files.iter().rfind(|file| files.len() > keep.into() && is_sound(file));
    newest.map_or(Ok(Vec::new()), |newest| prune(dir, newest, cluster_id, keep))
}

/// Oldest first. One that is dated in the future was saved before the clock was set back.
fn by_age(dir: &Path, cluster_id: &str) -> io::Result<Vec<PathBuf>> {
    let (mut files, now_ms) = (list(dir, Some(cluster_id))?, wall_ms());
    files.sort_by_key(|file| parts(file).0 <= now_ms.saturating_add(SKEW_MS));
    Ok(files)
}

/// Reads all of it.
fn is_sound(file: &Path) -> bool {
    file.is_file() && open_snapshot(file).is_ok()
}

/// The time in the name of a listed file, and the first digits of its group.
pub(crate) fn parts(file: &Path) -> (u64, String) {
    let name = file.file_name().and_then(|name| name.to_str()).unwrap_or_default();
    let (time, rest) = name.split_at_checked(TIME_SHAPE.len()).unwrap_or_default();
    let time = time.trim_start_matches("quorate-").parse::<Timestamp>().unwrap_or_default();
    let group = rest.strip_prefix('-').and_then(|it| it.split_once(".snap")).unwrap_or_default().0;
    (time.as_millisecond().try_into().unwrap_or(0), group.to_owned())
}

/// Those of one group, or all, compressed ones too; oldest first.
///
/// # Errors
/// When the directory cannot be read.
pub fn list(dir: &Path, cluster_id: Option<&str>) -> io::Result<Vec<PathBuf>> {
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_gives_its_time_and_group_back() {
        let (before, name) = (wall_ms(), new_name("0123456789abcdef"));
        let (written_ms, group) = parts(Path::new(&format!("backups/{name}.gz")));
        assert!((before..=wall_ms()).contains(&written_ms) && group == "01234567");
    }
}
