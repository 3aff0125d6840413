//! Items that were being loaded when a node died: `verdicts` excuses or quarantines them, and
//! `serve` gives them a node that loads nothing else, one at a time in each group.

use alloc::vec::Vec;

use state::State;
use state::decision::Cause;
use state::epoch::Timestamp;
use state::ids::NodeId;
use state::items::candidate::NotItemCandidate;
use state::items::decision::{ItemAction, Step};
use state::items::suspects::{CollectionItem, Death, Suspect, SuspectStatus};
use state::items::{Item, ItemKey, Place, ShardKey};
use state::loads::replica::{Replica, ReplicaPhase};
use state::node::{DownCause, Role};
use state::overrides::switch::Checker;
use state::settings::Setting;

use super::drain;
use super::unplaced::awaits_index;
use crate::serving::refused::candidates;
use crate::serving::report::{QueryReport, QueryStage, QueryWhy};
use crate::serving::round::Round;
use crate::serving::unit::{To, Unit};
use crate::view::View;

/// Nodes that exit together are found within this time of each other. A trial on one that is dead
/// already would count against a sound item.
const SETTLE_MS: u64 = 1_000;
/// For this long a trial waits until other replicas are whole, since it may cost another node.
const PATIENCE_MS: u64 = 5_000;

pub(in crate::serving) fn verdicts(view: &View<'_>, report: &mut QueryReport) -> Vec<Step> {
    let state = view.state;
    let verdict = |(&item, suspect): (&CollectionItem, &alloc::sync::Arc<Suspect>)| match suspect
        .status
    {
        SuspectStatus::FailedTrial => {
            let all = state.suspects_of(item.collection).map(|(_, it)| it.failed_trials);
            let until =
                view.time().plus_ms(state.quarantine_pause_ms(all.fold(0, u32::saturating_add)));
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

/// After its second item has killed a node, all files of a collection are likely to. Then none that
/// is not served is loaded until the last pause has ended, but for those that readers miss while
/// only newer ones are guilty.
pub(in crate::serving) fn pause_of_collection(
    round: &mut Round<'_>,
    unit: &Unit<'_>,
) -> Option<Timestamp> {
    let (state, replica, now) = (round.state, unit.replica, round.view.time());
    let (count, until, is_current) = *round.guilty.entry(replica.collection).or_insert_with(|| {
        let guilty = state.suspects_of(replica.collection).filter(|(_, it)| it.failed_trials > 0);
        guilty.fold((0, now, false), |(count, until, is_current), (of, it)| {
            let key = ItemKey { replica: replica.replica, item: of.item };
            (
                count.saturating_add(1),
                until.max(ready_at(it)),
                is_current || state.needed(key).current,
            )
        })
    });
    let is_paused = count >= 2 && now < until && !unit.is_served;
    (is_paused && (is_current || !state.needed(unit.key).current)).then_some(until)
}

/// An item that was only being moved is still served, so it may get no trial for weeks. When its
/// node dies then, hundreds like it would come back one at a time. So it is excused, once.
pub(in crate::serving) fn lapses_at(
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
pub(in crate::serving) fn ready_at(suspect: &Suspect) -> Timestamp {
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

/// Whether the node has died with the suspect, and another one has not. The cause may be its
/// machine, which only that other one can show.
pub(in crate::serving) fn shuns(
    state: &State,
    replica: &Replica,
    key: ItemKey,
    suspect: &Suspect,
    node: NodeId,
) -> bool {
    let has_died = |node: NodeId| {
        let name = state.node(node).map(|it| &it.registration.name);
        suspect.deaths.iter().any(|it| Some(&it.worker) == name)
    };
    let is_other = |it: NodeId| !has_died(it) && !state.has_sibling(replica, it);
    has_died(node)
        && state.deletions_leader(key).is_none()
        && candidates(state, replica, key.item).into_iter().any(is_other)
}

/// The others may never have room for it.
pub(in crate::serving) fn shuns_until(suspect: &Suspect) -> Timestamp {
    ready_at(suspect).plus_ms(3 * PATIENCE_MS)
}

/// Places suspects that nobody serves, then those whose node is being emptied, and keeps all others
/// of these from the other classes: those would fill every idle node before a suspect had its turn.
pub(in crate::serving) fn serve(round: &mut Round<'_>) {
    let (view, state) = (round.view, round.state);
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
        if !state.needed(key).any() || round.ledger.is_given(key) {
            continue;
        }
        let (ready, overdue) = (ready_at(suspect), ready_at(suspect).plus_ms(PATIENCE_MS));
        let found = if view.time() < ready {
            Err(held_until(suspect, ready))
        } else if view.time() < overdue && *is_recovering.get_or_insert_with(|| recovers(state)) {
            Err(QueryWhy::Suspect { until: Some(overdue) })
        } else if round.moves_left() == 0 {
            Err(QueryWhy::Deferred)
        } else {
            let ends = Some(shuns_until(suspect)).filter(|it| view.time() < *it);
            trial(round, replica, key)
                .inspect_err(|_| ends.into_iter().for_each(|it| round.report.wake(it)))
        };
        if let Err(why) = found {
            if why == (QueryWhy::Suspect { until: None }) {
                make_way(round, replica, key);
            }
            round.ledger.set_aside(key);
            round.waits(QueryStage::Trials, (replica, key), None, why);
        }
    }
}

/// By the rules for any other item.
fn trial(round: &mut Round<'_>, replica: &Replica, key: ItemKey) -> Result<(), QueryWhy> {
    let state = round.state;
    if let Some((item, node)) = state.item(key).and_then(|it| Some((it, it.place.serving()?))) {
        return drain::leave(round, replica, node, key, item);
    }
    let (_, shard) = state.shard_of(key).ok_or(QueryWhy::Deferred)?;
    let shard = ShardKey { replica: key.replica, shard };
    match key.item {
        Item::Channel(_) if state.is_active(Checker::Channel) => {}
        Item::Segment(_) if state.is_active(Checker::Segment) => {
            state.shard_leader(shard).ok_or(QueryWhy::NoLeader { shard })?;
            if awaits_index(state, key) {
                return Err(QueryWhy::IndexBuilding);
            }
        }
        Item::Channel(_) | Item::Segment(_) => return Err(QueryWhy::Off),
    }
    let to = state.deletions_leader(key).map_or(To::Any, To::Only);
    let to = round.place(&Unit::item(state, replica, key, to), None)?;
    round.choose(key, ItemAction::Assign { to }, Cause::Unassigned);
    Ok(())
}

pub(in crate::serving) fn held_until(suspect: &Suspect, until: Timestamp) -> QueryWhy {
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

/// During a large load no node is ever idle, so the least busy one gets nothing more until it is.
fn make_way(round: &mut Round<'_>, replica: &Replica, key: ItemKey) {
    let (view, state) = (round.view, round.state);
    if !round.ledger.claim_trial(&replica.group) {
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
        Some((_, node)) => round.ledger.reserve(node),
        None => round.ledger.yield_trial(&replica.group),
    }
}
