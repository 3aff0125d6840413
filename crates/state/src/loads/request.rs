//! Handlers of load and release: one command is one change of what is wanted; what becomes of
//! it is read from the state. Partial loads, undo and waits do not exist.

use alloc::format;
use alloc::string::{String, ToString};
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::ids::{CollectionId, PartitionId};
use crate::limits;
use crate::loads::replica::Priority;
use crate::loads::reshape::reshape;
use crate::loads::room::{Demand, check_room};
use crate::loads::settle::{emit, prepare, settle};
use crate::loads::wanted::{self, Wanted, total};
use crate::loads::{Load, LoadRequest, LoadStatus};
use crate::outcome::{Rejection, limit_len};
use crate::serving::event::QueryEvent;
use crate::serving::reject::{QueryRejection, WHILE_LOADED, parameter};
use crate::state::State;
use crate::tx::{ALREADY, Handled, Tx, Verdict};

pub(crate) fn load(tx: &mut Tx<'_>, request: &LoadRequest) -> Handled {
    load_with(tx, request, |state| {
        wanted::of_load(state, request, state.load(request.collection).map(AsRef::as_ref))
    })
}

/// `replicas` says how many there are to be, and where.
pub(super) fn load_with(
    tx: &mut Tx<'_>,
    request: &LoadRequest,
    replicas: impl FnOnce(&State) -> Result<Wanted, Rejection>,
) -> Handled {
    limit_len("partitions", request.partitions.len(), limits::PARTITIONS_MAX)?;
    limit_len("fields", request.fields.len(), limits::FIELDS_MAX)?;
    limit_len("resource groups", request.groups.len(), limits::REPLICAS_MAX)?;
    let collection = request.collection;
    let state = tx.state();
    let found = state.collection(collection);
    let found = found.ok_or(QueryRejection::CollectionNotFound { collection })?;
    if found.channels.is_empty() {
        let problem = "it has no channel; at least 1 is needed to load it".to_string();
        return Err(QueryRejection::Catalog { collection, problem }.into());
    }
    for partition in &request.partitions {
        if !found.partitions.contains_key(partition) {
            let partition = *partition;
            return Err(QueryRejection::PartitionNotFound { collection, partition }.into());
        }
    }
    let old = state.load(collection).cloned();
    let wanted = replicas(state)?;
    let new = requested(tx, request, old.as_deref(), total(&wanted));
    if let Some(old) = &old {
        check_fields(old, &request.fields)?;
    }
    check_room(state, old.as_deref(), &new, &wanted, &mut Demand::new())?;
    apply_load(tx, old.as_deref(), new, &wanted, request.priority)
}

/// What is loaded stays as it was loaded: segments with other fields beside it would answer some
/// searches and not others.
fn check_fields(old: &Load, fields: &[u64]) -> Result<(), Rejection> {
    if once(fields) == old.fields {
        return Ok(());
    }
    let shown = |fields: &[u64]| {
        let ids: Vec<String> = fields.iter().map(ToString::to_string).collect();
        if ids.is_empty() { "all".to_string() } else { ids.join(", ") }
    };
    let allowed = format!("{} {WHILE_LOADED}", shown(&old.fields));
    Err(parameter("field_ids", shown(&once(fields)), &allowed))
}

/// Ascending, each once.
fn once(fields: &[u64]) -> Vec<u64> {
    let mut fields = fields.to_vec();
    fields.sort_unstable();
    fields.dedup();
    fields
}

/// The load as the request wants it; its replicas are those it has.
fn requested(tx: &Tx<'_>, request: &LoadRequest, old: Option<&Load>, number: u32) -> Load {
    let state = tx.state();
    let whole = request.partitions.is_empty();
    let mut partitions = old.map(|old| old.partitions.clone()).unwrap_or_default();
    let known = state.collection(request.collection).map(|found| found.partitions.clone());
    let all: Vec<PartitionId> = known.unwrap_or_default().keys().copied().collect();
    let named = if whole { &all } else { &request.partitions };
    for partition in named {
        partitions.entry(*partition).or_insert(LoadStatus::Loading);
    }
    let fields = once(&request.fields);
    let kept = old.is_some_and(|old| old.user_specified);
    let user_specified = request.replica_number > 0 || !request.groups.is_empty() || kept;
    Load {
        collection: request.collection,
        replica_number: number,
        user_specified,
        fields: if fields.is_empty() {
            old.map(|o| o.fields.clone()).unwrap_or_default()
        } else {
            fields
        },
        priority: request.priority,
        partitions,
        whole: whole || old.is_some_and(|old| old.whole),
        replicas: old.map(|old| old.replicas.clone()).unwrap_or_default(),
        status: old.map_or(LoadStatus::Loading, |old| old.status),
        progress_at: old.map_or(tx.now(), |old| old.progress_at),
        next: old.and_then(|old| old.next.clone()),
        current: old.and_then(|old| old.current.clone()),
        requested: old.map_or(tx.revision(), |old| old.requested),
    }
}

/// Makes the load what it is to be, with its replicas.
pub(crate) fn apply_load(
    tx: &mut Tx<'_>,
    old: Option<&Load>,
    mut new: Load,
    wanted: &Wanted,
    priority: Priority,
) -> Handled {
    let shape = reshape(tx.state(), &new, wanted, priority, tx.revision());
    new.replicas.extend(shape.iter().map(|replica| replica.replica));
    new.replicas.sort_unstable();
    new.replicas.dedup();
    if let Some(old) = old {
        new.priority = old.priority;
        if shape.is_empty() && *old == new {
            return ALREADY;
        }
        new.priority = priority;
        if new.is_loading() {
            new.progress_at = tx.now();
        }
    }
    new.requested = tx.revision();
    let collection = new.collection;
    for replica in shape {
        emit(tx, QueryEvent::ReplicaPut { replica: Arc::new(replica) });
    }
    emit(tx, QueryEvent::LoadChanged { load: Arc::new(new) });
    prepare(tx, collection, false);
    settle(tx, collection);
    Ok(Verdict::Done)
}

pub(crate) fn release(
    tx: &mut Tx<'_>,
    collection: CollectionId,
    partitions: &[PartitionId],
) -> Handled {
    give_up(tx, collection, partitions, false)
}

pub(crate) fn exclude(
    tx: &mut Tx<'_>,
    collection: CollectionId,
    partitions: &[PartitionId],
) -> Handled {
    if partitions.is_empty() {
        return ALREADY;
    }
    give_up(tx, collection, partitions, true)
}

/// Releases these partitions; none: the collection.
fn give_up(
    tx: &mut Tx<'_>,
    collection: CollectionId,
    partitions: &[PartitionId],
    stays_whole: bool,
) -> Handled {
    limit_len("partitions", partitions.len(), limits::PARTITIONS_MAX)?;
    let Some(old) = tx.state().load(collection).cloned() else { return ALREADY };
    let mut new = Load::clone(&old);
    if !partitions.is_empty() {
        new.partitions.retain(|partition, _| !partitions.contains(partition));
        if new.partitions.len() == old.partitions.len() {
            return ALREADY;
        }
    }
    if partitions.is_empty() || new.partitions.is_empty() {
        emit(tx, QueryEvent::CollectionReleased { collection });
        return Ok(Verdict::Done);
    }
    new.whole &= stays_whole;
    new.requested = tx.revision();
    emit(tx, QueryEvent::LoadChanged { load: Arc::new(new) });
    prepare(tx, collection, false);
    settle(tx, collection);
    Ok(Verdict::Done)
}

pub(crate) fn sync_partition(
    tx: &mut Tx<'_>,
    collection: CollectionId,
    partition: PartitionId,
) -> Handled {
    let Some(old) = tx.state().load(collection) else { return ALREADY };
    if !old.whole || old.partitions.contains_key(&partition) {
        return ALREADY;
    }
    // The catalogue tells every whole load of a new partition; what it does not have is unknown.
    Err(QueryRejection::PartitionNotFound { collection, partition }.into())
}

/// Makes the next target anew from the catalogue as it is now.
pub(crate) fn refresh(tx: &mut Tx<'_>, collection: CollectionId) -> Handled {
    let found = tx.state().load(collection);
    found.ok_or(QueryRejection::CollectionNotLoaded { collection })?;
    prepare(tx, collection, true);
    if tx.is_empty() {
        return ALREADY;
    }
    settle(tx, collection);
    Ok(Verdict::Done)
}

/// Makes the next target anew, and notes from when on somebody waits for it.
pub(crate) fn request_refresh(tx: &mut Tx<'_>, collection: CollectionId) -> Handled {
    let verdict = refresh(tx, collection)?;
    let Some(load) = tx.state().load(collection).filter(|load| load.next.is_some()) else {
        return Ok(verdict);
    };
    let load = Arc::new(Load { requested: tx.revision(), ..Load::clone(load) });
    emit(tx, QueryEvent::LoadChanged { load });
    Ok(Verdict::Done)
}
