//! What etcd keeps in the buckets of its database.

use bytes::Bytes;
use prost::Message;

/// In the bucket `meta`: the last entry of the log that the database holds, big endian.
pub(crate) const CONSISTENT_INDEX: &[u8] = b"consistent_index";
/// There too, each a [`place`].
pub(crate) const COMPACTIONS: [&[u8]; 2] = [b"finishedCompactRev", b"scheduledCompactRev"];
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
pub(crate) fn place(revision: i64, within: u64) -> Vec<u8> {
    [&revision.to_be_bytes()[..], b"_", &within.to_be_bytes()].concat()
}

/// The revision of a [`place`], and whether it is marked as a delete.
pub(crate) fn revision_of(place: &[u8]) -> Option<(i64, bool)> {
    let (revision, rest) = place.split_first_chunk()?;
    let (revision, mark) = (i64::from_be_bytes(*revision), rest.strip_prefix(b"_")?.get(8..)?);
    let is_valid = matches!(mark, b"" | b"t") && (0..REVISION_MAX).contains(&revision);
    is_valid.then_some((revision, mark == b"t"))
}
