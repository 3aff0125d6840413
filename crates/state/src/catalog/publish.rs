//! What a writer does to the catalogue: it publishes the segments and the position of its channel
//! under its claim, and draws ids for new segments.

use alloc::format;
use alloc::sync::Arc;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::put::{self, refuse};
use super::{CatalogChange, GrowingSpec, Opaque, SegmentKey, SegmentSpec, retired};
use crate::command::OwnerClaim;
use crate::digest::hash128;
use crate::epoch::{ChannelTerm, Revision};
use crate::event::Event;
use crate::ids::{ChannelName, CollectionId, SegmentId, Shard, Text};
use crate::loads::Target;
use crate::loads::settle::{emit, prepare, settle};
use crate::outcome::{Rejection, limit_len};
use crate::serving::Writer;
use crate::serving::event::QueryEvent;
use crate::serving::reject::{QueryRejection, parameter};
use crate::serving::tables::IDS;
use crate::state::State;
use crate::tx::{ALREADY, Handled, Tx, Verdict};
use crate::{codec, level, limits};

/// Lower ids are left to those who number segments themselves.
const FIRST_ID: u64 = 1 << 32;
const IDS_MAX: u32 = 1_000_000;

type ShardOf = (CollectionId, Shard);

/// Changes of one channel's segments, with the position at which they end.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Publication {
    pub channel: ChannelName,
    pub claim: OwnerClaim,
    /// Counts the publications of the claim's term, from 1.
    pub sequence: u64,
    pub position: Opaque,
    pub put: Vec<SegmentSpec>,
    pub grow: Vec<GrowingSpec>,
    pub remove: Vec<SegmentId>,
    /// Of segments in `put`.
    pub metadata: Vec<(SegmentId, Opaque)>,
}

/// Tells a retry of a publication from any other.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct PublicationId {
    pub term: ChannelTerm,
    pub sequence: u64,
    /// Of all its fields.
    pub hash: [u8; 16],
}

/// What has been published of a shard.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Published {
    pub last: PublicationId,
    /// By version of the catalogue, ascending: the newest, and those of the targets of that time.
    pub positions: Vec<(Revision, Opaque)>,
}

impl Published {
    pub(crate) fn of(&self, target: &Target) -> Option<&(Revision, Opaque)> {
        self.positions.iter().rfind(|(version, _)| *version <= target.version)
    }
}

impl State {
    /// Where in its channel the sealed segments that a target has of this shard end.
    #[must_use]
    pub fn position(&self, shard: (CollectionId, Shard), target: &Target) -> Option<&[u8]> {
        Some(&self.query().published.get(&shard)?.of(target)?.1.0)
    }

    /// Where the sealed segments of a channel end now; none: it has never published any.
    pub(crate) fn published_position(&self, channel: &ChannelName) -> Option<&[u8]> {
        Some(&self.query().published.get(&self.shard_named(channel)?)?.positions.last()?.1.0)
    }

    /// Refuses a publication whose rows do not begin where the channel's segments end. Only the
    /// publication with this sequence can move that end, so the answer holds until it is applied.
    ///
    /// # Errors
    /// [`QueryRejection::WrongPosition`], or what apply says of its claim and its sequence.
    pub fn check_start(&self, publication: &Publication, start: &[u8]) -> Result<(), Rejection> {
        let channel = &publication.channel;
        let end = self.check_owner(channel, publication.claim)?.positions();
        if self.next_publication(publication)?.is_none() || start == end {
            return Ok(());
        }
        let shown = |position: &[u8]| Text::cut(&format!("{}", position.escape_ascii()));
        let channel = channel.clone();
        Err(QueryRejection::WrongPosition { channel, start: shown(start), end: shown(end) }.into())
    }

    /// The shard and id of a publication that is next in its sequence; none: it repeats the last.
    fn next_publication(
        &self,
        publication: &Publication,
    ) -> Result<Option<(ShardOf, PublicationId)>, Rejection> {
        let Publication { ref channel, claim, sequence, .. } = *publication;
        self.check_owner(channel, claim)?;
        let unknown =
            || parameter("channel", channel, "a channel of a collection in the catalogue");
        let shard = self.shard_named(channel).ok_or_else(unknown)?;
        let hash = codec::with_encoded(publication, hash128);
        let id = PublicationId { term: claim.term, sequence, hash };
        let last = self.query().published.get(&shard).map(|it| it.last);
        if last == Some(id) {
            return Ok(None);
        }
        let own = last.filter(|it| it.term == claim.term);
        let expected = own.map_or(1, |it| it.sequence.saturating_add(1));
        if sequence != expected {
            let channel = channel.clone();
            return Err(QueryRejection::OutOfSequence { channel, sequence, expected }.into());
        }
        Ok(Some((shard, id)))
    }

    /// The bytes that a sealed segment was added with; empty if there were none.
    #[must_use]
    pub fn segment_metadata(&self, collection: CollectionId, segment: SegmentId) -> &[u8] {
        self.query().metadata.get(&SegmentKey { collection, segment }).map_or(&[], |it| &it.0)
    }
}

/// The claim fences former owners, the sequence fences the owner's own late requests:
///
/// 1. A request that seals segment 1 is delayed, and its retry is accepted.
/// 2. The writer compacts segment 1 into segment 2.
/// 3. The first request arrives. It would bring segment 1 back, and its rows would count twice.
pub(crate) fn publish(tx: &mut Tx<'_>, publication: &Publication) -> Handled {
    let Publication { channel, claim, position, put, grow, remove, metadata, .. } =
        publication.clone();
    limit_len("bytes of the position", position.0.len(), limits::POSITIONS_BYTES_MAX)?;
    let state = tx.state();
    let term = claim.term;
    let Some(((collection, shard), id)) = state.next_publication(publication)? else {
        return ALREADY;
    };
    if position.0.is_empty() && state.published_position(&channel).is_some_and(|it| !it.is_empty())
    {
        return Err(parameter("position", "empty", "a compaction repeats the last position"));
    }
    check_own_segments(state, (collection, shard), publication)?;
    let mut changes = Vec::from([CatalogChange::Segments { collection, put, grow, remove }]);
    if !metadata.is_empty() {
        changes.push(CatalogChange::Metadata { collection, metadata });
    }
    if put::would_change(tx, &changes)? {
        emit(tx, QueryEvent::CatalogChanged { changes: Arc::new(changes) });
    }
    retired::retire_segments(tx, collection, &publication.remove);
    tx.emit(Event::MetaCommitted { channel, term, positions: position.0.clone() });
    emit(tx, QueryEvent::PositionPublished { collection, shard, id, position });
    prepare(tx, collection, false);
    settle(tx, collection);
    Ok(Verdict::Done)
}

/// The claim covers one channel only. And a compaction of segments that are gone would repeat rows.
fn check_own_segments(
    state: &State,
    (collection, shard): (CollectionId, Shard),
    Publication { channel, put, grow, remove, .. }: &Publication,
) -> Result<(), Rejection> {
    let shard_of = |segment| state.query().shard_having(&SegmentKey { collection, segment });
    let added = put.iter().map(|it| (it.segment, &it.channel));
    for (segment, named) in added.chain(grow.iter().map(|it| (it.segment, &it.channel))) {
        if named != channel || shard_of(segment).is_some_and(|other| other != shard) {
            return Err(refuse(collection, format!("{segment} is not of channel {channel}")));
        }
    }
    match remove.iter().find(|segment| shard_of(**segment) != Some(shard)) {
        Some(&segment) if shard_of(segment).is_none() && state.level() >= level::REWRITES => {
            Err(QueryRejection::SegmentGone { collection, segment }.into())
        }
        Some(gone) => Err(refuse(collection, format!("channel {channel} has no {gone} to remove"))),
        None => Ok(()),
    }
}

/// Ids have the generation in their upper bits, as revisions do: a restored group does not know how
/// many the lost one has handed out.
pub(crate) fn allocate_ids(tx: &mut Tx<'_>, count: u32) -> Handled {
    if !(1..=IDS_MAX).contains(&count) {
        return Err(parameter("count", count, &format!("1 to {IDS_MAX}")));
    }
    let generation = tx.revision().generation();
    let next = tx.state().query().counters.get(&IDS).copied().unwrap_or(FIRST_ID);
    let first = next.max(Revision::first(generation).0);
    if Revision(first.saturating_add(count.into())).generation() != generation {
        return Err(Rejection::Limit { what: "ids of a generation", value: first, max: first });
    }
    emit(tx, QueryEvent::IdsAllocated { first, count });
    Ok(Verdict::Done)
}

impl Writer<'_> {
    pub(crate) fn published(
        &mut self,
        shard: (CollectionId, Shard),
        last: PublicationId,
        position: &Opaque,
    ) {
        let (old, load) = (self.query.published.get(&shard), self.query.loads.get(&shard.0));
        let targets = load.into_iter().flat_map(|it| it.current.iter().chain(&it.next));
        let mut positions = Vec::from_iter(targets.filter_map(|it| old?.of(it)).cloned());
        positions.dedup();
        let revision = self.revision;
        positions.push((revision, position.clone()));
        self.query.put_published(self.sum, &shard, Arc::new(Published { last, positions }));
        self.change_collection(shard.0, |found| found.version = revision);
        let found = self.query.collections.get(&shard.0);
        if let Some(channel) = found.and_then(|it| it.channel_of(shard.1)).cloned() {
            self.channel_moved_on(shard.0, &channel);
        }
    }
}
