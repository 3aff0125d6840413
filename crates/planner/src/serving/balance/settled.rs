//! What query nodes will have when nothing is on the way any more: what is being moved counts where
//! it goes, what is leaving counts nowhere. Balance judges by this, so that a move counts from the
//! decision on and only once.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use state::State;
use state::epoch::Timestamp;
use state::ids::{NodeId, ReplicaId};
use state::items::{Item, ItemKey, Place};
use state::node::Role;

use super::potential::Load;
use super::reported::Reported;

// How far balance believes what nodes say they can hold. Hard limits take every figure as it is;
// this is about shares: a figure that changes, or is out of all proportion, must not make items go
// to and fro.

/// A figure that changed counts once it has been the same for this long, in milliseconds.
const SETTLES_MS: u64 = 600_000;
/// What is said this soon after the registration is the first figure, in milliseconds.
const FIRST_MS: u64 = 30_000;
/// A node counts as so many times the median at most.
const MEDIANS_MAX: u64 = 8;

/// Loads of all live query nodes, and of which replica they have how many items.
#[derive(Debug)]
pub(in crate::serving) struct Settled<'a> {
    state: &'a State,
    nodes: BTreeMap<NodeId, Load>,
    /// Items of a replica that a node has now, and will not; below 0: it will have more.
    fewer: BTreeMap<(ReplicaId, NodeId), i64>,
}

impl<'a> Settled<'a> {
    pub(in crate::serving) fn new(state: &'a State) -> Self {
        let live = state.nodes().filter(|node| {
            node.registration.role == Role::Query && state.live_id(node.node).is_some()
        });
        let nodes = live.map(|node| {
            let items = state.node_items(node.node);
            let load = items.map_or_else(Load::default, |items| {
                let (segments, channels) = (u64::from(items.segments), u64::from(items.channels));
                Load([items.bytes, items.rows, segments, channels, 0])
            });
            (node.node, load)
        });
        let nodes = nodes.collect();
        let mut settled = Self { state, nodes, fewer: BTreeMap::new() };
        for (copy, leaving) in state.leaving_copies() {
            settled.take(copy.node, Load([leaving.bytes, 0, 0, 0, 0]));
            settled.count(copy.key.replica, copy.node, 1);
        }
        for (_, key) in state.pending_items() {
            if let Some(Place::Moving { from, to, .. }) = state.item(key).map(|item| item.place)
                && from != to
            {
                settled.take(from, load_of(state, key));
                settled.count(key.replica, from, 1);
            }
        }
        // Segments of deletions follow their channel. Were they weighed, a channel could go to and
        // fro for what it takes along.
        for key in state.deletions() {
            let place = state.item(key).map(|item| item.place);
            if let Some(node) = place.and_then(|place| place.loading().or(place.serving())) {
                settled.take(node, load_of(state, key));
                settled.count(key.replica, node, 1);
            }
        }
        settled
    }

    /// The same with the memory in use and the loads that nodes have reported.
    pub(in crate::serving) fn with_reports(state: &'a State) -> Self {
        let (mut settled, reported) = (Self::new(state), Reported::new(state));
        for (node, Load([bytes, ..])) in &mut settled.nodes {
            *bytes = reported.used_with(*node, *bytes);
        }
        for (node, load) in state.placed_loads() {
            settled.nodes.entry(node).and_modify(|it| *it = it.plus(Load::activity(load)));
        }
        settled
    }

    fn take(&mut self, node: NodeId, item: Load) {
        if let Some(load) = self.nodes.get_mut(&node) {
            *load = load.minus(item);
        }
    }

    fn count(&mut self, replica: ReplicaId, node: NodeId, fewer: i64) {
        let count = self.fewer.entry((replica, node)).or_default();
        *count = count.saturating_add(fewer);
    }

    /// The load of a node.
    pub(in crate::serving) fn load(&self, node: NodeId) -> Load {
        self.nodes.get(&node).copied().unwrap_or_default()
    }

    /// Items of a replica on a node.
    pub(in crate::serving) fn items(&self, replica: ReplicaId, node: NodeId) -> u64 {
        let copies = i64::from(self.state.copies(replica, node));
        let fewer = self.fewer.get(&(replica, node)).copied().unwrap_or_default();
        u64::try_from(copies.saturating_sub(fewer)).unwrap_or_default()
    }

    /// An item goes from one node to the other.
    pub(in crate::serving) fn moved(&mut self, key: ItemKey, item: Load, from: NodeId, to: NodeId) {
        self.take(from, item);
        if let Some(load) = self.nodes.get_mut(&to) {
            *load = load.plus(item);
        }
        self.count(key.replica, from, 1);
        self.count(key.replica, to, -1);
    }
}

/// What an item is to whoever has it.
pub(in crate::serving) fn load_of(state: &State, key: ItemKey) -> Load {
    let Item::Segment(segment) = key.item else { return Load([0, 0, 0, 1, 0]) };
    let replica = state.replica(key.replica);
    let record = replica.and_then(|replica| state.segment(replica.collection, segment));
    record.map_or_else(Load::default, |record| Load([record.bytes, record.rows, 1, 0, 0]))
}

/// Until when a node is left alone because what it can hold changed lately.
pub(in crate::serving) fn unsettled_until(
    state: &State,
    node: NodeId,
    now: Timestamp,
) -> Option<Timestamp> {
    let (capacity, session) = (state.capacity(node)?, state.live_id(node)?);
    let first = capacity.at <= session.registered_at.plus_ms(FIRST_MS);
    let until = capacity.at.plus_ms(SETTLES_MS);
    (!first && now < until).then_some(until)
}

/// The most that a node counts for beside these; without any there is no bound.
pub(in crate::serving) fn most(sizes: impl Iterator<Item = u64>) -> u64 {
    let mut sizes: Vec<u64> = sizes.collect();
    sizes.sort_unstable();
    let middle = sizes.len().saturating_sub(1) / 2;
    sizes.get(middle).map_or(u64::MAX, |median| median.saturating_mul(MEDIANS_MAX))
}
