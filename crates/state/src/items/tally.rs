//! Keeps `counts` in step with each record that is put or taken out, and makes all of them anew.
//! Called by `tables` alone.

use alloc::sync::Arc;
use alloc::vec::Vec;

use imbl::OrdMap;

use crate::catalog::{Collection, Segment, SegmentKey, SegmentLevel};
use crate::decision::Cause;
use crate::epoch::AssignmentEpoch;
use crate::ids::{CollectionId, GroupName, NodeId, ReplicaId, Shard};
use crate::items::counts::{
    About, Counts, Need, Needed, NodeItems, ReplicaCounts, ShardCounts, Told, range_of,
};
use crate::items::{Assignment, CopyKey, Item, ItemKey, Leaving, Place, ShardKey, Trouble};
use crate::loads::Load;
use crate::loads::replica::{Members, Replica, ReplicaPhase};
use crate::maps::Change;
use crate::overrides::pin::Pin;
use crate::serving::tables::Serving;

/// Memory of a copy, in bytes.
enum Memory {
    /// It is wanted where it is.
    Wanted(u64),
    /// It is to be released.
    Leaving(u64),
}

impl Serving {
    /// What is known of an item; none: its replica or its segment is gone.
    pub(crate) fn about(&self, key: ItemKey) -> Option<About> {
        let collection = self.replicas.get(&key.replica)?.collection;
        let load = self.loads.get(&collection);
        match key.item {
            Item::Channel(shard) => {
                let channels = &self.collections.get(&collection)?.channels;
                let channel = channels.get(shard.index())?;
                let needed = load.map(|load| Needed::channel(load, channel)).unwrap_or_default();
                let (indexed, deletions) = (AssignmentEpoch::default(), false);
                Some(About { collection, shard, bytes: 0, rows: 0, needed, indexed, deletions })
            }
            Item::Segment(segment) => {
                let segment = self.segments.get(&SegmentKey { collection, segment })?;
                Some(About {
                    collection,
                    shard: segment.shard,
                    bytes: segment.bytes,
                    rows: segment.rows,
                    needed: load.map(|load| Needed::segment(load, segment)).unwrap_or_default(),
                    indexed: AssignmentEpoch(segment.indexed.0),
                    deletions: segment.level == SegmentLevel::L0,
                })
            }
        }
    }

    /// All counts, from the records.
    pub(crate) fn counts_of_records(&self) -> Counts {
        let mut query = Self { counts: Counts::default(), ..self.clone() };
        query.loads = OrdMap::new();
        for (key, collection) in &self.collections {
            query.count_collection(key, collection, Change::Add);
        }
        query.loads = self.loads.clone();
        for (key, _) in self.segments.iter().filter(|(_, segment)| !segment.is_present()) {
            Change::Add.in_set(&mut query.counts.retired, *key);
        }
        self.memberships
            .iter()
            .for_each(|(key, group)| query.count_membership(key, group, Change::Add));
        self.replicas
            .iter()
            .for_each(|(key, replica)| query.count_replica(key, replica, Change::Add));
        for load in self.loads.values() {
            query.count_times(load, Change::Add);
            query.count_wanted(load);
        }
        query.recount_items();
        for load in self.loads.values() {
            query.count_lacking(load);
        }
        self.troubles
            .iter()
            .for_each(|(key, trouble)| query.count_trouble(key, trouble, Change::Add));
        self.leaving.iter().for_each(|(key, copy)| query.count_leaving(key, copy, Change::Add));
        self.pins.iter().for_each(|(key, pin)| query.count_pin(key, pin, Change::Add));
        self.item_loads.iter().for_each(|(key, it)| query.count_item_load(key, it, Change::Add));
        self.removed.iter().for_each(|(key, it)| query.count_removed(key, it, Change::Add));
        self.trims.iter().for_each(|(key, it)| query.count_trim(key, it, Change::Add));
        for (name, retired) in &self.retired_channels {
            query.count_retired_channel(name, retired, Change::Add);
        }
        query.index_files(self.counts.files.is_some());
        query.counts
    }

    pub(crate) fn count_collection(
        &mut self,
        key: &CollectionId,
        collection: &Collection,
        change: Change,
    ) {
        for name in core::iter::once(&collection.name).chain(&collection.aliases) {
            let name = (collection.database.clone(), name.clone());
            if change == Change::Add {
                self.counts.names.insert(name, *key);
            } else {
                self.counts.names.remove(&name);
            }
        }
        for (shard, channel) in (0_u16..).map(Shard).zip(&collection.channels) {
            if change == Change::Add {
                self.counts.channels.insert(channel.name.clone(), (*key, shard));
            } else {
                self.counts.channels.remove(&channel.name);
            }
        }
        if let Some(load) = self.loads.get(key).cloned() {
            self.count_preparing(&load, collection.version, change);
        }
    }

    pub(crate) fn count_segment(&mut self, key: &SegmentKey, segment: &Segment, change: Change) {
        if !segment.is_present() {
            change.in_set(&mut self.counts.retired, *key);
        }
        let Some(load) = self.loads.get(&key.collection) else { return };
        for replica in &load.replicas {
            let key = ItemKey::segment(*replica, key.segment);
            let Some(item) = self.items.get(&key) else { continue };
            let stale = item.place.loading().is_none() && item.epoch.0 < segment.indexed.0;
            if stale {
                change.in_set(&mut self.counts.unindexed, key);
            }
            if segment.level == SegmentLevel::L0 {
                change.in_set(&mut self.counts.deletions, key);
            }
        }
    }

    pub(crate) fn count_membership(&mut self, key: &NodeId, group: &GroupName, change: Change) {
        change.in_set_of(&mut self.counts.groups, group.clone(), key);
    }

    pub(crate) fn count_replica(&mut self, key: &ReplicaId, replica: &Replica, change: Change) {
        let needs = self.counts.needs.get(&replica.collection).copied().unwrap_or_default();
        self.count_promised(replica, needs.bytes, change);
        change.in_set_of(&mut self.counts.group_replicas, replica.group.clone(), key);
        let listed: &[NodeId] = match &replica.members {
            Members::Whole => &[],
            Members::Listed(nodes) => nodes,
        };
        for node in listed.iter().chain(&replica.streaming) {
            change.in_set_of(&mut self.counts.listed, *node, key);
        }
    }

    /// An item got a place, or changed it. That it arrived where it was loaded happens most:
    /// then nothing changes of what its node is told.
    pub(crate) fn count_placed(
        &mut self,
        key: &ItemKey,
        old: Option<&Assignment>,
        new: &Assignment,
    ) {
        let arrived = old.filter(|old| match (old.place, new.place) {
            (Place::Loading { on: told }, Place::Serving { on }) => {
                told == on && old.epoch == new.epoch
            }
            _ => false,
        });
        if let Some(old) = arrived {
            return self.count_arrival(key, old, new);
        }
        if let Some(old) = old {
            self.count_item(key, old, Change::Remove);
        }
        self.count_item(key, new, Change::Add);
    }

    fn count_arrival(&mut self, key: &ItemKey, old: &Assignment, new: &Assignment) {
        let Some(about) = self.about(*key) else { return };
        if let Place::Loading { on } = old.place {
            self.count_loading(key, on, old, Change::Remove);
        }
        if new.epoch < about.indexed {
            Change::Add.in_set(&mut self.counts.unindexed, *key);
        }
        let counts = self.counts.replicas.entry(key.replica).or_default();
        shard(&mut counts.served, about.shard).count(about.needed, Change::Add);
        trim(&mut counts.served);
    }

    pub(crate) fn count_item(&mut self, key: &ItemKey, item: &Assignment, change: Change) {
        let Some(about) = self.about(*key) else { return };
        let copy = |node| CopyKey { node, key: *key };
        match item.place {
            Place::Loading { on } => {
                self.count_copy(copy(on), item.epoch, about, change);
                self.count_loading(key, on, item, change);
            }
            Place::Serving { on } => self.count_copy(copy(on), item.epoch, about, change),
            Place::Moving { from, held, to } => {
                if from != to {
                    self.count_copy(copy(from), held, about, change);
                }
                self.count_copy(copy(to), item.epoch, about, change);
                self.count_loading(key, to, item, change);
            }
        }
        let stale = item.place.loading().is_none() && item.epoch < about.indexed;
        if stale {
            change.in_set(&mut self.counts.unindexed, *key);
        }
        if about.deletions {
            change.in_set(&mut self.counts.deletions, *key);
        }
        let counts = self.counts.replicas.entry(key.replica).or_default();
        shard(&mut counts.placed, about.shard).count(about.needed, change);
        if item.place.serving().is_some() {
            shard(&mut counts.served, about.shard).count(about.needed, change);
        }
        trim(&mut counts.placed);
        trim(&mut counts.served);
        if counts.placed.is_empty() && counts.served.is_empty() {
            self.counts.replicas.remove(&key.replica);
        }
        if about.needed.any() {
            self.mark_lacking(about.collection, key.replica);
        }
    }

    /// A copy that is wanted on its node.
    fn count_copy(&mut self, copy: CopyKey, epoch: AssignmentEpoch, about: About, change: Change) {
        let told = Told { epoch, release: false };
        self.count_told(copy, told, Memory::Wanted(about.bytes), change);
        self.on_node(copy.node, |items| {
            change.count(&mut items.rows, about.rows);
            match copy.key.item {
                Item::Channel(_) => change.count(&mut items.channels, 1),
                Item::Segment(_) => change.count(&mut items.segments, 1),
            }
        });
    }

    /// A copy that its node is told of, wanted there or not.
    fn count_told(&mut self, copy: CopyKey, told: Told, memory: Memory, change: Change) {
        let (wanted, leaving) = match memory {
            Memory::Wanted(bytes) => (bytes, 0),
            Memory::Leaving(bytes) => (0, bytes),
        };
        self.on_node(copy.node, |items| {
            match change {
                Change::Add => items.items.insert(copy.key, told),
                Change::Remove => items.items.remove(&copy.key),
            };
            change.count(&mut items.bytes, wanted.saturating_add(leaving));
            change.count(&mut items.leaving, leaving);
        });
        let place = (copy.key.replica, copy.node);
        let held = self.counts.held.entry(place).or_default();
        change.count(&mut held.copies, 1);
        change.count(&mut held.bytes, wanted);
        if held.copies == 0 {
            self.counts.held.remove(&place);
        }
    }

    fn count_loading(&mut self, key: &ItemKey, node: NodeId, item: &Assignment, change: Change) {
        self.on_node(node, |items| change.count(&mut items.loading, 1));
        let pending = match key.item {
            Item::Channel(_) => &mut self.counts.pending_channels,
            Item::Segment(_) => &mut self.counts.pending_segments,
        };
        change.in_set(pending, (item.since, *key));
        if matches!(item.cause, Cause::Drain | Cause::Balance | Cause::Manual) {
            change.count(&mut self.counts.moving, 1);
        }
    }

    fn on_node(&mut self, node: NodeId, change: impl FnOnce(&mut NodeItems)) {
        let items = self.counts.nodes.entry(node).or_default();
        change(items);
        if *items == NodeItems::default() {
            self.counts.nodes.remove(&node);
        }
    }

    pub(crate) fn count_trouble(&mut self, key: &ItemKey, trouble: &Trouble, change: Change) {
        for node in trouble.cooldowns.keys() {
            change.in_set_of(&mut self.counts.cooling, *node, key);
        }
    }

    pub(crate) fn count_leaving(&mut self, key: &CopyKey, copy: &Leaving, change: Change) {
        let told = Told { epoch: copy.epoch, release: copy.told };
        self.count_told(*key, told, Memory::Leaving(copy.bytes), change);
        let by_item = (copy.collection, key.key.item, key.key.replica, key.node);
        change.in_set(&mut self.counts.leaving_items, by_item);
        if !copy.told {
            let shard = ShardKey { replica: key.key.replica, shard: copy.shard };
            change.in_set_of(&mut self.counts.leaving, shard, key);
        }
    }

    pub(crate) fn count_pin(&mut self, key: &ItemKey, pin: &Pin, change: Change) {
        change.in_set(&mut self.counts.pin_ends, (pin.until, *key));
    }

    pub(crate) fn count_item_load(&mut self, _: &ItemKey, load: &u64, change: Change) {
        let (total, load) = (self.counts.total_load, u128::from(*load));
        self.counts.total_load = match change {
            Change::Add => total.saturating_add(load),
            Change::Remove => total.saturating_sub(load),
        };
    }

    /// A load was put, changed or taken: if its targets or replicas are others, all its numbers are
    /// made anew.
    pub(crate) fn count_load(&mut self, old: Option<&Load>, new: Option<&Load>) {
        if let Some(old) = old {
            self.count_times(old, Change::Remove);
        }
        let kept: &[ReplicaId] = new.map_or(&[], |new| &new.replicas);
        let had: &[ReplicaId] = old.map_or(&[], |old| &old.replicas);
        for replica in had.iter().filter(|replica| !kept.contains(replica)) {
            self.counts.lacking.remove(replica);
            self.count_served(*replica);
        }
        let Some(new) = new else {
            if let Some(old) = old {
                self.counts.wanted.remove(&old.collection);
                self.count_needs(old, Need::default());
            }
            return;
        };
        self.count_times(new, Change::Add);
        let same = |old: &Load| {
            (&old.next, &old.current, &old.replicas) == (&new.next, &new.current, &new.replicas)
        };
        if old.is_some_and(same) {
            return;
        }
        self.count_wanted(new);
        for replica in &new.replicas {
            self.count_served(*replica);
        }
        self.count_lacking(new);
    }

    fn count_times(&mut self, load: &Load, change: Change) {
        if load.is_loading() {
            change.in_set(&mut self.counts.loading, (load.progress_at, load.collection));
        }
        let version = self.collections.get(&load.collection).map(|found| found.version);
        self.count_preparing(load, version.unwrap_or_default(), change);
    }

    fn count_preparing(&mut self, load: &Load, version: crate::epoch::Revision, change: Change) {
        if let Some(next) = load.next.as_ref().filter(|next| next.version < version) {
            change.in_set(&mut self.counts.preparing, (next.made_at, load.collection));
        }
    }

    /// Another need of a collection is one of each of its replicas.
    fn count_needs(&mut self, load: &Load, need: Need) {
        let before = self.counts.needs.get(&load.collection).copied().unwrap_or_default();
        if before == need {
            return;
        }
        let replicas = load.replicas.iter().filter_map(|replica| self.replicas.get(replica));
        let replicas: Vec<Arc<Replica>> = replicas.cloned().collect();
        for replica in replicas {
            self.count_promised(&replica, before.bytes, Change::Remove);
            self.count_promised(&replica, need.bytes, Change::Add);
        }
        if need.bytes == 0 {
            self.counts.needs.remove(&load.collection);
        } else {
            self.counts.needs.insert(load.collection, need);
        }
    }

    fn count_promised(&mut self, replica: &Replica, bytes: u64, change: Change) {
        if bytes == 0 || replica.phase == ReplicaPhase::Retiring {
            return;
        }
        let promised = self.counts.promised.entry(replica.group.clone()).or_default();
        change.count(promised, bytes);
        if *promised == 0 {
            self.counts.promised.remove(&replica.group);
        }
    }

    fn count_wanted(&mut self, load: &Load) {
        let (mut wanted, mut need) = (Vec::new(), Need::default());
        if let Some(collection) = self.collections.get(&load.collection) {
            for (at, channel) in (0_u16..).map(Shard).zip(&collection.channels) {
                shard(&mut wanted, at).count(Needed::channel(load, channel), Change::Add);
            }
        }
        for (_, segment) in self.segments.range(range_of(load.collection)) {
            let needed = Needed::segment(load, segment);
            shard(&mut wanted, segment.shard).count(needed, Change::Add);
            if needed.any() {
                Change::Add.count(&mut need.bytes, segment.bytes);
                need.largest = need.largest.max(segment.bytes);
            }
        }
        self.count_needs(load, need);
        trim(&mut wanted);
        if wanted.is_empty() {
            self.counts.wanted.remove(&load.collection);
        } else {
            self.counts.wanted.insert(load.collection, wanted);
        }
    }

    fn count_served(&mut self, replica: ReplicaId) {
        let mut counts = ReplicaCounts::default();
        for (key, item) in self.items.range(ItemKey::first(replica)..=ItemKey::last(replica)) {
            let Some(about) = self.about(*key) else { continue };
            shard(&mut counts.placed, about.shard).count(about.needed, Change::Add);
            if item.place.serving().is_some() {
                shard(&mut counts.served, about.shard).count(about.needed, Change::Add);
            }
        }
        trim(&mut counts.placed);
        trim(&mut counts.served);
        if counts == ReplicaCounts::default() {
            self.counts.replicas.remove(&replica);
        } else {
            self.counts.replicas.insert(replica, counts);
        }
    }

    fn count_lacking(&mut self, load: &Load) {
        for replica in &load.replicas {
            self.mark_lacking(load.collection, *replica);
        }
    }

    fn mark_lacking(&mut self, collection: CollectionId, replica: ReplicaId) {
        let all = |counts: &[ShardCounts]| counts.iter().map(|shard| u64::from(shard.any)).sum();
        let wanted: u64 = self.counts.wanted.get(&collection).map_or(0, |shards| all(shards));
        let placed: u64 =
            self.counts.replicas.get(&replica).map_or(0, |counts| all(&counts.placed));
        let change = if placed < wanted { Change::Add } else { Change::Remove };
        change.in_set(&mut self.counts.lacking, replica);
    }
}

/// The numbers of a shard, in a list that is as long as it has to be.
pub(crate) fn shard(counts: &mut Vec<ShardCounts>, shard: Shard) -> &mut ShardCounts {
    let at = shard.index();
    if counts.len() <= at {
        counts.resize(at.saturating_add(1), ShardCounts::default());
    }
    #[expect(clippy::indexing_slicing, reason = "the list was just made long enough")]
    &mut counts[at]
}

/// Numbers that say nothing are not kept, so that equal facts are equal lists.
pub(crate) fn trim(counts: &mut Vec<ShardCounts>) {
    while counts.last().is_some_and(|last| *last == ShardCounts::default()) {
        counts.pop();
    }
}
