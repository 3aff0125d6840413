//! The tables of the query side. Putting records in and taking them out keeps the derived counts
//! and the digest in step. No rule and no event lives here; called by `evolve` alone.

use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use imbl::OrdMap;

use crate::DenseMap;
use crate::catalog::publish::Published;
use crate::catalog::retired::{RetiredChannel, RetiredIds};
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
use crate::items::{Assignment, CopyKey, ItemKey, Leaving, ShardKey, ShardView, Trouble};
use crate::loads::demand::{Decided, Marked};
use crate::loads::replica::Replica;
use crate::loads::{FailedLoad, Load};
use crate::maps::{Change, FromSorted};
use crate::overrides::pause::Pause;
use crate::overrides::pin::Pin;
use crate::overrides::plan::{KeptPlan, PlanId};
use crate::overrides::switch::{Checker, Off};
use crate::overrides::usage::{Trend, Usage};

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
type Versions = Vec<Revision>;
type Hashes = Vec<[u8; 16]>;
type Trial = (ItemKey, AssignmentEpoch);

/// Of which loads a change of a table may change what [`crate::State::changed_loads`] compares.
#[derive(PartialEq)]
enum Loads {
    None,
    /// Of the one that the record belongs to.
    One,
    All,
}

/// A record as its table holds it.
macro_rules! stored {
    ($record:ty) => { $record };
    ($record:ty, $pointer:ident) => { $pointer<$record> };
}

/// The functions that put a record and take it. A third name is that of the function in `counts`
/// which keeps what is derived from the table in step.
macro_rules! writers {
    ($field:ident, $key:ty, $stored:ty, []) => {};
    ($field:ident, $key:ty, $stored:ty, [$put:ident $(, $take:ident)?]) => {
        pub(crate) fn $put(&mut self, sum: &mut Sum, key: &$key, record: $stored) {
            sum.add(TAGS.$field, &(key, &record));
            if let Some(old) = self.$field.insert(key.clone(), record) {
                sum.take(TAGS.$field, &(key, old));
            }
        }

        $(pub(crate) fn $take(&mut self, sum: &mut Sum, key: &$key) {
            if let Some(old) = self.$field.remove(key) {
                sum.take(TAGS.$field, &(key, old));
            }
        })?
    };
    ($field:ident, $key:ty, $stored:ty, [$put:ident, $take:ident, $count:ident]) => {
        pub(crate) fn $put(&mut self, sum: &mut Sum, key: &$key, record: $stored) {
            self.$take(sum, key);
            sum.add(TAGS.$field, &(key, &record));
            self.$count(key, &record, Change::Add);
            self.$field.insert(key.clone(), record);
        }

        pub(crate) fn $take(&mut self, sum: &mut Sum, key: &$key) {
            if let Some(old) = self.$field.remove(key) {
                sum.take(TAGS.$field, &(key, &old));
                self.$count(key, &old, Change::Remove);
            }
        }
    };
}

/// One row declares a table: its map, its section in a snapshot, its tag in the digest, whether
/// placement is planned by it, which [`Loads`] it bears on, and its writers. Sections and tags are
/// stored, so they never change; a new table takes the next ones that no table of the state has.
macro_rules! tables {
    ($($(#[$doc:meta])* $field:ident: $map:ident<$key:ty, $record:ty> $(in $pointer:ident)?,
        $number:ident = $section:literal, tag $tag:literal,
        planned $planned:literal, loads $loads:ident, $writers:tt;)*) => {
        /// All records of the query side and what is derived from them.
        #[derive(Debug, Clone, Default)]
        pub(crate) struct Serving {
            $($(#[$doc])* pub(crate) $field: $map<$key, stored!($record $(, $pointer)?)>,)*
            pub(crate) counts: Counts,
        }

        pub(crate) struct Tags {
            $(pub(crate) $field: Table,)*
        }

        pub(crate) const TAGS: Tags = Tags { $($field: Table::Serving($tag),)* };

        /// The highest section of these tables.
        pub(crate) const LAST: u16 = {
            let [.., last] = [$($section,)*];
            last
        };

        /// Records of the query side of a whole state, each table ascending by key.
        #[derive(Debug, Default)]
        pub struct Records {
            $(pub $field: Vec<($key, $record)>,)*
        }

        $($(#[$doc])* pub(crate) const $number: u16 = $section;)*

        impl Serving {
            $(writers!($field, $key, stored!($record $(, $pointer)?), $writers);)*

            /// Whether no table that placement is planned by was written to since they parted.
            pub(crate) fn same_for_planning(&self, other: &Self) -> bool {
                $((!$planned || self.$field.ptr_eq(&other.$field)))&&*
            }

            /// The same for the tables that bear on all loads.
            pub(crate) fn same_for_all_loads(&self, other: &Self) -> bool {
                $((Loads::$loads != Loads::All || self.$field.ptr_eq(&other.$field)))&&*
            }

            /// Only the tables that bear on loads, with these counts.
            pub(crate) fn of_loads(&self, counts: Counts) -> Self {
                let mut query = Self { counts, ..Self::default() };
                $(if Loads::$loads != Loads::None {
                    query.$field = self.$field.clone();
                })*
                query
            }

            /// A query side of these records.
            pub(crate) fn from_records(records: Records) -> Self {
                let mut query = Self::default();
                $(query.$field = FromSorted::from_sorted(
                    records.$field.into_iter().map(|(key, record)| {
                        (key, <stored!($record $(, $pointer)?)>::from(record))
                    }),
                );)*
                query.counts = query.counts_of_records();
                query
            }

            /// Adds all records to a sum.
            pub(crate) fn sum(&self, sum: &mut Sum) {
                $(sum.add_all(TAGS.$field, self.$field.iter());)*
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
                $(crate::snapshot::table(out, $number, sum, TAGS.$field, self.$field.iter())?;)*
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
                        crate::snapshot::records(payload, sum, TAGS.$field, &mut self.$field)?;
                    })*
                    _ => return Ok(false),
                }
                Ok(true)
            }
        }
    };
}

impl Tags {
    /// Those of the catalogue and its garbage, but for the sealed segments.
    pub(crate) const fn of_catalogue(&self) -> [Table; 12] {
        let Self { databases, collections, growing, metadata, published, .. } = *self;
        let Self { removed, former_indexes, trims, retired_ids, retired_channels, .. } = *self;
        [
            databases,
            collections,
            growing,
            metadata,
            published,
            removed,
            former_indexes,
            trims,
            retired_ids,
            retired_channels,
            self.layouts,
            self.rewrites,
        ]
    }
}

tables! {
    /// Databases by name.
    databases: OrdMap<Text, Database> in Arc, DATABASES = 11, tag 9,
        planned false, loads None, [put_database, take_database];
    /// Collections by id.
    collections: OrdMap<CollectionId, Collection> in Arc, COLLECTIONS = 12, tag 10,
        planned true, loads None, [put_collection, take_collection, count_collection];
    /// Sealed segments by collection and id.
    segments: DenseMap<SegmentKey, Segment>, SEGMENTS = 13, tag 11,
        planned true, loads None, [put_segment, take_segment, count_segment];
    /// Growing segments by collection and id.
    growing: OrdMap<SegmentKey, Growing>, GROWING = 14, tag 12,
        planned false, loads None, [put_growing, take_growing];
    /// Resource groups by name.
    groups: OrdMap<GroupName, GroupConfig> in Arc, GROUPS = 15, tag 13,
        planned true, loads All, [put_group, take_group];
    /// Which group a node is in.
    memberships: OrdMap<NodeId, GroupName>, MEMBERSHIPS = 16, tag 14,
        planned true, loads All, [put_membership, take_membership, count_membership];
    /// Loads by collection.
    loads: OrdMap<CollectionId, Load> in Arc, LOADS = 17, tag 15,
        planned true, loads One, [];
    /// Loads that were given up, by collection.
    failed: OrdMap<CollectionId, FailedLoad> in Arc, FAILED = 18, tag 16,
        planned false, loads None, [put_failed, take_failed];
    /// Replicas by id.
    replicas: OrdMap<ReplicaId, Replica> in Arc, REPLICA = 19, tag 17,
        planned true, loads One, [put_replica, take_replica, count_replica];
    /// Assignments by replica and item.
    items: DenseMap<ItemKey, Assignment>, ITEMS = 20, tag 18,
        planned true, loads None, [];
    /// Items whose last load failed.
    troubles: OrdMap<ItemKey, Trouble> in Arc, TROUBLES = 21, tag 19,
        planned true, loads One, [put_trouble, take_trouble, count_trouble];
    /// Copies that are no longer wanted, by node and item.
    leaving: OrdMap<CopyKey, Leaving>, LEAVING = 22, tag 20,
        planned true, loads None, [put_leaving, take_leaving, count_leaving];
    /// What shard leaders have to know and what they acknowledged.
    views: OrdMap<ShardKey, ShardView>, VIEWS = 23, tag 21,
        planned false, loads One, [put_view, take_view];
    /// What nodes can hold.
    capacities: OrdMap<NodeId, Capacity>, CAPACITIES = 24, tag 22,
        planned true, loads All, [put_capacity, take_capacity];
    /// Nodes that get nothing for a while.
    exhausted: OrdMap<NodeId, Timestamp>, EXHAUSTED = 25, tag 23,
        planned true, loads None, [put_exhausted, take_exhausted];
    /// Stages of the planner that are off.
    switches: OrdMap<Checker, Off> in Arc, SWITCHES = 26, tag 24,
        planned true, loads None, [put_switch, take_switch];
    /// The next id of each kind, and the times of the garbage; none before the first was set.
    counters: OrdMap<u8, u64>, COUNTERS = 27, tag 25,
        planned false, loads None, [put_counter];
    /// Items that are to be on a worker.
    pins: OrdMap<ItemKey, Pin> in Arc, PINS = 28, tag 26,
        planned true, loads None, [put_pin, take_pin, count_pin];
    /// Stages of the planner that wait.
    pauses: OrdMap<Checker, Pause> in Arc, PAUSES = 29, tag 27,
        planned true, loads None, [put_pause, take_pause];
    /// Plans that can be followed.
    plans: OrdMap<PlanId, KeptPlan> in Arc, PLANS = 30, tag 28,
        planned false, loads None, [put_plan, take_plan];
    /// Memory that nodes said they use.
    usages: OrdMap<NodeId, Usage>, USAGES = 31, tag 29,
        planned true, loads None, [put_usage, take_usage];
    /// Opaque bytes of sealed segments.
    metadata: OrdMap<SegmentKey, Opaque> in Arc, METADATA = 39, tag 36,
        planned false, loads None, [put_metadata, take_metadata, count_metadata];
    /// What writers have published of each shard.
    published: OrdMap<(CollectionId, Shard), Published> in Arc, PUBLISHED = 40, tag 37,
        planned false, loads None, [put_published, take_published];
    /// Since when the next leader of a shard has a segment of deletions.
    staged: OrdMap<CopyKey, Timestamp>, STAGED = 41, tag 38,
        planned true, loads None, [put_staged, take_staged];
    /// What workers are to get back, by their names.
    reservations: OrdMap<NodeName, Reservation> in Arc, RESERVATIONS = 42, tag 39,
        planned true, loads All, [put_reservation, take_reservation];
    /// How busy items are.
    item_loads: OrdMap<ItemKey, u64>, ITEM_LOADS = 43, tag 40,
        planned true, loads None, [put_item_load, take_item_load, count_item_load];
    /// How the memory in use of nodes has changed.
    trends: OrdMap<NodeId, Trend>, TRENDS = 44, tag 41,
        planned false, loads None, [put_trend, take_trend];
    /// Segments that the catalogue has no more.
    removed: OrdMap<SegmentKey, Removed> in Arc, REMOVED = 50, tag 47,
        planned false, loads None, [put_removed, take_removed, count_removed];
    /// From when until when segments had an index that some of their copies were told of.
    former_indexes: OrdMap<SegmentKey, Periods>, FORMER_INDEXES = 51, tag 48,
        planned false, loads None, [put_former_indexes, take_former_indexes];
    /// What may be deleted of channels.
    trims: OrdMap<ChannelName, Trim> in Arc, TRIMS = 52, tag 49,
        planned false, loads None, [put_trim, take_trim, count_trim];
    /// Items that were being loaded when a node died.
    suspects: OrdMap<CollectionItem, Suspect> in Arc, SUSPECTS = 53, tag 50,
        planned true, loads None, [put_suspect, take_suspect];
    /// The last suspect that each node was told to load.
    trials: OrdMap<NodeId, Trial>, TRIALS = 54, tag 51,
        planned false, loads None, [put_trial, take_trial];
    /// What is loaded on demand, and what is not although its database is.
    demand_marks: OrdMap<Marked, bool>, DEMAND_MARKS = 55, tag 52,
        planned true, loads All, [put_demand_mark, take_demand_mark];
    /// Why collections were last loaded or released on demand.
    decided: OrdMap<CollectionId, Decided> in Arc, DECIDED = 56, tag 53,
        planned false, loads None, [put_decided, take_decided];
    /// Since when loaded collections are known to be searched repeatedly.
    hot: OrdMap<CollectionId, Timestamp>, HOT = 57, tag 54,
        planned false, loads None, [put_hot, take_hot];
    /// The segments that writers have removed, by collection.
    retired_ids: OrdMap<CollectionId, RetiredIds> in Arc, RETIRED_IDS = 58, tag 55,
        planned false, loads None, [put_retired_ids, take_retired_ids];
    /// Channels of dropped collections whose rows are not known to be deleted.
    retired_channels: OrdMap<ChannelName, RetiredChannel>, RETIRED_CHANNELS = 59, tag 56,
        planned false, loads None,
        [put_retired_channel, take_retired_channel, count_retired_channel];
    /// Data channels whose owners died soon after they got them.
    suspect_channels: OrdMap<ChannelName, Suspect> in Arc, SUSPECT_CHANNELS = 60, tag 57,
        planned false, loads None, [put_suspect_channel, take_suspect_channel];
    /// Ascending versions of the layout of each collection: those of its targets, and the newest.
    layouts: OrdMap<CollectionId, Versions>, LAYOUTS = 61, tag 58,
        planned false, loads None, [put_layouts, take_layouts];
    /// Hashes of the last puts that replaced segments of each collection, newest first.
    rewrites: OrdMap<CollectionId, Hashes> in Arc, REWRITES = 62, tag 59,
        planned false, loads None, [put_rewrites, take_rewrites];
}

impl Serving {
    pub(crate) fn put_item(&mut self, sum: &mut Sum, key: &ItemKey, item: Assignment) {
        sum.add(TAGS.items, &(key, &item));
        let old = self.items.insert(*key, item);
        if let Some(old) = &old {
            sum.take(TAGS.items, &(key, old));
            if old.place.loading() != item.place.loading() {
                self.unstage(sum, key, old);
            }
        }
        self.count_placed(key, old.as_ref(), &item);
    }

    pub(crate) fn take_item(&mut self, sum: &mut Sum, key: &ItemKey) {
        if let Some(old) = self.items.remove(key) {
            sum.take(TAGS.items, &(key, &old));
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
        sum.add(TAGS.loads, &(key, &load));
        let old = self.loads.insert(key, Arc::clone(&load));
        if let Some(old) = &old {
            sum.take(TAGS.loads, &(key, old));
        }
        self.count_load(old.as_deref(), Some(&load));
    }

    pub(crate) fn take_load(&mut self, sum: &mut Sum, key: CollectionId) {
        if let Some(old) = self.loads.remove(&key) {
            sum.take(TAGS.loads, &(key, &old));
            self.count_load(Some(&old), None);
        }
    }
}
