//! Goal and method as in `query_codes`: the numbers about channels, segments and nodes.

use client::proto as v1;
use tests::harness::{Group, wait_for};
use tonic::{Code, Status};

use crate::api::revision;
use crate::query_codes::{CH, create, empty, end, loaded, set};
use crate::query_node::{Behaviour, QueryNode, by_id, expect_code};

fn transfer(source: u64, target: u64, segments: &[u64]) -> v1::TransferSegmentsRequest {
    v1::TransferSegmentsRequest {
        write: None,
        source_node_id: source,
        target_node_id: target,
        collection_id: 1,
        segment_ids: segments.to_vec(),
    }
}

async fn revoke(group: &Group, node_id: u64) {
    let node = Some(v1::NodeRef { node_id, ..Default::default() });
    group.operator().revoke_node(v1::RevokeNodeRequest { write: None, node }).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn code_500_an_unknown_channel() {
    let (group, mut query, node) = loaded().await;
    let request = v1::GetShardViewRequest {
        read: None,
        replica_id: query.replicas(1).await[0].replica_id,
        channel: String::from("nobody"),
    };
    let status = query.collections.get_shard_view(request).await.unwrap_err();
    expect_code(&status, 500, "CHANNEL_NOT_FOUND", Code::NotFound);
    let other = QueryNode::start(&group, "b").await;
    let request = v1::TransferChannelsRequest {
        write: None,
        source_node_id: other.id,
        target_node_id: node.id,
        collection_id: 1,
        channels: vec![CH.to_owned()],
    };
    let status = query.placement.transfer_channels(request).await.unwrap_err();
    expect_code(&status, 500, "CHANNEL_NOT_FOUND", Code::NotFound);
    end(group).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn code_501_and_602_what_another_node_lacks() {
    let (group, mut query, node) = loaded().await;
    set(&group, "auto_balance", "false").await;
    let off = v1::SetBalanceRequest { active: false, ..Default::default() };
    query.placement.set_balance(off).await.unwrap();
    let other = QueryNode::start(&group, "b").await;
    let compare = |source_node_id, target_node_id| v1::CheckDistributionRequest {
        read: None,
        source_node_id,
        target_node_id,
    };
    let status = query.placement.check_distribution(compare(node.id, other.id)).await.unwrap_err();
    expect_code(&status, 501, "CHANNEL_LACK", Code::FailedPrecondition);
    query.placement.check_distribution(compare(other.id, node.id)).await.unwrap();
    query.placement.transfer_segments(transfer(node.id, other.id, &[11])).await.unwrap();
    wait_for("the segment has moved", || async {
        (query.tasks().await.total == 0 && other.told() == 1).then_some(())
    })
    .await;
    let status = query.placement.check_distribution(compare(other.id, node.id)).await.unwrap_err();
    expect_code(&status, 602, "SEGMENT_LACK", Code::FailedPrecondition);
    end(group).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn code_503_a_channel_that_nobody_can_serve() {
    let (group, query, node) = loaded().await;
    revoke(&group, node.id).await;
    let status = query.leaders(1, false).await.unwrap_err();
    expect_code(&status, 503, "CHANNEL_NOT_AVAILABLE", Code::Unavailable);
    let marked = query.leaders(1, true).await.unwrap();
    assert!(marked.shards[0].leaders.is_empty(), "never a node that is gone");
    let progress = query.progress(1).await;
    assert!(!progress.readable && progress.waiting_for.contains("has no node"), "{progress:?}");
    assert!(progress.unblocked_by.contains("a query node joins"), "{progress:?}");
    let health = query.placement.clone().check_health(v1::CheckHealthRequest::default()).await;
    let health = health.unwrap().into_inner();
    assert!(!health.healthy && health.reasons[0].contains("cannot be read"), "{health:?}");
    end(group).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn code_600_and_905_moves_of_what_is_not_there() {
    let (group, mut query, node) = loaded().await;
    let other = QueryNode::start(&group, "b").await;
    let before = revision(&query.wire).await;
    let mut refused = Vec::new();
    for request in [
        transfer(node.id, other.id, &[99]),
        transfer(other.id, node.id, &[11]),
        transfer(999, other.id, &[11]),
        transfer(node.id, 999, &[11]),
    ] {
        refused.push(query.placement.transfer_segments(request).await.unwrap_err());
    }
    expect_code(&refused[0], 600, "SEGMENT_NOT_FOUND", Code::NotFound);
    expect_code(&refused[1], 600, "SEGMENT_NOT_FOUND", Code::NotFound);
    expect_code(&refused[2], 905, "NODE_NOT_AVAILABLE", Code::FailedPrecondition);
    expect_code(&refused[3], 905, "NODE_NOT_AVAILABLE", Code::FailedPrecondition);
    assert_eq!(revision(&query.wire).await, before, "nothing changed");
    end(group).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn code_601_a_segment_that_nobody_has() {
    let (group, mut query) = empty().await;
    query.collection(1, &[CH], &[11]).await;
    let list = |segment_ids| v1::ListSegmentsRequest {
        collection: by_id(1),
        segment_ids,
        ..Default::default()
    };
    let status = query.collections.list_segments(list(vec![11])).await.unwrap_err();
    expect_code(&status, 601, "SEGMENT_NOT_LOADED", Code::FailedPrecondition);
    let status = query.collections.list_segments(list(vec![99])).await.unwrap_err();
    expect_code(&status, 600, "SEGMENT_NOT_FOUND", Code::NotFound);
    end(group).await;
}

/// 604, 605 and 600 as query nodes say them.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn code_605_what_query_nodes_answer_is_told() {
    let (group, mut query) = empty().await;
    query.collection(1, &[CH], &[11]).await;
    let reason = String::from("segment request resource failed[605]");
    let full = Behaviour {
        fails: Some((v1::ItemResult::Exhausted, reason)),
        memory_bytes: 1 << 30,
        ..Default::default()
    };
    let node = QueryNode::start_as(&group, "a", full).await;
    query.load(1, 1).await.unwrap();
    wait_for("the node gets nothing for a while", || async {
        let nodes = group.operator().all_nodes(None).await.ok()?;
        (nodes.first()?.exhausted_until_ms > 0).then_some(())
    })
    .await;
    let progress = query.progress(1).await;
    assert!(progress.waiting_for.contains("605"), "{progress:?}");
    let stuck = query.tasks().await;
    assert!(stuck.tasks.iter().any(|task| task.last_failure.contains("605")), "{stuck:?}");
    set(&group, "exhaustion_penalty_ms", "0").await;
    node.change(|behaviour| behaviour.fails = None);
    end(group).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_move_that_failed_stays_in_the_list_of_tasks() {
    let (group, mut query, node) = loaded().await;
    set(&group, "auto_balance", "false").await;
    let off = v1::SetBalanceRequest { active: false, ..Default::default() };
    query.placement.set_balance(off).await.unwrap();
    let other = QueryNode::start(&group, "b").await;
    let broken = Some((v1::ItemResult::Failed, String::from("the disk is broken")));
    other.change(|behaviour| behaviour.fails = broken);
    query.placement.transfer_segments(transfer(node.id, other.id, &[11])).await.unwrap();
    let failed = wait_for("the move has failed", || async {
        let tasks = query.tasks().await;
        let mut served = tasks.tasks.into_iter().filter(|task| task.state == "serving");
        served.next().filter(|_| tasks.total == 1)
    })
    .await;
    assert_eq!((failed.segment_id, failed.node_id, failed.attempts), (11, node.id, 1));
    assert!(failed.last_failure.contains("the disk is broken"), "{failed:?}");
    end(group).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn code_901_an_unknown_node() {
    let (group, mut query, node) = loaded().await;
    let not_found = |status: Status| expect_code(&status, 901, "NODE_NOT_FOUND", Code::NotFound);
    let nobody = Some(v1::NodeRef { node_id: 999, ..Default::default() });
    let request = v1::GetDistributionRequest { node: nobody, ..Default::default() };
    not_found(query.placement.get_distribution(request).await.unwrap_err());
    let request = v1::CheckDistributionRequest { source_node_id: 999, ..Default::default() };
    not_found(query.placement.check_distribution(request).await.unwrap_err());
    // In another group, so no node of the replica.
    let other = QueryNode::start(&group, "b").await;
    create(&mut query, "rg1", 1, 1).await.unwrap();
    let moved = wait_for("a node is in the other group", || async {
        let nodes = group.operator().all_nodes(None).await.ok()?;
        nodes.into_iter().find(|node| node.resource_group == "rg1")
    })
    .await;
    let (here, away) = if moved.node_id == node.id { (&other, &node) } else { (&node, &other) };
    wait_for("the replica is where its group is", || async {
        let leaders = query.leaders(1, false).await.ok()?;
        (leaders.shards[0].leaders.first()?.node_id == here.id).then_some(())
    })
    .await;
    wait_for("the segments are as well", || async { (here.told() == 3).then_some(()) }).await;
    wait_for("nothing is on its way", || async { (query.tasks().await.total == 0).then_some(()) })
        .await;
    let refused = query.placement.transfer_segments(transfer(here.id, away.id, &[11])).await;
    not_found(refused.unwrap_err());
    end(group).await;
}
