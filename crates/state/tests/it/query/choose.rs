//! Choices of a planner that chooses at random: mostly possible ones, some stale, some that cannot
//! be.

use super::generate::group_name;
use super::worker::needed;
use crate::dice::Dice;
use state::State;
use state::decision::{Basis, Cause};
use state::epoch::AssignmentEpoch;
use state::ids::{NodeId, ReplicaId, SegmentId, Shard};
use state::items::decision::{Arrangement, ItemAction, ItemDecision, ItemMove, Step};
use state::items::{Item, ItemKey, Place};
use state::loads::replica::{Members, Replica};

fn any_node(state: &State, dice: &mut Dice) -> NodeId {
    let nodes: Vec<NodeId> = state.nodes().map(|node| node.node).collect();
    if dice.once_in(30) { NodeId(77) } else { dice.pick(&nodes).unwrap_or(NodeId(78)) }
}

pub(super) fn arrangement(state: &State, basis: Basis, dice: &mut Dice) -> Arrangement {
    let mut steps = Vec::new();
    for node in state.nodes() {
        if state.group_of(node.node).is_none() && !dice.once_in(4) || dice.once_in(12) {
            let from = state.group_of(node.node).cloned().filter(|_| !dice.once_in(8));
            steps.push(Step::JoinGroup { node: node.node, from, to: group_name(dice) });
        }
    }
    let replicas: Vec<ReplicaId> = state.replicas().map(|replica| replica.replica).collect();
    for _ in 0..dice.below(4) {
        let Some(replica) = dice.pick(&replicas).and_then(|id| state.replica(id)) else { break };
        steps.push(step(state, replica, dice));
    }
    if dice.once_in(30) {
        let replica = ReplicaId(dice.below(90));
        steps.push(Step::SetMembers { replica, members: Members::Whole });
    }
    Arrangement { basis, steps }
}

fn step(state: &State, replica: &Replica, dice: &mut Dice) -> Step {
    let id = replica.replica;
    if dice.once_in(5) {
        let streaming = state.nodes().filter(|node| state.is_streaming(node));
        let nodes = streaming.map(|node| node.node).filter(|_| !dice.once_in(3)).collect();
        return Step::SetStreaming { replica: id, nodes };
    }
    if dice.once_in(4) {
        return Step::SetMembers { replica: id, members: Members::Whole };
    }
    // Each node of the group belongs to the replica of its turn.
    let load = state.load(replica.collection);
    let siblings: Vec<ReplicaId> = load.map(|load| load.replicas.clone()).unwrap_or_default();
    let turn = siblings.iter().position(|other| *other == id).unwrap_or_default();
    let nodes = state.nodes_in(&replica.group).into_iter().enumerate();
    let mine = nodes.filter(|(at, _)| at % siblings.len().max(1) == turn || dice.once_in(20));
    Step::SetMembers { replica: id, members: Members::Listed(mine.map(|(_, n)| n).collect()) }
}

pub(super) fn decision(state: &State, basis: Basis, dice: &mut Dice) -> ItemDecision {
    let replicas: Vec<_> = state.replicas().cloned().collect();
    let mut moves = Vec::new();
    let most = dice.below(4);
    for replica in &replicas {
        let usable = state.usable_nodes(replica);
        for key in needed(state, replica) {
            if dice.once_in(if most == 0 { 6 } else { 1 }) {
                moves.extend(one(state, key, &usable, dice));
            }
        }
    }
    if dice.once_in(12) {
        moves.push(stray(state, dice));
    }
    if dice.once_in(8)
        && let Some(first) = moves.first().copied()
    {
        moves.push(first);
    }
    ItemDecision { basis, moves }
}

fn one(state: &State, key: ItemKey, usable: &[NodeId], dice: &mut Dice) -> Option<ItemMove> {
    let streaming = matches!(key.item, Item::Channel(_)) && dice.once_in(3);
    let to = match state.replica(key.replica).filter(|_| streaming) {
        Some(replica) => dice.pick(&replica.streaming),
        None => None,
    };
    let random = dice.once_in(8).then(|| any_node(state, dice));
    let to = to.or(random).or_else(|| dice.pick(usable)).unwrap_or_else(|| any_node(state, dice));
    let (action, cause) = match state.item(key).map(|item| item.place) {
        None => (ItemAction::Assign { to }, Cause::Unassigned),
        Some(Place::Serving { on }) if dice.once_in(5) => {
            (ItemAction::Reload { on }, Cause::Balance)
        }
        Some(Place::Serving { on }) if dice.once_in(3) => {
            let cause = dice.pick(&[Cause::Drain, Cause::Balance, Cause::Manual])?;
            (ItemAction::Move { from: on, to }, cause)
        }
        Some(Place::Loading { on: from } | Place::Moving { to: from, .. }) if dice.once_in(10) => {
            (ItemAction::Cancel { from }, Cause::Drain)
        }
        Some(_) => return None,
    };
    let mut guard = state.item_epoch(key);
    if dice.once_in(20) {
        guard = AssignmentEpoch(guard.0.saturating_sub(1));
    }
    Some(ItemMove { key, guard, action, cause })
}

/// A move of what is not there.
fn stray(state: &State, dice: &mut Dice) -> ItemMove {
    let replica = ReplicaId(dice.below(9));
    let item = if dice.once_in(2) {
        Item::Channel(Shard(u16::try_from(dice.below(4)).unwrap()))
    } else {
        Item::Segment(SegmentId(dice.below(400)))
    };
    let (from, to) = (any_node(state, dice), any_node(state, dice));
    let action = match dice.below(4) {
        0 => ItemAction::Assign { to },
        1 => ItemAction::Move { from, to },
        2 => ItemAction::Reload { on: to },
        _ => ItemAction::Cancel { from },
    };
    let guard = AssignmentEpoch(dice.below(3));
    ItemMove { key: ItemKey { replica, item }, guard, action, cause: Cause::Balance }
}
