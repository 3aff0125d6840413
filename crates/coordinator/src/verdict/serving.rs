//! Findings about workers and what they serve. Every scrape comes here: it may visit nodes and
//! notable loads, but never segments, items or data channels. `waits` has those that must.

use std::collections::{BTreeMap, BTreeSet};

use input::moments::time;
use planner::WaitCause;
use planner::demand::Obstacle;
use remedy::{Remedy, command, remedy};
use state::Size;
use state::State;
use state::epoch::Timestamp;
use state::ids::{ChannelName, CollectionId, NodeId};
use state::loads::Load;
use state::loads::replica::{Replica, ReplicaPhase};
use state::node::{NodeStatus, Registration, Role};
use state::settings::Setting;

use super::findings::{Shared, Verdict};
use super::reasons::workers::Reason;
use super::survey::Summary;
use super::waits;
use crate::history::History;
use crate::history::ended::{CONTEST_OVER_MS, EndedSessions};
use crate::leader::demand::{Demands, ROOM_AWAITED_MS};

/// How long a dead worker is a finding. Nobody says that a worker is not meant to come back, so the
/// warning has to end by itself.
const DEAD_TOLD_MS: u64 = 3_600_000;
const NEW_CHANNEL_MS: u64 = 2_000;
/// So many channels without a node are looked at for one that is not new.
const NEW_CHANNELS_MAX: usize = 256;

pub(crate) fn loads(state: &State, summary: &Summary, now: Timestamp, verdict: &mut Verdict) {
    let notable = || summary.notable.iter().filter_map(|it| state.load(*it)).map(AsRef::as_ref);
    for load in notable() {
        of_load(state, load, now, verdict);
    }
    failed_on_demand(state, verdict);
    waits::hand_offs(state, notable(), now, verdict);
    waits::hand_overs(state, now, verdict);
    waits::quarantined(state, now, verdict);
    waits::garbage(state, now, verdict);
}

/// A marked collection that was released while it failed to load would fail again.
fn failed_on_demand(state: &State, verdict: &mut Verdict) {
    let released = |id| state.load(id).is_none() && state.is_on_demand(id);
    for (id, failed) in state.failed_loads().filter(|(id, _)| released(*id)) {
        add(state, verdict, (Reason::LoadFailing, id), &"released", || {
            let text = format!("the last load of {} failed: {}", name_of(state, id), failed.reason);
            (
                text,
                remedy!(
                    "repair the cause, and run {load}",
                    load = command!("quorate collection load id:{}", id.0)
                ),
            )
        });
    }
}

/// The time changes only the words of these findings.
pub(super) fn has_finding(state: &State, load: &Load) -> bool {
    let mut verdict = Verdict::default();
    of_load(state, load, state.now(), &mut verdict);
    verdict.into_findings().next().is_some()
}

fn of_load(state: &State, load: &Load, now: Timestamp, verdict: &mut Verdict) {
    collection(state, load, now, verdict);
    zones(state, load, verdict);
}

pub(super) fn demands(state: &State, demands: &Demands, now: Timestamp, verdict: &mut Verdict) {
    let (mut count, mut bytes) = (0_usize, 0_u64);
    for (id, obstacle) in demands.failures(state, now) {
        let (cause, why, remedy) = match obstacle {
            Obstacle::InUse { missing, .. } => {
                (count, bytes) = (count + 1, bytes.saturating_add(missing));
                continue;
            }
            Obstacle::OverShare { group, missing } => (
                "share",
                format!(
                    "it needs more than half of resource group {group}, and other collections are \
                     using {} of that",
                    Size(missing)
                ),
                "add query nodes, or give it a resource group of its own",
            ),
            Obstacle::Refused(rejection) => {
                (rejection.reason(), rejection.to_string(), "add more or larger query nodes")
            }
        };
        add(state, verdict, (Reason::OnDemandRefused, id), &cause, || {
            (format!("searches cannot load {}: {why}", name_of(state, id)), remedy)
        });
    }
    let lacking = state.lacking().filter_map(|it| state.replica(it)).map(|it| it.collection);
    for load in BTreeSet::from_iter(lacking).into_iter().filter_map(|it| state.load(it)) {
        let is_waking = load.is_loading() && state.is_on_demand(load.collection);
        if is_waking
            && now.since(load.progress_at) >= ROOM_AWAITED_MS
            && planner::explain_load(state, load, now).is_some_and(|it| it.cause == WaitCause::Room)
        {
            (count, bytes) =
                (count + 1, bytes.saturating_add(planner::bytes_without_room(state, load)));
        }
    }
    if count > 0 {
        let text = format!(
            "searches of {count} collections wait for {} of memory, which collections that are in \
             use have",
            Size(bytes)
        );
        verdict.add(Reason::OnDemandWaiting, || (text, "add query nodes"));
    }
}

pub(crate) fn judge(state: &State, ended: &EndedSessions, now: Timestamp, verdict: &mut Verdict) {
    silent(state, verdict);
    for (name, reservation) in state.restarting() {
        let text = format!(
            "worker {name} is restarting; its items wait until {}",
            time(state.time_of_day(reservation.until))
        );
        verdict.add(Reason::WorkerRestarting, || (text, "start it again under the same name"));
    }
    // A writer that a channel kills again and again has no rival.
    let is_killed = |it: &Registration| {
        let last = state.suspect_channels(now).flat_map(|(_, suspect)| &suspect.deaths);
        last.map(|death| &death.worker).any(|worker| *worker == it.name)
    };
    for Registration { name, address, .. } in
        ended.contested(now).into_iter().filter(|it| !is_killed(it))
    {
        let text =
            format!("worker {name} at {address} keeps losing its session to another process");
        let remedy = "give each worker a name and an address of its own; if there is only one \
            such process, find out why it keeps restarting";
        verdict.add(Reason::WorkerContested, || (text, remedy));
    }
    for refusal in ended.rivals(now, CONTEST_OVER_MS) {
        let remedy = "give each worker an address of its own";
        verdict.add(Reason::WorkerContested, || (refusal.as_str(), remedy));
    }
    for dead in ended.dead(state).filter(|dead| now.since(dead.at) < DEAD_TOLD_MS) {
        let text = format!("{} died and is not back", worker(dead.node, &dead.registration));
        let remedy = "start it again; if it is gone for good, this warning ends within an hour";
        verdict.add(Reason::WorkerDead, || (text, remedy));
    }
}

fn collection(state: &State, load: &Load, now: Timestamp, verdict: &mut Verdict) {
    let id = load.collection;
    let named = || name_of(state, id);
    // A quarantine is a cause of its own, which no further node would end.
    let is_quarantined = || state.suspects_of(id).any(|(_, it)| it.failed_trials > 0);
    // The cause is not looked for here: that visits segments.
    let explain = || {
        remedy!(
            "{explain} names the cause and its remedy",
            explain = command!("quorate explain collection id:{}", id.0)
        )
    };
    let readable = state.is_readable(load);
    if load.current.is_some() && !readable {
        add(state, verdict, (Reason::CollectionUnreadable, id), &is_quarantined(), || {
            (format!("{} is loaded but cannot be read", named()), explain())
        });
    }
    if let Some(trouble) =
        state.staying_replicas(load.collection).find_map(|it| state.trouble_of(it.replica))
    {
        // Errors of one kind differ in the ids and paths that they name.
        let kind = trouble.as_str().split(':').nth(1).unwrap_or("").replace(char::is_numeric, "");
        add(state, verdict, (Reason::LoadFailing, id), &kind, || {
            let full = state
                .staying_replicas(load.collection)
                .flat_map(|replica| state.usable_nodes(replica));
            let is_full = |node: &NodeId| state.exhausted_until(*node).is_some_and(|it| now < it);
            let full = match full.filter(is_full).count() {
                0 => String::new(),
                count => format!(", and {count} of its nodes have no memory or do not answer"),
            };
            (format!("a part of {} fails to load{full}: {trouble}", named()), explain())
        });
    }
    for replica in state.staying_replicas(load.collection) {
        if is_stranded(state, load, replica) {
            add(state, verdict, (Reason::ReplicaWithoutNode, id), &replica.group, || {
                let group = planner::group_to_join(state, &replica.group);
                let text = format!("replica {} of {} has no node", replica.replica, named());
                (text, remedy!("let a query node join {group}, or load fewer replicas", group))
            });
        } else if readable
            && replica.phase == ReplicaPhase::Serving
            && !state.serves_current(replica)
        {
            add(state, verdict, (Reason::ReplicaIncomplete, id), &is_quarantined(), || {
                let id = replica.replica;
                (format!("replica {id} of {} cannot be read; another one can", named()), explain())
            });
        }
    }
}

fn add<R: Into<Remedy>>(
    state: &State,
    verdict: &mut Verdict,
    (reason, collection): (Reason, CollectionId),
    cause: &impl ToString,
    words: impl FnOnce() -> (String, R),
) {
    let (cause, name) = (cause.to_string(), &name_of(state, collection));
    verdict.add_shared(reason, Shared { cause, collection, name, missing_bytes: 0 }, words);
}

pub(super) fn name_of(state: &State, id: CollectionId) -> String {
    format!("{id} {:?}", state.collection(id).map_or("", |it| it.name.as_str()))
}

/// Goes by where the copies are, not by where they are meant to be.
fn zones(state: &State, load: &Load, verdict: &mut Verdict) {
    let label = state.setting(Setting::ZoneLabel);
    if label.is_empty() || load.replica_number < 2 {
        return;
    }
    let mut users = BTreeMap::new();
    let ids = state.staying_replicas(load.collection).map(|replica| replica.replica);
    let mut copies = ids.flat_map(|id| state.holders(id).map(move |node| (id, node)));
    let problem = copies.find_map(|(id, node)| match state.zone_of(node) {
        "" => Some(format!("{} has no label {label}", state.node(node)?.registration.name)),
        zone => {
            let other = users.insert(zone, id).filter(|other| *other != id)?;
            Some(format!("{other} and {id} both use {label}={zone}"))
        }
    });
    let Some(problem) = problem else { return };
    add(state, verdict, (Reason::ReplicasShareZone, load.collection), &"", || {
        let remedy = "label all query nodes, and give each replica a zone in its resource group \
            with a quarter more memory than it needs; the copies then move by themselves";
        (
            format!(
                "the replicas of {} are not kept apart: {problem}",
                name_of(state, load.collection)
            ),
            remedy,
        )
    });
}

/// Every new replica is without a node for a moment. It stays so only if its group has too few.
fn is_stranded(state: &State, load: &Load, replica: &Replica) -> bool {
    let sharing = || {
        state.staying_replicas(load.collection).filter(|other| other.group == replica.group).count()
    };
    !state.has_usable_node(replica) && state.nodes_in(&replica.group).len() < sharing()
}

/// Channels that no node consumes, nor is told to.
pub(super) fn unwatched(state: &State, history: &History, now: Timestamp, verdict: &mut Verdict) {
    let has_worker = || {
        state.nodes().any(|it| it.status == NodeStatus::Up && it.registration.role == Role::Data)
    };
    // Every new channel is without a node until the next plan.
    let is_new = |name: &&ChannelName| {
        let unplaced = state.channel(name).filter(|it| it.placed_by.is_none());
        let added = unplaced.and_then(|it| history.get(it.added));
        added.is_some_and(|it| now.since(it.record.at) < NEW_CHANNEL_MS) && has_worker()
    };
    let mut buffered = state.buffered().take(NEW_CHANNELS_MAX);
    let Some(first) = buffered.find(|it| !is_new(it)) else { return };
    let text = match state.counts().buffered {
        1 => format!("channel {first} has no node"),
        count => format!("{count} channels have no node, the first is {first}"),
    };
    let text = match state.channel_suspect(first) {
        Some(_) => format!("{text}; writers died soon after they got it, so it waits for a trial"),
        None => text,
    };
    let remedy = remedy!(
        "{explain} names the cause and its remedy",
        explain = command!("quorate explain channel {}", first)
    );
    verdict.add(Reason::ChannelsWithoutNode, || (text, remedy));
}

fn silent(state: &State, verdict: &mut Verdict) {
    for node in state.nodes().filter(|node| node.is_silent()) {
        verdict.add(Reason::WorkerSilent, || {
            let worker = worker(node.node, &node.registration);
            let remedy = "look at its process and network; others take over when its session ends";
            (format!("{worker} has been silent for {} ms", node.silent_ms), remedy)
        });
    }
}

fn worker(node: NodeId, registration: &Registration) -> String {
    let role = match registration.role {
        Role::Data => "data",
        Role::Query => "query",
    };
    format!("{role} node {node} {}", registration.name)
}
