//! Why a command about the key space has no effect. For each there is a text of etcd that clients
//! match on; the service that answers them knows it.

use super::alarm::AlarmKind;
use super::record::{KeyRevision, LeaseId};
use crate::octets::Octets;
use crate::outcome::Rejection;

/// Why a command about the key space has no effect.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum KeysRejection {
    /// A key has at least one byte.
    #[error("a key is empty")]
    EmptyKey,
    /// A put that keeps value or lease needs a key that is there.
    #[error("the key is not there, so its value or lease cannot be kept")]
    KeyNotFound,
    /// More than a transaction may have.
    #[error("{count} operations in one transaction; {max} are allowed")]
    TooManyOperations { count: usize, max: usize },
    /// Two writes of one transaction would meet.
    #[error("a key is written twice in one transaction")]
    DuplicateKey,
    /// The parts of a transaction are not one tree.
    #[error("each part of the transaction must be named exactly once")]
    Parts,
    /// That far back nothing is kept.
    #[error("the history begins at {kept}")]
    Compacted {
        /// The first revision that is kept.
        kept: KeyRevision,
    },
    /// Nothing was written at that revision yet.
    #[error("the key space is at {present}")]
    FutureRevision {
        /// Where it is.
        present: KeyRevision,
    },
    /// It ended, or never was.
    #[error("{lease} is not there")]
    LeaseNotFound { lease: LeaseId },
    /// Its number is in use.
    #[error("{lease} is there already")]
    LeaseExists { lease: LeaseId },
    /// Longer than a lease may be silent.
    #[error("a lease of {ttl_s} s; {max_s} s are allowed")]
    TtlTooLarge { ttl_s: i64, max_s: u64 },
    /// More bytes than one write may have.
    #[error("{bytes} bytes in one write; {max} are allowed")]
    TooLarge { bytes: u64, max: u64 },
    /// The key space is full.
    #[error("the key space would have {bytes} bytes; {max} are allowed")]
    NoSpace {
        /// With the write.
        bytes: u64,
        max: u64,
    },
    /// Somebody else has what a key stands for.
    #[error("another process holds this place")]
    PlaceTaken,
    /// The coordinators hold the key.
    #[error("the coordinators hold this key")]
    Held,
    /// An operator has stopped such writes.
    #[error("the alarm {kind} is raised")]
    Alarm { kind: AlarmKind },
    /// Nothing else is written meanwhile.
    #[error(
        "keys are being imported: finish with `quorate etcd switch`, or see `quorate etcd status`"
    )]
    Importing,
    /// A step of an import is not taken.
    #[error(transparent)]
    Import(ImportRejection),
    /// An undo is not written.
    #[error(transparent)]
    Undo(UndoRejection),
    /// The changes of one delete would not fit into memory.
    #[error(
        "the members' memory has room to delete {fitting} of these keys at once: delete them in \
         parts, first those before {end}"
    )]
    DeleteTooLarge { fitting: usize, end: Octets },
}

/// Why an undo is not written.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum UndoRejection {
    /// Not all of its changes are staged.
    #[error("another undo has begun, or this one took too long: repeat the command")]
    Superseded,
    /// It would overwrite what its plan did not show.
    #[error("{key} has changed since the undo was planned: repeat the command")]
    Changed { key: Octets },
    /// No plan has such a change.
    #[error("this undo may not change {key}")]
    Protected { key: Octets },
    /// Milvus would write what it remembers over the result.
    #[error("Milvus {root} has sessions: to overwrite its keys, stop it and wait until they end")]
    MilvusRunning { root: Octets },
}

impl From<UndoRejection> for Rejection {
    fn from(rejection: UndoRejection) -> Self {
        KeysRejection::Undo(rejection).into()
    }
}

/// Why a step of an import is not taken.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ImportRejection {
    /// An import overwrites nothing.
    #[error(
        "the group has {keys} keys and {leases} leases, and an import overwrites nothing: use a \
         new group, or delete them"
    )]
    NotEmpty { keys: usize, leases: usize },
    /// Two sources are never mixed.
    #[error(
        "the group is importing from another source ({present:x}): name that one, or run \
         `quorate etcd import --abort`"
    )]
    OtherSource { present: u64 },
    /// Only the copier that began last goes on.
    #[error("another command has taken this import over or aborted it: see `quorate etcd status`")]
    Superseded,
    /// It does not follow from the one before.
    #[error("this step of the import is out of order: repeat the command")]
    OutOfOrder,
    /// No etcd has such a key.
    #[error("the key {key} of the source has impossible revisions: rewrite or delete it there")]
    Unsound { key: Octets },
    /// Clients may have written since.
    #[error(
        "the import is finished and clients may have written since, so it cannot be aborted: \
         `quorate etcd freeze` begins the way back"
    )]
    Opened,
}

impl From<ImportRejection> for Rejection {
    fn from(rejection: ImportRejection) -> Self {
        KeysRejection::Import(rejection).into()
    }
}

impl KeysRejection {
    /// The name of this reason for programs.
    #[must_use]
    pub const fn reason(&self) -> &'static str {
        match self {
            Self::EmptyKey => "KEY_EMPTY",
            Self::KeyNotFound => "KEY_NOT_FOUND",
            Self::TooManyOperations { .. } => "TOO_MANY_OPERATIONS",
            Self::DuplicateKey => "DUPLICATE_KEY",
            Self::Parts => "TRANSACTION_PARTS",
            Self::Compacted { .. } => "COMPACTED",
            Self::FutureRevision { .. } => "FUTURE_REVISION",
            Self::LeaseNotFound { .. } => "LEASE_NOT_FOUND",
            Self::LeaseExists { .. } => "LEASE_EXISTS",
            Self::TtlTooLarge { .. } => "LEASE_TTL",
            Self::TooLarge { .. } | Self::DeleteTooLarge { .. } => "WRITE_TOO_LARGE",
            Self::NoSpace { .. } => "KEYS_FULL",
            Self::PlaceTaken => "PLACE_TAKEN",
            Self::Held => "KEY_HELD",
            Self::Alarm { .. } => "ALARM",
            Self::Importing => "IMPORTING",
            Self::Import(ImportRejection::Superseded) => "IMPORT_SUPERSEDED",
            Self::Import(_) => "IMPORT_REFUSED",
            Self::Undo(_) => "UNDO_REFUSED",
        }
    }
}
