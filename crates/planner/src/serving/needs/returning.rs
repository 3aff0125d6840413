//! Items wait for a worker that has announced a restart, and go back to one that has
//! returned. Also tells the arrangement which group and replicas such a worker belongs to.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use state::State;
use state::decision::Cause;
use state::epoch::Timestamp;
use state::ids::{GroupName, NodeId, NodeName, ReplicaId};
use state::items::decision::{ItemAction, Step};
use state::items::reservation::Reservation;
use state::items::{Item, ItemKey, Place, ShardKey};
use state::loads::replica::{Members, Replica};
use state::node::Node;
use state::overrides::switch::Checker;

use crate::serving::report::{QueryStage, QueryWhy};
use crate::serving::round::Round;
use crate::view::View;

/// Workers that lost the group together come back within this time of each other. Without the
/// wait, the first would be told to load what the others have kept.
const GATHER_MS: u64 = 2_000;

/// Until when others are expected after this node; none: no longer.
fn gathers_until(node: &Node, now: Timestamp) -> Option<Timestamp> {
    Some(node.registered_at.plus_ms(GATHER_MS)).filter(|until| now < *until)
}

/// Why a replica waits for this worker, which is away; none: readers cannot wait.
fn awaited(state: &State, id: ReplicaId, name: &NodeName, until: Timestamp) -> Option<QueryWhy> {
    let load = state.load(state.replica(id)?.collection)?;
    state.may_await_restarts(load).then(|| QueryWhy::Restarting { worker: name.clone(), until })
}

/// The restart that the replica, or this item of it, waits for.
pub(in crate::serving) fn restart(
    state: &State,
    replica: ReplicaId,
    item: Option<Item>,
) -> Option<QueryWhy> {
    let (name, reservation) = state.restarting().find(|(_, it)| match item {
        Some(item) => it.items.contains(&ItemKey { replica, item }),
        None => it.replicas.contains(&replica),
    })?;
    awaited(state, replica, name, reservation.until)
}

/// The resource group that a new node had in its last session, if it may join that again.
pub(in crate::serving) fn former_group(state: &State, node: NodeId) -> Option<GroupName> {
    let group = state.reservation_of(node)?.group.clone()?;
    (group.is_default() || state.group(&group)?.accepts(state.node(node)?)).then_some(group)
}

/// A replica whose nodes are not dealt anew for now.
pub(in crate::serving) struct Expecting {
    pub(in crate::serving) why: QueryWhy,
    back: Vec<NodeId>,
}

/// The replicas that have a worker away, or just back.
pub(in crate::serving) fn expecting(view: &View<'_>) -> BTreeMap<ReplicaId, Expecting> {
    let mut found: BTreeMap<ReplicaId, Expecting> = BTreeMap::new();
    for (name, reservation) in view.state.reservations() {
        let node = view.state.node_by_name(name);
        for &id in &reservation.replicas {
            let why = match node {
                Some(it) => {
                    gathers_until(it, view.time()).map(|until| QueryWhy::Returning { until })
                }
                None => awaited(view.state, id, name, reservation.until),
            };
            let Some(why) = why else { continue };
            let entry = found.entry(id).or_insert(Expecting { why, back: Vec::new() });
            entry.back.extend(node.map(|node| node.node));
        }
    }
    found
}

impl Expecting {
    /// Takes back the nodes that no replica of the collection has by now.
    pub(in crate::serving) fn rejoin(&self, state: &State, replica: &Replica) -> Option<Step> {
        let Members::Listed(nodes) = &replica.members else { return None };
        let all = &state.load(replica.collection)?.replicas;
        let is_free = |node: &&NodeId| {
            let has = |it: &Replica| super::drain::is_in_group(state, it, **node);
            state.group_of(**node) == Some(&replica.group)
                && !nodes.contains(node)
                && !all.iter().filter_map(|id| state.replica(*id)).any(|it| has(it))
        };
        let mut more = Vec::from_iter(self.back.iter().filter(is_free).chain(nodes).copied());
        more.sort_unstable();
        let replica = replica.replica;
        (more != *nodes).then_some(Step::SetMembers { replica, members: Members::Listed(more) })
    }
}

pub(in crate::serving) fn serve(round: &mut Round<'_>) {
    let (view, state) = (round.view, round.state);
    for (name, reservation) in state.reservations() {
        let node = state.node_by_name(name);
        let gathers = node.and_then(|it| gathers_until(it, view.time()));
        for replica in reservation.replicas.iter().filter_map(|id| state.replica(*id)) {
            let id = replica.replica;
            if let Some(until) = gathers.filter(|_| reservation.is_kept) {
                round.ledger.gathering.insert(id, until);
            }
            let away = awaited(state, id, name, reservation.until);
            for &key in reservation.items.range(ItemKey::first(id)..=ItemKey::last(id)) {
                if !state.needed(key).any() || round.ledger.is_given(key) {
                    continue;
                }
                let outcome = match node {
                    None => away.clone().map_or(Ok(()), Err),
                    Some(_) if round.moves_left() == 0 => Err(QueryWhy::Deferred),
                    Some(node) => give_back(round, (node, reservation), replica, key),
                };
                if let Some(why) = outcome.err().filter(|_| state.item(key).is_none()) {
                    round.ledger.set_aside(key);
                    round.waits(QueryStage::Segments, (replica, key), None, why);
                }
            }
        }
    }
}

/// An error keeps the item from the other classes.
fn give_back(
    round: &mut Round<'_>,
    (node, reservation): (&Node, &Reservation),
    replica: &Replica,
    mut key: ItemKey,
) -> Result<(), QueryWhy> {
    let state = round.state;
    let Some((_, shard)) = state.shard_of(key) else { return Ok(()) };
    // Deletions come back only with the lead of their shard.
    if state.holds_deletions(key) {
        key = ItemKey::channel(key.replica, shard);
    }
    let is_led = state.shard_leader(ShardKey { replica: key.replica, shard }).is_some();
    let may_go = match key.item {
        Item::Channel(_) => state.is_active(Checker::Channel) && state.item(key).is_none(),
        Item::Segment(_) => state.is_active(Checker::Segment) && is_led,
    };
    if !may_go || round.ledger.is_given(key) || state.pin(key).is_some() {
        return Ok(());
    }
    let (to, guard) = (node.node, state.item_epoch(key));
    let has_failed = state.trouble(key).is_some_and(|it| it.cooldowns.contains_key(&to));
    // What was placed since the node is back stays, so nothing goes to and fro.
    let may_take = reservation.is_kept && guard.revision() < node.epoch.revision();
    let action = match state.item(key).map(|item| item.place) {
        _ if has_failed => return Ok(()),
        None => ItemAction::Assign { to },
        Some(Place::Loading { on }) if may_take => ItemAction::Cancel { from: on },
        Some(Place::Serving { on }) if may_take => ItemAction::Move { from: on, to },
        Some(Place::Loading { .. } | Place::Serving { .. } | Place::Moving { .. }) => {
            return Ok(());
        }
    };
    match round.ledger.pick_node(key, replica, state.item_bytes(key), to) {
        Ok(_) => round.choose(key, action, Cause::GivenBack),
        Err(QueryWhy::Busy) if !round.ledger.has_slot(to) => return Err(QueryWhy::Busy),
        Err(_) => {}
    }
    Ok(())
}
