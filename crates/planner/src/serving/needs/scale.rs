//! The replicas of a marked collection follow its searches. Its default is the floor, which it gets
//! back when a node has returned; a number that was set on the collection or its load is fixed.

use state::ids::{CollectionId, GroupName};
use state::loads::demand::{Decision, DemandCommand, ReleaseCause, ScaleCause};
use state::loads::replica::Replica;
use state::serving::command::QueryCommand;
use state::{State, limits};

use super::on_demand::{Growth, grow};
use crate::demand::{self, Traffic};
use crate::serving::evict::Claim;
use crate::serving::round::Round;

pub(in crate::serving) fn serve(round: &mut Round<'_>, traffic: &Traffic) {
    let state = round.state;
    for collection in demand::residents(state) {
        // What this round has decided about it comes first, and so does its first load.
        let load = state.load(collection).filter(|it| it.current.is_some());
        if load.is_none() || round.eviction.state.load(collection) != load {
            continue;
        }
        if holds_up_a_drain(state, collection) && round.eviction.is_idle(collection) {
            round.eviction.release(collection, ReleaseCause::Idle);
            continue;
        }
        let floors = state.replica_floors(collection);
        let mut others = floors.values().fold(0, |sum: u32, it| sum.saturating_add(*it));
        for (place, (group, floor)) in floors.iter().enumerate() {
            // Searches are shared among all replicas, so one group gets all that are added.
            let follows = place == 0 && !state.has_fixed_replicas(collection);
            others = others.saturating_sub(*floor);
            let [least, most] =
                [traffic.least(collection), traffic.most(collection)].map(|count| {
                    if follows { count.saturating_sub(others).max(*floor) } else { *floor }
                });
            scale(round, collection, group, (*floor, least, most));
        }
    }
}

fn scale(
    round: &mut Round<'_>,
    collection: CollectionId,
    group: &GroupName,
    (floor, least, most): (u32, u32, u32),
) {
    let state = round.state;
    let present = count(state.staying_replicas(collection).filter(|it| it.group == *group).count());
    if present == 0 || (present == floor && least == floor) {
        return;
    }
    let decide = |replicas, cause| {
        let decision = Decision::Scale { group: group.clone(), replicas, cause };
        DemandCommand::Decide { collection, decision }
    };
    let nodes = count(state.accepted_in(group).len().min(limits::REPLICAS_MAX));
    let kept = most.min(nodes).max(floor);
    if present > kept {
        let cause = if kept < most { ScaleCause::Nodes } else { ScaleCause::Cooled };
        return drop(round.eviction.decide(decide(kept, cause)));
    }
    let (wanted, cause, claim) = match present < floor {
        true => (floor, ScaleCause::Nodes, Claim::Idle),
        false if is_settled(state, collection) => (least, ScaleCause::Hot, Claim::Cold),
        false => return,
    };
    let _fewer_if_need_be = (present.saturating_add(1)..=wanted.min(nodes)).rev().any(|replicas| {
        let command = &QueryCommand::OnDemand(decide(replicas, cause));
        let replicas = &[(group.clone(), replicas.saturating_sub(present))];
        grow(round, &Growth { collection, replicas, command }, claim).is_ok()
    });
}

/// One of its replicas is still held by a node that leaves, and the others have all that stay.
fn holds_up_a_drain(state: &State, collection: CollectionId) -> bool {
    let is_stuck =
        |it: &Replica| state.holders(it.replica).next().is_some() && !state.has_usable_node(it);
    state.load(collection).is_some_and(|it| it.replica_number > 1)
        && state.staying_replicas(collection).any(is_stuck)
}

/// Searches that wait for a load or a broken node run long too, and more replicas would not help.
fn is_settled(state: &State, collection: CollectionId) -> bool {
    state.staying_replicas(collection).all(|it| state.serves_current(it))
        && state.suspects_of(collection).next().is_none()
}

fn count(length: usize) -> u32 {
    length.try_into().unwrap_or(u32::MAX)
}
