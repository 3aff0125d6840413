//! The balancer of our own: of all items on the fullest nodes the one whose move lowers the
//! potential of its group most, again and again. The potential depends on what is where
//! and on what nodes can hold (see `settled`); on their reports only by a setting.

pub(in crate::serving) mod standing;

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::cmp::Reverse;

use state::State;
use state::catalog::SegmentLevel;
use state::decision::Cause;
use state::epoch::Timestamp;
use state::ids::{GroupName, NodeId, ReplicaId, SegmentId};
use state::items::decision::{ItemAction, ItemMove};
use state::items::{Item, ItemKey, Place};
use state::loads::replica::{Members, Replica, ReplicaPhase};
use state::settings::Setting;

use super::potential::{Aspect, Load, Scale, Side, Spread, Weights};
use super::settled::{self, Settled, load_of};
use super::{Room, reported, rests_until};
use crate::serving::ledger::Ledger;
use crate::serving::report::{QueryReport, QueryStage, QueryWaiting, QueryWhy};
use crate::serving::unit::{self, Small};
use crate::serving::unsettled;
use crate::view::View;

/// Nodes at each end that are looked at for one move.
const ENDS: usize = 4;
/// Best moves that are tried before the ends have nothing to offer.
const TRIES: usize = 16;
/// A node with more than this of its share of reported load gets nothing.
const BUSY: u128 = Scale::FULL * 5 / 4;

pub(super) fn even_out(
    view: &View<'_>,
    ledger: &mut Ledger<'_>,
    room: Room<'_>,
    report: &mut QueryReport,
) -> Vec<ItemMove> {
    let state = view.state;
    let Room { moves_max, awaited, unsettled } = room;
    let mut settled = starting_point(state);
    let mut moves = Vec::new();
    for (group, _) in state.groups() {
        let members = settled_members(view, &group, report);
        if members.len() < 2 || awaited.holds(&group) {
            continue;
        }
        let spread = unsettled::loads(state, &unsettled.spread);
        let spread = spread.flat_map(|load| unsettled::replicas_of(state, load));
        let is_spread =
            |it: &&Arc<Replica>| it.group == group && !ledger.small.is_together(state, it);
        let mut replicas = Vec::from_iter(spread.filter(is_spread));
        replicas.sort_unstable_by_key(|it| it.replica);
        let unconfirmed = reported::unconfirmed_until(state, &group).filter(|it| view.time() < *it);
        if let Some(until) = unconfirmed {
            report.waits(QueryWaiting::new(QueryStage::Balance, QueryWhy::Rests { until }));
        }
        for aspect in [Aspect::Channels, Aspect::Activity, Aspect::Size] {
            let room = moves_max.saturating_sub(moves.len());
            let is_on = match aspect {
                Aspect::Channels => {
                    !state.flag(Setting::Streaming) && state.flag(Setting::AutoBalanceChannel)
                }
                Aspect::Activity => state.flag(Setting::BalanceByReports) && state.total_load() > 0,
                Aspect::Size => unconfirmed.is_none(),
            };
            if !is_on || room == 0 {
                continue;
            }
            let mut arena = Arena::new(view, &mut settled, &members, aspect);
            let chosen = arena.run(ledger, &replicas, room);
            arena.tell(report);
            let has_moved = !chosen.is_empty();
            moves.extend(chosen);
            // A channel and the segments of its shard do not move at the same time.
            if has_moved {
                break;
            }
        }
    }
    moves
}

fn starting_point(state: &State) -> Settled<'_> {
    if state.flag(Setting::BalanceByReports) {
        Settled::with_reports(state)
    } else {
        Settled::new(state)
    }
}

/// An item with its reported load, if that counts.
fn weighed(state: &State, key: ItemKey) -> Load {
    let load = if state.flag(Setting::BalanceByReports) { state.item_load(key) } else { 0 };
    load_of(state, key).plus(Load::activity(load))
}

/// The nodes of a group without those of which it is not clear what they can hold, or use.
fn settled_members(view: &View<'_>, group: &GroupName, report: &mut QueryReport) -> Vec<NodeId> {
    let mut members = Vec::new();
    for node in view.state.accepted_in(group) {
        match settled::unsettled_until(view.state, node, view.time()) {
            None if reported::unsettled(view.state, node, view.time()).is_some() => {}
            None => members.push(node),
            Some(until) => {
                let why = QueryWhy::Resized { until };
                let waiting = QueryWaiting::new(QueryStage::Balance, why);
                report.waits(QueryWaiting { node: Some(node), ..waiting });
            }
        }
    }
    members
}

/// What the settings say.
pub(super) fn weights(state: &State) -> Weights {
    let weight = |setting| state.number(setting);
    // Beside all the memory in use a segment is small, and mere counts would outweigh it.
    let emphasis = if state.flag(Setting::BalanceByReports) { 16 } else { 1 };
    Weights {
        kinds: [
            weight(Setting::BalanceWeightMemory) * emphasis,
            weight(Setting::BalanceWeightRows),
            weight(Setting::BalanceWeightSegments),
            weight(Setting::BalanceWeightChannels) * emphasis,
            weight(Setting::BalanceWeightLoad) * emphasis,
        ],
        collection: weight(Setting::BalanceWeightCollection),
        tolerance_permille: weight(Setting::BalanceTolerancePermille),
    }
}

/// An item that could go.
#[derive(Debug, Clone, Copy)]
struct Movable {
    key: ItemKey,
    load: Load,
    /// It stands for all items of a small replica, which go together.
    is_whole: bool,
}

/// A move with what it gains beyond its price. One that leaves the receiver above what is tolerated
/// comes last: something would have to leave it again.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Offer {
    fits: bool,
    net: i128,
    key: Reverse<ItemKey>,
    from: usize,
    to: usize,
}

/// The nodes of one group while items of one kind are evened out.
struct Arena<'v, 's> {
    view: &'v View<'v>,
    settled: &'s mut Settled<'v>,
    scale: Scale,
    sides: Vec<Side>,
    aspect: Aspect,
    small: Small,
    given: BTreeMap<NodeId, u64>,
    given_max: u64,
    peak_percent: u64,
    movable: BTreeMap<NodeId, Vec<Movable>>,
    spreads: BTreeMap<ReplicaId, Spread>,
    chosen: BTreeSet<ItemKey>,
    rests: Option<Timestamp>,
    /// Why the first offer that was not taken could not be had.
    refused: Option<QueryWhy>,
}

impl<'v, 's> Arena<'v, 's> {
    fn new(
        view: &'v View<'v>,
        settled: &'s mut Settled<'v>,
        members: &[NodeId],
        aspect: Aspect,
    ) -> Self {
        let state = view.state;
        let scale = Scale::new(weights(state), members.iter().map(|node| settled.load(*node)));
        let usable = |node: &NodeId| state.usable_bytes(*node);
        let known = members.iter().all(|node| usable(node).is_some());
        let most = settled::most(members.iter().filter_map(usable));
        let capacity = |node: &NodeId| if known { usable(node).unwrap_or(1).min(most) } else { 1 };
        let all = members.iter().map(|node| u128::from(capacity(node))).sum();
        let side = |node: &NodeId| Side {
            node: *node,
            load: settled.load(*node),
            inverse: scale.inverse(capacity(node), all),
        };
        Self {
            sides: members.iter().map(side).collect(),
            view,
            scale,
            settled,
            aspect,
            small: Small::of(state),
            given: BTreeMap::new(),
            given_max: state.number(Setting::BalanceNodeLoadsMax),
            peak_percent: state.number(Setting::BalanceLoadPeakPercent),
            movable: BTreeMap::new(),
            spreads: BTreeMap::new(),
            chosen: BTreeSet::new(),
            rests: None,
            refused: None,
        }
    }

    fn run(
        &mut self,
        ledger: &mut Ledger<'_>,
        replicas: &[&Arc<Replica>],
        moves_max: usize,
    ) -> Vec<ItemMove> {
        let mut moves = Vec::new();
        while moves.len() < moves_max {
            let (donors, receivers) = self.ends();
            let offers = self.offers(&donors, &receivers, None);
            let Some(chosen) = self.take(ledger, offers, moves_max - moves.len()) else { break };
            moves.extend(chosen);
        }
        for replica in replicas {
            if moves.len() >= moves_max {
                break;
            }
            let Some((donor, receivers)) = self.uneven(replica) else { continue };
            let offers = self.offers(&[donor], &receivers, Some(replica.replica));
            moves.extend(self.take(ledger, offers, 1).into_iter().flatten());
        }
        moves
    }

    /// Places of the nodes furthest above their share, and of those furthest below it that may get
    /// something. Nodes in between are left alone: what the emptiest cannot take yet waits.
    fn ends(&mut self) -> (Vec<usize>, Vec<usize>) {
        let mut order: Vec<(u128, usize)> =
            self.sides.iter().enumerate().map(|(at, side)| (self.full(side), at)).collect();
        order.sort_unstable();
        // In a large group nobody is far above its share because of one empty node.
        let short = order.first().is_some_and(|(least, _)| *least < self.scale.short());
        let tolerated = if short { Scale::FULL } else { self.scale.tolerated() };
        let above = order.iter().rev().take_while(|(full, _)| *full > tolerated);
        let donors = above.take(ENDS).map(|(_, at)| *at).collect();
        let below = order.iter().take_while(|(full, _)| *full < Scale::FULL);
        let open = below.map(|(_, at)| *at).filter(|at| self.may_get(*at)).take(ENDS);
        let receivers: Vec<usize> = open.collect();
        (donors, receivers)
    }

    fn full(&self, side: &Side) -> u128 {
        self.scale.fullness(side, self.aspect)
    }

    /// Whether balance may let this node load one more item.
    fn may_get(&self, at: usize) -> bool {
        // A node that overstates its load would otherwise get items, and give them up, for ever.
        let is_calm = |side: &&Side| self.scale.fullness(side, Aspect::Activity) <= BUSY;
        let Some(node) = self.sides.get(at).filter(is_calm).map(|it| it.node) else { return false };
        let loading = self.view.state.node_items(node).map_or(0, |items| u64::from(items.loading));
        let given = self.given.get(&node).copied().unwrap_or_default();
        loading.saturating_add(given) < self.given_max
    }

    /// The node that has most of a replica for its size, and those that have least, if it has more
    /// than three times its share: what is less does not pay for the moves.
    fn uneven(&mut self, replica: &Replica) -> Option<(usize, Vec<usize>)> {
        if replica.phase != ReplicaPhase::Serving {
            return None;
        }
        let id = replica.replica;
        let Spread { items, nodes } = self.spread_of(replica);
        let place = |node: NodeId| self.sides.binary_search_by_key(&node, |side| side.node).ok();
        let mut most = None;
        for at in self.view.state.holders(id).filter_map(place) {
            let Some(side) = self.sides.get(at) else { continue };
            let own = self.settled.items(id, side.node);
            if own > side.share(items, nodes).saturating_mul(3) {
                most = most.max(Some((side.weigh(own), Reverse(at))));
            }
        }
        let (most, Reverse(donor)) = most?;
        let mut others: Vec<(u128, u128, usize)> = Vec::new();
        for (at, side) in self.sides.iter().enumerate() {
            let with_it = side.weigh(self.settled.items(id, side.node).saturating_add(1));
            if at != donor && with_it < most && self.may_get(at) {
                others.push((with_it, self.full(side), at));
            }
        }
        others.sort_unstable();
        let others: Vec<usize> = others.into_iter().take(ENDS).map(|(.., at)| at).collect();
        (!others.is_empty()).then_some((donor, others))
    }

    /// The best moves from these nodes to those, best first.
    fn offers(&mut self, from: &[usize], to: &[usize], only: Option<ReplicaId>) -> Vec<Offer> {
        let mut best: BTreeSet<Offer> = BTreeSet::new();
        for donor in from {
            let Some(giving) = self.sides.get(*donor).copied() else { continue };
            let items = self.items_on(giving.node);
            let getting = to.iter().filter(|at| *at != donor);
            for at in getting {
                let Some(side) = self.sides.get(*at).copied() else { continue };
                let mut last: Option<(ReplicaId, Option<i128>)> = None;
                for item in &items {
                    let replica = item.key.replica;
                    if only.is_some_and(|only| only != replica) || self.chosen.contains(&item.key) {
                        continue;
                    }
                    if last.is_none_or(|(known, _)| known != replica) {
                        last = Some((replica, self.spread_gain(replica, &giving, &side)));
                    }
                    let Some(spread) = last.and_then(|(_, gain)| gain) else { continue };
                    let spread = if item.is_whole { 0 } else { spread };
                    let gain = self.scale.gain(item.load, &giving, &side).saturating_add(spread);
                    let net = gain.saturating_sub(self.scale.price(item.load));
                    let Load([.., load]) = item.load;
                    let relieves = || {
                        self.scale.gain(Load::activity(load), &giving, &side)
                            >= self.scale.price(Load::activity(load))
                    };
                    if net < 0 || (self.aspect == Aspect::Activity && !relieves()) {
                        continue;
                    }
                    let after = Side { load: side.load.plus(item.load), ..side };
                    let fits = self.full(&after) <= self.scale.tolerated();
                    let key = Reverse(item.key);
                    best.insert(Offer { fits, net, key, from: *donor, to: *at });
                    if best.len() > TRIES {
                        best.pop_first();
                    }
                }
            }
        }
        best.into_iter().rev().collect()
    }

    /// What the spread of a replica gains; none: the node may not have anything of it.
    fn spread_gain(&mut self, id: ReplicaId, from: &Side, to: &Side) -> Option<i128> {
        let replica = self.view.state.replica(id)?;
        if let Members::Listed(nodes) = &replica.members
            && nodes.binary_search(&to.node).is_err()
        {
            return None;
        }
        let spread = self.spread_of(replica);
        let own = self.settled.items(id, from.node);
        let other = self.settled.items(id, to.node);
        Some(self.scale.spread_gain(spread, (from, own), (to, other)))
    }

    fn spread_of(&mut self, replica: &Replica) -> Spread {
        let state = self.view.state;
        *self.spreads.entry(replica.replica).or_insert_with(|| {
            let wanted = state.wanted(replica.collection).iter();
            let items = wanted.map(|shard| u64::from(shard.any)).sum();
            let nodes = match &replica.members {
                Members::Listed(nodes) => nodes.len(),
                Members::Whole => self.sides.len(),
            };
            Spread { items, nodes: u64::try_from(nodes).unwrap_or(u64::MAX) }
        })
    }

    /// Takes the best offer that may be had, and needs at most so many moves.
    fn take(
        &mut self,
        ledger: &mut Ledger<'_>,
        offers: Vec<Offer>,
        room: usize,
    ) -> Option<Vec<ItemMove>> {
        let state = self.view.state;
        for Offer { key: Reverse(key), from, to, .. } in offers {
            let (giving, getting) = (self.sides.get(from)?.node, self.sides.get(to)?.node);
            let item = *self.movable.get(&giving)?.iter().find(|item| item.key == key)?;
            let replica = state.replica(key.replica)?;
            let (keys, bytes) = if item.is_whole {
                (unit::movable(state, replica, giving)?, state.replica_bytes(replica.collection))
            } else {
                (Vec::from([key]), ledger.bytes_with(key, replica))
            };
            let taken = ledger.has_room(getting, bytes, self.peak_percent).and_then(|()| {
                if keys.len() > room {
                    Err(QueryWhy::MovesInFlight)
                } else if item.is_whole {
                    ledger.take_all(&keys, replica, getting)
                } else {
                    ledger.pick_node(key, replica, bytes, getting).map(drop)
                }
            });
            if let Err(why) = taken {
                self.refused.get_or_insert(why);
                continue;
            }
            self.settled.moved(key, item.load, giving, getting);
            for at in [from, to] {
                let side = self.sides.get_mut(at)?;
                side.load = self.settled.load(side.node);
            }
            self.chosen.insert(key);
            let given = self.given.entry(getting).or_default();
            *given = given.saturating_add(1);
            let action = ItemAction::Move { from: giving, to: getting };
            let cause = Cause::Balance;
            let chosen = |key| ItemMove { key, guard: state.item_epoch(key), action, cause };
            return Some(keys.into_iter().map(chosen).collect());
        }
        None
    }

    /// Items that this node serves and may give, ascending.
    fn items_on(&mut self, node: NodeId) -> Vec<Movable> {
        if let Some(known) = self.movable.get(&node) {
            return known.clone();
        }
        let state = self.view.state;
        let mut movable = Vec::new();
        let mut last: Option<(ReplicaId, bool)> = None;
        for (key, told) in state.node_items(node).into_iter().flat_map(|items| &items.items) {
            let known = last.filter(|(id, _)| *id == key.replica).map(|(_, is_whole)| is_whole);
            let replica = || state.replica(key.replica);
            let is_whole = known
                .unwrap_or_else(|| replica().is_some_and(|it| self.small.is_together(state, it)));
            last = Some((key.replica, is_whole));
            let is_channel = matches!(key.item, Item::Channel(_));
            let is_of_aspect = is_channel == (self.aspect == Aspect::Channels);
            if told.release || !(if is_whole { known.is_none() } else { is_of_aspect }) {
                continue;
            }
            let is_here =
                state.item(*key).is_some_and(|it| it.place == Place::Serving { on: node });
            if !is_here || !may_go(state, *key) {
                continue;
            }
            let whole = replica().filter(|_| is_whole).map(|it| unit::movable(state, it, node));
            let keys = match &whole {
                Some(Some(keys)) => keys.as_slice(),
                Some(None) => continue,
                None => core::slice::from_ref(key),
            };
            let until = keys.iter().map(|key| rests_until(self.view, *key)).max();
            if let Some(until) = until.filter(|until| *until > self.view.time()) {
                self.rests = self.rests.into_iter().chain([until]).min();
                continue;
            }
            let load = keys.iter().fold(Load::default(), |sum, key| sum.plus(weighed(state, *key)));
            movable.push(Movable { key: *key, load, is_whole });
        }
        self.movable.insert(node, movable.clone());
        movable
    }

    /// Why no more is moved, if something could be.
    fn tell(&self, report: &mut QueryReport) {
        if let Some(until) = self.rests {
            report.waits(QueryWaiting::new(QueryStage::Balance, QueryWhy::Rests { until }));
        }
        if let Some(why) = self.refused.clone() {
            report.waits(QueryWaiting::new(QueryStage::Balance, why));
        }
    }
}

/// Whether balance may choose an item: it is not pinned, its replica serves, and it does not belong
/// where its shard leader is.
pub(in crate::serving) fn may_go(state: &State, key: ItemKey) -> bool {
    if state.pin(key).is_some() {
        return false;
    }
    let Some(replica) = state.replica(key.replica) else { return false };
    let deletions = |segment: SegmentId| {
        let record = state.segment(replica.collection, segment);
        record.is_none_or(|record| record.level == SegmentLevel::L0)
    };
    replica.phase == ReplicaPhase::Serving
        && !matches!(key.item, Item::Segment(segment) if deletions(segment))
        && state.load(replica.collection).is_some_and(|load| !load.is_loading())
}
