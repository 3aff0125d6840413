//! Checks a database against a log that does not reach back to an empty store, and corrects it.
//! The log is read backwards from the last applied entry: the last write to anything must be what
//! the database has. A request whose outcome is not certain can confirm, but never contradict.

mod accounts;
mod alarms;
mod keys;

use std::collections::BTreeSet;

use crate::database::{History, Image};
use crate::error::Error;
use crate::log::Log;
use crate::log::requests::{Action, Grant, Logged, Step, Txn};
use crate::records::{CORRUPT, TTL_MAX_S};
use crate::replay::{RAISED_TTL_MAX_S, TTL_MIN_S};
use crate::report::{Loss, Report};
use crate::source::Window;
use crate::store::{Change, Store};
use accounts::AccountAudit;
use keys::KeyAudit;

/// etcd draws the id of a lease and then that of its request from one counter.
const DRAWN_ID_DISTANCE: u64 = 1000;

struct Audit<'a> {
    store: &'a mut Store,
    report: &'a mut Report,
    keys: KeyAudit,
    accounts: AccountAudit,
    /// Leases that a later entry has granted or revoked.
    changed: BTreeSet<i64>,
    /// Those of entries above the index, which the database of etcd 3.4 may hold already.
    ahead: BTreeSet<i64>,
    /// No entry so far can have made the last revision, so each met the keys as they are.
    is_at_end: bool,
    last: Option<&'a Change>,
}

/// `history` is of `image`, and has the entries up to `applied`.
pub(crate) fn run(
    history: &mut History,
    image: &Image,
    log: &Log,
    applied: u64,
) -> Result<(), Error> {
    let History { store, report, last, .. } = history;
    let alarmed = alarms::correct(store, image, log, applied)?;
    let mut audit = Audit {
        keys: KeyAudit::new(applied, store.revision),
        accounts: AccountAudit::default(),
        store,
        report,
        changed: BTreeSet::new(),
        ahead: BTreeSet::new(),
        is_at_end: true,
        last: last.as_ref(),
    };
    let mut window = Window::default();
    for slot in log.between(applied, if image.has_exact_index { applied } else { u64::MAX }) {
        if let Some(request) = log.request(&mut window, slot)? {
            audit.ahead.extend(request.lease());
            audit.accounts.pass(&request);
        }
    }
    let mut expected = applied;
    for slot in log.between(0, applied).iter().rev().filter(|slot| slot.is_checked) {
        let Some(request) = log.request(&mut window, slot)? else { continue };
        if std::mem::replace(&mut expected, slot.index - 1) != slot.index {
            audit.keys.pass_hole();
        }
        let mut met = alarmed.iter().filter(|(_, entries)| entries.contains(&slot.index));
        let is_alarmed = met.any(|(kind, _)| *kind == CORRUPT || request.may_need_space());
        audit.check(slot.index, &request, is_alarmed)?;
    }
    audit.accounts.conclude(&mut audit.store.tables.access, audit.report);
    audit.keys.conclude(audit.store, audit.report);
    Ok(())
}

impl Audit<'_> {
    fn check(&mut self, index: u64, request: &Logged, is_alarmed: bool) -> Result<(), Error> {
        let is_allowed = !is_alarmed && self.accounts.has_allowed(self.store, request);
        if !self.keys.has_passed_hole {
            self.accounts.check(self.store, request, self.report);
        }
        self.accounts.pass(request);
        if let Some(Action::Txn(txn)) = &request.action {
            return self.check_txn(index, request, txn, is_allowed);
        }
        let Some(id) = request.lease() else { return Ok(()) };
        let is_last_word = self.changed.insert(id) && !self.keys.has_passed_hole;
        let stored = self.store.tables.leases.get(&id).copied();
        if let Some(Action::Grant(Grant { ttl_s, .. })) = request.action {
            // An id of the client's choice may have been taken already, with another TTL.
            let drawn = (request.caller.request_id << 1 >> 1).wrapping_sub(id.cast_unsigned());
            let fits = |it| drawn > DRAWN_ID_DISTANCE || it == ttl_s || it <= RAISED_TTL_MAX_S;
            if is_last_word && !is_alarmed && ttl_s <= TTL_MAX_S && !stored.is_some_and(fits) {
                self.store.tables.leases.insert(id, ttl_s.max(TTL_MIN_S));
            }
        } else {
            self.is_at_end &= self.last.is_some_and(|last| last.after.is_some());
            if is_last_word && is_allowed {
                self.store.revoke(id).iter().for_each(|change| self.keys.contradict(&change.name));
            }
        }
        if self.store.tables.leases.get(&id) != stored.as_ref() && !self.ahead.contains(&id) {
            let text = "leases may be missing or outdated: the database disagrees with the log";
            self.report.lose(Loss::leases(text));
        }
        Ok(())
    }

    fn check_txn(
        &mut self,
        index: u64,
        request: &Logged,
        txn: &Txn,
        is_allowed: bool,
    ) -> Result<(), Error> {
        let (steps, entry) = (txn.all_steps(), &request.extent);
        let has_changed = |lease| self.changed.contains(&lease) || self.ahead.contains(&lease);
        let was_valid = |step: &&Step| {
            let lease = step.put.as_ref().map_or(0, |put| put.lease);
            step.get.as_ref().is_none_or(|get| get.revision == 0)
                && step.put.as_ref().is_none_or(|put| !put.key.is_empty())
                && (lease == 0
                    || (self.store.tables.leases.contains_key(&lease) && !has_changed(lease)))
        };
        let has_run = is_allowed && steps.iter().all(was_valid);
        self.is_at_end = self.is_at_end
            && !self.keys.has_passed_hole
            && !steps.iter().any(|step| keys::may_have_made(step, entry, self.last));
        if self.is_at_end
            && has_run
            && let Some(missing) = self.store.preview(&self.store.plan(txn)?, entry)
        {
            self.keys.contradict(&missing.name);
            self.is_at_end = false;
        }
        let is_plain = |step: &&Step| {
            step.txn.is_none() && step.put.iter().all(|put| !put.keeps_value && !put.keeps_lease)
        };
        let is_certain = has_run
            && txn.compares.is_empty()
            && txn.failure.is_empty()
            && steps.iter().all(is_plain);
        self.keys.begin(index, is_certain, &steps);
        for step in steps.iter().rev() {
            if let Some(put) = &step.put {
                self.keys.put(self.store, put, entry, has_changed(put.lease));
            } else if let Some(delete) = &step.delete {
                self.keys.delete(self.store, delete);
            }
        }
        Ok(())
    }
}
