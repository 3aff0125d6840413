//! The names of Milvus' keys, below its meta root. Folders end with a slash. Those that apply needs
//! are spelled once more in `state`, where they cannot change without a level.

pub const SESSIONS: &str = "session/";
/// The counter of server ids.
pub const SESSION_ID: &str = "session/id";
/// From 2.6.8 on: the newest version that has run, as text.
pub const VERSION: &str = "session/version";
pub const QUERY_COORDINATOR: &str = "session/querycoord";
pub const ROOT_COORDINATOR: &str = "root-coord/";
pub const DATABASES: &str = "root-coord/database/db-info/";
pub const COLLECTIONS: &str = "root-coord/database/collection-info/";
/// From before Milvus had databases.
pub const COLLECTIONS_WITHOUT_DATABASE: &str = "root-coord/collection/";
pub const PARTITIONS: &str = "root-coord/partitions/";
pub const FIELDS: &str = "root-coord/fields/";
pub const CREDENTIALS: &str = "root-coord/credential/";
pub const DATA_COORDINATOR: &str = "datacoord-meta/";
pub const SEGMENTS: &str = "datacoord-meta/s/";
pub const INSERT_LOGS: &str = "datacoord-meta/binlog/";
pub const DELETE_LOGS: &str = "datacoord-meta/deltalog/";
pub const STATISTICS_LOGS: &str = "datacoord-meta/statslog/";
pub const BM25_LOGS: &str = "datacoord-meta/bm25log/";
pub const COMPACTIONS: &str = "datacoord-meta/compaction-task/";
pub const INDEXES: &str = "field-index/";
pub const SEGMENT_INDEXES: &str = "segment-index/";
pub const CHECKPOINTS: &str = "datacoord-meta/channel-cp/";
pub const REMOVALS: &str = "datacoord-meta/channel-removal/";
pub const LOADS: &str = "querycoord-collection-loadinfo/";
pub const PARTITION_LOADS: &str = "querycoord-partition-loadinfo/";
pub const REPLICAS: &str = "querycoord-replica/";
pub const RESOURCE_GROUPS: &str = "queryCoord-ResourceGroup/";
pub const WATCHES: &str = "channelwatch/";
pub const PHYSICAL: &str = "streamingcoord-meta/pchannel/";
pub const BROADCASTS: &str = "streamingcoord-meta/broadcast-task/";
/// What streaming nodes recover from, by physical channel.
pub const LOGS: &str = "streamingnode-meta/wal/";

/// The whole key.
#[must_use]
pub fn key(meta_root: impl AsRef<[u8]>, path: &str) -> Vec<u8> {
    [meta_root.as_ref(), b"/", path.as_bytes()].concat()
}

/// The key of a session: `name` is a role, with `-ID` unless it is the active coordinator's.
#[must_use]
pub fn session(meta_root: &str, name: &str) -> String {
    format!("{meta_root}/{SESSIONS}{name}")
}

/// The folder of the settings that override milvus.yaml.
#[must_use]
pub fn settings(meta_root: &[u8]) -> Vec<u8> {
    [state::keys::milvus::root_path(meta_root), b"config/"].concat()
}
