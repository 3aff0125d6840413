//! What query nodes say: everything they could say of their directives, and for generated histories
//! some of it, late, twice, or wrong.

use super::generate::sessions;
use crate::build::text;
use crate::dice::Dice;
use state::State;
use state::epoch::{AssignmentEpoch, NodeEpoch, Revision};
use state::ids::{NodeId, Shard};
use state::items::counts::Told;
use state::items::{FailureKind, ItemAck, ItemKey, ItemResult, ShardKey, ViewAck};
use state::loads::replica::Replica;
use state::node::NodeRef;
use state::serving::command::QueryCommand;

/// What the targets need of a replica.
pub(super) fn needed(state: &State, replica: &Replica) -> Vec<ItemKey> {
    let channels = state.collection(replica.collection).map_or(0, |found| found.channels.len());
    let channels = (0_u16..).map(Shard).take(channels);
    let channels = channels.map(|shard| ItemKey::channel(replica.replica, shard));
    let segments = state.segments_of(replica.collection);
    let segments = segments.map(|(segment, _)| ItemKey::segment(replica.replica, segment));
    channels.chain(segments).filter(|key| state.needed(*key).any()).collect()
}

/// Everything this node has done of what it is told, done well.
pub(super) fn acks_of(state: &State, node: NodeId) -> Vec<ItemAck> {
    let Some(items) = state.node_items(node) else { return Vec::new() };
    let ack = |(key, told): (&ItemKey, &Told)| {
        let loading = state.item(*key).and_then(|item| item.place.loading());
        let result = match (told.release, loading == Some(node)) {
            (true, _) => ItemResult::Released,
            (false, true) => ItemResult::Loaded { view: state.revision() },
            (false, false) => return None,
        };
        Some(ItemAck { key: *key, epoch: told.epoch, result })
    };
    items.items.iter().filter_map(ack).collect()
}

/// Everything this node knows of the shards that it leads.
pub(super) fn views_of(state: &State, node: NodeId) -> Vec<ViewAck> {
    let mut views = Vec::new();
    for replica in state.replicas() {
        for shard in (0_u16..4).map(Shard) {
            let shard = ShardKey { replica: replica.replica, shard };
            let view = state.shard_view(shard);
            if state.shard_leader(shard) == Some(node) && view.acked < view.changed {
                views.push(ViewAck { shard, revision: view.changed });
            }
        }
    }
    views
}

pub(super) fn report(state: &State, dice: &mut Dice) -> QueryCommand {
    let fallback = NodeRef { node: NodeId(91), epoch: NodeEpoch(1) };
    let busy: Vec<NodeRef> = sessions(state)
        .into_iter()
        .filter(|node| {
            !acks_of(state, node.node).is_empty() || !views_of(state, node.node).is_empty()
        })
        .collect();
    let mut node = dice.pick(&busy).or_else(|| dice.pick(&sessions(state))).unwrap_or(fallback);
    let partial = dice.once_in(3);
    let mut acks = acks_of(state, node.node);
    let mut views = views_of(state, node.node);
    if partial {
        acks.retain(|_| dice.once_in(2));
        views.retain(|_| dice.once_in(2));
    }
    acks.iter_mut().for_each(|ack| spoil(ack, dice));
    for view in &mut views {
        match dice.below(12) {
            0 => view.revision = Revision(state.revision().0 + 5),
            1 => view.revision = Revision(view.revision.0.saturating_sub(1)),
            2 => view.revision = state.revision(),
            _ => {}
        }
    }
    if dice.once_in(10)
        && let Some(first) = acks.first().cloned()
    {
        acks.push(first);
    }
    if dice.once_in(30) {
        node.epoch = NodeEpoch(node.epoch.0 + 1);
    } else if dice.once_in(30) {
        node = dice.pick(&sessions(state)).unwrap_or(fallback);
    }
    QueryCommand::Report { node, acks, views }
}

fn spoil(ack: &mut ItemAck, dice: &mut Dice) {
    match dice.below(24) {
        0 => ack.epoch = AssignmentEpoch(ack.epoch.0.saturating_sub(1)),
        1 => ack.result = ItemResult::Loaded { view: Revision(0) },
        2 => ack.result = ItemResult::Released,
        3 | 4 => {
            let kinds = [
                FailureKind::Other,
                FailureKind::Exhausted,
                FailureKind::Missing,
                FailureKind::Late,
            ];
            let kind = dice.pick(&kinds).unwrap();
            ack.result = ItemResult::Failed { kind, reason: text("as it is") };
        }
        _ => {}
    }
}
