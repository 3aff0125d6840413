//! Which indexes of which segments are finished, and who serves a segment without one. The
//! catalogue only says that an index is new; the planner has it loaded where there is room.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use prost::Message as _;
use proto::milvus::index::{IndexFilePathInfo, IndexInfo};
use state::State;
use state::catalog::{CatalogChange, IndexState, Segment, SegmentSpec};
use state::ids::{CollectionId, SegmentId};
use state::items::{ItemKey, Place};
use state::limits::CATALOG_SEGMENTS_MAX;
use state::serving::command::QueryCommand;

use crate::cluster::Cluster;
use crate::driver::Published;
use crate::error::Error;
use crate::host::Host;

/// The indexes of a collection by id, and how far they are.
#[derive(Debug, Default)]
pub(super) struct Finished {
    wanted: BTreeSet<i64>,
    /// For each that is finished, whether it has files: a small segment is searched without.
    segments: BTreeMap<SegmentId, BTreeMap<i64, bool>>,
}

impl Finished {
    pub(super) fn state_of(&self, segment: SegmentId) -> IndexState {
        if !self.is_complete(segment, &self.wanted) {
            IndexState::Building
        } else if self.loadable(segment).next().is_some() {
            IndexState::Built
        } else {
            IndexState::None
        }
    }

    fn is_complete(&self, segment: SegmentId, wanted: &BTreeSet<i64>) -> bool {
        let finished = self.segments.get(&segment);
        wanted.iter().all(|index| finished.is_some_and(|finished| finished.contains_key(index)))
    }

    fn loadable(&self, segment: SegmentId) -> impl Iterator<Item = i64> {
        let finished = self.segments.get(&segment).into_iter().flatten();
        let loadable = finished.filter(|(index, files)| **files && self.wanted.contains(index));
        loadable.map(|(index, _)| *index)
    }
}

impl<H: Host> Cluster<H> {
    /// Asks only for segments of which an index was still missing: an answer names every file.
    pub(super) async fn finished(
        &self,
        collection: CollectionId,
        indexes: &[Bytes],
        sealed: &BTreeSet<SegmentId>,
        before: Option<&Finished>,
    ) -> Result<Finished, Error> {
        let indexes = indexes.iter().flat_map(|raw| IndexInfo::decode(raw.clone()));
        let wanted: BTreeSet<i64> = indexes.map(|index| index.index_id).collect();
        let (mut segments, mut open) = (BTreeMap::new(), Vec::new());
        for segment in sealed.iter().filter(|_| !wanted.is_empty()) {
            let complete = before.filter(|before| before.is_complete(*segment, &wanted));
            match complete.and_then(|before| before.segments.get(segment)) {
                Some(finished) => drop(segments.insert(*segment, finished.clone())),
                None => open.push(*segment),
            }
        }
        let has_files = |it: IndexFilePathInfo| (it.index_id, !it.index_file_paths.is_empty());
        for (segment, files) in self.index_files(collection, &open).await? {
            segments.insert(segment, files.into_iter().map(has_files).collect());
        }
        Ok(Finished { wanted, segments })
    }

    /// Records how far the indexes are. A segment that turns `Built` is loaded again wherever it
    /// is; so one that a node serves without a finished index is made to turn so once more.
    pub(super) async fn take_up_indexes(
        &self,
        collection: CollectionId,
        finished: &Finished,
    ) -> Result<(), Error> {
        let (state, seen) = (self.host.state(), self.published.borrow().clone());
        let mut steps: Vec<[Option<SegmentSpec>; 2]> = Vec::new();
        for (segment, record) in state.segments_of(collection).filter(|(_, it)| it.is_present()) {
            let index = finished.state_of(segment);
            let spec = |index| spec(&state, (collection, segment), record, index);
            if is_served_without(&state, &seen, finished, (collection, segment), record) {
                steps.push([spec(IndexState::Building), spec(IndexState::Built)]);
                continue;
            }
            match (record.index, index) {
                // Whoever has it has its indexes, and to say so would have it loaded again.
                (IndexState::None, IndexState::Built) if state.load(collection).is_some() => {}
                (old, new) if old != new => steps.push([None, spec(new)]),
                _ => {}
            }
        }
        for some in steps.chunks(CATALOG_SEGMENTS_MAX / 2) {
            let change = |step: usize| CatalogChange::Segments {
                collection,
                put: some.iter().filter_map(|steps| steps.get(step)?.clone()).collect(),
                grow: Vec::new(),
                remove: Vec::new(),
            };
            self.record(QueryCommand::PutCatalog { changes: vec![change(0), change(1)] }).await?;
        }
        Ok(())
    }
}

/// Whether a node serves the segment without a finished index, and is not about to get it.
fn is_served_without(
    state: &State,
    seen: &Published,
    finished: &Finished,
    (collection, segment): (CollectionId, SegmentId),
    record: &Segment,
) -> bool {
    let replicas = state.load(collection).into_iter().flat_map(|load| &load.replicas);
    let mut items = replicas.filter_map(|replica| state.item(ItemKey::segment(*replica, segment)));
    items.any(|item| {
        let Place::Serving { on } = item.place else { return false };
        let held = seen.found.get(&on).and_then(|has| has.segments.get(&(collection, segment)));
        let lacks = |id| held.is_some_and(|held| held.indexes.iter().all(|it| it.index_id != id));
        item.epoch.revision() >= record.indexed && finished.loadable(segment).any(lacks)
    })
}

fn spec(
    state: &State,
    (collection, segment): (CollectionId, SegmentId),
    record: &Segment,
    index: IndexState,
) -> Option<SegmentSpec> {
    let Segment { partition, rows, bytes, level, shard, .. } = *record;
    let channel = state.collection(collection)?.channel_of(shard)?.clone();
    Some(SegmentSpec { segment, partition, channel, rows, bytes, level, index })
}
