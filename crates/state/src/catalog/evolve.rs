//! What a change of the catalogue changes of its records. Called by `evolve`, and by `put` on a
//! copy, to see whether anything would change.

use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::catalog::{
    CatalogChange, Channel, Collection, CollectionSpec, Database, Growing, GrowingSpec, IndexState,
    PRESENT, Schema, Segment, SegmentKey, SegmentSpec,
};
use crate::epoch::Revision;
use crate::ids::{CollectionId, PartitionId, SegmentId, Shard, Text};
use crate::items::counts::range_of;
use crate::items::suspects::CollectionItem;
use crate::items::{CopyKey, Item, Leaving};
use crate::serving::Writer;

/// What the event of this handler changes.
impl Writer<'_> {
    pub(crate) fn catalog(&mut self, change: &CatalogChange) {
        match change {
            CatalogChange::Database { name, properties } => {
                self.query.put_database(self.sum, name, Arc::new(properties.clone()));
                self.forget_database(name);
            }
            CatalogChange::Collection(spec) => self.collection(spec),
            CatalogChange::Partition { collection, partition, name } => {
                self.change_collection(*collection, |found| {
                    found.partitions.insert(*partition, name.clone());
                });
            }
            CatalogChange::DropPartition { collection, partition } => {
                self.drop_partition(*collection, *partition);
            }
            CatalogChange::Segments { collection, put, grow, remove } => {
                self.segments(*collection, put, grow, remove);
            }
            CatalogChange::DropCollection { collection } => self.drop_collection(*collection),
            CatalogChange::Metadata { collection, metadata } => {
                for (segment, bytes) in metadata.iter().filter(|(_, bytes)| !bytes.0.is_empty()) {
                    let key = SegmentKey { collection: *collection, segment: *segment };
                    self.reclaim_files(bytes);
                    self.query.put_metadata(self.sum, &key, Arc::new(bytes.clone()));
                }
            }
        }
    }

    pub(super) fn change_collection(
        &mut self,
        key: CollectionId,
        change: impl FnOnce(&mut Collection),
    ) {
        let Some(old) = self.query.collections.get(&key) else { return };
        let mut new = Collection::clone(old);
        change(&mut new);
        if new != **old {
            self.query.put_collection(self.sum, &key, Arc::new(new));
        }
    }

    fn collection(&mut self, spec: &CollectionSpec) {
        let revision = self.revision;
        let old = self.query.collections.get(&spec.collection).cloned();
        let mut aliases = spec.aliases.clone();
        aliases.sort_unstable();
        aliases.dedup();
        let kept = old.as_ref().map(|old| Arc::clone(&old.schema));
        let schema = kept.filter(|schema| schema.bytes == spec.schema);
        let mut new = Collection {
            name: spec.name.clone(),
            aliases,
            database: spec.database.clone(),
            schema: schema.unwrap_or_else(|| Arc::new(Schema { bytes: spec.schema.clone() })),
            replica_number: spec.replica_number,
            groups: spec.groups.clone(),
            partitions: old.as_ref().map(|old| old.partitions.clone()).unwrap_or_default(),
            channels: old.as_ref().map(|old| old.channels.clone()).unwrap_or_default(),
            version: old.as_ref().map_or(revision, |old| old.version),
        };
        new.partitions.extend(spec.partitions.iter().cloned());
        for name in &spec.channels {
            if new.shard_of(name).is_none() {
                let channel = Channel { name: name.clone(), since: revision };
                new.channels.push(channel);
                new.version = revision;
                self.query.take_trim(self.sum, name);
            }
        }
        if old.as_deref() != Some(&new) {
            self.query.put_collection(self.sum, &spec.collection, Arc::new(new));
        }
    }

    fn segments(
        &mut self,
        collection: CollectionId,
        put: &[SegmentSpec],
        grow: &[GrowingSpec],
        remove: &[SegmentId],
    ) {
        let Some(found) = self.query.collections.get(&collection).cloned() else { return };
        let mut changed = false;
        for spec in put {
            changed |= self.put_sealed(collection, &found, spec);
        }
        for spec in grow {
            changed |= self.put_growing_spec(collection, &found, spec);
        }
        for segment in remove {
            changed |= self.remove_segment(collection, *segment);
        }
        if changed {
            let revision = self.revision;
            self.change_collection(collection, |found| found.version = revision);
        }
    }

    fn put_sealed(&mut self, id: CollectionId, found: &Collection, spec: &SegmentSpec) -> bool {
        let key = SegmentKey { collection: id, segment: spec.segment };
        let Some(shard) = found.shard_of(&spec.channel) else { return false };
        if let Some(old) = self.query.segments.get(&key).copied() {
            let built = spec.index == IndexState::Built && old.index != spec.index;
            if old.index != spec.index {
                let indexed = if built { self.revision } else { old.indexed };
                let new = Segment { index: spec.index, indexed, ..old };
                self.query.put_segment(self.sum, &key, new);
                if old.index == IndexState::Built {
                    self.index_dropped(&key, &old);
                }
                let item = Item::Segment(spec.segment);
                self.lift_quarantine(CollectionItem { collection: id, item });
            }
            return false;
        }
        let segment = Segment {
            partition: spec.partition,
            rows: spec.rows,
            bytes: spec.bytes,
            since: self.revision,
            until: PRESENT,
            indexed: Revision::default(),
            shard,
            level: spec.level,
            index: spec.index,
        };
        self.query.put_segment(self.sum, &key, segment);
        self.query.take_removed(self.sum, &key);
        self.end_growing(&key);
        true
    }

    fn put_growing_spec(
        &mut self,
        id: CollectionId,
        found: &Collection,
        spec: &GrowingSpec,
    ) -> bool {
        let key = SegmentKey { collection: id, segment: spec.segment };
        let Some(shard) = found.shard_of(&spec.channel) else { return false };
        let old = self.query.growing.get(&key).copied();
        let new = Growing {
            partition: spec.partition,
            shard,
            rows: spec.rows,
            since: old.map_or(self.revision, |old| old.since),
            until: PRESENT,
        };
        if old != Some(new) {
            self.query.put_growing(self.sum, &key, new);
        }
        // It was taken for an orphan.
        if self.query.removed.get(&key).is_some_and(|it| it.unneeded_at.is_some()) {
            self.query.take_removed(self.sum, &key);
        }
        old.is_none()
    }

    fn remove_segment(&mut self, collection: CollectionId, segment: SegmentId) -> bool {
        let key = SegmentKey { collection, segment };
        let grown = self.end_growing(&key);
        let Some(old) = self.query.segments.get(&key).copied() else { return grown };
        if !old.is_present() {
            return grown;
        }
        if self.query.loads.contains_key(&collection) {
            let until = self.revision;
            let new = Segment { until, ..old };
            self.query.put_segment(self.sum, &key, new);
        } else {
            self.forget_segment(&key);
        }
        true
    }

    fn end_growing(&mut self, key: &SegmentKey) -> bool {
        let Some(old) = self.query.growing.get(key).copied() else { return false };
        if old.until != PRESENT {
            return false;
        }
        if self.query.loads.contains_key(&key.collection) {
            let until = self.revision;
            self.query.put_growing(self.sum, key, Growing { until, ..old });
        } else {
            self.query.take_growing(self.sum, key);
        }
        true
    }

    fn drop_partition(&mut self, collection: CollectionId, partition: PartitionId) {
        let of = |found: PartitionId| found == partition;
        let sealed = self.query.segments.range(range_of(collection));
        let sealed = sealed.filter(|(_, segment)| of(segment.partition)).map(|(key, _)| *key);
        let growing = self.query.growing.range(range_of(collection));
        let growing = growing.filter(|(_, segment)| of(segment.partition)).map(|(key, _)| *key);
        let keys: Vec<_> = sealed.chain(growing).collect();
        for key in keys {
            self.remove_segment(collection, key.segment);
        }
        let revision = self.revision;
        self.change_collection(collection, |found| {
            if found.partitions.remove(&partition).is_some() {
                found.version = revision;
            }
        });
    }

    fn drop_collection(&mut self, collection: CollectionId) {
        let sealed = self.query.segments.range(range_of(collection)).map(|(key, _)| *key);
        let sealed: Vec<_> = sealed.collect();
        sealed.iter().for_each(|key| self.forget_segment(key));
        let growing = self.query.growing.range(range_of(collection)).map(|(key, _)| *key);
        let growing: Vec<_> = growing.collect();
        growing.iter().for_each(|key| self.query.take_growing(self.sum, key));
        let shards = (collection, Shard(0))..=(collection, Shard(u16::MAX));
        for (shard, _) in self.query.published.clone().range(shards) {
            self.query.take_published(self.sum, shard);
        }
        self.forget_leaving_channels(collection);
        for (item, _) in self.query.suspects.clone().range(CollectionItem::all_of(collection)) {
            self.query.take_suspect(self.sum, item);
        }
        let found = self.query.collections.get(&collection).cloned();
        for channel in found.iter().flat_map(|found| &found.channels) {
            self.channel_moved_on(collection, &channel.name);
        }
        self.query.take_collection(self.sum, &collection);
        self.query.take_failed(self.sum, &collection);
        self.query.take_retired_ids(self.sum, &collection);
        self.query.take_layouts(self.sum, &collection);
        self.query.take_rewrites(self.sum, &collection);
        self.on_demand_set(&crate::loads::demand::Marked::Collection(collection), None);
        self.forget_demand(collection);
        if let Some(found) = found {
            self.forget_database(&found.database);
        }
    }

    /// A database without collections that says nothing of those to come is gone.
    fn forget_database(&mut self, name: &Text) {
        let says =
            self.query.databases.get(name).is_some_and(|found| **found != Database::default());
        if !says && !self.query.has_collections(name) {
            self.query.take_database(self.sum, name);
        }
    }

    /// Nobody can name a channel of a collection that is gone: nodes are told nothing of it any
    /// more, and so have to let it go.
    fn forget_leaving_channels(&mut self, collection: CollectionId) {
        let gone = |(key, copy): &(&CopyKey, &Leaving)| {
            copy.collection == collection && matches!(key.key.item, Item::Channel(_))
        };
        let copies: Vec<CopyKey> =
            self.query.leaving.iter().filter(gone).map(|(key, _)| *key).collect();
        copies.iter().for_each(|copy| self.query.take_leaving(self.sum, copy));
    }
}
