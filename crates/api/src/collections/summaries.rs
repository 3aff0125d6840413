//! A collection as a row of a list, and in full.

use std::collections::BTreeSet;

use proto::v1;
use state::State;
use state::ids::{CollectionId, Text};
use state::loads::Load;
use tonic::Status;

use super::loads;
use crate::convert::{catalog, replicas};

const IDS_MAX: usize = 1_000;

/// Those that a request means, ascending.
pub(super) fn listed<'a>(
    state: &'a State,
    request: &v1::ListCollectionsRequest,
    after: Option<CollectionId>,
) -> Result<impl Iterator<Item = v1::CollectionSummary> + use<'a>, Status> {
    let v1::ListCollectionsRequest { name, collection_ids, .. } = request;
    catalog::at_most("collection_ids", collection_ids.len(), IDS_MAX)?;
    let mut chosen = BTreeSet::from_iter(collection_ids.iter().copied().map(CollectionId));
    if let Some(name) = Text::new(name).ok().filter(|_| !name.is_empty()) {
        chosen.extend(state.collections_named(&name));
    }
    chosen.retain(|id| Some(*id) > after);
    let is_all = name.is_empty() && collection_ids.is_empty();
    let all = state.collections_after(after).map(|(id, _)| *id).take_while(move |_| is_all);
    Ok(all.chain(chosen).filter_map(|id| summary(state, id)))
}

fn summary(state: &State, id: CollectionId) -> Option<v1::CollectionSummary> {
    let collection = state.collection(id)?;
    let load = state.load(id).map(AsRef::as_ref);
    let number = |count: usize| u32::try_from(count).unwrap_or(u32::MAX);
    Some(v1::CollectionSummary {
        collection_id: id.0,
        name: collection.name.to_string(),
        database: collection.database.to_string(),
        channels: number(collection.channels.len()),
        partitions: number(collection.partitions.len()),
        status: loads::load_status(load).into(),
        percent: state.progress(id).unwrap_or_default(),
        replica_number: load.map_or(0, |load| load.replica_number),
        readable: load.is_some_and(|load| state.is_readable(load)),
        on_demand: state.is_on_demand(id),
    })
}

pub(super) fn describe(
    state: &State,
    id: CollectionId,
    load: Option<&Load>,
) -> v1::DescribeCollectionResponse {
    let spec = state.collection(id).map(|found| catalog::collection_spec(id, found));
    let mut answer = v1::DescribeCollectionResponse { spec, ..Default::default() };
    for (_, segment) in state.segments_of(id).filter(|(_, segment)| segment.is_present()) {
        answer.segments += 1;
        answer.rows = answer.rows.saturating_add(segment.rows);
        answer.bytes = answer.bytes.saturating_add(segment.bytes);
    }
    let Some(load) = load else { return answer };
    let target =
        |target: &_, counted: fn(&_) -> u32| replicas::target(state, load, target, counted);
    answer.next = load.next.as_ref().map(|next| target(next, |shard| shard.next));
    answer.current = load.current.as_ref().map(|current| target(current, |shard| shard.current));
    let found = load.replicas.iter().filter_map(|replica| state.replica(*replica));
    answer.replicas = found.map(|replica| replicas::replica(state, replica)).collect();
    answer
}
