//! The only writer of the query side: one arm for each event, and none for the rest, so that a new
//! one can't be forgotten. Total: an event that names what is not there changes nothing.

use alloc::sync::Arc;

use crate::digest::Sum;
use crate::epoch::{Revision, Timestamp};
use crate::ids::{CollectionId, GroupName, NodeId, NodeName, ReplicaId, Text};
use crate::items::capacity::Capacity;
use crate::items::reservation::Reservation;
use crate::limits;
use crate::loads::replica::{Replica, ReplicaPhase};
use crate::loads::{FailedLoad, Load, LoadStatus, Target};
use crate::node::NodeRef;
use crate::overrides::switch::{Checker, Off};
use crate::serving::event::QueryEvent;
use crate::serving::tables::{self, Serving};

/// The query side while an event changes it.
pub(crate) struct Writer<'a> {
    pub(crate) query: &'a mut Serving,
    pub(crate) sum: &'a mut Sum,
    pub(crate) now: Timestamp,
    pub(crate) revision: Revision,
    pub(crate) level: u32,
    pub(crate) collects_garbage: bool,
}

impl Writer<'_> {
    pub(crate) fn evolve(&mut self, event: &QueryEvent) {
        match event {
            QueryEvent::CatalogChanged { changes } => self.catalog_changed(changes),
            QueryEvent::GroupPut { name, config } => {
                self.query.put_group(self.sum, name, Arc::clone(config));
            }
            QueryEvent::GroupDropped { name } => self.query.take_group(self.sum, name),
            QueryEvent::NodeJoinedGroup { node, group } => self.joined_group(*node, group),
            QueryEvent::NodeLeftGroup { node, .. } => self.left_group(*node),
            QueryEvent::LoadChanged { load } => self.load_changed(load),
            QueryEvent::ReplicaPut { replica } => self.replica_put(replica),
            QueryEvent::ReplicaRemoved { replica } => self.remove_replica(*replica),
            QueryEvent::ReplicaServes { replica } => {
                self.change_replica(*replica, |replica| replica.phase = ReplicaPhase::Serving);
            }
            QueryEvent::MembersSet { replica, members } => {
                self.change_replica(*replica, |replica| replica.members = members.clone());
            }
            QueryEvent::StreamingSet { replica, nodes } => {
                self.change_replica(*replica, |replica| replica.streaming.clone_from(nodes));
            }
            QueryEvent::NextTargetSet { collection, target } => self.next_set(*collection, target),
            QueryEvent::TargetPromoted { collection } => self.promoted(*collection),
            QueryEvent::CollectionLoaded { collection } => self.collection_loaded(*collection),
            QueryEvent::LoadFailed { collection, reason } => self.load_failed(*collection, reason),
            QueryEvent::CollectionReleased { collection } => self.released(*collection),
            QueryEvent::ItemsPlaced { items, .. } => items.iter().for_each(|it| self.placed(it)),
            QueryEvent::ItemsServed { node, keys } => self.all_served(*node, keys),
            QueryEvent::ItemsReleased { node, keys } => self.copies_released(*node, keys),
            QueryEvent::ItemFailed { .. } => self.failed(event),
            QueryEvent::ItemsLost { node, .. } => self.lost(*node),
            QueryEvent::ViewAcked { shard, revision } => self.view_acked(*shard, *revision),
            QueryEvent::NodeExhausted { node, until } => self.exhausted(*node, *until),
            QueryEvent::CapacityChanged { node, bytes, cpus } => self.resized(*node, *bytes, *cpus),
            QueryEvent::SwitchSet { checker, active, reason } => {
                self.switch_set(checker, *active, reason);
            }
            QueryEvent::PositionPublished { collection, shard, id, position } => {
                self.published((*collection, *shard), *id, position);
            }
            QueryEvent::IdsAllocated { first, count } => self.allocated(*first, *count),
            QueryEvent::ItemsStaged { node, keys } => self.staged(*node, keys),
            QueryEvent::ItemDeadlineExtended { key } => self.extend_deadline(*key),
            QueryEvent::ItemsReserved { name, reservation } => self.reserved(name, reservation),
            QueryEvent::ReservationEnded { name } => self.query.take_reservation(self.sum, name),
            QueryEvent::ItemLoadsChanged { loads, .. } => self.item_loads(loads),
            QueryEvent::ItemsSuspected { death, items } => self.suspected(death, items),
            QueryEvent::ItemQuarantined { item, until } => self.quarantined(*item, *until),
            QueryEvent::QuarantineLifted { item } => self.lift_quarantine(*item),
            QueryEvent::ItemExcused { item } => self.excused(*item),
            QueryEvent::ItemAcquitted { key } => self.acquit(*key),
            QueryEvent::GarbageAged { horizon, channels } => self.garbage_aged(*horizon, channels),
            QueryEvent::GarbageConfirmed { segments, channels } => self.deleted(segments, channels),
            QueryEvent::GarbageForgotten { .. } => self.garbage_forgotten(),
            QueryEvent::OrphansFound { orphans } => self.orphans_found(orphans),
            QueryEvent::OnDemandSet { what, on_demand } => self.on_demand_set(what, *on_demand),
            QueryEvent::DemandDecided { collection, decision } => {
                self.demand_decided(*collection, decision);
            }
            QueryEvent::CollectionsHot { collections } => self.collections_hot(collections),
            QueryEvent::SegmentIdsRetired { of, segments } => self.ids_retired(*of, segments),
            QueryEvent::ChannelNamesRetired { of, channels } => self.names_retired(*of, channels),
            QueryEvent::ChannelsSuspected { death, channels, status } => {
                self.channels_suspected(death, channels, *status);
            }
            QueryEvent::ChannelsRetried { channels } => self.channels_retried(channels),
            QueryEvent::SegmentsRewritten { collection, hash } => self.rewrote(*collection, *hash),
            QueryEvent::LayoutChanged { collection } => self.layout_changed(*collection),
        }
    }

    fn reserved(&mut self, name: &NodeName, reservation: &Arc<Reservation>) {
        self.query.put_reservation(self.sum, name, Arc::clone(reservation));
    }

    fn catalog_changed(&mut self, changes: &[crate::catalog::CatalogChange]) {
        changes.iter().for_each(|it| self.catalog(it));
    }

    fn all_served(&mut self, node: NodeId, keys: &[crate::items::ItemKey]) {
        keys.iter().for_each(|key| self.served(node, *key));
        self.progressed(keys);
    }

    fn load_changed(&mut self, load: &Load) {
        if !self.query.loads.contains_key(&load.collection) {
            self.forget_demand(load.collection);
        }
        self.query.take_failed(self.sum, &load.collection);
        self.query.put_load(self.sum, load.clone());
    }

    fn joined_group(&mut self, node: NodeId, group: &GroupName) {
        self.query.put_membership(self.sum, &node, group.clone());
    }

    fn exhausted(&mut self, node: NodeId, until: Timestamp) {
        self.query.put_exhausted(self.sum, &node, until);
    }

    fn resized(&mut self, node: NodeRef, bytes: u64, cpus: u32) {
        self.query.put_capacity(self.sum, &node.node, Capacity { bytes, cpus, at: self.now });
    }

    fn switch_set(&mut self, checker: &Checker, active: bool, reason: &Text) {
        if active {
            return self.query.take_switch(self.sum, checker);
        }
        let off = Arc::new(Off { reason: reason.clone(), since: self.now });
        self.query.put_switch(self.sum, checker, off);
    }

    fn allocated(&mut self, first: u64, count: u32) {
        self.query.put_counter(self.sum, &tables::IDS, first.saturating_add(count.into()));
    }

    fn next_set(&mut self, collection: CollectionId, target: &Option<Target>) {
        let old = self.query.loads.get(&collection);
        let replaced = old.is_some_and(|load| load.next.is_some());
        self.retarget(collection, |load| load.next.clone_from(target));
        if replaced {
            self.preparation_changed(collection);
        }
    }

    fn promoted(&mut self, collection: CollectionId) {
        let (now, incomplete) = (self.now, self.incomplete(collection));
        self.retarget(collection, |load| {
            load.current = load.next.take();
            load.progress_at = now;
        });
        self.targets_changed(collection, &incomplete);
    }

    fn collection_loaded(&mut self, collection: CollectionId) {
        self.change_load(collection, |load| {
            load.status = LoadStatus::Loaded;
            let served = load.current.clone();
            for (partition, status) in &mut load.partitions {
                if served.as_ref().is_some_and(|served| served.has_partition(*partition)) {
                    *status = LoadStatus::Loaded;
                }
            }
        });
    }

    fn load_failed(&mut self, collection: CollectionId, reason: &Text) {
        let failed = FailedLoad { at: self.now, reason: reason.clone() };
        self.query.put_failed(self.sum, &collection, Arc::new(failed));
        self.forget_failed_loads();
    }

    fn replica_put(&mut self, replica: &Arc<Replica>) {
        let next = replica.replica.0.saturating_add(1);
        let present = self.query.counters.get(&tables::REPLICAS).copied();
        let next = present.unwrap_or(1).max(next);
        self.query.put_counter(self.sum, &tables::REPLICAS, next);
        self.query.put_replica(self.sum, &replica.replica, Arc::clone(replica));
    }

    pub(crate) fn change_load(&mut self, key: CollectionId, change: impl FnOnce(&mut Load)) {
        let Some(old) = self.query.loads.get(&key) else { return };
        let mut new = Load::clone(old);
        change(&mut new);
        self.query.put_load(self.sum, new);
    }

    pub(crate) fn change_replica(&mut self, key: ReplicaId, change: impl FnOnce(&mut Replica)) {
        let Some(old) = self.query.replicas.get(&key) else { return };
        let mut new = Replica::clone(old);
        change(&mut new);
        self.query.put_replica(self.sum, &key, Arc::new(new));
    }

    /// A node that is in no group is listed by no replica.
    fn left_group(&mut self, node: NodeId) {
        self.query.take_membership(self.sum, &node);
        let listed = self.query.counts.listed.get(&node).cloned().unwrap_or_default();
        for replica in listed {
            self.change_replica(replica, |replica| replica.forget(node));
        }
    }

    fn forget_failed_loads(&mut self) {
        while self.query.failed.len() > limits::FAILED_LOADS_MAX {
            let oldest = self.query.failed.iter().min_by_key(|(key, failed)| (failed.at, **key));
            let Some(key) = oldest.map(|(key, _)| *key) else { return };
            self.query.take_failed(self.sum, &key);
        }
    }
}
