//! Stage: segments whose index was finished after they were loaded are loaded again where they are
//! or where there is room; they go on being served meanwhile. Nothing is loaded for it on
//! nodes that are being emptied.

use alloc::vec::Vec;

use state::decision::Cause;
use state::items::Place;
use state::items::decision::{ItemAction, ItemMove};
use state::overrides::switch::Checker;

use super::drain;
use super::nodes::Nodes;
use super::refused::Refused;
use super::report::{QueryReport, QueryStage, QueryWaiting, QueryWhy};
use crate::view::View;

pub(super) fn index(
    view: &View<'_>,
    nodes: &mut Nodes<'_>,
    moves_max: usize,
    report: &mut QueryReport,
) -> Vec<ItemMove> {
    let state = view.state;
    let mut moves = Vec::new();
    if !state.is_active(Checker::Index) {
        report.waits(QueryWaiting::new(QueryStage::Index, QueryWhy::Off));
        return moves;
    }
    let now = view.time();
    if state.unindexed().next().is_some() {
        nodes.count_reloads();
    }
    for key in state.unindexed() {
        if moves.len() >= moves_max {
            report.waits(QueryWaiting::new(QueryStage::Index, QueryWhy::Deferred));
            break;
        }
        let Some(item) = state.item(key) else { continue };
        let Place::Serving { on } = item.place else { continue };
        let Some(replica) = state.replica(key.replica) else { continue };
        // What leaves its node gets the index where it goes.
        if !drain::is_in_group(state, replica, on) || nodes.is_given(key) {
            continue;
        }
        let waits = |why| QueryWaiting {
            replica: Some(key.replica),
            item: Some(key.item),
            node: Some(on),
            ..QueryWaiting::new(QueryStage::Index, why)
        };
        let cooling = state.trouble(key).and_then(|trouble| trouble.cooldowns.get(&on).copied());
        if let Some(until) = cooling.filter(|until| now < *until) {
            report.waits(waits(QueryWhy::CoolingDown { until }));
            continue;
        }
        if !nodes.has_slot(on) {
            report.waits(waits(QueryWhy::Busy));
            continue;
        }
        let apart = state.keeps_suspects_apart(key, on, now);
        if let Err(reason) = apart.and_then(|()| nodes.allows_trial(key, replica, on)) {
            let mut refused = Refused::default();
            refused.add(reason);
            report.waits(waits(refused.why(state, key, replica, 0)));
            continue;
        }
        let bytes = state.item_bytes(key);
        // Both copies exist until the new one is served. Where there is no room for that, the
        // segment is loaded where there is.
        let action = match nodes.has_room(on, bytes, 100) {
            Ok(()) => {
                nodes.give(on, key, bytes);
                ItemAction::Reload { on }
            }
            Err(why) => match nodes.pick_wide(key, replica, bytes) {
                Ok(to) if to != on => ItemAction::Move { from: on, to },
                _ => {
                    report.waits(waits(why));
                    continue;
                }
            },
        };
        moves.push(ItemMove { key, guard: item.epoch, action, cause: Cause::Index });
    }
    moves
}
