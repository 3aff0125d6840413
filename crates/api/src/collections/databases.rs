//! Databases of the catalogue: their properties, and how many collections each has.

use std::collections::BTreeMap;

use proto::v1;
use state::State;
use state::ids::Text;
use tonic::Status;

use crate::{pages, status};

/// Begins every token: the default database has no name, and no token is an empty one.
const TOKEN: char = '/';

/// The databases after this token, `rows` at most, and the token of the next page.
///
/// # Errors
/// INVALID_ARGUMENT.
pub fn page(
    state: &State,
    rows: usize,
    token: &str,
) -> Result<(Vec<v1::DatabaseSummary>, String), Status> {
    let after = match token.strip_prefix(TOKEN) {
        Some(name) => Some(name),
        None if token.is_empty() => None,
        None => {
            let allowed = "a token of an earlier answer is allowed";
            return Err(status::bad_field("page_token", token, allowed));
        }
    };
    let all = all(state).into_iter();
    let found = all.filter(|(name, _)| after.is_none_or(|after| name.as_str() > after));
    let found = found.map(|(name, counts)| summary(state, name, counts));
    let (page, more) = pages::page(rows, found);
    let last = page.last().and_then(|last| last.spec.as_ref()).filter(|_| more);
    let token = last.map_or_else(String::new, |last| format!("{TOKEN}{}", last.name));
    Ok((page, token))
}

#[derive(Debug, Default)]
struct Counts {
    collections: u32,
    loaded: u32,
    on_demand: bool,
}

fn all(state: &State) -> BTreeMap<&Text, Counts> {
    let mut found: BTreeMap<&Text, Counts> =
        state.databases().map(|(name, _)| (name, Counts::default())).collect();
    state.on_demand_databases().for_each(|name| found.entry(name).or_default().on_demand = true);
    for (id, collection) in state.collections_after(None) {
        let counts = found.entry(&collection.database).or_default();
        counts.collections += 1;
        counts.loaded += u32::from(state.load(*id).is_some());
    }
    found
}

fn summary(state: &State, name: &Text, counts: Counts) -> v1::DatabaseSummary {
    let Counts { collections, loaded, on_demand } = counts;
    let own = state.database(name);
    let groups = own.into_iter().flat_map(|own| &own.groups);
    let spec = v1::DatabaseSpec {
        name: name.to_string(),
        replica_number: own.map_or(0, |own| own.replica_number),
        resource_groups: groups.map(ToString::to_string).collect(),
    };
    v1::DatabaseSummary { spec: Some(spec), collections, loaded, on_demand }
}
