//! What outlives its place in the catalogue: a segment stays on record while a node has a copy of
//! it, and with the setting `collect_garbage` until somebody confirms that its file is deleted.
//! `aging` decides when that may happen, `files` whether others share it, and `trims` has channels.

pub(crate) mod aging;
mod evolve;
mod files;
mod trims;

use alloc::format;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::ops::Bound;

use serde::{Deserialize, Serialize};

pub(crate) use self::files::Files;
pub(crate) use self::trims::check_channel;
pub use self::trims::{Mark, Trim};
use crate::catalog::put::refuse;
use crate::catalog::{CatalogChange, Opaque, Segment, SegmentKey};
use crate::epoch::{Revision, Timestamp};
use crate::ids::ChannelName;
use crate::items::Item;
use crate::limits;
use crate::loads::settle::emit;
use crate::outcome::{Rejection, limit_len};
use crate::serving::Serving;
use crate::serving::event::QueryEvent;
use crate::serving::reject::{QueryRejection, parameter};
use crate::settings::Setting;
use crate::state::State;
use crate::tx::{ALREADY, Handled, Tx, Verdict};

/// A segment that no target has any more, or an orphan that was found in storage.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Removed {
    /// As the catalogue had it, with the name of its channel; none for an orphan.
    pub segment: Option<(Segment, ChannelName)>,
    pub metadata: Opaque,
    /// From when until when it had an index that some copies were told of, and has lost since.
    pub former_indexes: Vec<(Revision, Revision)>,
    /// When its last copy went; none: a node still has one.
    pub unneeded_at: Option<Timestamp>,
}

impl State {
    /// Whether removed segments stay on record until their deletion is confirmed.
    #[must_use]
    pub fn collects_garbage(&self) -> bool {
        self.flag(Setting::CollectGarbage)
    }

    /// What is known of a segment that the catalogue has no more.
    #[must_use]
    pub fn removed_segment(&self, key: SegmentKey) -> Option<&Arc<Removed>> {
        self.query().removed.get(&key)
    }

    /// Segments that count against `garbage_max`: those on record, and those that will be once no
    /// target has them.
    #[must_use]
    pub fn unconfirmed_segments(&self) -> usize {
        self.query().unconfirmed_segments()
    }

    /// Whether the file of this segment may be deleted.
    #[must_use]
    pub fn is_garbage(&self, key: SegmentKey) -> bool {
        self.removed_segment(key).and_then(|it| it.unneeded_at).is_some_and(|at| self.has_aged(at))
    }

    /// The segments whose files may be deleted, the oldest first, after a given one.
    pub fn garbage_segments(
        &self,
        after: Option<(Timestamp, SegmentKey)>,
    ) -> impl Iterator<Item = (Timestamp, SegmentKey)> {
        let from = after.map_or(Bound::Unbounded, Bound::Excluded);
        let unneeded = self.query().counts.unneeded.range((from, Bound::Unbounded));
        let is_held = self.garbage_awaits_consent();
        unneeded.copied().take_while(move |(at, _)| !is_held && self.has_aged(*at))
    }
}

impl Serving {
    pub(crate) fn unconfirmed_segments(&self) -> usize {
        self.removed.len().saturating_add(self.counts.retired.len())
    }
}

/// Refuses what would put more segments on the list than it may have. Forgetting the oldest instead
/// would leave their files in storage for ever.
pub(crate) fn check_room(state: &State, more: usize) -> Result<(), Rejection> {
    let max = state.number(Setting::GarbageMax);
    let needed = u64::try_from(state.unconfirmed_segments().saturating_add(more));
    if more == 0 || !state.collects_garbage() || needed.is_ok_and(|needed| needed <= max) {
        return Ok(());
    }
    Err(QueryRejection::GarbageFull { max }.into())
}

/// Whether the id of a segment that is still on record may be put again, with this metadata.
///
/// 1. Segment 7 is removed, and its file is listed.
/// 2. Somebody writes a new file for segment 7 in the same place, and puts the segment again.
/// 3. The cleaner deletes the file that it was told of.
pub(crate) fn check_reuse(
    state: &State,
    key: SegmentKey,
    old: &Removed,
    metadata: &[u8],
) -> Result<(), Rejection> {
    let SegmentKey { collection, segment } = key;
    let mut copies = state.query().leaving_copies_of(collection, Item::Segment(segment));
    let is_searched = copies.any(|(_, copy)| !copy.told);
    // One record cannot stand for two files.
    let is_another_file = old.segment.is_some() && old.metadata.0 != metadata;
    if is_searched || state.may_be_deleted(old) || (state.collects_garbage() && is_another_file) {
        return Err(used_again(key));
    }
    Ok(())
}

fn used_again(SegmentKey { collection, segment }: SegmentKey) -> Rejection {
    refuse(collection, format!("{segment} was removed; its id is not used again"))
}

/// Refuses a change that needs files which a cleaner may be deleting.
pub(crate) fn check_files(state: &State, change: &CatalogChange) -> Result<(), Rejection> {
    match change {
        CatalogChange::Segments { collection, grow, .. } if state.collects_garbage() => {
            let mut keys =
                grow.iter().map(|it| SegmentKey { collection: *collection, segment: it.segment });
            // Only a fresh orphan can still turn out to be a growing segment.
            let is_taken = |it: &Arc<Removed>| {
                it.segment.is_some() || it.unneeded_at.is_none() || state.may_be_deleted(it)
            };
            let taken = keys.find(|key| state.removed_segment(*key).is_some_and(is_taken));
            taken.map_or(Ok(()), |key| Err(used_again(key)))
        }
        CatalogChange::Metadata { collection, metadata } => {
            let listed = metadata.iter().find_map(|(segment, bytes)| {
                let (old, removed) = state.query().unneeded_with(bytes)?;
                state.may_be_deleted(removed).then_some((segment, old))
            });
            let Some((segment, old)) = listed else { return Ok(()) };
            let problem = format!(
                "{segment} has the metadata of {} of {}, whose files may have been deleted",
                old.segment, old.collection
            );
            Err(refuse(*collection, problem))
        }
        CatalogChange::Segments { .. }
        | CatalogChange::Database { .. }
        | CatalogChange::Collection(_)
        | CatalogChange::Partition { .. }
        | CatalogChange::DropPartition { .. }
        | CatalogChange::DropCollection { .. } => Ok(()),
    }
}

pub(crate) fn confirm(
    tx: &mut Tx<'_>,
    segments: &[SegmentKey],
    channels: &[(ChannelName, Timestamp)],
) -> Handled {
    let state = tx.state();
    limit_len("segments", segments.len(), limits::CATALOG_SEGMENTS_MAX)?;
    limit_len("channels", channels.len(), limits::WATCH_CHANNELS_MAX)?;
    let is_known = |key: &SegmentKey| {
        state.removed_segment(*key).is_some() || state.query().segments.contains_key(key)
    };
    let segments = Vec::from_iter(segments.iter().copied().filter(is_known));
    if let Some(key) = segments.iter().find(|key| !state.is_garbage(**key)) {
        let what = format!("{} of {}", key.segment, key.collection);
        return Err(QueryRejection::NotGarbage { what }.into());
    }
    channels.iter().try_for_each(|(channel, at)| trims::check_deleted(state, channel, *at))?;
    let is_open = |(channel, at): &&(ChannelName, Timestamp)| {
        let first = state.query().trims.get(channel).and_then(|it| it.marks.first());
        first.is_some_and(|mark| mark.unneeded_at <= *at)
            || (*at == Timestamp::default() && state.query().retired_channels.contains_key(channel))
    };
    let channels = Vec::from_iter(channels.iter().filter(is_open).cloned());
    if segments.is_empty() && channels.is_empty() {
        return ALREADY;
    }
    emit(tx, QueryEvent::GarbageConfirmed { segments, channels });
    Ok(Verdict::Done)
}

/// Puts on record those of the stored segments that nothing here knows.
pub(crate) fn report_stored(tx: &mut Tx<'_>, stored: &[(SegmentKey, Opaque)]) -> Handled {
    let state = tx.state();
    limit_len("segments", stored.len(), limits::STORED_SEGMENTS_MAX)?;
    if !state.collects_garbage() {
        let setting = Setting::CollectGarbage.name();
        return Err(parameter(setting, false, "only with true are orphans recorded"));
    }
    let longest = stored.iter().map(|(_, metadata)| metadata.0.len()).max().unwrap_or(0);
    limit_len("bytes of a segment's metadata", longest, limits::METADATA_BYTES_MAX)?;
    let is_unknown = |(key, metadata): &&(SegmentKey, Opaque)| {
        state.is_orphan(*key) && !state.query().is_shared(*key, metadata)
    };
    let orphans = Vec::from_iter(stored.iter().filter(is_unknown).cloned());
    if orphans.is_empty() {
        return ALREADY;
    }
    check_room(state, orphans.len())?;
    emit(tx, QueryEvent::OrphansFound { orphans });
    Ok(Verdict::Done)
}

impl State {
    /// Whether nothing here knows a segment with this id.
    #[must_use]
    pub fn is_orphan(&self, key: SegmentKey) -> bool {
        let query = self.query();
        !query.segments.contains_key(&key)
            && !query.growing.contains_key(&key)
            && !query.removed.contains_key(&key)
    }
}
