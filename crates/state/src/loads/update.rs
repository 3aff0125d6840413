//! Handlers of what changes the replicas of loads: update, transfer, and the group-wide
//! settings. What is served goes on being served until the others do.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::ids::{CollectionId, GroupName, Text};
use crate::limits;
use crate::loads::replica::Priority;
use crate::loads::request::apply_load;
use crate::loads::room::{Demand, check_room};
use crate::loads::settle::emit;
use crate::loads::wanted::{ReplicaSpec, Wanted, of_defaults, of_update, present, total};
use crate::loads::{Load, LoadUpdate};
use crate::outcome::{Rejection, limit_len};
use crate::serving::event::QueryEvent;
use crate::serving::reject::{QueryRejection, parameter};
use crate::state::State;
use crate::tx::{ALREADY, Handled, Tx, Verdict};

/// Another number of replicas or other groups. Replicas are moved, made, and retired in one
/// step.
pub(crate) fn update_load(tx: &mut Tx<'_>, update: &LoadUpdate) -> Handled {
    limit_len("collections", update.collections.len(), limits::UPDATE_LOADS_MAX)?;
    limit_len("resource groups", update.groups.len(), limits::REPLICAS_MAX)?;
    let spec = ReplicaSpec { number: update.replica_number, groups: update.groups.clone() };
    let (mut plans, mut demand) = (Vec::new(), Demand::new());
    let named: BTreeSet<&CollectionId> = update.collections.iter().collect();
    let loaded = |collection: &&CollectionId| tx.state().load(**collection).is_some();
    if let Some(first) = named.first()
        && !named.iter().any(loaded)
    {
        return Err(QueryRejection::CollectionNotLoaded { collection: **first }.into());
    }
    for collection in named {
        let Some(old) = tx.state().load(*collection).cloned() else { continue };
        let wanted = of_update(tx.state(), &old, &spec)?;
        if wanted != present(tx.state(), &old) {
            check_room(tx.state(), Some(&old), &old, &wanted, &mut demand)?;
            plans.push((old, wanted));
        }
    }
    // Somebody named them: group-wide settings leave them alone from now on.
    for (old, wanted) in plans {
        reload(tx, &old, &wanted, true)?;
    }
    if tx.is_empty() { ALREADY } else { Ok(Verdict::Done) }
}

pub(super) fn reload(
    tx: &mut Tx<'_>,
    old: &Load,
    wanted: &Wanted,
    user_specified: bool,
) -> Handled {
    let new = Load { replica_number: total(wanted), user_specified, ..old.clone() };
    apply_load(tx, Some(old), new, wanted, Priority::Low)
}

/// The group-wide number of replicas or groups changed, from what is `before`: every load follows
/// that was made without naming its own, if this changes what is said of its collection. One
/// that cannot follow stays as it is, and says so.
pub(crate) fn update_unspecified(tx: &mut Tx<'_>, before: &ReplicaSpec) {
    let follow = |load: &&Arc<Load>| !load.user_specified;
    let loads: Vec<Arc<Load>> = tx.state().loads().filter(follow).cloned().collect();
    for old in loads {
        match followed(tx.state(), &old, before) {
            // Judged above: what is wanted exists.
            Ok(Some(wanted)) => {
                let _ = reload(tx, &old, &wanted, false);
            }
            Ok(None) => {}
            Err(why) => {
                // Stored and hashed as it is written here, the words of the rejection included:
                // they are part of the encoding.
                let reason = Text::cut(&format!("it does not follow the settings: {why}"));
                emit(tx, QueryEvent::LoadFailed { collection: old.collection, reason });
            }
        }
    }
}

/// What a load changes to because of the settings; none: nothing.
fn followed(state: &State, old: &Load, before: &ReplicaSpec) -> Result<Option<Wanted>, Rejection> {
    let spec = ReplicaSpec::of(state, old.collection, ReplicaSpec::by_settings(state));
    if spec == ReplicaSpec::of(state, old.collection, before.clone()) {
        return Ok(None);
    }
    let wanted = of_defaults(state, old, spec)?;
    if wanted == present(state, old) {
        return Ok(None);
    }
    check_room(state, Some(old), old, &wanted, &mut Demand::new())?;
    Ok(Some(wanted))
}

pub(crate) fn transfer_replicas(
    tx: &mut Tx<'_>,
    collection: CollectionId,
    (from, to): (&GroupName, &GroupName),
    count: u32,
) -> Handled {
    let state = tx.state();
    for group in [from, to] {
        if state.group(group).is_none() {
            return Err(QueryRejection::GroupNotFound { group: group.clone() }.into());
        }
    }
    if from == to {
        return Err(parameter("to", to, "another group than from"));
    }
    if count == 0 {
        return Err(parameter("count", count, "at least 1"));
    }
    state.collection(collection).ok_or(QueryRejection::CollectionNotFound { collection })?;
    let old = state.load(collection).cloned();
    let old = old.ok_or(QueryRejection::CollectionNotLoaded { collection })?;
    let mut wanted = present(state, &old);
    let present = wanted.get(from).copied().unwrap_or_default();
    if count > present {
        let allowed = format!("1 to {present}, as many as are in {from}");
        return Err(parameter("count", count, &allowed));
    }
    wanted.insert(from.clone(), present.saturating_sub(count));
    let target = wanted.entry(to.clone()).or_default();
    *target = target.saturating_add(count);
    wanted.retain(|_, count| *count > 0);
    check_room(state, Some(&old), &old, &wanted, &mut Demand::new())?;
    let new = Load { user_specified: true, ..Load::clone(&old) };
    apply_load(tx, Some(&old), new, &wanted, Priority::Low)
}
