//! Divides the nodes of a resource group among the replicas of a collection so that the loss of
//! any zone leaves one of them whole: no zone is shared, or else no replica spans two.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec;
use alloc::vec::Vec;
use core::cmp::Reverse;

use state::State;
use state::ids::{NodeId, ReplicaId};
use state::settings::Setting;

use super::members::{Members, Pool};

/// Replicas that share zones are parted only with this much of the memory that they need, so that
/// a collection near the limit is not parted and joined by turns.
const ROOM_TO_PART_PERCENT: u64 = 125;

/// Replicas with the zones that are theirs; one of the two lists has a single entry.
struct Cell<'a> {
    replicas: Vec<&'a Members<'a>>,
    zones: Vec<&'a [NodeId]>,
}

impl Cell<'_> {
    fn nodes(&self) -> usize {
        self.zones.iter().map(|zone| zone.len()).sum()
    }
}

/// Pools for replicas of `bytes` each; none: the nodes are dealt evenly, whatever their zones.
pub(super) fn divide(
    state: &State,
    replicas: &[&Members<'_>],
    nodes: &[NodeId],
    bytes: u64,
) -> Option<Vec<Pool>> {
    if state.setting(Setting::ZoneLabel).is_empty() {
        return None;
    }
    by_zone(state, replicas, nodes, bytes).or_else(|| keep_one_whole(state, replicas, nodes, bytes))
}

fn usable(state: &State, nodes: &[NodeId]) -> u64 {
    nodes.iter().map(|it| state.usable_bytes(*it).unwrap_or(u64::MAX)).fold(0, u64::saturating_add)
}

/// After the loss of a zone, even shares may be too small for any replica. Then one that fits
/// into its nodes keeps them.
fn keep_one_whole(
    state: &State,
    replicas: &[&Members<'_>],
    nodes: &[NodeId],
    bytes: u64,
) -> Option<Vec<Pool>> {
    let number = |count: usize| u64::try_from(count).ok().filter(|count| *count > 0);
    let (all, count) = (usable(state, nodes), number(nodes.len())?);
    if (all / count).saturating_mul(count.div_ceil(number(replicas.len())?)) >= bytes {
        return None;
    }
    let whole = replicas.iter().max_by_key(|it| (usable(state, it.rw), it.replica))?;
    let (own, rest): (Vec<_>, Vec<_>) = nodes.iter().partition(|it| whole.rw.contains(it));
    if usable(state, &own) < bytes {
        return None;
    }
    let others = replicas.iter().map(|it| it.replica).filter(|id| *id != whole.replica).collect();
    Some(vec![
        Pool { replicas: vec![whole.replica], nodes: own },
        Pool { replicas: others, nodes: rest },
    ])
}

/// None: there is one zone only, or some replica would not fit into its own.
fn by_zone(
    state: &State,
    replicas: &[&Members<'_>],
    nodes: &[NodeId],
    bytes: u64,
) -> Option<Vec<Pool>> {
    let mut zones: BTreeMap<&str, Vec<NodeId>> = BTreeMap::new();
    nodes.iter().for_each(|node| zones.entry(state.zone_of(*node)).or_default().push(*node));
    let unlabelled = zones.remove("");
    if zones.len() < 2 {
        return None;
    }
    let mut zones = Vec::from_iter(zones.values().map(Vec::as_slice));
    let mut rest = replicas.to_vec();
    let mut cells = pair(&mut rest, &mut zones);
    if rest.is_empty() {
        zones.extend(unlabelled.as_deref());
        add_zones(&mut cells, zones);
    } else {
        cells.extend(pair(&mut rest, &mut Vec::from_iter(unlabelled.as_deref())));
        add_replicas(&mut cells, rest)?;
    }
    let is_parted = cells.iter().all(|cell| {
        let own = |it: &Members<'_>| cell.zones.iter().map(|zone| overlap(it, zone)).sum::<usize>();
        cell.replicas.iter().all(|it| own(it) == overlap(it, nodes))
    });
    let percent = if is_parted { 100 } else { ROOM_TO_PART_PERCENT };
    let pool = |cell: &Cell<'_>| {
        let mut nodes = cell.zones.concat();
        nodes.sort_unstable();
        let needed = cell.replicas.iter().map(|_| (bytes / 100).saturating_mul(percent));
        let fits = usable(state, &nodes) >= needed.fold(0, u64::saturating_add);
        fits.then(|| Pool { replicas: cell.replicas.iter().map(|it| it.replica).collect(), nodes })
    };
    cells.iter().map(pool).collect()
}

/// Streaming nodes go with the replicas that use their zones. None: a replica would have none.
pub(super) fn follow(state: &State, replicas: &[ReplicaId], nodes: &[NodeId]) -> Option<Vec<Pool>> {
    if state.setting(Setting::ZoneLabel).is_empty() {
        return None;
    }
    let mut users: BTreeMap<BTreeSet<&str>, Vec<ReplicaId>> = BTreeMap::new();
    for id in replicas {
        let used = state.usable_nodes(state.replica(*id)?).into_iter();
        users.entry(used.map(|node| state.zone_of(node)).collect()).or_default().push(*id);
    }
    let mut seen = BTreeSet::new();
    if users.len() < 2 || !users.keys().flatten().all(|zone| seen.insert(*zone)) {
        return None;
    }
    let pool = |(zones, replicas): (BTreeSet<&str>, Vec<ReplicaId>)| {
        let nodes = nodes.iter().copied().filter(|node| zones.contains(state.zone_of(*node)));
        Some(Pool { replicas, nodes: nodes.collect() })
            .filter(|it| it.nodes.len() >= it.replicas.len())
    };
    users.into_iter().map(pool).collect()
}

/// Nodes of the zone that the replica uses. Every choice here prefers the greatest overlap, so it
/// comes out the same once it has been carried out, in whole or in part.
fn overlap(replica: &Members<'_>, zone: &[NodeId]) -> usize {
    zone.iter().filter(|node| replica.rw.binary_search(node).is_ok()).count()
}

/// One zone for each replica, until either list is used up.
fn pair<'a>(replicas: &mut Vec<&'a Members<'a>>, zones: &mut Vec<&'a [NodeId]>) -> Vec<Cell<'a>> {
    let mut cells = Vec::new();
    loop {
        let pairs = replicas.iter().enumerate().flat_map(|(one, replica)| {
            let rank = move |zone: &[NodeId]| Reverse((overlap(replica, zone), zone.len()));
            zones.iter().enumerate().map(move |(other, zone)| (rank(zone), one, other))
        });
        let Some((_, replica, zone)) = pairs.min() else { return cells };
        cells.push(Cell {
            replicas: vec![replicas.remove(replica)],
            zones: vec![zones.remove(zone)],
        });
    }
}

/// A further zone stays with the replica that uses it, unless another has clearly fewer nodes.
fn add_zones<'a>(cells: &mut [Cell<'a>], mut zones: Vec<&'a [NodeId]>) {
    cells.sort_by_key(|cell| cell.replicas.first().map(|it| it.replica));
    let used = |cell: &Cell<'_>, zone| cell.replicas.iter().map(|it| overlap(it, zone)).max();
    zones.sort_by_cached_key(|zone| {
        Reverse((cells.iter().map(|it| used(it, zone)).max(), zone.len()))
    });
    for zone in zones {
        let best = cells.iter_mut().min_by_key(|it| (Reverse(used(it, zone)), it.nodes()));
        best.into_iter().for_each(|cell| cell.zones.push(zone));
    }
    loop {
        cells.sort_by_key(Cell::nodes);
        let [least, .., most] = cells else { return };
        let difference = most.nodes() - least.nodes();
        let Some(zone) = most.zones.pop_if(|zone| zone.len() < difference) else { return };
        least.zones.push(zone);
    }
}

/// A further replica shares a zone that has a node to spare.
fn add_replicas<'a>(cells: &mut [Cell<'a>], mut replicas: Vec<&'a Members<'a>>) -> Option<()> {
    cells.sort_by_key(|cell| cell.zones.first().copied());
    replicas.sort_by_key(|it| it.rw.is_empty());
    for replica in replicas {
        let open = cells.iter_mut().filter(|cell| cell.nodes() > cell.replicas.len());
        let best = open.max_by_key(|cell| {
            let used = cell.zones.iter().map(|zone| overlap(replica, zone)).max();
            (used, cell.nodes() / (cell.replicas.len() + 1))
        });
        best?.replicas.push(replica);
    }
    Some(())
}
