//! The table of replicated settings, one entry each. Validation, `quorate settings`, its help and
//! `docs/settings.md` come from it. Times are in milliseconds. A new setting is a new entry in
//! `by_name`: a group that never set it keeps the default of the program that reads it.

use alloc::string::{String, ToString};

use serde::{Deserialize, Serialize};

use super::kind::Kind::{self, Balancer, Factor, Flag, Groups, Label, OneOf, Version};
use crate::level;

/// What the table says of a setting.
#[derive(Debug, Clone, Copy)]
pub(super) struct Entry {
    pub(super) name: &'static str,
    pub(super) kind: Kind,
    /// From this level of the group on it can be set.
    pub(super) level: u32,
    pub(super) subject: &'static str,
    pub(super) about: &'static str,
}

/// A setting that is a field of [`Policy`].
pub(super) struct Field {
    pub(super) entry: Entry,
    pub(super) show: fn(&Policy) -> String,
    /// Changes nothing if the text is not of the field's type.
    pub(super) set: fn(&mut Policy, &str),
}

const fn number(min: u64, max: u64) -> Kind {
    Kind::Number { min, max }
}

const TEN_MINUTES: u64 = 600_000;
const HOUR: u64 = 3_600_000;
const DAY: u64 = 86_400_000;
const MIB: u64 = 1 << 20;
const TIB: u64 = 1 << 40;
const WEIGHT: Kind = number(0, 1_000);

const SESSIONS: &str = "Sessions of workers";
const CHANNELS: &str = "Data channels";
const BALANCE: &str = "Balancing in general";
const LOADING: &str = "Loading collections";
const DEMAND: &str = "Loading on demand";
const DELETING: &str = "Deleting files";
const EVENING: &str = "Balancing collections";
const NAMED: &str = "Balancers known from Milvus";
const ETCD: &str = "The etcd service";

macro_rules! settings {
    (
        policy {$(
            $field:ident: $type:ty = $value:expr, $bounds:expr, $of:ident,
                $help:literal;
        )*}
        by_name {$(
            $setting:ident $name:literal = $default:literal, $kind:expr, $level:ident,
                $subject:ident, $about:literal;
        )*}
    ) => {
        /// Settings that are numbers and flags since the first version: encoded as one record.
        #[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
        pub struct Policy {
            $(#[doc = $help] pub $field: $type,)*
        }

        impl Default for Policy {
            fn default() -> Self {
                Self { $($field: $value,)* }
            }
        }

        pub(super) const FIELDS: &[Field] = &[$(Field {
            entry: Entry {
                name: stringify!($field),
                kind: $bounds,
                level: level::FIRST,
                subject: $of,
                about: $help,
            },
            show: |policy| policy.$field.to_string(),
            set: |policy, text| {
                if let Ok(value) = text.parse() {
                    policy.$field = value;
                }
            },
        },)*];

        /// A setting that is stored as text under its name.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Setting {
            $(#[doc = $about] $setting,)*
        }

        /// All that are stored by name, in the order in which they are listed.
        pub const BY_NAME: &[Setting] = &[$(Setting::$setting,)*];

        impl Setting {
            pub(super) const fn entry(self) -> &'static Entry {
                match self {$(
                    Self::$setting => const {
                        &Entry {
                            name: $name,
                            kind: $kind,
                            level: level::$level,
                            subject: $subject,
                            about: $about,
                        }
                    },
                )*}
            }

            pub(crate) const fn default_text(self) -> &'static str {
                match self { $(Self::$setting => $default,)* }
            }
        }
    };
}

settings! {
    // The order is that of the encoding: nothing is added here.
    policy {
        ttl_ms: u64 = 10_000, number(1_000, TEN_MINUTES), SESSIONS,
            "A worker that is silent for this long may lose its session.";
        expiry_grace_ms: u64 = 2_000, number(100, TEN_MINUTES), SESSIONS,
            "Added to `ttl_ms` before the session ends.";
        margin_ms: u64 = 1_000, number(100, TEN_MINUTES), SESSIONS,
            "A worker stops by itself this long before its ttl ends; at most half of `ttl_ms`.";
        leader_grace_ms: u64 = 5_000, number(0, TEN_MINUTES), SESSIONS,
            "After a change of leader, nothing times out for this long.";
        watch_timeout_ms: u64 = 300_000, number(100, DAY), CHANNELS,
            "A worker that makes no progress in starting a channel loses it after this.";
        release_timeout_ms: u64 = 60_000, number(100, DAY), CHANNELS,
            "A worker that does not release a channel loses it after this.";
        cooldown_base_ms: u64 = 1_000, number(0, TEN_MINUTES), CHANNELS,
            "Pause before a worker gets again what it failed to start; doubles with each failure.";
        cooldown_max_ms: u64 = 5_000, number(0, HOUR), CHANNELS,
            "Longest such pause for a channel; at least `cooldown_base_ms`.";
        settle_ms: u64 = 1_000, number(0, TEN_MINUTES), CHANNELS,
            "In a new group, channels wait this long for more workers to register.";
        balance_moves_max: u32 = 8, number(1, 10_000), CHANNELS,
            "Channels that draining and balancing may move at a time.";
        min_move_interval_ms: u64 = 300_000, number(0, DAY), BALANCE,
            "What has moved stays at least this long before balancing moves it again.";
        auto_balance: bool = true, Flag, BALANCE,
            "Whether anything is moved only to even out load.";
        balance_silent_ms: u64 = 300_000, number(0, DAY), CHANNELS,
            "Channels are balanced once no channel has changed for this long.";
        balance_interval_ms: u64 = 360_000, number(100, DAY), CHANNELS,
            "Shortest time between two rounds of balancing channels.";
    }
    // Stored as text: the name and what a value means must stay.
    by_name {
        ChannelAssignPolicy "channel_assign_policy" = "balanced",
            OneOf(&["balanced", "average", "by_count", "consistent_hash"]), CHOICES, CHANNELS,
            "Who gets a channel that never had an owner.";
        ChannelReassignPolicy "channel_reassign_policy" = "balanced",
            OneOf(&[
                "balanced", "average", "round_robin", "round_robin_unsorted", "by_count", "none",
            ]), CHOICES, CHANNELS,
            "Who gets a channel that its owner released.";
        ChannelDeregisterPolicy "channel_deregister_policy" = "balanced",
            OneOf(&["balanced", "average", "consistent_hash", "none"]), CHOICES, CHANNELS,
            "Who gets the channels of a worker that is gone.";
        ChannelRegisterPolicy "channel_register_policy" = "none",
            OneOf(&["none", "buffer_assign", "avg_assign", "consistent_hash"]), CHOICES, CHANNELS,
            "Which channels a new worker gets at once.";
        ChannelBalancePolicy "channel_balance_policy" = "spread",
            OneOf(&[
                "spread", "average", "average_v2", "pchannel_count_fair", "vchannel_fair", "none",
            ]), CHOICES, CHANNELS,
            "Which channels are moved to even out load.";

        LoadTimeoutMs "load_timeout_ms" = "600000", number(0, DAY), QUERY, LOADING,
            "A load without progress for this long times out; 0: never.";
        NextTargetSurviveMs "next_target_survive_ms" = "300000", number(1_000, DAY), QUERY, LOADING,
            "A next target not reached for this long is rebuilt if the catalogue has changed.";
        QueryChannelTimeoutMs "query_channel_timeout_ms" = "60000", number(100, DAY),
            QUERY, LOADING,
            "A channel that a worker does not load for this long is tried elsewhere.";
        SegmentTimeoutMs "segment_timeout_ms" = "120000", number(100, DAY), QUERY, LOADING,
            "The same for a segment; must be longer than the slowest load.";
        SegmentCooldownMaxMs "segment_cooldown_max_ms" = "60000", number(0, HOUR), STRICT, LOADING,
            "Longest pause before a worker gets again a segment that it failed to load.";
        ExhaustionPenaltyMs "exhaustion_penalty_ms" = "30000", number(0, HOUR), QUERY, LOADING,
            "A worker that ran out of memory gets nothing for this long.";
        NodeMemoryPercent "node_memory_percent" = "90", number(1, 100), QUERY, LOADING,
            "Share of its memory to which a worker is filled.";
        ItemLoadsPerCpu "item_loads_per_cpu" = "20", number(1, 10_000), QUERY, LOADING,
            "Items that a worker loads at a time, for each processor.";
        ItemLoadsPerNodeMax "item_loads_per_node_max" = "256", number(1, 100_000), QUERY, LOADING,
            "At most so many in all; not more than the worker's own `loads_max`.";
        DefaultReplicaNumber "default_replica_number" = "0", number(0, 64), QUERY, LOADING,
            "Replicas where neither load, collection nor database says; 0: one.";
        DefaultResourceGroups "default_resource_groups" = "", Groups, QUERY, LOADING,
            "Resource groups where none of them says.";
        RecoverGroups "recover_groups" = "true", Flag, QUERY, LOADING,
            "Whether resource groups that are short of workers get spare ones from others.";
        Streaming "streaming" = "false", Flag, QUERY, LOADING,
            "Whether only workers with the label `streaming=true` serve channels.";
        WaitForIndex "wait_for_index" = "false", Flag, HAND_OVERS, LOADING,
            "Whether a new segment waits while its index is being built.";
        ZoneLabel "zone_label" = "", Label, ZONES, LOADING,
            "Replicas are kept on workers that differ in this label.";
        StaleReadMs "stale_read_ms" = "0", number(0, DAY), RETURNS, LOADING,
            "How long stale reads are allowed without the group.";
        RestartWaitMaxMs "restart_wait_max_ms" = "300000", number(0, HOUR), RETURNS, LOADING,
            "Longest time that items wait for a query worker which has announced a restart.";
        ReplaceDeadQueryNodes "replace_dead_query_nodes" = "false", Flag, RETURNS, LOADING,
            "Whether a query worker's session ends once its stream closes and its address refuses.";
        Quarantine "quarantine" = "workers", OneOf(&["workers", "all", "off"]), QUARANTINE, LOADING,
            "Whose deaths count against the items being loaded; `all` includes Milvus' nodes.";
        QuarantinePauseMs "quarantine_pause_ms" = "15000", number(100, DAY), QUARANTINE, LOADING,
            "First pause of a quarantined item; each further one is 8 times as long, up to 6 h.";

        OnDemandMinIdleMs "on_demand_min_idle_ms" = "1000", number(200, HOUR), ON_DEMAND, DEMAND,
            "A collection that was in use within this time is released only to make room for one \
            without the mark.";
        OnDemandReleaseAfterMs "on_demand_release_after_ms" = "0", number(0, 365 * DAY),
            ON_DEMAND, DEMAND,
            "A collection is released after this time without a search; 0: only for room.";
        OnDemandLoadsPerCaller "on_demand_loads_per_caller" = "64", number(1, 1_024), ON_DEMAND,
            DEMAND,
            "Loads that one user, or else one address, may wait for at a time.";

        CollectGarbage "collect_garbage" = "false", Flag, GARBAGE, DELETING,
            "Whether files to delete are listed; not for Milvus. `false` forgets the list.";
        GarbageRetentionMs "garbage_retention_ms" = "259200000", number(1_000, 3_660 * DAY),
            GARBAGE, DELETING,
            "How long a file is unneeded before it is listed; as long as your backups reach back.";
        GarbageGeneration "garbage_generation" = "0", number(0, 65_535), GARBAGE_CONSENT, DELETING,
            "After a restore, nothing is listed until this is the group's generation.";
        GarbageMax "garbage_max" = "1000000", number(1, 10_000_000), GARBAGE, DELETING,
            "Removed segments that may await confirmation; beyond that, removals are refused.";

        ItemMovesMax "item_moves_max" = "64", number(1, 10_000), QUERY, EVENING,
            "Items that draining and balancing may move at a time.";
        BalanceVersionMin "balance_version_min" = "", Version, QUERY, EVENING,
            "Balancing waits while a query worker has a lower version.";
        AutoBalanceChannel "auto_balance_channel" = "true", Flag, BALANCE, EVENING,
            "Whether channels are balanced too.";
        Balancer "balancer" = "weighted", Balancer, BALANCE, EVENING,
            "How load is evened out.";
        BalanceWeightMemory "balance_weight_memory" = "100", WEIGHT, BALANCE, EVENING,
            "`weighted`: how much even use of memory counts.";
        BalanceWeightRows "balance_weight_rows" = "1", WEIGHT, BALANCE, EVENING,
            "How much even numbers of rows count.";
        BalanceWeightSegments "balance_weight_segments" = "1", WEIGHT, BALANCE, EVENING,
            "How much even numbers of segments count.";
        BalanceWeightChannels "balance_weight_channels" = "20", WEIGHT, BALANCE, EVENING,
            "How much even numbers of led shards count.";
        BalanceWeightCollection "balance_weight_collection" = "1", WEIGHT, BALANCE, EVENING,
            "How much an even spread of each collection counts.";
        BalanceTolerancePermille "balance_tolerance_permille" = "17", number(0, 1_000),
            BALANCE, EVENING,
            "How far above its share a worker may be without giving anything.";
        BalanceNodeLoadsMax "balance_node_loads_max" = "2", number(1, 10_000), BALANCE, EVENING,
            "Items that one worker loads at a time for balancing.";
        BalanceLoadPeakPercent "balance_load_peak_percent" = "200", number(100, 1_000),
            BALANCE, EVENING,
            "Memory that an item needs while it is being loaded, against afterwards.";
        BalanceByReports "balance_by_reports" = "false", Flag, REPORTS, EVENING,
            "`weighted`: whether it goes by the memory in use and the loads that workers report.";
        BalanceWeightLoad "balance_weight_load" = "400", WEIGHT, REPORTS, EVENING,
            "How much even reported loads count then.";
        BalanceReportSettleMs "balance_report_settle_ms" = "30000", number(0, DAY),
            REPORTS, EVENING,
            "Balancing by reports skips a worker for this long after its memory in use has jumped.";

        BalanceOrder "balance_order" = "by_row_count", OneOf(&["by_row_count", "by_collection_id"]),
            QUERY, NAMED,
            "Which collection is balanced first.";
        BalanceSegmentBatchSize "balance_segment_batch_size" = "5", number(1, 10_000),
            BALANCE, NAMED,
            "Segments that a replica moves in a round.";
        BalanceChannelBatchSize "balance_channel_batch_size" = "1", number(1, 10_000),
            BALANCE, NAMED,
            "Channels that a replica moves in a round.";
        BalanceCheckCollectionMaxCount "balance_check_collection_max_count" = "100",
            number(1, 200_000), BALANCE, NAMED,
            "Collections that move something in a round.";
        GlobalRowCountFactor "global_row_count_factor" = "0.1", Factor, BALANCE, NAMED,
            "Weight of rows of all collections beside those of its own.";
        CollectionChannelCountFactor "collection_channel_count_factor" = "10", Factor,
            BALANCE, NAMED,
            "Weight of channels of its own collection.";
        DelegatorMemoryOverloadFactor "delegator_memory_overload_factor" = "0.1", Factor,
            BALANCE, NAMED,
            "Share that a shard's leader is spared for each shard.";
        ScoreUnbalanceTolerationFactor "score_unbalance_toleration_factor" = "0.05", Factor,
            BALANCE, NAMED,
            "Difference of scores that is left alone.";
        ReverseUnbalanceTolerationFactor "reverse_unbalance_toleration_factor" = "1.3", Factor,
            BALANCE, NAMED,
            "How much a move that reverses a difference must lower it.";
        RowCountFactor "row_count_factor" = "0.4", Factor, BALANCE, NAMED,
            "`multi_target`: weight of rows of the collection.";
        SegmentCountFactor "segment_count_factor" = "0.4", Factor, BALANCE, NAMED,
            "`multi_target`: weight of segments of the collection.";
        GlobalSegmentCountFactor "global_segment_count_factor" = "0.1", Factor, BALANCE, NAMED,
            "`multi_target`: weight of all segments.";
        BalanceCostThreshold "balance_cost_threshold" = "0.001", Factor, BALANCE, NAMED,
            "`multi_target`: how much each step must lower the cost.";
        SegmentCountMaxSteps "segment_count_max_steps" = "50", number(0, 1_000), BALANCE, NAMED,
            "`multi_target`: steps by number of segments.";
        RowCountMaxSteps "row_count_max_steps" = "50", number(0, 1_000), BALANCE, NAMED,
            "`multi_target`: steps by rows.";
        RandomMaxSteps "random_max_steps" = "10", number(0, 1_000), BALANCE, NAMED,
            "`multi_target`: steps drawn at random.";
        ChannelExclusiveNodeFactor "channel_exclusive_node_factor" = "4", number(1, 10_000),
            BALANCE, NAMED,
            "`channel_level_score`: workers for each channel from which on they are not shared.";
        OverloadedMemoryThresholdPercentage "overloaded_memory_threshold_percentage" = "90",
            number(1, 100), BALANCE, NAMED,
            "`memory_rate`: a worker above this share of its memory gives.";
        MemoryUsageMaxDifferencePercentage "memory_usage_max_difference_percentage" = "30",
            number(1, 100), BALANCE, NAMED,
            "`memory_rate`: workers that differ by more than this are evened out.";

        EtcdQuotaBytes "etcd_quota_bytes" = "4294967296", number(MIB, TIB), WHOLE_ETCD, ETCD,
            "Live keys and values, plus 128 bytes a key. An upgraded group keeps its 2 GiB.";
        EtcdRequestMaxBytes "etcd_request_max_bytes" = "1572864", number(65_536, 10 * MIB),
            WHOLE_ETCD, ETCD,
            "Size of one write, as etcd's `--max-request-bytes`.";
        EtcdTxnMaxOps "etcd_txn_max_ops" = "128", number(16, 16_384), WHOLE_ETCD, ETCD,
            "Operations or compares in one list of a transaction, as etcd's `--max-txn-ops`.";
        EtcdHistoryMinAgeMs "etcd_history_min_age_ms" = "300000", number(0, 7 * DAY),
            WHOLE_ETCD, ETCD,
            "Younger changes are not compacted automatically, unless the history is too large.";
        EtcdHistoryMaxBytes "etcd_history_max_bytes" = "268435456", number(MIB, TIB),
            WHOLE_ETCD, ETCD,
            "Replaced and deleted values with their keys, plus 384 bytes a change.";
        MemberMemoryBytes "member_memory_bytes" = "0", number(0, 1_024 * TIB), MEMORY, ETCD,
            "Set by the leader: the least memory of a member, if it limits keys or history.";
    }
}
