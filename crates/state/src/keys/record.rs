//! Records of the key space: entries, changes, leases, and the numbers that name them.
//! Numbers are those of etcd's protocol: signed, and counted from there.

use alloc::sync::Arc;
use core::fmt;

use serde::{Deserialize, Serialize};

use super::value::Value;
use crate::epoch::Revision;
use crate::octets::Octets;

/// Counts writes to the key space, as etcd's revisions do.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct KeyRevision(pub i64);

impl KeyRevision {
    /// While nothing was written.
    pub const FIRST: Self = Self(1);

    /// That of the next write; stays at the end of its range.
    #[must_use]
    pub const fn next(self) -> Self {
        Self(self.0.saturating_add(1))
    }
}

impl fmt::Display for KeyRevision {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "k{}", self.0)
    }
}

/// A lease, by the number that its client knows; never 0.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct LeaseId(pub i64);

/// As `etcdctl` shows it.
impl fmt::Display for LeaseId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "lease {:016x}", self.0)
    }
}

/// One life of a lease: clients may choose a number that was in use before.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct LeaseRef {
    pub lease: LeaseId,
    /// Revision of the state that granted it.
    pub granted: Revision,
}

impl fmt::Display for LeaseRef {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.lease, self.granted)
    }
}

/// What a key holds.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    /// Opaque.
    pub value: Value,
    /// Write that made the key; anew after each delete.
    pub created: KeyRevision,
    /// Last write to it.
    pub modified: KeyRevision,
    /// Writes to it since it was made.
    pub version: i64,
    /// With which it ends.
    pub lease: Option<LeaseId>,
    /// Only the leader's own commands change it.
    pub held: bool,
}

/// Names a change: those of one write have one revision and are in order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ChangeId {
    /// Of the write.
    pub revision: KeyRevision,
    /// Place within it.
    pub order: u32,
}

/// What a write did to one key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Change {
    pub key: Octets,
    /// As it was; none: it is new.
    pub before: Option<Arc<Entry>>,
    /// As it is; none: it is gone.
    pub after: Option<Arc<Entry>>,
}

/// A lease: its keys end with it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lease {
    /// Revision of the state that granted it.
    pub granted: Revision,
    /// Seconds without a renewal after which it ends.
    pub ttl_s: u64,
    /// Milliseconds without a renewal that are accounted so far.
    pub silent_ms: u64,
}

impl Lease {
    /// Silence at which it ends, in milliseconds.
    #[must_use]
    pub const fn ttl_ms(&self) -> u64 {
        self.ttl_s.saturating_mul(1_000)
    }
}
