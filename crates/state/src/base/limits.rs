//! Every bound of the state, in one place. Apply refuses what exceeds one with `Rejection::Limit`.

/// Longest channel name, in bytes.
pub const CHANNEL_NAME_BYTES_MAX: usize = 256;
/// Longest name of a resource group, in bytes.
pub const GROUP_NAME_BYTES_MAX: usize = 255;
/// The same below level 7, and in settings.
pub const SHORT_GROUP_NAME_BYTES_MAX: usize = 128;
/// Longest worker name, in bytes.
pub const NODE_NAME_BYTES_MAX: usize = 128;
/// Longest worker address, in bytes.
pub const ADDRESS_BYTES_MAX: usize = 256;
/// Longest incarnation, in bytes.
pub const INCARNATION_BYTES_MAX: usize = 64;
/// Longest free text, in bytes.
pub const TEXT_BYTES_MAX: usize = 256;
/// Longest positions of a channel, in bytes.
pub const POSITIONS_BYTES_MAX: usize = 65_536;
/// Labels of one node.
pub const LABELS_MAX: usize = 64;
/// Former owners of one channel that wait for clean-up; a channel with as many gets no owner.
pub const FORMER_OWNERS_MAX: usize = 64;
/// Nodes known at a time, Down ones included.
pub const NODES_MAX: usize = 20_000;
/// Channels known at a time, and removed ones that wait for clean-up.
pub const CHANNELS_MAX: usize = 1_000_000;
/// Channels in one WatchChannels.
pub const WATCH_CHANNELS_MAX: usize = 10_000;
/// Moves in one Place.
pub const MOVES_MAX: usize = 10_000;
/// Sessions in one SessionsObserved.
pub const OBSERVED_MAX: usize = 20_000;
/// Removed channels remembered, beside those that still have former owners.
pub const DROPS_MAX: usize = 4_096;
/// Outcomes of requests remembered.
pub const REQUESTS_MAX: usize = 65_536;
/// How long the outcome of a request is remembered, in milliseconds of log time.
pub const REQUEST_AGE_MS_MAX: u64 = 600_000;
/// Worker names that may be frozen at a time.
pub const FROZEN_MAX: usize = 20_000;
/// Users: enough for one for each worker.
pub const USERS_MAX: usize = 25_000;
/// Bytes of the name of a user: what the common name of a certificate can hold.
pub const USER_NAME_BYTES_MAX: usize = 64;
/// Roles of etcd's access control: one for each user.
pub const ROLES_MAX: usize = USERS_MAX;
/// Bytes of the name of such a role.
pub const ROLE_NAME_BYTES_MAX: usize = 256;
/// Roles of one user; each costs a search for every key that the user names.
pub const USER_ROLES_MAX: usize = 256;
/// Permissions of one role.
pub const PERMISSIONS_MAX: usize = 10_000;
/// Bytes of the ranges of one role, which is one record of a snapshot.
pub const ROLE_BYTES_MAX: usize = 1 << 20;
/// Cleaners registered at a time.
pub const CLEANERS_MAX: usize = 16;

/// Settings in one SetPolicy.
pub const SETTINGS_MAX: usize = 64;
/// Collections in the catalogue.
pub const COLLECTIONS_MAX: usize = 200_000;
/// Ranges in which a collection remembers the ids of the segments that its writers have removed.
pub const RETIRED_RANGES_MAX: usize = 256;
/// Names of dropped channels that are remembered; beyond them, the oldest is forgotten.
pub const RETIRED_CHANNELS_MAX: usize = 200_000;
/// Databases that say something of their collections.
pub const DATABASES_MAX: usize = 10_000;
/// Partitions of one collection.
pub const PARTITIONS_MAX: usize = 4_096;
/// Channels of one collection.
pub const SHARDS_MAX: usize = 256;
/// Aliases of one collection.
pub const ALIASES_MAX: usize = 64;
/// Segments in the catalogue, sealed and growing.
pub const SEGMENTS_MAX: usize = 4_000_000;
/// Changes in one PutCatalog.
pub const CATALOG_CHANGES_MAX: usize = 10_000;
/// Segments in all changes of one PutCatalog.
pub const CATALOG_SEGMENTS_MAX: usize = 10_000;
/// Stored segments that one command reports, each with its metadata.
pub const STORED_SEGMENTS_MAX: usize = 500;
/// Opaque schema of one collection, in bytes.
pub const SCHEMA_BYTES_MAX: usize = 65_536;
/// Rows of one segment.
pub const SEGMENT_ROWS_MAX: u64 = 1 << 40;
/// Memory of one segment, in bytes: 1 TiB.
pub const SEGMENT_BYTES_MAX: u64 = 1 << 40;
/// Opaque bytes that go with one segment.
pub const METADATA_BYTES_MAX: usize = 4_096;
/// Memory a node may say it has, in bytes: 1 PiB.
pub const NODE_BYTES_MAX: u64 = 1 << 50;
/// Processors a node may say it has.
pub const NODE_CPUS_MAX: u32 = 65_536;
/// Resource groups, the default one included.
pub const GROUPS_MAX: usize = 1_024;
/// Nodes a resource group may ask for.
pub const GROUP_NODES_MAX: u32 = 1_000_000;
/// Limit of the default group in a new group of coordinators.
pub const DEFAULT_GROUP_LIMIT: u32 = 1_000_000;
/// Replicas of one collection.
pub const REPLICAS_MAX: usize = 64;
/// Fields to load of one collection.
pub const FIELDS_MAX: usize = 4_096;
/// Collections in one UpdateLoad.
pub const UPDATE_LOADS_MAX: usize = 10_000;
/// Acknowledgements in one report of a query node.
pub const ITEM_ACKS_MAX: usize = 10_000;
/// Failed loads that are remembered.
pub const FAILED_LOADS_MAX: usize = 4_096;
/// Items pinned to workers at a time.
pub const PINS_MAX: usize = 20_000;
/// How far away the end of a pin or a pause may be, in milliseconds: a year.
pub const PIN_MS_MAX: u64 = 366 * 86_400_000;
/// Plans kept at a time; the oldest goes first.
pub const PLANS_MAX: usize = 16;
/// How long a plan is kept, and how long its moves may take, in milliseconds.
pub const PLAN_MS_MAX: u64 = 3_600_000;
/// Operations and compares in a transaction on the key space, with all transactions inside it, up
/// to which they may be nested in any way. No more compares than this may be about ranges.
pub const KEY_OPERATIONS_TOTAL_MAX: usize = 1_024;
/// The same for a transaction that is nested as etcd allows it.
pub const KEY_OPERATIONS_NESTED_MAX: usize = 50_000;
/// Keys and values of one write to the key space, in bytes: 1.5 MiB, as in etcd, and some more for
/// the form.
pub const KEY_WRITE_BYTES_MAX: u64 = 2 * 1024 * 1024;
/// The same once the size of a request is a setting, for the highest.
pub const KEY_LARGE_WRITE_BYTES_MAX: u64 = 15 * 1024 * 1024;
/// Changes of the key space that are kept however old they are.
pub const KEY_CHANGES_MAX: usize = 100_000;
/// What they may take, in bytes.
pub const KEY_HISTORY_BYTES_MAX: u64 = 64 * 1024 * 1024;
/// Leases at a time.
pub const LEASES_MAX: usize = 200_000;
/// The same with the short ones that are granted beyond that, so that sessions can still begin.
pub const ALL_LEASES_MAX: usize = LEASES_MAX + 20_000;
/// Longest time of a lease that counts as that of a session, in seconds.
pub const SHORT_LEASE_TTL_S_MAX: i64 = 600;
/// Shortest time of a lease, in seconds: a shorter one is made as long.
pub const LEASE_TTL_S_MIN: u64 = 2;
/// Longest time of a lease, in seconds, as in etcd.
pub const LEASE_TTL_S_MAX: u64 = 9_000_000_000;
/// Encoded batch of one log entry, in bytes; a proposer must stay below it.
pub const BATCH_BYTES_MAX: usize = 16 * MIB;
/// Encoded event record, in bytes: a batch's channels once more, with their events.
pub const RECORD_BYTES_MAX: usize = 64 * MIB;
/// Encoded section of a snapshot, in bytes.
pub const SECTION_BYTES_MAX: usize = 16 * MIB;
/// A section is closed once it has this many bytes.
pub const SECTION_BYTES_AIM: usize = MIB;
/// Longest election timeout of the group, in milliseconds.
pub const ELECTION_TIMEOUT_MS_MAX: u64 = 800;

pub(crate) const fn is_short_lease(ttl_s: i64) -> bool {
    ttl_s <= SHORT_LEASE_TTL_S_MAX
}

const MIB: usize = 1024 * 1024;

const _: () = assert!(WATCH_CHANNELS_MAX <= CHANNELS_MAX);
const _: () = assert!(NODES_MAX <= OBSERVED_MAX);
const _: () = assert!(MOVES_MAX <= PINS_MAX);
/// Databases whose collections are loaded on demand.
pub const MARKED_DATABASES_MAX: usize = 100_000;
