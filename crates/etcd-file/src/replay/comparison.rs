//! Holds each replayed revision against the database's records of it. A few that differ among
//! those that agree are damage. If they never agree again, etcd did something else than we did.

use crate::database::{Changes, Image};
use crate::error::Error;
use crate::narrow;
use crate::store::Change;

pub(crate) struct Comparison<'a> {
    pub(super) image: &'a Image,
    records: Changes<'a>,
    /// Revisions that the database should have, but has wrong or not at all.
    pub(crate) corrected: u64,
    /// Revisions that have differed since the last one that agreed.
    pub(crate) differing_at_end: u64,
    /// Whether any has differed in more than a value.
    pub(crate) differs_in_numbers: bool,
    /// The database has changes that the replay has not made.
    pub(crate) has_more: bool,
}

impl<'a> Comparison<'a> {
    /// For the revisions above `after`.
    pub(crate) fn new(image: &'a Image, after: i64) -> Result<Self, Error> {
        let mut records = Changes::or_strays(image)?;
        while records.next_until(after)?.is_some() {}
        Ok(Self {
            image,
            records,
            corrected: 0,
            differing_at_end: 0,
            differs_in_numbers: false,
            has_more: false,
        })
    }

    pub(crate) fn has_gaps(&self) -> bool {
        self.records.has_gaps
    }

    pub(super) fn check(
        &mut self,
        index: u64,
        revision: i64,
        made: &[Change],
    ) -> Result<(), Error> {
        let (mut found, mut differs) = (0, false);
        while let Some(record) = self.records.next_until(revision)? {
            found += 1;
            let (ours, theirs) = (made.get(narrow(record.place.within)), &record.change);
            if ours != Some(theirs) {
                let numbers = |it: &Change| it.after.as_ref().map(|it| it.numbers);
                differs = true;
                self.differs_in_numbers |=
                    ours.is_none_or(|it| it.name != theirs.name || numbers(it) != numbers(theirs));
            }
        }
        self.corrected +=
            u64::from(differs || (found < made.len() && self.covers(index, revision)));
        if found > 0 {
            self.differing_at_end = if differs { self.differing_at_end + 1 } else { 0 };
        }
        Ok(())
    }

    /// Whether etcd applied the entry that would begin `revision` with `first`, if that shows.
    pub(super) fn shows(
        &mut self,
        index: u64,
        revision: i64,
        first: &Change,
    ) -> Result<Option<bool>, Error> {
        if Some(index) > self.image.applied {
            return Ok(None);
        }
        Ok(match self.records.peek()? {
            Some(next) if (next.place.revision, next.place.within) == (revision, 0) => {
                Some(next.change == *first)
            }
            Some(_) => None,
            None => (self.covers(index, revision) && !self.has_gaps()).then_some(false),
        })
    }

    /// The log has nothing more to say after this revision.
    pub(crate) fn end(&mut self, revision: i64) -> Result<(), Error> {
        while let Some(record) = self.records.next_until(i64::MAX)? {
            // Unlike a put, a delete has no second copy of its revision.
            self.has_more |= record.change.after.is_some() || record.place.revision == revision + 1;
        }
        self.has_more |= self.image.finished_compaction > Some(revision);
        Ok(())
    }

    fn covers(&self, index: u64, revision: i64) -> bool {
        Some(index) <= self.image.applied && Some(revision) > self.image.tables.compacted
    }
}
