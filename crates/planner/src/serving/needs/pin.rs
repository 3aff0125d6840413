//! Pinned items go to the worker that is to have them, as soon as it may. Where it may not, they
//! stay where they are served.

use alloc::sync::Arc;
use core::ops::ControlFlow;

use state::State;
use state::decision::Cause;
use state::ids::NodeId;
use state::items::candidate::NotItemCandidate;
use state::items::decision::ItemAction;
use state::items::{ItemKey, Place};
use state::overrides::pin::Pin;

use crate::serving::report::{QueryStage, QueryWhy};
use crate::serving::round::Round;
use crate::serving::unit::{To, Unit};
use crate::view::View;

pub(in crate::serving) fn serve(round: &mut Round<'_>) {
    let _until_full = wanted(round.state).try_for_each(|wanted| {
        let full = (round.transfers_left() == 0).then_some(QueryWhy::MovesInFlight);
        bring(round, (QueryStage::Pins, Cause::Manual), wanted, full)
    });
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
pub(in crate::serving) fn pending(view: &View<'_>) -> u64 {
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

/// Moves an item that is served to this node, if it may have it now. `full`: why no more moves are
/// made; then the caller is told to stop.
pub(super) fn bring(
    round: &mut Round<'_>,
    (stage, cause): (QueryStage, Cause),
    (key, to): (ItemKey, NodeId),
    full: Option<QueryWhy>,
) -> ControlFlow<()> {
    let state = round.state;
    let (Some(Place::Serving { on: from }), Some(replica)) =
        (state.item(key).map(|it| it.place), state.replica(key.replica))
    else {
        return ControlFlow::Continue(());
    };
    if from == to || round.ledger.is_given(key) {
        return ControlFlow::Continue(());
    }
    if let Some(why) = full {
        round.waits(stage, (replica, key), Some(to), why);
        return ControlFlow::Break(());
    }
    match round.place(&Unit::item(state, replica, key, To::Only(to)), None) {
        Ok(to) => round.choose(key, ItemAction::Move { from, to }, cause),
        Err(why) => round.waits(stage, (replica, key), Some(to), why),
    }
    ControlFlow::Continue(())
}
