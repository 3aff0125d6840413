//! Makes the living keys out of the records of a database, and checks what must hold between
//! those: above the compaction no revision or version is missing, and below it none is superseded.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::{Changes, Image, Record, strays};
use crate::error::Error;
use crate::recognise::Hash;
use crate::records::Place;
use crate::report::{Loss, NAMED_MAX, Names, Report};
use crate::store::{Change, Numbers, Store};

pub(crate) struct History {
    pub(crate) store: Store,
    pub(crate) report: Report,
    /// The last change, unless a compaction has removed it.
    pub(crate) last: Option<Change>,
    /// First and last revision of each stretch that is in doubt, ascending and apart.
    spans: Vec<(i64, i64)>,
    /// Keys with zeros that fill sectors: their revision, and the number of zeros.
    zeroed: Vec<(Bytes, i64, usize)>,
    /// The longest run of zeros that no disk has made.
    natural_zeros: usize,
}

impl History {
    /// Reads up to the revision `until`. `base` has the keys at an earlier revision, from the log;
    /// it must not be older than the compaction.
    pub(crate) fn read(image: &Image, base: Option<Store>, until: i64) -> Result<Self, Error> {
        let start = base.as_ref().map_or(0, |base| base.revision);
        let mut history = Self {
            store: base.unwrap_or_else(Store::empty),
            report: Report { losses: image.losses.clone(), ..Report::default() },
            last: None,
            spans: Vec::new(),
            zeroed: Vec::new(),
            natural_zeros: 0,
        };
        history.store.tables = image.tables.clone();
        let compacted = image.tables.compacted.unwrap_or(0);
        let mut changes = Changes::new(image);
        while changes.next_until(start)?.is_some() {}
        let mut last = Place { revision: start.max(1), within: u64::MAX };
        loop {
            let Some(record) = changes.next_until(i64::MAX)? else {
                if changes.is_in_gap {
                    history.doubt(last.revision, i64::MAX);
                }
                break;
            };
            let place = record.place;
            let is_next = place.follows(last) || place == Place::first_of(compacted + 1);
            let follows_base = start > 0 && place == Place::first_of(start + 1);
            if (record.follows_gap && !follows_base) || (place.revision > compacted && !is_next) {
                history.doubt(last.revision, place.revision);
            }
            if place.revision > until {
                break;
            }
            history.add(record, image);
            last = place;
        }
        if compacted > history.store.revision {
            (history.store.revision, history.last) = (compacted, None);
        }
        history.report_spans(image);
        Ok(history)
    }

    /// Fills the stretches in doubt from pages outside the tree, and from the keys of `earlier`.
    /// They stay in doubt: such pages may be incomplete, or hold keys that were deleted since.
    pub(crate) fn salvage(
        mut self,
        image: &Image,
        earlier: Option<Store>,
        until: i64,
    ) -> Result<Self, Error> {
        let Some(&(first, _)) = self.spans.first() else { return Ok(self) };
        let is_wanted = |revision| revision <= until && self.is_in_doubt(revision);
        let mut found = strays::records(image, is_wanted)?;
        for (number, (name, living)) in (1..).zip(earlier.into_iter().flat_map(|it| it.living)) {
            let place = Place { revision: living.numbers.modified, within: u64::MAX - number };
            let change = Change { name: name.into(), after: Some(living) };
            found.extend(is_wanted(place.revision).then(|| (place, Record::new(place, change))));
        }
        let mut changes = Changes::new(image);
        while changes.next_until(first - 1)?.is_some() {}
        while let Some(record) = changes.next_until(until)? {
            self.add_strays(&mut found, record.place);
            self.store.change(&record.change);
        }
        self.add_strays(&mut found, Place::first_of(i64::MAX));
        Ok(self)
    }

    /// The checks that wait until the log has had its say.
    pub(crate) fn conclude(mut self) -> (Store, Report) {
        let (mut names, mut revisions) = (Names::default(), Vec::new());
        for (name, revision, _) in self.zeroed.iter().filter(|it| it.2 > self.natural_zeros) {
            let living = self.store.living.get(&**name);
            if living.is_some_and(|it| it.numbers.modified == *revision && !it.is_confirmed) {
                names.add(name);
                revisions.push(*revision);
            }
        }
        if let Some(first) = revisions.first() {
            let cause = format!("a sector in the value of {names} seems to have been zeroed");
            self.report.lose(Loss::keys(&cause, *first, revisions.last().copied()));
        }
        self.store.check_references(&mut self.report);
        (self.store, self.report)
    }

    /// With a matching hash it is what etcd served, so mere oddities are no sign of damage.
    pub(crate) fn into_snapshot(self, hash: Hash) -> (Store, Report) {
        if hash == Hash::Matches && self.report.is_whole() {
            return (self.store, self.report);
        }
        let (mut store, report) = self.conclude();
        store.tables.access.drop_damaged();
        (store, report)
    }

    fn add(&mut self, Record { place, change, zeros, .. }: Record, image: &Image) {
        let (revision, before) = (place.revision, self.store.change(&change));
        self.store.revision = self.store.revision.max(revision);
        if change.name.is_empty() {
            self.last = None;
            return;
        }
        let after = change.after.as_ref().map(|it| it.numbers);
        if let Some(finished) = image.finished_compaction.filter(|it| revision < *it) {
            // The page is from before the compaction, and so may be keys that look alive.
            if before.is_some() || after.is_none() {
                self.doubt(1, finished);
            }
        } else if Some(revision) > image.tables.compacted {
            let follows = |it: Numbers| it == Numbers::after_put(before, revision, it.lease);
            let since = before.map(|it| it.modified).or(after.map(|it| it.created)).unwrap_or(1);
            let is_explained = self.spans.last().is_some_and(|(_, last)| *last >= since);
            if !after.map_or(before.is_some(), follows) && !is_explained {
                self.doubt(1, revision);
            }
        }
        match zeros.fill_sectors {
            true => self.zeroed.push((Bytes::copy_from_slice(&change.name), revision, zeros.bytes)),
            false => self.natural_zeros = self.natural_zeros.max(zeros.bytes),
        }
        self.last = Some(change);
    }

    fn add_strays(&mut self, found: &mut BTreeMap<Place, Record>, until: Place) {
        while let Some(entry) = found.first_entry().filter(|entry| *entry.key() <= until) {
            let Record { place, change, .. } = entry.remove();
            self.store.change(&change);
            if place.revision >= self.store.revision {
                (self.store.revision, self.last) = (place.revision, Some(change));
            }
        }
    }

    fn doubt(&mut self, mut first: i64, mut last: i64) {
        while let Some(before) = self.spans.pop_if(|before| before.1 >= first) {
            (first, last) = (first.min(before.0), last.max(before.1));
        }
        self.spans.push((first, last.max(first)));
    }

    fn is_in_doubt(&self, revision: i64) -> bool {
        let span = self.spans.get(self.spans.partition_point(|span| span.1 < revision));
        span.is_some_and(|span| span.0 <= revision)
    }

    fn report_spans(&mut self, image: &Image) {
        let cause = match image.has_keys() {
            true => "pages of the database are damaged or stale",
            false => "the database is missing, empty or has lost its root page",
        };
        for group in self.spans.chunks(self.spans.len().div_ceil(NAMED_MAX).max(1)) {
            let last = group.last().map(|span| span.1).filter(|last| *last < i64::MAX);
            self.report.lose(Loss::keys(cause, group[0].0, last));
        }
    }
}
