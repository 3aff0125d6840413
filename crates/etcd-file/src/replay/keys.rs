//! What a transaction does to the keys, once etcd has let it through.

use std::cmp::Ordering;

use crate::error::Error;
use crate::log::requests::{Compare, Put, Step, Txn};
use crate::source::Extent;
use crate::store::{Change, Living, Numbers, Store};

/// What a compare looks at, and what it asks.
const VERSION: i32 = 0;
const CREATED: i32 = 1;
const MODIFIED: i32 = 2;
const VALUE: i32 = 3;
const LEASE: i32 = 4;
const EQUAL: i32 = 0;
const GREATER: i32 = 1;
const LESS: i32 = 2;
const NOT_EQUAL: i32 = 3;

impl Store {
    /// The steps that it would take: none if etcd finds fault with one of them.
    pub(crate) fn plan<'a>(&self, txn: &'a Txn) -> Result<Vec<&'a Step>, Error> {
        let mut steps = Vec::new();
        self.choose(txn, &mut steps)?;
        Ok(if steps.iter().all(|step| self.allows(step)) { steps } else { Vec::new() })
    }

    /// The first change that these steps would make.
    pub(crate) fn preview(&self, steps: &[&Step], entry: &Extent) -> Option<Change> {
        steps.iter().find_map(|step| self.changes(step, entry).next())
    }

    /// Leaves the revision to the caller.
    pub(super) fn transact(&mut self, steps: &[&Step], entry: &Extent) -> Vec<Change> {
        let mut changes = Vec::new();
        for step in steps {
            let before = changes.len();
            changes.extend(self.changes(step, entry));
            changes[before..].iter().for_each(|change| _ = self.change(change));
        }
        changes
    }

    /// Leaves the revision to the caller.
    pub(crate) fn revoke(&mut self, lease: i64) -> Vec<Change> {
        self.tables.leases.remove(&lease);
        let changes: Vec<_> = self.attached_to(lease).map(Change::delete).collect();
        changes.iter().for_each(|change| _ = self.change(change));
        changes
    }

    pub(crate) fn after(&self, put: &Put, entry: &Extent, revision: i64) -> Change {
        let before = self.living.get(&*put.key);
        let lease = before.filter(|_| put.keeps_lease).map_or(put.lease, |it| it.numbers.lease);
        let kept = before.filter(|_| put.keeps_value).map(|it| it.value.clone());
        let numbers = Numbers::after_put(before.map(|it| it.numbers), revision, lease);
        Change::put(put.key.clone(), kept.unwrap_or_else(|| entry.value(&put.value)), numbers)
    }

    fn changes(&self, step: &Step, entry: &Extent) -> impl Iterator<Item = Change> {
        let put = step.put.as_ref().map(|put| self.after(put, entry, self.revision + 1));
        let deleted = step.delete.iter().flat_map(|delete| self.range(&delete.key, &delete.end));
        put.into_iter().chain(deleted.map(|(name, _)| Change::delete(name)))
    }

    /// Nested compares too see the keys as they were before the first step.
    fn choose<'a>(&self, txn: &'a Txn, steps: &mut Vec<&'a Step>) -> Result<(), Error> {
        let mut succeeds = true;
        for compare in &txn.compares {
            succeeds = succeeds && self.holds(compare)?;
        }
        for step in if succeeds { &txn.success } else { &txn.failure } {
            match &step.txn {
                Some(nested) => self.choose(nested, steps)?,
                None => steps.push(step),
            }
        }
        Ok(())
    }

    fn holds(&self, compare: &Compare) -> Result<bool, Error> {
        let mut keys = self.range(&compare.key, &compare.end).map(|(_, living)| living);
        let first = compare.holds_for(keys.next())?;
        keys.try_fold(first, |holds, key| Ok(holds && compare.holds_for(Some(key))?))
    }

    fn allows(&self, step: &Step) -> bool {
        let can_put = |put: &Put| {
            let needs_key = put.keeps_value || put.keeps_lease;
            !put.key.is_empty()
                && (put.lease == 0 || self.tables.leases.contains_key(&put.lease))
                && (!needs_key || self.living.contains_key(&*put.key))
        };
        let revision = step.get.as_ref().map_or(0, |get| get.revision);
        let readable = self.tables.compacted.unwrap_or(-1)..=self.revision;
        step.put.as_ref().is_none_or(can_put) && (revision == 0 || readable.contains(&revision))
    }
}

impl Compare {
    fn holds_for(&self, key: Option<&Living>) -> Result<bool, Error> {
        let numbers = key.map(|it| it.numbers).unwrap_or_default();
        let order = match (self.target, key) {
            (VERSION, _) => numbers.version.cmp(&self.version),
            (CREATED, _) => numbers.created.cmp(&self.created),
            (MODIFIED, _) => numbers.modified.cmp(&self.modified),
            (VALUE, Some(key)) => key.value.load()?.cmp(&self.value),
            (VALUE, None) => return Ok(false),
            (LEASE, _) => numbers.lease.cmp(&self.lease),
            _ => Ordering::Equal,
        };
        Ok(match self.result {
            EQUAL => order.is_eq(),
            GREATER => order.is_gt(),
            LESS => order.is_lt(),
            NOT_EQUAL => order.is_ne(),
            _ => true,
        })
    }
}
