//! Which collections give way for one that is searched.

use planner::demand::{Obstacle, Traffic, Want};
use state::catalog::SegmentLevel;
use state::command::Command;
use state::ids::{CollectionId, SegmentId};
use state::items::FailureKind;
use state::loads::LoadUpdate;
use state::loads::demand::Marked;
use state::overrides::command::BalanceCommand;
use state::serving::command::QueryCommand;

use super::cluster::{sealed, setting};
use super::service::{GIB, Service};

/// Sixty marked tenants of 1 GiB, and two nodes with room for eight each.
fn sixty() -> Service {
    Service::new(2, 81 * GIB / 10, [GIB; 60])
}

/// As the API does for a person's command.
fn with_room(tenants: &mut Service, id: u64, command: QueryCommand) {
    let collection = CollectionId(id);
    tenants.demand.wants = vec![Want::Room { collection, command: command.clone() }];
    tenants.step();
    tenants.query(command);
    tenants.demand.wants.clear();
    tenants.rest();
}

#[test]
fn a_scan_replaces_only_its_own_under_an_old_and_a_new_leader() {
    for changes_leader in [false, true] {
        let mut tenants = sixty();
        tenants.burst(1..=11);
        tenants.burst(1..=11);
        tenants.sweep(&Traffic::default());
        if changes_leader {
            tenants.forget();
        }
        for id in 12..=60 {
            // As fast as it is allowed to.
            while let Err(obstacle) = tenants.search(id) {
                assert!(matches!(obstacle, Obstacle::InUse { .. }), "{obstacle:?}");
                tenants.pass_ms(300);
            }
            assert!(tenants.readable(id));
        }
        assert_eq!(tenants.loaded()[..11], Vec::from_iter(1..=11));
    }
}

#[test]
fn what_is_in_use_or_has_no_mark_never_gives_way() {
    let mut tenants = sixty();
    tenants.burst(1..=16);
    tenants.mark(Marked::Collection(CollectionId(1)), false);
    (2..=16).for_each(|id| tenants.search(id).unwrap());
    assert!(matches!(tenants.search(17), Err(Obstacle::InUse { .. })));
    assert_eq!(tenants.spare_bytes() >> 20, 204, "nine tenths of 18 GiB, less 16");
    tenants.pass_ms(1_500);
    tenants.search(17).unwrap();
    assert_eq!(tenants.loaded(), Vec::from_iter((1..=15).chain([17])), "the newest goes first");
    let why = tenants.decision(16);
    assert!(why.starts_with("released to make room for collection 17"), "{why}");
}

#[test]
fn nothing_is_released_for_a_tenant_that_cannot_fit_and_enough_for_a_large_one() {
    let mut tenants = sixty();
    tenants.burst(1..=16);
    tenants.put(20, vec![sealed(2, "c20", 10 * GIB, SegmentLevel::L1)]);
    tenants.0.put(21, (2..6).map(|id| sealed(id, "c21", 5 * GIB, SegmentLevel::L1)).collect());
    for (id, reason) in [(20, "SEGMENT_TOO_LARGE"), (21, "MEMORY_NOT_ENOUGH")] {
        let Err(Obstacle::Refused(rejection)) = tenants.search(id) else { panic!("{id}") };
        assert_eq!((rejection.reason(), tenants.loaded().len()), (reason, 16));
    }
    tenants.put(22, vec![sealed(2, "c22", 6 * GIB, SegmentLevel::L1)]);
    tenants.search(22).unwrap();
    assert!(tenants.readable(22));
    assert_eq!(tenants.loaded().len(), 16 - 7 + 1, "no more has gone than it needs");
}

#[test]
fn after_the_loss_of_a_node_the_hot_ones_get_the_room() {
    let mut tenants = sixty();
    tenants.burst(1..=16);
    tenants.burst(9..=16);
    let node = tenants.leader(16, 0, 0).unwrap();
    tenants.lose(node);
    tenants.rest();
    assert_eq!(tenants.loaded(), Vec::from_iter(9..=16));
    assert!((9..=16).all(|id| tenants.readable(id)));
}

#[test]
fn idle_collections_are_released_only_by_the_setting() {
    let mut tenants = sixty();
    tenants.burst(1..=3);
    tenants.pass_ms(60_000);
    tenants.burst([2]);
    tenants.sweep(&Traffic::default());
    assert_eq!(tenants.loaded(), [1, 2, 3]);
    tenants.accept(setting("on_demand_release_after_ms", "30000"));
    tenants.sweep(&Traffic::default());
    assert_eq!(tenants.loaded(), [2]);
}

#[test]
fn tenants_of_mixed_sizes_stay_on_one_node_each() {
    let mut tenants = sixty();
    for id in 101..=160 {
        let channel = format!("c{id}");
        tenants.collection(id, &[&channel], 0);
        let segment = |number| sealed(number, &channel, GIB / 8, SegmentLevel::L1);
        tenants.put(id, (1..=3 + id % 6).map(segment).collect());
    }
    for id in 101..=160 {
        tenants.burst([id]);
        let state = &tenants.state;
        assert!(state.replicas().all(|it| state.holders(it.replica).count() == 1), "after {id}");
    }
    assert!((20..30).contains(&tenants.loaded().len()), "{:?}", tenants.loaded());
}

#[test]
fn free_memory_in_the_wrong_places_is_reported_as_missing() {
    let mut tenants = sixty();
    tenants.put(20, vec![sealed(2, "c20", 5 * GIB, SegmentLevel::L1)]);
    (1..=10).for_each(|id| tenants.search(id).unwrap());
    let Err(Obstacle::InUse { missing, .. }) = tenants.search(20) else { panic!() };
    assert_eq!(missing >> 20, 921, "5 GiB, less the 4.1 that are free on the emptier node");
}

#[test]
fn a_collection_without_the_mark_gets_its_room_back_from_tenants_that_are_in_use() {
    let mut tenants = sixty();
    tenants.burst(1..=16);
    tenants.mark(Marked::Collection(CollectionId(1)), false);
    let node = tenants.leader(1, 0, 0).unwrap();
    (2..=16).for_each(|id| tenants.search(id).unwrap());
    tenants.lose(node);
    tenants.rest();
    assert!(tenants.readable(1));
    assert_eq!(tenants.loaded().iter().filter(|id| tenants.readable(**id)).count(), 8);
}

#[test]
fn tenants_that_are_in_use_give_way_to_the_load_of_a_collection_without_the_mark() {
    let (mut tenants, id) = (sixty(), CollectionId(17));
    tenants.mark(Marked::Collection(id), false);
    (1..=16).for_each(|id| tenants.search(id).unwrap());
    let load = QueryCommand::Load(tenants.request(17, 1));
    with_room(&mut tenants, 17, load);
    assert!(tenants.readable(17) && tenants.loaded().len() == 16);
}

#[test]
fn cold_tenants_give_way_to_more_replicas_that_a_person_asks_for() {
    let mut tenants = sixty();
    tenants.burst(1..=16);
    let (collections, groups) = (vec![CollectionId(16)], Vec::new());
    with_room(
        &mut tenants,
        16,
        QueryCommand::UpdateLoad(LoadUpdate { collections, replica_number: 2, groups }),
    );
    let replicas = tenants.state.staying_replicas(CollectionId(16));
    assert_eq!(replicas.filter(|it| tenants.state.serves_current(it)).count(), 2);
}

#[test]
fn a_drain_of_a_full_group_releases_cold_tenants_and_moves_the_hot_ones() {
    let mut tenants = sixty();
    tenants.burst(1..=16);
    tenants.burst(1..=6);
    let node = tenants.state.node_ref(tenants.leader(1, 0, 0).unwrap()).unwrap();
    let loads = tenants.loads;
    tenants.accept(Command::SetStopping { node });
    tenants.rest();
    assert!(tenants.segments_on(node.node) == 0 && (1..=6).all(|id| tenants.is_served(id)));
    assert!(tenants.loads - loads <= 2 * 6, "no cold one has moved");
}

#[test]
fn a_new_leader_gives_the_autoscaler_the_same_figure() {
    let mut tenants = sixty();
    for _ in 0..3 {
        (0..3).for_each(|third| tenants.burst(third * 8 + 1..=third * 8 + 8));
    }
    tenants.sweep(&Traffic::default());
    let spare = tenants.spare_bytes();
    assert_eq!(spare >> 20, 204 - 8 * 1_024, "24 tenants are searched again and again");
    tenants.forget();
    assert_eq!(tenants.spare_bytes(), spare);
}

#[test]
fn a_node_that_has_less_memory_than_it_declares_releases_idle_tenants_and_tries_again() {
    let mut tenants = Service::new(1, 8 * GIB, [GIB; 4]);
    tenants.burst(1..=3);
    let node = tenants.leader(1, 0, 0).unwrap();
    tenants.failing.insert((node, SegmentId(1)), FailureKind::Exhausted);
    assert_eq!((tenants.search_all(&[4]), tenants.loaded()), (vec![false], vec![2, 3, 4]));
    tenants.failing.clear();
    tenants.pass_ms(5_000);
    assert!(tenants.is_served(4), "{:?}", tenants.plan().report);
}

#[test]
fn memory_that_a_node_has_kept_of_released_tenants_serves_the_next() {
    let mut tenants = Service::new(1, 8 * GIB, [GIB; 16]);
    tenants.burst(1..=8);
    let node = tenants.state.node_ref(tenants.leader(1, 0, 0).unwrap()).unwrap();
    let loads = vec![(node, 8 * GIB + GIB / 2)];
    tenants.accept(Command::Balance(BalanceCommand::LoadsObserved { loads: loads.clone() }));
    tenants.accept(setting("on_demand_release_after_ms", "2000"));
    tenants.pass_ms(11_000);
    tenants.sweep(&Traffic::default());
    tenants.accept(Command::Balance(BalanceCommand::LoadsObserved { loads }));
    tenants.burst(9..=15);
}

#[test]
fn a_failed_load_stays_known_after_its_release_until_it_is_begun_again() {
    let mut tenants = Service::new(1, 2 * GIB, [GIB; 3]);
    let node = tenants.state.nodes().next().unwrap().node;
    tenants.failing.insert((node, SegmentId(1)), FailureKind::Other);
    assert_eq!(tenants.search_all(&[1]), [false]);
    tenants.failing.clear();
    tenants.accept(setting("on_demand_release_after_ms", "2000"));
    tenants.now = tenants.now.plus_ms(3_000);
    tenants.sweep(&Traffic::default());
    let failed = tenants.state.failed_load(CollectionId(1)).unwrap();
    assert!(failed.reason.as_str().contains("cannot") && tenants.loaded().is_empty());
    tenants.search(1).unwrap();
    assert_eq!(tenants.state.failed_loads().count(), 0);
}
