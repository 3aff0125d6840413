//! What an event changes: the records of the state before and after it, compared table by table.
//! Called by scripts that say `changes`; the script `events` shows every event once.

use core::fmt::Debug;
use std::collections::BTreeMap;

use serde::de::DeserializeOwned;

use super::script::Shown;
use state::State;
use state::auth::Records as AuthRecords;
use state::codec;
use state::event::{Event, EventRecord};
use state::internals::Records;
use state::internals::{KeysRecords, Tables};
use state::keys::KeysEvent;
use state::overrides::event::BalanceEvent;
use state::serving::event::QueryEvent;

/// Applies the events of a record one by one to the state before it. For each: what it changed, if
/// no event of its kind has changed anything yet.
pub(super) fn of_each(
    mut state: State,
    record: &EventRecord,
    seen: &mut Shown,
) -> (State, Vec<Vec<String>>) {
    state::internals::advance(&mut state, record.at);
    state::internals::begin(&mut state, record.revision);
    let mut changes = Vec::new();
    for event in &record.events {
        let before = state.clone();
        state::internals::evolve(&mut state, event);
        let lines = if seen.contains(event.kind()) { Vec::new() } else { all(&before, &state) };
        if !lines.is_empty() {
            seen.insert(event.kind().to_string());
        }
        changes.push(lines);
    }
    (state, changes)
}

/// Names every table of a part, so that a new one does not compile until it is compared.
macro_rules! compare {
    ($out:ident, $part:ident, $before:expr, $after:expr; $($table:ident)*; $($other:ident)*) => {
        let $part { $($table: _,)* $($other: _,)* } = $before;
        $(table(&mut $out, stringify!($table), &$before.$table, &$after.$table);)*
    };
}

fn all(before: &State, after: &State) -> Vec<String> {
    let mut out = Vec::new();
    fields(
        &mut out,
        "group",
        &debug(state::internals::scalars(before)),
        &debug(state::internals::scalars(after)),
    );
    let (before, after) = (&before.to_tables(), &after.to_tables());
    compare!(out, Tables, before, after;
        nodes frozen channels drops requests choices cleaners marks users; query keys auth);
    compare!(out, AuthRecords, &before.auth, &after.auth; status accounts roles;);
    compare!(out, Records, &before.query, &after.query;
        databases collections segments growing groups memberships loads failed replicas items
        troubles leaving views capacities exhausted switches pins pauses plans usages counters
        metadata published staged reservations item_loads trends
        removed former_indexes trims suspects trials demand_marks decided hot retired_ids
        retired_channels suspect_channels layouts rewrites;);
    compare!(out, KeysRecords, &before.keys, &after.keys;
        entries changes leases counters notes staged lost; lean_changes earlier beside);
    out
}

fn debug(value: &impl Debug) -> String {
    format!("{value:?}")
}

fn table<K: Debug + Ord, V: Debug>(
    out: &mut Vec<String>,
    name: &str,
    before: &[(K, V)],
    after: &[(K, V)],
) {
    let mut records: BTreeMap<&K, (Option<String>, Option<String>)> = BTreeMap::new();
    for (key, record) in before {
        records.entry(key).or_default().0 = Some(debug(record));
    }
    for (key, record) in after {
        records.entry(key).or_default().1 = Some(debug(record));
    }
    for (key, record) in records {
        let place = format!("{name} {key:?}");
        match record {
            (Some(before), Some(after)) => fields(out, &place, &before, &after),
            (None, Some(after)) => out.push(format!("{place} is new: {after}")),
            (Some(_), None) => out.push(format!("{place} is gone")),
            (None, None) => {}
        }
    }
}

/// One line for each field that differs.
fn fields(out: &mut Vec<String>, place: &str, before: &str, after: &str) {
    if before == after {
        return;
    }
    let (before, after) = (split(before), split(after));
    if before.len() != after.len() {
        out.push(format!("{place}: {} -> {}", before.join(", "), after.join(", ")));
        return;
    }
    for (before, after) in before.iter().zip(&after).filter(|(before, after)| before != after) {
        let new = after.split_once(": ").map_or(*after, |(_, value)| value);
        out.push(format!("{place} {before} -> {new}"));
    }
}

/// The fields of a record as `Debug` writes it, without its name; or all of what is no record.
fn split(record: &str) -> Vec<&str> {
    let inner = record.split_once(" { ").and_then(|(name, rest)| {
        let is_name = name.chars().all(char::is_alphanumeric);
        rest.strip_suffix(" }").filter(|_| is_name)
    });
    let Some(inner) = inner else { return Vec::from([record]) };
    let (mut depth, mut quoted, mut start) = (0_u32, false, 0);
    let mut fields = Vec::new();
    for (at, letter) in inner.char_indices() {
        match letter {
            '"' => quoted = !quoted,
            '{' | '(' | '[' if !quoted => depth += 1,
            '}' | ')' | ']' if !quoted => depth -= 1,
            ',' if !quoted && depth == 0 => {
                fields.push(&inner[start..at]);
                start = at + 2;
            }
            _ => {}
        }
    }
    fields.push(&inner[start..]);
    fields
}

/// How many variants an event has, in the words of its decoder.
fn variants<E: DeserializeOwned>() -> usize {
    let refused = codec::take::<E>(&[250]).err().unwrap().to_string();
    let count = refused.rsplit_once("i < ").unwrap().1;
    count.chars().take_while(char::is_ascii_digit).collect::<String>().parse().unwrap()
}

/// Variants of all events; those that only hold events of a part do not count.
pub(super) fn event_count() -> usize {
    // What the events of users change is shown in access.rs.
    variants::<Event>() - 4
        + variants::<QueryEvent>()
        + variants::<BalanceEvent>()
        + variants::<KeysEvent>()
}
