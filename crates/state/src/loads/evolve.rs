//! What events change of targets, and the end of what no target needs. Called by `evolve` alone.

use alloc::vec::Vec;

use crate::catalog::{PRESENT, Segment, SegmentKey};
use crate::ids::{CollectionId, PartitionId, ReplicaId, Shard};
use crate::items::counts::{Needed, range_of};
use crate::items::{Item, ItemKey, Place, ShardKey};
use crate::loads::{Load, Target};
use crate::serving::Writer;

/// Targets and ends.
impl Writer<'_> {
    /// Changes the targets of a load; what no target needs any more leaves, and what the catalogue
    /// has no more is forgotten once no target has it.
    pub(crate) fn retarget(&mut self, collection: CollectionId, change: impl FnOnce(&mut Load)) {
        let Some(old) = self.query.loads.get(&collection).cloned() else { return };
        let mut new = Load::clone(&old);
        change(&mut new);
        self.query.put_load(self.sum, new.clone());
        let targets = |load: &Load| load.next.iter().chain(&load.current).cloned().collect();
        let (before, after): (Vec<Target>, Vec<Target>) = (targets(&old), targets(&new));
        let all = !before.iter().all(|old| after.iter().any(|new| follows(old, new)));
        let candidates: Vec<(crate::ids::SegmentId, Segment)> = if all {
            let range = self.query.segments.range(range_of(collection));
            range.map(|(key, segment)| (key.segment, *segment)).collect()
        } else {
            let retired = self.query.counts.retired.range(range_of(collection));
            let found = retired.filter_map(|key| Some((*key, *self.query.segments.get(key)?)));
            found.map(|(key, segment)| (key.segment, segment)).collect()
        };
        for (segment, record) in candidates {
            if Needed::segment(&new, &record).any() {
                continue;
            }
            for replica in &new.replicas {
                self.shed(ItemKey::segment(*replica, segment));
            }
            if !record.is_present() {
                let key = SegmentKey { collection, segment };
                self.forget_segment(&key);
            }
        }
        self.forget_growing(collection, Some(&new));
    }

    pub(crate) fn forget_growing(&mut self, collection: CollectionId, load: Option<&Load>) {
        let gone: Vec<_> = self
            .query
            .growing
            .range(range_of(collection))
            .filter(|(_, growing)| {
                let targets = load.map(|load| [&load.next, &load.current]);
                let needed = targets.into_iter().flatten().flatten();
                growing.until != PRESENT
                    && !needed.into_iter().any(|target| target.has_growing(growing))
            })
            .map(|(key, _)| *key)
            .collect();
        gone.iter().for_each(|key| self.query.take_growing(self.sum, key));
    }

    /// All copies of an item leave; its failed loads and its pin are forgotten.
    pub(crate) fn shed(&mut self, key: ItemKey) {
        self.query.take_trouble(self.sum, &key);
        self.query.take_pin(self.sum, &key);
        self.query.take_item_load(self.sum, &key);
        let Some(old) = self.query.items.get(&key).copied() else { return };
        let mut copies = Vec::with_capacity(2);
        match old.place {
            Place::Loading { on } => copies.push((on, old.epoch, false)),
            Place::Serving { on } => copies.push((on, old.epoch, true)),
            Place::Moving { from, held, to } if from != to => {
                copies.push((from, held, true));
                copies.push((to, old.epoch, false));
            }
            Place::Moving { to, .. } => copies.push((to, old.epoch, true)),
        }
        self.query.take_item(self.sum, &key);
        if old.place.serving().is_some() {
            match key.item {
                Item::Channel(shard) => {
                    self.leader_changed(ShardKey { replica: key.replica, shard });
                }
                Item::Segment(_) => self.touch_view(key),
            }
        }
        for (node, epoch, served) in copies {
            self.leave(node, key, epoch, served);
        }
    }

    pub(crate) fn remove_replica(&mut self, replica: ReplicaId) {
        let Some(record) = self.query.replicas.get(&replica).cloned() else { return };
        let range = ItemKey::first(replica)..=ItemKey::last(replica);
        let keys: Vec<ItemKey> = self.query.items.range(range).map(|(key, _)| *key).collect();
        // Channels come first: without leaders nothing has to wait before it is released.
        keys.into_iter().for_each(|key| self.shed(key));
        let shards =
            ShardKey { replica, shard: Shard(0) }..=ShardKey { replica, shard: Shard(u16::MAX) };
        let views: Vec<ShardKey> = self.query.views.range(shards).map(|(key, _)| *key).collect();
        views.iter().for_each(|shard| self.query.take_view(self.sum, shard));
        let range = ItemKey::first(replica)..=ItemKey::last(replica);
        let troubles: Vec<ItemKey> =
            self.query.troubles.range(range).map(|(key, _)| *key).collect();
        troubles.iter().for_each(|key| self.query.take_trouble(self.sum, key));
        let range = ItemKey::first(replica)..=ItemKey::last(replica);
        let pins: Vec<ItemKey> = self.query.pins.range(range).map(|(key, _)| *key).collect();
        pins.iter().for_each(|key| self.query.take_pin(self.sum, key));
        let range = ItemKey::first(replica)..=ItemKey::last(replica);
        for (key, _) in self.query.item_loads.clone().range(range) {
            self.query.take_item_load(self.sum, key);
        }
        self.change_load(record.collection, |load| load.replicas.retain(|kept| *kept != replica));
        self.query.take_replica(self.sum, &replica);
    }

    pub(crate) fn released(&mut self, collection: CollectionId) {
        let Some(load) = self.query.loads.get(&collection).cloned() else { return };
        load.replicas.iter().for_each(|replica| self.remove_replica(*replica));
        self.query.take_load(self.sum, collection);
        self.forget_demand(collection);
        let retired = self.query.counts.retired.range(range_of(collection));
        let retired: Vec<_> = retired.copied().collect();
        retired.iter().for_each(|key| self.forget_segment(key));
        self.forget_growing(collection, None);
    }
}

/// Whether only what the catalogue removed is in the one target and not in the other.
fn follows(old: &Target, new: &Target) -> bool {
    let has = |partition: &PartitionId| new.has_partition(*partition);
    old.version <= new.version && old.partitions.iter().all(has)
}
