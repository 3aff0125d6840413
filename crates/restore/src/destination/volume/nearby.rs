//! An etcd's data close to `--data-dir`, but not in it: the embedded one lies below Milvus' volume,
//! and so do those of some images. A group without keys beside it was probably a mistake.

use std::collections::VecDeque;
use std::fs;
use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use super::etcd_files::{MEMBER, member_in};

/// Bitnami's is `etcd/data` below its mount.
const DEPTH_MAX: u8 = 2;
/// Of one folder, and of all together: the volume may have Milvus' files too.
const ENTRIES_MAX: usize = 1_000;

/// A folder that was probably meant.
#[derive(Debug, Clone, thiserror::Error)]
pub enum Nearby {
    #[error("there is an etcd's data in {0}")]
    Etcd(PathBuf),
    #[error("{path} belongs to user {owner} and cannot be read, so it may hold an etcd's data")]
    Closed { path: PathBuf, owner: u32 },
}

impl Nearby {
    pub(super) fn find(root: &Path) -> Option<Self> {
        if let Some(member) = member_around(root) {
            return Some(Self::Etcd(member.parent()?.to_owned()));
        }
        let (mut waiting, mut closed) = (VecDeque::from([(root.to_owned(), 0)]), None);
        for _ in 0..ENTRIES_MAX {
            let Some((dir, depth)) = waiting.pop_front() else { break };
            if depth > 0 && is_member(&member_in(&dir)) {
                return Some(Self::Etcd(dir));
            }
            if let Some(path) = [dir.clone(), dir.join(MEMBER)].into_iter().find(|it| is_closed(it))
            {
                let owner = path.metadata().map_or(0, |it| it.uid());
                closed = closed.or(Some(Self::Closed { path, owner }));
            } else if depth < DEPTH_MAX {
                waiting.extend(folders(&dir).into_iter().map(|it| (it, depth + 1)));
            }
        }
        closed
    }

    /// What to do about it.
    #[must_use]
    pub const fn remedy(&self) -> &'static str {
        match self {
            Self::Etcd(_) => "give that as --data-dir, or move it away",
            Self::Closed { .. } => {
                "run as that user, or give a new folder as --data-dir to begin without keys"
            }
        }
    }
}

/// The folder `member`, under whatever name, if `dir` is that or one of its two folders.
pub(super) fn member_around(dir: &Path) -> Option<PathBuf> {
    let dir = dir.canonicalize().ok()?;
    let levels = if dir.ends_with("snap") || dir.ends_with("wal") { 2 } else { 1 };
    dir.ancestors().take(levels).find(|it| is_member(it)).map(Path::to_owned)
}

/// Its database or its log may be lost.
fn is_member(dir: &Path) -> bool {
    etcd_file::Directory::database(dir).exists() || has_log(&dir.join("wal"))
}

pub(super) fn has_log(dir: &Path) -> bool {
    entries(dir).any(|file| file.extension().is_some_and(|it| it == "wal"))
}

fn is_closed(dir: &Path) -> bool {
    dir.join(MEMBER).try_exists().is_err_and(|it| it.kind() == ErrorKind::PermissionDenied)
}

/// Without ours, and those that file systems keep for themselves, such as `.snapshot`.
fn folders(dir: &Path) -> Vec<PathBuf> {
    let counts = |path: &PathBuf| {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        let is_hidden = name.starts_with(['.', '#', '@']) && !is_member(&path.join(MEMBER));
        !(is_hidden || name == "lost+found" || name.starts_with("quorate")) && path.is_dir()
    };
    let mut found = Vec::from_iter(entries(dir).filter(counts));
    found.sort();
    found
}

fn entries(dir: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    fs::read_dir(dir).into_iter().flatten().take(ENTRIES_MAX).flatten().map(|it| it.path())
}
