//! The records that this member keeps, in memory and in its files, in order. Some may be missing in
//! between: a file was damaged, or the member was behind. Used by lists, audits and watches.

use coordinator::Core;
use coordinator::history::{BATCH_RECORDS, Recorded};
use coordinator::view::View;
use proto::v1;
use state::epoch::Revision;

/// A walk through the kept records, up to the revision of a view.
pub struct Kept<'a> {
    core: &'a Core,
    until: Revision,
    is_past: bool,
    skips_routine: bool,
    position: Revision,
    missing: Vec<v1::Gap>,
}

impl<'a> Kept<'a> {
    /// Begins with the record of this revision, or the first one after it.
    #[must_use]
    pub fn from(core: &'a Core, view: &View, first: Revision) -> Self {
        let position = Revision(first.0.saturating_sub(1));
        Self {
            core,
            until: view.state.revision(),
            is_past: view.past.is_some(),
            skips_routine: false,
            position,
            missing: Vec::new(),
        }
    }

    /// The same for a reader that the daily work of etcd clients does not concern.
    #[must_use]
    pub const fn skipping_routine(mut self, skips_routine: bool) -> Self {
        self.skips_routine = skips_routine;
        self
    }

    /// The revision of its view.
    #[must_use]
    pub const fn until(&self) -> Revision {
        self.until
    }

    /// Goes on behind this revision.
    pub const fn skip(&mut self, last: Revision) {
        self.position = last;
    }

    /// The next records; none after the last.
    pub async fn next(&mut self) -> Option<Vec<Recorded>> {
        if self.skips_routine {
            self.position = self.core.files.end_of_routine(self.position);
        }
        while self.position < self.until {
            if let Some(mut records) = self.core.records_after(self.position, BATCH_RECORDS).await {
                records.retain(|it| !self.is_past || it.record.revision <= self.until);
                self.position = records.last()?.record.revision;
                return Some(records);
            }
            let next = self.core.next_kept(self.position).await;
            let next = next.filter(|next| *next <= self.until);
            let last = next.map_or(self.until, |next| Revision(next.0.saturating_sub(1)));
            if last > self.position {
                let first = self.position.0.saturating_add(1);
                self.missing.push(v1::Gap { first, last: last.0 });
            }
            self.position = self.position.max(last);
            next?;
        }
        None
    }

    /// How often something was missing so far.
    #[must_use]
    pub fn gaps(&self) -> usize {
        self.missing.len()
    }

    /// What was missing up to a revision.
    #[must_use]
    pub fn missing_before(mut self, revision: Revision) -> Vec<v1::Gap> {
        self.missing.retain(|gap| gap.first <= revision.0);
        self.missing
    }
}
