//! Changes of the catalogue that an operator makes up: new collections, flushes, hand-offs,
//! compactions, partitions, indexes.

use state::State;
use state::catalog::{
    CatalogChange, CollectionSpec, GrowingSpec, IndexState, PRESENT, Segment, SegmentLevel,
    SegmentSpec,
};
use state::ids::{ChannelName, CollectionId, PartitionId, SegmentId, Shard, Text};

use super::GIB;
use crate::rng::Rng;

/// Makes up ids that were never used.
#[derive(Debug, Default)]
pub(super) struct Maker {
    segments: u64,
    partitions: u64,
}

fn channel(collection: CollectionId, shard: u64) -> ChannelName {
    ChannelName::new(&format!("dml{}_{shard}", collection.0)).expect("a valid name")
}

impl Maker {
    fn segment(&mut self) -> SegmentId {
        self.segments += 1;
        SegmentId(self.segments)
    }

    fn sealed(&mut self, rng: &mut Rng, partition: PartitionId, on: ChannelName) -> SegmentSpec {
        let level = match rng.between(0, 9) {
            0 => SegmentLevel::L0,
            1 => SegmentLevel::L2,
            _ => SegmentLevel::L1,
        };
        let index = if rng.permille(300) { IndexState::Building } else { IndexState::None };
        SegmentSpec {
            segment: self.segment(),
            partition,
            channel: on,
            rows: rng.between(1, 1_000),
            bytes: GIB / 4 * rng.between(1, 4),
            level,
            index,
        }
    }

    /// A collection with what it has from the beginning.
    pub(super) fn collection(&mut self, id: CollectionId, rng: &mut Rng) -> Vec<CatalogChange> {
        let channels = rng.between(1, 3);
        let names: Vec<ChannelName> = (0..channels).map(|shard| channel(id, shard)).collect();
        let mut partitions = Vec::new();
        for _ in 0..rng.between(1, 3) {
            self.partitions += 1;
            let name = Text::cut(&format!("p{}", self.partitions));
            partitions.push((PartitionId(self.partitions), name));
        }
        let few = rng.permille(700);
        let count = if few { rng.between(3, 10) } else { rng.between(10, 40) };
        let put = (0..count).map(|_| {
            let partition = rng.pick(&partitions).expect("there is one").0;
            let on = rng.pick(&names).expect("there is one").clone();
            self.sealed(rng, partition, on)
        });
        let put: Vec<SegmentSpec> = put.collect();
        let grow = self.growing(&partitions, &names);
        let spec = CollectionSpec {
            collection: id,
            name: Text::cut(&format!("c{}", id.0)),
            aliases: Vec::new(),
            database: Text::cut(""),
            schema: Vec::new(),
            replica_number: 0,
            groups: Vec::new(),
            partitions,
            channels: names,
        };
        let (collection, remove) = (id, Vec::new());
        vec![
            CatalogChange::Collection(spec),
            CatalogChange::Segments { collection, put, grow, remove },
        ]
    }

    fn growing(
        &mut self,
        partitions: &[(PartitionId, Text)],
        names: &[ChannelName],
    ) -> Vec<GrowingSpec> {
        let of = |channel: &ChannelName| GrowingSpec {
            segment: self.segment(),
            partition: partitions[0].0,
            channel: channel.clone(),
            rows: 10,
        };
        names.iter().map(of).collect()
    }

    /// A change of a collection that is there; none: it has nothing of that kind.
    pub(super) fn change(
        &mut self,
        state: &State,
        id: CollectionId,
        rng: &mut Rng,
    ) -> Option<Vec<CatalogChange>> {
        match rng.between(0, 6) {
            0 => self.compact(state, id, rng),
            1 | 2 => self.hand_off(state, id, rng),
            3 => self.grow(state, id, rng),
            4 => self.partition(state, id, rng),
            5 => build(state, id, rng),
            _ if rng.permille(300) => drop_partition(state, id, rng),
            _ => self.flush(state, id, rng),
        }
    }

    /// Segments of one shard and partition become one.
    fn compact(
        &mut self,
        state: &State,
        id: CollectionId,
        rng: &mut Rng,
    ) -> Option<Vec<CatalogChange>> {
        let present: Vec<(SegmentId, Segment)> =
            state.segments_of(id).filter(|(_, s)| s.is_present()).map(|(k, s)| (k, *s)).collect();
        let first = rng.pick(&present)?.1;
        let same = |s: &Segment| (s.shard, s.partition) == (first.shard, first.partition);
        let old = present.iter().filter(|(_, s)| same(s)).take(4);
        let remove: Vec<SegmentId> = old.map(|(segment, _)| *segment).collect();
        let on = state.collection(id)?.channel_of(first.shard)?.clone();
        let put = vec![self.sealed(rng, first.partition, on)];
        Some(vec![CatalogChange::Segments { collection: id, put, grow: Vec::new(), remove }])
    }

    /// A growing segment becomes a sealed one, most often under its own id.
    fn hand_off(
        &mut self,
        state: &State,
        id: CollectionId,
        rng: &mut Rng,
    ) -> Option<Vec<CatalogChange>> {
        let present: Vec<_> = state.growing_of(id).filter(|(_, g)| g.until == PRESENT).collect();
        let (segment, growing) = *rng.pick(&present)?;
        let on = state.collection(id)?.channel_of(growing.shard)?.clone();
        let mut sealed = self.sealed(rng, growing.partition, on.clone());
        let mut remove = Vec::new();
        if rng.permille(800) {
            sealed.segment = segment;
        } else {
            remove.push(segment);
        }
        let spec = GrowingSpec {
            segment: self.segment(),
            partition: growing.partition,
            channel: on,
            rows: 1,
        };
        let (put, grow) = (vec![sealed], vec![spec]);
        Some(vec![CatalogChange::Segments { collection: id, put, grow, remove }])
    }

    fn somewhere(
        state: &State,
        id: CollectionId,
        rng: &mut Rng,
    ) -> Option<(PartitionId, ChannelName)> {
        let found = state.collection(id)?;
        let partitions: Vec<PartitionId> = found.partitions.keys().copied().collect();
        let shard = Shard(u16::try_from(rng.index(found.channels.len().max(1))).ok()?);
        Some((*rng.pick(&partitions)?, found.channel_of(shard)?.clone()))
    }

    fn grow(
        &mut self,
        state: &State,
        id: CollectionId,
        rng: &mut Rng,
    ) -> Option<Vec<CatalogChange>> {
        let (partition, channel) = Self::somewhere(state, id, rng)?;
        let spec = GrowingSpec { segment: self.segment(), partition, channel, rows: 5 };
        let (put, grow, remove) = (Vec::new(), vec![spec], Vec::new());
        Some(vec![CatalogChange::Segments { collection: id, put, grow, remove }])
    }

    fn flush(
        &mut self,
        state: &State,
        id: CollectionId,
        rng: &mut Rng,
    ) -> Option<Vec<CatalogChange>> {
        let (partition, channel) = Self::somewhere(state, id, rng)?;
        let put = vec![self.sealed(rng, partition, channel)];
        let (grow, remove) = (Vec::new(), Vec::new());
        Some(vec![CatalogChange::Segments { collection: id, put, grow, remove }])
    }

    fn partition(
        &mut self,
        state: &State,
        id: CollectionId,
        rng: &mut Rng,
    ) -> Option<Vec<CatalogChange>> {
        let found = state.collection(id)?;
        if found.partitions.len() > 4 {
            return None;
        }
        self.partitions += 1;
        let partition = PartitionId(self.partitions);
        let name = Text::cut(&format!("p{}", self.partitions));
        let shard = Shard(u16::try_from(rng.index(found.channels.len().max(1))).ok()?);
        let on = found.channel_of(shard)?.clone();
        let (collection, grow, remove) = (id, Vec::new(), Vec::new());
        let put = vec![self.sealed(rng, partition, on)];
        Some(vec![
            CatalogChange::Partition { collection, partition, name },
            CatalogChange::Segments { collection, put, grow, remove },
        ])
    }
}

fn drop_partition(state: &State, id: CollectionId, rng: &mut Rng) -> Option<Vec<CatalogChange>> {
    let found = state.collection(id)?;
    if found.partitions.len() < 2 {
        return None;
    }
    let partitions: Vec<PartitionId> = found.partitions.keys().copied().collect();
    let partition = *rng.pick(&partitions)?;
    Some(vec![CatalogChange::DropPartition { collection: id, partition }])
}

/// An index is finished.
fn build(state: &State, id: CollectionId, rng: &mut Rng) -> Option<Vec<CatalogChange>> {
    let building: Vec<(SegmentId, Segment)> = state
        .segments_of(id)
        .filter(|(_, s)| s.is_present() && s.index == IndexState::Building)
        .map(|(segment, record)| (segment, *record))
        .collect();
    let (segment, record) = *rng.pick(&building)?;
    let spec = SegmentSpec {
        segment,
        partition: record.partition,
        channel: state.collection(id)?.channel_of(record.shard)?.clone(),
        rows: record.rows,
        bytes: record.bytes,
        level: record.level,
        index: IndexState::Built,
    };
    let (put, grow, remove) = (vec![spec], Vec::new(), Vec::new());
    Some(vec![CatalogChange::Segments { collection: id, put, grow, remove }])
}
