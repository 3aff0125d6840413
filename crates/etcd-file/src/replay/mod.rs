//! Applies the entries of etcd's log as etcd did: requests that it refused are in the log too.
//! tests/etcd/test_replay.py holds this against the real one.

mod admin;
mod comparison;
mod keys;
mod rules;

use std::collections::{BTreeMap, BTreeSet};

pub(crate) use comparison::Comparison;
pub(crate) use rules::Ruling;

use crate::database::check_format;
use crate::error::Error;
use crate::log::requests::{Action, DISARM, Grant, Logged, RAISE, SetAlarm};
use crate::log::{Log, Slot};
use crate::records::{CORRUPT, NOSPACE, TTL_MAX_S};
use crate::report::{Loss, NAMED_MAX, Report};
use crate::source::Window;
use crate::store::{Change, Store};
use rules::Dispute;

/// etcd raises a shorter TTL to one and a half election timeouts: by default, and at most.
pub(crate) const TTL_MIN_S: i64 = 2;
pub(crate) const RAISED_TTL_MAX_S: i64 = 75;

pub(crate) struct Replay<'a> {
    pub(crate) store: Store,
    pub(crate) report: Report,
    pub(crate) comparison: Option<Comparison<'a>>,
    /// The last entry that the store has.
    pub(crate) index: u64,
    pub(crate) writes: u64,
    pub(crate) has_disputes: bool,
    /// The revision before the first write that is not marked as committed.
    pub(crate) committed_revision: Option<i64>,
    log: &'a Log,
    /// By term. An only member begins a new one at each start, and so with each new release.
    precedents: BTreeMap<(u32, Dispute), bool>,
    undecided: BTreeSet<Dispute>,
    holes: usize,
}

impl<'a> Replay<'a> {
    pub(crate) fn new(log: &'a Log, index: u64, (store, report): (Store, Report)) -> Self {
        Self {
            store,
            report,
            comparison: None,
            index,
            writes: 0,
            has_disputes: false,
            committed_revision: None,
            log,
            precedents: BTreeMap::new(),
            undecided: BTreeSet::new(),
            holes: 0,
        }
    }

    /// Also entries that are not marked as committed: the mark is not synced, and an only member
    /// commits all that it finds.
    pub(crate) fn run(&mut self, until: u64) -> Result<(), Error> {
        let mut window = Window::default();
        for slot in self.log.between(self.index, until) {
            let Some(request) = self.log.request(&mut window, slot)? else { continue };
            if slot.index > self.index + 1 {
                self.skip(slot.index - 1)?;
            } else if !slot.is_checked {
                self.lose(&format!("entry {} of the log cannot be checked", slot.index))?;
            }
            self.index = slot.index;
            self.check_caller(&request);
            if request.is_write() {
                self.writes += 1;
                if slot.index > self.log.committed {
                    self.committed_revision.get_or_insert(self.store.revision);
                }
            }
            let is_applied = match self.store.rule(&request) {
                Ruling::Disputed(dispute) => self.decide(dispute, slot, &request)?,
                ruling => ruling == Ruling::Allowed,
            };
            if is_applied {
                self.apply(slot, &request)?;
            }
        }
        if self.index < until { self.skip(until) } else { Ok(()) }
    }

    fn apply(&mut self, slot: &Slot, request: &Logged) -> Result<(), Error> {
        let (store, mut changes) = (&mut self.store, Vec::new());
        request.admin.as_ref().and_then(|admin| store.tables.access.apply(admin));
        match &request.action {
            Some(Action::Txn(txn)) => changes = store.transact(&store.plan(txn)?, &request.extent),
            Some(Action::Revoke(lease)) => changes = store.revoke(lease.number),
            Some(Action::Compact(at)) if (0..=store.revision).contains(&at.number) => {
                store.tables.compacted = store.tables.compacted.max(Some(at.number));
            }
            &Some(Action::Grant(Grant { ttl_s, id })) if id != 0 && ttl_s <= TTL_MAX_S => {
                let stored =
                    self.comparison.as_ref().and_then(|it| it.image.tables.leases.get(&id));
                let raised = stored.copied().filter(|it| (ttl_s..=RAISED_TTL_MAX_S).contains(it));
                store.tables.leases.entry(id).or_insert(raised.unwrap_or(ttl_s.max(TTL_MIN_S)));
            }
            Some(Action::Alarm(alarm)) => store.set_alarm(alarm),
            Some(Action::SetVersion(version)) => {
                let file = &self.log.files[usize::from(slot.file)];
                check_format(&version.name).map_err(|cause| cause.at(&file.path))?;
            }
            _ => {}
        }
        if !changes.is_empty() {
            store.revision += 1;
            if let Some(comparison) = &mut self.comparison {
                comparison.check(slot.index, store.revision, &changes)?;
            }
        }
        Ok(())
    }

    /// Whether to apply it: as the database shows for this entry, or for its like in that term.
    fn decide(&mut self, dispute: Dispute, slot: &Slot, request: &Logged) -> Result<bool, Error> {
        let (store, revision) = (&self.store, self.store.revision + 1);
        let first = match &request.action {
            Some(Action::Txn(txn)) => match store.preview(&store.plan(txn)?, &request.extent) {
                None => return Ok(false),
                first => first,
            },
            Some(Action::Revoke(lease)) => {
                store.attached_to(lease.number).next().map(Change::delete)
            }
            _ => None,
        };
        self.has_disputes = true;
        let mut known = self.precedents.get(&(slot.term, dispute)).copied();
        if let (Some(comparison), Some(first)) = (&mut self.comparison, first) {
            known = comparison.shows(slot.index, revision, &first)?.or(known);
        }
        if let Some(is_applied) = known.filter(|_| dispute.sets_precedent()) {
            self.precedents.insert((slot.term, dispute), is_applied);
        }
        if known.is_none() {
            let cause = format!(
                "the log has {}, which some releases of etcd apply and others refuse. A salvage {}",
                dispute.subject(),
                if dispute.is_applied_in_doubt() { "applies it" } else { "leaves it out" }
            );
            if request.admin.is_some() {
                self.report.lose(Loss::accounts(&cause));
            } else if !matches!(request.action, Some(Action::Txn(_))) {
                self.report.lose(Loss::leases(&cause));
            }
            if self.undecided.insert(dispute) {
                self.report.lose(Loss::keys(&cause, revision, None));
            }
        }
        Ok(known.unwrap_or(dispute.is_applied_in_doubt()))
    }

    /// A request tells what etcd knew about its accounts.
    fn check_caller(&mut self, request: &Logged) {
        let access = &mut self.store.tables.access;
        let is_ahead = request.caller.revision > access.revision.max(1);
        if access.is_incomplete {
            access.enabled |= is_ahead || matches!(request.action, Some(Action::LogIn(())));
        } else if is_ahead {
            access.is_incomplete = true;
            let cause = "the log refers to changes of users or roles that are missing";
            self.report.lose(Loss::accounts(cause));
            self.report.lose(Loss::keys(cause, self.store.revision + 1, None));
        }
        if request.is_write() && self.store.has_lost_rights_of(&request.caller) {
            let cause = "the permissions of a user are lost, so a salvage also applies requests \
                that etcd may have denied";
            self.report.lose(Loss::keys(cause, 1, None));
        }
    }

    fn skip(&mut self, last: u64) -> Result<(), Error> {
        let which = match self.index + 1 {
            first if first == last => format!("entry {first} of the log is"),
            first => format!("entries {first} to {last} of the log are"),
        };
        self.lose(&match self.log.between(last, u64::MAX).len() {
            0 => format!("{which} missing or damaged"),
            later => format!(
                "{which} missing or damaged. A salvage applies the {later} that follow; do not \
                 start etcd on these files, since it may discard them"
            ),
        })?;
        // Most entries make one revision and none makes more, so later compares may still hold.
        self.store.revision += (last - self.index).cast_signed();
        self.index = last;
        Ok(())
    }

    fn lose(&mut self, cause: &str) -> Result<(), Error> {
        let revision = self.store.revision;
        self.holes += 1;
        if self.holes <= NAMED_MAX {
            let cause = if self.holes < NAMED_MAX { cause } else { "the log has further holes" };
            self.report.lose_requests(cause, revision + 1);
        }
        self.store.tables.access.is_incomplete = true;
        self.comparison.as_mut().map_or(Ok(()), |comparison| comparison.end(revision))
    }
}

impl Store {
    pub(crate) fn set_alarm(&mut self, &SetAlarm { action, member, kind }: &SetAlarm) {
        self.tables.has_doubtful_alarms |= self.is_full() && self.is_frozen();
        match (action, kind) {
            (RAISE, NOSPACE | CORRUPT) => _ = self.tables.alarms.insert((kind, member)),
            (DISARM, _) => _ = self.tables.alarms.remove(&(kind, member)),
            _ => {}
        }
        self.tables.has_doubtful_alarms &= !self.tables.alarms.is_empty();
    }
}
