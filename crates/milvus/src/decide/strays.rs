//! What nodes have and nobody wants there: left by late calls and by former leaders. Only what is
//! of our catalogue is released: a group that knows nothing must not empty nodes that serve.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use state::State;
use state::ids::{CollectionId, NodeId, SegmentId};
use state::items::Item;

use super::{At, Call, Channel, Slot, Unwanted};
use crate::found::Found;

/// What nodes have of a collection that the catalogue does not know.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Stray {
    /// Which node.
    pub node: NodeId,
    /// Which collection.
    pub collection: CollectionId,
}

/// All of these, ascending.
#[must_use]
pub fn strays(state: &State, found: &BTreeMap<NodeId, Arc<Found>>) -> Vec<Stray> {
    let all = found.iter().flat_map(|(node, has)| {
        has.collections.keys().map(|collection| Stray { node: *node, collection: *collection })
    });
    let unknown = |stray: &Stray| state.collection(stray.collection).is_none();
    all.filter(unknown).collect()
}

impl At<'_> {
    pub(super) fn release_strays(&mut self) {
        let (segments, channels) = self.told();
        let state = self.state;
        let known = |collection: CollectionId| state.collection(collection).is_some();
        let has = self.has;
        for ((collection, segment), held) in &has.segments {
            let slot = Slot::Segment(self.node, *collection, *segment);
            let told = segments.contains(&(*collection, *segment));
            if told || !known(*collection) || self.busy.contains(&slot) {
                continue;
            }
            let channel = Channel { collection: *collection, name: held.channel.clone() };
            self.release(channel, *segment, Unwanted::Stray);
        }
        for (name, watched) in &self.has.channels {
            let slot = Slot::Channel(self.node, name.clone());
            let told = channels.contains(name);
            if told || !known(watched.collection) || self.busy.contains(&slot) {
                continue;
            }
            let channel = Channel { collection: watched.collection, name: name.clone() };
            self.decided.calls.push(Call::Unwatch { node: self.node, channel });
        }
    }

    /// What the node was told of, be it to have or to release it.
    fn told(&self) -> (BTreeSet<(CollectionId, SegmentId)>, BTreeSet<String>) {
        let (mut segments, mut channels) = (BTreeSet::new(), BTreeSet::new());
        let items = self.state.node_items(self.node).map(|items| &items.items);
        for (key, _) in items.into_iter().flatten() {
            let Some((collection, shard)) = self.state.told_shard(self.node, *key) else {
                continue;
            };
            match key.item {
                Item::Segment(segment) => {
                    segments.insert((collection, segment));
                }
                Item::Channel(_) => {
                    channels.extend(self.channel_of(collection, shard).map(|found| found.name));
                }
            }
        }
        (segments, channels)
    }
}
