//! Makes room on single nodes, for what cannot be cut: a segment, or a small replica.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use state::State;
use state::ids::{GroupName, NodeId};

use super::Resident;

/// The bytes that are free on some nodes, once they have released what they were told to.
#[derive(Debug)]
pub(super) struct Free(BTreeMap<NodeId, u64>);

impl Free {
    pub(super) fn on(state: &State, nodes: Vec<NodeId>) -> Self {
        Self(nodes.into_iter().filter_map(|it| Some((it, state.soon_free_bytes(it)?))).collect())
    }

    /// Also sets aside the room of the replicas that are about to be placed.
    pub(super) fn in_group(state: &State, group: &GroupName) -> Self {
        let mut free = Self::on(state, state.accepted_in(group));
        let lacking = state.lacking().filter(|it| state.holders(*it).next().is_none());
        for replica in lacking.filter_map(|it| state.replica(it)).filter(|it| it.group == *group) {
            free.take(state.replica_bytes(replica.collection));
        }
        free
    }

    /// From the emptiest node, as the planner would; none: it has not so much.
    pub(super) fn take(&mut self, bytes: u64) -> Option<NodeId> {
        let (node, free) = self.0.iter_mut().max_by_key(|(_, free)| **free)?;
        *free = free.checked_sub(bytes)?;
        Some(*node)
    }

    pub(super) fn leave_out(&mut self, node: NodeId) {
        self.0.remove(&node);
    }

    /// Finds the node on which the earliest of these residents free so many bytes, and returns
    /// those residents. Their memory then counts as free.
    pub(super) fn clear(
        &mut self,
        state: &State,
        bytes: u64,
        residents: impl Iterator<Item = Resident>,
    ) -> Option<Vec<Resident>> {
        let mut cleared: BTreeMap<NodeId, (u64, Vec<Resident>)> = BTreeMap::new();
        for resident in residents {
            for replica in state.staying_replicas(resident.collection).map(|it| it.replica) {
                for node in state.holders(replica) {
                    let Some(free) = self.0.get_mut(&node) else { continue };
                    let (would_be, victims) = cleared.entry(node).or_insert((*free, Vec::new()));
                    *would_be = would_be.saturating_add(state.bytes_on(replica, node));
                    victims.push(resident);
                    if *would_be >= bytes {
                        *free = *would_be;
                        return Some(core::mem::take(victims));
                    }
                }
            }
        }
        None
    }
}
