//! The only writer of the key space: one arm for each event. Total: an event that names what is not
//! there changes nothing. The history is kept within its bounds here: that follows from each write.

use alloc::sync::Arc;
use alloc::vec::Vec;

use super::events::KeysEvent;
use super::record::{Change, ChangeId, Entry, KeyRevision, Lease, LeaseId};
use super::tables::{Counter, Keys};
use crate::digest::Sum;
use crate::limits;
use crate::octets::Octets;

/// The key space while an event changes it.
pub(crate) struct Writer<'a> {
    pub(crate) keys: &'a mut Keys,
    pub(crate) sum: &'a mut Sum,
}

impl Writer<'_> {
    pub(crate) fn evolve(&mut self, event: &KeysEvent) {
        match event {
            KeysEvent::KeyPut { at, key, value, lease, held, .. } => {
                let before = self.keys.get(key).cloned();
                let entry = Entry {
                    value: value.clone(),
                    created: before.as_ref().map_or(at.revision, |before| before.created),
                    modified: at.revision,
                    version: before.as_ref().map_or(1, |before| before.version.saturating_add(1)),
                    lease: *lease,
                    held: *held,
                };
                let entry = Arc::new(entry);
                self.keys.put_entry(self.sum, key, Arc::clone(&entry));
                self.changed(*at, key, before, Some(entry));
            }
            KeysEvent::KeysDeleted { at, keys, .. } => {
                for (order, key) in (at.order..=u32::MAX).zip(keys) {
                    let before = self.keys.get(key).cloned();
                    self.keys.take_entry(self.sum, key);
                    self.changed(ChangeId { order, ..*at }, key, before, None);
                }
            }
            KeysEvent::HistoryCompacted { revision } => {
                while self.keys.oldest_write().is_some_and(|oldest| oldest < *revision) {
                    self.keys.take_oldest_write(self.sum);
                }
                self.kept_from(*revision);
            }
            KeysEvent::LeaseGranted { lease, ttl_s } => {
                let granted = Lease { granted: lease.granted, ttl_s: *ttl_s, silent_ms: 0 };
                self.keys.put_lease(self.sum, lease.lease, granted);
            }
            KeysEvent::LeaseEnded { lease, .. } => self.keys.take_lease(self.sum, lease.lease),
            KeysEvent::LeaseSilenceChanged { leases } => {
                leases.iter().for_each(|(lease, silent_ms)| self.silent(*lease, *silent_ms));
            }
            KeysEvent::LeaseSilenceReported { term, seq } => {
                self.keys.put_counter(self.sum, Counter::ReportTerm, term.0);
                self.keys.put_counter(self.sum, Counter::ReportSeq, *seq);
            }
        }
    }

    /// Goes on so many revisions later, without a history; every lease has all its time again.
    pub(crate) fn skip(&mut self, revisions: i64) {
        let revision = KeyRevision(self.keys.revision().0.saturating_add(revisions));
        self.count(Counter::Revision, revision);
        self.evolve(&KeysEvent::HistoryCompacted { revision });
        let leases: Vec<LeaseId> = self.keys.leases().map(|(lease, _)| *lease).collect();
        leases.into_iter().for_each(|lease| self.silent(lease, 0));
    }

    fn silent(&mut self, id: LeaseId, silent_ms: u64) {
        let Some(lease) = self.keys.lease(id).copied() else { return };
        self.keys.put_lease(self.sum, id, Lease { silent_ms, ..lease });
    }

    fn changed(
        &mut self,
        at: ChangeId,
        key: &Octets,
        before: Option<Arc<Entry>>,
        after: Option<Arc<Entry>>,
    ) {
        self.count(Counter::Revision, at.revision);
        self.keys.put_change(self.sum, at, Change { key: key.clone(), before, after });
        let over = |(changes, bytes): (usize, u64)| {
            changes > limits::KEY_CHANGES_MAX || bytes > limits::KEY_HISTORY_BYTES_MAX
        };
        // The last write stays, however large: whoever follows has to see it.
        while over(self.keys.history_size())
            && self.keys.oldest_write().is_some_and(|oldest| oldest < at.revision)
        {
            let Some(oldest) = self.keys.take_oldest_write(self.sum) else { return };
            self.kept_from(oldest.next());
        }
    }

    fn kept_from(&mut self, revision: KeyRevision) {
        if revision > self.keys.kept_from() {
            self.count(Counter::Kept, revision);
        }
    }

    fn count(&mut self, counter: Counter, revision: KeyRevision) {
        let count = u64::try_from(revision.0).unwrap_or_default();
        self.keys.put_counter(self.sum, counter, count);
    }
}
