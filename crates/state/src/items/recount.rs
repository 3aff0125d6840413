//! Counts of all items of a whole state in one pass over the sorted tables: what `tally` arrives at
//! item by item, several times faster. Called after a restore, through `tally` alone.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use imbl::{OrdMap, OrdSet};

use crate::catalog::{Segment, SegmentKey, SegmentLevel};
use crate::decision::Cause;
use crate::epoch::{AssignmentEpoch, Timestamp};
use crate::ids::{NodeId, ReplicaId, SegmentId};
use crate::items::counts::{About, Counts, Held, Needed, NodeItems, ReplicaCounts, Told, range_of};
use crate::items::tally::{shard, trim};
use crate::items::{Assignment, Item, ItemKey, Place};
use crate::loads::Load;
use crate::loads::replica::Replica;
use crate::maps;
use crate::maps::{Change, FromSorted};
use crate::serving::tables::Serving;

/// What is gathered on the way.
#[derive(Default)]
struct Gathered {
    nodes: BTreeMap<NodeId, (NodeItems, Vec<(ItemKey, Told)>)>,
    held: Vec<((ReplicaId, NodeId), Held)>,
    /// Copies of the replica that is gone through now.
    copies: BTreeMap<NodeId, Held>,
    pending_channels: OrdSet<(Timestamp, ItemKey)>,
    pending_segments: OrdSet<(Timestamp, ItemKey)>,
    unindexed: OrdSet<ItemKey>,
    deletions: OrdSet<ItemKey>,
    moving: u32,
    replicas: OrdMap<ReplicaId, ReplicaCounts>,
}

impl Gathered {
    fn copy(&mut self, key: ItemKey, node: NodeId, epoch: AssignmentEpoch, about: About) {
        let (items, told) = self.nodes.entry(node).or_default();
        told.push((key, Told { epoch, release: false }));
        Change::Add.count(&mut items.bytes, about.bytes);
        Change::Add.count(&mut items.rows, about.rows);
        match key.item {
            Item::Channel(_) => Change::Add.count(&mut items.channels, 1),
            Item::Segment(_) => Change::Add.count(&mut items.segments, 1),
        }
        let held = self.copies.entry(node).or_default();
        Change::Add.count(&mut held.copies, 1);
        Change::Add.count(&mut held.bytes, about.bytes);
    }

    fn loading(&mut self, key: ItemKey, node: NodeId, item: &Assignment) {
        Change::Add.count(&mut self.nodes.entry(node).or_default().0.loading, 1);
        let pending = match key.item {
            Item::Channel(_) => &mut self.pending_channels,
            Item::Segment(_) => &mut self.pending_segments,
        };
        pending.insert((item.since, key));
        if matches!(item.cause, Cause::Drain | Cause::Balance | Cause::Manual) {
            Change::Add.count(&mut self.moving, 1);
        }
    }

    fn item(&mut self, key: ItemKey, item: &Assignment, about: About, counts: &mut ReplicaCounts) {
        match item.place {
            Place::Loading { on } => {
                self.copy(key, on, item.epoch, about);
                self.loading(key, on, item);
            }
            Place::Serving { on } => self.copy(key, on, item.epoch, about),
            Place::Moving { from, held, to } => {
                if from != to {
                    self.copy(key, from, held, about);
                }
                self.copy(key, to, item.epoch, about);
                self.loading(key, to, item);
            }
        }
        if item.place.loading().is_none() && item.epoch < about.indexed {
            self.unindexed.insert(key);
        }
        if about.deletions {
            self.deletions.insert(key);
        }
        shard(&mut counts.placed, about.shard).count(about.needed, Change::Add);
        if item.place.serving().is_some() {
            shard(&mut counts.served, about.shard).count(about.needed, Change::Add);
        }
    }

    fn replica(&mut self, counted: Option<(ReplicaId, ReplicaCounts)>) {
        let Some((replica, mut counts)) = counted else { return };
        let copies = core::mem::take(&mut self.copies).into_iter();
        self.held.extend(copies.map(|(node, copies)| ((replica, node), copies)));
        trim(&mut counts.placed);
        trim(&mut counts.served);
        if counts != ReplicaCounts::default() {
            self.replicas.insert(replica, counts);
        }
    }

    fn into(self, counts: &mut Counts) {
        let nodes = self.nodes.into_iter().map(|(node, (mut items, told))| {
            items.items = FromSorted::from_sorted(told);
            (node, items)
        });
        counts.nodes = maps::from_sorted(nodes);
        counts.held = maps::from_sorted(self.held);
        counts.pending_channels = self.pending_channels;
        counts.pending_segments = self.pending_segments;
        counts.unindexed = self.unindexed;
        counts.deletions = self.deletions;
        counts.moving = self.moving;
        counts.replicas = self.replicas;
    }
}

impl Serving {
    /// Counts all items; nothing was counted of them before.
    pub(crate) fn recount_items(&mut self) {
        let mut gathered = Gathered::default();
        let mut last: Option<(ReplicaId, ReplicaCounts)> = None;
        self.each_item(|key, item, about| {
            let Some(about) = about else { return };
            if last.as_ref().is_none_or(|(replica, _)| *replica != key.replica) {
                gathered.replica(last.replace((key.replica, ReplicaCounts::default())));
            }
            if let Some((_, counts)) = &mut last {
                gathered.item(key, item, about, counts);
            }
        });
        gathered.replica(last);
        gathered.into(&mut self.counts);
    }

    /// Goes through all items in order, with what is known of each.
    pub(crate) fn each_item(&self, mut see: impl FnMut(ItemKey, &Assignment, Option<About>)) {
        let mut items = self.items.iter().peekable();
        while let Some((first, _)) = items.peek() {
            let replica = first.replica;
            let mut known = self.replicas.get(&replica).map(|found| Known {
                replica: found,
                load: self.loads.get(&found.collection).map(|load| &**load),
                segments: self.segments.range(range_of(found.collection)),
                last: None,
            });
            while let Some((key, item)) = items.next_if(|(key, _)| key.replica == replica) {
                let about = known.as_mut().and_then(|known| known.about(self, *key));
                see(*key, item, about);
            }
        }
    }
}

/// What is known of one replica, while its items are gone through in order.
struct Known<'a, S> {
    replica: &'a Replica,
    load: Option<&'a Load>,
    segments: S,
    last: Option<(SegmentId, &'a Segment)>,
}

impl<'a, S: Iterator<Item = (&'a SegmentKey, &'a Segment)>> Known<'a, S> {
    /// What [`Serving::about`] says, for keys that ascend.
    fn about(&mut self, query: &Serving, key: ItemKey) -> Option<About> {
        let Item::Segment(wanted) = key.item else { return query.about(key) };
        let segment = loop {
            match self.last {
                Some((id, segment)) if id == wanted => break segment,
                Some((id, _)) if id > wanted => return None,
                _ => {
                    let (key, segment) = self.segments.next()?;
                    self.last = Some((key.segment, segment));
                }
            }
        };
        let needed = self.load.map(|load| Needed::segment(load, segment)).unwrap_or_default();
        Some(About {
            collection: self.replica.collection,
            shard: segment.shard,
            bytes: segment.bytes,
            rows: segment.rows,
            needed,
            indexed: AssignmentEpoch(segment.indexed.0),
            deletions: segment.level == SegmentLevel::L0,
        })
    }
}
