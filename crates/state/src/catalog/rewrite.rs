//! Handler of ChangeCatalog, the put of a caller that holds no claim. It keeps a rewrite from
//! doubling rows, and numbers the layouts of a collection, so that a search never mixes two.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;

use super::put::put_catalog;
use super::{CatalogChange, PRESENT, SegmentKey};
use crate::codec;
use crate::digest::hash128;
use crate::epoch::Revision;
use crate::ids::{ChannelName, CollectionId, SegmentId, Shard};
use crate::loads::Target;
use crate::loads::settle::emit;
use crate::outcome::Rejection;
use crate::serving::event::QueryEvent;
use crate::serving::reject::QueryRejection;
use crate::serving::{Serving, Writer};
use crate::state::State;
use crate::tx::{ALREADY, Handled, Tx, Verdict};

/// A collection remembers so many rewrites. An older one is still recognised as long as the
/// segments that it has added are there.
const REWRITES_KEPT: usize = 32;

/// Which shard has which rows. Shards whose targets have the same layout can be searched together,
/// whatever each of them has published since.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Layout {
    /// Revision of the last put that changed segments of several shards; 0: none has.
    pub version: Revision,
    /// How many shards the collection had then.
    pub shards: usize,
}

impl State {
    /// The layout that a target of this collection has.
    #[must_use]
    pub fn layout(&self, collection: CollectionId, target: &Target) -> Layout {
        let version = self.query().layout_of(collection, target).unwrap_or_default();
        let channels = self.collection(collection).into_iter().flat_map(|it| &it.channels);
        Layout { version, shards: channels.filter(|it| it.since <= version).count() }
    }

    /// Refuses changes that add segments in place of one that is gone:
    ///
    /// 1. A job reads segment 1, to split it.
    /// 2. The writer compacts segment 1 into segment 2.
    /// 3. The job puts 3 and removes 1. The rows would be in both 2 and 3.
    ///
    /// # Errors
    /// [`QueryRejection::SegmentGone`].
    pub fn check_rewrite(&self, changes: &[CatalogChange]) -> Result<(), Rejection> {
        match self.query().first_gone(changes) {
            Some(SegmentKey { collection, segment }) => {
                Err(QueryRejection::SegmentGone { collection, segment }.into())
            }
            None => Ok(()),
        }
    }
}

pub(crate) fn change_catalog(tx: &mut Tx<'_>, changes: &[CatalogChange]) -> Handled {
    let before = tx.state().query().clone();
    let is_rewrite = added(changes).next().is_some();
    let rewrite = removed(changes).next().filter(|_| is_rewrite);
    let rewrite = rewrite.map(|key| (key.collection, codec::with_encoded(&changes, hash128)));
    let is_repeat = rewrite.is_some_and(|(collection, hash)| {
        before.rewrites.get(&collection).is_some_and(|known| known.contains(&hash))
    });
    match tx.state().check_rewrite(changes) {
        // What its first attempt added may have been compacted since, and must not come back.
        Err(_) if is_repeat => return ALREADY,
        checked => checked?,
    }
    let verdict = put_catalog(tx, changes)?;
    if !matches!(verdict, Verdict::Done) {
        return Ok(verdict);
    }
    if let Some((collection, hash)) = rewrite.filter(|it| tx.state().collection(it.0).is_some()) {
        emit(tx, QueryEvent::SegmentsRewritten { collection, hash });
    }
    for (collection, shards) in changed_shards(&before, tx.state(), changes) {
        if shards.len() > 1 && tx.state().collection(collection).is_some() {
            emit(tx, QueryEvent::LayoutChanged { collection });
        }
    }
    Ok(verdict)
}

fn added(changes: &[CatalogChange]) -> impl Iterator<Item = (SegmentKey, &ChannelName)> {
    let lists = changes.iter().filter_map(|change| match change {
        CatalogChange::Segments { collection, put, grow, .. } => Some((*collection, put, grow)),
        _ => None,
    });
    lists.flat_map(|(collection, put, grow)| {
        let sealed = put.iter().map(|it| (it.segment, &it.channel));
        let all = sealed.chain(grow.iter().map(|it| (it.segment, &it.channel)));
        all.map(move |(segment, channel)| (SegmentKey { collection, segment }, channel))
    })
}

fn removed(changes: &[CatalogChange]) -> impl Iterator<Item = SegmentKey> {
    let lists = changes.iter().filter_map(|change| match change {
        CatalogChange::Segments { collection, remove, .. } => Some((*collection, remove)),
        _ => None,
    });
    lists.flat_map(|(collection, ids): (CollectionId, &Vec<SegmentId>)| {
        ids.iter().map(move |&segment| SegmentKey { collection, segment })
    })
}

/// The shards that have gained or lost a segment. Additions count too, since a row also moves by a
/// deletion in one shard and a new segment in another.
fn changed_shards(
    before: &Serving,
    after: &State,
    changes: &[CatalogChange],
) -> BTreeMap<CollectionId, BTreeSet<Shard>> {
    let new = added(changes).filter(|(key, _)| before.shard_having(key).is_none());
    let mut changed = Vec::from_iter(new.filter_map(|(_, channel)| after.shard_named(channel)));
    let gone =
        removed(changes).filter_map(|key| Some((key.collection, before.shard_having(&key)?)));
    changed.extend(gone);
    for change in changes {
        if let CatalogChange::DropPartition { collection, partition } = change {
            let keys = crate::items::counts::range_of(*collection);
            let sealed =
                before.segments.range(keys.clone()).map(|(_, it)| (it.partition, it.shard));
            let growing = before.growing.range(keys).map(|(_, it)| (it.partition, it.shard));
            let dropped = sealed.chain(growing).filter(|(of, _)| of == partition);
            changed.extend(dropped.map(|(_, shard)| (*collection, shard)));
        }
    }
    let mut shards = BTreeMap::<_, BTreeSet<_>>::new();
    for (collection, shard) in changed {
        shards.entry(collection).or_default().insert(shard);
    }
    shards
}

impl Serving {
    /// The shard of a sealed or growing segment that the catalogue has now.
    pub(super) fn shard_having(&self, key: &SegmentKey) -> Option<Shard> {
        let growing = self.growing.get(key).filter(|it| it.until == PRESENT).map(|it| it.shard);
        self.segments.get(key).filter(|it| it.is_present()).map(|it| it.shard).or(growing)
    }

    /// Changes that add nothing new cannot double a row, so they may remove what is gone.
    fn first_gone(&self, changes: &[CatalogChange]) -> Option<SegmentKey> {
        let keys = added(changes).map(|(key, _)| key);
        let new = BTreeSet::from_iter(keys.filter(|key| self.shard_having(key).is_none()));
        let is_gone = |key: &SegmentKey| self.shard_having(key).is_none() && !new.contains(key);
        let mut known =
            removed(changes).filter(|key| self.collections.contains_key(&key.collection));
        known.find(is_gone).filter(|_| !new.is_empty())
    }

    fn layout_of(&self, collection: CollectionId, target: &Target) -> Option<Revision> {
        self.layouts.get(&collection)?.iter().copied().rfind(|it| *it <= target.version)
    }
}

impl Writer<'_> {
    /// Keeps the new version, and those of the present targets. Later targets are not older.
    pub(crate) fn layout_changed(&mut self, collection: CollectionId) {
        let load = self.query.loads.get(&collection);
        let targets = load.into_iter().flat_map(|it| it.current.iter().chain(&it.next));
        let kept = targets.filter_map(|target| self.query.layout_of(collection, target));
        let mut versions = Vec::from_iter(kept.chain([self.revision]));
        versions.dedup();
        self.query.put_layouts(self.sum, &collection, versions);
    }

    pub(crate) fn rewrote(&mut self, collection: CollectionId, hash: [u8; 16]) {
        let known = self.query.rewrites.get(&collection).into_iter().flat_map(|it| it.iter());
        let newest = core::iter::once(hash).chain(known.copied()).take(REWRITES_KEPT);
        let hashes = Arc::new(Vec::from_iter(newest));
        self.query.put_rewrites(self.sum, &collection, hashes);
    }
}
