//! What a target needs and nobody serves gets a node: a small replica as a whole, and otherwise its
//! channels, and then its segments, those that readers miss first. Segments of deletions go where
//! their shard leader is, or both to where there is room for them.

use alloc::vec::Vec;
use core::cmp::Reverse;

use state::State;
use state::catalog::{IndexState, Segment, SegmentLevel};
use state::decision::Cause;
use state::ids::{NodeId, SegmentId, Shard};
use state::items::counts::Needed;
use state::items::decision::ItemAction;
use state::items::{Item, ItemKey, Place, ShardKey};
use state::loads::replica::{Priority, Replica};
use state::overrides::switch::Checker;
use state::settings::Setting;

use crate::serving::report::{QueryStage, QueryWaiting, QueryWhy};
use crate::serving::round::{Round, lot};
use crate::serving::unit::{To, Unit, mix};

/// A replica that lacks more segments than this gets a ranking of its own.
const FEW: usize = 8;

/// The replicas that lack something, by class.
#[derive(Default)]
pub(in crate::serving) struct Lacking<'a> {
    /// Their collection has been served, and cannot be read. They go before all that share slots.
    pub(in crate::serving) down: Vec<&'a Replica>,
    pub(in crate::serving) on_demand: Vec<&'a Replica>,
    pub(in crate::serving) new: Vec<&'a Replica>,
    pub(in crate::serving) background: Vec<&'a Replica>,
}

/// A segment without a place.
struct Lack {
    key: ItemKey,
    shard: ShardKey,
    bytes: u64,
    deletions: bool,
    readers_miss_it: bool,
}

impl<'a> Lacking<'a> {
    pub(in crate::serving) fn of(round: &mut Round<'a>) -> Self {
        let (state, mut lacking) = (round.state, Self::default());
        for (checker, stage) in
            [(Checker::Channel, QueryStage::Channels), (Checker::Segment, QueryStage::Segments)]
        {
            if !state.is_active(checker) {
                round.report.waits(QueryWaiting::new(stage, QueryWhy::Off));
            }
        }
        for replica in state.lacking().filter_map(|id| state.replica(id)) {
            let Some(load) = state.load(replica.collection) else { continue };
            let class = match replica.priority {
                _ if load.current.is_some() && !state.is_readable(load) => &mut lacking.down,
                Priority::Low => &mut lacking.background,
                _ if load.is_loading() && state.is_on_demand(load.collection) => {
                    &mut lacking.on_demand
                }
                Priority::High => &mut lacking.new,
            };
            class.push(replica);
        }
        // A collection that keeps getting segments would otherwise starve those with higher ids.
        let is_served =
            |it: &&Replica| state.load(it.collection).is_some_and(|it| it.current.is_some());
        for class in [&mut lacking.new, &mut lacking.background] {
            if let Some(lot) = lot(state).filter(|_| class.iter().any(is_served)) {
                class.sort_by_key(|it| mix(lot ^ it.collection.0));
            }
        }
        lacking
    }
}

/// Loads on demand keep coming, and each small one takes slots and memory along with its channel.
/// So those that have begun go first, or their segments would wait for as long as others wake. A
/// large one does so only in every other round, since it could hold all slots for long.
pub(in crate::serving) fn wake(round: &mut Round<'_>, replicas: &[&Replica]) {
    let (state, small) = (round.state, round.ledger.small);
    let (first, others): (Vec<&Replica>, Vec<&Replica>) = replicas.iter().partition(|it| {
        state.items_of(it.replica).next().is_some()
            && (lot(state).is_some() || small.has(state, it))
    });
    serve(round, &first);
    serve(round, &others);
}

/// Channels go first: nothing is loaded for a shard without a leader.
pub(in crate::serving) fn serve(round: &mut Round<'_>, replicas: &[&Replica]) {
    type Serve = fn(&mut Round<'_>, &Replica);
    let steps: [(Checker, QueryStage, Serve); 2] = [
        (Checker::Channel, QueryStage::Channels, channels),
        (Checker::Segment, QueryStage::Segments, segments),
    ];
    let state = round.state;
    for (_, stage, serve) in steps.into_iter().filter(|(checker, ..)| state.is_active(*checker)) {
        for replica in replicas {
            if round.moves_left() == 0 {
                return round.report.waits(QueryWaiting::new(stage, QueryWhy::Deferred));
            }
            serve(round, replica);
        }
    }
}

fn channels(round: &mut Round<'_>, replica: &Replica) {
    if as_a_whole(round, replica) {
        return;
    }
    let (state, id) = (round.state, replica.replica);
    let count = state.collection(replica.collection).map_or(0, |it| it.channels.len());
    for key in (0_u16..).take(count).map(|shard| ItemKey::channel(id, Shard(shard))) {
        if state.item(key).is_none() && state.needed(key).any() && !round.ledger.is_given(key) {
            let unit = Unit::item(state, replica, key, near(round, replica));
            let found = match round.moves_left() {
                0 => Err(QueryWhy::Deferred),
                _ => round.place(&unit, None),
            };
            assign(round, QueryStage::Channels, &unit, found);
        }
    }
}

/// False: it is not small, or no one node will take it, so it goes item by item.
fn as_a_whole(round: &mut Round<'_>, replica: &Replica) -> bool {
    let Some(keys) = all_of_small(round, replica) else { return false };
    let found = match round.moves_left() {
        left if left < keys.len() && !round.moves.is_empty() => Err(QueryWhy::Deferred),
        left => round.place_whole(replica, keys.get(..left).unwrap_or(&keys)),
    };
    match found {
        Ok((to, given)) => {
            let action = ItemAction::Assign { to };
            given.into_iter().for_each(|key| round.choose(key, action, Cause::Unassigned));
        }
        Err(why @ (QueryWhy::Busy | QueryWhy::Releasing | QueryWhy::Deferred)) => {
            let (collection, replica) = (Some(replica.collection), Some(replica.replica));
            let waiting = QueryWaiting::new(QueryStage::Channels, why);
            round.report.waits(QueryWaiting { collection, replica, ..waiting });
        }
        Err(_) => return false,
    }
    keys.into_iter().for_each(|key| round.ledger.set_aside(key));
    true
}

/// All that a small replica needs, if none of it has a place or a history that matters.
fn all_of_small(round: &Round<'_>, replica: &Replica) -> Option<Vec<ItemKey>> {
    let (state, id, collection) = (round.state, replica.replica, replica.collection);
    if state.items_of(id).next().is_some() || !round.ledger.small.has(state, replica) {
        return None;
    }
    let load = state.load(collection)?;
    let shards = (0_u16..).map(Shard).zip(state.wanted(collection));
    let channels =
        shards.filter(|(_, it)| it.any > 0).map(|(shard, _)| ItemKey::channel(id, shard));
    let segments = state
        .segments_of(collection)
        .filter(|(_, it)| it.level != SegmentLevel::L0 && Needed::segment(load, it).any());
    let keys = Vec::from_iter(channels.chain(segments.map(|(it, _)| ItemKey::segment(id, it))));
    let is_special = |key: &ItemKey| {
        round.ledger.is_given(*key)
            || state.pin(*key).is_some()
            || state.trouble(*key).is_some()
            || awaits_index(state, *key)
    };
    let is_plain = !keys.iter().any(is_special)
        && state.is_active(Checker::Segment)
        && !round.ledger.gathering.contains_key(&id)
        && state.suspects_of(collection).next().is_none();
    is_plain.then_some(keys)
}

fn near(round: &Round<'_>, replica: &Replica) -> To {
    let is_together = round.ledger.small.is_together(round.state, replica);
    let holder = is_together.then(|| round.state.holders(replica.replica).next()).flatten();
    holder.map_or(To::Any, To::Near)
}

fn assign(
    round: &mut Round<'_>,
    stage: QueryStage,
    unit: &Unit<'_>,
    found: Result<NodeId, QueryWhy>,
) {
    match found {
        Ok(to) => round.choose(unit.key, ItemAction::Assign { to }, Cause::Unassigned),
        Err(why) => round.waits(stage, (unit.replica, unit.key), None, why),
    }
}

fn segments(round: &mut Round<'_>, replica: &Replica) {
    let (state, stage) = (round.state, QueryStage::Segments);
    let mut lacks = lacks(state, replica, round.moves_left(), |key, record| {
        let is_building = record.index == IndexState::Building && awaits_index(state, key);
        if is_building {
            round.waits(stage, (replica, key), None, QueryWhy::IndexBuilding);
        }
        is_building || round.ledger.is_given(key)
    });
    let gathering = round.ledger.gathering.get(&replica.replica).copied();
    // The largest first: what is left then evens out what they left uneven.
    lacks.sort_by_key(|lack| (!lack.deletions, !lack.readers_miss_it, Reverse(lack.bytes)));
    let bytes = lacks.iter().map(|lack| lack.bytes).max().unwrap_or_default();
    let (example, to) = (Item::Segment(SegmentId(0)), near(round, replica));
    let mut ranking = (lacks.len() > FEW).then(|| round.ledger.ranking(replica, example, bytes));
    for Lack { key, shard, bytes, deletions, .. } in lacks {
        let unit = Unit { replica, key, bytes, is_whole: false, to, is_served: false };
        let found = match (gathering.filter(|_| !deletions), state.shard_leader(shard)) {
            (Some(until), _) => Err(QueryWhy::Returning { until }),
            (_, None) => {
                round.keep_room(&unit);
                Err(QueryWhy::NoLeader { shard })
            }
            (_, Some(leader)) if deletions => {
                let to = To::Only(state.deletions_leader(key).unwrap_or(leader));
                let found = round.place(&Unit { to, ..unit }, None);
                if matches!(found, Err(QueryWhy::NoRoom { .. })) {
                    hand_over(round, replica, shard, leader);
                }
                found
            }
            (_, Some(_)) => round.place(&unit, ranking.as_mut()),
        };
        assign(round, stage, &unit, found);
    }
}

/// A leader that has no room for the deletions of its shard gives its channel to a node that has.
fn hand_over(round: &mut Round<'_>, replica: &Replica, shard: ShardKey, from: NodeId) {
    let (state, key) = (round.state, ItemKey::channel(replica.replica, shard.shard));
    let is_served = state.item(key).is_some_and(|it| it.place == Place::Serving { on: from });
    if !is_served || round.ledger.is_given(key) || state.pin(key).is_some() {
        return;
    }
    let bytes = round.ledger.bytes_with(key, replica);
    if let Some(to) = round.ledger.pick_wide(key, replica, bytes).ok().filter(|to| *to != from) {
        round.choose(key, ItemAction::Move { from, to }, Cause::Follow);
    }
}

/// Whether a new segment is not loaded yet for lack of its index. One that has been removed
/// meanwhile will never get it, and would hold up its target.
pub(in crate::serving) fn awaits_index(state: &State, key: ItemKey) -> bool {
    let Item::Segment(segment) = key.item else { return false };
    let record = state.replica(key.replica).and_then(|it| state.segment(it.collection, segment));
    record.is_some_and(|it| it.index == IndexState::Building && it.is_present())
        && state.flag(Setting::WaitForIndex)
        && !state.needed(key).current
}

/// The first segments without a place, at most as many as are still decided on.
fn lacks(
    state: &State,
    replica: &Replica,
    room: usize,
    mut skips: impl FnMut(ItemKey, &Segment) -> bool,
) -> Vec<Lack> {
    let mut lacks = Vec::new();
    let Some(load) = state.load(replica.collection) else { return lacks };
    let mut items = state.items_of(replica.replica).peekable();
    for (segment, record) in state.segments_of(replica.collection) {
        if lacks.len() >= room {
            break;
        }
        let needed = Needed::segment(load, record);
        if !needed.any() {
            continue;
        }
        let key = ItemKey::segment(replica.replica, segment);
        while items.next_if(|(other, _)| **other < key).is_some() {}
        let deletions = record.level == SegmentLevel::L0;
        let shard = ShardKey { replica: replica.replica, shard: record.shard };
        if items.next_if(|(other, _)| **other == key).is_some() || skips(key, record) {
            continue;
        }
        let (bytes, readers_miss_it) = (record.bytes, needed.current);
        lacks.push(Lack { key, shard, bytes, deletions, readers_miss_it });
    }
    lacks
}
