//! Stage: replicas of a collection that share a group share its nodes; streaming nodes are
//! dealt to replicas where streaming is on.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::cmp::Reverse;

use state::State;
use state::ids::{CollectionId, GroupName, NodeId, ReplicaId};
use state::items::decision::Step;
use state::loads::Load;
use state::loads::replica::{Members as Stored, Replica, ReplicaPhase};
use state::node::{NodeStatus, Role};
use state::settings::Setting;

use super::members::{self, Members, Plan, Pool};
use super::needs::returning::{self, Expecting};
use super::report::{QueryReport, QueryStage, QueryWaiting, QueryWhy};
use super::unit::affinity;
use super::unsettled::{self, Unsettled};
use super::zones;
use crate::view::View;

pub(super) fn replicas(
    view: &View<'_>,
    unsettled: &Unsettled,
    moves_max: usize,
    report: &mut QueryReport,
) -> Vec<Step> {
    let (sharing, mut steps) = (Sharing::of(view), Vec::new());
    for load in unsettled::loads(view.state, &unsettled.sharing) {
        if steps.len() >= moves_max {
            break;
        }
        steps.extend(sharing.steps(load, report));
    }
    steps
}

/// What the replicas of all collections depend on.
pub(super) struct Sharing<'a> {
    state: &'a State,
    pool: Option<Vec<NodeId>>,
    expecting: BTreeMap<ReplicaId, Expecting>,
}

impl<'a> Sharing<'a> {
    pub(super) fn of(view: &View<'a>) -> Self {
        let state = view.state;
        Self { state, pool: streaming_pool(state), expecting: returning::expecting(view) }
    }

    /// Whether there is nothing to do or to report for it, however much time passes.
    pub(super) fn is_at_rest(&self, load: &Load) -> bool {
        let mut reserved = self.state.reservations().map(|(_, it)| &it.replicas);
        let mut report = QueryReport::new(self.state.revision(), self.state.now());
        !reserved.any(|replicas| load.replicas.iter().any(|id| replicas.contains(id)))
            && self.steps(load, &mut report).is_empty()
            && report.waiting.is_empty()
    }

    fn steps(&self, load: &Load, report: &mut QueryReport) -> Vec<Step> {
        let (state, mut steps) = (self.state, Vec::new());
        let replicas = Vec::from_iter(unsettled::replicas_of(state, load));
        let lists = replicas.iter().any(|replica| matches!(replica.members, Stored::Listed(_)));
        if !lists && self.pool.is_none() {
            return steps;
        }
        let expected =
            || replicas.iter().filter_map(|it| Some((it, self.expecting.get(&it.replica)?)));
        if let Some((_, first)) = expected().next() {
            let waiting = QueryWaiting::new(QueryStage::Replicas, first.why.clone());
            report.waits(QueryWaiting { collection: Some(load.collection), ..waiting });
            // One at a time: a worker may name two replicas, and can join only one.
            steps.extend(expected().find_map(|(replica, it)| it.rejoin(state, replica)));
        } else if lists {
            steps.extend(share(state, &replicas, report));
        }
        if let Some(pool) = &self.pool {
            steps.extend(stream(state, &replicas, pool, report));
        }
        steps
    }
}

/// One replica with the nodes it may use and those that only give.
struct Held<'a> {
    replica: &'a Replica,
    rw: Vec<NodeId>,
    ro: Vec<NodeId>,
}

impl<'a> Held<'a> {
    fn of(state: &State, replica: &'a Replica) -> Self {
        let rw: Vec<NodeId> = match &replica.members {
            Stored::Listed(nodes) => nodes.clone(),
            Stored::Whole => Vec::new(),
        };
        let ro = state.holders(replica.replica).filter(|node| !rw.contains(node)).collect();
        Self { replica, rw, ro }
    }

    fn members(&self) -> Members<'_> {
        let replica = self.replica.replica;
        Members { replica, group: &self.replica.group, rw: &self.rw, ro: &self.ro }
    }
}

fn share(state: &State, replicas: &[&Arc<Replica>], report: &mut QueryReport) -> Vec<Step> {
    let retiring = |replica: &&&Arc<Replica>| replica.phase == ReplicaPhase::Retiring;
    // What a replica that is given up still has goes to nobody before it is gone.
    let mut taken: BTreeSet<NodeId> = BTreeSet::new();
    for replica in replicas.iter().filter(retiring) {
        let held = Held::of(state, replica);
        taken.extend(held.rw.iter().chain(&held.ro));
    }
    let mut in_group: BTreeMap<&GroupName, u32> = BTreeMap::new();
    for replica in replicas {
        let count = in_group.entry(&replica.group).or_default();
        *count = count.saturating_add(1);
    }
    let mut steps = Vec::new();
    for replica in replicas.iter().filter(|replica| !retiring(replica)) {
        let alone = in_group.get(&replica.group).is_none_or(|count| *count < 2);
        if alone && matches!(replica.members, Stored::Listed(_)) {
            steps.push(Step::SetMembers { replica: replica.replica, members: Stored::Whole });
        }
    }
    let shared = |replica: &&&Arc<Replica>| {
        !retiring(replica) && in_group.get(&replica.group).is_some_and(|count| *count > 1)
    };
    let mut held: Vec<Held<'_>> =
        replicas.iter().filter(shared).map(|replica| Held::of(state, replica)).collect();
    give_once(&mut held, taken.clone());
    let nodes: BTreeMap<&GroupName, Vec<NodeId>> = held
        .iter()
        .map(|held| &held.replica.group)
        .map(|group| {
            let nodes = state.accepted_in(group).into_iter();
            (group, nodes.filter(|node| !taken.contains(node)).collect())
        })
        .collect();
    let nodes: BTreeMap<&GroupName, &[NodeId]> =
        nodes.iter().map(|(group, nodes)| (*group, nodes.as_slice())).collect();
    let members: Vec<Members<'_>> = held.iter().map(Held::members).collect();
    let bytes = replicas.first().map_or(0, |replica| state.replica_bytes(replica.collection));
    let pools =
        members::pools(&members, &nodes, |of, nodes| zones::divide(state, of, nodes, bytes));
    let Ok(pools) = pools else { return steps };
    let mut plans = members::plan_pools(&members, &pools);
    if let Some(replica) = replicas.first() {
        deal_by_room(state, replica.collection, &pools, &mut plans);
    }
    let mut changed: Vec<(bool, Step)> = Vec::new();
    for (held, plan) in held.iter().zip(&plans) {
        tell_short(held.replica, plan, report);
        if let Some(nodes) = changed_nodes(&held.rw, plan) {
            let grows = nodes.len() > held.rw.len();
            let members = Stored::Listed(nodes);
            changed.push((grows, Step::SetMembers { replica: held.replica.replica, members }));
        }
    }
    // Those that give first: two replicas must not list a node at any step.
    changed.sort_by_key(|(grows, _)| *grows);
    steps.extend(changed.into_iter().map(|(_, step)| step));
    steps
}

/// Which of the new nodes goes to which replica: in turns, those with most room first. By their ids
/// alone one replica got all that were full, and waited beside empty ones. For a marked collection,
/// the first are those of its homes on which room has been made for it.
fn deal_by_room(state: &State, collection: CollectionId, pools: &[Pool], plans: &mut [Plan]) {
    let room = |node: &NodeId| match state.is_on_demand(collection) {
        true => {
            let free = state.soon_free_bytes(*node).unwrap_or(u64::MAX);
            (free.min(state.replica_bytes(collection)), affinity(state, collection, None, *node))
        }
        false => (state.free_bytes(*node).unwrap_or(u64::MAX), 0),
    };
    for pool in pools {
        let mut plans =
            Vec::from_iter(plans.iter_mut().filter(|it| pool.replicas.contains(&it.replica)));
        let mut fresh: Vec<NodeId> = plans.iter().flat_map(|plan| plan.fresh.clone()).collect();
        let least = fresh.iter().map(room).min();
        if plans.len() < 2 || fresh.iter().map(room).max() == least {
            continue;
        }
        fresh.sort_by_key(|node| (Reverse(room(node)), *node));
        let mut fresh = fresh.into_iter();
        let wanted: Vec<usize> = plans.iter().map(|plan| plan.fresh.len()).collect();
        plans.iter_mut().for_each(|plan| plan.fresh.clear());
        for turn in 0..wanted.iter().copied().max().unwrap_or_default() {
            let open = plans.iter_mut().zip(&wanted).filter(|(_, wanted)| turn < **wanted);
            open.for_each(|(plan, _)| plan.fresh.extend(fresh.next()));
        }
        plans.iter_mut().for_each(|plan| plan.fresh.sort_unstable());
    }
}

/// A replica that came from another group may still have copies on a node that another one uses by
/// now: it gives that node and never gets it back. What two of them only give is given by one.
fn give_once(held: &mut [Held<'_>], mut taken: BTreeSet<NodeId>) {
    taken.extend(held.iter().flat_map(|held| &held.rw));
    for held in held {
        held.ro.retain(|node| taken.insert(*node));
    }
}

/// Says which replica has fewer nodes than it could use, when that keeps it from being served.
fn tell_short(replica: &Replica, plan: &Plan, report: &mut QueryReport) {
    let none = usize::from(plan.expected == 0);
    let missing = u64::try_from(plan.short.max(none)).unwrap_or(u64::MAX);
    if missing > 0 {
        let why = QueryWhy::ReplicaShort { missing };
        report.waits(QueryWaiting {
            collection: Some(replica.collection),
            replica: Some(replica.replica),
            ..QueryWaiting::new(QueryStage::Replicas, why)
        });
    }
}

fn changed_nodes(rw: &[NodeId], plan: &Plan) -> Option<Vec<NodeId>> {
    if plan.is_empty() {
        return None;
    }
    let kept = rw.iter().filter(|node| !plan.to_ro.contains(node));
    let mut nodes: Vec<NodeId> = kept.chain(&plan.to_rw).chain(&plan.fresh).copied().collect();
    nodes.sort_unstable();
    (nodes != rw).then_some(nodes)
}

/// Streaming nodes that are up; none: streaming is off.
fn streaming_pool(state: &State) -> Option<Vec<NodeId>> {
    if !state.flag(Setting::Streaming) {
        return None;
    }
    let up = state.nodes().filter(|node| {
        node.status == NodeStatus::Up
            && node.registration.role == Role::Query
            && state.is_streaming(node)
            && !state.is_frozen(&node.registration.name)
    });
    Some(up.map(|node| node.node).collect())
}

fn stream(
    state: &State,
    replicas: &[&Arc<Replica>],
    pool: &[NodeId],
    report: &mut QueryReport,
) -> Vec<Step> {
    let streaming =
        |node: &NodeId| state.live_id(*node).is_some_and(|node| state.is_streaming(node));
    let held: Vec<Held<'_>> = replicas
        .iter()
        .map(|replica| {
            let rw = replica.streaming.clone();
            let holders = state.holders(replica.replica).filter(streaming);
            let ro = holders.filter(|node| !rw.contains(node)).collect();
            Held { replica, rw, ro }
        })
        .collect();
    let members: Vec<Members<'_>> = held.iter().map(Held::members).collect();
    let plans =
        match zones::follow(state, &Vec::from_iter(members.iter().map(|it| it.replica)), pool) {
            Some(pools) => members::plan_pools(&members, &pools),
            None => members::plan_streaming(&members, pool).unwrap_or_default(),
        };
    let mut changed: Vec<(bool, Step)> = Vec::new();
    for (held, plan) in held.iter().zip(&plans) {
        tell_short(held.replica, plan, report);
        if let Some(nodes) = changed_nodes(&held.rw, plan) {
            let grows = nodes.len() > held.rw.len();
            changed.push((grows, Step::SetStreaming { replica: held.replica.replica, nodes }));
        }
    }
    changed.sort_by_key(|(grows, _)| *grows);
    changed.into_iter().map(|(_, step)| step).collect()
}
