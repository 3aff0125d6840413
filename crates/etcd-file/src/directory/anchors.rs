//! Ties an entry of the log to a revision of the database, which neither of them notes: by a pair
//! of key and value that each has exactly once.

use std::collections::{BTreeMap, HashMap};

use super::Evidence;
use crate::database::Changes;
use crate::error::Error;
use crate::log::Slot;
use crate::log::requests::{Action, DISARM, Grant, RAISE};
use crate::records::TTL_MAX_S;
use crate::replay::TTL_MIN_S;
use crate::source::{Value, Window};

type Leases = BTreeMap<i64, i64>;

/// The earliest entry from which the database can be replayed, with its revision and leases.
/// Accounts and alarms have no history, so it lies behind their last change.
pub(super) fn earliest(evidence: &Evidence) -> Result<Option<(u64, i64, Leases)>, Error> {
    let Evidence { log, newest, .. } = evidence;
    let (mut window, mut start) = (Window::default(), evidence.applied());
    // Entry, lease, and whether it was granted; latest first.
    let mut changes = Vec::new();
    for slot in log.between(0, start).iter().rev() {
        let request = log.request(&mut window, slot)?;
        let Some(request) = request.filter(|_| slot.index == start && slot.is_checked) else {
            break;
        };
        match request.action {
            Some(Action::Alarm(set)) if matches!(set.action, RAISE | DISARM) => break,
            _ if request.admin.is_some() => break,
            Some(Action::Grant(Grant { id, ttl_s })) if ttl_s <= TTL_MAX_S => {
                changes.push((slot.index, id, true));
            }
            Some(Action::Revoke(lease)) => changes.push((slot.index, lease.number, false)),
            _ => {}
        }
        start -= 1;
    }
    let found = all(evidence, log.between(start, evidence.applied()))?;
    let above = found.into_iter().filter(|it| Some(it.1) > newest.tables.compacted);
    let Some((index, revision)) = above.min() else { return Ok(None) };
    let mut leases = newest.tables.leases.clone();
    // What happened to a lease before counts for more than what is presumed from what came later.
    let (later, before) = changes.split_at(changes.partition_point(|it| it.0 >= index));
    let presumed = later.iter().map(|(_, id, is_granted)| (*id, !is_granted));
    let known = before.iter().rev().map(|(_, id, is_granted)| (*id, *is_granted));
    let changed = BTreeMap::from_iter(presumed.clone());
    for (id, exists) in presumed.chain(known.filter(|(id, _)| changed.contains_key(id))) {
        let ttl_s = newest.tables.leases.get(&id).copied().unwrap_or(TTL_MIN_S);
        _ = if exists && id != 0 { leases.insert(id, ttl_s) } else { leases.remove(&id) };
    }
    Ok(Some((index - 1, revision - 1, leases)))
}

/// For a database that has lost its index: an entry that it holds, and the revision of that.
pub(super) fn latest(evidence: &Evidence) -> Result<Option<(u64, i64)>, Error> {
    Ok(all(evidence, &evidence.log.slots)?.into_iter().max())
}

fn all(evidence: &Evidence, slots: &[Slot]) -> Result<Vec<(u64, i64)>, Error> {
    let pair = |name: &[u8], value: &Value| (crc32c::crc32c(name), value.crc);
    // None: more than once.
    let (mut entries, mut revisions) = (HashMap::new(), HashMap::new());
    let mut window = Window::default();
    for slot in slots {
        let Some(request) = evidence.log.request(&mut window, slot)? else { continue };
        let Some(Action::Txn(txn)) = &request.action else { continue };
        for put in txn.all_steps().iter().flat_map(|step| &step.put) {
            let pair = pair(&put.key, &request.extent.value(&put.value));
            entries.entry(pair).and_modify(|it| *it = None).or_insert(Some(slot.index));
        }
    }
    let mut records = Changes::or_strays(&evidence.newest)?;
    while let Some(record) = records.next_until(i64::MAX)? {
        let pair = record.change.after.map(|living| pair(&record.change.name, &living.value));
        if let Some(pair) = pair.filter(|pair| entries.contains_key(pair)) {
            revisions
                .entry(pair)
                .and_modify(|it| *it = None)
                .or_insert(Some(record.place.revision));
        }
    }
    Ok(revisions.into_iter().filter_map(|(pair, revision)| entries[&pair].zip(revision)).collect())
}
