//! Changes of the catalogue for generated histories: flushes, compactions, hand-offs, partitions,
//! channels, indexes, drops; and some that cannot be.

use super::fixture::{collection_spec, sealed};
use super::generate::{collection, group_name};
use crate::build::text;
use crate::dice::Dice;
use state::State;
use state::catalog::{
    CatalogChange, Collection, Database, GrowingSpec, IndexState, SegmentLevel, SegmentSpec,
};
use state::ids::{ChannelName, CollectionId, PartitionId, SegmentId};
use state::serving::command::QueryCommand;

/// Three collections with some segments.
pub(super) fn first(dice: &mut Dice) -> QueryCommand {
    let mut changes = Vec::new();
    for id in 1..=3 {
        let channels: Vec<_> = (0..1 + id % 2).map(|shard| format!("c{id}_{shard}")).collect();
        let channels: Vec<&str> = channels.iter().map(|name| name.as_str()).collect();
        let mut spec = collection_spec(id, &channels);
        spec.partitions.push((PartitionId(2), text("p2")));
        changes.push(CatalogChange::Collection(spec));
        let put = (0..dice.below(4)).map(|segment| {
            let mut spec = sealed(100 * id + segment, channels[dice.index(channels.len())]);
            spec.partition = PartitionId(1 + dice.below(2));
            spec
        });
        let put = put.collect();
        changes.push(segments(CollectionId(id), put, Vec::new(), Vec::new()));
    }
    QueryCommand::PutCatalog { changes }
}

const fn segments(
    collection: CollectionId,
    put: Vec<SegmentSpec>,
    grow: Vec<GrowingSpec>,
    remove: Vec<SegmentId>,
) -> CatalogChange {
    CatalogChange::Segments { collection, put, grow, remove }
}

pub(super) fn put(state: &State, dice: &mut Dice) -> QueryCommand {
    let mut changes = Vec::new();
    for _ in 0..1 + dice.below(2) {
        changes.push(change(state, dice));
    }
    if state.level() >= state::level::REWRITES && state.revision().0.is_multiple_of(2) {
        return QueryCommand::ChangeCatalog { changes };
    }
    QueryCommand::PutCatalog { changes }
}

fn change(state: &State, dice: &mut Dice) -> CatalogChange {
    let id = collection(dice);
    let Some(found) = state.collection(id) else {
        return CatalogChange::Collection(collection_spec(id.0, &[&format!("c{}_0", id.0)]));
    };
    match dice.below(20) {
        0 => CatalogChange::Database {
            name: text(""),
            properties: Database {
                replica_number: u32::try_from(dice.below(3)).unwrap(),
                groups: (0..dice.below(2)).map(|_| group_name(dice)).collect(),
            },
        },
        1 => {
            let shard = dice.below(3);
            let mut spec = collection_spec(id.0, &[&format!("c{}_{shard}", id.0)]);
            spec.replica_number = u32::try_from(dice.below(3)).unwrap();
            CatalogChange::Collection(spec)
        }
        2 => {
            let partition = PartitionId(1 + dice.below(4));
            let name = text(&format!("p{}", partition.0));
            CatalogChange::Partition { collection: id, partition, name }
        }
        3 if dice.once_in(2) => CatalogChange::DropPartition {
            collection: id,
            partition: PartitionId(1 + dice.below(4)),
        },
        4 if dice.once_in(4) => CatalogChange::DropCollection { collection: id },
        5 => index(state, id, found, dice),
        _ => swap(state, id, found, dice),
    }
}

/// Some segments go, some come, some grow.
fn swap(state: &State, id: CollectionId, found: &Collection, dice: &mut Dice) -> CatalogChange {
    let known: Vec<SegmentId> = state.segments_of(id).map(|(segment, _)| segment).collect();
    let growing: Vec<SegmentId> = state.growing_of(id).map(|(segment, _)| segment).collect();
    let mut next = 1_000 * id.0 + state.revision().0;
    let mut fresh = || {
        next += 1_000_000;
        SegmentId(next)
    };
    let (mut put, mut grow, mut remove) = (Vec::new(), Vec::new(), Vec::new());
    for _ in 0..dice.below(3) {
        let segment = if dice.once_in(12) { dice.pick(&known) } else { None };
        // Handed off under its own id, now and then.
        let handed = if dice.once_in(3) { dice.pick(&growing) } else { None };
        let segment = segment.or(handed).unwrap_or_else(&mut fresh);
        put.extend(spec(found, segment, dice));
    }
    for _ in 0..dice.below(2) {
        let again = if dice.once_in(2) { dice.pick(&growing) } else { None };
        let segment = again.unwrap_or_else(&mut fresh);
        grow.extend(spec(found, segment, dice).map(|spec| GrowingSpec {
            segment,
            partition: spec.partition,
            channel: spec.channel,
            rows: dice.below(100),
        }));
    }
    for _ in 0..dice.below(3) {
        remove.extend(dice.pick(&known));
    }
    remove.extend(dice.pick(&growing).filter(|_| dice.once_in(2)));
    if !dice.once_in(8) {
        remove.sort_unstable();
        remove.dedup();
        let named = |id: &SegmentId| put.iter().any(|spec: &SegmentSpec| spec.segment == *id);
        remove.retain(|segment| !named(segment));
        grow.retain(|spec| !named(&spec.segment) && !remove.contains(&spec.segment));
    }
    segments(id, put, grow, remove)
}

fn spec(found: &Collection, segment: SegmentId, dice: &mut Dice) -> Option<SegmentSpec> {
    let channel: ChannelName = dice.pick(&found.channels)?.name;
    let partitions: Vec<PartitionId> = found.partitions.keys().copied().collect();
    let partition = dice.pick(&partitions).unwrap_or(PartitionId(9));
    let level = if dice.once_in(6) { SegmentLevel::L0 } else { SegmentLevel::L1 };
    let index = if dice.once_in(2) { IndexState::Building } else { IndexState::None };
    let mut spec = sealed(segment.0, channel.as_str());
    (spec.partition, spec.level, spec.index) = (partition, level, index);
    spec.bytes = 100 + dice.below(2_000);
    Some(spec)
}

/// The index of a segment was finished.
fn index(state: &State, id: CollectionId, found: &Collection, dice: &mut Dice) -> CatalogChange {
    let known: Vec<_> = state.segments_of(id).map(|(segment, old)| (segment, *old)).collect();
    let put = dice.pick(&known).and_then(|(segment, old)| {
        Some(SegmentSpec {
            segment,
            partition: old.partition,
            channel: found.channel_of(old.shard)?.clone(),
            rows: old.rows,
            bytes: old.bytes,
            level: old.level,
            index: dice.pick(&[IndexState::Built, IndexState::Built, IndexState::Building])?,
        })
    });
    segments(id, put.into_iter().collect(), Vec::new(), Vec::new())
}
