//! Applies requests of etcd's log as etcd did: those that it refused are in the log too.
//! `cargo xtask etcd replay` holds this against the real one.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::path::Path;

use bytes::Bytes;
use prost::Message;

use super::messages::{Compare, Grant, OldRequest, Put, Request, SetAlarm, Step, Txn};
use crate::error::{Cause, Error};
use crate::records::Key;
use crate::store::Store;

const NOSPACE: i32 = 1;
const CORRUPT: i32 = 2;
const RAISE: i32 = 1;
const DISARM: i32 = 2;

/// With etcd's default election timeout.
const TTL_MIN_S: i64 = 2;
const TTL_MAX_S: i64 = 9_000_000_000;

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

pub(super) fn run(
    store: &mut Store,
    requests: &BTreeMap<u64, Bytes>,
    member: &Path,
) -> Result<(), Error> {
    let not_replayed = |index: &u64| Cause::NotReplayed(*index).at(member);
    // From then on the outcome depends on users and roles.
    let mut login_since = None;
    for (index, data) in requests {
        if OldRequest::decode(data.clone()).is_ok_and(|old| old.mark.is_some()) {
            continue;
        }
        let request = Request::decode(data.clone()).map_err(|_| not_replayed(index))?;
        if request.enable_login.is_some() || request.disable_login.is_some() {
            login_since = request.enable_login.map(|_| index);
        } else if let Some(SetAlarm { action, member, kind }) = request.alarm {
            let had_both = store.has_alarm(NOSPACE) && store.has_alarm(CORRUPT);
            match action {
                // etcd then forgets the other one until it is restarted.
                DISARM if had_both && requests.range(index..).any(|(_, data)| is_write(data)) => {
                    return Err(not_replayed(index));
                }
                DISARM => store.alarms.remove(&(kind, member)),
                RAISE => store.alarms.insert((kind, member)),
                _ => false,
            };
        } else if login_since.is_some() && is_write(data) {
            return Err(not_replayed(index));
        } else if !store.has_alarm(CORRUPT) {
            store.apply(request)?;
        }
    }
    if store.has_alarm(CORRUPT) {
        return Err(Cause::Frozen.at(member));
    }
    login_since.map_or(Ok(()), |index| Err(not_replayed(index)))
}

fn is_write(data: &Bytes) -> bool {
    let writes = |request| Request { alarm: None, ..request } != Request::default();
    Request::decode(data.clone()).is_ok_and(writes)
}

impl Store {
    fn has_alarm(&self, kind: i32) -> bool {
        self.alarms.range((kind, 0)..=(kind, u64::MAX)).next().is_some()
    }

    fn apply(&mut self, request: Request) -> Result<(), Error> {
        let Request { put, delete, txn, compact, grant, revoke, .. } = request;
        let is_full = self.has_alarm(NOSPACE);
        if let Some(compact) = compact.filter(|it| it.number <= self.revision) {
            self.compacted = self.compacted.max(compact.number);
        }
        if let Some(Grant { ttl_s, id }) = grant.filter(|it| it.id != 0 && it.ttl_s <= TTL_MAX_S)
            && !is_full
        {
            self.leases.entry(id).or_insert(ttl_s.max(TTL_MIN_S));
        }
        if let Some(lease) = revoke {
            self.leases.remove(&lease.number);
            self.revision += i64::from(self.remove_all(&self.attached_to(lease.number)));
        }
        let single = Step { put, delete, ..Step::default() };
        let txn = txn.unwrap_or_else(|| Txn { success: vec![single], ..Txn::default() });
        // etcd does not look for puts in nested transactions.
        let needs_space = txn.success.iter().chain(&txn.failure).any(|step| step.put.is_some());
        if is_full && needs_space { Ok(()) } else { self.transact(&txn) }
    }

    fn transact(&mut self, txn: &Txn) -> Result<(), Error> {
        let mut steps = Vec::new();
        self.choose(txn, &mut steps)?;
        if !steps.iter().all(|step| self.allows(step)) {
            return Ok(());
        }
        let mut has_changed = false;
        for step in steps {
            if let Some(put) = &step.put {
                self.put(self.after(put)?);
                has_changed = true;
            } else if let Some(delete) = &step.delete {
                has_changed |= self.remove_all(&self.names(&delete.key, &delete.end));
            }
        }
        self.revision += i64::from(has_changed);
        Ok(())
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
        let names = self.names(&compare.key, &compare.end);
        for name in &names {
            if !self.get(name)?.is_some_and(|key| compare.holds_for(&key)) {
                return Ok(false);
            }
        }
        Ok(!names.is_empty() || (compare.target != VALUE && compare.holds_for(&Key::default())))
    }

    fn allows(&self, step: &Step) -> bool {
        let can_put = |put: &Put| {
            let needs_key = put.keeps_value || put.keeps_lease;
            (put.lease == 0 || self.leases.contains_key(&put.lease))
                && !(needs_key && self.names(&put.key, &Bytes::new()).is_empty())
        };
        let revision = step.get.as_ref().map_or(0, |get| get.revision);
        step.put.as_ref().is_none_or(can_put)
            && (revision == 0 || (self.compacted..=self.revision).contains(&revision))
    }

    fn after(&self, put: &Put) -> Result<Key, Error> {
        let modified = self.revision + 1;
        let before = self.get(&put.key)?.unwrap_or(Key { created: modified, ..Key::default() });
        Ok(Key {
            key: put.key.clone(),
            created: before.created,
            modified,
            version: before.version + 1,
            value: if put.keeps_value { before.value } else { put.value.clone() },
            lease: if put.keeps_lease { before.lease } else { put.lease },
        })
    }

    /// Whether there was any.
    fn remove_all(&mut self, names: &[Bytes]) -> bool {
        names.iter().for_each(|name| self.remove(name));
        !names.is_empty()
    }
}

impl Compare {
    fn holds_for(&self, key: &Key) -> bool {
        let order = match self.target {
            VERSION => key.version.cmp(&self.version),
            CREATED => key.created.cmp(&self.created),
            MODIFIED => key.modified.cmp(&self.modified),
            VALUE => key.value.cmp(&self.value),
            LEASE => key.lease.cmp(&self.lease),
            _ => Ordering::Equal,
        };
        match self.result {
            EQUAL => order.is_eq(),
            GREATER => order.is_gt(),
            LESS => order.is_lt(),
            NOT_EQUAL => order.is_ne(),
            _ => true,
        }
    }
}
