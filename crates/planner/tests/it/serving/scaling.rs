//! The replicas of a marked collection follow its searches, and the nodes that are there.

use std::collections::BTreeMap;

use planner::demand::Traffic;
use state::command::Command;
use state::ids::CollectionId;
use state::loads::demand::Marked;
use state::serving::command::QueryCommand;

use super::cluster::setting;
use super::service::{GIB, Service};

/// Four nodes with room for four tenants each.
struct Busy {
    service: Service,
    traffic: Traffic,
}

impl Busy {
    fn new() -> Self {
        Self { service: Service::new(4, 4 * GIB, [GIB; 30]), traffic: Traffic::default() }
    }

    /// For so many seconds, each of these tenants has so many tenths of a search running.
    fn run(&mut self, seconds: u64, running: &[(u64, u64)]) {
        for _ in 0..seconds / 2 {
            self.service.now = self.service.now.plus_ms(2_000);
            self.service.search_all(&Vec::from_iter(running.iter().map(|it| it.0)));
            let micros = running.iter().map(|(id, tenths)| (CollectionId(*id), tenths * 200_000));
            let cluster = &self.service.0;
            self.traffic.end_window(&cluster.state, cluster.now, &BTreeMap::from_iter(micros));
            self.service.sweep(&self.traffic);
        }
    }

    fn replicas(&self, id: u64) -> usize {
        let state = &self.service.state;
        state.staying_replicas(CollectionId(id)).filter(|it| state.serves_current(it)).count()
    }
}

const SKEWED: [(u64, u64); 3] = [(1, 80), (2, 10), (3, 10)];

#[test]
fn a_hot_tenant_gets_replicas_from_cold_memory_keeps_them_and_loses_them() {
    let mut busy = Busy::new();
    busy.service.burst(1..=16);
    busy.run(6, &SKEWED);
    assert_eq!([1, 2, 3].map(|id| busy.replicas(id)), [4, 1, 1]);
    assert!(busy.service.decision(1).contains("4 replicas"), "{}", busy.service.decision(1));
    let revision = busy.service.state.revision();
    (0..30).for_each(|at| busy.run(4, &[(1, 50 + at % 3 * 20), (2, 10), (3, 12)]));
    assert_eq!(busy.service.state.revision(), revision, "a steady load writes nothing");
    busy.traffic = Traffic::default();
    busy.run(30, &[(1, 2)]);
    assert_eq!(busy.replicas(1), 4, "a new leader has not seen enough yet");
    busy.run(14, &[(1, 2)]);
    assert_eq!(busy.replicas(1), 1);
    assert!(busy.service.decision(1).contains("searched less"));
}

#[test]
fn no_replica_is_added_for_one_client_a_burst_or_an_even_load() {
    for (seconds, running) in
        [(60, &[(1, 10)][..]), (4, &SKEWED), (60, &[1, 2, 3, 4].map(|id| (id, 90)))]
    {
        let mut busy = Busy::new();
        busy.run(seconds, running);
        busy.run(4, &[]);
        assert_eq!(busy.replicas(1), 1, "{running:?}");
    }
}

#[test]
fn added_replicas_displace_no_hot_tenant_and_give_way_before_those() {
    let mut busy = Busy::new();
    (0..2).for_each(|_| busy.service.burst(1..=16));
    busy.run(10, &SKEWED);
    assert_eq!((busy.replicas(1), busy.service.loaded().len()), (1, 16));

    let mut busy = Busy::new();
    busy.run(6, &SKEWED);
    for id in 4..=16 {
        (0..2).for_each(|_| busy.service.burst([id]));
    }
    assert_eq!((busy.replicas(1), busy.service.loaded().len()), (1, 16));
    assert!(busy.service.decision(1).contains("to make room for collection 16"));
}

#[test]
fn a_number_that_a_request_has_named_is_fixed_and_a_default_is_a_floor() {
    let mut busy = Busy::new();
    let load = busy.service.request(1, 1);
    busy.service.query(QueryCommand::Load(load));
    busy.service.accept(setting("default_replica_number", "2"));
    busy.run(10, &[(1, 80)]);
    assert_eq!(busy.replicas(1), 1);
    busy.run(10, &[(2, 80)]);
    assert_eq!(busy.replicas(2), 4);
    busy.run(60, &[]);
    assert_eq!(busy.replicas(2), 2);
}

#[test]
fn a_tenant_is_loaded_on_the_nodes_that_are_there_and_gets_its_other_replicas_later() {
    let mut busy = Busy { service: Service::new(2, 4 * GIB, [GIB; 2]), ..Busy::new() };
    busy.service.accept(setting("default_replica_number", "2"));
    let node = busy.service.state.nodes().next().unwrap().node;
    busy.service.lose(node);
    busy.run(2, &[(1, 1)]);
    assert_eq!(busy.replicas(1), 1);
    busy.service.node("back", 5);
    busy.run(2, &[]);
    assert_eq!(busy.replicas(1), 2);
}

#[test]
fn an_added_replica_goes_with_its_node() {
    let mut busy = Busy::new();
    busy.run(6, &SKEWED);
    let node = busy.service.leader(1, 0, 0).unwrap();
    busy.service.lose(node);
    busy.run(2, &SKEWED);
    assert_eq!(busy.replicas(1), 3);
    assert_eq!(busy.service.state.load(CollectionId(1)).unwrap().replicas.len(), 3);
}

#[test]
fn added_replicas_go_with_the_mark() {
    let mut busy = Busy::new();
    busy.run(6, &SKEWED);
    assert_eq!(busy.replicas(1), 4);
    busy.service.mark(Marked::Collection(CollectionId(1)), false);
    busy.service.rest();
    assert_eq!(busy.replicas(1), 1);
}

#[test]
fn a_search_waits_only_for_the_first_replica() {
    let mut service = Service::new(1, 4 * GIB, [2 * GIB]);
    service.node("small", 1);
    service.rest();
    service.accept(setting("default_replica_number", "2"));
    service.search(1).unwrap();
}

#[test]
fn an_idle_tenant_with_a_replica_on_each_node_holds_up_no_drain() {
    let mut busy = Busy { service: Service::new(2, 4 * GIB, [GIB; 2]), ..Busy::new() };
    busy.service.accept(setting("default_replica_number", "2"));
    busy.run(2, &[(1, 1), (2, 1)]);
    let node = busy.service.state.nodes().next().unwrap().node_ref();
    busy.service.accept(Command::SetStopping { node });
    busy.run(4, &[]);
    assert_eq!(busy.service.segments_on(node.node), 0);
    busy.run(2, &[(1, 1)]);
    assert_eq!(busy.replicas(1), 1);
}
