//! How much of a channel nobody reads any more. Positions are opaque, so the group remembers a few
//! of those that were published, each with the time since which nothing before it has been needed.

use alloc::format;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::ops::Bound;

use serde::{Deserialize, Serialize};

use crate::catalog::Opaque;
use crate::catalog::put::refuse;
use crate::epoch::Timestamp;
use crate::ids::{ChannelName, CollectionId, Shard};
use crate::items::{Item, ItemKey, Place, ShardKey};
use crate::level;
use crate::outcome::Rejection;
use crate::serving::event::ChannelLook;
use crate::serving::reject::QueryRejection;
use crate::serving::{Serving, Writer};
use crate::state::State;

/// About nine are needed. More come only from changes of the retention, and then wait.
const MARKS_MAX: usize = 32;

/// What may be deleted of one channel, now or later.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Trim {
    pub collection: CollectionId,
    /// Ascending by time.
    pub marks: Vec<Mark>,
    /// Since when there has been a later position, or a drop, that no mark covers.
    pub behind_since: Option<Timestamp>,
}

/// A part of a channel that is no longer needed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mark {
    pub unneeded_at: Timestamp,
    /// Where that part ends; none: it is the whole channel.
    pub position: Option<Opaque>,
}

impl State {
    /// The channels that have anything on record, after a given one, each with the largest part
    /// that may be deleted.
    pub fn garbage_channels(
        &self,
        after: Option<ChannelName>,
    ) -> impl Iterator<Item = (&ChannelName, CollectionId, Option<&Mark>)> {
        let from = after.map_or(Bound::Unbounded, Bound::Excluded);
        let is_held = self.garbage_awaits_consent();
        self.query().trims.range((from, Bound::Unbounded)).map(move |(channel, trim)| {
            let aged = trim.marks.iter().rfind(|mark| !is_held && self.has_aged(mark.unneeded_at));
            // Its name was free while the setting was off for a moment.
            let is_free = |mark: &&Mark| mark.position.is_some() || self.channel(channel).is_none();
            (channel, trim.collection, aged.filter(is_free))
        })
    }
}

/// Refuses the name of a dropped collection's channel until its deletion is confirmed. Before it is
/// listed it still has the old rows, and afterwards a cleaner may be deleting it.
pub(crate) fn check_channel(
    state: &State,
    query: &Serving,
    name: &ChannelName,
) -> Result<(), Rejection> {
    let is_dropped = state.collects_garbage() && !query.counts.channels.contains_key(name);
    let Some(trim) = query.trims.get(name).filter(|_| is_dropped) else { return Ok(()) };
    let problem = format!(
        "it was dropped, and its channel {name} is garbage; take another name for the channel, or \
         wait until its deletion is confirmed"
    );
    Err(refuse(trim.collection, problem))
}

/// Refuses the confirmation of a part of a channel that is still needed. Without the time of a
/// mark it is about a whole channel that is on no list, and only frees its name.
pub(super) fn check_deleted(
    state: &State,
    name: &ChannelName,
    mark: Timestamp,
) -> Result<(), Rejection> {
    let what = if mark != Timestamp::default() || state.level() < level::RETIRED {
        if state.has_aged(mark) {
            return Ok(());
        }
        format!("that part of channel {name}")
    } else if state.channel(name).is_some() || state.shard_named(name).is_some() {
        format!("channel {name}, which a writer or a collection still has,")
    } else if state.collects_garbage() && state.query().trims.contains_key(name) {
        format!("channel {name}, which is left to the cleaner,")
    } else {
        return Ok(());
    };
    Err(QueryRejection::NotGarbage { what }.into())
}

/// What nobody needs of this channel now.
pub(super) fn look(state: &State, name: &ChannelName) -> ChannelLook {
    let (channel, unneeded_at) = (name.clone(), state.now());
    let trim = state.query().trims.get(name);
    let marks = trim.map_or(&[][..], |trim| &trim.marks);
    // A leader that has not released its segments may not have let go of the channel either.
    let is_held = || trim.is_some_and(|it| state.leaving_of(it.collection).next().is_some());
    let found = match state.shard_named(name) {
        Some(shard) => first_needed(state, shard).map(|(it, is_last)| (Some(it.clone()), is_last)),
        None => (state.channel(name).is_none() && !is_held()).then_some((None, true)),
    };
    let Some((position, is_last)) = found.filter(|_| marks.len() < MARKS_MAX) else {
        return ChannelLook { channel, mark: None, is_behind: true };
    };
    let is_new = marks.last().is_none_or(|last| last.position != position);
    let mark = is_new.then_some(Mark { unneeded_at, position });
    ChannelLook { channel, mark, is_behind: !is_last }
}

/// The position from which shard leaders read, and whether it is the last that was published.
/// None: some node may still go by an older view.
fn first_needed(
    state: &State,
    (collection, shard): (CollectionId, Shard),
) -> Option<(&Opaque, bool)> {
    let published = state.query().published.get(&(collection, shard))?;
    let last = published.positions.last()?;
    if state.query().leaving_copies_of(collection, Item::Channel(shard)).next().is_some() {
        return None;
    }
    let Some(load) = state.load(collection) else { return Some((&last.1, true)) };
    let is_current =
        |&replica| match state.item(ItemKey::channel(replica, shard)).map(|it| it.place) {
            None => true,
            Some(Place::Serving { .. }) => {
                let view = state.shard_view(ShardKey { replica, shard });
                view.acked >= view.changed
            }
            Some(Place::Loading { .. } | Place::Moving { .. }) => false,
        };
    let channel = state.collection(collection)?.channels.get(shard.index())?;
    let searched = published.of(load.searched(channel)?)?;
    load.replicas.iter().all(is_current).then_some((&searched.1, searched.0 == last.0))
}

impl Writer<'_> {
    /// The channel has a new position, or its collection is dropped.
    pub(crate) fn channel_moved_on(&mut self, collection: CollectionId, channel: &ChannelName) {
        let old = self.query.trims.get(channel);
        if self.collects_garbage && old.is_none_or(|it| it.behind_since.is_none()) {
            let marks = old.map(|it| it.marks.clone()).unwrap_or_default();
            let trim = Trim { collection, marks, behind_since: Some(self.now) };
            self.query.put_trim(self.sum, channel, Arc::new(trim));
        }
    }

    pub(super) fn channel_looked_at(&mut self, look: &ChannelLook, horizon: Option<Timestamp>) {
        let now = self.now;
        self.change_trim(&look.channel, |trim| {
            // The newest of those that are listed covers the others.
            let aged = trim.marks.iter().rposition(|mark| Some(mark.unneeded_at) <= horizon);
            trim.marks.drain(..aged.unwrap_or(0));
            trim.marks.extend(look.mark.clone());
            trim.behind_since = look.is_behind.then_some(now);
        });
    }

    pub(super) fn change_trim(&mut self, channel: &ChannelName, change: impl FnOnce(&mut Trim)) {
        let Some(old) = self.query.trims.get(channel) else { return };
        let mut trim = Trim::clone(old);
        change(&mut trim);
        if trim.marks.is_empty() && trim.behind_since.is_none() {
            return self.query.take_trim(self.sum, channel);
        }
        self.query.put_trim(self.sum, channel, Arc::new(trim));
    }
}
