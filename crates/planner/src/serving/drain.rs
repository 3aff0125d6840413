//! Stage: nodes that a replica may not use any more are emptied of it, channels first, a bounded
//! number at a time; what they serve is served until it is elsewhere. Goes on
//! while load is not evened out.

use alloc::vec::Vec;
use core::ops::Bound;

use state::State;
use state::decision::Cause;
use state::ids::{NodeId, ReplicaId, SegmentId};
use state::items::counts::NodeItems;
use state::items::decision::{ItemAction, ItemMove};
use state::items::{Assignment, Item, ItemKey, Place};
use state::loads::replica::{Members, Replica};
use state::settings::Setting;

use super::nodes::Nodes;
use super::report::{QueryReport, QueryStage, QueryWaiting, QueryWhy};
use super::unsettled::Unsettled;
use super::{segments, tenants};
use crate::view::View;

pub(super) fn drain(
    view: &View<'_>,
    unsettled: &Unsettled,
    nodes: &mut Nodes<'_>,
    moves_max: usize,
    only_leaving: bool,
    report: &mut QueryReport,
) -> Vec<ItemMove> {
    let state = view.state;
    let (mut moves, mut next) = (Vec::new(), Bound::Unbounded);
    while let Some(&(node, id)) = unsettled.strays.range((next, Bound::Unbounded)).next() {
        next = Bound::Excluded((node, id));
        let (Some(replica), Some(items)) = (state.replica(id), state.node_items(node)) else {
            continue;
        };
        if (only_leaving && state.group_of(node).is_some()) || is_member(state, replica, node) {
            continue;
        }
        match as_a_whole(state, nodes, replica, node, moves_max.saturating_sub(moves.len())) {
            Ok(Some(whole)) => moves.extend(whole),
            Ok(None) => empty(state, nodes, replica, node, items, moves_max, &mut moves, report),
            Err(why) => {
                // Thousands of tenants may be waiting behind this one, for the same reason.
                if why == QueryWhy::MovesInFlight {
                    next = Bound::Excluded((node, ReplicaId(u64::MAX)));
                }
                let (collection, replica) = (Some(replica.collection), Some(id));
                let waiting = QueryWaiting::new(QueryStage::Drain, why);
                report.waits(QueryWaiting { collection, replica, node: Some(node), ..waiting });
            }
        }
    }
    moves
}

/// Whether a drain stands still because these loads take every slot that comes free. A steady
/// stream of new segments would keep it so forever. A collection that is down still goes first.
pub(super) fn is_starved(state: &State, moves: &[ItemMove], report: &QueryReport) -> bool {
    let is_busy = |it: &QueryWaiting| it.stage == QueryStage::Drain && it.why == QueryWhy::Busy;
    state.items_moving() == 0
        && !moves.is_empty()
        && moves.iter().all(|it| it.cause != Cause::Drain)
        && report.waiting.iter().any(is_busy)
        && !segments::is_any_down(state)
}

/// Moves of the first replica that can leave its node, item by item if it cannot go as a whole.
pub(super) fn one_replica(
    view: &View<'_>,
    unsettled: &Unsettled,
    nodes: &mut Nodes<'_>,
    moves_max: usize,
) -> Vec<ItemMove> {
    let (state, mut moves) = (view.state, Vec::new());
    let mut unheeded = QueryReport::new(state.revision(), view.time());
    for &(node, id) in &unsettled.strays {
        let replica = state.replica(id).filter(|it| !is_member(state, it, node));
        let (Some(replica), Some(items)) = (replica, state.node_items(node)) else { continue };
        match as_a_whole(state, nodes, replica, node, moves_max) {
            Ok(Some(whole)) => moves = whole,
            Ok(None) | Err(QueryWhy::Busy) => {
                empty(state, nodes, replica, node, items, moves_max, &mut moves, &mut unheeded);
            }
            Err(_) => {}
        }
        if !moves.is_empty() {
            break;
        }
    }
    moves
}

/// The moves of a small replica that lives on this node; none: it goes item by item.
fn as_a_whole(
    state: &State,
    nodes: &mut Nodes<'_>,
    replica: &Replica,
    from: NodeId,
    room: usize,
) -> Result<Option<Vec<ItemMove>>, QueryWhy> {
    if !nodes.small.is_together(state, replica) {
        return Ok(None);
    }
    let most = usize::try_from(state.number(Setting::ItemMovesMax)).unwrap_or(usize::MAX);
    let is_free =
        |keys: &Vec<ItemKey>| keys.len() <= most && !keys.iter().any(|it| nodes.is_given(*it));
    let Some(keys) = tenants::movable(state, replica, from).filter(is_free) else {
        return Ok(None);
    };
    if keys.len() > room {
        return Err(QueryWhy::MovesInFlight);
    }
    let moves =
        |to| tenants::moves(state, &keys, ItemAction::Move { from, to }, Cause::Drain).collect();
    Ok(nodes.pick_for_all(&keys, replica)?.map(moves))
}

/// With streaming, that also depends on where its channels are, which is not kept track of.
pub(super) fn may_have_strayed(state: &State, replica: &Replica, node: NodeId) -> bool {
    state.flag(Setting::Streaming) || !is_member(state, replica, node)
}

/// Whether the replica may have segments on the node.
pub(super) fn is_in_group(state: &State, replica: &Replica, node: NodeId) -> bool {
    state.group_of(node) == Some(&replica.group)
        && state.node(node).is_some_and(|found| state.is_accepted(found))
        && match &replica.members {
            Members::Whole => true,
            Members::Listed(nodes) => nodes.binary_search(&node).is_ok(),
        }
}

/// Whether the replica may use the node, for whatever it may.
fn is_member(state: &State, replica: &Replica, node: NodeId) -> bool {
    let in_group = is_in_group(state, replica, node);
    let streamed = state.flag(Setting::Streaming);
    // Where streaming is on, a channel on a plain node is in the wrong place although the node is
    // a member for segments.
    if in_group && streamed {
        return !leads_any(state, replica, node);
    }
    in_group || replica.streaming.binary_search(&node).is_ok()
}

fn leads_any(state: &State, replica: &Replica, node: NodeId) -> bool {
    let first = ItemKey::first(replica.replica);
    let last = ItemKey::segment(replica.replica, SegmentId(0));
    let Some(items) = state.node_items(node) else { return false };
    items.items.range(first..last).any(|(key, _)| {
        state.item(*key).is_some_and(|item| item.place == Place::Serving { on: node })
    })
}

/// Whether this stage would move the item now: its node is being emptied, and channels go first.
pub(super) fn is_due(state: &State, replica: &Replica, key: ItemKey) -> bool {
    let Some(Place::Serving { on }) = state.item(key).map(|it| it.place) else { return false };
    let has_channel = |items: &NodeItems| {
        let channels = ItemKey::first(key.replica)..ItemKey::segment(key.replica, SegmentId(0));
        items.items.range(channels).any(|(_, told)| !told.release)
    };
    !is_member(state, replica, on)
        && (matches!(key.item, Item::Channel(_)) || !state.node_items(on).is_some_and(has_channel))
}

#[expect(clippy::too_many_arguments, reason = "one step of `drain`, with all it works on")]
fn empty(
    state: &State,
    nodes: &mut Nodes<'_>,
    replica: &Replica,
    node: NodeId,
    items: &NodeItems,
    moves_max: usize,
    moves: &mut Vec<ItemMove>,
    report: &mut QueryReport,
) {
    let range = ItemKey::first(replica.replica)..=ItemKey::last(replica.replica);
    let mut channel_left = false;
    for (key, told) in items.items.range(range) {
        if told.release {
            continue;
        }
        let Some(item) = state.item(*key) else { continue };
        let waits = |why| QueryWaiting {
            collection: Some(replica.collection),
            replica: Some(replica.replica),
            item: Some(key.item),
            node: Some(node),
            ..QueryWaiting::new(QueryStage::Drain, why)
        };
        if matches!(key.item, Item::Channel(_)) {
            channel_left = true;
        } else if channel_left {
            report.waits(waits(QueryWhy::ChannelsFirst));
            return;
        }
        if moves.len() >= moves_max {
            report.waits(waits(QueryWhy::MovesInFlight));
            return;
        }
        match leave(state, nodes, replica, node, *key, item) {
            Ok(Some(chosen)) => moves.push(chosen),
            Ok(None) => {}
            Err(why) => report.waits(waits(why)),
        }
    }
}

/// What is done about one item on a node that the replica may not use.
pub(super) fn leave(
    state: &State,
    nodes: &mut Nodes<'_>,
    replica: &Replica,
    node: NodeId,
    key: ItemKey,
    item: &Assignment,
) -> Result<Option<ItemMove>, QueryWhy> {
    if nodes.is_given(key) {
        return Ok(None);
    }
    let (guard, cause) = (item.epoch, Cause::Drain);
    match item.place {
        Place::Serving { on } if on == node => {
            let bytes = state.item_bytes(key);
            if planned(state, key, node).is_some_and(|to| !nodes.has_slot(to)) {
                return Err(QueryWhy::Busy);
            }
            let to = match state.deletions_leader(key) {
                // It follows the channel, which goes first.
                Some(leader) if leader != node => nodes.pick_node(key, replica, bytes, leader)?,
                _ if matches!(key.item, Item::Channel(_)) => nodes.pick_leader(key, replica)?,
                _ => nodes.pick_wide(key, replica, bytes)?,
            };
            let action = ItemAction::Move { from: on, to };
            Ok(Some(ItemMove { key, guard, action, cause }))
        }
        Place::Loading { on } if on == node => {
            let action = ItemAction::Cancel { from: on };
            Ok(Some(ItemMove { key, guard, action, cause }))
        }
        Place::Moving { from, to, .. } if to == node && from != node => {
            let action = ItemAction::Cancel { from: to };
            Ok(Some(ItemMove { key, guard, action, cause }))
        }
        _ => Ok(None),
    }
}

/// Where a plan that is followed wants it: it waits for that worker while that loads as much as it
/// may. When it has no room any more, or is gone, the node is emptied all the same.
fn planned(state: &State, key: ItemKey, node: NodeId) -> Option<NodeId> {
    let pin = state.pin(key).filter(|pin| !pin.stays)?;
    state.node_by_name(&pin.worker).map(|to| to.node).filter(|to| *to != node)
}
