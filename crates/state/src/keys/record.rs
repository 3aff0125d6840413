//! Records of the key space: entries, changes, leases, and the numbers that name them.
//! Numbers are those of etcd's protocol: signed, and counted from there.

use alloc::boxed::Box;
use alloc::sync::Arc;
use core::fmt;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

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
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    /// Opaque.
    pub value: Value,
    /// Write that made the key; anew after each delete.
    pub created: KeyRevision,
    /// Last write to it.
    pub modified: KeyRevision,
    /// Writes to it since it was made.
    pub version: i64,
    pub owner: Owner,
}

impl Entry {
    /// With which it ends.
    #[must_use]
    pub fn lease(&self) -> Option<LeaseId> {
        self.owner.fields().0
    }

    /// Whether only the leader's own commands change it.
    #[must_use]
    pub fn is_held(&self) -> bool {
        self.owner.fields().1
    }
}

/// Dumps of a state show the fields as they are stored.
impl fmt::Debug for Entry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Entry")
            .field("value", &self.value)
            .field("created", &self.created)
            .field("modified", &self.modified)
            .field("version", &self.version)
            .field("lease", &self.lease())
            .field("held", &self.is_held())
            .finish()
    }
}

/// [`Entry::lease`] and [`Entry::is_held`]. Few keys have either, and with these out of line an
/// entry fits into one cache line.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Owner(Option<Box<(Option<LeaseId>, bool)>>);

impl Owner {
    /// Allocates only for a key that has a lease or is held.
    #[must_use]
    pub fn new(lease: Option<LeaseId>, is_held: bool) -> Self {
        Self((lease.is_some() || is_held).then(|| Box::new((lease, is_held))))
    }

    fn fields(&self) -> (Option<LeaseId>, bool) {
        self.0.as_deref().copied().unwrap_or_default()
    }
}

impl Serialize for Owner {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.fields().serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Owner {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Deserialize::deserialize(deserializer).map(|(lease, is_held)| Self::new(lease, is_held))
    }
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

/// What a member knows of the renewals of a lease. They are not logged, so no state has this.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Hearing {
    /// Since the last one, or else since the lease is measured; none: the member was not told.
    pub silent_ms: Option<u64>,
    /// If no renewal is remembered: for how long the member has been running.
    pub unheard_ms: Option<u64>,
    /// The longest recent time between two of them, and how long ago it ended.
    pub gap_ms: u64,
    pub gap_ended_ago_ms: u64,
}
