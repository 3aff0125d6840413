//! Query nodes while a plan grows: what each will have, ranked by how full it is. A node is picked
//! by the least score; hard limits first (memory, loads at a time), the score second.

mod small;

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;

use state::State;
use state::catalog::SegmentLevel;
use state::epoch::Timestamp;
use state::ids::{CollectionId, GroupName, NodeId, ReplicaId, Shard};
use state::items::candidate::NotItemCandidate;
use state::items::counts::Needed;
use state::items::{Item, ItemKey, Place};
use state::loads::replica::{Members, Replica};
use state::node::{Node, Role};
use state::settings::Setting;

use super::refused::{Refused, candidates};
use super::report::{QueryReport, QueryStage, QueryWaiting, QueryWhy};
use super::tenants::Small;
use super::{settled, trials};
use crate::view::View;

/// A node in a plan.
#[derive(Debug, Clone, Copy)]
struct Load<'a> {
    node: &'a Arc<Node>,
    /// Bytes it will have.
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

/// Candidates of one kind, least first.
#[derive(Debug, Clone, Default)]
pub(super) struct Ranking {
    order: BTreeSet<(u128, NodeId)>,
    /// Bytes of this replica on each node, as far as the ranking weighs them.
    own: BTreeMap<NodeId, u64>,
    scores: BTreeMap<NodeId, u128>,
    by_memory: bool,
}

/// All query nodes in a plan.
#[derive(Debug)]
pub(super) struct Nodes<'a> {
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
    /// Small replicas that wait for one node to take them as a whole.
    postponed: BTreeSet<ReplicaId>,
}

/// A share of one: scores are parts of a billion.
const WHOLE: u128 = 1_000_000_000;
/// A replica that lacks more than this gets a ranking of its own.
pub(super) const FEW: usize = 8;

impl<'a> Nodes<'a> {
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
        let mut nodes = Self {
            total_bytes: loads.keys().map(|it| state.held_bytes(*it)).fold(0, u64::saturating_add),
            gathering: BTreeMap::new(),
            small: Small::of(state),
            postponed: BTreeSet::new(),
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
        state.placed_loads().for_each(|(node, load)| nodes.add_load(node, load));
        state.loading_channels().for_each(|(key, node)| nodes.count_hand_over(node, key));
        nodes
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

    /// The best node for a channel: one that has room for the deletions of its shard, too, if there
    /// is any.
    pub(super) fn pick_leader(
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
        self.pick_wide(key, replica, 0)
    }

    /// A ranking for one replica; `bytes` is what one of its items takes on average.
    pub(super) fn ranking(&self, replica: &Replica, item: Item, bytes: u64) -> Ranking {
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
    pub(super) fn pick_wide(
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
    pub(super) fn pick(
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
        let until = trials::ready_at(suspect);
        if self.now < until {
            return Err(NotItemCandidate::Quarantined { until });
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

    /// Later stages of this plan leave the item alone.
    pub(super) fn set_aside(&mut self, key: ItemKey) {
        self.given.insert(key);
    }

    /// Whether an earlier stage of this plan gave the item a node, or set it aside.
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

    fn check(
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

    /// Nodes that get nothing for a while.
    pub(super) fn report_exhausted(&self, report: &mut QueryReport) {
        for node in self.loads.keys() {
            let ahead = |until: &Timestamp| self.now < *until;
            let silent = self.state.silent_until(*node).filter(ahead);
            let exhausted = self.state.exhausted_until(*node).filter(ahead);
            let silent = silent.map(|until| QueryWhy::Silent { until });
            if let Some(why) = silent.or(exhausted.map(|until| QueryWhy::Exhausted { until })) {
                let waiting = QueryWaiting::new(QueryStage::Exhausted, why);
                report.waits(QueryWaiting { node: Some(*node), ..waiting });
            }
        }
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
