//! Where searches may still arrive. A proxy goes on asking the leaders that it was told of for some
//! seconds, and each leader sends it wherever it last heard of a segment, whatever the state says.

use std::collections::{BTreeMap, BTreeSet};

use state::State;
use state::epoch::Timestamp;
use state::ids::{ChannelName, CollectionId, NodeId, ReplicaId, SegmentId, Shard};
use state::items::{Item, ItemKey, ShardKey};
use state::loads::Load;

use super::{At, Channel, RESTS_MS, Seen, Slot};
use crate::found::Found;
use crate::session::server;

/// Who has which channel, gathered once for a decision.
pub(super) struct Leaders<'a> {
    /// By channel: the nodes that lead it, or begin or end to.
    all: BTreeMap<&'a str, BTreeSet<NodeId>>,
    going: BTreeSet<(NodeId, CollectionId, Shard)>,
}

impl<'a> Leaders<'a> {
    pub(super) fn of(state: &State, seen: &'a Seen, busy: &'a BTreeSet<Slot>) -> Self {
        let views =
            seen.found.iter().flat_map(|(node, has)| has.views.keys().map(|it| (*node, it)));
        let called = busy.iter().filter_map(|slot| match slot {
            Slot::Channel(node, channel) => Some((*node, channel)),
            Slot::Segment(..) | Slot::Partitions(..) => None,
        });
        let mut all: BTreeMap<&str, BTreeSet<NodeId>> = BTreeMap::new();
        for (node, channel) in views.chain(called).filter(|(it, _)| state.live_id(*it).is_some()) {
            all.entry(channel).or_default().insert(node);
        }
        let copies = state.leaving_copies();
        let told = copies.filter(|(copy, it)| it.told && matches!(copy.key.item, Item::Channel(_)));
        Self { all, going: told.map(|(copy, it)| (copy.node, it.collection, it.shard)).collect() }
    }

    /// Whether a node is to give up a channel. It does so even if another replica wants the channel
    /// there: as it is, it would go on sending searches to the copies of the old one.
    pub(super) fn goes(&self, node: NodeId, collection: CollectionId, shard: Shard) -> bool {
        self.going.contains(&(node, collection, shard))
    }
}

/// When nodes gave up channels of which they had shown a target.
#[derive(Debug, Clone, Default)]
pub struct Departures {
    /// What happened before is not known, so any node may have given up any channel just then.
    since: Timestamp,
    left: BTreeMap<(NodeId, String), Timestamp>,
}

impl Departures {
    /// For a leadership that begins now.
    #[must_use]
    pub fn since(now: Timestamp) -> Self {
        Self { since: now, left: BTreeMap::new() }
    }

    /// A node has this, and had that before.
    pub(super) fn observe(&mut self, node: NodeId, had: &Found, has: &Found, now: Timestamp) {
        self.left.retain(|_, at| now.since(*at) < RESTS_MS);
        let shown = had.views.iter().filter(|(_, view)| view.target > 0);
        let left = shown.filter(|(channel, _)| !has.views.contains_key(*channel));
        self.left.extend(left.map(|(channel, _)| ((node, channel.clone()), now)));
    }
}

impl At<'_> {
    /// Whether proxies may still take this node for the leader of a channel that it has given up.
    /// Were it to watch that again now, it would answer them with its growing rows alone. Nothing
    /// is promised of a first load, which therefore does not wait.
    pub(super) fn is_still_asked(&self, load: &Load, channel: &Channel) -> bool {
        let Departures { since, left } = &self.seen.departures;
        let left = left.get(&(self.node, channel.name.clone())).unwrap_or(since);
        load.current.is_some() && self.now.since(*left) < RESTS_MS
    }

    /// Whether a leader may still send searches to this node's copy of a segment. Released through
    /// that leader, its rows would be missed; released behind its back, searches fail, and Milvus
    /// 2.3.5 can then keep other segments locked for ever. So the copy waits until a leader that
    /// stays has been told of another one, and a leader that goes has gone.
    pub(super) fn is_searched(&self, channel: &Channel, segment: SegmentId) -> bool {
        let mut leaders = self.leaders.all.get(channel.name.as_str()).into_iter().flatten();
        leaders.any(|node| self.may_send_here(*node, channel, segment))
    }

    fn may_send_here(&self, node: NodeId, channel: &Channel, segment: SegmentId) -> bool {
        let state = self.state;
        let shard = self.shard_at(node, channel);
        let Some(view) = self.seen.found.get(&node).and_then(|has| has.views.get(&channel.name))
        else {
            // A leader that goes lists the channel no more while its last searches still run.
            return shard.is_none() || self.seen.exiting.contains_key(&node);
        };
        let known = view.segments.get(&segment).map(|(at, _)| *at);
        // A call under way may name this copy. The present leader has acknowledged a later one.
        let may_learn = shard.and_then(|it| state.shard_leader(it)) != Some(node)
            && self.busy.contains(&Slot::Channel(node, channel.name.clone()));
        // Without another copy there is nothing to wait for, and it may need the room of this one.
        (may_learn || known.is_some_and(|at| server(state, self.node) == Some(at)))
            && shard.is_none_or(|it| self.is_served(ItemKey::segment(it.replica, segment)))
    }

    /// Whether a leader that forgot this copy of a segment would answer without its rows.
    pub(super) fn is_last(&self, key: ItemKey, channel: &Channel, segment: SegmentId) -> bool {
        let current = self.state.load(channel.collection).and_then(|load| load.current.as_ref());
        let found = self.state.segment(channel.collection, segment);
        !self.is_served(key) && current.zip(found).is_some_and(|(current, it)| current.has(it))
    }

    fn is_served(&self, key: ItemKey) -> bool {
        self.state.item(key).is_some_and(|item| item.place.serving().is_some())
    }

    /// As what a node has a channel; none: it is to give the channel up.
    fn shard_at(&self, node: NodeId, channel: &Channel) -> Option<ShardKey> {
        let state = self.state;
        let (load, items) = state.load(channel.collection).zip(state.node_items(node))?;
        let (_, shard) = state.shard_named(&ChannelName::new(&channel.name).ok()?)?;
        let is_told = |it: &ReplicaId| items.items.contains_key(&ItemKey::channel(*it, shard));
        let replica = load.replicas.iter().copied().find(is_told)?;
        (!self.leaders.goes(node, channel.collection, shard)).then_some(ShardKey { replica, shard })
    }
}
