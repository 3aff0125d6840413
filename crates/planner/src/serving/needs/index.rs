//! Segments whose index was finished after they were loaded are loaded again, where they are or
//! where there is room. They are served meanwhile.

use state::decision::Cause;
use state::ids::NodeId;
use state::items::decision::ItemAction;
use state::items::{ItemKey, Place};
use state::loads::replica::Replica;
use state::overrides::switch::Checker;

use super::drain;
use crate::serving::refused::Refused;
use crate::serving::report::{QueryStage, QueryWaiting, QueryWhy};
use crate::serving::round::Round;
use crate::serving::unit::{To, Unit};

pub(in crate::serving) fn serve(round: &mut Round<'_>) {
    let state = round.state;
    if !state.is_active(Checker::Index) {
        return round.report.waits(QueryWaiting::new(QueryStage::Index, QueryWhy::Off));
    }
    if state.unindexed().next().is_some() {
        round.ledger.count_reloads();
    }
    for key in state.unindexed() {
        if round.moves_left() == 0 {
            return round.report.waits(QueryWaiting::new(QueryStage::Index, QueryWhy::Deferred));
        }
        let Some(Place::Serving { on }) = state.item(key).map(|it| it.place) else { continue };
        let Some(replica) = state.replica(key.replica) else { continue };
        // What leaves its node gets the index where it goes.
        if !drain::is_in_group(state, replica, on) || round.ledger.is_given(key) {
            continue;
        }
        match reload(round, replica, key, on) {
            Ok(action) => round.choose(key, action, Cause::Index),
            Err(why) => round.waits(QueryStage::Index, (replica, key), Some(on), why),
        }
    }
}

fn reload(
    round: &mut Round<'_>,
    replica: &Replica,
    key: ItemKey,
    on: NodeId,
) -> Result<ItemAction, QueryWhy> {
    let (state, now) = (round.state, round.view.time());
    let cooling = state.trouble(key).and_then(|trouble| trouble.cooldowns.get(&on).copied());
    if let Some(until) = cooling.filter(|until| now < *until) {
        return Err(QueryWhy::CoolingDown { until });
    }
    if !round.ledger.has_slot(on) {
        return Err(QueryWhy::Busy);
    }
    let apart = state.keeps_suspects_apart(key, on, now);
    if let Err(reason) = apart.and_then(|()| round.ledger.allows_trial(key, replica, on)) {
        let mut refused = Refused::default();
        refused.add(reason);
        return Err(refused.why(state, key, replica, 0));
    }
    // Both copies exist until the new one is served.
    let unit = Unit::item(state, replica, key, To::Any);
    let Err(no_room) = round.ledger.has_room(on, unit.bytes, 100) else {
        round.ledger.give(on, key, unit.bytes);
        return Ok(ItemAction::Reload { on });
    };
    let to = round.place(&unit, None).ok().filter(|to| *to != on);
    to.map(|to| ItemAction::Move { from: on, to }).ok_or(no_room)
}
