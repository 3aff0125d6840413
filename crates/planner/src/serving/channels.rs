//! Stage: channels of a target that nobody serves get a node. `leaders` says which shards others
//! wait for.

use alloc::vec::Vec;

use state::decision::Cause;
use state::epoch::AssignmentEpoch;
use state::ids::Shard;
use state::items::decision::{ItemAction, ItemMove};
use state::items::{ItemKey, ShardKey};
use state::overrides::switch::Checker;

use super::nodes::Nodes;
use super::report::{QueryReport, QueryStage, QueryWaiting, QueryWhy};
use super::unsettled::{self, Unsettled};
use crate::view::View;

/// Loads that are looked at in one plan.
const LOADS_MAX: usize = 1_000;

pub(super) fn channels(
    view: &View<'_>,
    nodes: &mut Nodes<'_>,
    moves_max: usize,
    report: &mut QueryReport,
) -> Vec<ItemMove> {
    let state = view.state;
    let mut moves = Vec::new();
    if !state.is_active(Checker::Channel) {
        report.waits(QueryWaiting::new(QueryStage::Channels, QueryWhy::Off));
        return moves;
    }
    for id in state.lacking() {
        let Some(replica) = state.replica(id).filter(|_| !nodes.is_postponed(id)) else { continue };
        let Some(collection) = state.collection(replica.collection) else { continue };
        for (shard, _) in (0_u16..).map(Shard).zip(&collection.channels) {
            let key = ItemKey::channel(id, shard);
            if state.item(key).is_some() || !state.needed(key).any() || nodes.is_given(key) {
                continue;
            }
            if moves.len() >= moves_max {
                report.waits(QueryWaiting::new(QueryStage::Channels, QueryWhy::Deferred));
                return moves;
            }
            match nodes.pick_leader(key, replica) {
                Ok(to) => moves.push(ItemMove {
                    key,
                    guard: AssignmentEpoch::default(),
                    action: ItemAction::Assign { to },
                    cause: Cause::Unassigned,
                }),
                Err(why) => report.waits(QueryWaiting::of(QueryStage::Channels, replica, key, why)),
            }
        }
    }
    moves
}

/// Reports what leaders of shards do not know yet. Nothing is decided here: they are told by
/// directives, which are derived.
pub(super) fn leaders(view: &View<'_>, unsettled: &Unsettled, report: &mut QueryReport) {
    let state = view.state;
    let loads = unsettled::loads(state, &unsettled.preparing);
    let waiting = loads.filter(|load| load.is_loading() || load.next.is_some());
    for load in waiting.take(LOADS_MAX) {
        for replica in &load.replicas {
            for (shard, _) in (0_u16..).map(Shard).zip(state.wanted(load.collection)) {
                let shard = ShardKey { replica: *replica, shard };
                let Some(leader) = state.shard_leader(shard) else { continue };
                let known = state.shard_view(shard);
                if known.acked < known.must.max(known.prepared) {
                    let why = QueryWhy::NotKnown { shard, leader };
                    report.waits(QueryWaiting {
                        collection: Some(load.collection),
                        replica: Some(*replica),
                        ..QueryWaiting::new(QueryStage::Leaders, why)
                    });
                }
            }
        }
    }
}
