//! The records of the bucket `key` in the order of their revisions, and where some are unreadable.

use std::collections::VecDeque;

use bytes::Bytes;
use prost::Message;

use super::{Image, strays};
use crate::bolt::Leaves;
use crate::error::Error;
use crate::records::{Key, Place, REVISION_MAX};
use crate::source::{Extent, SECTOR_BYTES, is_zero};
use crate::store::{Change, Numbers};
use crate::{narrow, wide};

#[derive(Clone)]
pub(crate) struct Record {
    pub(crate) place: Place,
    /// `etcdutl snapshot restore --bump-revision` leaves one without a name.
    pub(crate) change: Change,
    pub(super) follows_gap: bool,
    pub(super) zeros: Zeros,
}

/// Zeros in a value. If they begin and end with sectors, a disk has probably put them there.
#[derive(Clone, Copy, Default)]
pub(super) struct Zeros {
    pub(super) bytes: usize,
    pub(super) fill_sectors: bool,
}

pub(crate) struct Changes<'a> {
    leaves: Option<Leaves<'a>>,
    ready: VecDeque<Record>,
    /// Something is unreadable behind the last record that was read.
    pub(super) is_in_gap: bool,
    pub(crate) has_gaps: bool,
}

impl<'a> Changes<'a> {
    pub(crate) fn new(image: &'a Image) -> Self {
        let leaves = image.bolt.as_ref().map(|bolt| bolt.leaves(image.tree("key")));
        let is_lost = leaves.is_none();
        Self { leaves, ready: VecDeque::new(), is_in_gap: is_lost, has_gaps: is_lost }
    }

    /// If no tree is left, takes the records from wherever they lie.
    pub(crate) fn or_strays(image: &'a Image) -> Result<Self, Error> {
        let mut changes = Self::new(image);
        if !image.has_keys() {
            changes.ready.extend(strays::records(image, |_| true)?.into_values());
        }
        Ok(changes)
    }

    pub(crate) fn peek(&mut self) -> Result<Option<&Record>, Error> {
        while self.ready.is_empty()
            && let Some(leaves) = &mut self.leaves
            && let Some(leaf) = leaves.next()?
        {
            // One bad record puts the others of its page in doubt.
            let records: Option<Vec<_>> = leaf.items.iter().map(Record::parse).collect();
            let Some(mut records) = records.filter(|_| leaf.is_sound) else {
                (self.is_in_gap, self.has_gaps) = (true, true);
                continue;
            };
            if let Some(first) = records.first_mut() {
                first.follows_gap = std::mem::take(&mut self.is_in_gap);
            }
            self.ready = records.into();
        }
        Ok(self.ready.front())
    }

    /// The next one, unless it is of a later revision.
    pub(crate) fn next_until(&mut self, revision: i64) -> Result<Option<Record>, Error> {
        self.peek()?;
        Ok(self.ready.pop_front_if(|record| record.place.revision <= revision))
    }
}

impl Record {
    pub(super) fn new(place: Place, change: Change) -> Self {
        Self { place, change, follows_gap: false, zeros: Zeros::default() }
    }

    pub(super) fn parse((place, extent): &(Bytes, Extent)) -> Option<Self> {
        let (place, is_delete) = Place::parse(place)?;
        // A damaged tag would be skipped as an unknown field.
        let key = Key::decode(extent.bytes.clone()).ok();
        let key = key.filter(|key| key.encoded_len() == extent.bytes.len())?;
        let Key { key: name, created, modified, version, value, lease } = key;
        if is_delete || name.is_empty() {
            let is_sound = is_delete != name.is_empty() && (version, value.len()) == (0, 0);
            return is_sound.then(|| Self::new(place, Change { name, after: None }));
        }
        let is_sound = modified == place.revision
            && (1..=modified).contains(&created)
            && (1..REVISION_MAX).contains(&version);
        let numbers = Numbers { created, modified, version, lease };
        let change = Change::put(name, extent.value(&value), numbers);
        is_sound.then(|| Self { zeros: Zeros::find(extent), ..Self::new(place, change) })
    }
}

impl Zeros {
    /// The longest run that covers a sector or ends the record.
    fn find(extent: &Extent) -> Self {
        let (bytes, sector) = (&*extent.bytes, narrow(SECTOR_BYTES));
        let is_edge = |at: usize| (extent.offset + wide(at)).is_multiple_of(SECTOR_BYTES);
        let around = |at: usize| {
            let start = bytes[..at].iter().rposition(|it| *it != 0).map_or(0, |last| last + 1);
            let end = bytes[at..].iter().position(|it| *it != 0).map(|length| at + length);
            let fill_sectors = is_edge(start) && end.is_none_or(is_edge);
            let end = end.unwrap_or(bytes.len());
            (Self { bytes: end - start, fill_sectors: fill_sectors && start < end }, end)
        };
        let mut longest = around(bytes.len()).0;
        let mut at = narrow(extent.offset.next_multiple_of(SECTOR_BYTES) - extent.offset);
        while let Some(chunk) = bytes[..bytes.len() - 1].get(at..at + sector) {
            let (run, end) = if is_zero(chunk) { around(at) } else { (longest, at + 1) };
            longest = std::cmp::max_by_key(longest, run, |it| it.bytes);
            at += (end - at).next_multiple_of(sector);
        }
        longest
    }
}
