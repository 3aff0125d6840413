//! Why an item of the query side is where it is, what keeps it from being elsewhere, and what would
//! change that. Reads a state, also one of the past; decides nothing.

use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

use state::State;
use state::catalog::SegmentLevel;
use state::decision::Cause;
use state::epoch::{AssignmentEpoch, Timestamp};
use state::ids::{CollectionId, NodeId, NodeName};
use state::items::candidate::NotItemCandidate;
use state::items::{Item, ItemKey, Place, ShardKey};
use state::loads::replica::Replica;
use state::node::Role;
use state::overrides::switch::Checker;

use super::balance::even_out::standing::{Standing, stand};
use super::remedy::{after_failure, nodes_to_join};
use super::report::QueryWhy;
use super::unit::Small;
use crate::view::View;

/// One node, seen from an item: the terms of the score, and why it may not have the item.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ItemCandidate {
    /// Which node.
    pub node: NodeId,
    /// Its worker's name.
    pub name: NodeName,
    /// Memory of all it has, and what it uses beside that, in bytes.
    pub used: u64,
    /// What it may be filled to, in bytes; none: it never said what it has.
    pub usable: Option<u64>,
    /// Items of the same replica that it has.
    pub own: u64,
    /// How full it is against its share of the group, in thousandths; 1,000: exactly.
    pub fullness: u64,
    /// What the item would gain there beyond the price of the move, as the potential counts; none:
    /// it is not served, or it is there.
    pub gain: Option<i64>,
    /// Why it may not have the item now, in words; empty: it may.
    pub refused: String,
}

/// Everything there is to say about the place of an item.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ItemExplanation {
    /// Which item.
    pub key: ItemKey,
    /// Of which collection.
    pub collection: CollectionId,
    /// Where it is; none: nowhere.
    pub place: Option<Place>,
    /// Revision of the decision that placed it last; 0: none.
    pub decided: AssignmentEpoch,
    /// Log time of the last change of place.
    pub since: Timestamp,
    /// Why it was placed there.
    pub cause: Option<Cause>,
    /// The first thing that keeps it from being served, or from moving, in words.
    pub waits: String,
    /// The smallest change that would end that; empty: nothing has to change.
    pub unblock: String,
    /// Live query nodes, ascending.
    pub candidates: Vec<ItemCandidate>,
}

/// Explains an item; none: its replica is unknown, or no target needs it.
#[must_use]
pub fn explain_item(view: &View<'_>, key: ItemKey) -> Option<ItemExplanation> {
    let state = view.state;
    let replica = state.replica(key.replica)?;
    if !state.needed(key).any() {
        return None;
    }
    let item = state.item(key);
    let standing = stand(view, replica, key);
    let candidates: Vec<ItemCandidate> = state
        .nodes()
        .filter(|node| node.registration.role == Role::Query)
        .filter_map(|node| candidate(view, replica, key, node.node, &standing))
        .collect();
    let (waits, unblock) = waits(view, replica, key, &candidates);
    Some(ItemExplanation {
        key,
        collection: replica.collection,
        place: item.map(|item| item.place),
        decided: item.map(|item| item.epoch).unwrap_or_default(),
        since: item.map(|item| item.since).unwrap_or_default(),
        cause: item.map(|item| item.cause),
        waits,
        unblock,
        candidates,
    })
}

fn candidate(
    view: &View<'_>,
    replica: &Replica,
    key: ItemKey,
    node: NodeId,
    standing: &[Standing],
) -> Option<ItemCandidate> {
    let state = view.state;
    let live = state.live_id(node)?;
    let place = state.item(key).map(|item| item.place);
    let has =
        place.is_some_and(|place| place.serving() == Some(node) || place.loading() == Some(node));
    let leader = state.deletions_leader(key).filter(|leader| *leader != node);
    let refused = match state.is_item_candidate(key, replica, live, view.time()) {
        _ if has => String::new(),
        Err(reason) => words(reason, state.item_bytes(key), replica),
        Ok(()) => leader.map_or_else(String::new, |leader| {
            format!("deletions belong on {leader}, which leads their shard")
        }),
    };
    let stands = standing.iter().find(|standing| standing.node == node);
    Some(ItemCandidate {
        node,
        name: live.registration.name.clone(),
        used: state.held_bytes(node).saturating_add(state.overhead_bytes(node)),
        usable: state.usable_bytes(node),
        own: u64::from(state.copies(key.replica, node)),
        fullness: stands.map_or(0, |standing| standing.fullness),
        gain: stands.and_then(|standing| standing.net),
        refused,
    })
}

/// A refusal with what it is about.
fn words(reason: NotItemCandidate, bytes: u64, replica: &Replica) -> String {
    match reason {
        NotItemCandidate::NotMember => format!("{reason}, of resource group {}", replica.group),
        NotItemCandidate::NoRoom { .. } => format!("{reason}, {bytes} are needed"),
        _ => reason.to_string(),
    }
}

/// What keeps the item where it is, or nowhere, and what would end that.
fn waits(
    view: &View<'_>,
    replica: &Replica,
    key: ItemKey,
    candidates: &[ItemCandidate],
) -> (String, String) {
    let state = view.state;
    let Some(item) = state.item(key) else { return lacking(view, replica, key, candidates) };
    match item.place {
        Place::Loading { on } | Place::Moving { to: on, .. } if state.is_staged(on, key) => {
            (format!("{on} has loaded it, and serves it once it leads the shard"), String::new())
        }
        Place::Loading { on } | Place::Moving { to: on, .. } if state.awaits_deletions(on, key) => {
            let waits = format!("{on} does not have all deletions of the shard yet");
            (waits, format!("{on} loads them, or the hand-over times out"))
        }
        Place::Loading { on } | Place::Moving { to: on, .. } => {
            let waits = format!(
                "{on} has not confirmed that it loaded the item; it was told at {}",
                item.since
            );
            (waits, format!("{on} confirms it, its session ends, or the load times out"))
        }
        Place::Serving { on }
            if state.group_of(on).is_none() && !replica.streaming.contains(&on) =>
        {
            if let Some(wait) = super::stalls::explain_suspect(state, key) {
                return (
                    format!("{on} is to be emptied, but {}", wait.what),
                    wait.unblock.to_string(),
                );
            }
            let open = candidates.iter().any(|one| one.refused.is_empty() && one.node != on);
            if open {
                return (
                    format!("{on} is being emptied; the item moves when its turn comes"),
                    String::new(),
                );
            }
            let unblock = after_failure(state, replica, key, view.time());
            let unblock = unblock.map_or_else(|| room(state, replica, key), |it| it.to_string());
            (format!("{on} is to be emptied, and no other node may have the item"), unblock)
        }
        Place::Serving { on } => stays(view, key, on, candidates),
    }
}

/// Why an item without a place has none.
fn lacking(
    view: &View<'_>,
    replica: &Replica,
    key: ItemKey,
    candidates: &[ItemCandidate],
) -> (String, String) {
    let state = view.state;
    let (checker, shard) = match key.item {
        Item::Channel(_) => (Checker::Channel, None),
        Item::Segment(segment) => {
            let record = state.segment(replica.collection, segment);
            let shard = record.map(|record| ShardKey { replica: key.replica, shard: record.shard });
            (Checker::Segment, shard)
        }
    };
    if !state.is_active(checker) {
        let by = state.pause(checker).map(|pause| format!(" by {}", pause.owner));
        let by = by.unwrap_or_default();
        let waits = format!("the {checker} checker is paused{by}");
        return (waits, format!("resume the {checker} checker"));
    }
    if let Some(wait) = super::explain_load::withheld(state, key) {
        return (wait.what, wait.unblock.to_string());
    }
    if let Some(shard) = shard.filter(|shard| state.shard_leader(*shard).is_none()) {
        let why = QueryWhy::NoLeader { shard };
        return (format!("{why}"), format!("a node serves the channel of {shard}"));
    }
    if candidates.iter().any(|one| one.refused.is_empty()) {
        return ("the next decision places it".to_string(), String::new());
    }
    let leader = state.deletions_leader(key);
    let of_leader = candidates.iter().find(|one| Some(one.node) == leader);
    let first = of_leader.or_else(|| candidates.iter().find(|one| !one.refused.is_empty()));
    let waits = first.map_or_else(
        || format!("resource group {} has no node", replica.group),
        |one| format!("no node may have it; {}: {}", one.node, one.refused),
    );
    let failed = after_failure(state, replica, key, view.time());
    (waits, failed.map_or_else(|| unblock(state, replica, key, candidates), |it| it.to_string()))
}

/// The smallest change: the node that lacks least room, or one more node.
fn unblock(state: &State, replica: &Replica, key: ItemKey, candidates: &[ItemCandidate]) -> String {
    let bytes = state.item_bytes(key);
    let members = candidates.iter().filter(|one| state.group_of(one.node) == Some(&replica.group));
    let lacks = members.filter_map(|one| {
        let free = one.usable?.saturating_sub(one.used);
        (free < bytes).then_some((bytes.saturating_sub(free), one.node))
    });
    match lacks.min() {
        Some((lacks, node)) => {
            format!("{lacks} more bytes on {node}, or {}", room(state, replica, key))
        }
        None => room(state, replica, key),
    }
}

fn room(state: &State, replica: &Replica, key: ItemKey) -> String {
    format!("one more node in {}", nodes_to_join(state, replica, key))
}

/// Why a served item is not moved.
fn stays(
    view: &View<'_>,
    key: ItemKey,
    on: NodeId,
    candidates: &[ItemCandidate],
) -> (String, String) {
    let state = view.state;
    if let Some(pin) = state.pin(key) {
        let at = state.node_by_name(&pin.worker).map(|node| node.node);
        let (owner, until) = (&pin.owner, pin.until);
        if at == Some(on) {
            let waits = format!("{owner} pinned it here until {until}: {}", pin.reason);
            return (waits, "remove the pin".to_string());
        }
        let Some(at) = at else {
            let waits = format!("{owner} pinned it to {}, which is down", pin.worker);
            return (waits, format!("{} comes back, or the pin is removed", pin.worker));
        };
        let why = candidates.iter().find(|one| one.node == at && !one.refused.is_empty());
        let why = why.map_or("it moves when its turn comes", |one| &one.refused);
        return (format!("{owner} pinned it to {}: {why}", pin.worker), String::new());
    }
    if let Some(pause) = state.pause(Checker::Balance) {
        let waits = format!("{} paused balancing: {}", pause.owner, pause.reason);
        return (waits, "resume balancing".to_string());
    }
    let record = |segment| {
        state.replica(key.replica).and_then(|replica| state.segment(replica.collection, segment))
    };
    if let Item::Segment(segment) = key.item
        && record(segment).is_some_and(|record| record.level == SegmentLevel::L0)
    {
        return ("deletions stay with the leader of their shard".to_string(), String::new());
    }
    if state.replica(key.replica).is_some_and(|it| Small::of(state).is_together(state, it)) {
        let waits =
            "its collection is small, so its replica lives on one node and moves as a whole";
        return (waits.to_string(), String::new());
    }
    let open = candidates.iter().filter(|one| one.refused.is_empty());
    let best = open.filter_map(|one| Some((one.gain?, one.node))).max();
    match best {
        Some((gain, node)) if gain >= 0 => {
            let until = super::balance::rests_until(view, key);
            if until > view.time() {
                return (
                    format!("it was moved or loaded recently; it stays until {until}"),
                    String::new(),
                );
            }
            (format!("moving it to {node} would help, but better moves come first"), String::new())
        }
        Some((_, node)) => {
            let waits = format!("no move is worth its cost; the best would be to {node}");
            (waits, "a node becomes emptier, or another one joins".to_string())
        }
        None => ("no other node may have it".to_string(), String::new()),
    }
}
