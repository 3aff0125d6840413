//! Why a file or directory of etcd is not taken, each with the next step.

use std::io;
use std::path::{Path, PathBuf};

/// A file or directory that is not taken.
#[derive(Debug, thiserror::Error)]
#[error("{}: {cause}", .path.display())]
pub struct Error {
    pub path: PathBuf,
    pub cause: Cause,
}

/// What is wrong with it.
#[derive(Debug, thiserror::Error)]
pub enum Cause {
    #[error("cannot be read: {0}; {step}", step = next_step(.0))]
    Io(#[from] io::Error),
    #[error("is {0}, not an etcd snapshot: give a file made by `etcdctl snapshot save`")]
    Foreign(&'static str),
    #[error("is compressed: unpack it with `{0}` into a file, and give that")]
    Compressed(&'static str),
    #[error("is a backup of Quorate, not of etcd: use `quorate backup restore`")]
    OfQuorate,
    #[error(
        "has no checksum at its end: it is cut short, or is the `db` of a data directory, which \
         may lack the last writes. Use `etcdctl snapshot save`, or accept it with --skip-hash-check"
    )]
    NoHash,
    #[error("is cut short, {has} of at least {needs} bytes: copy it again, or use another backup")]
    Cut { has: u64, needs: u64 },
    #[error("is damaged ({0}): copy it again, or use another backup")]
    Damaged(String),
    #[error("is locked by a running etcd: stop etcd first, or the Milvus that embeds it")]
    InUse,
    #[error(
        "is unreadable: {0}. Keep these files as they are, and use another copy of them or a \
         snapshot of this etcd"
    )]
    Unreadable(String),
    #[error(
        "has the format of etcd {0}, and only those of 3.4 to 3.7 are known: use a newer Quorate, \
         or copy the keys from the running etcd with `quorate etcd import --from`"
    )]
    UnknownFormat(String),
}

impl Error {
    /// Whether it is what it should be, but its content cannot be read.
    #[must_use]
    pub fn is_damage(&self) -> bool {
        use Cause::{Cut, Damaged, UnknownFormat, Unreadable};
        matches!(self.cause, Cut { .. } | Damaged(_) | Unreadable(_) | UnknownFormat(_))
    }

    pub(crate) fn io(path: &Path) -> impl Fn(io::Error) -> Self {
        |error| Cause::Io(error).at(path)
    }
}

impl Cause {
    pub(crate) fn at(self, path: &Path) -> Error {
        Error { path: path.to_owned(), cause: self }
    }
}

pub(crate) fn damaged(what: impl Into<String>) -> Cause {
    Cause::Damaged(what.into())
}

fn next_step(error: &io::Error) -> &'static str {
    match rustix::io::Errno::from_io_error(error) {
        Some(rustix::io::Errno::IO) => "copy the files off this disk with ddrescue, and use those",
        _ => "check the path and its permissions",
    }
}
