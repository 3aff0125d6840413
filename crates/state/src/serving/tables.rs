//! The tables of the query side. Putting records in and taking them out keeps the derived counts
//! and the digest in step. No rule and no event lives here; called by `evolve` alone.

use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use imbl::OrdMap;

use crate::DenseMap;
use crate::catalog::publish::Published;
use crate::catalog::{Collection, Database, Growing, Opaque, Segment, SegmentKey};
use crate::digest::{Sum, Table};
use crate::epoch::{AssignmentEpoch, Revision, Timestamp};
use crate::garbage::{Removed, Trim};
use crate::groups::GroupConfig;
use crate::ids::{ChannelName, CollectionId, GroupName, NodeId, NodeName, ReplicaId, Shard, Text};
use crate::items::capacity::Capacity;
use crate::items::counts::Counts;
use crate::items::reservation::Reservation;
use crate::items::suspects::{CollectionItem, Suspect};
use crate::items::{Assignment, CopyKey, ItemKey, Leaving, ShardKey, ShardView, SharedTrouble};
use crate::loads::demand::{Decided, Marked};
use crate::loads::replica::Replica;
use crate::loads::{FailedLoad, Load};
use crate::maps::{Change, FromSorted};
use crate::overrides::pause::Pause;
use crate::overrides::pin::Pin;
use crate::overrides::plan::{KeptPlan, PlanId};
use crate::overrides::switch::{Checker, Off};
use crate::overrides::usage::{Trend, Usage};

/// All records of the query side and what is derived from them.
#[derive(Debug, Clone, Default)]
pub(crate) struct Serving {
    pub(crate) databases: OrdMap<Text, Arc<Database>>,
    pub(crate) collections: OrdMap<CollectionId, Arc<Collection>>,
    pub(crate) segments: DenseMap<SegmentKey, Segment>,
    pub(crate) growing: OrdMap<SegmentKey, Growing>,
    pub(crate) groups: OrdMap<GroupName, Arc<GroupConfig>>,
    pub(crate) memberships: OrdMap<NodeId, GroupName>,
    pub(crate) loads: OrdMap<CollectionId, Arc<Load>>,
    pub(crate) failed: OrdMap<CollectionId, Arc<FailedLoad>>,
    pub(crate) replicas: OrdMap<ReplicaId, Arc<Replica>>,
    pub(crate) items: DenseMap<ItemKey, Assignment>,
    pub(crate) troubles: OrdMap<ItemKey, SharedTrouble>,
    pub(crate) leaving: OrdMap<CopyKey, Leaving>,
    pub(crate) views: OrdMap<ShardKey, ShardView>,
    pub(crate) capacities: OrdMap<NodeId, Capacity>,
    pub(crate) exhausted: OrdMap<NodeId, Timestamp>,
    pub(crate) switches: OrdMap<Checker, Arc<Off>>,
    pub(crate) pins: OrdMap<ItemKey, Arc<Pin>>,
    pub(crate) pauses: OrdMap<Checker, Arc<Pause>>,
    pub(crate) plans: OrdMap<PlanId, Arc<KeptPlan>>,
    pub(crate) usages: OrdMap<NodeId, Usage>,
    pub(crate) metadata: OrdMap<SegmentKey, Arc<Opaque>>,
    pub(crate) published: OrdMap<(CollectionId, Shard), Arc<Published>>,
    pub(crate) staged: OrdMap<CopyKey, Timestamp>,
    pub(crate) reservations: OrdMap<NodeName, Arc<Reservation>>,
    pub(crate) item_loads: OrdMap<ItemKey, u64>,
    pub(crate) trends: OrdMap<NodeId, Trend>,
    pub(crate) removed: OrdMap<SegmentKey, Arc<Removed>>,
    pub(crate) former_indexes: OrdMap<SegmentKey, Periods>,
    pub(crate) trims: OrdMap<ChannelName, Arc<Trim>>,
    pub(crate) suspects: OrdMap<CollectionItem, Arc<Suspect>>,
    pub(crate) trials: OrdMap<NodeId, Trial>,
    pub(crate) demand_marks: OrdMap<Marked, bool>,
    pub(crate) decided: OrdMap<CollectionId, Arc<Decided>>,
    pub(crate) hot: OrdMap<CollectionId, Timestamp>,
    /// The next id of each kind, and the times of the garbage; none before the first was set.
    pub(crate) counters: OrdMap<u8, u64>,
    pub(crate) counts: Counts,
}

/// The counter of replica ids.
pub(crate) const REPLICAS: u8 = 1;
/// The counter of ids for writers.
pub(crate) const IDS: u8 = 2;
/// What has been unneeded since this log time may be deleted.
pub(crate) const GARBAGE_HORIZON: u8 = 3;
/// When that was last looked at.
pub(crate) const GARBAGE_AGED_AT: u8 = 4;
/// When the group was restored with garbage on record.
pub(crate) const GARBAGE_RESTORED_AT: u8 = 5;

type Periods = Vec<(Revision, Revision)>;
type Trial = (ItemKey, AssignmentEpoch);

macro_rules! tables {
    ($($(#[$doc:meta])* $table:ident, $field:ident, $key:ty, $stored:ty, $record:ty, $number:ident =
        $section:literal;)*) => {
        /// Records of the query side of a whole state, each table ascending by key.
        #[derive(Debug, Default)]
        pub struct Records {
            $(pub $field: Vec<($key, $record)>,)*
        }

        $($(#[$doc])* pub(crate) const $number: u16 = $section;)*

        impl Serving {
            /// A query side of these records.
            pub(crate) fn from_records(records: Records) -> Self {
                let mut query = Self::default();
                $(query.$field = FromSorted::from_sorted(
                    records.$field.into_iter().map(|(key, record)| (key, <$stored>::from(record))),
                );)*
                query.counts = query.counts_of_records();
                query
            }

            /// Adds all records to a sum.
            pub(crate) fn sum(&self, sum: &mut Sum) {
                $(sum.add_all(Table::$table, self.$field.iter());)*
            }

            /// Every record with all its fields, behind the name of its table.
            pub(crate) fn lines(&self) -> Vec<String> {
                let mut lines = Vec::new();
                $(lines.extend(self.$field.iter().map(|(key, record)| {
                    format!("{} {key:?}: {record:?}", stringify!($field))
                }));)*
                lines
            }

            /// Hands out all tables in order.
            pub(crate) fn write<E>(
                &self,
                out: &mut crate::snapshot::Out<'_, E>,
                sum: &mut Sum,
            ) -> Result<(), E> {
                $(crate::snapshot::table(out, $number, sum, Table::$table, self.$field.iter())?;)*
                Ok(())
            }

            /// All records, to build another state from.
            #[cfg(feature = "internals")]
            pub(crate) fn to_records(&self) -> Records {
                Records { $($field: self.$field.iter().map(|(key, stored)| {
                    let record: &$record = core::borrow::Borrow::borrow(stored);
                    (key.clone(), record.clone())
                }).collect(),)* }
            }
        }

        impl Records {
            /// The names of the tables that are empty.
            #[cfg(feature = "internals")]
            pub fn empty(&self) -> Vec<&'static str> {
                let tables = [$((stringify!($field), self.$field.is_empty()),)*];
                tables.into_iter().filter(|(_, empty)| *empty).map(|(name, _)| name).collect()
            }

            /// Takes a section and adds its records to the sum; false: it is of another kind.
            pub(crate) fn section(
                &mut self,
                kind: u16,
                payload: &[u8],
                sum: &mut Sum,
            ) -> Result<bool, crate::codec::CodecError> {
                match kind {
                    $($number => {
                        crate::snapshot::records(payload, sum, Table::$table, &mut self.$field)?;
                    })*
                    _ => return Ok(false),
                }
                Ok(true)
            }
        }
    };
}

tables! {
    /// Databases by name.
    Databases, databases, Text, Arc<Database>, Database, DATABASES = 11;
    /// Collections by id.
    Collections, collections, CollectionId, Arc<Collection>, Collection, COLLECTIONS = 12;
    /// Sealed segments by collection and id.
    Segments, segments, SegmentKey, Segment, Segment, SEGMENTS = 13;
    /// Growing segments by collection and id.
    Growing, growing, SegmentKey, Growing, Growing, GROWING = 14;
    /// Resource groups by name.
    Groups, groups, GroupName, Arc<GroupConfig>, GroupConfig, GROUPS = 15;
    /// Which group a node is in.
    Memberships, memberships, NodeId, GroupName, GroupName, MEMBERSHIPS = 16;
    /// Loads by collection.
    Loads, loads, CollectionId, Arc<Load>, Load, LOADS = 17;
    /// Loads that were given up, by collection.
    Failed, failed, CollectionId, Arc<FailedLoad>, FailedLoad, FAILED = 18;
    /// Replicas by id.
    Replicas, replicas, ReplicaId, Arc<Replica>, Replica, REPLICA = 19;
    /// Assignments by replica and item.
    Items, items, ItemKey, Assignment, Assignment, ITEMS = 20;
    /// Items whose last load failed.
    Troubles, troubles, ItemKey, SharedTrouble, crate::items::Trouble, TROUBLES = 21;
    /// Copies that are no longer wanted, by node and item.
    Leaving, leaving, CopyKey, Leaving, Leaving, LEAVING = 22;
    /// What shard leaders have to know and what they acknowledged.
    Views, views, ShardKey, ShardView, ShardView, VIEWS = 23;
    /// What nodes can hold.
    Capacities, capacities, NodeId, Capacity, Capacity, CAPACITIES = 24;
    /// Nodes that get nothing for a while.
    Exhausted, exhausted, NodeId, Timestamp, Timestamp, EXHAUSTED = 25;
    /// Stages of the planner that are off.
    Switches, switches, Checker, Arc<Off>, Off, SWITCHES = 26;
    /// Counters.
    Counters, counters, u8, u64, u64, COUNTERS = 27;
    /// Items that are to be on a worker.
    Pins, pins, ItemKey, Arc<Pin>, Pin, PINS = 28;
    /// Stages of the planner that wait.
    Pauses, pauses, Checker, Arc<Pause>, Pause, PAUSES = 29;
    /// Plans that can be followed.
    Plans, plans, PlanId, Arc<KeptPlan>, KeptPlan, PLANS = 30;
    /// Memory that nodes said they use.
    Usages, usages, NodeId, Usage, Usage, USAGES = 31;
    /// Opaque bytes of sealed segments.
    Metadata, metadata, SegmentKey, Arc<Opaque>, Opaque, METADATA = 39;
    /// What writers have published of each shard.
    Published, published, (CollectionId, Shard), Arc<Published>, Published, PUBLISHED = 40;
    /// Since when the next leader of a shard has a segment of deletions.
    Staged, staged, CopyKey, Timestamp, Timestamp, STAGED = 41;
    /// What workers are to get back, by their names.
    Reservations, reservations, NodeName, Arc<Reservation>, Reservation, RESERVATIONS = 42;
    /// How busy items are.
    ItemLoads, item_loads, ItemKey, u64, u64, ITEM_LOADS = 43;
    /// How the memory in use of nodes has changed.
    Trends, trends, NodeId, Trend, Trend, TRENDS = 44;
    /// Segments that the catalogue has no more.
    Removed, removed, SegmentKey, Arc<Removed>, Removed, REMOVED = 50;
    /// From when until when segments had an index that some of their copies were told of.
    FormerIndexes, former_indexes, SegmentKey, Periods, Periods, FORMER_INDEXES = 51;
    /// What may be deleted of channels.
    Trims, trims, ChannelName, Arc<Trim>, Trim, TRIMS = 52;
    /// Items that were being loaded when a node died.
    Suspects, suspects, CollectionItem, Arc<Suspect>, Suspect, SUSPECTS = 53;
    /// The last suspect that each node was told to load.
    Trials, trials, NodeId, Trial, Trial, TRIALS = 54;
    /// What is loaded on demand, and what is not although its database is.
    DemandMarks, demand_marks, Marked, bool, bool, DEMAND_MARKS = 55;
    /// Why collections were last loaded or released on demand.
    Decided, decided, CollectionId, Arc<Decided>, Decided, DECIDED = 56;
    /// Since when loaded collections are known to be searched repeatedly.
    Hot, hot, CollectionId, Timestamp, Timestamp, HOT = 57;
}

macro_rules! plain {
    ($($table:ident, $field:ident, $key:ty, $stored:ty, $put:ident $(, $take:ident)?;)*) => {
        impl Serving {
            $(pub(crate) fn $put(&mut self, sum: &mut Sum, key: &$key, record: $stored) {
                sum.add(Table::$table, &(key, &record));
                if let Some(old) = self.$field.insert(key.clone(), record) {
                    sum.take(Table::$table, &(key, old));
                }
            }

            $(pub(crate) fn $take(&mut self, sum: &mut Sum, key: &$key) {
                if let Some(old) = self.$field.remove(key) {
                    sum.take(Table::$table, &(key, old));
                }
            })?)*
        }
    };
}

// Tables from which nothing is derived.
plain! {
    Databases, databases, Text, Arc<Database>, put_database, take_database;
    Growing, growing, SegmentKey, Growing, put_growing, take_growing;
    Groups, groups, GroupName, Arc<GroupConfig>, put_group, take_group;
    Failed, failed, CollectionId, Arc<FailedLoad>, put_failed, take_failed;
    Views, views, ShardKey, ShardView, put_view, take_view;
    Capacities, capacities, NodeId, Capacity, put_capacity, take_capacity;
    Exhausted, exhausted, NodeId, Timestamp, put_exhausted, take_exhausted;
    Switches, switches, Checker, Arc<Off>, put_switch, take_switch;
    Counters, counters, u8, u64, put_counter;
    Pauses, pauses, Checker, Arc<Pause>, put_pause, take_pause;
    Plans, plans, PlanId, Arc<KeptPlan>, put_plan, take_plan;
    Usages, usages, NodeId, Usage, put_usage, take_usage;
    Published, published, (CollectionId, Shard), Arc<Published>, put_published, take_published;
    Staged, staged, CopyKey, Timestamp, put_staged, take_staged;
    Reservations, reservations, NodeName, Arc<Reservation>, put_reservation, take_reservation;
    Trends, trends, NodeId, Trend, put_trend, take_trend;
    FormerIndexes, former_indexes, SegmentKey, Periods, put_former_indexes, take_former_indexes;
    Suspects, suspects, CollectionItem, Arc<Suspect>, put_suspect, take_suspect;
    Trials, trials, NodeId, Trial, put_trial, take_trial;
    DemandMarks, demand_marks, Marked, bool, put_demand_mark, take_demand_mark;
    Decided, decided, CollectionId, Arc<Decided>, put_decided, take_decided;
    Hot, hot, CollectionId, Timestamp, put_hot, take_hot;
}

macro_rules! counted {
    ($($table:ident, $field:ident, $key:ty, $stored:ty, $put:ident, $take:ident,
        $count:ident;)*) => {
        impl Serving {
            $(pub(crate) fn $put(&mut self, sum: &mut Sum, key: &$key, record: $stored) {
                self.$take(sum, key);
                sum.add(Table::$table, &(key, &record));
                self.$count(key, &record, Change::Add);
                self.$field.insert(key.clone(), record);
            }

            pub(crate) fn $take(&mut self, sum: &mut Sum, key: &$key) {
                if let Some(old) = self.$field.remove(key) {
                    sum.take(Table::$table, &(key, &old));
                    self.$count(key, &old, Change::Remove);
                }
            })*
        }
    };
}

// Tables from which counts are derived; how is in `counts`.
counted! {
    Collections, collections, CollectionId, Arc<Collection>, put_collection, take_collection,
        count_collection;
    Segments, segments, SegmentKey, Segment, put_segment, take_segment, count_segment;
    Memberships, memberships, NodeId, GroupName, put_membership, take_membership, count_membership;
    Replicas, replicas, ReplicaId, Arc<Replica>, put_replica, take_replica, count_replica;
    Troubles, troubles, ItemKey, SharedTrouble, put_trouble, take_trouble, count_trouble;
    Leaving, leaving, CopyKey, Leaving, put_leaving, take_leaving, count_leaving;
    Pins, pins, ItemKey, Arc<Pin>, put_pin, take_pin, count_pin;
    ItemLoads, item_loads, ItemKey, u64, put_item_load, take_item_load, count_item_load;
    Metadata, metadata, SegmentKey, Arc<Opaque>, put_metadata, take_metadata, count_metadata;
    Removed, removed, SegmentKey, Arc<Removed>, put_removed, take_removed, count_removed;
    Trims, trims, ChannelName, Arc<Trim>, put_trim, take_trim, count_trim;
}

impl Serving {
    pub(crate) fn put_item(&mut self, sum: &mut Sum, key: &ItemKey, item: Assignment) {
        sum.add(Table::Items, &(key, &item));
        let old = self.items.insert(*key, item);
        if let Some(old) = &old {
            sum.take(Table::Items, &(key, old));
            if old.place.loading() != item.place.loading() {
                self.unstage(sum, key, old);
            }
        }
        self.count_placed(key, old.as_ref(), &item);
    }

    pub(crate) fn take_item(&mut self, sum: &mut Sum, key: &ItemKey) {
        if let Some(old) = self.items.remove(key) {
            sum.take(Table::Items, &(key, &old));
            self.count_item(key, &old, Change::Remove);
            self.unstage(sum, key, &old);
        }
    }

    fn unstage(&mut self, sum: &mut Sum, key: &ItemKey, old: &Assignment) {
        if let Some(node) = old.place.loading().filter(|_| !self.staged.is_empty()) {
            self.take_staged(sum, &CopyKey { node, key: *key });
        }
    }

    pub(crate) fn put_load(&mut self, sum: &mut Sum, load: Load) {
        let key = load.collection;
        let load = Arc::new(load);
        sum.add(Table::Loads, &(key, &load));
        let old = self.loads.insert(key, Arc::clone(&load));
        if let Some(old) = &old {
            sum.take(Table::Loads, &(key, old));
        }
        self.count_load(old.as_deref(), Some(&load));
    }

    pub(crate) fn take_load(&mut self, sum: &mut Sum, key: CollectionId) {
        if let Some(old) = self.loads.remove(&key) {
            sum.take(Table::Loads, &(key, &old));
            self.count_load(Some(&old), None);
        }
    }
}
