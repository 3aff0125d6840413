//! What is placed together, and on which node: a segment, a channel with its deletions, or all of a
//! small replica. That lives on one node, so that the death of a node touches only the tenants that
//! live there. What is spread already stays so.

use alloc::vec::Vec;

use state::State;
use state::ids::{CollectionId, NodeId};
use state::items::candidate::{NotItemCandidate, TRIES_MAX};
use state::items::{Item, ItemKey, Place};
use state::loads::replica::{Priority, Replica, ReplicaPhase};
use state::settings::Setting;

use super::evict::{Claim, Need};
use super::ledger::Ranking;
use super::needs::trial;
use super::refused::candidates;
use super::report::QueryWhy;
use super::round::Round;

const ITEMS_MAX: u32 = 32;
/// A small collection takes at most this share of the smallest node.
const NODE_SHARE: u64 = 8;
/// The same for a marked one, for which room can be made on one node.
const MARKED_NODE_SHARE: u64 = 2;
/// With fewer collections than this, or than two for each node, only spreading evens out load.
const MANY: usize = 8;

/// Which collections are small.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Small {
    /// None: no collection is.
    smallest_node: Option<u64>,
    /// Those without a mark are, too.
    are_many: bool,
}

impl Small {
    pub(super) fn of(state: &State) -> Self {
        let nodes = || state.nodes().map(|it| it.node).filter(|it| state.group_of(*it).is_some());
        // Channels have nodes of their own with streaming, and Milvus' balancers spread by design.
        let is_on = !state.flag(Setting::Streaming) && state.balancer() == "weighted";
        let smallest = nodes().filter_map(|node| state.usable_bytes(node)).min();
        Self {
            smallest_node: is_on.then(|| smallest.unwrap_or(u64::MAX)),
            are_many: state.collection_count() >= MANY.max(nodes().count().saturating_mul(2)),
        }
    }

    /// Whether a marked collection with so many bytes and items is small.
    pub(super) fn has_marked(self, bytes: u64, items: usize) -> bool {
        self.smallest_node.is_some_and(|node| bytes <= node / MARKED_NODE_SHARE)
            && u32::try_from(items).is_ok_and(|it| it <= ITEMS_MAX)
    }

    pub(super) fn has(self, state: &State, replica: &Replica) -> bool {
        let items = || state.wanted(replica.collection).iter().map(|shard| shard.any);
        self.smallest_node.is_some_and(|node| {
            let most = match state.is_on_demand(replica.collection) {
                true => Some(node / MARKED_NODE_SHARE),
                false => self.are_many.then_some(node / NODE_SHARE),
            };
            most.is_some_and(|most| state.replica_bytes(replica.collection) <= most)
                && items().fold(0, u32::saturating_add) <= ITEMS_MAX
        })
    }

    /// Whether it is small, and no more than one node has anything of it.
    pub(super) fn is_together(self, state: &State, replica: &Replica) -> bool {
        self.has(state, replica) && state.holders(replica.replica).nth(1).is_none()
    }
}

/// The items of a replica that moves as a whole; none: one of them cannot move now. Deletions are
/// left out, since they follow their channel.
pub(super) fn movable(state: &State, replica: &Replica, on: NodeId) -> Option<Vec<ItemKey>> {
    let mut keys = Vec::new();
    for (key, item) in state.items_of(replica.replica) {
        if item.place != (Place::Serving { on })
            || state.pin(*key).is_some()
            || state.suspect(*key).is_some()
        {
            return None;
        }
        keys.extend((!state.holds_deletions(*key)).then_some(*key));
    }
    (!keys.is_empty()).then_some(keys)
}

/// The finaliser of SplitMix64.
pub(super) const fn mix(number: u64) -> u64 {
    let mixed = number.wrapping_add(0x9e37_79b9_7f4a_7c15);
    let mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    mixed ^ (mixed >> 31)
}

/// The rendezvous hash of a unit and a worker's name. A unit of a marked collection prefers the
/// worker with the highest, its home, which therefore has its files from the last load. `item` is
/// none for a whole replica.
pub(super) fn affinity(
    state: &State,
    collection: CollectionId,
    item: Option<Item>,
    node: NodeId,
) -> u64 {
    let name = state.node(node).map_or("", |it| it.registration.name.as_str());
    let item = match item {
        Some(Item::Segment(segment)) => mix(segment.0),
        Some(Item::Channel(shard)) => shard.0.into(),
        None => 0,
    };
    mix(mix(collection.0 ^ item) ^ u64::from(crc32fast::hash(name.as_bytes())))
}

/// Where a unit may go.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum To {
    Any,
    /// To the rest of its small replica, and elsewhere only if waiting would not help.
    Near(NodeId),
    Only(NodeId),
}

/// What needs a node.
#[derive(Debug, Clone, Copy)]
pub(super) struct Unit<'a> {
    pub(super) replica: &'a Replica,
    /// Its only or its first item.
    pub(super) key: ItemKey,
    pub(super) bytes: u64,
    pub(super) is_whole: bool,
    pub(super) to: To,
    /// It is served elsewhere meanwhile.
    pub(super) is_served: bool,
}

impl<'a> Unit<'a> {
    /// One item.
    pub(super) fn item(state: &State, replica: &'a Replica, key: ItemKey, to: To) -> Self {
        let is_served = state.item(key).is_some();
        Self { replica, key, bytes: state.item_bytes(key), is_whole: false, to, is_served }
    }

    /// All of a small replica.
    pub(super) fn whole(state: &State, replica: &'a Replica, first: ItemKey) -> Self {
        let bytes = state.replica_bytes(replica.collection);
        Self { bytes, is_whole: true, ..Self::item(state, replica, first, To::Any) }
    }

    fn is_waking(&self, state: &State) -> bool {
        let collection = self.replica.collection;
        state.is_on_demand(collection) && state.load(collection).is_some_and(|it| it.is_loading())
    }

    fn need(&self, state: &State) -> Need<'a> {
        let Replica { collection, group, priority, phase, .. } = self.replica;
        let is_joining = (*priority, *phase) == (Priority::Low, ReplicaPhase::Joining);
        let claim = match state.is_on_demand(*collection) {
            false if !self.is_served => Claim::All,
            true if is_joining && state.extra_replicas(*collection, group) > 0 => Claim::Cold,
            _ => Claim::Idle,
        };
        Need { collection: *collection, group, bytes: self.bytes, claim }
    }
}

impl Round<'_> {
    /// Gives the unit a node. Where that takes releases, it waits for them, and their memory is
    /// kept for it. `ranking`: that of its replica, if many of its items are placed in a row.
    pub(super) fn place(
        &mut self,
        unit: &Unit<'_>,
        ranking: Option<&mut Ranking>,
    ) -> Result<NodeId, QueryWhy> {
        let Unit { replica, key, bytes, .. } = *unit;
        if let Some(until) = trial::pause_of_collection(self, unit) {
            return Err(QueryWhy::Quarantined { until });
        }
        if let Some(placed) = self.place_as_preferred(unit) {
            return placed;
        }
        let picked = match (unit.to, ranking) {
            (To::Only(node), _) => self.ledger.pick_node(key, replica, bytes, node),
            _ if unit.is_whole => self.ledger.pick_for_all(key, replica, bytes),
            _ if matches!(key.item, Item::Channel(_)) => self.ledger.pick_leader(key, replica),
            (_, Some(ranking)) => self.ledger.pick(key, replica, bytes, ranking),
            (_, None) => self.ledger.pick_wide(key, replica, bytes),
        };
        match picked {
            Err(QueryWhy::NoRoom { .. }) if self.make_room(unit) => Err(QueryWhy::Releasing),
            Err(why @ (QueryWhy::Exhausted { .. } | QueryWhy::Failing { .. })) => {
                self.relieve_exhausted(unit);
                Err(why)
            }
            picked => picked,
        }
    }

    /// Gives a small replica one node, and returns it with the items for which it has slots now.
    /// The others follow their channel later.
    pub(super) fn place_whole(
        &mut self,
        replica: &Replica,
        keys: &[ItemKey],
    ) -> Result<(NodeId, Vec<ItemKey>), QueryWhy> {
        let (first, rest) = keys.split_first().ok_or(QueryWhy::Deferred)?;
        let node = self.place(&Unit::whole(self.state, replica, *first), None)?;
        let fitting =
            rest.iter().filter(|it| self.ledger.pick_node(**it, replica, 0, node).is_ok());
        let given = Vec::from_iter([first].into_iter().chain(fitting).copied());
        keys.iter().for_each(|key| self.ledger.set_aside(*key));
        Ok((node, given))
    }

    /// None: it has no preferred node, or should not wait for that.
    fn place_as_preferred(&mut self, unit: &Unit<'_>) -> Option<Result<NodeId, QueryWhy>> {
        let (state, Unit { replica, key, bytes, .. }) = (self.state, *unit);
        let is_marked = state.is_on_demand(replica.collection);
        let (node, nodes) = match unit.to {
            To::Near(node) => (node, Vec::from([node])),
            To::Any if is_marked && (unit.is_whole || matches!(key.item, Item::Segment(_))) => {
                let nodes = candidates(state, replica, key.item);
                let item = (!unit.is_whole).then_some(key.item);
                (self.home(replica.collection, item, bytes, &nodes)?, nodes)
            }
            To::Any | To::Only(_) => return None,
        };
        if state.pin(key).is_some() || state.trouble(key).is_some() {
            return None;
        }
        let why = match self.ledger.check(key, replica, bytes, node) {
            Ok(()) => return Some(self.ledger.pick_node(key, replica, bytes, node)),
            Err(NotItemCandidate::Busy { .. }) if unit.to != To::Any => QueryWhy::Busy,
            Err(NotItemCandidate::NoRoom { .. }) if is_marked && !self.gives_way(unit) => {
                self.clear_home(&unit.need(state), node, &nodes).then_some(QueryWhy::Releasing)?
            }
            Err(_) => return None,
        };
        self.ledger.book(node, bytes);
        Some(Err(why))
    }

    /// The one of these nodes that has the unit's files, unless it is much fuller than the others.
    pub(super) fn home(
        &self,
        collection: CollectionId,
        item: Option<Item>,
        bytes: u64,
        nodes: &[NodeId],
    ) -> Option<NodeId> {
        let home = *nodes.iter().max_by_key(|it| affinity(self.state, collection, item, **it))?;
        let slack = (self.state.usable_bytes(home)? / NODE_SHARE).max(bytes.saturating_mul(2));
        let others = Vec::from_iter(nodes.iter().copied().filter(|it| *it != home));
        (self.mean_free(&others) <= self.soon_free(home).saturating_add(slack)).then_some(home)
    }

    /// Whether the home has the memory soon. Cold collections go for that, unless the nodes have
    /// more free than the gaps that releases leave.
    pub(super) fn clear_home(&mut self, need: &Need<'_>, home: NodeId, nodes: &[NodeId]) -> bool {
        self.soon_free(home) >= need.bytes
            || self.mean_free(nodes) < need.bytes
                && self.find_room(&Need { claim: Claim::Cold, ..*need }, &[home]).is_some()
    }

    /// Whether it could be cleared once its cold collections are idle, which they mostly are soon.
    pub(super) fn home_clears_soon(
        &mut self,
        need: &Need<'_>,
        home: NodeId,
        nodes: &[NodeId],
    ) -> bool {
        let lack = need.bytes.saturating_sub(self.soon_free(home));
        self.mean_free(nodes) < need.bytes && self.eviction.cold_bytes(need.group, home) >= lack
    }

    fn mean_free(&self, nodes: &[NodeId]) -> u64 {
        let count = u64::try_from(nodes.len()).unwrap_or(u64::MAX);
        let shares = nodes.iter().filter_map(|node| self.soon_free(*node).checked_div(count));
        shares.fold(0, u64::saturating_add)
    }

    /// One of these nodes that has the memory once it has released what it is told to. As many
    /// collections are released for that as it takes.
    pub(super) fn find_room(&mut self, need: &Need<'_>, nodes: &[NodeId]) -> Option<NodeId> {
        let lack = |node: &NodeId| {
            let leaving = self.eviction.leaving(*node);
            (*node, self.ledger.shortage(*node, need.bytes).saturating_sub(leaving))
        };
        match nodes.iter().max_by_key(|node| self.soon_free(**node)).map(lack)? {
            (node, 0) => Some(node),
            _ => self.eviction.clear_node(need, &nodes.iter().map(lack).collect()),
        }
    }

    fn soon_free(&self, node: NodeId) -> u64 {
        self.ledger.free_after(node, self.eviction.leaving(node))
    }

    /// Whether the unit has memory soon, or will not need it.
    fn make_room(&mut self, unit: &Unit<'_>) -> bool {
        let (state, Unit { replica, key, bytes, .. }) = (self.state, *unit);
        if self.eviction.has_taken(replica.replica) {
            return true;
        }
        let mut nodes = match unit.to {
            To::Only(node) => Vec::from([node]),
            To::Any | To::Near(_) => candidates(state, replica, key.item),
        };
        nodes.retain(|node| {
            let checked = self.ledger.check(key, replica, bytes, *node);
            matches!(checked, Err(NotItemCandidate::NoRoom { .. }))
                && state.usable_bytes(*node) >= Some(bytes)
        });
        if nodes.is_empty() || !state.has_demand_marks() {
            return false;
        }
        let need = unit.need(state);
        let need = if self.gives_way(unit) { Need { claim: Claim::Nothing, ..need } } else { need };
        match self.find_room(&need, &nodes) {
            Some(node) => {
                self.ledger.book(node, bytes);
                true
            }
            // Nobody is searching it, so it need not hold up a drain, or be reported as down.
            None if need.claim != Claim::Cold && self.is_dispensable(unit) => {
                self.eviction.give_up(replica.collection, &replica.group)
            }
            None => {
                // Later loads would take each gap before it is large enough.
                let eviction = self.eviction.clone();
                let patient = Need { claim: Claim::Patient, ..need };
                if unit.is_waking(state) && self.find_room(&patient, &nodes).is_some() {
                    self.reserved.insert(replica.group.clone());
                }
                self.eviction = eviction;
                false
            }
        }
    }

    /// Keeps the room that was made for a load on demand, while its segments wait for their leader.
    pub(super) fn keep_room(&mut self, unit: &Unit<'_>) {
        let (state, Unit { replica, key, bytes, .. }) = (self.state, *unit);
        if unit.is_waking(state) {
            let nodes = candidates(state, replica, key.item);
            let home = self.home(replica.collection, Some(key.item), bytes, &nodes);
            let emptiest = || nodes.iter().copied().max_by_key(|it| self.soon_free(*it));
            let node = home.filter(|it| self.soon_free(*it) >= bytes).or_else(emptiest);
            node.into_iter().for_each(|node| self.ledger.book(node, bytes));
        }
    }

    /// A node that has run out of memory has less than it has declared, and nothing tells how much.
    /// Each release lets it try again.
    fn relieve_exhausted(&mut self, unit: &Unit<'_>) {
        let (state, Unit { replica, key, bytes, .. }) = (self.state, *unit);
        let is_exhausted = |node: &NodeId| {
            let checked = self.ledger.check(key, replica, bytes, *node);
            matches!(checked, Err(NotItemCandidate::Exhausted { .. }))
        };
        let nodes =
            Vec::from_iter(candidates(state, replica, key.item).into_iter().filter(is_exhausted));
        // What has failed again and again is too large, and must not empty one node after another.
        let is_hopeless = state.trouble(key).is_some_and(|it| it.attempts > TRIES_MAX);
        let is_relieved = nodes.iter().any(|node| self.eviction.leaving(*node) > 0);
        if state.has_demand_marks() && !is_hopeless && !is_relieved {
            let lacks = nodes.into_iter().map(|node| (node, bytes.max(1))).collect();
            self.eviction.clear_node(&Need { claim: Claim::Idle, ..unit.need(state) }, &lacks);
        }
    }

    /// A cold collection is released itself rather than another one for it.
    fn gives_way(&self, unit: &Unit<'_>) -> bool {
        self.is_dispensable(unit) && self.eviction.is_cold(unit.replica.collection)
    }

    fn is_dispensable(&self, unit: &Unit<'_>) -> bool {
        let (state, collection) = (self.state, unit.replica.collection);
        // What a person has loaded is not searched before it is ready.
        state.is_on_demand(collection)
            && self.eviction.is_idle(collection)
            && state.load(collection).is_some_and(|it| !it.is_loading())
            && !matches!(unit.to, To::Only(_))
    }
}
