//! The messages in etcd's write-ahead log and Raft snapshots, with the fields that are read here.

use bytes::Bytes;
use prost::Message;

/// The checksum covers the data of all records so far.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Record {
    #[prost(int64, tag = "1")]
    pub(crate) kind: i64,
    #[prost(uint32, tag = "2")]
    pub(crate) crc: u32,
    #[prost(bytes = "bytes", tag = "3")]
    pub(crate) data: Bytes,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct Identity {
    #[prost(uint64, tag = "1")]
    pub(crate) member: u64,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct HardState {
    #[prost(uint64, tag = "3")]
    pub(crate) commit: u64,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct Entry {
    #[prost(int32, tag = "1")]
    pub(crate) kind: i32,
    #[prost(uint64, tag = "3")]
    pub(crate) index: u64,
    #[prost(bytes = "bytes", tag = "4")]
    pub(crate) data: Bytes,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct MemberChange {
    #[prost(int32, tag = "2")]
    pub(crate) kind: i32,
    #[prost(uint64, tag = "3")]
    pub(crate) member: u64,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct SnapFile {
    #[prost(uint32, tag = "1")]
    pub(crate) crc: u32,
    #[prost(bytes = "bytes", tag = "2")]
    pub(crate) data: Bytes,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct Snap {
    #[prost(message, optional, tag = "2")]
    pub(crate) meta: Option<SnapMeta>,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct SnapMeta {
    #[prost(message, optional, tag = "1")]
    pub(crate) members: Option<Members>,
    #[prost(uint64, tag = "2")]
    pub(crate) index: u64,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct Members {
    #[prost(uint64, repeated, tag = "1")]
    pub(crate) voters: Vec<u64>,
    #[prost(uint64, repeated, tag = "2")]
    pub(crate) learners: Vec<u64>,
}

/// Requests to the v2 store have this field, in both of their encodings.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct OldRequest {
    #[prost(bytes = "bytes", optional, tag = "2")]
    pub(crate) mark: Option<Bytes>,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct Request {
    #[prost(message, optional, tag = "4")]
    pub(crate) put: Option<Put>,
    #[prost(message, optional, tag = "5")]
    pub(crate) delete: Option<Delete>,
    #[prost(message, optional, tag = "6")]
    pub(crate) txn: Option<Txn>,
    #[prost(message, optional, tag = "7")]
    pub(crate) compact: Option<Number>,
    #[prost(message, optional, tag = "8")]
    pub(crate) grant: Option<Grant>,
    #[prost(message, optional, tag = "9")]
    pub(crate) revoke: Option<Number>,
    #[prost(message, optional, tag = "10")]
    pub(crate) alarm: Option<SetAlarm>,
    #[prost(bytes = "bytes", optional, tag = "1000")]
    pub(crate) enable_login: Option<Bytes>,
    #[prost(bytes = "bytes", optional, tag = "1011")]
    pub(crate) disable_login: Option<Bytes>,
}

/// A revision or a lease.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Number {
    #[prost(int64, tag = "1")]
    pub(crate) number: i64,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct Put {
    #[prost(bytes = "bytes", tag = "1")]
    pub(crate) key: Bytes,
    #[prost(bytes = "bytes", tag = "2")]
    pub(crate) value: Bytes,
    #[prost(int64, tag = "3")]
    pub(crate) lease: i64,
    #[prost(bool, tag = "5")]
    pub(crate) keeps_value: bool,
    #[prost(bool, tag = "6")]
    pub(crate) keeps_lease: bool,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct Delete {
    #[prost(bytes = "bytes", tag = "1")]
    pub(crate) key: Bytes,
    #[prost(bytes = "bytes", tag = "2")]
    pub(crate) end: Bytes,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct Get {
    #[prost(int64, tag = "4")]
    pub(crate) revision: i64,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct Txn {
    #[prost(message, repeated, tag = "1")]
    pub(crate) compares: Vec<Compare>,
    #[prost(message, repeated, tag = "2")]
    pub(crate) success: Vec<Step>,
    #[prost(message, repeated, tag = "3")]
    pub(crate) failure: Vec<Step>,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct Step {
    #[prost(message, optional, tag = "1")]
    pub(crate) get: Option<Get>,
    #[prost(message, optional, tag = "2")]
    pub(crate) put: Option<Put>,
    #[prost(message, optional, tag = "3")]
    pub(crate) delete: Option<Delete>,
    #[prost(message, optional, tag = "4")]
    pub(crate) txn: Option<Txn>,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct Compare {
    #[prost(int32, tag = "1")]
    pub(crate) result: i32,
    #[prost(int32, tag = "2")]
    pub(crate) target: i32,
    #[prost(bytes = "bytes", tag = "3")]
    pub(crate) key: Bytes,
    #[prost(int64, tag = "4")]
    pub(crate) version: i64,
    #[prost(int64, tag = "5")]
    pub(crate) created: i64,
    #[prost(int64, tag = "6")]
    pub(crate) modified: i64,
    #[prost(bytes = "bytes", tag = "7")]
    pub(crate) value: Bytes,
    #[prost(int64, tag = "8")]
    pub(crate) lease: i64,
    #[prost(bytes = "bytes", tag = "64")]
    pub(crate) end: Bytes,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct Grant {
    #[prost(int64, tag = "1")]
    pub(crate) ttl_s: i64,
    #[prost(int64, tag = "2")]
    pub(crate) id: i64,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct SetAlarm {
    #[prost(int32, tag = "1")]
    pub(crate) action: i32,
    #[prost(uint64, tag = "2")]
    pub(crate) member: u64,
    #[prost(int32, tag = "3")]
    pub(crate) kind: i32,
}
