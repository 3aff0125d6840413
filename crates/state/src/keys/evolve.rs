//! The only writer of the key space: one arm for each event. Total: an event that names what is not
//! there changes nothing. The history is kept within its bounds here: that follows from each write.

use alloc::vec::Vec;

use super::events::KeysEvent;
use super::record::{ChangeId, Entry, KeyRevision, Lease, LeaseId};
use super::retention::Retention;
use super::tables::{Counter, Keys};
use crate::digest::Sum;

/// The key space while an event changes it.
pub(crate) struct Writer<'a> {
    pub(crate) keys: &'a mut Keys,
    pub(crate) sum: &'a mut Sum,
    pub(crate) retention: Retention,
}

impl Writer<'_> {
    pub(crate) fn evolve(&mut self, event: &KeysEvent) {
        match event {
            KeysEvent::KeyPut { at, key, value, lease, held, .. } => {
                let change = self.keys.put_entry(self.sum, key, |before| Entry {
                    value: value.clone(),
                    created: before.map_or(at.revision, |before| before.created),
                    modified: at.revision,
                    version: before.map_or(1, |before| before.version.saturating_add(1)),
                    lease: *lease,
                    held: *held,
                });
                self.keys.history.push(self.sum, *at, change);
                self.written(at.revision);
            }
            KeysEvent::KeysDeleted { at, keys, .. } => {
                let changes = self.keys.take_entries(self.sum, keys);
                for (order, change) in (at.order..=u32::MAX).zip(changes) {
                    self.keys.history.push(self.sum, ChangeId { order, ..*at }, change);
                }
                self.written(at.revision);
            }
            KeysEvent::HistoryCompacted { revision } => {
                self.keep_from(*revision);
                if self.keys.history.is_lean {
                    self.keys.history.forget_replaced(self.sum, *revision);
                }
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
            KeysEvent::AlarmChanged { alarm, is_raised: true } => {
                self.keys.put_counter(self.sum, Counter::Alarm(*alarm), 1);
            }
            KeysEvent::AlarmChanged { alarm, is_raised: false } => {
                self.keys.take_counter(self.sum, Counter::Alarm(*alarm));
            }
        }
    }

    /// Goes on so many revisions later, without a history; every lease has all its time again.
    pub(crate) fn skip(&mut self, revisions: i64) {
        let revision = KeyRevision(self.keys.revision().0.saturating_add(revisions));
        self.keys.put_revision(self.sum, Counter::Revision, revision);
        self.evolve(&KeysEvent::HistoryCompacted { revision });
        let leases: Vec<LeaseId> = self.keys.leases().map(|(lease, _)| *lease).collect();
        leases.into_iter().for_each(|lease| self.silent(lease, 0));
    }

    fn silent(&mut self, id: LeaseId, silent_ms: u64) {
        let Some(lease) = self.keys.lease(id).copied() else { return };
        self.keys.put_lease(self.sum, id, Lease { silent_ms, ..lease });
    }

    /// For the level from which on the history has each value once.
    pub(crate) fn make_history_lean(&mut self) {
        self.keys.history.make_lean(self.sum);
    }

    fn written(&mut self, revision: KeyRevision) {
        if revision != self.keys.revision() {
            self.keys.put_revision(self.sum, Counter::Revision, revision);
        }
        if let Some(first) = self.retention.after_write(self.keys, self.sum) {
            self.keep_from(first);
        }
    }

    fn keep_from(&mut self, revision: KeyRevision) {
        self.keys.history.forget_before(self.sum, revision);
        if revision > self.keys.compacted() {
            self.keys.put_revision(self.sum, Counter::Kept, revision);
        }
    }
}
