//! Advice that works if it is followed: what a node needs in order to get where it is missed, and
//! what to do where no further node would help. Shared by the explanations of loads and items.

use alloc::vec::Vec;

use remedy::{Remedy, command, remedy};
use state::State;
use state::epoch::Timestamp;
use state::ids::GroupName;
use state::items::candidate::{NotItemCandidate, STREAMING_LABEL};
use state::items::{Item, ItemKey};
use state::loads::replica::Replica;
use state::settings::Setting;

use super::refused::candidates;

/// Names a resource group, with whatever would keep a new node out of it.
#[must_use]
pub fn group_to_join(state: &State, group: &GroupName) -> Remedy {
    let config = state.group(group).unwrap_or_default();
    let present = u32::try_from(state.accepted_in(group).len()).unwrap_or(u32::MAX);
    let ask = command!("quorate rg update {} --requests {}", group, present.saturating_add(1));
    let mut needs = Vec::new();
    if config.limits <= present {
        let limit = config.limits;
        needs.push(remedy!("its limit is {limit}: first run {ask}", ask));
    } else if config.requests <= present && !group.is_default() {
        // A node that no group requests goes where most room is, and that is the default group.
        needs.push(remedy!("it requests no more: first run {ask}", ask));
    }
    let labels = config.node_labels.iter().filter(|_| !group.is_default());
    needs.extend(labels.map(|(key, value)| remedy!("the node needs the label {key}={value}")));
    if needs.is_empty() {
        return remedy!("resource group {group}");
    }
    remedy!("resource group {group} ({needs})", needs = Remedy::join(needs, "; "))
}

/// Names the nodes that a new one has to join in order to get this item.
pub(super) fn nodes_to_join(state: &State, replica: &Replica, key: ItemKey) -> Remedy {
    let led = matches!(key.item, Item::Channel(_)) || state.deletions_leader(key).is_some();
    if led && state.flag(Setting::Streaming) {
        return remedy!("the set of streaming nodes (label {STREAMING_LABEL}=true)");
    }
    group_to_join(state, &replica.group)
}

/// What helps an item that waits for its next try; none: it does not, or it failed for want of
/// room. The state keeps the words of a failure but not its kind, so the node is quoted.
pub(super) fn after_failure(
    state: &State,
    replica: &Replica,
    key: ItemKey,
    now: Timestamp,
) -> Option<Remedy> {
    let trouble = state.trouble(key)?;
    let cools = candidates(state, replica, key.item).into_iter().any(|node| {
        let judged = state.live_id(node).map(|it| state.is_item_candidate(key, replica, it, now));
        matches!(judged, Some(Err(NotItemCandidate::CoolingDown { .. })))
    });
    if !cools || state.exhausted_until(trouble.node).is_some_and(|until| until > trouble.at) {
        return None;
    }
    let lost = match key.item {
        Item::Channel(_) => Remedy::default(),
        Item::Segment(segment) => remedy!(
            "; a segment that is not in the storage is put back there, or given up with its rows \
             ({remove})",
            remove = command!(
                "quorate collection remove-segment id:{} {}",
                replica.collection.0,
                segment.0
            )
        ),
    };
    let (node, reason) = (trouble.node, &trouble.reason);
    Some(remedy!(
        "what failed on {node} is mended ({reason}), and the next try succeeds{lost}",
        lost
    ))
}
