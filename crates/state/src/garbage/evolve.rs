//! What events change of the records of removed segments, and what is derived from those records.
//! Called by `evolve` alone.

use alloc::vec::Vec;

use super::{Removed, Trim};
use crate::catalog::{Opaque, SegmentKey};
use crate::epoch::Timestamp;
use crate::ids::ChannelName;
use crate::items::suspects::CollectionItem;
use crate::items::{CopyKey, Item};
use crate::legacy;
use crate::maps::Change;
use crate::serving::event::ChannelLook;
use crate::serving::tables::{GARBAGE_AGED_AT, GARBAGE_HORIZON};
use crate::serving::{Serving, Writer};

impl Writer<'_> {
    /// No target has the segment any more, and neither has the catalogue.
    pub(crate) fn forget_segment(&mut self, key: &SegmentKey) {
        let is_held = self.is_held(key);
        if legacy::records_removed_segments(self.level) && (is_held || self.collects_garbage) {
            let query = &*self.query;
            let segment = query.segments.get(key).and_then(|segment| {
                let channel = query.collections.get(&key.collection)?.channel_of(segment.shard)?;
                Some((*segment, channel.clone()))
            });
            let removed = Removed {
                segment,
                metadata: query.metadata.get(key).map(|it| Opaque::clone(it)).unwrap_or_default(),
                former_indexes: query.former_indexes.get(key).cloned().unwrap_or_default(),
                unneeded_at: (!is_held).then_some(self.now),
            };
            self.record(key, removed);
        }
        self.query.take_segment(self.sum, key);
        self.query.take_metadata(self.sum, key);
        self.query.take_former_indexes(self.sum, key);
        let item = CollectionItem { collection: key.collection, item: Item::Segment(key.segment) };
        self.query.take_suspect(self.sum, &item);
    }

    /// The node has released its copy, or is gone.
    pub(crate) fn forget_copy(&mut self, copy: &CopyKey) {
        let Some(collection) = self.query.leaving.get(copy).map(|it| it.collection) else { return };
        self.query.take_leaving(self.sum, copy);
        let Item::Segment(segment) = copy.key.item else { return };
        let key = SegmentKey { collection, segment };
        let Some(old) = self.query.removed.get(&key).filter(|_| !self.is_held(&key)) else {
            return;
        };
        if !self.collects_garbage {
            return self.query.take_removed(self.sum, &key);
        }
        let removed = Removed { unneeded_at: Some(self.now), ..Removed::clone(old) };
        self.record(&key, removed);
    }

    fn is_held(&self, key: &SegmentKey) -> bool {
        self.query.leaving_copies_of(key.collection, Item::Segment(key.segment)).next().is_some()
    }

    /// Lower levels forgot a segment before its copies were gone. Nothing is known of these but
    /// their ids; from now on every copy has a record.
    pub(crate) fn record_forgotten_segments(&mut self) {
        let forgotten = self.query.leaving.iter().filter_map(|(copy, leaving)| {
            let Item::Segment(segment) = copy.key.item else { return None };
            let key = SegmentKey { collection: leaving.collection, segment };
            (!self.query.segments.contains_key(&key)).then(|| (key, Opaque::default()))
        });
        self.orphans_found(&Vec::from_iter(forgotten));
    }

    pub(crate) fn orphans_found(&mut self, orphans: &[(SegmentKey, Opaque)]) {
        for (key, metadata) in orphans {
            let removed = Removed {
                segment: None,
                metadata: metadata.clone(),
                former_indexes: Vec::new(),
                unneeded_at: (!self.is_held(key)).then_some(self.now),
            };
            self.record(key, removed);
        }
    }

    pub(crate) fn garbage_aged(&mut self, horizon: Option<Timestamp>, channels: &[ChannelLook]) {
        self.query.put_counter(self.sum, &GARBAGE_AGED_AT, self.now.0);
        if let Some(horizon) = horizon {
            self.query.put_counter(self.sum, &GARBAGE_HORIZON, horizon.0);
        }
        channels.iter().for_each(|look| self.channel_looked_at(look, horizon));
    }

    pub(crate) fn deleted(
        &mut self,
        segments: &[SegmentKey],
        channels: &[(ChannelName, Timestamp)],
    ) {
        segments.iter().for_each(|key| self.query.take_removed(self.sum, key));
        for (channel, at) in channels {
            self.change_trim(channel, |trim| trim.marks.retain(|mark| *at < mark.unneeded_at));
            if *at == Timestamp::default() || !self.query.trims.contains_key(channel) {
                self.query.take_retired_channel(self.sum, channel);
            }
        }
    }

    pub(crate) fn garbage_forgotten(&mut self) {
        for (_, key) in &self.query.counts.unneeded.clone() {
            self.query.take_removed(self.sum, key);
        }
        for channel in self.query.trims.clone().keys() {
            self.query.take_trim(self.sum, channel);
        }
    }
}

impl Serving {
    pub(crate) fn count_removed(&mut self, key: &SegmentKey, removed: &Removed, change: Change) {
        self.count_removed_file(key, removed, change);
        if let Some(at) = removed.unneeded_at {
            change.in_set(&mut self.counts.unneeded, (at, *key));
        }
    }

    pub(crate) fn count_trim(&mut self, channel: &ChannelName, trim: &Trim, change: Change) {
        for mark in &trim.marks {
            change.in_set_of(&mut self.counts.marks, mark.unneeded_at, channel);
        }
        if let Some(at) = trim.behind_since {
            change.in_set(&mut self.counts.behind, (at, channel.clone()));
        }
    }
}
