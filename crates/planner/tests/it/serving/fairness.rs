//! No tenant hurts another: scans, exports, large and growing tenants, beside hot ones.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::RangeInclusive;

use planner::demand::Obstacle;
use state::ids::{CollectionId, NodeId};

use super::service::{MIB, Service};
use crate::scale::is_at_scale;

const HOT: RangeInclusive<u64> = 1..=70;
const TICK_MS: u64 = 100;

/// Tenants of 30 to 50 MiB, and room for a hundred of them.
fn service(nodes: u64, tenants: u64) -> Service {
    Service::new(nodes, 4_000 * MIB / nodes, (0..tenants).map(|at| (30 + at * 13 % 21) * MIB))
}

/// Clients that search one tenant after another, each so many times, 1.3 s apart.
struct Scan {
    ahead: VecDeque<u64>,
    clients: usize,
    pages: u32,
    /// The oldest request first: the tenant, its pages that are left, and the ticks until the next.
    running: Vec<(u64, u32, u32)>,
}

impl Scan {
    fn new(tenants: RangeInclusive<u64>, clients: usize, pages: u32) -> Self {
        Self { ahead: tenants.collect(), clients, pages, running: Vec::new() }
    }

    /// `first` has waited longer than all of the scan. False: the scan has ended.
    fn tick(&mut self, service: &mut Service, first: &[u64]) -> bool {
        while self.running.len() < self.clients
            && let Some(id) = self.ahead.pop_front()
        {
            self.running.push((id, self.pages, 0));
        }
        let due = self.running.iter().filter(|it| it.2 == 0).map(|it| it.0);
        let ids = Vec::from_iter(first.iter().copied().chain(due));
        let served = BTreeMap::from_iter(ids.iter().copied().zip(service.search_all(&ids)));
        self.running.retain_mut(|(id, pages, ticks)| {
            match served.get(id) {
                Some(true) => (*pages, *ticks) = (*pages - 1, 12),
                Some(false) => {}
                None => *ticks -= 1,
            }
            *pages > 0
        });
        service.now = service.now.plus_ms(TICK_MS);
        !self.running.is_empty() || !self.ahead.is_empty()
    }
}

#[test]
fn neither_a_scan_nor_an_export_pushes_out_the_hot_ones() {
    let (last, pages) = if is_at_scale() { (2_000, &[1, 2, 5][..]) } else { (170, &[2][..]) };
    for &pages in pages {
        let mut service = service(4, last);
        (0..3).for_each(|_| service.burst(HOT));
        let mut scan = Scan::new(71..=last, 24, pages);
        // They are searched now and then, far less often than the pages of the export.
        let ticks = (1..30_000).find(|tick| {
            let hot = Vec::from_iter(HOT.filter(|id| tick % 1_000 == 0 && service.is_served(*id)));
            !scan.tick(&mut service, &hot)
        });
        let kept = HOT.filter(|id| service.is_served(*id)).count();
        assert!(kept >= 67 && ticks.is_some(), "{pages} pages: {kept} kept, {ticks:?}");
    }
}

#[test]
fn nor_does_a_scan_that_asks_for_many_in_one_round() {
    let mut service = service(4, 200);
    (0..3).for_each(|_| service.burst(HOT));
    let mut scan = Scan::new(71..=200, 64, 1);
    while scan.tick(&mut service, &[]) {}
    assert!(HOT.into_iter().all(|id| service.is_served(id)), "{:?}", service.loaded());
}

#[test]
fn a_large_tenant_gets_its_turn_under_a_stream_of_small_ones() {
    for segments in [&[100 * MIB; 13][..], &[325 * MIB; 4]] {
        let mut service = service(4, 300);
        service.tenant(1_000, segments);
        let mut scan = Scan::new(1..=300, 12, 1);
        (0..12).for_each(|_| assert!(scan.tick(&mut service, &[])));
        let ticks = (1..).find(|_| !scan.tick(&mut service, &[1_000]) || service.is_served(1_000));
        assert!(service.is_served(1_000) && ticks <= Some(12), "{ticks:?}");
    }
}

#[test]
fn a_tenant_that_stays_in_use_holds_up_nobody_else_by_waiting() {
    let mut service = service(4, 100);
    service.tenant(1_000, &[100 * MIB; 19]);
    for _ in 0..6 {
        assert!(service.search_all(&Vec::from_iter(HOT)).iter().all(|it| *it));
        service.now = service.now.plus_ms(990);
    }
    let ids = Vec::from_iter(HOT.chain([1_000, 71]));
    assert_eq!(service.search_all(&ids)[70..], [false, true]);
}

#[test]
fn a_tenant_that_outgrows_the_group_suffers_alone() {
    let mut service = service(4, 200);
    service.tenant(1_000, &[100 * MIB]);
    let mut others = (1..=200).cycle();
    for _ in 0..50 {
        service.grow(1_000, &[100 * MIB]);
        for _ in 0..2 {
            let other = others.next().unwrap();
            let is_served = |_| {
                service.now = service.now.plus_ms(200);
                service.search_all(&[1_000, other])[1]
            };
            assert!((0..10).any(is_served), "{other}: {:?}", service.search(other));
        }
    }
    let Err(Obstacle::Refused(rejection)) = service.search(1_000) else { panic!() };
    assert_eq!(rejection.reason(), "MEMORY_NOT_ENOUGH");
    assert!(service.decision(1_000).contains("most of its resource group"));
}

#[test]
fn more_than_half_of_the_group_is_for_a_tenant_only_while_others_leave_it() {
    let mut service = service(4, 70);
    service.tenant(1_000, &[100 * MIB; 30]);
    (0..2).for_each(|_| service.burst(1..=40));
    assert!(matches!(service.search(1_000), Err(Obstacle::OverShare { .. })));
    assert_eq!(service.loaded().len(), 40);
    service.pass_ms(300_000);
    service.search(1_000).unwrap();
}

#[test]
fn a_tenant_wakes_where_its_files_are() {
    let (tenants, nodes) = if is_at_scale() { (2_000, &[4, 40][..]) } else { (200, &[4][..]) };
    for &nodes in nodes {
        let mut service = service(nodes, tenants);
        let mut files = BTreeSet::<(u64, NodeId)>::new();
        let (mut repeated, mut at_home) = (0, 0);
        // What is loaded while the group is empty goes by how full its nodes are, too.
        for (round, id) in (0..2).flat_map(|round| (1..=tenants).map(move |id| (round, id))) {
            let is_load = service.state.load(CollectionId(id)).is_none();
            while service.search_all(&[id]) == [false] {
                service.pass_ms(TICK_MS);
            }
            service.now = service.now.plus_ms(2 * TICK_MS);
            let has_files = !files.insert((id, service.leader(id, 0, 0).unwrap()));
            repeated += u32::from(round > 0 && is_load);
            at_home += u32::from(is_load && has_files);
        }
        assert!(at_home * 100 >= repeated * 80, "{nodes} nodes: {at_home} of {repeated}");
    }
}
