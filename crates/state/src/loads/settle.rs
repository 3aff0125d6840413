//! What follows from what was acknowledged, lost or changed: a target is promoted, a collection is
//! loaded, a replica serves or goes. Consequences only; each has one legal result.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::catalog::Collection;
use crate::event::Event;
use crate::ids::{CollectionId, NodeId, PartitionId, ReplicaId, Shard};
use crate::items::ItemKey;
use crate::items::counts::range_of;
use crate::level;
use crate::loads::demand::Decision;
use crate::loads::replica::{Replica, ReplicaPhase};
use crate::loads::{Load, LoadStatus, Target};
use crate::serving::event::QueryEvent;
use crate::settings::Setting;
use crate::state::State;
use crate::tx::Tx;

/// Promotions in one command: a target that is served already is promoted at once, and the next
/// one may be as well.
const ROUNDS_MAX: usize = 4;

pub(crate) fn emit(tx: &mut Tx<'_>, event: QueryEvent) {
    tx.emit(Event::Query(event));
}

/// Draws all conclusions for one collection.
pub(crate) fn settle(tx: &mut Tx<'_>, collection: CollectionId) {
    for _ in 0..ROUNDS_MAX {
        for replica in joined(tx.state(), collection) {
            emit(tx, QueryEvent::ReplicaServes { replica });
        }
        let promoted = is_promotable(tx.state(), collection);
        if promoted {
            emit(tx, QueryEvent::TargetPromoted { collection });
            for replica in joined(tx.state(), collection) {
                emit(tx, QueryEvent::ReplicaServes { replica });
            }
            prepare(tx, collection, false);
        }
        if is_loaded(tx.state(), collection) {
            emit(tx, QueryEvent::CollectionLoaded { collection });
        }
        for replica in retirable(tx.state(), collection) {
            emit(tx, QueryEvent::ReplicaRemoved { replica });
        }
        if !promoted {
            return;
        }
    }
}

/// Whether there is nothing to conclude for a load.
pub(crate) fn is_settled(state: &State, load: &Load) -> bool {
    let collection = load.collection;
    let behind = |catalogue: &Collection| {
        let target = load.next.as_ref().or(load.current.as_ref());
        let has = |target: &Target| {
            let wanted = load.partitions.keys().eq(target.partitions.iter());
            // What is being prepared is not made anew because the catalogue moves on.
            wanted && (load.next.is_some() || target.version == catalogue.version)
        };
        !catalogue.channels.is_empty() && !target.is_some_and(has)
    };
    joined(state, collection).is_empty()
        && !is_promotable(state, collection)
        && !is_loaded(state, collection)
        && retirable(state, collection).is_empty()
        && !state.collection(collection).is_some_and(|catalogue| behind(catalogue))
}

/// The same for the collections of these items.
pub(crate) fn settle_items(tx: &mut Tx<'_>, keys: &[ItemKey]) {
    let mut replicas: Vec<ReplicaId> = keys.iter().map(|key| key.replica).collect();
    replicas.sort_unstable();
    replicas.dedup();
    settle_replicas(tx, &replicas);
}

pub(crate) fn settle_replicas(tx: &mut Tx<'_>, replicas: &[ReplicaId]) {
    let of = |replica: &ReplicaId| tx.state().replica(*replica).map(|found| found.collection);
    let mut collections: Vec<CollectionId> = replicas.iter().filter_map(of).collect();
    collections.sort_unstable();
    collections.dedup();
    for collection in collections {
        settle(tx, collection);
    }
}

fn replicas_of(state: &State, load: &Load) -> Vec<Arc<Replica>> {
    load.replicas.iter().filter_map(|replica| state.replica(*replica).cloned()).collect()
}

/// Replicas that serve the current target for the first time.
fn joined(state: &State, collection: CollectionId) -> Vec<ReplicaId> {
    let Some(load) = state.load(collection).filter(|load| load.current.is_some()) else {
        return Vec::new();
    };
    let replicas = load.replicas.iter().filter_map(|replica| state.replica(*replica));
    let joins = |replica: &&Arc<Replica>| {
        replica.phase == ReplicaPhase::Joining && state.serves_current(replica)
    };
    replicas.filter(joins).map(|replica| replica.replica).collect()
}

/// Whether the next target takes the place of the current one, which readers see.
///
/// Two replicas serve target 1, and target 2 is being prepared.
///
/// 1. The first replica has all of target 2. The second one holds up the promotion: readers would
///    miss there what it still lacks.
/// 2. The second one loses its last node. It could wait for ever, so it holds up nothing.
/// 3. Or it loses something of target 1, and the room for it. Readers miss that already; while the
///    first replica has both targets, a promotion takes nothing from them.
/// 4. As long as readers can read, one replica must have both targets: it goes on serving target 1
///    until its shard leaders know target 2.
/// 5. Before anything was ever served, all replicas of the load have to be ready. If a search has
///    caused the load, it waits for the first one only.
fn is_promotable(state: &State, collection: CollectionId) -> bool {
    let Some(load) = state.load(collection).filter(|load| load.next.is_some()) else {
        return false;
    };
    let replicas = replicas_of(state, load);
    let kept = || replicas.iter().filter(|replica| replica.phase != ReplicaPhase::Retiring);
    let has_both =
        |replica: &Arc<Replica>| state.serves_next(replica) && state.serves_current(replica);
    let one_has_both = kept().any(has_both);
    let readers_miss_it_already =
        |replica: &Replica| one_has_both && !state.serves_current(replica);
    let holds_up = |replica: &Arc<Replica>| {
        !state.serves_next(replica)
            && !readers_miss_it_already(replica)
            && !is_hopeless(state, replica)
    };
    let served = kept().any(|replica| replica.phase == ReplicaPhase::Serving);
    let must_be_ready = if served { ReplicaPhase::Serving } else { ReplicaPhase::Joining };
    let is_awaited = load.current.is_none()
        && state.level() >= level::SCALING
        && state
            .demand_decision(collection)
            .is_some_and(|it| matches!(it.decision, Decision::Load { .. }));
    if !is_awaited && kept().any(|replica| replica.phase == must_be_ready && holds_up(replica)) {
        return false;
    }
    let readable = replicas.iter().any(|replica| state.serves_current(replica));
    if readable { one_has_both } else { kept().any(|replica| state.serves_next(replica)) }
}

/// Whether a replica has no node on which what it lacks could be loaded.
fn is_hopeless(state: &State, replica: &Replica) -> bool {
    if !state.has_usable_node(replica) {
        return true;
    }
    let wanted = (0_u16..).map(Shard).zip(state.wanted(replica.collection));
    let mut shards = wanted.filter(|(_, wanted)| wanted.any > 0).map(|(shard, _)| shard);
    let lacks = |shard| state.item(ItemKey::channel(replica.replica, shard)).is_none();
    state.flag(Setting::Streaming) && replica.streaming.is_empty() && shards.any(lacks)
}

fn is_loaded(state: &State, collection: CollectionId) -> bool {
    let Some(load) = state.load(collection) else { return false };
    let Some(current) = &load.current else { return false };
    let served = |(partition, status): (&PartitionId, &LoadStatus)| {
        *status == LoadStatus::Loading && current.has_partition(*partition)
    };
    load.status == LoadStatus::Loading || load.partitions.iter().any(served)
}

/// Replicas that are given up go once the others serve; readers never miss them. One of the others
/// that has no node left does not keep them: it may get theirs.
fn retirable(state: &State, collection: CollectionId) -> Vec<ReplicaId> {
    let Some(load) = state.load(collection) else { return Vec::new() };
    let replicas = replicas_of(state, load);
    let retires = |replica: &&Arc<Replica>| replica.phase == ReplicaPhase::Retiring;
    let retiring = replicas.iter().filter(retires).map(|replica| replica.replica);
    let retiring: Vec<ReplicaId> = retiring.collect();
    if retiring.is_empty() || load.current.is_none() {
        return retiring;
    }
    let serves = |replica: &Arc<Replica>| {
        replica.phase == ReplicaPhase::Serving && state.serves_current(replica)
    };
    let mut kept = replicas.iter().filter(|replica| !retires(replica));
    let some = kept.clone().any(serves);
    if some && kept.all(|replica| serves(replica) || is_hopeless(state, replica)) {
        return retiring;
    }
    Vec::new()
}

/// The target that the catalogue makes for a load; none: it has no channel, so nothing could be
/// served.
fn made(tx: &Tx<'_>, load: &Load) -> Option<Target> {
    let collection = tx.state().collection(load.collection)?;
    if collection.channels.is_empty() {
        return None;
    }
    Some(Target {
        version: collection.version,
        made: tx.revision(),
        made_at: tx.now(),
        partitions: Arc::new(load.partitions.keys().copied().collect()),
    })
}

/// Makes a next target if the catalogue or the partitions have moved on. One that is being prepared
/// stays, unless it has to be made anew: of other partitions, too old, naming what is not there, or
/// waiting for what was removed because it cannot be loaded.
pub(crate) fn prepare(tx: &mut Tx<'_>, collection: CollectionId, anew: bool) {
    let Some(load) = tx.state().load(collection).cloned() else { return };
    let Some(target) = made(tx, &load) else { return };
    let same =
        |other: &Target| other.version == target.version && other.partitions == target.partitions;
    let target = match (&load.next, &load.current) {
        (Some(next), _) if same(next) => return,
        (Some(next), _)
            if !anew
                && next.partitions == target.partitions
                && !waits_for_removed(tx.state(), &load, next) =>
        {
            return;
        }
        (None, Some(current)) if same(current) => return,
        // What was being prepared is what readers see already.
        (Some(_), Some(current)) if same(current) => None,
        _ => Some(target),
    };
    emit(tx, QueryEvent::NextTargetSet { collection, target });
}

/// Whether a next target has a segment that the catalogue has no more and that some replica fails
/// to load, or has no node with room for. Others that were removed meanwhile are loaded all the
/// same: a target that is prepared to its end comes to one.
fn waits_for_removed(state: &State, load: &Load, next: &Target) -> bool {
    let query = state.query();
    let retired = query.counts.retired.range(range_of(load.collection));
    let retired = retired.filter_map(|key| Some((key.segment, query.segments.get(key)?)));
    let retired: Vec<_> = retired.filter(|(_, segment)| next.has(segment)).collect();
    if retired.is_empty() {
        return false;
    }
    let kept = replicas_of(state, load).into_iter();
    let mut kept = kept.filter(|replica| replica.phase != ReplicaPhase::Retiring);
    kept.any(|replica| {
        let nodes = state.usable_nodes(&replica).into_iter();
        let largest = nodes.map(|node| state.free_bytes(node).unwrap_or(u64::MAX)).max();
        retired.iter().any(|(segment, record)| {
            let key = ItemKey::segment(replica.replica, *segment);
            let homeless = state.item(key).is_none() && largest.is_some_and(|l| l < record.bytes);
            let is_fatal = state.suspect(key).is_some_and(|it| it.failed_trials > 0);
            homeless || is_fatal || state.trouble(key).is_some()
        })
    })
}

/// The catalogue of a loaded collection changed: partitions come and go with it, and a next
/// target is made. `before`: the collection as it was.
pub(crate) fn follow_catalog(
    tx: &mut Tx<'_>,
    collection: CollectionId,
    before: Option<&Collection>,
) {
    let state = tx.state();
    let Some(load) = state.load(collection) else { return };
    let Some(found) = state.collection(collection) else { return };
    let known = |partition: &PartitionId| found.partitions.contains_key(partition);
    let mut partitions: BTreeMap<PartitionId, LoadStatus> = load
        .partitions
        .iter()
        .filter(|(partition, _)| known(partition))
        .map(|(partition, status)| (*partition, *status))
        .collect();
    if load.whole {
        // What was there before and is not loaded was excluded.
        let is_new =
            |key: &&PartitionId| before.is_none_or(|old| !old.partitions.contains_key(key));
        for partition in found.partitions.keys().filter(is_new) {
            partitions.entry(*partition).or_insert(load.status);
        }
    }
    if partitions.is_empty() && !load.whole {
        // Nothing that was asked for is left, and nothing can come.
        emit(tx, QueryEvent::CollectionReleased { collection });
        return;
    }
    if partitions != load.partitions {
        let load = Arc::new(Load { partitions, ..Load::clone(load) });
        emit(tx, QueryEvent::LoadChanged { load });
    }
    prepare(tx, collection, false);
}

/// A node may not be used any more: it leaves its group, and is emptied by the planner.
pub(crate) fn leave(tx: &mut Tx<'_>, node: NodeId) {
    let replicas = leave_group(tx, node);
    settle_replicas(tx, &replicas);
}

/// Replicas that could use the node.
fn leave_group(tx: &mut Tx<'_>, node: NodeId) -> Vec<ReplicaId> {
    let replicas = users_of(tx.state(), node);
    if let Some(group) = tx.state().group_of(node).cloned() {
        emit(tx, QueryEvent::NodeLeftGroup { node, group });
    }
    let listed = tx.state().query().counts.listed.get(&node).cloned().unwrap_or_default();
    for replica in listed {
        let Some(found) = tx.state().replica(replica) else { continue };
        let nodes = found.streaming.iter().copied().filter(|kept| *kept != node).collect();
        emit(tx, QueryEvent::StreamingSet { replica, nodes });
    }
    replicas
}

/// Replicas of which something may follow from it that this node is no longer theirs: others of
/// their collection wait for them with the next target, or with being given up.
pub(crate) fn users_of(state: &State, node: NodeId) -> Vec<ReplicaId> {
    let listed = state.query().counts.listed.get(&node).cloned().unwrap_or_default();
    let grouped = state.group_of(node).map(|group| state.replicas_in(group)).unwrap_or_default();
    let waits = |replica: &ReplicaId| {
        let load = state.replica(*replica).and_then(|found| state.load(found.collection));
        load.is_some_and(|load| {
            let retires = |replica: &ReplicaId| {
                state.replica(*replica).is_some_and(|r| r.phase == ReplicaPhase::Retiring)
            };
            load.replicas.len() > 1 && (load.next.is_some() || load.replicas.iter().any(retires))
        })
    };
    listed.union(grouped).into_iter().filter(waits).collect()
}

/// What conclusions are drawn from changed.
pub(crate) fn settle_all(tx: &mut Tx<'_>) {
    let replicas: Vec<ReplicaId> = tx.state().replicas().map(|replica| replica.replica).collect();
    settle_replicas(tx, &replicas);
}

/// A session of a node is over: everything it had is lost.
pub(crate) fn lost(tx: &mut Tx<'_>, node: NodeId) {
    let mut replicas = leave_group(tx, node);
    let state = tx.state();
    let known = state.capacity(node).is_some() || state.exhausted_until(node).is_some();
    let has_tried = state.level() >= level::TRIALS_END && state.query().trials.contains_key(&node);
    let known = known || state.usage(node).is_some() || has_tried;
    let cooling = state.query().counts.cooling.contains_key(&node);
    let items = state.node_items(node).map(|items| items.items.clone()).unwrap_or_default();
    if known || cooling || !items.is_empty() {
        let served = u32::try_from(items.len()).unwrap_or(u32::MAX);
        replicas.extend(items.keys().map(|key| key.replica));
        emit(tx, QueryEvent::ItemsLost { node, served });
    }
    settle_replicas(tx, &replicas);
}
