//! What keeps a load from going on: the first cause, in words with numbers, and the smallest change
//! that would end it. Derived from the state alone, so that every member can tell. A further reason
//! is one more stage in [`explain_load`].

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec;
use alloc::vec::Vec;
use core::cmp::Reverse;

use remedy::{Remedy, command, remedy};
use state::Size;
use state::State;
use state::epoch::Timestamp;
use state::ids::{NodeId, Shard};
use state::items::{Item, ItemKey, ShardKey};
use state::loads::Load;
use state::loads::replica::{Replica, ReplicaPhase};
use state::node::{NodeStatus, Role};
use state::overrides::switch::Checker;

use super::needs::{returning, unplaced};
use super::refused::{Refused, candidates};
use super::remedy::{after_failure, group_to_join, nodes_to_join};
use super::report::QueryWhy;
use super::stalls::explain_suspect;

/// Items looked at for their candidates: one that nobody may get tells of all like it.
const ITEMS_LOOKED_AT: usize = 16;

/// What a load waits for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LoadWait {
    /// Of which kind.
    pub cause: WaitCause,
    /// What.
    pub what: String,
    /// What would end it.
    pub unblock: Remedy,
}

/// The kinds of things that a load can wait for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WaitCause {
    /// A worker that has announced a restart.
    Restart,
    /// A node that may get the item, or that answers.
    Node,
    /// Memory.
    Room,
    /// The end of a checker's pause.
    Pause,
    /// The index of a segment.
    Index,
    /// The next attempt after a load that failed.
    Failure,
    /// The turn of a suspect to be loaded alone.
    Trial,
    /// The end of a quarantine.
    Quarantine,
    /// Loads that are under way, or about to be.
    Loading,
    /// A shard leader's acknowledgement of its view.
    View,
}

impl LoadWait {
    pub(super) fn new(cause: WaitCause, what: String, unblock: impl Into<Remedy>) -> Self {
        Self { cause, what, unblock: unblock.into() }
    }
}

impl WaitCause {
    const fn of(why: &QueryWhy) -> Self {
        match why {
            QueryWhy::Restarting { .. } => Self::Restart,
            QueryWhy::IndexBuilding => Self::Index,
            QueryWhy::NoRoom { .. } | QueryWhy::Exhausted { .. } => Self::Room,
            QueryWhy::CoolingDown { .. } | QueryWhy::Failing { .. } => Self::Failure,
            QueryWhy::Suspect { .. } => Self::Trial,
            QueryWhy::Quarantined { .. } => Self::Quarantine,
            QueryWhy::Busy => Self::Loading,
            _ => Self::Node,
        }
    }
}

/// The first thing that keeps the load from going on; none: nothing.
#[must_use]
pub fn explain_load(state: &State, load: &Load, now: Timestamp) -> Option<LoadWait> {
    let replicas: Vec<_> = load.replicas.iter().filter_map(|id| state.replica(*id)).collect();
    let kept = replicas.iter().filter(|replica| replica.phase != ReplicaPhase::Retiring);
    let behind = |replica: &&&Arc<Replica>| {
        let current = load.current.is_some() && !state.serves_current(replica);
        current || load.next.is_some() && !state.serves_next(replica)
    };
    let behind: Vec<_> = kept.filter(behind).collect();
    let stages = [quarantined, restarting, no_node, lacking, loading, not_known];
    stages
        .iter()
        .find_map(|stage| behind.iter().find_map(|replica| stage(state, load, replica, now)))
}

/// First, because nothing else that is done for the load would complete it.
fn quarantined(state: &State, load: &Load, replica: &Replica, _: Timestamp) -> Option<LoadWait> {
    let failed = state.suspects_of(load.collection).filter(|(_, it)| it.failed_trials > 0);
    let mut keys = failed.map(|(of, _)| ItemKey { replica: replica.replica, item: of.item });
    let key = keys.find(|key| state.item(*key).is_none() && state.needed(*key).any())?;
    explain_suspect(state, key)
}

fn restarting(state: &State, _: &Load, replica: &Replica, _: Timestamp) -> Option<LoadWait> {
    let why = returning::restart(state, replica.replica, None)?;
    Some(LoadWait::new(
        WaitCause::Restart,
        format!("{}: {why}", replica.replica),
        unblock(&why, &Remedy::default()),
    ))
}

/// Why an item gets no node although one could have it.
pub(super) fn withheld(state: &State, key: ItemKey) -> Option<LoadWait> {
    let index = || unplaced::awaits_index(state, key).then_some(QueryWhy::IndexBuilding);
    let Some(why) = returning::restart(state, key.replica, Some(key.item)).or_else(index) else {
        let wait = explain_suspect(state, key)?;
        // Before its first trial, it may also wait for what any item can wait for.
        let replica = state.replica(key.replica).filter(|_| wait.cause == WaitCause::Trial);
        let other = replica.and_then(|replica| nobody(state, replica, key, state.now()));
        return other
            .filter(|it| matches!(it.cause, WaitCause::Room | WaitCause::Node))
            .or(Some(wait));
    };
    Some(LoadWait::new(
        WaitCause::of(&why),
        format!("{key}: {why}"),
        unblock(&why, &Remedy::default()),
    ))
}

fn no_node(state: &State, _: &Load, replica: &Replica, _: Timestamp) -> Option<LoadWait> {
    if !state.usable_nodes(replica).is_empty() {
        return None;
    }
    let (id, group) = (replica.replica, &replica.group);
    let members = state.nodes_in(group).len();
    let (nodes, or_thawed) = (group_to_join(state, group), thaw(state));
    Some(match members {
        0 => LoadWait::new(
            WaitCause::Node,
            format!("{id}: resource group {group} has no node"),
            remedy!("a query node joins {nodes}{or_thawed}", nodes),
        ),
        members => LoadWait::new(
            WaitCause::Node,
            format!("{id} may use none of the {members} nodes of resource group {group}"),
            remedy!(
                "a query node joins {nodes}, or one releases what it has of other replicas",
                nodes
            ),
        ),
    })
}

/// A frozen node is there and in no group: people look for it among the dead.
fn thaw(state: &State) -> String {
    let frozen = state.nodes().find(|node| {
        node.status == NodeStatus::Up
            && node.registration.role == Role::Query
            && state.is_frozen(&node.registration.name)
    });
    frozen.map_or_else(String::new, |node| format!(", or {} is thawed", node.registration.name))
}

/// Items of the targets without a place, channels first.
fn without_place<'a>(
    state: &'a State,
    load: &Load,
    replica: &'a Replica,
) -> impl Iterator<Item = ItemKey> + 'a {
    let id = replica.replica;
    let channels = state.collection(load.collection).map_or(0, |found| found.channels.len());
    let channels = (0_u16..).map(Shard).take(channels).map(move |at| ItemKey::channel(id, at));
    let segments = state.segments_of(load.collection);
    let segments = segments.map(move |(segment, _)| ItemKey::segment(id, segment));
    // Segments follow their channel: what that one waits for is told.
    let led = move |key: &ItemKey| match key.item {
        Item::Channel(_) => true,
        Item::Segment(_) => state.shard_of(*key).is_some_and(|(_, shard)| {
            state.shard_leader(ShardKey { replica: id, shard }).is_some()
        }),
    };
    let open = move |key: &ItemKey| state.item(*key).is_none() && state.needed(*key).any();
    channels.chain(segments).filter(move |key| open(key) && led(key))
}

fn lacking(state: &State, load: &Load, replica: &Replica, now: Timestamp) -> Option<LoadWait> {
    let total = |counts: &[state::items::counts::ShardCounts]| -> u64 {
        counts.iter().map(|shard| u64::from(shard.any)).sum()
    };
    let placed = state.replica_counts(replica.replica).map_or(0, |counts| total(&counts.placed));
    let count = total(state.wanted(load.collection)).saturating_sub(placed);
    if count == 0 {
        return None;
    }
    let keys: Vec<ItemKey> = without_place(state, load, replica).take(ITEMS_LOOKED_AT).collect();
    let told = keys
        .iter()
        .find_map(|key| withheld(state, *key).or_else(|| nobody(state, replica, *key, now)));
    let first = keys.first()?;
    let checker = match first.item {
        Item::Channel(_) => Checker::Channel,
        Item::Segment(_) => Checker::Segment,
    };
    if !state.is_active(checker) {
        let what = format!("{first} gets no node while the {checker} checker is paused");
        return Some(LoadWait::new(
            WaitCause::Pause,
            what,
            command!("quorate checker activate {}", checker),
        ));
    }
    Some(told.unwrap_or_else(|| {
        let what = format!("{count} items of {} are about to get a node", replica.replica);
        LoadWait::new(
            WaitCause::Loading,
            format!("{what}, {first} first"),
            "the leader's next decisions",
        )
    }))
}

/// Why no node may get the item; none: one may.
pub(super) fn nobody(
    state: &State,
    replica: &Replica,
    key: ItemKey,
    now: Timestamp,
) -> Option<LoadWait> {
    let leader = state.deletions_leader(key);
    let mut refused = Refused::default();
    for node in leader.map_or_else(|| candidates(state, replica, key.item), |leader| vec![leader]) {
        let Some(node) = state.live_id(node) else { continue };
        refused.add(state.is_item_candidate(key, replica, node, now).err()?);
    }
    let why = refused.why(state, key, replica, state.item_bytes(key));
    let nodes = nodes_to_join(state, replica, key);
    if let (Some(leader), QueryWhy::NoRoom { needed, largest }) = (leader, &why) {
        let what = format!(
            "{key} holds deletions, which belong on the leader of their shard: it needs {}, and \
             {leader} has {} free",
            Size(*needed),
            Size(*largest)
        );
        let unblock = remedy!(
            "a node with room for all deletions of the shard joins {nodes}, or {leader} gets room",
            nodes
        );
        return Some(LoadWait::new(WaitCause::Room, what, unblock));
    }
    let failed = state.trouble(key).map_or_else(String::new, |trouble| {
        format!("; {} failed: {}", trouble.node, trouble.reason)
    });
    let mend = after_failure(state, replica, key, now).filter(|_| why != QueryWhy::Busy);
    let unblock = mend.unwrap_or_else(|| unblock(&why, &nodes));
    Some(LoadWait::new(WaitCause::of(&why), format!("{key}: {why}{failed}"), unblock))
}

/// What would end it that no node may get an item.
fn unblock(why: &QueryWhy, nodes: &Remedy) -> Remedy {
    match why {
        QueryWhy::Busy => "a load ends, or item_loads_per_node_max is raised".into(),
        QueryWhy::Restarting { worker, .. } => remedy!("{worker} registers again"),
        QueryWhy::IndexBuilding => "the segment is put again with its index built".into(),
        QueryWhy::Leaving => "the nodes release their older copies".into(),
        QueryWhy::CoolingDown { .. } | QueryWhy::Failing { .. } => {
            remedy!("the next try succeeds, or another node joins {nodes}", nodes)
        }
        QueryWhy::Silent { .. } => {
            remedy!("it answers, is restarted, or another node joins {nodes}", nodes)
        }
        QueryWhy::NoRoom { needed, .. } => {
            let needed = Size(*needed);
            remedy!("a node with {needed} free joins {nodes}", nodes)
        }
        _ => remedy!("another node joins {nodes}", nodes),
    }
}

fn loading(state: &State, _: &Load, replica: &Replica, _: Timestamp) -> Option<LoadWait> {
    let mut nodes: BTreeMap<NodeId, u64> = BTreeMap::new();
    let mut longest: Option<(Timestamp, ItemKey)> = None;
    for (key, item) in state.items_of(replica.replica) {
        if item.place.serving().is_some() {
            continue;
        }
        if let Some(node) = item.place.loading() {
            *nodes.entry(node).or_default() += 1;
            longest = longest.into_iter().chain([(item.since, *key)]).min();
        }
    }
    let (since, key) = longest?;
    let count: u64 = nodes.values().sum();
    let most = nodes.iter().max_by_key(|(node, count)| (**count, Reverse(**node)));
    let most = most.map_or_else(String::new, |(node, count)| format!("{count} of them by {node}"));
    let what = format!("{count} items are being loaded, {most}; {key} for longest, since {since}");
    Some(LoadWait::new(WaitCause::Loading, what, "the nodes report them as served"))
}

fn not_known(state: &State, load: &Load, replica: &Replica, _: Timestamp) -> Option<LoadWait> {
    let shards = (0_u16..).map(Shard).zip(state.wanted(load.collection));
    for (shard, wanted) in shards.filter(|(_, wanted)| wanted.any > 0) {
        let key = ShardKey { replica: replica.replica, shard };
        let item = ItemKey { replica: replica.replica, item: Item::Channel(shard) };
        let Some(leader) = state.shard_leader(key) else {
            return Some(LoadWait::new(
                WaitCause::Node,
                format!("nobody leads {item}"),
                "its channel gets a node",
            ));
        };
        let view = state.shard_view(key);
        let needed = if load.next.is_some() { view.must.max(view.prepared) } else { view.must };
        if view.acked < needed && wanted.any > 0 {
            let acked = view.acked;
            let what = format!(
                "{leader} leads {item} and knows it up to revision {acked}; {needed} is needed"
            );
            return Some(LoadWait::new(
                WaitCause::View,
                what,
                remedy!("{leader} acknowledges the view of its shard"),
            ));
        }
    }
    None
}
