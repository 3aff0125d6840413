//! How far loads are, for collections and partitions.

use proto::v1;
use state::State;
use state::epoch::Timestamp;
use state::ids::{CollectionId, PartitionId};
use state::limits::UPDATE_LOADS_MAX;
use state::loads::{Load, LoadStatus};
use tonic::Status;

use crate::collections;
use crate::convert::catalog::at_most;
use crate::dated::Dated;
use crate::status::query::{self, PARTITION_NOT_FOUND, PARTITION_NOT_LOADED};

/// Loads of a list whose wait is looked for; of those named, it always is.
const EXPLAINED_MAX: usize = 100;

fn status(status: LoadStatus) -> v1::LoadStatus {
    match status {
        LoadStatus::Loading => v1::LoadStatus::Loading,
        LoadStatus::Loaded => v1::LoadStatus::Loaded,
    }
}

/// Whether a load is complete, as one word.
pub fn load_status(load: Option<&Load>) -> v1::LoadStatus {
    match load {
        None => v1::LoadStatus::NotLoaded,
        Some(load) if load.is_loading() => v1::LoadStatus::Loading,
        Some(_) => v1::LoadStatus::Loaded,
    }
}

/// Everything about the load of one collection.
pub fn progress(
    state: &State,
    collection: CollectionId,
    now: Timestamp,
    explained: bool,
) -> v1::LoadProgress {
    let load = state.load(collection);
    let mut progress = v1::LoadProgress {
        collection_id: collection.0,
        status: load_status(load.map(AsRef::as_ref)).into(),
        percent: state.progress(collection).unwrap_or_default(),
        leaving_copies: u64::try_from(state.leaving_of(collection).count()).unwrap_or(u64::MAX),
        on_demand: state.is_on_demand(collection),
        demand_decision: super::demand::decision(state, collection).dated(&state.calendar()),
        ..v1::LoadProgress::default()
    };
    if let Some(failed) = state.failed_load(collection) {
        progress.failure = failed.reason.to_string();
        progress.failed_ms = state.time_of_day(failed.at);
    }
    let Some(load) = load else { return progress };
    progress.replica_number = load.replica_number;
    progress.user_specified = load.user_specified;
    progress.partitions = load.partitions.iter().map(partition).collect();
    progress.last_progress_ms = state.time_of_day(load.progress_at);
    progress.field_ids.clone_from(&load.fields);
    progress.readable = state.is_readable(load);
    let wait = if explained { planner::explain_load(state, load, now) } else { None };
    if let Some(wait) = wait {
        progress.waiting_for = wait.what.dated(&state.calendar());
        progress.unblocked_by = wait.unblock.to_string();
    }
    progress
}

fn partition((partition, of): (&PartitionId, &LoadStatus)) -> v1::PartitionProgress {
    v1::PartitionProgress { partition_id: partition.0, status: status(*of).into() }
}

/// The loads that a request names; none named: all there are.
///
/// # Errors
/// COLLECTION_NOT_FOUND for one that is not in the catalogue.
pub fn named(state: &State, ids: &[u64], now: Timestamp) -> Result<Vec<v1::LoadProgress>, Status> {
    at_most("collection_ids", ids.len(), UPDATE_LOADS_MAX)?;
    if ids.is_empty() {
        let loads = state.loads().take(UPDATE_LOADS_MAX).enumerate();
        let all = loads.map(|(at, load)| progress(state, load.collection, now, at < EXPLAINED_MAX));
        return Ok(all.collect());
    }
    let one = |id: &u64| {
        let collection = collections::known(state, CollectionId(*id))?;
        Ok(progress(state, collection, now, true))
    };
    ids.iter().map(one).collect()
}

/// States of the partitions that a request names; none named: all that are loaded.
///
/// # Errors
/// PARTITION_NOT_FOUND, PARTITION_NOT_LOADED.
pub fn partitions(
    state: &State,
    collection: CollectionId,
    ids: &[u64],
) -> Result<Vec<v1::PartitionProgress>, Status> {
    let found = collections::known(state, collection)?;
    let load = state.load(found);
    if ids.is_empty() {
        let loaded = load.into_iter().flat_map(|load| &load.partitions);
        return Ok(loaded.map(partition).collect());
    }
    let one = |id: &u64| {
        let id = PartitionId(*id);
        let known = state.collection(found).is_some_and(|found| found.partitions.contains_key(&id));
        if !known {
            return Err(query::refuse(PARTITION_NOT_FOUND, format!("{collection} has no {id}")));
        }
        let of = load.and_then(|load| load.partitions.get_key_value(&id));
        of.map(partition).ok_or_else(|| {
            query::refuse(PARTITION_NOT_LOADED, format!("{id} of {collection} is not loaded"))
        })
    };
    ids.iter().map(one).collect()
}
