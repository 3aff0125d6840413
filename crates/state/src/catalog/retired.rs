//! What must not come back: the ids of segments that a writer has removed, whose rows are in other
//! segments now, and the names of dropped channels, which still have their rows.

use alloc::format;
use alloc::sync::Arc;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::put::refuse;
use super::{CatalogChange, Collection, SegmentKey};
use crate::epoch::Revision;
use crate::ids::{ChannelName, CollectionId, SegmentId, Shard};
use crate::loads::settle::emit;
use crate::maps::Change;
use crate::outcome::Rejection;
use crate::serving::event::QueryEvent;
use crate::serving::{Serving, Writer};
use crate::state::State;
use crate::tx::Tx;
use crate::{level, limits};

/// Ids of one collection, as ascending ranges with gaps between them. Beyond
/// [`limits::RETIRED_RANGES_MAX`] a gap is closed, so an id is never forgotten.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RetiredIds(Vec<(u64, u64)>);

/// A channel of a collection that was dropped.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct RetiredChannel {
    pub collection: CollectionId,
    pub since: Revision,
}

impl RetiredIds {
    fn contains(&self, SegmentId(id): SegmentId) -> bool {
        let range = self.0.get(self.0.partition_point(|(_, last)| *last < id));
        range.is_some_and(|(first, _)| *first <= id)
    }

    fn with(mut self, ids: &[SegmentId]) -> Self {
        self.0.extend(ids.iter().map(|id| (id.0, id.0)));
        self.0.sort_unstable();
        self.close_gaps(|_, gap| gap <= 1);
        let excess = self.0.len().saturating_sub(limits::RETIRED_RANGES_MAX);
        if excess > 0 {
            // The highest gaps stay: they have the ids that are drawn and not imported yet.
            let low = self.0.len().saturating_sub(limits::RETIRED_RANGES_MAX / 2);
            let pairs = self.0.iter().zip(self.0.iter().skip(1)).take(low);
            let mut gaps = Vec::from_iter(pairs.map(|(a, b)| (b.0.saturating_sub(a.1), b.0)));
            gaps.sort_unstable();
            gaps.truncate(excess);
            self.close_gaps(|next, gap| gaps.binary_search(&(gap, next)).is_ok());
        }
        self
    }

    /// `closes` gets the first id after a gap, and its distance from the last one before.
    fn close_gaps(&mut self, closes: impl Fn(u64, u64) -> bool) {
        self.0.dedup_by(|next, kept| {
            let is_joined = closes(next.0, next.0.saturating_sub(kept.1));
            if is_joined {
                kept.1 = kept.1.max(next.1);
            }
            is_joined
        });
    }
}

/// A writer has removed these.
pub(super) fn retire_segments(tx: &mut Tx<'_>, collection: CollectionId, segments: &[SegmentId]) {
    if !segments.is_empty() && tx.state().level() >= level::RETIRED {
        emit(tx, QueryEvent::SegmentIdsRetired { of: collection, segments: segments.to_vec() });
    }
}

/// The collection is about to be dropped. A channel that never had a writer has no rows.
pub(super) fn retire_channels(tx: &mut Tx<'_>, collection: CollectionId) {
    let state = tx.state();
    let found = state.collection(collection).filter(|_| state.level() >= level::RETIRED);
    let channels = Vec::from_iter(found.into_iter().flat_map(|it| written(state, collection, it)));
    if !channels.is_empty() {
        emit(tx, QueryEvent::ChannelNamesRetired { of: collection, channels });
    }
}

fn written<'a>(
    state: &'a State,
    collection: CollectionId,
    found: &'a Collection,
) -> impl Iterator<Item = ChannelName> + 'a {
    let all = (0_u16..).map(Shard).zip(found.channels.iter().map(|it| &it.name));
    let written = all.filter(move |(shard, name)| {
        state.channel(name).is_some_and(|it| it.spec.collection == collection)
            || state.query().published.contains_key(&(collection, *shard))
    });
    written.map(|(_, name)| name.clone())
}

/// Refuses a put that would bring back rows. A writer's own publications have their sequence.
pub(super) fn check(state: &State, changes: &[CatalogChange]) -> Result<(), Rejection> {
    let mut dropped = alloc::collections::BTreeMap::new();
    for change in changes.iter().filter(|_| state.level() >= level::RETIRED) {
        match change {
            CatalogChange::DropCollection { collection } => {
                let found = state.collection(*collection).into_iter();
                let names = found.flat_map(|it| written(state, *collection, it));
                dropped.extend(names.map(|name| (name, *collection)));
            }
            CatalogChange::Collection(spec) => {
                for name in &spec.channels {
                    let retired = state.query().retired_channels.get(name).map(|it| it.collection);
                    if let Some(former) = retired.or_else(|| dropped.get(name).copied()) {
                        return Err(has_old_rows(former, name));
                    }
                }
            }
            CatalogChange::Segments { collection, put, grow, .. } => {
                let ids = put.iter().map(|it| it.segment).chain(grow.iter().map(|it| it.segment));
                check_segments(state.query(), *collection, ids)?;
            }
            CatalogChange::Database { .. }
            | CatalogChange::Partition { .. }
            | CatalogChange::DropPartition { .. }
            | CatalogChange::Metadata { .. } => {}
        }
    }
    Ok(())
}

fn has_old_rows(former: CollectionId, name: &ChannelName) -> Rejection {
    let word = name.as_str().replace('\'', "'\\''");
    let problem = format!(
        "it was dropped, and its channel {name} may still have its rows; take another name for the \
         channel, or delete those rows and run `quorate garbage confirm -- '{word}'`"
    );
    refuse(former, problem)
}

fn check_segments(
    query: &Serving,
    collection: CollectionId,
    mut ids: impl Iterator<Item = SegmentId>,
) -> Result<(), Rejection> {
    let Some(retired) = query.retired_ids.get(&collection) else { return Ok(()) };
    let is_present = |segment| query.shard_having(&SegmentKey { collection, segment }).is_some();
    let Some(segment) = ids.find(|it| retired.contains(*it) && !is_present(*it)) else {
        return Ok(());
    };
    let problem = format!(
        "{segment} is among those that a writer has replaced, so its rows would count twice; leave \
         it out, or give it an id from AllocateIds if its rows are new"
    );
    Err(refuse(collection, problem))
}

impl Writer<'_> {
    pub(crate) fn ids_retired(&mut self, collection: CollectionId, segments: &[SegmentId]) {
        let old = self.query.retired_ids.get(&collection).map(|it| RetiredIds::clone(it));
        let new = Arc::new(old.unwrap_or_default().with(segments));
        self.query.put_retired_ids(self.sum, &collection, new);
    }

    pub(crate) fn names_retired(&mut self, collection: CollectionId, channels: &[ChannelName]) {
        let retired = RetiredChannel { collection, since: self.revision };
        channels.iter().for_each(|name| self.query.put_retired_channel(self.sum, name, retired));
        while self.query.retired_channels.len() > limits::RETIRED_CHANNELS_MAX
            && let Some((_, oldest)) = self.query.counts.retired_channels.get_min().cloned()
        {
            self.query.take_retired_channel(self.sum, &oldest);
        }
    }
}

impl Serving {
    pub(crate) fn count_retired_channel(
        &mut self,
        name: &ChannelName,
        retired: &RetiredChannel,
        change: Change,
    ) {
        change.in_set(&mut self.counts.retired_channels, (retired.since, name.clone()));
    }
}
