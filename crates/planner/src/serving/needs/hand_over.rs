//! Segments of deletions follow their shard leader, whoever has moved that. A channel changes hands
//! only once its next leader has them.

use state::decision::Cause;
use state::items::decision::ItemAction;
use state::overrides::switch::Checker;

use super::pin::bring;
use crate::serving::report::{QueryStage, QueryWhy};
use crate::serving::round::Round;

pub(in crate::serving) fn serve(round: &mut Round<'_>) {
    let state = round.state;
    for key in state.deletions().filter(|_| state.is_active(Checker::Segment)) {
        let Some((item, leader)) = state.item(key).zip(state.deletions_leader(key)) else {
            continue;
        };
        // It is on its way to a node that will not lead its shard after all.
        if let Some(from) = item.place.loading().filter(|on| *on != leader) {
            if round.moves_left() > 0 && !round.ledger.is_given(key) {
                round.choose(key, ItemAction::Cancel { from }, Cause::Follow);
            }
            continue;
        }
        let full = (round.moves_left() == 0).then_some(QueryWhy::Deferred);
        if bring(round, (QueryStage::Segments, Cause::Follow), (key, leader), full).is_break() {
            return;
        }
    }
}
