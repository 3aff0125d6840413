//! What etcd keeps in the buckets of its database.

use bytes::Bytes;
use prost::Message;

/// In the bucket `meta`: the last entry of the log that the database holds, big endian.
pub(crate) const CONSISTENT_INDEX: &[u8] = b"consistent_index";
/// There too, each a [`Place`].
pub(crate) const FINISHED_COMPACTION: &[u8] = b"finishedCompactRev";
pub(crate) const SCHEDULED_COMPACTION: &[u8] = b"scheduledCompactRev";
/// In the bucket `auth`: one byte, and a big endian number.
pub(crate) const AUTH_ENABLED: &[u8] = b"authEnabled";
pub(crate) const AUTH_REVISION: &[u8] = b"authRevision";

/// Kinds of alarms.
pub(crate) const NOSPACE: i32 = 1;
pub(crate) const CORRUPT: i32 = 2;

pub(crate) const TTL_MAX_S: i64 = 9_000_000_000;
/// Decades of entries at the highest rate.
pub(crate) const INDEX_MAX: u64 = 1 << 46;
/// Leaves room to count on, far above what an etcd can reach.
pub(crate) const REVISION_MAX: i64 = 1 << 62;

/// A key with the revisions at which it was created and modified; lease 0 is none.
#[derive(Clone, PartialEq, Message)]
pub struct Key {
    #[prost(bytes = "bytes", tag = "1")]
    pub key: Bytes,
    #[prost(int64, tag = "2")]
    pub created: i64,
    #[prost(int64, tag = "3")]
    pub modified: i64,
    #[prost(int64, tag = "4")]
    pub version: i64,
    #[prost(bytes = "bytes", tag = "5")]
    pub value: Bytes,
    #[prost(int64, tag = "6")]
    pub lease: i64,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct Lease {
    #[prost(int64, tag = "1")]
    pub(crate) id: i64,
    #[prost(int64, tag = "2")]
    pub(crate) ttl_s: i64,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct Alarm {
    #[prost(uint64, tag = "1")]
    pub(crate) member: u64,
    #[prost(int32, tag = "2")]
    pub(crate) kind: i32,
}

/// The name of a change in the bucket `key`: its revision, and its number within that.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Place {
    pub(crate) revision: i64,
    pub(crate) within: u64,
}

impl Place {
    pub(crate) fn first_of(revision: i64) -> Self {
        Self { revision, within: 0 }
    }

    /// Also whether it is marked as a delete.
    pub(crate) fn parse(bytes: &[u8]) -> Option<(Self, bool)> {
        let (revision, rest) = bytes.split_first_chunk()?;
        let (within, mark) = rest.strip_prefix(b"_")?.split_first_chunk()?;
        let (revision, within) = (i64::from_be_bytes(*revision), u64::from_be_bytes(*within));
        let is_valid = matches!(mark, b"" | b"t") && (0..REVISION_MAX).contains(&revision);
        is_valid.then_some((Self { revision, within }, mark == b"t"))
    }

    pub(crate) fn to_bytes(self) -> Vec<u8> {
        [&self.revision.to_be_bytes()[..], b"_", &self.within.to_be_bytes()].concat()
    }

    pub(crate) fn follows(self, before: Self) -> bool {
        match self.within {
            0 => self.revision == before.revision + 1,
            within => before == Self { within: within - 1, ..self },
        }
    }
}
