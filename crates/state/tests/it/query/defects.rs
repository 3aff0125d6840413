//! Defects of the register that the state rules out; each test bears the number of its defect.
//! Those that are scenarios as well are with the scenarios.

use super::fixture::{Cluster, segments_of};
use state::catalog::CatalogChange;
use state::command::Command;
use state::epoch::Timestamp;
use state::ids::{CollectionId, SegmentId, Shard};
use state::items::decision::ItemAction;
use state::items::{ItemKey, Place};
use state::loads::LoadUpdate;
use state::serving::command::QueryCommand;
use state::settings::{BY_NAME, Setting};

const ONE: CollectionId = CollectionId(1);

fn loaded() -> (Cluster, state::ids::NodeId) {
    let mut cluster = Cluster::new();
    let node = cluster.node("q1");
    cluster.collection(1, &["a", "b"], &[1]);
    cluster.load(1, 1);
    cluster.serve_all();
    (cluster, node)
}

/// Processors and channels are two figures of a node, kept apart.
#[test]
fn processors_and_channels_of_a_node_are_kept_apart() {
    let (mut cluster, id) = loaded();
    let node = cluster.node_ref(id);
    cluster.accept_query(QueryCommand::Capacity { node, bytes: 1 << 30, cpus: 7 });
    assert_eq!(cluster.state.capacity(id).unwrap().cpus, 7);
    assert_eq!(cluster.state.node_items(id).unwrap().channels, 2);
}

/// One of the collections that a change names is gone: the others are changed all the same.
#[test]
fn a_change_of_loads_passes_over_a_collection_that_is_gone() {
    let (mut cluster, _) = loaded();
    cluster.node("q2");
    cluster.collection(2, &["c"], &[1]);
    cluster.load(2, 1);
    cluster
        .accept_query(QueryCommand::Release { collection: CollectionId(2), partitions: [].into() });
    cluster.put(CatalogChange::DropCollection { collection: CollectionId(2) });
    let collections = [1, 2, 3].map(CollectionId).into();
    let update = LoadUpdate { collections, replica_number: 2, groups: Vec::new() };
    cluster.accept_query(QueryCommand::UpdateLoad(update));
    assert_eq!(cluster.state.load(ONE).unwrap().replica_number, 2);
    assert_eq!(cluster.state.load_count(), 1);
}

/// A session that ends takes what was on its way there with it; nothing of it counts as done.
#[test]
fn what_was_being_loaded_on_a_node_that_is_gone_is_lacking_again() {
    let (mut cluster, _) = loaded();
    let other = cluster.node("q2");
    cluster.put(segments_of(1, Vec::from([super::fixture::sealed(2, "a")])));
    let key = ItemKey::segment(cluster.first_replica(1), SegmentId(2));
    cluster.act(key, ItemAction::Assign { to: other });
    assert_eq!(cluster.state.item(key).unwrap().place, Place::Loading { on: other });
    cluster.revoke(other);
    assert!(cluster.state.item(key).is_none());
    assert!(cluster.state.lacking().any(|replica| replica == key.replica));
    assert!(cluster.state.load(ONE).unwrap().next.is_some(), "not promoted");
}

/// How much a node loads at a time follows its processors, up to the limit for all nodes.
#[test]
fn loads_at_a_time_follow_the_processors() {
    let (mut cluster, id) = loaded();
    let unknown = cluster.state.loads_max(id);
    assert!(unknown > 0);
    cluster.set("item_loads_per_cpu", "3");
    for (cpus, expected) in [(1, 3), (4, 12), (200, 256)] {
        cluster.now += 20_000;
        let node = cluster.node_ref(id);
        cluster.accept_query(QueryCommand::Capacity { node, bytes: 1 << 30, cpus });
        assert_eq!(cluster.state.loads_max(id), expected);
    }
}

/// Times carry their unit in their name, and it is that unit which holds.
#[test]
fn times_are_in_the_unit_that_their_name_says() {
    let times = [
        Setting::LoadTimeoutMs,
        Setting::NextTargetSurviveMs,
        Setting::QueryChannelTimeoutMs,
        Setting::SegmentTimeoutMs,
        Setting::ExhaustionPenaltyMs,
        Setting::SegmentCooldownMaxMs,
        Setting::EtcdHistoryMinAgeMs,
        Setting::StaleReadMs,
        Setting::RestartWaitMaxMs,
        Setting::BalanceReportSettleMs,
        Setting::QuarantinePauseMs,
        Setting::GarbageRetentionMs,
        Setting::OnDemandMinIdleMs,
        Setting::OnDemandReleaseAfterMs,
    ];
    for tunable in BY_NAME {
        let is_time = times.contains(tunable);
        assert_eq!(tunable.name().ends_with("_ms"), is_time, "{}", tunable.name());
    }
    let mut cluster = Cluster::new();
    let node = cluster.node("q1");
    cluster.collection(1, &["a"], &[]);
    cluster.load(1, 1);
    cluster.set("query_channel_timeout_ms", "500");
    // Past the time that a new leader gives everybody.
    cluster.now += 60_000;
    let key = ItemKey::channel(cluster.first_replica(1), Shard(0));
    cluster.act(key, ItemAction::Assign { to: node });
    let due = |cluster: &Cluster, ms| cluster.state.due(Timestamp(cluster.now + ms), 10).len();
    assert_eq!((due(&cluster, 499), due(&cluster, 500)), (0, 1));
}

/// A command is judged whole before it changes anything.
#[test]
fn a_refused_command_has_nothing_to_roll_back() {
    let (mut cluster, _) = loaded();
    let before = cluster.state.digest();
    let (collections, groups) = ([ONE].into(), [super::scenarios::rg("nowhere")].into());
    let update = LoadUpdate { collections, replica_number: 2, groups };
    let outcome = cluster.run(Command::Query(QueryCommand::UpdateLoad(update)));
    assert!(matches!(outcome, state::outcome::Outcome::Rejected(_)), "{outcome}");
    assert_eq!(cluster.state.digest(), before);
}
