//! The audit of the keys. A certain put that the database confirms is an anchor: it ties an entry
//! to a revision. Between two anchors, every key must have been written by an entry between them.

use std::ops::RangeBounds;

use crate::log::requests::{Delete, Put, Step};
use crate::ranges::{Ranges, bounds};
use crate::report::{Loss, Names, Report};
use crate::source::Extent;
use crate::store::{Change, Living, Store};

#[derive(Default)]
pub(super) struct KeyAudit {
    /// A missing entry may have overwritten anything before it.
    pub(super) has_passed_hole: bool,
    index: u64,
    is_certain: bool,
    /// Entry and revision of the last anchor, at first those behind the end of the database.
    anchor: (u64, i64),
    /// Entries since then that have certainly made a revision.
    revisions: i64,
    /// The revisions between the anchors of each unbroken run of entries, latest first.
    runs: Vec<Option<(i64, i64)>>,
    /// Keys that later entries may have deleted, and those that they certainly have.
    may_be_deleted: Ranges,
    deleted: Ranges,
    repaired: Names,
    contradicted: Names,
    /// The revision of the first anchor before all contradictions.
    sound_until: Option<i64>,
}

impl KeyAudit {
    pub(super) fn new(applied: u64, revision: i64) -> Self {
        let end = revision + 1;
        Self { anchor: (applied + 1, end), runs: vec![Some((end, end))], ..Self::default() }
    }

    pub(super) fn pass_hole(&mut self) {
        self.has_passed_hole = true;
        self.runs.push(None);
    }

    pub(super) fn begin(&mut self, index: u64, is_certain: bool, steps: &[&Step]) {
        (self.index, self.is_certain) = (index, is_certain);
        self.revisions += i64::from(is_certain && steps.iter().any(|step| step.put.is_some()));
    }

    pub(super) fn put(&mut self, store: &mut Store, put: &Put, entry: &Extent, may_expire: bool) {
        let is_binding = self.is_certain && !self.has_passed_hole;
        match store.living.get_mut(&*put.key) {
            Some(living) if living.is_confirmed => {}
            Some(living) if fits(put, entry, living) => self.confirm(put, living),
            Some(living) if is_binding && self.is_this_entry(living, put, store.revision) => {
                living.value = entry.value(&put.value);
                self.repaired.add(&put.key);
                self.confirm(put, living);
            }
            None if may_expire => self.may_be_deleted.insert(&put.key, &[]),
            None if self.may_be_deleted.covers(&put.key, &[]) => {}
            _ if is_binding => {
                let mut change = store.after(put, entry, store.revision);
                change.after.iter_mut().for_each(|living| living.is_confirmed = true);
                store.change(&change);
                self.contradict(&put.key);
            }
            _ => {}
        }
    }

    pub(super) fn delete(&mut self, store: &mut Store, Delete { key, end, .. }: &Delete) {
        if self.has_passed_hole || self.deleted.covers(key, end) {
            return;
        }
        self.may_be_deleted.insert(key, end);
        if self.is_certain {
            // Only to visit the keys of a range once, however often it is deleted.
            if !end.is_empty() {
                self.deleted.insert(key, end);
            }
            let left = store.range(key, end).filter(|(_, living)| !living.is_confirmed);
            for change in left.map(|(name, _)| Change::delete(name)).collect::<Vec<_>>() {
                store.change(&change);
                self.contradict(&change.name);
            }
        }
    }

    pub(super) fn contradict(&mut self, name: &[u8]) {
        self.contradicted.add(name);
        self.sound_until = None;
    }

    pub(super) fn conclude(self, store: &Store, report: &mut Report) {
        if !self.repaired.is_empty() {
            let names = self.repaired;
            report.repairs.push(format!("the damaged value of {names} was taken from the log"));
        }
        if !self.contradicted.is_empty() {
            let cause = format!(
                "the database disagrees with the log about {}. A salvage follows the log wherever \
                 that is conclusive",
                self.contradicted
            );
            report.lose(Loss::keys(&cause, self.sound_until.unwrap_or(1), None));
        }
        let runs: Vec<_> = self.runs.into_iter().flatten().collect();
        let (mut names, mut first) = (Names::default(), i64::MAX);
        for (name, living) in store.living.iter().filter(|(_, living)| !living.is_confirmed) {
            let modified = living.numbers.modified;
            let run = runs.get(runs.partition_point(|run| run.0 > modified));
            if run.is_some_and(|run| (run.0..=run.1).contains(&modified)) {
                names.add(name);
                first = first.min(modified);
            }
        }
        if !names.is_empty() {
            let cause = format!("no entry of the log has written {names} as the database has it");
            report.lose(Loss::keys(&cause, first, None));
        }
    }

    fn confirm(&mut self, put: &Put, living: &mut Living) {
        living.is_confirmed = true;
        // A missing entry may have put the same value again.
        if !self.is_certain || (self.has_passed_hole && living.numbers.version > 1) {
            return;
        }
        let revision = living.numbers.modified;
        if !self.has_passed_hole && self.anchor.1 - revision < self.revisions {
            self.contradict(&put.key);
        }
        (self.anchor, self.revisions) = ((self.index, revision), 0);
        self.sound_until.get_or_insert(revision);
        if let Some(run) = self.runs.last_mut() {
            run.get_or_insert((revision, revision)).0 = revision;
        }
    }

    /// Whether the record must be that of this put, because each entry since has made a revision.
    fn is_this_entry(&self, living: &Living, put: &Put, last_revision: i64) -> bool {
        let (index, revision) = self.anchor;
        revision <= last_revision
            && living.numbers.lease == put.lease
            && (index - self.index).cast_signed() == self.revisions
            && revision - living.numbers.modified == self.revisions
    }
}

/// If the last change is unknown, it was a delete that a compaction has removed.
pub(super) fn may_have_made(step: &Step, entry: &Extent, last: Option<&Change>) -> bool {
    match last {
        Some(Change { name, after: Some(living) }) => {
            step.put.iter().any(|put| put.key == name && fits(put, entry, living))
        }
        Some(Change { name, after: None }) => {
            let covers =
                |it: &Delete| RangeBounds::<[u8]>::contains(&bounds(&it.key, &it.end), &**name);
            step.delete.iter().any(covers)
        }
        None => step.delete.is_some(),
    }
}

fn fits(put: &Put, entry: &Extent, living: &Living) -> bool {
    (put.keeps_lease || put.lease == living.numbers.lease)
        && (put.keeps_value || entry.value(&put.value) == living.value)
}
