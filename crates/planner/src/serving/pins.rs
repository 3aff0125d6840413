//! Stage: pinned items go to the worker that is to have them, as soon as it may. Where it may not,
//! they stay where they are served. `Errand` brings items to named nodes, segments of deletions
//! too.

use alloc::sync::Arc;
use alloc::vec::Vec;

use state::State;
use state::decision::Cause;
use state::ids::NodeId;
use state::items::candidate::NotItemCandidate;
use state::items::decision::{ItemAction, ItemMove};
use state::items::{ItemKey, Place};
use state::overrides::pin::Pin;

use super::nodes::Nodes;
use super::report::{QueryReport, QueryStage, QueryWaiting, QueryWhy};
use crate::view::View;

pub(super) fn pins(
    view: &View<'_>,
    nodes: &mut Nodes<'_>,
    moves_max: usize,
    report: &mut QueryReport,
) -> Vec<ItemMove> {
    let (stage, cause, full) = (QueryStage::Pins, Cause::Manual, QueryWhy::MovesInFlight);
    Errand { stage, cause, full }.run(view.state, nodes, wanted(view.state), moves_max, report)
}

/// A plan pins deletions too. They go with their channel, and a move without it would be given up.
fn pinned(state: &State) -> impl Iterator<Item = (&ItemKey, &Arc<Pin>)> {
    state.pins().filter(|(key, _)| !state.holds_deletions(**key))
}

/// Pinned items with the nodes that are to have them, where the worker is here.
fn wanted(state: &State) -> impl Iterator<Item = (ItemKey, NodeId)> + '_ {
    pinned(state).filter_map(|(key, pin)| Some((*key, state.node_by_name(&pin.worker)?.node)))
}

/// Pinned items that get to their worker as things are: nothing else is evened out until they are
/// there. One that has no room, or is to be emptied, holds nothing up.
pub(super) fn pending(view: &View<'_>) -> u64 {
    let comes = |(key, pin): &(&ItemKey, &Arc<Pin>)| comes(view, **key, pin).unwrap_or(false);
    u64::try_from(pinned(view.state).filter(comes).count()).unwrap_or(u64::MAX)
}

fn comes(view: &View<'_>, key: ItemKey, pin: &Pin) -> Option<bool> {
    let state = view.state;
    let worker = state.node_by_name(&pin.worker)?;
    let place = state.item(key)?.place;
    if place == (Place::Serving { on: worker.node }) || place.loading() == Some(worker.node) {
        return Some(place.loading().is_some());
    }
    let refused = state.is_item_candidate(key, state.replica(key.replica)?, worker, view.time());
    Some(!matches!(
        refused,
        Err(NotItemCandidate::NotUp
            | NotItemCandidate::NotMember
            | NotItemCandidate::Silent { .. }
            | NotItemCandidate::Quarantined { .. }
            | NotItemCandidate::NoRoom { .. })
    ))
}

/// On whose behalf items are brought somewhere.
pub(super) struct Errand {
    pub(super) stage: QueryStage,
    pub(super) cause: Cause,
    /// What keeps the next item once there are as many moves as may be.
    pub(super) full: QueryWhy,
}

impl Errand {
    /// Moves items to the nodes beside them, as far as those may have them now.
    pub(super) fn run(
        &self,
        state: &State,
        nodes: &mut Nodes<'_>,
        wanted: impl Iterator<Item = (ItemKey, NodeId)>,
        moves_max: usize,
        report: &mut QueryReport,
    ) -> Vec<ItemMove> {
        let mut moves = Vec::new();
        for (key, to) in wanted {
            let Some(item) = state.item(key) else { continue };
            let Place::Serving { on: from } = item.place else { continue };
            let Some(replica) = state.replica(key.replica) else { continue };
            if from == to || nodes.is_given(key) {
                continue;
            }
            let waits = |why| QueryWaiting {
                collection: Some(replica.collection),
                replica: Some(key.replica),
                item: Some(key.item),
                node: Some(to),
                ..QueryWaiting::new(self.stage, why)
            };
            if moves.len() >= moves_max {
                report.waits(waits(self.full.clone()));
                break;
            }
            match nodes.pick_node(key, replica, state.item_bytes(key), to) {
                Ok(to) => moves.push(ItemMove {
                    key,
                    guard: item.epoch,
                    action: ItemAction::Move { from, to },
                    cause: self.cause,
                }),
                Err(why) => report.waits(waits(why)),
            }
        }
        moves
    }
}
