//! The fields that are shown of each kind of value, with Milvus' numbers for them. This is the
//! list of what is harmless: names, paths and numbers. Free text is left out, such as properties,
//! descriptions and errors, since it can hold the keys of a bucket or a password.

use super::Form::{
    self, Count, Flag, Hybrid, Id, Millis, Named, Nanos, Operation, Pair, Seconds, Sum, Text,
};
use crate::names;

/// Its name, the field numbers that lead to it, and how to read it.
pub(super) type Field = (&'static str, &'static [u32], Form);

/// Folder below the meta root, kind, fields. The first that fits counts.
pub(super) const KINDS: &[(&str, &str, &[Field])] = &[
    (names::DATABASES, "database", DATABASE),
    (names::COLLECTIONS, "collection", COLLECTION),
    (names::COLLECTIONS_WITHOUT_DATABASE, "collection", COLLECTION),
    ("root-coord/database/aliases/", "alias", ALIAS),
    ("root-coord/aliases/", "alias", ALIAS),
    (names::PARTITIONS, "partition", PARTITION),
    (names::FIELDS, "field", FIELD),
    (names::SEGMENTS, "segment", SEGMENT),
    (names::INSERT_LOGS, "insert logs", LOGS),
    (names::DELETE_LOGS, "delete logs", LOGS),
    (names::STATISTICS_LOGS, "statistics logs", LOGS),
    (names::BM25_LOGS, "BM25 logs", LOGS),
    (names::CHECKPOINTS, "checkpoint", CHECKPOINT),
    (names::COMPACTIONS, "compaction", COMPACTION),
    (names::WATCHES, "channel assignment", WATCH),
    (names::PHYSICAL, "physical channel", PHYSICAL_CHANNEL),
    (names::BROADCASTS, "broadcast", BROADCAST),
    ("streamingnode-meta/wal/*/consume-checkpoint", "log checkpoint", LOG_CHECKPOINT),
    ("streamingnode-meta/wal/*/segment-assign/", "segment assignment", SEGMENT_ASSIGNMENT),
    ("streamingnode-meta/wal/*/vchannel/*/schema/", "channel schema", CHANNEL_SCHEMA),
    ("streamingnode-meta/wal/*/vchannel/", "channel", CHANNEL),
    ("woodpecker/logs/*/segments/", "Woodpecker segment", WOODPECKER_SEGMENT),
    ("woodpecker/logs/", "Woodpecker log", WOODPECKER_LOG),
    (names::LOADS, "collection load", COLLECTION_LOAD),
    (names::PARTITION_LOADS, "partition load", PARTITION_LOAD),
    (names::REPLICAS, "replica", REPLICA),
    (names::RESOURCE_GROUPS, "resource group", RESOURCE_GROUP),
    (names::INDEXES, "index", INDEX),
    (names::SEGMENT_INDEXES, "segment index", SEGMENT_INDEX),
];

pub(super) const OPERATIONS: &str = "5 CreateCollection DropCollection CreatePartition \
    DropPartition ManualFlush CreateSegment Import SchemaChange AlterCollection AlterLoadConfig \
    DropLoadConfig CreateDatabase AlterDatabase DropDatabase AlterAlias DropAlias RestoreRBAC \
    AlterUser DropUser AlterRole DropRole AlterUserRole DropUserRole AlterPrivilege DropPrivilege \
    AlterPrivilegeGroup DropPrivilegeGroup AlterResourceGroup DropResourceGroup CreateIndex \
    AlterIndex DropIndex FlushAll TruncateCollection RestoreSnapshot CreateSnapshot DropSnapshot \
    BatchUpdateManifest RefreshExternalCollection DropSnapshotsByCollection CommitImport \
    RollbackImport 700 AlterWAL 800 AlterReplicateConfig";
/// Of fields and indexes. Others can hold anything, such as the address of a tokenizer.
pub(super) const PARAMETERS: &str = "dim max_length max_capacity index_type metric_type M \
    efConstruction nlist m nbits drop_ratio_build";
const TYPES: &str = "None Bool Int8 Int16 Int32 Int64 10 Float Double 20 String VarChar Array \
    JSON Geometry Text Timestamptz Mol 100 BinaryVector FloatVector Float16Vector BFloat16Vector \
    SparseFloatVector Int8Vector ArrayOfVector 200 ArrayOfStruct Struct";
const COMPACTION_STATES: &str = "Unknown Executing Pipelining Completed Failed Timeout Analyzing \
    Indexing Cleaned MetaSaved Statistic";
const LIFE: Form = Named("Created Creating Dropping Dropped");
const LOAD: Form = Named("Invalid Loading Loaded");

const DATABASE: &[Field] = &[
    ("name", &[2], Text),
    ("state", &[4], Named("Unknown Created Creating Dropping Dropped")),
    ("id", &[3], Id),
];
const COLLECTION: &[Field] = &[
    ("name", &[2, 1], Text),
    ("state", &[13], LIFE),
    ("shards", &[10], Sum),
    ("id", &[1], Id),
    ("database", &[15], Id),
    ("consistency", &[12], Named("Strong Session Bounded Eventually Customized")),
    ("channels", &[7], Text),
    ("created", &[3], Hybrid),
];
const PARTITION: &[Field] = &[
    ("name", &[2], Text),
    ("state", &[5], LIFE),
    ("id", &[1], Id),
    ("collection", &[4], Id),
    ("created", &[3], Hybrid),
];
const FIELD: &[Field] = &[
    ("name", &[2], Text),
    ("type", &[5], Named(TYPES)),
    ("id", &[1], Sum),
    ("parameters", &[6], Pair),
    ("primary_key", &[3], Flag),
    ("auto_id", &[8], Flag),
    ("partition_key", &[13], Flag),
    ("nullable", &[15], Flag),
];
const SEGMENT: &[Field] = &[
    ("state", &[6], Named("None NotExist Growing Sealed Flushed Flushing Dropped Importing")),
    ("rows", &[5], Sum),
    ("channel", &[4], Text),
    ("id", &[1], Id),
    ("collection", &[2], Id),
    ("partition", &[3], Id),
    ("level", &[20], Named("Legacy L0 L1 L2")),
    ("from", &[9, 4], Hybrid),
    ("until", &[10, 4], Hybrid),
    ("compacted_from", &[15], Id),
    ("dropped", &[16], Nanos),
    ("importing", &[17], Flag),
    ("invisible", &[28], Flag),
];
const LOGS: &[Field] = &[
    ("files", &[2], Count),
    ("entries", &[2, 1], Sum),
    ("bytes", &[2, 5], Sum),
    ("field", &[1], Sum),
    ("log_ids", &[2, 6], Id),
    ("paths", &[2, 4], Text),
];
const CHECKPOINT: &[Field] = &[("time", &[4], Hybrid), ("channel", &[1], Text)];
const WATCH: &[Field] = &[
    ("state", &[3], Named(crate::notes::WATCH_STATES)),
    ("collection", &[1, 1], Id),
    ("since", &[2], Seconds),
    ("channel", &[1, 2], Text),
    ("reads_from", &[1, 3, 4], Hybrid),
];
const PHYSICAL_CHANNEL: &[Field] = &[
    ("state", &[3], Named(crate::notes::PHYSICAL_STATES)),
    ("node", &[2, 1], Id),
    ("term", &[1, 2], Sum),
    ("address", &[2, 2], Text),
    ("channel", &[1, 1], Text),
    ("assigned", &[5], Seconds),
];
const BROADCAST: &[Field] = &[
    ("operation", &[1, 2], Operation),
    ("state", &[2], Named("Unknown Pending Done WaitAck Replicated Tombstone")),
];
const ALIAS: &[Field] = &[
    ("name", &[1], Text),
    ("collection", &[2], Id),
    ("state", &[4], LIFE),
    ("database", &[5], Id),
    ("created", &[3], Hybrid),
];
const COMPACTION: &[Field] = &[
    ("type", &[6], Named("2 Merge Mix Single Minor Major Level0Delete Clustering Sort")),
    ("state", &[7], Named(COMPACTION_STATES)),
    ("rows", &[14], Sum),
    ("id", &[1], Id),
    ("collection", &[3], Id),
    ("partition", &[4], Id),
    ("channel", &[5], Text),
    ("from_segments", &[15], Id),
    ("to_segments", &[16], Id),
    ("node", &[18], Id),
    ("started", &[9], Seconds),
    ("ended", &[10], Seconds),
];
const LOG_CHECKPOINT: &[Field] =
    &[("time", &[2], Hybrid), ("queue", &[1, 2], Named("Unknown RocksMQ Pulsar Kafka Woodpecker"))];
const SEGMENT_ASSIGNMENT: &[Field] = &[
    ("state", &[5], Named("Unknown Growing Flushed")),
    ("rows", &[6, 2], Sum),
    ("segment", &[3], Id),
    ("collection", &[1], Id),
    ("partition", &[2], Id),
    ("channel", &[4], Text),
    ("until", &[8], Hybrid),
];
const CHANNEL: &[Field] = &[
    ("state", &[2], Named("Unknown Normal Dropped")),
    ("collection", &[3, 1], Id),
    ("partitions", &[3, 2, 1], Id),
    ("channel", &[1], Text),
    ("until", &[4], Hybrid),
];
const CHANNEL_SCHEMA: &[Field] = &[("collection", &[1, 1], Text), ("fields", &[1, 4, 2], Text)];
const WOODPECKER_LOG: &[Field] =
    &[("id", &[1], Id), ("truncated_segment", &[8], Id), ("truncated_entry", &[9], Id)];
const WOODPECKER_SEGMENT: &[Field] = &[
    ("state", &[4], Named("Active InRecovery Completed Sealed Truncated")),
    ("number", &[1], Sum),
    ("last_entry", &[6], Sum),
    ("bytes", &[7], Sum),
    ("created", &[2], Millis),
    ("completed", &[5], Millis),
];
const COLLECTION_LOAD: &[Field] = &[
    ("state", &[4], LOAD),
    ("replicas", &[3], Sum),
    ("collection", &[1], Id),
    ("type", &[6], Named("Unknown LoadPartition LoadCollection")),
    ("fields", &[8], Id),
];
const PARTITION_LOAD: &[Field] =
    &[("state", &[4], LOAD), ("collection", &[1], Id), ("partition", &[2], Id)];
const REPLICA: &[Field] = &[
    ("nodes", &[3], Id),
    ("resource_group", &[4], Text),
    ("id", &[1], Id),
    ("collection", &[2], Id),
    ("leaving_nodes", &[5], Id),
    ("streaming_nodes", &[7], Id),
];
const RESOURCE_GROUP: &[Field] = &[("name", &[1], Text), ("nodes", &[3], Id)];
const INDEX: &[Field] = &[
    ("name", &[1, 3], Text),
    ("field", &[1, 2], Id),
    ("parameters", &[1, 6], Pair),
    ("id", &[1, 4], Id),
    ("collection", &[1, 1], Id),
    ("deleted", &[2], Flag),
];
const SEGMENT_INDEX: &[Field] = &[
    ("state", &[9], Named("None Unissued InProgress Finished Failed Retry")),
    ("rows", &[4], Sum),
    ("bytes", &[14], Sum),
    ("segment", &[3], Id),
    ("index", &[5], Id),
    ("node", &[7], Id),
    ("deleted", &[12], Flag),
];
