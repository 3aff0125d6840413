//! Admits the loads that callers wait for, the oldest first, and makes their room. A later round
//! places them, on the nodes that have it by then.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use state::ids::{CollectionId, GroupName};
use state::items::Item;
use state::limits;
use state::loads::demand::{Decision, DemandCommand, ReleaseCause};
use state::outcome::Rejection;
use state::serving::command::QueryCommand;
use state::serving::reject::QueryRejection;
use state::settings::Setting;

use crate::demand::{self, Obstacle, Want};
use crate::serving::evict::{Claim, Need};
use crate::serving::round::Round;

/// No further want or idle collection is looked at once a round has so many decisions.
const DECISIONS_MAX: usize = 128;

/// More replicas of a collection.
pub(super) struct Growth<'a> {
    pub(super) collection: CollectionId,
    /// How many more in each resource group.
    pub(super) replicas: &'a [(GroupName, u32)],
    pub(super) command: &'a QueryCommand,
}

pub(in crate::serving) fn admit(round: &mut Round<'_>, wants: &[Want]) -> Vec<Option<Obstacle>> {
    let mut answers = Vec::new();
    for want in wants {
        if round.eviction.commands.len() >= DECISIONS_MAX {
            break;
        }
        let admitted = match want {
            Want::Search { collection, caller, since } => {
                let decision = Decision::Load { caller: caller.clone() };
                let load = DemandCommand::Decide { collection: *collection, decision };
                let early_ms = demand::min_idle_ms(round.state).saturating_mul(3) / 2;
                let is_early = round.view.time().since(*since) < early_ms;
                let claim = if is_early { Claim::Early } else { Claim::Idle };
                search(round, *collection, &QueryCommand::OnDemand(load), claim)
            }
            Want::Room { collection, command } => {
                let claim =
                    if round.state.is_on_demand(*collection) { Claim::Idle } else { Claim::All };
                let growth = Growth { collection: *collection, replicas: &[], command };
                grow(round, &growth, claim).map_err(|it| obstacle(round, &growth, it))
            }
        };
        answers.push(admitted.err());
    }
    answers
}

fn search(
    round: &mut Round<'_>,
    collection: CollectionId,
    command: &QueryCommand,
    claim: Claim,
) -> Result<(), Obstacle> {
    if round.eviction.state.load(collection).is_some() {
        return Ok(());
    }
    let replicas = round.state.replicas_on_demand(collection).map_err(Obstacle::Refused)?;
    let replicas = Vec::from_iter(replicas);
    let growth = Growth { collection, replicas: &replicas, command };
    let refusal = round.eviction.clone().assume(command.clone()).err();
    if let Some(refusal) = refusal.clone().filter(|it| shortage(round, &growth, it).is_none()) {
        return Err(Obstacle::Refused(refusal));
    }
    let bytes = sizes(round, collection).map(|(_, bytes)| bytes).fold(0, u64::saturating_add);
    for (group, count) in &replicas {
        let (bytes, group) = (bytes.saturating_mul((*count).into()), group.clone());
        if let Some(refusal) = refusal.as_ref().filter(|_| bytes > round.eviction.capacity(&group))
        {
            return Err(Obstacle::Refused(refusal.clone()));
        }
        if let missing @ 1.. = round.eviction.excess(&group, bytes) {
            return Err(Obstacle::OverShare { group, missing });
        }
        if round.reserved.contains(&group) {
            return Err(Obstacle::InUse { group, missing: bytes });
        }
    }
    let Err(refusal) = grow(round, &growth, claim) else { return Ok(()) };
    // It waits for a better place, which is no reason to hold up others.
    if claim == Claim::Early && would_grow(round, &growth, Claim::Idle) {
        let group = replicas.first().map_or_else(GroupName::default_group, |it| it.0.clone());
        return Err(Obstacle::InUse { group, missing: bytes });
    }
    // Without this, a stream of small loads would take each gap before a large one has enough.
    if would_grow(round, &growth, Claim::Patient) {
        round.reserved.extend(replicas.iter().map(|(group, _)| group.clone()));
    } else if refusal.is_none() {
        // The memory is there, in pieces, and those that stay in use would keep it so.
        return grow(round, &Growth { replicas: &[], ..growth }, claim)
            .map_err(|it| obstacle(round, &growth, it));
    }
    Err(obstacle(round, &growth, refusal))
}

/// Releases what has to go for the new replicas, and takes the command as done; or does nothing.
/// The error has what apply would say to the command now.
pub(super) fn grow(
    round: &mut Round<'_>,
    growth: &Growth<'_>,
    claim: Claim,
) -> Result<(), Option<Rejection>> {
    let (loads, eviction) = (round.ledger.save(), round.eviction.clone());
    if book(round, growth, claim).is_some() && pass_apply(round, growth, claim) {
        return Ok(());
    }
    round.ledger.restore(loads);
    round.eviction = eviction.clone();
    Err({ eviction }.assume(growth.command.clone()).err())
}

fn would_grow(round: &mut Round<'_>, growth: &Growth<'_>, claim: Claim) -> bool {
    let (loads, eviction) = (round.ledger.save(), round.eviction.clone());
    let grows = grow(round, growth, claim).is_ok();
    round.ledger.restore(loads);
    round.eviction = eviction;
    grows
}

/// Keeps memory for each unit on the node to which a later round will give it.
fn book(round: &mut Round<'_>, growth: &Growth<'_>, claim: Claim) -> Option<()> {
    let (state, collection) = (round.state, growth.collection);
    let mut units = Vec::from_iter(sizes(round, collection));
    let all = units.iter().map(|(_, bytes)| *bytes).fold(0, u64::saturating_add);
    let channels = state.collection(collection).map_or(0, |it| it.channels.len());
    if round.ledger.small.has_marked(all, units.len().saturating_add(channels)) {
        units = Vec::from([(None, all)]);
    }
    units.sort_by_key(|(_, bytes)| core::cmp::Reverse(*bytes));
    let holders =
        state.staying_replicas(collection).filter_map(|it| state.holders(it.replica).next());
    let holders = BTreeSet::from_iter(holders);
    for (group, count) in growth.replicas {
        let mut members = state.accepted_in(group);
        members.retain(|node| round.ledger.takes_items(*node) && !holders.contains(node));
        for &(item, bytes) in &units {
            let (need, mut nodes) = (Need { collection, group, bytes, claim }, members.clone());
            for _ in 0..*count {
                let home = round.home(collection, item, bytes, &nodes);
                let may_wait = claim == Claim::Early && item.is_none();
                let node = match home {
                    Some(home) if round.clear_home(&need, home, &nodes) => home,
                    Some(home) if may_wait && round.home_clears_soon(&need, home, &nodes) => {
                        return None;
                    }
                    _ => round.find_room(&need, &nodes)?,
                };
                round.ledger.book(node, bytes);
                nodes.retain(|it| *it != node);
            }
        }
    }
    Some(())
}

/// Apply also counts what is promised to replicas that have found no room.
fn pass_apply(round: &mut Round<'_>, growth: &Growth<'_>, claim: Claim) -> bool {
    loop {
        let done = match growth.command {
            QueryCommand::OnDemand(decision) => round.eviction.decide(decision.clone()),
            command => round.eviction.assume(command.clone()),
        };
        let Err(rejection) = done else { return true };
        let Some((group, bytes)) = shortage(round, growth, &rejection) else { return false };
        let need = Need { collection: growth.collection, group, bytes, claim };
        if !round.eviction.clear_group(&need) {
            return false;
        }
    }
}

/// Where memory is missing for a command that apply refuses, and at least how much.
fn shortage<'a>(
    round: &Round<'_>,
    growth: &Growth<'_>,
    rejection: &'a Rejection,
) -> Option<(&'a GroupName, u64)> {
    let Rejection::Query(QueryRejection::MemoryNotEnough { group, needed, free, largest, .. }) =
        rejection
    else {
        return None;
    };
    // If the sum suffices, what is free is in the wrong places.
    let largest_segment = sizes(round, growth.collection).map(|(_, bytes)| bytes).max();
    let on_one_node = largest_segment.unwrap_or_default().saturating_sub(*largest);
    let state = &round.eviction.state;
    let overdrawn = state.promised_bytes(group).saturating_sub(demand::capacity(state, group));
    Some((group, needed.saturating_sub(*free).saturating_add(overdrawn).max(on_one_node).max(1)))
}

fn obstacle(round: &mut Round<'_>, growth: &Growth<'_>, refusal: Option<Rejection>) -> Obstacle {
    let Some(refusal) = refusal else {
        let group =
            growth.replicas.first().map_or_else(GroupName::default_group, |it| it.0.clone());
        let sizes = sizes(round, growth.collection).map(|(_, bytes)| bytes);
        return Obstacle::InUse { group, missing: sizes.fold(0, u64::saturating_add) };
    };
    match shortage(round, growth, &refusal) {
        Some((group, missing))
            // After the loss of nodes, more is promised than there is until some have given up.
            if round.state.lacking().next().is_some()
                || would_grow(round, &Growth { replicas: &[], ..*growth }, Claim::All) =>
        {
            Obstacle::InUse { group: group.clone(), missing }
        }
        _ => Obstacle::Refused(refusal),
    }
}

fn sizes<'a>(
    round: &Round<'a>,
    collection: CollectionId,
) -> impl Iterator<Item = (Option<Item>, u64)> + use<'a> {
    let present = round.state.segments_of(collection).filter(|(_, it)| it.is_present());
    present.map(|(segment, it)| (Some(Item::Segment(segment)), it.bytes))
}

/// Releases those that have not been searched for as long as the setting says, and notes those that
/// have turned out to be searched repeatedly.
pub(in crate::serving) fn sweep(round: &mut Round<'_>) {
    let (state, eviction) = (round.state, &mut round.eviction);
    let after_ms = state.number(Setting::OnDemandReleaseAfterMs);
    for collection in demand::residents(state).filter(|_| after_ms > 0) {
        if eviction.has_idled_out(collection) && eviction.commands.len() < DECISIONS_MAX {
            eviction.release(collection, ReleaseCause::Idle);
        }
    }
    let is_news = |it: &CollectionId| eviction.is_in_working_set(*it) && !state.is_hot(*it);
    let hot = demand::residents(&eviction.state).filter(is_news).take(limits::UPDATE_LOADS_MAX);
    let collections = Vec::from_iter(hot);
    let _noted_next_time = eviction.decide(DemandCommand::NoteHot { collections });
}
