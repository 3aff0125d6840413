//! The fields of Milvus' values that say which files it has.

use prost::Message;

/// Milvus' `SegmentState`.
pub(crate) const NOT_EXIST: u64 = 1;
pub(crate) const FLUSHED: u64 = 4;
pub(crate) const DROPPED: u64 = 6;
/// Its `SegmentLevel` for one that has only deletes.
pub(crate) const ONLY_DELETES: u64 = 1;
/// Its `IndexState`.
pub(crate) const FINISHED: u64 = 3;
/// Below them, a timestamp or an id has a counter; above, milliseconds.
pub(crate) const LOGICAL_BITS: u32 = 18;

#[derive(Message)]
pub(crate) struct Name {
    #[prost(bytes = "vec", tag = "1")]
    pub(crate) name: Vec<u8>,
}

#[derive(Message)]
pub(crate) struct Collection {
    #[prost(message, optional, tag = "2")]
    pub(crate) schema: Option<Name>,
}

#[derive(Message)]
pub(crate) struct Database {
    #[prost(bytes = "vec", tag = "2")]
    pub(crate) name: Vec<u8>,
}

#[derive(Message)]
pub(crate) struct SegmentInfo {
    #[prost(uint64, tag = "5")]
    pub(crate) rows: u64,
    #[prost(uint64, tag = "6")]
    pub(crate) state: u64,
    /// Like the next two, only in segments that Milvus 2.1 or earlier has written.
    #[prost(message, repeated, tag = "11")]
    pub(crate) inserts: Vec<FieldLogs>,
    #[prost(message, repeated, tag = "12")]
    pub(crate) statistics: Vec<FieldLogs>,
    #[prost(message, repeated, tag = "13")]
    pub(crate) deletes: Vec<FieldLogs>,
    #[prost(uint64, tag = "20")]
    pub(crate) level: u64,
    #[prost(int64, tag = "21")]
    pub(crate) storage_version: i64,
    #[prost(message, repeated, tag = "26")]
    pub(crate) text_indexes: Vec<FieldIndexEntry>,
    #[prost(message, repeated, tag = "27")]
    pub(crate) bm25: Vec<FieldLogs>,
    #[prost(message, repeated, tag = "29")]
    pub(crate) json_indexes: Vec<FieldIndexEntry>,
    #[prost(bytes = "vec", tag = "32")]
    pub(crate) manifest: Vec<u8>,
}

#[derive(Message)]
pub(crate) struct FieldLogs {
    #[prost(int64, tag = "1")]
    pub(crate) field: i64,
    #[prost(message, repeated, tag = "2")]
    pub(crate) logs: Vec<Log>,
}

#[derive(Message)]
pub(crate) struct Log {
    /// With Milvus' root. Empty from 2.2 on, where `id` stands for it.
    #[prost(string, tag = "4")]
    pub(crate) path: String,
    #[prost(uint64, tag = "5")]
    pub(crate) bytes: u64,
    #[prost(int64, tag = "6")]
    pub(crate) id: i64,
    /// From 2.4 on.
    #[prost(uint64, tag = "7")]
    pub(crate) memory_bytes: u64,
}

/// Of a map by field.
#[derive(Message)]
pub(crate) struct FieldIndexEntry {
    #[prost(message, optional, tag = "2")]
    pub(crate) index: Option<FieldIndex>,
}

#[derive(Message)]
pub(crate) struct FieldIndex {
    #[prost(int64, tag = "1")]
    pub(crate) field: i64,
    #[prost(int64, tag = "2")]
    pub(crate) version: i64,
    #[prost(string, repeated, tag = "3")]
    pub(crate) files: Vec<String>,
    #[prost(int64, tag = "6")]
    pub(crate) build: i64,
    /// Of a JSON index. A text index has another number here.
    #[prost(int64, tag = "7")]
    pub(crate) format: i64,
}

#[derive(Message)]
pub(crate) struct Index {
    #[prost(bool, tag = "2")]
    pub(crate) is_deleted: bool,
}

#[derive(Message)]
pub(crate) struct SegmentIndex {
    #[prost(int64, tag = "5")]
    pub(crate) index: i64,
    #[prost(int64, tag = "8")]
    pub(crate) version: i64,
    #[prost(uint64, tag = "9")]
    pub(crate) state: u64,
    #[prost(string, repeated, tag = "11")]
    pub(crate) files: Vec<String>,
    #[prost(bool, tag = "12")]
    pub(crate) is_deleted: bool,
}

#[derive(Message)]
pub(crate) struct Compaction {
    #[prost(int64, repeated, tag = "16")]
    pub(crate) results: Vec<i64>,
    /// From which its results get their ids.
    #[prost(message, optional, tag = "28")]
    pub(crate) reserved: Option<Ids>,
}

#[derive(Message)]
pub(crate) struct Ids {
    #[prost(int64, tag = "1")]
    pub(crate) begin: i64,
    #[prost(int64, tag = "2")]
    pub(crate) end: i64,
}

#[derive(Message)]
pub(crate) struct WoodpeckerLog {
    #[prost(uint64, tag = "1")]
    pub(crate) id: u64,
    #[prost(int64, tag = "8")]
    pub(crate) truncated_segment: i64,
}

#[derive(Message)]
pub(crate) struct WoodpeckerSegment {
    /// 2: completed, 3: compacted, 4: truncated.
    #[prost(uint64, tag = "4")]
    pub(crate) state: u64,
    #[prost(int64, tag = "6")]
    pub(crate) last_entry: i64,
}
