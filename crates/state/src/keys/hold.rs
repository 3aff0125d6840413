//! Keys that the coordinators hold: clients read them, and can neither change nor delete them. Only
//! the leader's own commands get here.

use super::command::KeyRange;
use super::record::Entry;
use super::reject::KeysRejection;
use super::transact::{delete, next_change, write};
use super::{KeysAnswer, quota, tables};
use crate::octets::Octets;
use crate::tx::{ALREADY, Handled, Tx, Verdict};

pub(super) fn hold(
    tx: &mut Tx<'_>,
    key: &Octets,
    value: &Octets,
    unless_prefix: &Octets,
) -> Handled {
    if key.is_empty() {
        return Err(KeysRejection::EmptyKey.into());
    }
    let keys = tx.state().keys();
    let other = |(found, _): &(&Octets, &_)| *found != key;
    if !unless_prefix.is_empty() && keys.with_prefix(unless_prefix).any(|found| other(&found)) {
        return Err(KeysRejection::PlaceTaken.into());
    }
    let same = |entry: &Entry| entry.is_held() && *entry.value == **value;
    if keys.get(key).is_some_and(|entry| same(entry)) {
        return ALREADY;
    }
    let at = next_change(keys);
    let put = |tx: &mut Tx<'_>| write(tx, &mut at.clone(), key, value.clone(), (None, true));
    quota::within(tx, tables::size(&[key, value]), put)?;
    Ok(Verdict::DoneKeys(KeysAnswer::Done(at.revision)))
}

pub(super) fn give_up(tx: &mut Tx<'_>, key: &Octets) -> Handled {
    let keys = tx.state().keys();
    let held = keys.of_range(&KeyRange::one(key)).any(|(_, entry)| entry.is_held());
    if !held {
        return ALREADY;
    }
    let mut at = next_change(keys);
    delete(tx, &mut at, alloc::vec![key.clone()]);
    Ok(Verdict::DoneKeys(KeysAnswer::Done(at.revision)))
}
