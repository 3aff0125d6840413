//! The generated types and services of the wire protocol: `v1` for clients, `raft::v1` for peers.
//! No domain rule lives here; `cargo xtask codegen` makes gen/ from the files under proto/.
//! Used by raft (its own package only), server, client and the tests.
#![expect(
    clippy::allow_attributes,
    clippy::allow_attributes_without_reason,
    clippy::as_conversions,
    clippy::too_many_lines,
    reason = "the generators write these; nobody edits what they wrote"
)]

mod erased;

/// The gRPC metadata in which a drain, freeze, load, update or release has its reason, in UTF-8.
pub const REASON_KEY: &str = "quorate-reason-bin";
/// The gRPC metadata in which a read names a past revision, and its answer confirms it.
pub const AT_KEY: &str = "quorate-at";

/// Stands in the reason of a `Fence` when another process has the worker's name or address.
pub const TAKEN_OVER: &str = "was taken over by another process";

/// What clients and workers say to a coordinator, and what it answers.
#[path = "gen/quorate.v1.rs"]
pub mod v1;

/// What the members of a coordinator group say to each other.
#[path = "gen"]
pub mod raft {
    #[path = "quorate.raft.v1.rs"]
    pub mod v1;
}

/// What clients of etcd say to a coordinator that takes its place.
#[path = "gen/etcdserverpb.rs"]
pub mod etcdserverpb;

/// Keys and changes in that protocol.
#[path = "gen/mvccpb.rs"]
pub mod mvccpb;

/// The permissions in that protocol.
#[path = "gen/authpb.rs"]
pub mod authpb;

/// Its elections.
#[path = "gen/v3electionpb.rs"]
pub mod v3electionpb;

/// Its locks.
#[path = "gen/v3lockpb.rs"]
pub mod v3lockpb;

/// What a member asks of the leader for its own clients.
#[path = "gen/members.rs"]
pub mod members;

/// What the processes of a Milvus cluster say to each other, as far as Quorate takes part.
#[path = "gen"]
#[expect(clippy::module_inception, reason = "a package of Milvus has the name of all of them")]
pub mod milvus {
    #[path = "milvus.proto.common.rs"]
    pub mod common;
    #[path = "milvus.proto.data.rs"]
    pub mod data;
    #[path = "milvus.proto.index.rs"]
    pub mod index;
    #[path = "milvus.proto.milvus.rs"]
    pub mod milvus;
    #[path = "milvus.proto.query.rs"]
    pub mod query;
    #[path = "milvus.proto.rootcoord.rs"]
    pub mod rootcoord;
}

/// The encoded `google.protobuf.FileDescriptorSet` of the package `quorate.v1`, for reflection.
pub const FILE_DESCRIPTOR_SET: &[u8] = include_bytes!("gen/quorate.v1.bin");

/// The same of etcd's protocol, for the JSON gateway.
pub const ETCD_DESCRIPTOR_SET: &[u8] = include_bytes!("gen/etcd.bin");
