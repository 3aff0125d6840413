//! A tenant that is loaded in several steps is not held up by the tenants that wake after it.

use state::catalog::SegmentLevel;

use super::cluster::{Cluster, sealed, setting};
use super::service::{MIB, Service};

const TENANT_BYTES: u64 = 40 * MIB;
/// So many tenants fill the nodes when memory is scarce.
const RESIDENTS: u64 = 24;
const EARLY: u64 = 1_000;

/// What the later tenants keep taking.
#[derive(Debug, Clone, Copy)]
enum Scarce {
    Memory,
    Slots,
}

fn service(scarce: Scarce, nodes: u64) -> Service {
    let (room, residents, slots) = match scarce {
        Scarce::Memory => (RESIDENTS, RESIDENTS, 256),
        Scarce::Slots => (EARLY, 0, 4 / nodes),
    };
    let residents = 1..=residents;
    let sizes = residents.clone().map(|_| TENANT_BYTES);
    let mut service = Service::new(nodes, room * TENANT_BYTES / nodes, sizes);
    service.burst(residents);
    service.apply(setting("item_loads_per_node_max", &slots.to_string()));
    service
}

/// Answers cross the next decisions, so that some loads and releases are always under way.
fn one_exchange(cluster: &mut Cluster) {
    let answers = cluster.answers();
    while cluster.step() {}
    answers.into_iter().for_each(|it| drop(cluster.apply(it)));
    cluster.now = cluster.now.plus_ms(300);
}

/// Two more tenants wake in each exchange. Returns how many of them were answered before the early
/// one; none: that one still waits after so many exchanges.
fn overtaken(service: &mut Service, segments: u64, deletions: u64, most: u64) -> Option<usize> {
    let channel = format!("c{EARLY}");
    let rows = (0..segments).map(|_| (2 * TENANT_BYTES / segments, SegmentLevel::L1));
    let all = rows.chain((0..deletions).map(|_| (MIB, SegmentLevel::L0)));
    let specs = (1..).zip(all).map(|(id, (bytes, level))| sealed(id, &channel, bytes, level));
    service.collection(EARLY, &[&channel], 0);
    service.put(EARLY, specs.collect());
    let (mut later, mut waiting, mut overtaken) = (RESIDENTS + 1.., vec![EARLY], 0);
    for _ in 0..most {
        for id in later.by_ref().take(2) {
            service.tenant(id, &[TENANT_BYTES]);
            waiting.push(id);
        }
        let answered = service.search_during(&waiting, one_exchange);
        if answered[0] {
            return Some(overtaken);
        }
        overtaken += answered.iter().filter(|it| **it).count();
        waiting.retain(|id| !service.is_served(*id));
    }
    None
}

#[test]
fn later_wakes_starve_no_tenant() {
    // With more than 32 items it is large, and takes turns with the others.
    let shapes = [(1, 1, 15), (8, 0, 15), (8, 3, 15), (33, 1, 80)];
    let mut starved = Vec::new();
    for (scarce, nodes) in [Scarce::Memory, Scarce::Slots].iter().flat_map(|it| [(it, 1), (it, 2)])
    {
        for (segments, deletions, most) in shapes {
            if overtaken(&mut service(*scarce, nodes), segments, deletions, most).is_none() {
                starved.push((scarce, nodes, segments, deletions));
            }
        }
    }
    assert!(starved.is_empty(), "{starved:?}");
}

#[test]
fn small_tenants_wake_while_a_large_one_is_loaded() {
    let overtaken = overtaken(&mut service(Scarce::Slots, 1), 33, 0, 80);
    assert!(overtaken >= Some(5), "{overtaken:?}");
}
