//! The handler of transactions. What it will do is chosen and checked on the state as it is; then
//! it happens, step by step, and each step sees what the ones before have written.

use alloc::boxed::Box;
use alloc::sync::Arc;
use alloc::vec::Vec;

use super::answer::{Answer, KeysAnswer, Pair, TransactionAnswer};
use super::command::{KeyRange, KeysCommand, Operation, Put, PutLease, RangeQuery, Transaction};
use super::compare::Survey;
use super::events::KeysEvent;
use super::milvus::diary_writer;
use super::quota;
use super::record::{ChangeId, LeaseId};
use super::reject::KeysRejection;
use super::tables::{Keys, size};
use crate::command::Command;
use crate::event::Event;
use crate::legacy;
use crate::octets::Octets;
use crate::outcome::Facts;
use crate::state::State;
use crate::tx::{Handled, Tx, Verdict};

pub(super) fn transact(tx: &mut Tx<'_>, transaction: &Transaction) -> Handled {
    transaction.check_form(tx.state())?;
    let keys = tx.state().keys();
    let Plan { taken, reads, deletes, written, .. } = Plan::of(keys, transaction)?;
    if let Some(free) = deletes.first().and_then(|_| tx.state().free_for_deletes()) {
        quota::check_deletes(keys, &deletes, free)?;
    }
    for query in &reads {
        keys.check_range(query)?;
        if query.revision < keys.compacted().0.min(0)
            && legacy::negative_revisions_are_compacted(tx.state().level())
        {
            return Err(KeysRejection::Compacted { kept: keys.kept_from() }.into());
        }
    }
    // Its own writes may push the past out of the history, or delete what a put is to keep.
    let needs_past = transaction.operations().any(|operation| match operation {
        Operation::Range(query) => query.revision > 0,
        Operation::Put(put) => put.value.is_none() || put.lease == PutLease::Keep,
        Operation::Delete { .. } | Operation::Part(_) => false,
    });
    let past = needs_past.then(|| keys.clone());
    let (at, taken, past) = (next_change(keys), taken.as_slice(), past.as_ref());
    let run = |tx: &mut Tx<'_>| Run { tx, transaction, taken, past, at }.part(0);
    let answer = KeysAnswer::Transaction(quota::within(tx, written, run)?);
    super::milvus::loss::note(tx);
    if tx.is_empty() {
        return Ok(Verdict::NoChange(Facts::Keys(Arc::new(answer))));
    }
    Ok(Verdict::DoneKeys(answer))
}

impl State {
    /// For a leader, which knows how much memory is really free.
    ///
    /// # Errors
    /// When the deletes of this command would allocate more. If apply refuses it for another
    /// reason, that is left to apply: the error names a key.
    pub fn check_deletes(&self, command: &Command, free: u64) -> Result<(), KeysRejection> {
        let command = match command {
            Command::Keys(command) => command,
            Command::Checked(checked) if checked.authorize(self).is_ok() => &checked.command,
            _ => return Ok(()),
        };
        let KeysCommand::Transact(transaction) = command else { return Ok(()) };
        let plan = transaction.check_form(self).ok().map(|()| Plan::of(self.keys(), transaction));
        let Some(Ok(plan)) = plan else { return Ok(()) };
        quota::check_deletes(self.keys(), &plan.deletes, free)
    }
}

/// Names the first change of the next write.
pub(super) fn next_change(keys: &Keys) -> ChangeId {
    ChangeId { revision: keys.revision().next(), order: 0 }
}

/// What will happen: which branches are taken, and what they read. No compare sees what the
/// transaction itself writes.
struct Plan<'a> {
    keys: &'a Keys,
    survey: Survey<'a>,
    transaction: &'a Transaction,
    taken: Vec<bool>,
    reads: Vec<&'a RangeQuery>,
    /// Those of more than one key.
    deletes: Vec<&'a KeyRange>,
    written: u64,
}

impl<'a> Plan<'a> {
    fn of(keys: &'a Keys, transaction: &'a Transaction) -> Result<Self, KeysRejection> {
        let taken = alloc::vec![false; transaction.parts.len()];
        let survey = Survey::new(keys, transaction);
        let (reads, deletes) = (Vec::new(), Vec::new());
        let mut plan = Self { keys, survey, transaction, taken, reads, deletes, written: 0 };
        plan.add(0).map(|()| plan)
    }

    fn add(&mut self, place: usize) -> Result<(), KeysRejection> {
        if let Some((taken, part)) =
            self.taken.get_mut(place).zip(self.transaction.parts.get(place))
        {
            *taken = part.compares.iter().all(|compare| self.survey.holds(self.keys, compare));
        }
        let operations = branch(self.transaction, &self.taken, place);
        for operation in operations {
            match operation {
                Operation::Range(query) => self.reads.push(query),
                Operation::Put(put) => self.put(put)?,
                Operation::Delete { keys } => self.deletes.extend((!keys.is_one()).then_some(keys)),
                Operation::Part(inner) => self.add(usize::from(*inner))?,
            }
        }
        Ok(())
    }

    fn put(&mut self, put: &Put) -> Result<(), KeysRejection> {
        if self.keys.derived.held.contains(&put.key) {
            return Err(KeysRejection::Held);
        }
        if (put.value.is_none() || put.lease == PutLease::Keep) && self.keys.get(&put.key).is_none()
        {
            return Err(KeysRejection::KeyNotFound);
        }
        if let PutLease::With(lease) = put.lease
            && self.keys.lease(lease).is_none()
        {
            return Err(KeysRejection::LeaseNotFound { lease });
        }
        let value = put.value.as_deref().unwrap_or_default();
        self.written = self.written.saturating_add(size(&[&put.key, value]));
        Ok(())
    }
}

/// The operations of a part that will happen.
fn branch<'a>(transaction: &'a Transaction, taken: &[bool], place: usize) -> &'a [Operation] {
    match (transaction.parts.get(place), taken.get(place)) {
        (Some(part), Some(true)) => &part.success,
        (Some(part), _) => &part.failure,
        (None, _) => &[],
    }
}

/// A transaction while it happens.
struct Run<'a, 'b> {
    tx: &'a mut Tx<'b>,
    transaction: &'a Transaction,
    taken: &'a [bool],
    past: Option<&'a Keys>,
    at: ChangeId,
}

impl Run<'_, '_> {
    fn part(&mut self, place: usize) -> TransactionAnswer {
        let operations = branch(self.transaction, self.taken, place);
        let answers = operations.iter().map(|operation| self.operation(operation)).collect();
        let succeeded = self.taken.get(place).copied().unwrap_or_default();
        TransactionAnswer { succeeded, revision: self.tx.state().keys().revision(), answers }
    }

    fn operation(&mut self, operation: &Operation) -> Answer {
        match operation {
            Operation::Range(query) => {
                let past = self.past.filter(|_| query.revision > 0);
                let scan = past.unwrap_or(self.tx.state().keys()).scan_checked(query);
                // While a scan lives, the next write has to copy its path through the tree.
                if query.keys.is_one() {
                    Answer::Range(scan.collect())
                } else {
                    Answer::Scan(Box::new(scan))
                }
            }
            Operation::Put(put) => Answer::Put(self.put(put)),
            Operation::Delete { keys } => {
                let found = self.tx.state().keys().of_range(keys);
                let free = found.filter(|(_, entry)| !entry.is_held());
                let pairs: Arc<[Pair]> = free.map(Pair::from).collect();
                let gone: Vec<_> = pairs.iter().map(|pair| pair.key.clone()).collect();
                let noted = diary_writer::deleted(self.tx, &gone, None);
                delete(self.tx, &mut self.at, gone);
                noted.into_iter().for_each(|what| diary_writer::note(self.tx, what));
                Answer::Deleted(pairs)
            }
            Operation::Part(inner) => Answer::Part(self.part(usize::from(*inner))),
        }
    }

    fn put(&mut self, put: &Put) -> Option<Pair> {
        let past = self.past.filter(|_| legacy::puts_keep_deleted_values(self.tx.state().level()));
        let kept = || self.tx.state().keys().get(&put.key).or_else(|| past?.get(&put.key));
        let value =
            put.value.clone().or_else(|| Some(kept()?.value.to_octets())).unwrap_or_default();
        let lease = match put.lease {
            PutLease::None => None,
            PutLease::With(lease) => Some(lease),
            PutLease::Keep => kept().and_then(|entry| entry.lease()),
        };
        write(self.tx, &mut self.at, &put.key, value, (lease, false));
        let before = self.tx.key_changes.last().and_then(|(_, change)| change.before.clone());
        if before.is_none() {
            super::milvus::consent::note_created(self.tx, &put.key);
        }
        diary_writer::put(self.tx, &put.key, before.as_deref());
        before.map(|entry| Pair { key: put.key.clone(), entry })
    }
}

/// Lets a key have a value; `at` moves on.
pub(super) fn write(
    tx: &mut Tx<'_>,
    at: &mut ChangeId,
    key: &Octets,
    value: Octets,
    (lease, held): (Option<LeaseId>, bool),
) {
    let value_bytes = u64::try_from(value.len()).unwrap_or(u64::MAX);
    let key = key.clone();
    tx.emit(Event::Keys(KeysEvent::KeyPut { at: *at, key, value, value_bytes, lease, held }));
    tx.note_key_changes(1);
    at.order = at.order.saturating_add(1);
}

/// Lets keys go, if there are any; `at` moves on.
pub(super) fn delete(tx: &mut Tx<'_>, at: &mut ChangeId, keys: Vec<Octets>) {
    if keys.is_empty() {
        return;
    }
    let changes = keys.len();
    let count = u64::try_from(changes).unwrap_or(u64::MAX);
    tx.emit(Event::Keys(KeysEvent::KeysDeleted { at: *at, keys, count }));
    tx.note_key_changes(changes);
    at.order = at.order.saturating_add(u32::try_from(count).unwrap_or(u32::MAX));
}
