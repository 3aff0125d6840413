//! What must hold in the key space after every command. See `crate::invariants`.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::record::KeyRevision;
use crate::limits;
use crate::state::State;

type Check = fn(&State, &mut Vec<String>);

/// Those of the records.
pub(crate) const OF_KEYS: [(&str, Check); 4] = [
    ("key_numbers_are_in_order", key_numbers_are_in_order),
    ("leases_of_keys_exist", leases_of_keys_exist),
    ("the_last_change_is_what_there_is", the_last_change_is_what_there_is),
    ("bounds_of_keys_hold", bounds_of_keys_hold),
];

fn key_numbers_are_in_order(state: &State, out: &mut Vec<String>) {
    let keys = state.keys();
    let revision = keys.revision();
    for (key, entry) in keys.entries() {
        let (created, modified) = (entry.created, entry.modified);
        if created <= KeyRevision(0) || created > modified || modified > revision {
            out.push(format!("{key} was made at {created}, changed at {modified}, now {revision}"));
        }
        if entry.version < 1 || key.is_empty() {
            out.push(format!("{key} has version {}", entry.version));
        }
    }
    for (key, loss) in keys.lost(b"") {
        if keys.get(key).is_some() || loss.revision > state.revision() {
            out.push(format!("{key} was lost at {}, but exists or that is ahead", loss.revision));
        }
    }
    let kept = keys.kept_from();
    let mut last = None;
    for (at, _) in keys.changes().iter() {
        if last.replace(at) == Some(at) {
            out.push(format!("two changes are named {at}"));
        }
        if at.revision < kept || at.revision > revision || at.revision <= KeyRevision(0) {
            out.push(format!("a change at {}, kept from {kept}, now {revision}", at.revision));
        }
    }
    if kept > revision {
        out.push(format!("the history is kept from {kept}, now {revision}"));
    }
}

fn leases_of_keys_exist(state: &State, out: &mut Vec<String>) {
    let keys = state.keys();
    for (key, entry) in keys.entries() {
        if let Some(lease) = entry.lease()
            && (keys.lease(lease).is_none() || entry.is_held())
        {
            out.push(format!("{key} ends with {lease}, which is not there, or is held"));
        }
    }
    for (lease, found) in keys.leases() {
        let ttl = limits::LEASE_TTL_S_MIN..=limits::LEASE_TTL_S_MAX;
        if lease.0 == 0 || found.granted > state.revision() || !ttl.contains(&found.ttl_s) {
            out.push(format!("{lease} of {}, for {} s", found.granted, found.ttl_s));
        }
    }
}

fn the_last_change_is_what_there_is(state: &State, out: &mut Vec<String>) {
    let keys = state.keys();
    let mut entries = keys.entries().peekable();
    let mut changes = keys.history.by_key().map(|(_, change)| change).peekable();
    while let Some(change) = changes.next() {
        let key = &change.key;
        if let Some(next) = changes.peek().filter(|next| next.key == *key) {
            if next.before != change.after {
                out.push(format!("two changes of {key} do not meet"));
            }
            continue;
        }
        while entries.next_if(|(other, _)| *other < key).is_some() {}
        if entries.next_if(|(other, _)| *other == key).map(|it| it.1) != change.after.as_ref() {
            out.push(format!("{key} is not what its last change made it"));
        }
    }
}

fn bounds_of_keys_hold(state: &State, out: &mut Vec<String>) {
    let keys = state.keys();
    let (changes, bytes) = keys.history_size();
    let over = changes > limits::KEY_CHANGES_MAX || bytes > limits::KEY_HISTORY_BYTES_MAX;
    let has_older = keys.changes().count_since(keys.revision()) < changes;
    // The bound of a lean history is a setting, and a lower one counts from the next write on.
    if over && has_older && !keys.history.is_lean {
        out.push(format!("{changes} changes with {bytes} bytes are kept"));
    }
    if keys.lease_count() > limits::ALL_LEASES_MAX {
        out.push(format!("{} leases", keys.lease_count()));
    }
}
