//! Stage: every query node that may serve belongs in a group; groups that miss nodes, or have too
//! many, get and give some.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;

use state::State;
use state::groups::GroupConfig;
use state::ids::{GroupName, NodeId, ReplicaId};
use state::items::decision::Step;
use state::loads::Load;
use state::settings::Setting;

use super::group_recovery::{Group, Groups};
use super::needs::returning;
use super::report::{QueryReport, QueryStage, QueryWaiting, QueryWhy};
use crate::view::View;

/// Nodes that change their group in one plan.
const STEPS_MAX: usize = 1_000;

pub(super) fn groups(view: &View<'_>, report: &mut QueryReport) -> Vec<Step> {
    let state = view.state;
    let configs: BTreeMap<GroupName, Arc<GroupConfig>> = state.groups().into_iter().collect();
    let incoming: Vec<NodeId> = state.joining().take(STEPS_MAX).collect();
    if incoming.is_empty() && configs.len() < 2 {
        return Vec::new();
    }
    let back = |&node| {
        Some(Step::JoinGroup { node, from: None, to: returning::former_group(state, node)? })
    };
    let mut steps = Vec::from_iter(incoming.iter().filter_map(back));
    if !steps.is_empty() {
        return steps;
    }
    let mut groups = Groups::new(|node| state.live_id(node).map(AsRef::as_ref));
    for (name, config) in &configs {
        groups.insert(Group::new(name, config), state.nodes_in(name));
    }
    for node in incoming {
        let to = groups.join(node);
        steps.push(Step::JoinGroup { node, from: None, to });
    }
    if !state.flag(Setting::RecoverGroups) {
        let unsatisfied = groups.iter().any(|group| !group.is_satisfied());
        if unsatisfied {
            report.waits(QueryWaiting::new(QueryStage::Groups, QueryWhy::RecoveryOff));
        }
        return steps;
    }
    if steps.is_empty() {
        steps = rescue(state);
    }
    if steps.is_empty() {
        let found = groups.recover_all(STEPS_MAX);
        let found = found.into_iter().map(|found| (found.node, found.from, found.to));
        // A group does not replace a node that is only restarting.
        let awaiting = BTreeSet::from_iter(state.restarting().flat_map(|(_, it)| &it.group));
        let found = found.filter(|(_, _, to)| !awaiting.contains(to));
        steps = granted(state, &configs, found, report);
    }
    for group in groups.iter().filter(|group| group.missing() > 0) {
        let missing = u64::try_from(group.missing()).unwrap_or(u64::MAX);
        let why = QueryWhy::GroupShort { group: group.name().clone(), missing };
        report.waits(QueryWaiting::new(QueryStage::Groups, why));
    }
    steps
}

/// A node for each group that has replicas and lost its last one, of a group that serves nothing:
/// whatever that one requests, readers come first.
fn rescue(state: &State) -> Vec<Step> {
    let serves = |name: &GroupName| !state.replicas_in(name).is_empty();
    let all = state.groups();
    let idle = all.iter().filter(|(name, _)| !serves(name));
    let mut idle: Vec<(NodeId, &GroupName)> = idle
        .flat_map(|(name, _)| state.nodes_in(name).into_iter().map(move |node| (node, name)))
        .collect();
    let mut steps = Vec::new();
    for (to, config) in &all {
        if config.limits == 0 || !serves(to) || !state.nodes_in(to).is_empty() {
            continue;
        }
        // Only the limits of the default group do not say that all its nodes were transferred.
        let mut replicas = state.replicas_in(to).into_iter();
        if to.is_default() && replicas.all(|replica| is_served_elsewhere(state, replica)) {
            continue;
        }
        let accepted = |(node, _): &(NodeId, &GroupName)| {
            state.node(*node).is_some_and(|node| to.is_default() || config.accepts(node))
        };
        if let Some(place) = idle.iter().rposition(accepted) {
            let (node, from) = idle.remove(place);
            steps.push(Step::JoinGroup { node, from: Some(from.clone()), to: to.clone() });
        }
    }
    steps
}

/// Whether readers miss nothing of a replica, and the nodes that serve it stay: they were only
/// transferred to another group. To take one back would undo what was asked for.
fn is_served_elsewhere(state: &State, replica: ReplicaId) -> bool {
    let Some(found) = state.replica(replica) else { return true };
    let asked_for = |load: &Load| load.next.as_ref().is_some_and(|it| it.made <= load.requested);
    let settled = |load: &Arc<Load>| !load.is_loading() && !asked_for(load);
    state.load(found.collection).is_some_and(settled)
        && state.serves_current(found)
        && state.holders(replica).all(|node| state.group_of(node).is_some())
}

/// The moves that leave no group with replicas without a node.
fn granted(
    state: &State,
    configs: &BTreeMap<GroupName, Arc<GroupConfig>>,
    found: impl Iterator<Item = (NodeId, GroupName, GroupName)>,
    report: &mut QueryReport,
) -> Vec<Step> {
    let mut left: BTreeMap<GroupName, usize> = BTreeMap::new();
    let mut staying: BTreeSet<NodeId> = BTreeSet::new();
    let mut steps = Vec::new();
    for (node, from, to) in found {
        let count = left.entry(from.clone()).or_insert_with(|| state.nodes_in(&from).len());
        if *count <= kept(state, configs, &from) || staying.contains(&node) {
            staying.insert(node);
            let why = QueryWhy::GroupShort { group: to, missing: 1 };
            report.waits(QueryWaiting::new(QueryStage::Groups, why));
            continue;
        }
        *count = count.saturating_sub(1);
        steps.push(Step::JoinGroup { node, from: Some(from), to });
    }
    steps
}

/// Nodes that a group keeps whatever others request, unless its own limits say less: where
/// replicas are, somebody has to serve them. A request with a typing error must not take the last.
fn kept(
    state: &State,
    configs: &BTreeMap<GroupName, Arc<GroupConfig>>,
    group: &GroupName,
) -> usize {
    let limits = configs.get(group).map_or(0, |config| config.limits);
    if state.replicas_in(group).is_empty() {
        return 0;
    }
    usize::try_from(limits).unwrap_or(usize::MAX).min(1)
}
