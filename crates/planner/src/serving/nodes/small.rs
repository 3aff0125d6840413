//! Picks the one node of a small replica.

use alloc::vec::Vec;

use state::ids::{NodeId, ReplicaId};
use state::items::ItemKey;
use state::items::candidate::NotItemCandidate;
use state::loads::replica::Replica;

use super::{Nodes, QueryWhy, candidates, fullness};

impl Nodes<'_> {
    /// The emptiest node that can take all of a small replica; it is taken. None: no node will.
    pub(in crate::serving) fn pick_for_all(
        &mut self,
        keys: &[ItemKey],
        replica: &Replica,
    ) -> Result<Option<NodeId>, QueryWhy> {
        let Some(first) = keys.first() else { return Ok(None) };
        let nodes = candidates(self.state, replica, first.item);
        let by_memory =
            nodes.iter().all(|it| self.loads.get(it).is_some_and(|it| it.usable.is_some()));
        let rank = |node: NodeId| {
            let load = self.loads.get(&node)?;
            Some((fullness(load, 0, by_memory), load.channels, node))
        };
        let mut ranked = Vec::from_iter(nodes.into_iter().filter_map(rank));
        ranked.sort_unstable();
        let mut wait = None;
        for (.., node) in ranked {
            match self.take_all(keys, replica, node) {
                Ok(()) => return Ok(Some(node)),
                Err(why @ (QueryWhy::Busy | QueryWhy::Leaving)) => {
                    wait = wait.or(Some((node, why)))
                }
                Err(_) => {}
            }
        }
        let Some((node, why)) = wait else { return Ok(None) };
        // Single segments would take each slot that comes free, while this is not served at all.
        if why == QueryWhy::Busy && self.state.item(*first).is_none() {
            self.reserve(node);
        }
        Err(why)
    }

    /// Gives the node all of a small replica, or nothing.
    pub(in crate::serving) fn take_all(
        &mut self,
        keys: &[ItemKey],
        replica: &Replica,
        node: NodeId,
    ) -> Result<(), QueryWhy> {
        let (state, never) = (self.state, |why| QueryWhy::NotThere { node, why });
        let load = self.loads.get(&node).ok_or(never(NotItemCandidate::NotUp))?;
        let count = u64::try_from(keys.len()).unwrap_or(u64::MAX);
        if count > state.loads_max(node) || state.holders(replica.replica).any(|it| it == node) {
            return Err(never(NotItemCandidate::NotMember));
        }
        let needed = state.replica_bytes(replica.collection);
        let free = load.usable.map_or(u64::MAX, |usable| usable.saturating_sub(load.used));
        let leaving = state.node_items(node).map_or(0, |it| it.leaving);
        if free.saturating_add(leaving) < needed {
            return Err(QueryWhy::NoRoom { needed, largest: free });
        }
        if load.slots < count {
            return Err(QueryWhy::Busy);
        }
        if free < needed {
            return Err(QueryWhy::Leaving);
        }
        keys.iter().try_for_each(|key| self.check(*key, replica, 0, node)).map_err(never)?;
        keys.iter().for_each(|key| self.give(node, *key, state.item_bytes(*key)));
        Ok(())
    }

    /// This node for a segment of a small replica. Another only if waiting for it would not help.
    pub(in crate::serving) fn pick_near(
        &mut self,
        key: ItemKey,
        replica: &Replica,
        bytes: u64,
        node: NodeId,
    ) -> Result<NodeId, QueryWhy> {
        let is_free = self.state.pin(key).is_none() && self.state.trouble(key).is_none();
        match self.check(key, replica, bytes, node) {
            Ok(()) if is_free => self.pick_node(key, replica, bytes, node),
            Err(NotItemCandidate::Busy { .. }) if is_free => Err(QueryWhy::Busy),
            _ => self.pick_wide(key, replica, bytes),
        }
    }

    /// Later stages of this plan leave the replica alone.
    pub(in crate::serving) fn postpone(&mut self, replica: ReplicaId) {
        self.postponed.insert(replica);
    }

    pub(in crate::serving) fn is_postponed(&self, replica: ReplicaId) -> bool {
        self.postponed.contains(&replica)
    }
}
