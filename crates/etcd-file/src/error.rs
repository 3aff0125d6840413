//! Why a file or directory of etcd is not taken, each with the next step.

use std::io;
use std::path::{Path, PathBuf};

const FROM_RUNNING: &str = "start etcd again and move with `quorate etcd import --from`";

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
    #[error("cannot be read: {0}; check the path and its permissions")]
    Io(#[from] io::Error),
    #[error("is {0}, not an etcd snapshot: give a file made by `etcdctl snapshot save`")]
    Foreign(&'static str),
    #[error("is compressed: unpack it with `{0}` into a file, and give that")]
    Compressed(&'static str),
    #[error("is a backup of Quorate, not of etcd: use `quorate snapshot restore`")]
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
        "etcd's write-ahead log is missing, so the last writes may be too: put its files here; \
         they are elsewhere if etcd ran with --wal-dir"
    )]
    NoLog,
    #[error(
        "etcd's write-ahead log is damaged ({0}), so acknowledged writes may be missing: with \
         Milvus stopped, start etcd once so that it repairs the log, and stop it"
    )]
    LogDamaged(String),
    #[error(
        "entry {0} of etcd's log is not in its database, and only etcd can apply it: with Milvus \
         stopped, start etcd once, run `etcdctl put x x` and `etcdctl del x`, and stop it"
    )]
    NotReplayed(u64),
    #[error("is one of {0} members of an etcd cluster, and others may have more: {FROM_RUNNING}")]
    OneOfSeveral(usize),
    #[error(
        "this etcd requires a login, and its keys would become open to everybody: {FROM_RUNNING}, \
         or start it, run `etcdctl auth disable` and stop it"
    )]
    Login,
    #[error(
        "this etcd has the alarm CORRUPT: it is damaged, or `quorate etcd switch` has moved its \
         keys elsewhere. If they are sound and current, start it, run `etcdctl alarm disarm` and \
         stop it"
    )]
    Frozen,
}

impl Error {
    /// Whether it is what it should be, but not whole.
    #[must_use]
    pub fn is_damage(&self) -> bool {
        use Cause::{Cut, Damaged, LogDamaged, NoLog};
        matches!(self.cause, Cut { .. } | Damaged(_) | NoLog | LogDamaged(_))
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
