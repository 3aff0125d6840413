//! Stages for items that were being loaded when a node died: `verdicts` excuses or quarantines
//! them, and `trials` gives them a node that loads nothing else, one at a time in each group.

use alloc::vec::Vec;

use state::State;
use state::decision::Cause;
use state::epoch::{AssignmentEpoch, Timestamp};
use state::ids::NodeId;
use state::items::candidate::NotItemCandidate;
use state::items::decision::{ItemAction, ItemMove, Step};
use state::items::suspects::{CollectionItem, Death, Suspect, SuspectStatus};
use state::items::{Item, ItemKey, Place, ShardKey};
use state::loads::replica::{Replica, ReplicaPhase};
use state::node::{DownCause, Role};
use state::overrides::switch::Checker;
use state::settings::Setting;

use super::drain;
use super::nodes::Nodes;
use super::refused::candidates;
use super::report::{QueryReport, QueryStage, QueryWaiting, QueryWhy};
use super::segments::awaits_index;
use crate::view::View;

/// Nodes that exit together are found within this time of each other. A trial on one that is dead
/// already would count against a sound item.
const SETTLE_MS: u64 = 1_000;
/// For this long a trial waits until other replicas are whole, since it may cost another node.
const PATIENCE_MS: u64 = 5_000;
/// Every trial of a broken item costs a node, so the pauses grow fast.
const PAUSE_GROWTH: u64 = 8;
const PAUSE_MS_MAX: u64 = 6 * 3_600_000;

pub(super) fn verdicts(view: &View<'_>, report: &mut QueryReport) -> Vec<Step> {
    let state = view.state;
    let verdict = |(&item, suspect): (&CollectionItem, &alloc::sync::Arc<Suspect>)| match suspect
        .status
    {
        SuspectStatus::FailedTrial => {
            let until = view.time().plus_ms(pause_ms(state, suspect.failed_trials));
            Some(Step::Quarantine { item, failed_trials: suspect.failed_trials, until })
        }
        SuspectStatus::Suspected => {
            let lapses = lapses_at(state, item, suspect);
            lapses.filter(|at| view.time() < *at).inspect(|at| report.wake(*at));
            let has_lapsed = lapses.is_some_and(|at| at <= view.time());
            (has_lapsed || died_with_zone(state, item, suspect)).then_some(Step::Excuse { item })
        }
        SuspectStatus::Quarantined { .. } | SuspectStatus::Excused => None,
    };
    state.suspects().filter_map(verdict).collect()
}

fn pause_ms(state: &State, failed_trials: u32) -> u64 {
    let first = state.number(Setting::QuarantinePauseMs);
    let growth = PAUSE_GROWTH.saturating_pow(failed_trials.saturating_sub(1));
    first.saturating_mul(growth).min(PAUSE_MS_MAX.max(first))
}

/// An item that was only being moved is still served, so it may get no trial for weeks. When its
/// node dies then, hundreds like it would come back one at a time. So it is excused, once.
pub(super) fn lapses_at(
    state: &State,
    item: CollectionItem,
    suspect: &Suspect,
) -> Option<Timestamp> {
    let is_served = |key| matches!(state.item(key).map(|it| it.place), Some(Place::Serving { .. }));
    let lapses = suspect.status == SuspectStatus::Suspected
        && !suspect.was_excused
        && state.load(item.collection).is_some()
        && state.copies_of(item).all(is_served);
    let death = suspect.deaths.last().filter(|_| lapses)?;
    Some(death.at.plus_ms(state.number(Setting::QuarantinePauseMs)))
}

/// Whether all its deaths were in one zone, and no node of that time is left there. An item that
/// kills its loaders does so in every zone, so one that is still being loaded is waited for.
fn died_with_zone(state: &State, item: CollectionItem, suspect: &Suspect) -> bool {
    let Some(Death { zone, at, .. }) = suspect.deaths.last() else { return false };
    let has_survivor = || {
        let live = state.nodes().filter(|node| state.live_id(node.node).is_some());
        let mut answering =
            live.filter(|it| it.registration.role == Role::Query && it.silent_ms == 0);
        answering.any(|node| {
            // One that has replaced the dead process registered at the very time of the death.
            node.registered_at.plus_ms(SETTLE_MS) <= *at
                && state.zone_of(node.node) == zone.as_str()
        })
    };
    !suspect.was_excused
        && !zone.as_str().is_empty()
        && suspect.deaths.iter().all(|death| death.zone == *zone)
        && state.loader_of(item).is_none()
        && !has_survivor()
}

/// From when on the suspect may be tried.
pub(super) fn ready_at(suspect: &Suspect) -> Timestamp {
    let settled = suspect.deaths.last().map(|death| match death.cause {
        // Whoever died with it has been silent for long.
        DownCause::Expired | DownCause::Revoked => death.at,
        DownCause::Exited | DownCause::Replaced => death.at.plus_ms(SETTLE_MS),
    });
    match suspect.status {
        SuspectStatus::Quarantined { until } => until.max(settled.unwrap_or_default()),
        SuspectStatus::Suspected | SuspectStatus::FailedTrial | SuspectStatus::Excused => {
            settled.unwrap_or_default()
        }
    }
}

/// Places suspects that nobody serves, then those whose node is being emptied, and keeps all others
/// of these from the later stages: those would fill every idle node before a suspect had its turn.
pub(super) fn trials(
    view: &View<'_>,
    nodes: &mut Nodes<'_>,
    moves_max: usize,
    report: &mut QueryReport,
) -> Vec<ItemMove> {
    let (state, mut moves) = (view.state, Vec::new());
    let mut is_recovering = None;
    let copies = || {
        let all = state
            .suspects()
            .flat_map(|(item, suspect)| state.copies_of(*item).map(move |key| (key, suspect)));
        all.filter_map(|(key, suspect)| Some((key, suspect, state.replica(key.replica)?)))
    };
    let unserved = copies().filter(|(key, ..)| state.item(*key).is_none());
    let leaving = copies().filter(|(key, _, replica)| drain::is_due(state, replica, *key));
    for (key, suspect, replica) in unserved.chain(leaving) {
        if !state.needed(key).any() || nodes.is_given(key) {
            continue;
        }
        let (ready, overdue) = (ready_at(suspect), ready_at(suspect).plus_ms(PATIENCE_MS));
        let found = if view.time() < ready {
            Err(held_until(suspect, ready))
        } else if view.time() < overdue && *is_recovering.get_or_insert_with(|| recovers(state)) {
            Err(QueryWhy::Suspect { until: Some(overdue) })
        } else if moves.len() >= moves_max {
            Err(QueryWhy::Deferred)
        } else {
            trial(state, nodes, replica, key)
        };
        match found {
            Ok(chosen) => moves.extend(chosen),
            Err(why) => {
                if why == (QueryWhy::Suspect { until: None }) {
                    make_way(view, nodes, replica, key);
                }
                nodes.set_aside(key);
                report.waits(QueryWaiting::of(QueryStage::Trials, replica, key, why));
            }
        }
    }
    moves
}

fn trial(
    state: &State,
    nodes: &mut Nodes<'_>,
    replica: &Replica,
    key: ItemKey,
) -> Result<Option<ItemMove>, QueryWhy> {
    if let Some((item, node)) = state.item(key).and_then(|it| Some((it, it.place.serving()?))) {
        return drain::leave(state, nodes, replica, node, key, item);
    }
    let action = ItemAction::Assign { to: pick(state, nodes, replica, key)? };
    Ok(Some(ItemMove { key, guard: AssignmentEpoch::default(), action, cause: Cause::Unassigned }))
}

pub(super) fn held_until(suspect: &Suspect, until: Timestamp) -> QueryWhy {
    if suspect.failed_trials > 0 {
        QueryWhy::Quarantined { until }
    } else {
        QueryWhy::Suspect { until: Some(until) }
    }
}

/// Whether a replica that has no suspects is getting back what it has lost.
fn recovers(state: &State) -> bool {
    state.replicas().any(|replica| {
        replica.phase == ReplicaPhase::Serving
            && !state.serves_current(replica)
            && state.has_usable_node(replica)
            && state.suspects_of(replica.collection).next().is_none()
    })
}

/// By the rules of the stages for channels and segments.
fn pick(
    state: &State,
    nodes: &mut Nodes<'_>,
    replica: &Replica,
    key: ItemKey,
) -> Result<NodeId, QueryWhy> {
    let Some((_, shard)) = state.shard_of(key) else { return Err(QueryWhy::Deferred) };
    let (shard, bytes) = (ShardKey { replica: key.replica, shard }, state.item_bytes(key));
    match key.item {
        Item::Channel(_) if state.is_active(Checker::Channel) => nodes.pick_leader(key, replica),
        Item::Segment(_) if state.is_active(Checker::Segment) => {
            state.shard_leader(shard).ok_or(QueryWhy::NoLeader { shard })?;
            if awaits_index(state, key) {
                return Err(QueryWhy::IndexBuilding);
            }
            match state.deletions_leader(key) {
                Some(leader) => nodes.pick_node(key, replica, bytes, leader),
                None => nodes.pick_wide(key, replica, bytes),
            }
        }
        Item::Channel(_) | Item::Segment(_) => Err(QueryWhy::Off),
    }
}

/// During a large load no node is ever idle, so the least busy one gets nothing more until it is.
fn make_way(view: &View<'_>, nodes: &mut Nodes<'_>, replica: &Replica, key: ItemKey) {
    let state = view.state;
    if !nodes.claim_trial(&replica.group) {
        return;
    }
    let leader = state.deletions_leader(key).map(|leader| Vec::from([leader]));
    let usable = leader.unwrap_or_else(|| candidates(state, replica, key.item));
    let busy = usable.into_iter().filter_map(|node| {
        match state.is_item_candidate(key, replica, state.live_id(node)?, view.time()) {
            Err(NotItemCandidate::NotIdle { loading } | NotItemCandidate::Busy { loading }) => {
                Some((loading, node))
            }
            _ => None,
        }
    });
    match busy.min() {
        Some((_, node)) => nodes.reserve(node),
        None => nodes.yield_trial(&replica.group),
    }
}
