//! Goal: a shard leader learns what it has to search: each row once, whatever is loaded ahead of
//! time. Method: a leader that does not say that it knows holds the next target back.

use client::proto as v1;
use client::proto::catalog_change::Change;
use tests::harness::{Group, wait_for};

use crate::query_node::{Query, QueryNode, segment};

const CHANNEL: &str = "by-dev_1v0";

async fn view(query: &Query) -> v1::GetShardViewResponse {
    let replica_id = query.replicas(1).await[0].replica_id;
    let request =
        v1::GetShardViewRequest { read: None, replica_id, channel: String::from(CHANNEL) };
    query.collections.clone().get_shard_view(request).await.unwrap().into_inner()
}

/// Sealed segments that are searched, those that are not yet, and growing ones.
fn parts(view: &v1::GetShardViewResponse) -> (Vec<u64>, Vec<u64>, Vec<u64>) {
    let of = |next_only: bool| {
        let routes = view.routes.iter().filter(move |route| route.next_only == next_only);
        routes.map(|route| route.segment_id).collect()
    };
    (of(false), of(true), view.growing.clone())
}

/// Waits until the view has these parts, and gives the version of its target.
async fn shows(query: &Query, wanted: (&[u64], &[u64], &[u64])) -> u64 {
    let what = format!("the view is {wanted:?}");
    let wanted = (wanted.0.to_vec(), wanted.1.to_vec(), wanted.2.to_vec());
    wait_for(&what, || async {
        let view = view(query).await;
        (parts(&view) == wanted).then_some(view.target_version)
    })
    .await
}

async fn change(query: &mut Query, change: v1::SegmentChange) {
    let change = v1::SegmentChange { collection_id: 1, ..change };
    query.put(vec![Change::Segments(change)]).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_is_compacted_is_searched_once() {
    let group = Group::start(1).await;
    let mut query = Query::connect(&group).await;
    query.collection(1, &[CHANNEL], &[11, 12]).await;
    let node = QueryNode::start(&group, "a").await;
    query.load(1, 1).await.unwrap();
    query.loaded(1).await;
    let before = shows(&query, (&[11, 12], &[], &[])).await;
    node.change(|behaviour| behaviour.blind = true);
    let put = vec![segment(13, CHANNEL)];
    change(&mut query, v1::SegmentChange { put, remove: vec![11, 12], ..Default::default() }).await;
    assert_eq!(shows(&query, (&[11, 12], &[13], &[])).await, before, "the same target as before");
    node.change(|behaviour| behaviour.blind = false);
    assert!(shows(&query, (&[13], &[], &[])).await > before, "the next target");
    group.check().await;
    group.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_is_handed_off_under_its_own_id_is_searched_once() {
    let group = Group::start(1).await;
    let mut query = Query::connect(&group).await;
    query.collection(1, &[CHANNEL], &[11]).await;
    let grow = v1::GrowingSpec {
        segment_id: 20,
        partition_id: 1,
        channel: String::from(CHANNEL),
        rows: 50,
    };
    change(&mut query, v1::SegmentChange { grow: vec![grow], ..Default::default() }).await;
    let node = QueryNode::start(&group, "a").await;
    query.load(1, 1).await.unwrap();
    query.loaded(1).await;
    shows(&query, (&[11], &[], &[20])).await;
    node.change(|behaviour| behaviour.blind = true);
    change(&mut query, v1::SegmentChange { put: vec![segment(20, CHANNEL)], ..Default::default() })
        .await;
    shows(&query, (&[11], &[20], &[20])).await;
    node.change(|behaviour| behaviour.blind = false);
    shows(&query, (&[11, 20], &[], &[])).await;
    group.check().await;
    group.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_shard_is_searched_as_what_is_prepared() {
    let group = Group::start(1).await;
    let mut query = Query::connect(&group).await;
    query.collection(1, &[CHANNEL], &[11]).await;
    let node = QueryNode::start(&group, "a").await;
    query.load(1, 1).await.unwrap();
    query.loaded(1).await;
    node.change(|behaviour| behaviour.blind = true);
    // The current target does not have the channel: its leader serves all of it from the moment
    // that the next one is promoted, which is before it can hear of that.
    let other = "by-dev_1v1";
    let spec = crate::query_node::spec(1, &[CHANNEL, other]);
    let put = vec![segment(30, other)];
    let segments = v1::SegmentChange { collection_id: 1, put, ..Default::default() };
    // Both at once: a target with the channel alone would need nobody's word to be promoted.
    query.put(vec![Change::Collection(spec), Change::Segments(segments)]).await.unwrap();
    let replica_id = query.replicas(1).await[0].replica_id;
    wait_for("what is prepared to be searched in the new shard", || async {
        let channel = String::from(other);
        let request = v1::GetShardViewRequest { read: None, replica_id, channel };
        let view = query.collections.clone().get_shard_view(request).await.ok()?.into_inner();
        (parts(&view) == (vec![30], vec![], vec![])).then_some(())
    })
    .await;
    node.change(|behaviour| behaviour.blind = false);
    query.loaded(1).await;
    group.check().await;
    group.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_channel_that_its_leader_has_lost_is_assigned_again() {
    let group = Group::start(1).await;
    let mut query = Query::connect(&group).await;
    query.collection(1, &[CHANNEL], &[11]).await;
    let node = QueryNode::start(&group, "a").await;
    query.load(1, 1).await.unwrap();
    query.loaded(1).await;
    let key = (query.replicas(1).await[0].replica_id, String::from(CHANNEL));
    let told = || node.seen.lock().unwrap().items.get(&key).filter(|it| !it.release).cloned();
    let before = told().unwrap();
    let mut lost = v1::ItemAck { key: before.key, epoch: before.epoch, ..Default::default() };
    lost.set_result(v1::ItemResult::Failed);
    node.change(|behaviour| behaviour.stray.push(lost));
    wait_for("the channel to be assigned under a new epoch", || async {
        told().filter(|it| it.epoch > before.epoch)
    })
    .await;
    query.loaded(1).await;
    shows(&query, (&[11], &[], &[])).await;
    group.check().await;
    group.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_view_names_what_nobody_serves() {
    let group = Group::start(1).await;
    let mut query = Query::connect(&group).await;
    query.collection(1, &[CHANNEL], &[11, 12, 13, 14]).await;
    let (leader, other) =
        (QueryNode::start(&group, "a").await, QueryNode::start(&group, "b").await);
    query.load(1, 1).await.unwrap();
    query.loaded(1).await;
    leader.change(|behaviour| behaviour.idle = true);
    let node = Some(v1::NodeRef { node_id: other.id, name: String::new() });
    group.operator().revoke_node(v1::RevokeNodeRequest { node, write: None }).await.unwrap();
    let view = view(&query).await;
    assert_eq!(parts(&view).0, [11, 12, 13, 14]);
    assert_eq!((view.routes.iter().filter(|it| it.node_id == 0).count(), view.missing), (2, 2));
    assert_eq!((view.nodes[0].node_id, view.nodes[0].address.as_str()), (0, "0.0.0.0:0"));
    group.end().await;
}
