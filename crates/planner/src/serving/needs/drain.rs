//! Nodes that a replica may not use any more are emptied of it, channels first, a bounded number at
//! a time. What they serve is served until it is elsewhere.

use core::ops::Bound;

use state::State;
use state::decision::Cause;
use state::ids::{NodeId, ReplicaId, SegmentId};
use state::items::counts::NodeItems;
use state::items::decision::ItemAction;
use state::items::{Assignment, Item, ItemKey, Place, ShardKey};
use state::loads::replica::{Members, Replica};
use state::settings::Setting;

use crate::serving::report::{QueryStage, QueryWaiting, QueryWhy};
use crate::serving::round::Round;
use crate::serving::unit::{self, To, Unit};
use crate::serving::unsettled::Unsettled;

pub(in crate::serving) fn serve(round: &mut Round<'_>, unsettled: &Unsettled) {
    let (state, mut next) = (round.state, Bound::Unbounded);
    while let Some(&(node, id)) = unsettled.strays.range((next, Bound::Unbounded)).next() {
        next = Bound::Excluded((node, id));
        let (Some(replica), Some(items)) = (state.replica(id), state.node_items(node)) else {
            continue;
        };
        if is_member(state, replica, node) {
            continue;
        }
        match as_a_whole(round, replica, node) {
            Ok(true) => {}
            Ok(false) => empty(round, replica, node, items),
            Err(why) => {
                // Thousands of tenants may be waiting behind this one, for the same reason.
                if why == QueryWhy::MovesInFlight {
                    next = Bound::Excluded((node, ReplicaId(u64::MAX)));
                }
                let (collection, replica) = (Some(replica.collection), Some(id));
                let waiting = QueryWaiting::new(QueryStage::Drain, why);
                round.report.waits(QueryWaiting {
                    collection,
                    replica,
                    node: Some(node),
                    ..waiting
                });
            }
        }
    }
}

/// Moves a small replica that lives on this node; false: it goes item by item.
fn as_a_whole(round: &mut Round<'_>, replica: &Replica, from: NodeId) -> Result<bool, QueryWhy> {
    let (state, most) = (round.state, round.transfers_max());
    let keys =
        round.ledger.small.is_together(state, replica).then(|| unit::movable(state, replica, from));
    let is_free =
        |keys: &[ItemKey]| keys.len() <= most && !keys.iter().any(|it| round.ledger.is_given(*it));
    let Some(keys) = keys.flatten().filter(|it| is_free(it)) else { return Ok(false) };
    if keys.len() > round.transfers_left() {
        return Err(QueryWhy::MovesInFlight);
    }
    match round.place_whole(replica, &keys) {
        Ok((to, given)) => {
            let action = ItemAction::Move { from, to };
            given.into_iter().for_each(|key| round.choose(key, action, Cause::Drain));
            Ok(true)
        }
        Err(why @ (QueryWhy::Busy | QueryWhy::Releasing)) => Err(why),
        Err(_) => Ok(false),
    }
}

/// With streaming, that also depends on where its channels are, which is not kept track of.
pub(in crate::serving) fn may_have_strayed(state: &State, replica: &Replica, node: NodeId) -> bool {
    state.flag(Setting::Streaming) || !is_member(state, replica, node)
}

/// Whether the replica may have segments on the node.
pub(in crate::serving) fn is_in_group(state: &State, replica: &Replica, node: NodeId) -> bool {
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

/// Whether a drain would move the item now: its node is being emptied, and channels go first.
pub(super) fn is_due(state: &State, replica: &Replica, key: ItemKey) -> bool {
    let Some(Place::Serving { on }) = state.item(key).map(|it| it.place) else { return false };
    let has_channel = |items: &NodeItems| {
        let channels = ItemKey::first(key.replica)..ItemKey::segment(key.replica, SegmentId(0));
        items.items.range(channels).any(|(_, told)| !told.release)
    };
    !is_member(state, replica, on)
        && (matches!(key.item, Item::Channel(_)) || !state.node_items(on).is_some_and(has_channel))
}

fn empty(round: &mut Round<'_>, replica: &Replica, node: NodeId, items: &NodeItems) {
    let (state, mut channel_left) = (round.state, false);
    let all = items.items.range(ItemKey::first(replica.replica)..=ItemKey::last(replica.replica));
    for key in all.filter(|(_, told)| !told.release).map(|(key, _)| *key) {
        let Some(item) = state.item(key) else { continue };
        let is_channel = matches!(key.item, Item::Channel(_));
        channel_left |= is_channel;
        let held = match round.transfers_left() {
            _ if channel_left && !is_channel => Some(QueryWhy::ChannelsFirst),
            0 => Some(QueryWhy::MovesInFlight),
            _ => None,
        };
        if let Some(why) = held {
            return round.waits(QueryStage::Drain, (replica, key), Some(node), why);
        }
        if let Err(why) = leave(round, replica, node, key, item) {
            round.waits(QueryStage::Drain, (replica, key), Some(node), why);
        }
    }
}

/// Takes one item from a node that the replica may not use.
pub(super) fn leave(
    round: &mut Round<'_>,
    replica: &Replica,
    node: NodeId,
    key: ItemKey,
    item: &Assignment,
) -> Result<(), QueryWhy> {
    let state = round.state;
    let action = match item.place {
        _ if round.ledger.is_given(key) => return Ok(()),
        Place::Serving { on } if on == node => {
            if planned(state, key, node).is_some_and(|to| !round.ledger.has_slot(to)) {
                return Err(QueryWhy::Busy);
            }
            let unit = Unit::item(state, replica, key, destination(round, replica, key, node));
            ItemAction::Move { from: on, to: round.place(&unit, None)? }
        }
        Place::Loading { on } if on == node => ItemAction::Cancel { from: on },
        Place::Moving { from, to, .. } if to == node && from != node => {
            ItemAction::Cancel { from: to }
        }
        _ => return Ok(()),
    };
    round.choose(key, action, Cause::Drain);
    Ok(())
}

/// Deletions, and the segments of a small replica, follow their channel, which has gone first.
fn destination(round: &Round<'_>, replica: &Replica, key: ItemKey, from: NodeId) -> To {
    let state = round.state;
    let near = || {
        let (_, shard) = state.shard_of(key).filter(|_| round.ledger.small.has(state, replica))?;
        state.shard_leader(ShardKey { replica: key.replica, shard }).filter(|it| *it != from)
    };
    let only = state.deletions_leader(key).filter(|it| *it != from).map(To::Only);
    only.or_else(|| near().map(To::Near)).unwrap_or(To::Any)
}

/// Where a plan that is followed wants it: it waits for that worker while that loads as much as it
/// may. When it has no room any more, or is gone, the node is emptied all the same.
fn planned(state: &State, key: ItemKey, node: NodeId) -> Option<NodeId> {
    let pin = state.pin(key).filter(|pin| !pin.stays)?;
    state.node_by_name(&pin.worker).map(|to| to.node).filter(|to| *to != node)
}
