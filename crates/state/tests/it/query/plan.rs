//! A planner for tests, as simple as can be: nodes join the group that their name begins with,
//! replicas share nodes evenly, what is lacking is assigned, what is on the wrong node moves.

use std::collections::BTreeMap;

use super::worker::needed;
use state::State;
use state::decision::Cause;
use state::ids::{CollectionId, GroupName, NodeId, ReplicaId};
use state::items::decision::{ItemAction, ItemMove, Step};
use state::items::{ItemKey, Place};
use state::loads::replica::{Members, Replica, ReplicaPhase};

/// The group a worker of this name belongs in.
fn group_of(state: &State, name: &str) -> GroupName {
    let groups = state.groups().into_iter().map(|(name, _)| name);
    let mut named = groups.filter(|group| name.starts_with(group.as_str()));
    named.next().unwrap_or_else(GroupName::default_group)
}

pub(super) fn steps(state: &State) -> Vec<Step> {
    let mut steps = Vec::new();
    for node in state.nodes() {
        if state.may_join(node) && state.group_of(node.node).is_none() {
            let to = group_of(state, node.registration.name.as_str());
            steps.push(Step::JoinGroup { node: node.node, from: None, to });
        }
    }
    if steps.is_empty() {
        let loads: Vec<CollectionId> = state.loads().map(|load| load.collection).collect();
        loads.iter().for_each(|load| steps.extend(share(state, *load)));
    }
    steps
}

/// Who uses which node, for each group that a collection has replicas in.
fn share(state: &State, collection: CollectionId) -> Vec<Step> {
    let mut groups: BTreeMap<&GroupName, Vec<&Replica>> = BTreeMap::new();
    let load = state.load(collection).unwrap();
    for replica in load.replicas.iter().filter_map(|id| state.replica(*id)) {
        groups.entry(&replica.group).or_default().push(replica);
    }
    let mut steps = Vec::new();
    for (group, replicas) in groups {
        if let [only] = replicas.as_slice() {
            if only.members != Members::Whole {
                let members = Members::Whole;
                steps.push(Step::SetMembers { replica: only.replica, members });
            }
            continue;
        }
        let lists = lists(state, group, &replicas);
        let mut changed: Vec<_> = replicas
            .iter()
            .filter(|r| r.members != Members::Listed(lists[&r.replica].clone()))
            .collect();
        // Who gives comes first.
        changed.sort_by_key(|r| (lists[&r.replica].len() > listed(r).len(), r.replica));
        steps.extend(changed.into_iter().map(|r| Step::SetMembers {
            replica: r.replica,
            members: Members::Listed(lists[&r.replica].clone()),
        }));
    }
    steps
}

fn listed(replica: &Replica) -> Vec<NodeId> {
    match &replica.members {
        Members::Whole => Vec::new(),
        Members::Listed(nodes) => nodes.clone(),
    }
}

fn lists(
    state: &State,
    group: &GroupName,
    replicas: &[&Replica],
) -> BTreeMap<ReplicaId, Vec<NodeId>> {
    let mut lists: BTreeMap<ReplicaId, Vec<NodeId>> =
        replicas.iter().map(|r| (r.replica, listed(r))).collect();
    let kept: Vec<ReplicaId> =
        replicas.iter().filter(|r| r.phase != ReplicaPhase::Retiring).map(|r| r.replica).collect();
    if kept.is_empty() {
        return lists;
    }
    loop {
        let size = |id: &&ReplicaId| (lists[id].len(), **id);
        let least = **kept.iter().min_by_key(size).as_ref().unwrap();
        let most = **kept.iter().max_by_key(size).as_ref().unwrap();
        let nodes = state.nodes_in(group);
        let free = nodes.iter().find(|node| !lists.values().any(|list| list.contains(node)));
        let given = match free.copied() {
            Some(free) => free,
            None if lists[&most].len() > lists[&least].len() + 1 => {
                lists.get_mut(&most).unwrap().pop().unwrap()
            }
            None => break,
        };
        // What somebody has copies on is best given to them.
        let holder = kept.iter().copied().find(|id| state.copies(*id, given) > 0);
        let list = lists.get_mut(&holder.filter(|_| free.is_some()).unwrap_or(least)).unwrap();
        list.push(given);
        list.sort_unstable();
    }
    lists
}

/// What is lacking, on the wrong node, or to be loaded again.
pub(super) fn moves(state: &State) -> Vec<ItemMove> {
    let mut moves = Vec::new();
    let mut given: BTreeMap<NodeId, usize> = BTreeMap::new();
    for replica in state.replicas() {
        let usable = state.usable_nodes(replica);
        for key in needed(state, replica) {
            let action = match state.item(key).map(|item| item.place) {
                None => best(state, replica, key, &mut given)
                    .map(|to| (ItemAction::Assign { to }, Cause::Unassigned)),
                Some(Place::Serving { on }) if !usable.contains(&on) => {
                    let to = best(state, replica, key, &mut given);
                    to.map(|to| (ItemAction::Move { from: on, to }, Cause::Drain))
                }
                Some(Place::Serving { on }) if state.unindexed().any(|item| item == key) => {
                    Some((ItemAction::Reload { on }, Cause::Balance))
                }
                Some(Place::Loading { on: from } | Place::Moving { to: from, .. })
                    if !usable.contains(&from) =>
                {
                    Some((ItemAction::Cancel { from }, Cause::Drain))
                }
                Some(_) => None,
            };
            let guard = state.item_epoch(key);
            moves.extend(action.map(|(action, cause)| ItemMove { key, guard, action, cause }));
        }
    }
    moves
}

/// The node with the fewest items of those that may get this one.
fn best(
    state: &State,
    replica: &Replica,
    key: ItemKey,
    given: &mut BTreeMap<NodeId, usize>,
) -> Option<NodeId> {
    let mut nodes = state.usable_nodes(replica);
    nodes.retain(|node| {
        let node = state.live_id(*node).unwrap();
        state.is_item_candidate(key, replica, node, state.now()).is_ok()
    });
    let items = |node: &NodeId| {
        let has = state.node_items(*node).map_or(0, |items| items.items.len());
        (has + given.get(node).copied().unwrap_or_default(), *node)
    };
    let best = nodes.into_iter().min_by_key(items)?;
    *given.entry(best).or_default() += 1;
    Some(best)
}
