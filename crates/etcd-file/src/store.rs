//! The living keys, the leases and the accounts of an etcd. Names are held in memory; values stay
//! in the files.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::Bound::{Excluded, Included, Unbounded};
use std::path::Path;

use bytes::Bytes;

use crate::accounts::{Access, Accounts};
use crate::database::{History, Image};
use crate::error::{Cause, Error, damaged};
use crate::ranges::bounds;
use crate::recognise::{self, Hash};
use crate::records::{CORRUPT, Key, NOSPACE};
use crate::report::{Loss, Names, Report};
use crate::source::Value;

/// For a lease whose record is lost: its holder has time to come back, and the session of a
/// Milvus that is gone still ends.
const LOST_LEASE_TTL_S: i64 = 600;

/// What an etcd would serve, without its history.
pub struct Store {
    pub(crate) living: BTreeMap<Box<[u8]>, Living>,
    attached: BTreeSet<(i64, Box<[u8]>)>,
    pub(crate) revision: i64,
    pub(crate) tables: Tables,
}

#[derive(Clone, PartialEq)]
pub(crate) struct Living {
    pub(crate) value: Value,
    pub(crate) numbers: Numbers,
    /// The audit has found the request that wrote it.
    pub(crate) is_confirmed: bool,
}

#[derive(Clone, Copy, Default, PartialEq)]
pub(crate) struct Numbers {
    pub(crate) created: i64,
    pub(crate) modified: i64,
    pub(crate) version: i64,
    pub(crate) lease: i64,
}

/// What became of a key; none if it was deleted.
#[derive(Clone, PartialEq)]
pub(crate) struct Change {
    pub(crate) name: Bytes,
    pub(crate) after: Option<Living>,
}

/// Everything but the keys.
#[derive(Clone, Default)]
pub(crate) struct Tables {
    pub(crate) leases: BTreeMap<i64, i64>,
    pub(crate) access: Access,
    /// Kind and member.
    pub(crate) alarms: BTreeSet<(i32, u64)>,
    /// etcd may not have enforced them: of two kinds, 3.4 and 3.5 heed only the last change.
    pub(crate) has_doubtful_alarms: bool,
    pub(crate) compacted: Option<i64>,
}

impl Store {
    /// Opens a file of `etcdctl snapshot save`; without `needs_hash` also the `db` of a member.
    /// A hash that is there must match either way.
    ///
    /// # Errors
    /// When it is something else, is not whole, or is used by an etcd.
    pub fn open_snapshot(path: &Path, needs_hash: bool) -> Result<Self, Error> {
        let (image, hash) = recognise::whole_snapshot(path, needs_hash)?;
        let (store, report) = History::read(&image, None, i64::MAX)?.into_snapshot(hash);
        report.losses.first().map_or(Ok(store), |loss| Err(damaged(&loss.text).at(path)))
    }

    /// Reads what is left of a snapshot, or of the `db` of a member.
    ///
    /// # Errors
    /// When it is something else, has no key left, or is used by an etcd.
    pub fn salvage_snapshot(path: &Path) -> Result<(Self, Report), Error> {
        let (bolt, hash) = recognise::snapshot(path)?;
        let (newest, others) = Image::all(&bolt)?;
        let mut history =
            History::read(&newest, None, i64::MAX)?.salvage(&newest, None, i64::MAX)?;
        newest.complete_accounts(&mut history.store.tables.access, &others, None);
        let (store, mut report) = history.into_snapshot(hash);
        match hash {
            Hash::Matches => {}
            Hash::Differs => report.lose_requests(recognise::WRONG_HASH, 1),
            Hash::Missing => report.lose_requests(
                "the file has no checksum, so it is cut short or is the `db` of a data directory",
                store.revision + 1,
            ),
        }
        if store.living.is_empty() && !report.is_whole() {
            let cause =
                recognise::what_else(path).unwrap_or(Cause::Unreadable("no key is left".into()));
            return Err(cause.at(path));
        }
        Ok((store, report))
    }

    #[must_use]
    pub fn revision(&self) -> i64 {
        self.revision
    }

    /// Id and granted seconds, by ascending id.
    #[must_use]
    pub fn leases(&self) -> Vec<(i64, i64)> {
        self.tables.leases.iter().map(|(id, ttl_s)| (*id, *ttl_s)).collect()
    }

    #[must_use]
    pub fn accounts(&self) -> Accounts {
        self.tables.access.accounts()
    }

    /// Whether `etcdctl auth enable` is in force.
    #[must_use]
    pub fn has_login(&self) -> bool {
        self.tables.access.enabled
    }

    /// Whether it has the alarm NOSPACE.
    #[must_use]
    pub fn is_full(&self) -> bool {
        self.tables.alarms.iter().any(|(kind, _)| *kind == NOSPACE)
    }

    /// Whether it has the alarm CORRUPT.
    #[must_use]
    pub fn is_frozen(&self) -> bool {
        self.tables.alarms.iter().any(|(kind, _)| *kind == CORRUPT)
    }

    #[must_use]
    pub fn key_count(&self) -> usize {
        self.living.len()
    }

    /// The living keys, ascending. Every lease that they name is among [`Self::leases`].
    pub fn keys(&self) -> impl Iterator<Item = Result<Key, Error>> {
        self.living.iter().map(|(name, living)| {
            let Numbers { created, modified, version, lease } = living.numbers;
            // etcd keeps a key forever if its lease is missing.
            let lease = if self.tables.leases.contains_key(&lease) { lease } else { 0 };
            let (key, value) = (name.clone().into(), living.value.load()?);
            Ok(Key { key, created, modified, version, value, lease })
        })
    }

    pub(crate) fn empty() -> Self {
        let mut tables = Tables::default();
        tables.access.revision = 1;
        Self { living: BTreeMap::new(), attached: BTreeSet::new(), revision: 1, tables }
    }

    /// The keys of a range as etcd's requests give it.
    pub(crate) fn range(&self, key: &[u8], end: &[u8]) -> impl Iterator<Item = (&[u8], &Living)> {
        self.living.range::<[u8], _>(bounds(key, end)).map(|(name, living)| (&**name, living))
    }

    pub(crate) fn attached_to(&self, lease: i64) -> impl DoubleEndedIterator<Item = &[u8]> {
        let start = |lease| (lease, Box::default());
        let end = lease.checked_add(1).map_or(Unbounded, |next| Excluded(start(next)));
        self.attached.range((Included(start(lease)), end)).map(|(_, name)| &**name)
    }

    /// Returns the numbers that the key had before.
    pub(crate) fn change(&mut self, Change { name, after }: &Change) -> Option<Numbers> {
        let name = &**name;
        let before = match after {
            Some(living) => self.living.insert(name.into(), living.clone()),
            None => self.living.remove(name),
        };
        let [old, new] = [&before, after].map(|it| it.as_ref().map_or(0, |it| it.numbers.lease));
        if old != new && old != 0 {
            self.attached.remove(&(old, name.into()));
        }
        if old != new && new != 0 {
            self.attached.insert((new, name.into()));
        }
        before.map(|it| it.numbers)
    }

    /// Checks what one bucket says about another.
    pub(crate) fn check_references(&mut self, report: &mut Report) {
        self.check_leases(report);
        if !self.tables.access.is_consistent() {
            self.tables.access.is_incomplete = true;
            report.lose(Loss::accounts("a user, a role or a password is missing or damaged"));
        }
    }

    /// Old releases of etcd have left keys without their lease. That is damage only beside other
    /// damage, or if the log shows that the lease was there.
    fn check_leases(&mut self, report: &mut Report) {
        let orphans = self.attached.iter().filter(|(id, _)| !self.tables.leases.contains_key(id));
        let orphans: Vec<_> =
            orphans.map(|(_, it)| (it.clone(), self.living[it].clone())).collect();
        let Some(first) = orphans.iter().map(|(_, it)| it.numbers.modified).min() else { return };
        let is_damage = !report.is_whole() || orphans.iter().any(|(_, it)| it.is_confirmed);
        let mut names = Names::default();
        for (name, Living { value, numbers, .. }) in orphans {
            names.add(&name);
            if is_damage {
                self.tables.leases.insert(numbers.lease, LOST_LEASE_TTL_S);
            } else {
                self.change(&Change::put(name.into(), value, Numbers { lease: 0, ..numbers }));
            }
        }
        let cause = format!("the lease of {names} is missing");
        if is_damage {
            report.lose(Loss::keys(&cause, first, None));
            report.lose(Loss::leases(format!(
                "missing leases that keys refer to are granted again, for {LOST_LEASE_TTL_S} s"
            )));
        } else {
            report.repairs.push(format!("{cause}: as in etcd, such a key never expires"));
        }
    }
}

impl fmt::Debug for Store {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{} keys at revision {}", self.key_count(), self.revision)
    }
}

impl Numbers {
    pub(crate) fn after_put(before: Option<Self>, modified: i64, lease: i64) -> Self {
        let (created, version) = before.map_or((modified, 0), |it| (it.created, it.version));
        Self { created, modified, version: version + 1, lease }
    }
}

impl Change {
    pub(crate) fn put(name: Bytes, value: Value, numbers: Numbers) -> Self {
        Self { name, after: Some(Living { value, numbers, is_confirmed: false }) }
    }

    pub(crate) fn delete(name: &[u8]) -> Self {
        Self { name: Bytes::copy_from_slice(name), after: None }
    }
}
