//! Why `standalone` does not start, its volume is not restored, or an etcd's data cannot be stored;
//! each with the next step.

use std::io;
use std::path::{Path, PathBuf};

use remedy::{Code, Command, Problem, command};

use crate::destination::volume::Nearby;

/// Nothing was served, and no data was changed.
#[derive(Debug, thiserror::Error)]
pub enum Refusal {
    #[error("{path}: {source}; check the mount, its free space and its owner, then try again")]
    Io { path: PathBuf, source: io::Error },
    #[error("{0} is in use by another Quorate: stop that one first")]
    InUse(PathBuf),
    #[error("--backup-dir {0} would be lost with the data directory: choose a place outside it")]
    BackupsInside(PathBuf),
    #[error("both {0} and {1} hold a member's data: move one of them away")]
    TwoMembers(PathBuf, PathBuf),
    #[error("{found}: {remedy}", found = .0, remedy = .0.remedy())]
    EtcdElsewhere(Nearby),
    #[error(
        "{0} is no data directory of an etcd: give the one that contains `member` as --data-dir"
    )]
    NoEtcd(PathBuf),
    #[error(
        "{own} has no data, but there are backups. If the right volume is mounted, stop Milvus, \
         run {restore}, and start again. To do without them, move them away"
    )]
    Lost { own: PathBuf, restore: String },
    #[error(
        "{own} is older than the last backup, so Milvus would delete newer files. Mount the right \
         volume; or stop Milvus, {restore}, and start again. If Milvus' files were rolled back \
         too, or the backups are of another Milvus, move them away"
    )]
    RolledBack { own: PathBuf, restore: String },
    #[error(
        "{etcd} was never taken over, but there are backups already. If Milvus \
         has been using this etcd, give an empty --backup-dir. If its files are an old copy, move \
         them away and run {restore}"
    )]
    EtcdAndBackups { etcd: PathBuf, restore: String },
    #[error(
        "{0} has etcd's data, which may be newer than this source. To take it over, start `quorate \
         standalone`; to restore in its place, move it out of the volume and repeat this command"
    )]
    EtcdInTheWay(PathBuf),
    #[error(
        "{own} has no data, and etcd's files beside it are stale: stop Milvus and run {}. To take \
         them over again, delete {note}; Milvus then deletes every file that is newer",
        command!("quorate backup restore SOURCE {}", [target])
    )]
    Stale { own: PathBuf, note: PathBuf, target: Command },
    #[error(
        "etcd has run on {etcd} since Quorate's data in {own} was made, or was never taken over, \
         so the two differ ({sign}). If etcd was started on its stale files, even with Milvus, \
         move {etcd} away. Only if it has all that Milvus wrote, as after a restore of our \
         snapshot, move away everything beside it and the backups instead. Milvus deletes files \
         that its keys do not reference: set dataCoord.enableGarbageCollection to false until you \
         are sure"
    )]
    Diverged { own: PathBuf, etcd: PathBuf, sign: String },
    #[error(
        "etcd had TLS (see {0}), and its keys would be served without. Give --tls-ca, --tls-cert \
         and --tls-key in place of --insecure, as in docs/security.md, or add --without-tls"
    )]
    LosesTls(String),
    #[error("cannot take over etcd's data: {0}")]
    Etcd(etcd_file::Error),
    #[error(
        "cannot take over etcd's data: {0}. To import it instead, start with a new folder as \
         --data-dir, and run `quorate etcd import`"
    )]
    EtcdDamaged(etcd_file::Error),
    #[error(
        "etcd's data is salvageable, but not whole: {0}. Keep etcd off these files, which it may \
         cut short. Unless another member or a snapshot has more, stop Milvus and add `--salvage`: \
         that takes over what can be read, with Milvus' garbage collection off"
    )]
    Salvageable(String),
    #[error(
        "cannot take over etcd's data: {0}. Correct that with etcd on a copy of its directory, or \
         leave it out with `--skip-unstorable`"
    )]
    Unstorable(String),
    #[error("what was written to {draft} cannot be read back ({why}): check the disk")]
    NotReadBack { draft: PathBuf, why: Box<dyn std::error::Error + Send + Sync> },
    #[error(
        "etcd's keys take {needed_mib} MiB, more than the quota of {quota_mib} MiB: add \
         `--take-over-quota {}MiB` if this machine has the memory for that, or delete keys with \
         etcd on a copy of its directory",
        .needed_mib + .needed_mib.div_ceil(2)
    )]
    Quota { needed_mib: u64, quota_mib: u64 },
    #[error("nothing was changed: {0}. Give Quorate more memory")]
    Shortage(state::keys::memory::Shortage),
    #[error("cannot take over etcd's data: {0}. Correct that with etcd on a copy of its directory")]
    Rejected(String),
    #[error(
        "{0} has data, and a restore overwrites nothing: start on it, or move it away first. \
         --replace-volume does that for you, unless it is the volume itself"
    )]
    HasData(PathBuf),
    #[error(
        "the group has grown, and member {other} still runs: start on the empty volume and \
         run {}, or stop the other members first",
        command!("quorate member replace {}", member)
    )]
    GroupRuns { member: u64, other: raft::Member },
}

impl Refusal {
    /// Whether data is damaged, as opposed to in the wrong place.
    #[must_use]
    pub const fn is_damage(&self) -> bool {
        matches!(self, Self::EtcdDamaged(_) | Self::Salvageable(_) | Self::NotReadBack { .. })
    }

    pub(crate) fn of_etcd(error: etcd_file::Error) -> Self {
        if error.is_damage() { Self::EtcdDamaged(error) } else { Self::Etcd(error) }
    }

    /// For a failure at this path.
    pub fn io(path: &Path) -> impl Fn(io::Error) -> Self {
        |source| Self::Io { path: path.to_owned(), source }
    }
}

impl From<Refusal> for Problem {
    fn from(refusal: Refusal) -> Self {
        let code = match &refusal {
            refusal if refusal.is_damage() => Code::Integrity,
            Refusal::BackupsInside(_) => Code::Usage,
            Refusal::Io { .. } => Code::Failed,
            Refusal::NoEtcd(_) => Code::NotFound,
            _ => Code::Conflict,
        };
        Self::new(code, refusal.to_string())
    }
}
