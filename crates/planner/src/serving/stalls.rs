//! What a hand-off or a hand-over waits for, and what is held against a suspect, in words.
//! Derived from the state alone, for `health` and `explain`.

use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

use remedy::{command, remedy};
use state::State;
use state::epoch::Timestamp;
use state::ids::NodeId;
use state::items::suspects::{Death, Suspect, SuspectStatus};
use state::items::{Item, ItemKey};
use state::loads::Load;
use state::node::DownCause;

use super::explain_load::{LoadWait, WaitCause, nobody};

/// The memory of those segments of a load that fit on no node, in all replicas together.
#[must_use]
pub fn bytes_without_room(state: &State, load: &Load) -> u64 {
    let of_replica = |replica: &state::loads::replica::Replica| {
        let free = state.usable_nodes(replica).into_iter().map(|node| state.free_bytes(node));
        let largest = free.map(|free| free.unwrap_or(u64::MAX)).max().unwrap_or(0);
        let homeless = state.segments_of(load.collection).filter(|(segment, record)| {
            let key = ItemKey::segment(replica.replica, *segment);
            if state.item(key).is_some() || !state.needed(key).any() {
                return false;
            }
            let on_leader = state.deletions_leader(key).and_then(|node| state.free_bytes(node));
            on_leader.unwrap_or(largest) < record.bytes
        });
        homeless.map(|(_, record)| record.bytes).fold(0, u64::saturating_add)
    };
    state.staying_replicas(load.collection).map(of_replica).fold(0, u64::saturating_add)
}

/// What keeps this node from taking over the channel.
#[must_use]
pub fn explain_hand_over(state: &State, channel: ItemKey, to: NodeId, now: Timestamp) -> LoadWait {
    let is_missing = |key: &ItemKey| {
        state.channel_awaiting(*key, to) == Some(channel)
            && !state.is_staged(to, *key)
            && state.item(*key).is_some_and(|it| it.place.serving().is_some_and(|on| on != to))
    };
    let keys = state.items_of(channel.replica).map(|(key, _)| *key);
    let Some(key) =
        state.awaits_deletions(to, channel).then(|| keys.filter(is_missing).min()).flatten()
    else {
        let what = format!("{to} has not acknowledged {channel} with a view that is new enough");
        let unblock = remedy!("{to} loads the channel, and acknowledges its newest view");
        return LoadWait::new(WaitCause::Loading, what, unblock);
    };
    let is_placed = state.item(key).is_some_and(|item| item.place.loading() == Some(to));
    let refused = state.replica(key.replica).filter(|_| !is_placed);
    refused.and_then(|replica| nobody(state, replica, key, now)).unwrap_or_else(|| {
        let what = format!("{to} does not have the deletions in {key} yet");
        LoadWait::new(WaitCause::Loading, what, remedy!("{to} loads them"))
    })
}

/// Why a suspect is held back, with the evidence; none: the item is no suspect.
#[must_use]
pub fn explain_suspect(state: &State, key: ItemKey) -> Option<LoadWait> {
    let (suspect, (collection, _)) = state.suspect(key).zip(state.shard_of(key))?;
    let (item, evidence) = (key.item, evidence(suspect));
    if suspect.failed_trials == 0 {
        let what = format!("{item} waits to be loaded alone, because {evidence}");
        let unblock = "a node that loads nothing else has loaded it";
        return Some(LoadWait::new(WaitCause::Trial, what, unblock));
    }
    let until = match suspect.status {
        SuspectStatus::Quarantined { until } => format!(" until {until}"),
        SuspectStatus::Suspected | SuspectStatus::FailedTrial | SuspectStatus::Excused => {
            String::new()
        }
    };
    let or_replace = match item {
        Item::Segment(_) => "; or replace or remove the segment",
        Item::Channel(_) => "",
    };
    let unblock = remedy!(
        "read those workers' logs and repair the cause, then run {retry}{or_replace}",
        retry = command!("quorate collection retry id:{}", collection.0)
    );
    let what = format!("{item} is quarantined{until}, because {evidence}");
    Some(LoadWait::new(WaitCause::Quarantine, what, unblock))
}

fn evidence(suspect: &Suspect) -> String {
    let told = |Death { worker, at, cause, loads, .. }: &Death| {
        let end = match cause {
            DownCause::Expired => "stopped answering",
            DownCause::Exited | DownCause::Revoked => "exited",
            DownCause::Replaced => "restarted",
        };
        let beside = match loads.saturating_sub(1) {
            0 => "alone".to_string(),
            1 => "and one other item".to_string(),
            others => format!("and {others} other items"),
        };
        format!("{worker} {end} while loading it {beside} ({at})")
    };
    Vec::from_iter(suspect.deaths.iter().map(told)).join(", ")
}
