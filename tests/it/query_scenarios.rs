//! Goal: scenarios and defects that are seen only through the services: shard leaders, moves by
//! hand, health, errors of operators. Method: as in `query_api`.

use client::proto as v1;
use proto::milvus::query::query_coord_client::QueryCoordClient;
use proto::milvus::query::{ShowCollectionsRequest, ShowPartitionsRequest};
use tests::harness::{Group, wait_for};
use tonic::Code;

use crate::api::{reason, revision};
use crate::query_codes::{CH, create, empty, end, loaded, set};
use crate::query_node::{Query, QueryNode, expect_code};

async fn revoke(group: &Group, node_id: u64) {
    let node = Some(v1::NodeRef { node_id, ..Default::default() });
    group.operator().revoke_node(v1::RevokeNodeRequest { write: None, node }).await.unwrap();
}

async fn health(query: &Query) -> v1::CheckHealthResponse {
    let answer = query.placement.clone().check_health(v1::CheckHealthRequest::default()).await;
    answer.unwrap().into_inner()
}

/// Of two replicas one cannot serve: readers are told of the other one; of none: 503. Who asks for
/// it hears of leaders that cannot serve, each marked.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn readers_are_told_of_leaders_that_can_serve() {
    let group = Group::start(1).await;
    let mut query = Query::connect(&group).await;
    query.collection(1, &[CH], &[11, 12, 13, 14]).await;
    let mut nodes = Vec::new();
    for name in ["a", "b", "c"] {
        nodes.push(QueryNode::start(&group, name).await);
    }
    query.load(1, 2).await.unwrap();
    query.loaded(1).await;
    let both = query.leaders(1, false).await.unwrap().shards.remove(0).leaders;
    assert_eq!((both.len(), both.iter().all(|one| one.serviceable)), (2, true));
    let replicas = query.replicas(1).await;
    let of = |id: u64| replicas.iter().find(|one| one.replica_id == id).unwrap();
    let wide = both.iter().find(|one| of(one.replica_id).rw_nodes.len() == 2).unwrap();
    let alone = both.iter().find(|one| one.replica_id != wide.replica_id).unwrap();
    let members = &of(wide.replica_id).rw_nodes;
    let third = *members.iter().find(|node| **node != wide.node_id).unwrap();
    // Nobody loads anything from now on, so that what is lost stays lost.
    nodes.iter().for_each(|node| node.change(|behaviour| behaviour.idle = true));
    revoke(&group, third).await;
    let one = query.leaders(1, false).await.unwrap().shards.remove(0).leaders;
    assert_eq!(one.iter().map(|one| one.node_id).collect::<Vec<_>>(), [alone.node_id]);
    assert!(query.progress(1).await.readable, "judged by shard leaders");
    let marked = query.leaders(1, true).await.unwrap().shards.remove(0).leaders;
    let cannot = marked.iter().find(|one| one.replica_id == wide.replica_id).unwrap();
    assert_eq!((marked.len(), cannot.node_id, cannot.serviceable), (2, wide.node_id, false));
    revoke(&group, alone.node_id).await;
    let status = query.leaders(1, false).await.unwrap_err();
    expect_code(&status, 503, "CHANNEL_NOT_AVAILABLE", Code::Unavailable);
    assert!(!query.progress(1).await.readable, "no shard leader is left");
    let marked = query.leaders(1, true).await.unwrap().shards.remove(0).leaders;
    let told: Vec<(u64, bool)> = marked.iter().map(|one| (one.node_id, one.serviceable)).collect();
    assert_eq!(told, [(wide.node_id, false)]);
    end(group).await;
}

fn transfer(source: u64, target: u64, segments: &[u64]) -> v1::TransferSegmentsRequest {
    v1::TransferSegmentsRequest {
        write: None,
        source_node_id: source,
        target_node_id: target,
        collection_id: 1,
        segment_ids: segments.to_vec(),
    }
}

/// A request has one source by its form; none is 1100 told by the field.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_move_by_hand_names_a_source_of_the_replica_and_what_is_there() {
    let (group, mut query, node) = loaded().await;
    create(&mut query, "rg1", 0, 0).await.unwrap();
    let before = revision(&query.wire).await;
    let none = query.placement.transfer_segments(transfer(0, 0, &[11])).await.unwrap_err();
    assert_eq!(none.code(), Code::InvalidArgument);
    assert!(none.message().contains("source_node_id"), "{none}");
    let absent = query.placement.transfer_segments(transfer(node.id, 0, &[99])).await.unwrap_err();
    expect_code(&absent, 600, "SEGMENT_NOT_FOUND", Code::NotFound);
    assert_eq!(revision(&query.wire).await, before, "nothing changed");
    // The other node is moved to a group of its own, so that it is no member.
    let _other = QueryNode::start(&group, "b").await;
    let config = v1::ResourceGroupConfig { requests: 1, limits: 1, ..Default::default() };
    let configs = [(String::from("rg1"), config)].into();
    let request = v1::UpdateResourceGroupsRequest { write: None, configs };
    query.groups.update_resource_groups(request).await.unwrap();
    let away = wait_for("a node is in the other group, with nothing of the collection", || async {
        let nodes = group.operator().all_nodes(None).await.ok()?;
        let away = nodes.into_iter().find(|node| node.resource_group == "rg1")?;
        let replicas = query.replicas(1).await;
        let named = |replica: &v1::Replica| {
            replica.rw_nodes.contains(&away.node_id) || replica.ro_nodes.contains(&away.node_id)
        };
        let rests = query.tasks().await.total == 0;
        (rests && !replicas.iter().any(named)).then_some(away)
    })
    .await;
    let foreign = query.placement.transfer_segments(transfer(away.node_id, 0, &[11])).await;
    expect_code(&foreign.unwrap_err(), 901, "NODE_NOT_FOUND", Code::NotFound);
    end(group).await;
}

/// Whoever names a node that is not there is told so, and nothing is kept of it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn operations_on_an_unknown_node_are_refused() {
    let (group, mut query) = empty().await;
    let before = revision(&query.wire).await;
    let request = v1::FreezeNodeRequest { name: String::from("nobody"), ..Default::default() };
    let refused = group.operator().freeze_node(request).await.unwrap_err();
    assert_eq!(refused.reason(), Some("UNKNOWN_NAME"), "901 under the name of the node service");
    let nobody = Some(v1::NodeRef { node_id: 999, ..Default::default() });
    let request = v1::GetDistributionRequest { node: nobody, ..Default::default() };
    let status = query.placement.get_distribution(request).await.unwrap_err();
    expect_code(&status, 901, "NODE_NOT_FOUND", Code::NotFound);
    let request = v1::CheckDistributionRequest { source_node_id: 999, ..Default::default() };
    let status = query.placement.check_distribution(request).await.unwrap_err();
    expect_code(&status, 901, "NODE_NOT_FOUND", Code::NotFound);
    assert_eq!(revision(&query.wire).await, before, "nothing changed");
    end(group).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_does_not_answer_is_a_reason_to_be_unhealthy() {
    let (group, query, node) = loaded().await;
    assert!(health(&query).await.healthy);
    set(&group, "expiry_grace_ms", "60000").await;
    set(&group, "margin_ms", "300").await;
    set(&group, "ttl_ms", "1000").await;
    let id = node.id;
    drop(node);
    let sick = wait_for("the silence is told", || async {
        let health = health(&query).await;
        (!health.healthy).then_some(health)
    })
    .await;
    let named = format!("query node n{id} a has been silent for ");
    assert!(sick.reasons.iter().any(|reason| reason.contains(&named)), "{sick:?}");
    end(group).await;
}

/// What cannot be asked is not well.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_that_hears_of_no_quorum_is_not_healthy() {
    let mut group = Group::start(3).await;
    let leader = group.leader().await;
    let left = (0..3).find(|at| *at != leader).unwrap();
    let query = Query::at(&group, left).await;
    wait_for("all is well", || async { health(&query).await.healthy.then_some(()) }).await;
    for at in (0..3).filter(|at| *at != left) {
        group.stop(at).await;
    }
    let sick = health(&query).await;
    assert!(!sick.healthy && sick.reasons.iter().any(|one| one.contains("quorum")), "{sick:?}");
}

/// Whoever asks for some checkers is told of those, in the order asked for.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_checkers_that_are_asked_for_are_those_that_are_told() {
    let (group, mut query) = empty().await;
    for wanted in [vec![4], vec![5, 1], vec![9], vec![2, 9, 3]] {
        let checker_ids = wanted.clone();
        let request = v1::ListCheckersRequest { checker_ids, ..Default::default() };
        let told = query.placement.list_checkers(request).await.unwrap().into_inner().checkers;
        let ids: Vec<u32> = told.iter().map(|checker| checker.checker_id).collect();
        assert_eq!(ids, wanted);
        assert!(told.iter().all(|checker| checker.found == (checker.checker_id != 9)), "{told:?}");
    }
    end(group).await;
}

/// What is not only a matter of taste cannot be paused; what any stage left is told by a checker.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_stage_is_told_and_the_leader_checker_cannot_be_paused() {
    let (group, mut query, _node) = loaded().await;
    let request = v1::SetCheckerRequest { checker_id: 5, ..Default::default() };
    let refused = query.placement.set_checker(request).await.unwrap_err();
    assert_eq!(reason(&refused), "NOT_PAUSABLE");
    create(&mut query, "rg1", 2, 2).await.unwrap();
    wait_for("what the group lacks is told", || async {
        let mut placement = query.placement.clone();
        let told = placement.list_checkers(v1::ListCheckersRequest::default()).await.ok()?;
        let mut checkers = told.into_inner().checkers.into_iter();
        let balance = checkers.find(|checker| checker.name == "balance")?;
        balance.waiting.iter().any(|line| line.starts_with("groups: group rg1 ")).then_some(())
    })
    .await;
    end(group).await;
}

/// Without a target the source itself is none.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_move_without_a_target_goes_to_another_node() {
    let (group, mut query, node) = loaded().await;
    let off = v1::SetBalanceRequest { active: false, ..Default::default() };
    query.placement.set_balance(off).await.unwrap();
    let none = query.placement.transfer_segments(transfer(node.id, 0, &[11])).await.unwrap();
    let none = none.into_inner();
    assert_eq!(none.moved, 0);
    assert!(none.refused[0].contains("no other node"), "{none:?}");
    let other = QueryNode::start(&group, "b").await;
    let done = query.placement.transfer_segments(transfer(node.id, 0, &[11])).await.unwrap();
    assert_eq!(done.into_inner().moved, 1);
    wait_for("it is there", || async { (other.told() == 1 && node.told() == 2).then_some(()) })
        .await;
    end(group).await;
}

/// Milvus is told "done" only once its shard leaders have acknowledged it. Those of our own
/// protocol do not acknowledge every view in the log, so nobody may wait for them.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_milvus_port_says_that_what_our_own_workers_serve_is_loaded() {
    let free = ([127, 0, 0, 1], 0).into();
    let group = Group::start_with(1, |config| config.milvus.listen = Some(free)).await;
    let mut query = Query::connect(&group).await;
    query.collection(1, &[CH], &[11, 12]).await;
    let _node = QueryNode::start(&group, "a").await;
    query.load(1, 1).await.unwrap();
    query.loaded(1).await;
    let address = format!("http://{}", group.milvus_address(0));
    let mut milvus = QueryCoordClient::connect(address).await.unwrap();
    let shown = milvus.show_collections(ShowCollectionsRequest::default()).await.unwrap();
    assert_eq!(shown.get_ref().in_memory_percentages, [100]);
    assert_eq!(shown.get_ref().refresh_progress, [100]);
    let asked = ShowPartitionsRequest { collection_id: 1, ..Default::default() };
    let shown = milvus.show_partitions(asked).await.unwrap().into_inner().in_memory_percentages;
    assert!(!shown.is_empty() && shown.iter().all(|percent| *percent == 100), "{shown:?}");
    end(group).await;
}
