//! The memory and the load slots of each query node, with all that is under way and all that this
//! round has given or promised. These are the hard limits; `ranking` chooses within them.

mod ranking;

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;

use state::State;
use state::catalog::SegmentLevel;
use state::epoch::Timestamp;
use state::ids::{CollectionId, GroupName, NodeId, ReplicaId, Shard};
use state::items::candidate::NotItemCandidate;
use state::items::counts::Needed;
use state::items::{Item, ItemKey, Place};
use state::loads::replica::Replica;
use state::node::{Node, Role};

pub(super) use self::ranking::Ranking;
use super::balance::settled;
use super::needs::trial;
use super::refused::{Refused, candidates};
use super::report::{QueryReport, QueryStage, QueryWaiting, QueryWhy};
use super::unit::Small;
use crate::view::View;

/// A node in a plan.
#[derive(Debug, Clone, Copy)]
struct Load<'a> {
    node: &'a Arc<Node>,
    /// Bytes it will have, with those that are kept for what waits.
    used: u64,
    /// Bytes it may be filled to; none: it never said.
    usable: Option<u64>,
    /// The same as far as it is believed when nodes are compared.
    share: Option<u64>,
    /// Loads it may still be given.
    slots: u64,
    /// Channels that hold one of its slots while they wait for their deletions.
    hand_overs: u64,
    /// Whether this plan has given it anything.
    is_given: bool,
    /// Channels it will have.
    channels: u64,
    /// The reported load of the items it will have, as a share of all bytes.
    busy: u64,
}

/// The nodes as they were at one point of a round.
pub(super) struct Saved<'a>(BTreeMap<NodeId, Load<'a>>);

/// All query nodes in a plan.
#[derive(Debug)]
pub(super) struct Ledger<'a> {
    state: &'a State,
    now: Timestamp,
    loads: BTreeMap<NodeId, Load<'a>>,
    /// Items that were given a node in this plan.
    given: BTreeSet<ItemKey>,
    /// By group, for items of replicas that lack few.
    wide: BTreeMap<(GroupName, bool), Ranking>,
    /// What leaders have to take beside their channel, by collection and shard.
    deletions: BTreeMap<CollectionId, BTreeMap<Shard, u64>>,
    /// Resource groups in which a suspect is being tried, or a node is being freed for one.
    trying: BTreeSet<GroupName>,
    /// The suspects that this plan has given a node.
    tried: BTreeSet<(CollectionId, Item)>,
    /// Memory of all placed items.
    total_bytes: u64,
    /// Until when the segments of a replica wait for further workers that have kept them.
    pub(super) gathering: BTreeMap<ReplicaId, Timestamp>,
    pub(super) small: Small,
}

impl<'a> Ledger<'a> {
    pub(super) fn new(view: &View<'a>) -> Self {
        let state = view.state;
        let query = state.nodes().filter(|node| node.registration.role == Role::Query);
        let loads = query.filter(|node| state.live_id(node.node).is_some()).map(|node| {
            let items = state.node_items(node.node);
            let loading = u64::from(state.loads_under_way(node.node));
            let load = Load {
                node,
                used: items
                    .map_or(0, |items| items.bytes)
                    .saturating_add(state.overhead_bytes(node.node)),
                usable: state.usable_bytes(node.node),
                share: None,
                busy: 0,
                hand_overs: 0,
                is_given: false,
                slots: state.loads_max(node.node).saturating_sub(loading),
                channels: items.map_or(0, |items| u64::from(items.channels)),
            };
            (node.node, load)
        });
        let mut loads: BTreeMap<NodeId, Load<'a>> = loads.collect();
        let most = settled::most(loads.values().filter_map(|load| load.usable));
        for load in loads.values_mut() {
            load.share = load.usable.map(|usable| usable.min(most));
        }
        let mut ledger = Self {
            total_bytes: loads.keys().map(|it| state.held_bytes(*it)).fold(0, u64::saturating_add),
            gathering: BTreeMap::new(),
            small: Small::of(state),
            trying: state
                .trials()
                .filter_map(|(_, key)| Some(state.replica(key.replica)?.group.clone()))
                .collect(),
            tried: BTreeSet::new(),
            state,
            now: view.time(),
            loads,
            given: BTreeSet::new(),
            wide: BTreeMap::new(),
            deletions: BTreeMap::new(),
        };
        state.placed_loads().for_each(|(node, load)| ledger.add_load(node, load));
        state.loading_channels().for_each(|(key, node)| ledger.count_hand_over(node, key));
        ledger
    }

    fn count_hand_over(&mut self, node: NodeId, key: ItemKey) {
        if self.state.awaits_deletions(node, key)
            && let Some(load) = self.loads.get_mut(&node)
        {
            load.hand_overs = load.hand_overs.saturating_add(1);
        }
    }

    /// A tenth of all load weighs as much as a tenth of all bytes.
    fn add_load(&mut self, node: NodeId, load: u64) {
        let bytes = u128::from(load) * u128::from(self.total_bytes);
        if let Some(bytes) = bytes.checked_div(self.state.total_load())
            && let Some(node) = self.loads.get_mut(&node)
        {
            node.busy = node.busy.saturating_add(bytes.try_into().unwrap_or(u64::MAX));
        }
    }

    /// What is loaded again where it is has two copies until it is served.
    pub(super) fn count_reloads(&mut self) {
        for (_, key) in self.state.pending_items() {
            let place = self.state.item(key).map(|item| item.place);
            if let Some(Place::Moving { from, to, .. }) = place
                && from == to
                && let Some(load) = self.loads.get_mut(&to)
            {
                load.used = load.used.saturating_add(self.state.item_bytes(key));
            }
        }
    }

    /// Memory that a node needs to have an item with all that follows it there: of a channel, the
    /// segments of deletions of its shard.
    pub(super) fn bytes_with(&mut self, key: ItemKey, replica: &Replica) -> u64 {
        let Item::Channel(shard) = key.item else { return self.state.item_bytes(key) };
        let state = self.state;
        let shards = self.deletions.entry(replica.collection).or_insert_with(|| {
            let mut shards: BTreeMap<Shard, u64> = BTreeMap::new();
            let Some(load) = state.load(replica.collection) else { return shards };
            for (_, segment) in state.segments_of(replica.collection) {
                if segment.level == SegmentLevel::L0 && Needed::segment(load, segment).any() {
                    let bytes = shards.entry(segment.shard).or_default();
                    *bytes = bytes.saturating_add(segment.bytes);
                }
            }
            shards
        });
        shards.get(&shard).copied().unwrap_or_default()
    }

    /// Exactly this node, if it may get the item; it is taken.
    pub(super) fn pick_node(
        &mut self,
        key: ItemKey,
        replica: &Replica,
        bytes: u64,
        node: NodeId,
    ) -> Result<NodeId, QueryWhy> {
        match self.check(key, replica, bytes, node) {
            Ok(()) => {
                self.give(node, key, bytes);
                Ok(node)
            }
            Err(why @ (NotItemCandidate::NotUp | NotItemCandidate::NotMember)) => {
                Err(QueryWhy::NotThere { node, why })
            }
            Err(reason) => {
                let mut refused = Refused::default();
                refused.add(reason);
                Err(self.why(key, replica, bytes, refused))
            }
        }
    }

    /// Whether an item of this size fits while it is loaded, when it takes more than afterwards.
    pub(super) fn has_room(
        &self,
        node: NodeId,
        bytes: u64,
        peak_percent: u64,
    ) -> Result<(), QueryWhy> {
        let needed = (bytes / 100).saturating_mul(peak_percent).max(bytes);
        let usable = self.loads.get(&node).and_then(|load| Some((load.usable?, load.used)));
        match usable.map(|(usable, used)| usable.saturating_sub(used)) {
            Some(largest) if largest < needed => Err(QueryWhy::NoRoom { needed, largest }),
            _ => Ok(()),
        }
    }

    /// The bytes that the node has free once it has released so many.
    pub(super) fn free_after(&self, node: NodeId, leaving: u64) -> u64 {
        self.loads.get(&node).map_or(0, |load| {
            load.usable.unwrap_or(u64::MAX).saturating_add(leaving).saturating_sub(load.used)
        })
    }

    /// What the node would have to release in order to take so many bytes.
    pub(super) fn shortage(&self, node: NodeId, bytes: u64) -> u64 {
        self.loads.get(&node).map_or(u64::MAX, |load| {
            load.used.saturating_add(bytes).saturating_sub(load.usable.unwrap_or(u64::MAX))
        })
    }

    /// Keeps memory for what has to wait, so that later needs do not take it.
    pub(super) fn book(&mut self, node: NodeId, bytes: u64) {
        self.loads.entry(node).and_modify(|load| load.used = load.used.saturating_add(bytes));
    }

    pub(super) fn save(&self) -> Saved<'a> {
        Saved(self.loads.clone())
    }

    /// Takes back what was booked since.
    pub(super) fn restore(&mut self, saved: Saved<'a>) {
        self.loads = saved.0;
    }

    /// Gives the node all of a small replica, or nothing.
    pub(super) fn take_all(
        &mut self,
        keys: &[ItemKey],
        replica: &Replica,
        node: NodeId,
    ) -> Result<(), QueryWhy> {
        let (state, never) = (self.state, |why| QueryWhy::NotThere { node, why });
        let load = self.loads.get(&node).ok_or(never(NotItemCandidate::NotUp))?;
        if load.slots < u64::try_from(keys.len()).unwrap_or(u64::MAX) {
            return Err(QueryWhy::Busy);
        }
        keys.iter().try_for_each(|key| self.check(*key, replica, 0, node)).map_err(never)?;
        keys.iter().for_each(|key| self.give(node, *key, state.item_bytes(*key)));
        Ok(())
    }

    /// Whether one more load fits beside what this node loads.
    pub(super) fn has_slot(&self, node: NodeId) -> bool {
        self.loads.get(&node).is_some_and(|load| load.slots > 0)
    }

    pub(super) fn give(&mut self, node: NodeId, key: ItemKey, bytes: u64) {
        self.given.insert(key);
        self.take(node, key.item, bytes);
        self.count_hand_over(node, key);
        self.add_load(node, self.state.item_load(key));
        if let Some(replica) = self.state.suspect(key).and(self.state.replica(key.replica)) {
            self.trying.insert(replica.group.clone());
            self.tried.insert((replica.collection, key.item));
            self.reserve(node);
        }
    }

    /// The node gets nothing more in this plan.
    pub(super) fn reserve(&mut self, node: NodeId) {
        self.loads.entry(node).and_modify(|load| load.slots = 0);
    }

    /// False: the group has a trial already.
    pub(super) fn claim_trial(&mut self, group: &GroupName) -> bool {
        self.trying.insert(group.clone())
    }

    /// Takes back a claim that came to nothing.
    pub(super) fn yield_trial(&mut self, group: &GroupName) {
        self.trying.remove(group);
    }

    /// Whether the item may be loaded there as far as suspects are concerned.
    pub(super) fn allows_trial(
        &self,
        key: ItemKey,
        replica: &Replica,
        node: NodeId,
    ) -> Result<(), NotItemCandidate> {
        let Some(suspect) = self.state.suspect(key) else { return Ok(()) };
        let until = trial::ready_at(suspect);
        if self.now < until {
            return Err(NotItemCandidate::Quarantined { until });
        }
        if self.now < trial::shuns_until(suspect)
            && trial::shuns(self.state, replica, key, suspect, node)
        {
            return Err(NotItemCandidate::AwaitsTurn);
        }
        // The trial of a channel includes its deletions. Beside any other, the state refuses them.
        let has_turn = !self.trying.contains(&replica.group) || self.state.trial_on(node).is_some();
        let is_fit = |load: &Load<'_>| !load.is_given && load.node.silent_ms == 0;
        let is_tried = self.tried.contains(&(replica.collection, key.item));
        if has_turn && !is_tried && self.loads.get(&node).is_some_and(is_fit) {
            return Ok(());
        }
        Err(NotItemCandidate::AwaitsTurn)
    }

    /// Later classes of this round leave the item alone.
    pub(super) fn set_aside(&mut self, key: ItemKey) {
        self.given.insert(key);
    }

    /// Whether an earlier class of this round gave the item a node, or set it aside.
    pub(super) fn is_given(&self, key: ItemKey) -> bool {
        self.given.contains(&key)
    }

    fn take(&mut self, node: NodeId, item: Item, bytes: u64) {
        let Some(load) = self.loads.get_mut(&node) else { return };
        load.used = load.used.saturating_add(bytes);
        load.slots = load.slots.saturating_sub(1);
        load.is_given = true;
        if matches!(item, Item::Channel(_)) {
            load.channels = load.channels.saturating_add(1);
        }
    }

    /// Whether the node may get the item now.
    pub(super) fn check(
        &self,
        key: ItemKey,
        replica: &Replica,
        bytes: u64,
        node: NodeId,
    ) -> Result<(), NotItemCandidate> {
        let load = self.loads.get(&node).ok_or(NotItemCandidate::NotUp)?;
        self.state.is_item_candidate(key, replica, load.node, self.now)?;
        // A channel keeps its slot until its deletions are loaded, and those need slots too.
        let is_short = || load.hand_overs >= self.state.loads_max(node).div_ceil(2);
        if load.slots == 0 || (self.state.awaits_deletions(node, key) && is_short()) {
            return Err(NotItemCandidate::Busy { loading: 0 });
        }
        match load.usable.map(|usable| usable.saturating_sub(load.used)) {
            Some(free) if free < bytes => Err(NotItemCandidate::NoRoom { free }),
            _ => self.allows_trial(key, replica, node),
        }
    }

    fn why(&self, key: ItemKey, replica: &Replica, bytes: u64, mut refused: Refused) -> QueryWhy {
        let nodes = candidates(self.state, replica, key.item);
        let busy = |node: &NodeId| self.loads.get(node).is_some_and(|load| load.slots == 0);
        refused.busy |= nodes.iter().any(busy);
        refused.why(self.state, key, replica, bytes)
    }

    /// Why the node gets nothing for a while.
    fn left_out(&self, node: NodeId) -> Option<QueryWhy> {
        let ahead = |until: &Timestamp| self.now < *until;
        let silent = self.state.silent_until(node).filter(ahead);
        let exhausted = self.state.exhausted_until(node).filter(ahead);
        let silent = silent.map(|until| QueryWhy::Silent { until });
        silent.or(exhausted.map(|until| QueryWhy::Exhausted { until }))
    }

    pub(super) fn takes_items(&self, node: NodeId) -> bool {
        self.left_out(node).is_none()
    }

    /// Nodes that get nothing for a while.
    pub(super) fn report_exhausted(&self, report: &mut QueryReport) {
        for node in self.loads.keys() {
            if let Some(why) = self.left_out(*node) {
                let waiting = QueryWaiting::new(QueryStage::Exhausted, why);
                report.waits(QueryWaiting { node: Some(*node), ..waiting });
            }
        }
    }
}
