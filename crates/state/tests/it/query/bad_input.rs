//! What cannot be is refused with its number, and changes nothing (the fixture compares digests);
//! nothing that is served is released because of it.

use super::fixture::{Cluster, load_request};
use super::scenarios::{group, reason, rg};
use state::command::Command;
use state::groups::GroupConfig;
use state::ids::{CollectionId, GroupName, PartitionId};
use state::limits;
use state::loads::{LoadRequest, LoadStatus};
use state::outcome::Outcome;
use state::serving::command::QueryCommand;

const ONE: CollectionId = CollectionId(1);

fn load(cluster: &mut Cluster, request: LoadRequest) -> u32 {
    reason(cluster, QueryCommand::Load(request))
}

#[test]
fn loads_that_cannot_be_are_refused_one_by_one() {
    let mut cluster = Cluster::new();
    cluster.node("q1");
    group(&mut cluster, "empty", 0, 3);
    cluster.collection(1, &["a"], &[1]);
    assert_eq!(load(&mut cluster, load_request(7, 1)), 100);
    let partitions = Vec::from([PartitionId(9)]);
    assert_eq!(load(&mut cluster, LoadRequest { partitions, ..load_request(1, 1) }), 200);
    for (name, code) in [("nowhere", 300), ("empty", 304)] {
        let groups = Vec::from([rg(name)]);
        assert_eq!(load(&mut cluster, LoadRequest { groups, ..load_request(1, 1) }), code);
    }
    assert_eq!(load(&mut cluster, load_request(1, 2)), 304);
    let far = cluster.query(QueryCommand::Load(load_request(1, u32::MAX)));
    assert!(matches!(far, Outcome::Rejected(_)), "{far}");
    assert!(cluster.state.load(ONE).is_none() && cluster.state.replicas().count() == 0);
    // No number: it is looked up, and is one if nobody says anything else.
    cluster.load(1, 0);
    assert_eq!(cluster.state.load(ONE).unwrap().replica_number, 1);
}

#[test]
fn a_group_with_replicas_and_the_default_group_are_not_dropped() {
    let mut cluster = Cluster::new();
    group(&mut cluster, "rg1", 1, 1);
    let node = cluster.register("q1");
    cluster.join(node, &rg("rg1"));
    cluster.collection(1, &["a"], &[1]);
    let groups = Vec::from([rg("rg1")]);
    cluster.accept_query(QueryCommand::Load(LoadRequest { groups, ..load_request(1, 1) }));
    cluster.serve_all();
    let configs = [(rg("rg1"), GroupConfig::default())].into();
    cluster.accept_query(QueryCommand::UpdateGroups { configs });
    for name in [rg("rg1"), GroupName::default_group()] {
        assert_eq!(reason(&mut cluster, QueryCommand::DropGroup { name }), 1_100);
    }
    assert_eq!(cluster.state.load(ONE).unwrap().status, LoadStatus::Loaded);
    let replica = cluster.state.replica(cluster.first_replica(1)).unwrap();
    assert!(cluster.state.serves_current(replica));
}

#[test]
fn settings_and_transfers_of_groups_that_cannot_be_are_refused() {
    let mut cluster = Cluster::new();
    group(&mut cluster, "rg1", 1, 1);
    let update = |name: &str, config: GroupConfig| {
        let configs = [(rg(name), config)].into();
        QueryCommand::UpdateGroups { configs }
    };
    let upside_down = GroupConfig { requests: 2, limits: 1, ..GroupConfig::default() };
    assert_eq!(reason(&mut cluster, update("rg1", upside_down)), 303);
    let itself = GroupConfig { transfer_to: [rg("rg1")].into(), ..GroupConfig::default() };
    assert_eq!(reason(&mut cluster, update("rg1", itself)), 303);
    assert_eq!(reason(&mut cluster, update("nowhere", GroupConfig::default())), 300);
    let transfer = |from: &str, to: &str, count| {
        let (from, to) = (rg(from), rg(to));
        QueryCommand::TransferNodes { from, to, count }
    };
    let default = "__default_resource_group";
    assert_eq!(reason(&mut cluster, transfer("rg1", "rg1", 1)), 1_100);
    assert_eq!(reason(&mut cluster, transfer("rg1", default, 0)), 1_100);
    assert_eq!(reason(&mut cluster, transfer("nowhere", default, 1)), 300);
    assert_eq!(reason(&mut cluster, transfer("rg1", default, 9)), 304);
}

/// None, absurd, or another one each second.
#[test]
fn figures_of_a_node_that_cannot_be_or_flutter_change_nothing() {
    let mut cluster = Cluster::new();
    let id = cluster.node("q1");
    cluster.collection(1, &["a"], &[1]);
    cluster.load(1, 1);
    cluster.serve_all();
    let node = cluster.node_ref(id);
    let says = |bytes, cpus| Command::Query(QueryCommand::Capacity { node, bytes, cpus });
    cluster.accept(says(1 << 30, 4));
    cluster.now += 60_000;
    for (bytes, cpus) in [
        (0, 4),
        (limits::NODE_BYTES_MAX + 1, 4),
        (u64::MAX, 4),
        (1 << 30, limits::NODE_CPUS_MAX + 1),
    ] {
        let outcome = cluster.run(says(bytes, cpus));
        assert!(matches!(outcome, Outcome::Rejected(_)), "{bytes} {cpus}: {outcome}");
    }
    cluster.accept(says(1 << 31, 4));
    for second in 0..9_u64 {
        cluster.now += 1_000;
        let outcome = cluster.run(says((1 << 20) << (second % 3), 4));
        assert!(!matches!(outcome, Outcome::Accepted(_)), "{second}: {outcome}");
    }
    assert_eq!(cluster.state.capacity(id).unwrap().bytes, 1 << 31);
    let replica = cluster.state.replica(cluster.first_replica(1)).unwrap();
    assert!(cluster.state.serves_current(replica));
}
