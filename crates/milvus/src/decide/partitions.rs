//! Which partitions each node searches. A node takes the list from the first call that gives it
//! anything of a collection, changes it only when told to, and never reports it. So the list is
//! known only from our own calls, and a new leader tells every node again.

use std::collections::{BTreeMap, BTreeSet};

use state::ids::{CollectionId, NodeId, PartitionId};

use super::{At, Call, Slot};
use crate::found::Found;
use crate::readers::visible;

/// What nodes were told in this leadership.
#[derive(Debug, Clone, Default)]
pub struct Partitions {
    lists: BTreeMap<(NodeId, CollectionId), (Vec<PartitionId>, Certainty)>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Certainty {
    /// The call is under way.
    Sent,
    Known,
    /// The call failed, or another one may have given the node another list.
    Unknown,
}

impl Partitions {
    /// A call is made.
    pub fn begun(&mut self, call: &Call) {
        if let Call::Partitions { node, collection, load, .. } = call {
            self.lists.insert((*node, *collection), (load.clone(), Certainty::Sent));
        }
    }

    /// A call has ended, however.
    pub fn ended(&mut self, call: &Call, succeeded: bool) {
        match call {
            Call::Partitions { node, collection, .. } => {
                if let Some((_, certainty)) = self.lists.get_mut(&(*node, *collection)) {
                    let known = succeeded && *certainty == Certainty::Sent;
                    *certainty = if known { Certainty::Known } else { Certainty::Unknown };
                }
            }
            // The node may have had nothing left of the collection just then.
            Call::Watch { node, channel, partitions, .. }
            | Call::Load { node, channel, partitions, .. } => {
                if let Some((list, certainty)) = self.lists.get_mut(&(*node, channel.collection))
                    && list != partitions
                {
                    *certainty = Certainty::Unknown;
                }
            }
            Call::Unwatch { .. }
            | Call::Index { .. }
            | Call::Tell { .. }
            | Call::Forget { .. }
            | Call::Show { .. }
            | Call::Shed { .. }
            | Call::Release { .. } => {}
        }
    }

    /// A node forgets its list with the last thing that it has of a collection.
    pub fn observe(&mut self, node: NodeId, has: &Found) {
        self.lists
            .retain(|(of, collection), _| *of != node || has.collections.contains_key(collection));
    }

    /// Forgets all other nodes.
    pub fn keep(&mut self, wanted: impl Fn(NodeId) -> bool) {
        self.lists.retain(|(node, _), _| wanted(*node));
    }

    pub(super) fn knows(&self, node: NodeId, of: CollectionId, wanted: &[PartitionId]) -> bool {
        let found = self.lists.get(&(node, of));
        found.is_some_and(|(list, certainty)| *certainty == Certainty::Known && list == wanted)
    }
}

impl At<'_> {
    /// Tells the node of each loaded collection whose list it is not known to have.
    pub(super) fn tell_partitions(&mut self) {
        let (node, told) = (self.node, &self.seen.partitions);
        for (collection, held) in &self.has.collections {
            let Some(load) = self.state.load(*collection).map(|load| visible(load)) else {
                continue;
            };
            if told.knows(node, *collection, &load) {
                continue;
            }
            self.decided.untold.insert(*collection);
            if self.busy.contains(&Slot::Partitions(node, *collection)) {
                continue;
            }
            // A partition that was dropped meanwhile is no longer in the catalogue.
            let listed = self.state.collection(*collection).into_iter();
            let listed = listed.flat_map(|found| found.partitions.keys());
            let before = told.lists.get(&(node, *collection)).into_iter().flat_map(|it| &it.0);
            let all: BTreeSet<PartitionId> = listed.chain(held).chain(before).copied().collect();
            let release = all.into_iter().filter(|it| load.binary_search(it).is_err()).collect();
            let call = Call::Partitions { node, collection: *collection, load, release };
            self.decided.calls.push(call);
        }
    }
}
