//! What may be read of items: where they are, what is lacking or leaving, what shard leaders know.

use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::digest::hash128;
use crate::epoch::Timestamp;
use crate::ids::{ChannelName, CollectionId, NodeId, ReplicaId, Shard, Text};
use crate::items::counts::{Needed, NodeItems, Told};
use crate::items::{Assignment, CopyKey, Item, ItemKey, Leaving, ShardKey, ShardView, Trouble};
use crate::loads::Load;
use crate::loads::replica::{Replica, ReplicaPhase};
use crate::state::State;

/// Items.
impl State {
    /// Where an item is; none: it has no place.
    #[must_use]
    pub fn item(&self, key: ItemKey) -> Option<&Assignment> {
        self.query().items.get(&key)
    }

    /// All items of a replica that have a place, ascending.
    pub fn items_of(&self, replica: ReplicaId) -> impl Iterator<Item = (&ItemKey, &Assignment)> {
        self.query().items.range(ItemKey::first(replica)..=ItemKey::last(replica))
    }

    /// How many items have a place.
    #[must_use]
    pub fn item_count(&self) -> usize {
        self.query().items.len()
    }

    /// What a node has or is told to load; none: nothing.
    #[must_use]
    pub fn node_items(&self, node: NodeId) -> Option<&NodeItems> {
        self.query().counts.nodes.get(&node)
    }

    /// The last failed load of an item that is not served since.
    #[must_use]
    pub fn trouble(&self, key: ItemKey) -> Option<&Arc<Trouble>> {
        self.query().troubles.get(&key)
    }

    /// All items with a failed load, ascending.
    pub fn troubles(&self) -> impl Iterator<Item = (&ItemKey, &Arc<Trouble>)> {
        self.query().troubles.iter()
    }

    /// A copy that is no longer wanted.
    #[must_use]
    pub fn leaving(&self, node: NodeId, key: ItemKey) -> Option<&Leaving> {
        self.query().leaving.get(&CopyKey { node, key })
    }

    /// All copies that wait to be released, ascending by node and item.
    pub fn leaving_copies(&self) -> impl Iterator<Item = (&CopyKey, &Leaving)> {
        self.query().leaving.iter()
    }

    /// How many copies wait to be released.
    #[must_use]
    pub fn leaving_count(&self) -> usize {
        self.query().leaving.len()
    }

    /// Items whose index was finished after they were loaded, ascending.
    pub fn unindexed(&self) -> impl Iterator<Item = ItemKey> {
        self.query().counts.unindexed.iter().copied()
    }

    /// Segments of deletions that have a place, ascending.
    pub fn deletions(&self) -> impl Iterator<Item = ItemKey> {
        self.query().counts.deletions.iter().copied()
    }

    /// Items that are being loaded, channels first, the longest first.
    pub fn pending_items(&self) -> impl Iterator<Item = (Timestamp, ItemKey)> {
        let counts = &self.query().counts;
        counts.pending_channels.iter().chain(&counts.pending_segments).copied()
    }

    /// Items that are being loaded for another reason than drain, balance or a request.
    #[must_use]
    pub fn items_arriving(&self) -> usize {
        let counts = &self.query().counts;
        let pending = counts.pending_channels.len().saturating_add(counts.pending_segments.len());
        pending.saturating_sub(usize::try_from(counts.moving).unwrap_or(usize::MAX))
    }

    /// What was last heard of an item of this replica that could not be loaded.
    #[must_use]
    pub fn trouble_of(&self, replica: ReplicaId) -> Option<Text> {
        let range = ItemKey::first(replica)..=ItemKey::last(replica);
        let mut troubles = self.query().troubles.range(range);
        troubles.next().map(|(key, trouble)| {
            Text::cut(&alloc::format!("{key} on {}: {}", trouble.node, trouble.reason))
        })
    }

    /// Items that are on the way because of drain, balance or a request.
    #[must_use]
    pub fn items_moving(&self) -> u32 {
        self.query().counts.moving
    }

    /// Which targets need an item.
    #[must_use]
    pub fn needed(&self, key: ItemKey) -> Needed {
        self.query().about(key).map(|about| about.needed).unwrap_or_default()
    }

    /// The collection of a replica and the shard of its item.
    #[must_use]
    pub fn shard_of(&self, key: ItemKey) -> Option<(CollectionId, Shard)> {
        self.query().about(key).map(|about| (about.collection, about.shard))
    }

    /// The node that leads a shard.
    #[must_use]
    pub fn shard_leader(&self, shard: ShardKey) -> Option<NodeId> {
        self.query().leader_of(shard)
    }

    /// What the leader of a shard has to know and knows.
    #[must_use]
    pub fn shard_view(&self, shard: ShardKey) -> ShardView {
        self.query().views.get(&shard).copied().unwrap_or_default()
    }

    /// Whether a search sent to the leader of this shard finds all rows of the current target.
    #[must_use]
    pub fn is_serviceable(&self, collection: CollectionId, shard: ShardKey) -> bool {
        self.query().is_serviceable(collection, shard)
    }

    /// Whether the replica serves everything of the current target.
    #[must_use]
    pub fn serves_current(&self, replica: &Replica) -> bool {
        let wanted = self.wanted(replica.collection);
        let mut shards = (0_u16..).map(Shard).zip(wanted).filter(|(_, shard)| shard.current > 0);
        let some = wanted.iter().any(|shard| shard.current > 0);
        some && shards.all(|(shard, _)| {
            let shard = ShardKey { replica: replica.replica, shard };
            self.is_serviceable(replica.collection, shard)
        })
    }

    /// Whether some replica serves everything of the current target.
    #[must_use]
    pub fn is_readable(&self, load: &Load) -> bool {
        let mut replicas = load.replicas.iter().filter_map(|replica| self.replica(*replica));
        load.current.is_some() && replicas.any(|replica| self.serves_current(replica))
    }

    /// The replicas of a collection, without those that are being given up.
    pub fn staying_replicas(&self, collection: CollectionId) -> impl Iterator<Item = &Replica> {
        let ids = self.load(collection).into_iter().flat_map(|load| &load.replicas);
        let replicas = ids.filter_map(|replica| self.replica(*replica)).map(AsRef::as_ref);
        replicas.filter(|replica: &&Replica| replica.phase != ReplicaPhase::Retiring)
    }

    /// Whether the replica serves everything of the next target, and its leaders know it.
    #[must_use]
    pub fn serves_next(&self, replica: &Replica) -> bool {
        let wanted = self.wanted(replica.collection);
        let served = self.replica_counts(replica.replica).map_or(&[][..], |counts| &counts.served);
        let some = wanted.iter().any(|shard| shard.next > 0);
        let mut shards = (0_u16..).map(Shard).zip(wanted).filter(|(_, shard)| shard.next > 0);
        some && shards.all(|(shard, wanted)| {
            let key = ShardKey { replica: replica.replica, shard };
            let view = self.shard_view(key);
            served.get(shard.index()).is_some_and(|served| served.next == wanted.next)
                && self.shard_leader(key).is_some()
                && view.acked >= view.must.max(view.prepared)
        })
    }

    /// Whether an acknowledgement of this shard's view up to this revision would change anything.
    #[must_use]
    pub fn view_ack_matters(&self, shard: ShardKey, revision: crate::epoch::Revision) -> bool {
        let Some(view) = self.query().views.get(&shard) else { return false };
        if revision <= view.acked {
            return false;
        }
        let waits = view.acked < view.must.max(view.prepared);
        // A channel is trimmed only up to a position that its leaders are known to have reached.
        let may_trim = self.collects_garbage() && view.acked < view.changed;
        waits || may_trim || self.query().counts.leaving.contains_key(&shard)
    }
}

/// What the line of a segment takes in the digest of what a node is told.
const SEGMENT_BYTES: usize = 26;

/// What a query node is told, in terms that outlive a replica. Nothing of it is stored.
impl State {
    /// The collection and shard of an item that a node is told of; none: it is not.
    #[must_use]
    pub fn told_shard(&self, node: NodeId, key: ItemKey) -> Option<(CollectionId, Shard)> {
        let leaving = || self.leaving(node, key).map(|leaving| (leaving.collection, leaving.shard));
        self.shard_of(key).or_else(leaving)
    }

    /// The channel of an item that a node is told of; none: its collection is gone from the
    /// catalogue, so nobody could name it.
    #[must_use]
    pub fn told_channel(&self, node: NodeId, key: ItemKey) -> Option<&ChannelName> {
        let (collection, shard) = self.told_shard(node, key)?;
        self.collection(collection)?.channel_of(shard)
    }

    /// Digest of what a query node is told, as node and coordinator both compute it: the first 16
    /// bytes of blake3 over, for each directive by replica, channels in name order before segments
    /// in order of their ids: replica (8 bytes), kind (1 byte: 1 channel, 2 segment), for a channel
    /// the length of its name (4 bytes) and the name, for a segment its id (8 bytes), then epoch (8
    /// bytes) and release (1 byte); all numbers little endian.
    #[must_use]
    pub fn items_digest(&self, node: NodeId) -> [u8; 16] {
        let items = self.node_items(node).map(|items| &items.items);
        // A thousand nodes come back at once when the leader dies: each is one allocation.
        let lines = items.map_or(0, |items| items.len());
        let mut bytes = Vec::with_capacity(lines.saturating_mul(SEGMENT_BYTES));
        let mut channels: Vec<(&ChannelName, ItemKey, Told)> = Vec::new();
        for (key, told) in items.into_iter().flatten() {
            if channels.first().is_some_and(|(_, first, _)| first.replica != key.replica) {
                flush(&mut bytes, &mut channels);
            }
            match key.item {
                Item::Channel(_) => {
                    let name = self.told_channel(node, *key);
                    channels.extend(name.map(|name| (name, *key, *told)));
                }
                Item::Segment(segment) => {
                    flush(&mut bytes, &mut channels);
                    bytes.extend_from_slice(&key.replica.0.to_le_bytes());
                    bytes.push(2);
                    bytes.extend_from_slice(&segment.0.to_le_bytes());
                    put_told(&mut bytes, *told);
                }
            }
        }
        flush(&mut bytes, &mut channels);
        hash128(&bytes)
    }
}

/// The channels of one replica, which are kept in the order of their shards, by name.
fn flush(bytes: &mut Vec<u8>, channels: &mut Vec<(&ChannelName, ItemKey, Told)>) {
    channels.sort_unstable();
    for (name, key, told) in channels.drain(..) {
        let name = name.as_str().as_bytes();
        bytes.extend_from_slice(&key.replica.0.to_le_bytes());
        bytes.push(1);
        bytes.extend_from_slice(&u32::try_from(name.len()).unwrap_or(u32::MAX).to_le_bytes());
        bytes.extend_from_slice(name);
        put_told(bytes, told);
    }
}

fn put_told(bytes: &mut Vec<u8>, told: Told) {
    bytes.extend_from_slice(&told.epoch.0.to_le_bytes());
    bytes.push(u8::from(told.release));
}
