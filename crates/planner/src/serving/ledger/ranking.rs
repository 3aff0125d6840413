//! Chooses among the nodes that may have an item: the one that is least full.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use state::epoch::Timestamp;
use state::ids::{GroupName, NodeId, SegmentId};
use state::items::candidate::NotItemCandidate;
use state::items::{Item, ItemKey};
use state::loads::replica::{Members, Replica};
use state::settings::Setting;

use super::{Ledger, Load};
use crate::serving::refused::{Refused, candidates};
use crate::serving::report::QueryWhy;

/// A share of one: scores are parts of a billion.
const WHOLE: u128 = 1_000_000_000;

/// Candidates of one kind, least first.
#[derive(Debug, Clone, Default)]
pub(in crate::serving) struct Ranking {
    order: BTreeSet<(u128, NodeId)>,
    /// Bytes of this replica on each node, as far as the ranking weighs them.
    own: BTreeMap<NodeId, u64>,
    scores: BTreeMap<NodeId, u128>,
    by_memory: bool,
}

impl Ledger<'_> {
    /// The emptiest node that can take all of a small replica; it is taken.
    pub(in crate::serving) fn pick_for_all(
        &mut self,
        first: ItemKey,
        replica: &Replica,
        bytes: u64,
    ) -> Result<NodeId, QueryWhy> {
        let mut ranking = self.ranking(replica, Item::Segment(SegmentId(0)), 0);
        let channels = |node| self.loads.get(&node).map_or(0, |it| u128::from(it.channels));
        let then_by_channels = |&(score, node): &(u128, _)| {
            (score.saturating_mul(WHOLE).saturating_add(channels(node)), node)
        };
        ranking.order = ranking.order.iter().map(then_by_channels).collect();
        self.least(first, replica, bytes, &ranking)
    }

    /// The best node for a channel: one that has room for the deletions of its shard, too, if there
    /// is any.
    pub(in crate::serving) fn pick_leader(
        &mut self,
        key: ItemKey,
        replica: &Replica,
    ) -> Result<NodeId, QueryWhy> {
        let bytes = self.bytes_with(key, replica);
        if bytes > 0
            && let Ok(node) = self.pick_wide(key, replica, bytes)
        {
            return Ok(node);
        }
        // One that is served can wait for a slot. Elsewhere its hand-over would never end.
        let has_room_but_no_slot = |node: &NodeId| {
            let checked = self.check(key, replica, bytes, *node);
            matches!(checked, Err(NotItemCandidate::Busy { .. }))
                && self.shortage(*node, bytes) == 0
        };
        if bytes > 0
            && self.state.item(key).is_some()
            && candidates(self.state, replica, key.item).iter().any(has_room_but_no_slot)
        {
            return Err(QueryWhy::Busy);
        }
        self.pick_wide(key, replica, 0)
    }

    /// A ranking for one replica; `bytes` is what one of its items takes on average.
    pub(in crate::serving) fn ranking(&self, replica: &Replica, item: Item, bytes: u64) -> Ranking {
        let nodes = candidates(self.state, replica, item);
        let known = |node: &NodeId| self.loads.get(node).is_some_and(|load| load.usable.is_some());
        let mut ranking = Ranking { by_memory: nodes.iter().all(known), ..Ranking::default() };
        for node in nodes {
            let copies = u64::from(self.state.copies(replica.replica, node));
            ranking.own.insert(node, copies.saturating_mul(bytes));
            self.rank(&mut ranking, node, item);
        }
        ranking
    }

    /// The ranking of a whole group, for replicas that lack little.
    fn wide(&mut self, group: &GroupName, item: Item) -> Ranking {
        let key = (group.clone(), matches!(item, Item::Channel(_)));
        if let Some(ranking) = self.wide.remove(&key) {
            return ranking;
        }
        let nodes = self.state.accepted_in(group);
        let known = |node: &NodeId| self.loads.get(node).is_some_and(|load| load.usable.is_some());
        let mut ranking = Ranking { by_memory: nodes.iter().all(known), ..Ranking::default() };
        for node in &nodes {
            self.rank(&mut ranking, *node, item);
        }
        ranking
    }

    fn rank(&self, ranking: &mut Ranking, node: NodeId, item: Item) {
        if let Some(old) = ranking.scores.remove(&node) {
            ranking.order.remove(&(old, node));
        }
        let Some(load) = self.loads.get(&node).filter(|load| load.slots > 0) else { return };
        let score = match item {
            Item::Channel(_) => u128::from(load.channels)
                .saturating_mul(WHOLE)
                .saturating_add(fullness(load, 0, ranking.by_memory).min(WHOLE)),
            Item::Segment(_) => {
                let own = ranking.own.get(&node).copied().unwrap_or_default();
                fullness(load, own, ranking.by_memory)
            }
        };
        ranking.scores.insert(node, score);
        ranking.order.insert((score, node));
    }

    /// The best node for an item that is to be given one, in the ranking of its whole group.
    pub(in crate::serving) fn pick_wide(
        &mut self,
        key: ItemKey,
        replica: &Replica,
        bytes: u64,
    ) -> Result<NodeId, QueryWhy> {
        let listed = matches!(replica.members, Members::Listed(_));
        let channel = matches!(key.item, Item::Channel(_));
        if listed || (channel && self.state.flag(Setting::Streaming)) {
            let mut ranking = self.ranking(replica, key.item, bytes);
            return self.pick(key, replica, bytes, &mut ranking);
        }
        let mut ranking = self.wide(&replica.group, key.item);
        let found = self.pick(key, replica, bytes, &mut ranking);
        self.wide.insert((replica.group.clone(), channel), ranking);
        found
    }

    /// The best node for an item, in this ranking; it is taken.
    pub(in crate::serving) fn pick(
        &mut self,
        key: ItemKey,
        replica: &Replica,
        bytes: u64,
        ranking: &mut Ranking,
    ) -> Result<NodeId, QueryWhy> {
        let node = match self.pinned(key, replica, bytes) {
            Some(node) => node,
            None => self.least(key, replica, bytes, ranking)?,
        };
        let own = ranking.own.entry(node).or_default();
        *own = own.saturating_add(bytes.max(1));
        self.rank(ranking, node, key.item);
        Ok(node)
    }

    /// The first of the ranking that may get the item; it is taken. Nodes on which it failed come
    /// last, the most recent failure at the end: a node that refuses everything holds nothing, and
    /// would otherwise rank best every time.
    fn least(
        &mut self,
        key: ItemKey,
        replica: &Replica,
        bytes: u64,
        ranking: &Ranking,
    ) -> Result<NodeId, QueryWhy> {
        let mut refused = Refused::default();
        let cooldowns = self.state.trouble(key).map(|trouble| &trouble.cooldowns);
        let failed = |node: &NodeId| cooldowns.and_then(|all| all.get(node)).copied();
        let ranked = || ranking.order.iter().map(|(_, node)| *node);
        let mut again: Vec<(Timestamp, NodeId)> = match cooldowns {
            Some(_) => ranked().filter_map(|node| Some((failed(&node)?, node))).collect(),
            None => Vec::new(),
        };
        again.sort_unstable();
        let untried = ranked().filter(|node| failed(node).is_none());
        let found = untried.chain(again.into_iter().map(|(_, node)| node)).find(|node| match self
            .check(key, replica, bytes, *node)
        {
            Ok(()) => true,
            Err(reason) => {
                refused.add(reason);
                false
            }
        });
        let Some(node) = found else { return Err(self.why(key, replica, bytes, refused)) };
        self.give(node, key, bytes);
        Ok(node)
    }

    /// The node of the worker that is to have the item, if it may; it is taken.
    fn pinned(&mut self, key: ItemKey, replica: &Replica, bytes: u64) -> Option<NodeId> {
        let pin = self.state.pin(key)?;
        let node = self.state.node_by_name(&pin.worker)?.node;
        self.pick_node(key, replica, bytes, node).ok()
    }
}

/// How full a node is: a share of what it may be filled to, or bytes where some never said. What
/// the replica has there counts once more, so that its items are spread.
fn fullness(load: &Load<'_>, own: u64, by_memory: bool) -> u128 {
    let weighed = u128::from(own) + u128::from(load.used) + u128::from(load.busy);
    match load.share.filter(|_| by_memory) {
        Some(share) => {
            weighed.saturating_mul(WHOLE).checked_div(u128::from(share)).unwrap_or(u128::MAX)
        }
        None => weighed,
    }
}
