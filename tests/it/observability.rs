//! Goal: what is told of a group is true and complete: no series of what is gone, a state and a
//! reason for every load, readiness only with a quorum. Method: what users of other coordinators
//! met, against real coordinators.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use client::proto as v1;
use client::proto::catalog_change::Change;
use proto::etcdserverpb::PutRequest;
use proto::etcdserverpb::kv_client::KvClient;
use raft::MemoryDisk;
use server::config::Config;
use tests::harness::{Group, wait_for};
use tonic::Code;
use tonic::transport::Channel;

use crate::cluster::{all_watched, quick_sessions, worker};
use crate::history::page;
use crate::query_codes::{empty, end, loaded, set};
use crate::query_node::{Query, QueryNode, expect_code, segment};
use crate::verdicts::ask;

/// Series with their values.
async fn series(group: &Group) -> BTreeMap<String, u64> {
    let text = page(group, 0, "/metrics").await;
    let lines = text.lines().filter(|line| line.starts_with("quorate_"));
    let pair = |line: &str| {
        let (name, value) = line.rsplit_once(' ')?;
        Some((name.to_owned(), value.parse().ok()?))
    };
    lines.filter_map(pair).collect()
}

/// Names of all labels.
fn labels(series: &BTreeMap<String, u64>) -> BTreeSet<String> {
    let of = |name: &String| {
        let (_, labels) = name.split_once('{')?;
        labels.split_once('=').map(|(label, _)| label.to_owned())
    };
    series.keys().filter_map(of).collect()
}

/// Every label has values of a fixed list, or names groups or live workers: none can grow with
/// collections or past sessions. A new label has to be added here, and thought about.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_series_is_left_of_what_was_dropped() {
    let (group, mut query) = empty().await;
    let _node = QueryNode::start(&group, "a").await;
    let before = series(&group).await;
    let gone = QueryNode::start(&group, "b").await;
    assert_eq!(series(&group).await[r#"quorate_worker_memory_bytes{worker="b"}"#], 1 << 30);
    let node = Some(v1::NodeRef { node_id: gone.id, name: String::new() });
    group.operator().revoke_node(v1::RevokeNodeRequest { node, write: None }).await.unwrap();
    let ids = 1..=50_u64;
    for id in ids.clone() {
        query.collection(id, &[&format!("ch_{id}v0")], &[]).await;
        query.load(id, 1).await.unwrap();
    }
    query.loaded(50).await;
    for id in ids {
        query.release(id).await;
        query.put(vec![Change::DropCollection(id)]).await.unwrap();
    }
    wait_for("everything is released", || async { (query.tasks().await.total == 0).then_some(()) })
        .await;
    let after = series(&group).await;
    let known = [
        "event", "group", "how", "kind", "le", "phase", "port", "reason", "state", "status",
        "worker",
    ];
    assert_eq!(labels(&after).difference(&known.map(str::to_owned).into()).count(), 0, "{after:?}");
    // A reason appears when a move is refused for the first time, a method with its first call.
    let names = |series: &BTreeMap<String, u64>| -> Vec<String> {
        series
            .keys()
            .filter(|name| !name.contains("{reason=") && !name.contains("method="))
            .cloned()
            .collect()
    };
    assert_eq!(names(&after), names(&before));
    end(group).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn syncs_commits_and_calls_are_timed_and_no_caller_can_invent_a_series() {
    const DELAY: Duration = Duration::from_millis(20);
    let (disk, free) = (MemoryDisk::default(), Some(([127, 0, 0, 1], 0).into()));
    let open = |config: &mut Config| (config.etcd_listen, config.milvus.listen) = (free, free);
    let group = Group::waiting_on(vec![Some(disk.clone())], open).await.bootstrapped().await;
    let connect =
        |address| Channel::from_shared(format!("http://{address}")).unwrap().connect_lazy();
    let mut etcd = KvClient::new(connect(group.etcd_address(0)));
    let before = series(&group).await;
    disk.set_sync_delay(DELAY);
    for _ in 0..5 {
        etcd.put(PutRequest { key: "k".into(), ..Default::default() }).await.unwrap();
    }
    let milvus = connect(group.bound(0).milvus.unwrap());
    for method in ["GetComponentStates", "Invented", "Invented/GetComponentStates"] {
        let path = format!("/milvus.proto.query.QueryCoord/{method}").parse().unwrap();
        let mut grpc = tonic::client::Grpc::new(milvus.clone());
        grpc.ready().await.unwrap();
        let codec = tonic_prost::ProstCodec::<(), ()>::default();
        let answer = grpc.unary(tonic::Request::new(()), path, codec).await;
        assert_eq!(answer.is_ok(), method == "GetComponentStates", "{answer:?}");
    }
    let after = series(&group).await;
    let rise = |name: &str| after[name] - before.get(name).unwrap_or(&0);
    let put = "port=\"etcd\",method=\"Put\"";
    for (name, labels) in [("raft_log_sync", ""), ("commit", ""), ("call", put)] {
        let bucket = |le: &str| {
            let start = format!("quorate_{name}_duration_seconds_bucket");
            let is_it = |it: &&String| {
                it.starts_with(&start)
                    && it.contains(labels)
                    && it.contains(&format!("le=\"{le}\""))
            };
            rise(after.keys().find(is_it).unwrap())
        };
        assert!(bucket("+Inf") - bucket("0.016") >= 5, "{name}: {after:?}");
    }
    assert_eq!(rise(&format!("quorate_call_duration_seconds_count{{{put}}}")), 5);
    let of_milvus = after.iter().filter(|(name, _)| name.contains("_count{port=\"milvus\""));
    let only = "quorate_call_duration_seconds_count{port=\"milvus\",method=\"GetComponentStates\"}";
    assert_eq!(of_milvus.collect::<Vec<_>>(), [(&only.to_owned(), &1)]);
    group.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_dead_node_counts_as_down_and_for_nothing_else() {
    let (group, _query) = empty().await;
    quick_sessions(&group).await;
    let (node, _other) = (QueryNode::start(&group, "a").await, QueryNode::start(&group, "b").await);
    let capacity = "quorate_query_memory_bytes{kind=\"capacity\"}";
    let nodes = "quorate_query_nodes{group=\"__default_resource_group\"}";
    let both = series(&group).await;
    assert_eq!((both[capacity], both[nodes]), (2 << 30, 2));
    drop(node);
    let one = wait_for("its session has expired", || async {
        let series = series(&group).await;
        (series[nodes] == 1).then_some(series)
    })
    .await;
    assert_eq!(one[capacity], 1 << 30);
    assert_eq!(one["quorate_nodes{status=\"down\"}"], 1);
    end(group).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn memory_in_use_falls_when_all_is_released() {
    let (group, mut query, _node) = loaded().await;
    let used = || async { series(&group).await["quorate_query_memory_bytes{kind=\"used\"}"] };
    assert!(used().await >= 2_000);
    query.release(1).await;
    wait_for("nothing is in use", || async { (used().await == 0).then_some(()) }).await;
    end(group).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn five_states_of_a_collection_are_told_apart() {
    let (group, mut query, node) = loaded().await;
    for id in 2..=5 {
        query.collection(id, &[&format!("ch_{id}v0")], &[id * 10]).await;
    }
    query.load(4, 1).await.unwrap();
    query.loaded(4).await;
    // From now on the node neither loads nor releases anything.
    node.change(|behaviour| behaviour.idle = true);
    query.load(3, 1).await.unwrap();
    query.release(4).await;
    query.put(vec![Change::DropCollection(5)]).await.unwrap();
    let state = async |id| {
        let progress = query.progress(id).await;
        let tasks = query.tasks().await.tasks.into_iter();
        let leaving = tasks.filter(|task| task.collection_id == id && task.state == "leaving");
        (progress.status(), progress.percent, leaving.count())
    };
    assert_eq!(state(1).await, (v1::LoadStatus::Loaded, 100, 0), "loaded");
    assert_eq!(state(2).await, (v1::LoadStatus::NotLoaded, 0, 0), "never loaded");
    assert_eq!(state(3).await, (v1::LoadStatus::Loading, 0, 0), "being loaded");
    assert_eq!(state(4).await, (v1::LoadStatus::NotLoaded, 0, 2), "being released");
    let request = v1::GetLoadProgressRequest { read: None, collection_ids: vec![5] };
    let dropped = query.collections.get_load_progress(request).await.unwrap_err();
    expect_code(&dropped, 100, "COLLECTION_NOT_FOUND", Code::NotFound);
    end(group).await;
}

/// Waits until a load says that it waits for this, and how that would end.
async fn waits(query: &Query, id: u64, what: &str) {
    wait_for(&format!("collection {id} waits: {what}"), || async {
        let progress = query.progress(id).await;
        let told = progress.waiting_for.contains(what) && !progress.unblocked_by.is_empty();
        told.then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_load_that_is_stuck_says_why() {
    let (group, mut query, node) = loaded().await;
    for id in 2..=6 {
        query.collection(id, &[&format!("ch_{id}v0")], &[id * 10]).await;
    }
    node.change(|behaviour| {
        behaviour.fails = Some((v1::ItemResult::Missing, String::from("no such file")));
    });
    query.load(2, 1).await.unwrap();
    waits(&query, 2, "failed: no such file").await;
    query.release(2).await;
    node.change(|behaviour| (behaviour.fails, behaviour.blind) = (None, true));
    query.load(3, 1).await.unwrap();
    waits(&query, 3, "knows it up to revision").await;
    query.release(3).await;
    node.change(|behaviour| behaviour.blind = false);
    assert!(ask(&group, "checker deactivate segment").status.success());
    query.load(4, 1).await.unwrap();
    waits(&query, 4, "the segment checker is paused").await;
    assert!(ask(&group, "checker activate segment").status.success());
    query.loaded(4).await;
    let large = v1::SegmentSpec { bytes: 2 << 30, ..segment(41, "ch_4v0") };
    let put = v1::SegmentChange { collection_id: 4, put: vec![large], ..Default::default() };
    query.put(vec![Change::Segments(put)]).await.unwrap();
    waits(&query, 4, "needs 2 GiB").await;
    node.change(|behaviour| behaviour.idle = true);
    set(&group, "item_loads_per_node_max", "1").await;
    query.load(5, 1).await.unwrap();
    waits(&query, 5, "being loaded").await;
    query.load(6, 1).await.unwrap();
    waits(&query, 6, "loads as much as it may").await;
    let gone = Some(v1::NodeRef { node_id: node.id, ..Default::default() });
    let revoke = v1::RevokeNodeRequest { write: None, node: gone };
    group.operator().revoke_node(revoke).await.unwrap();
    waits(&query, 1, "has no node").await;
    end(group).await;
}

/// A member is ready only while it knows a leader; it lives all the same, and the group finds
/// itself again without anybody's help.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nobody_is_ready_without_a_quorum() {
    let mut group = Group::start(3).await;
    for at in 0..3 {
        group.stop(at).await;
    }
    group.restart(0).await;
    assert!(page(&group, 0, "/livez").await.starts_with("HTTP/1.1 200"));
    assert!(page(&group, 0, "/readyz").await.starts_with("HTTP/1.1 503"));
    assert!(series(&group).await["quorate_raft_has_leader"] == 0, "nor can it serve writes");
    group.restart(1).await;
    wait_for("two of three are ready", || async {
        let ready = page(&group, 0, "/readyz").await.starts_with("HTTP/1.1 200");
        (ready && page(&group, 1, "/readyz").await.starts_with("HTTP/1.1 200")).then_some(())
    })
    .await;
    group.restart(2).await;
    group.check().await;
    group.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn channels_without_a_node_are_not_well() {
    let group = Group::start(1).await;
    quick_sessions(&group).await;
    let reasons = async || {
        let asked = group.operator().check_health(v1::CheckHealthRequest::default()).await;
        asked.unwrap().reasons
    };
    assert_eq!(reasons().await, [""; 0]);
    group.watch(&["c1", "c2"]).await;
    assert_eq!(reasons().await, ["2 channels have no node, the first is c1"]);
    let worker = worker(&group, "only");
    all_watched(&group, 2).await;
    assert_eq!(reasons().await, [""; 0]);
    worker.die();
    wait_for("its silence is told", || async {
        let reasons = reasons().await;
        reasons.iter().any(|why| why.starts_with("data node n1 only has been silent")).then_some(())
    })
    .await;
    group.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn who_looks_for_a_dead_node_is_told_of_its_end() {
    let group = Group::start(1).await;
    let query = Query::connect(&group).await;
    let node = QueryNode::start(&group, "late").await;
    let named = || Some(v1::NodeRef { name: String::from("late"), ..Default::default() });
    group
        .operator()
        .revoke_node(v1::RevokeNodeRequest { write: None, node: named() })
        .await
        .unwrap();
    let ask = v1::DescribeNodeRequest { read: None, node: named() };
    let described = group.operator().describe_node(ask).await.unwrap_err();
    let what = Some(v1::explain_request::What::Node(named().unwrap()));
    let ask = v1::ExplainRequest { what, ..Default::default() };
    let explained = query.placement.clone().explain(ask).await.unwrap_err();
    for told in [described.to_string(), explained.message().to_owned()] {
        assert!(told.contains("its last session ended at revision"), "{told}");
    }
    let gone = async || {
        let list = group.operator().list_nodes(v1::ListNodesRequest::default()).await.unwrap();
        list.ended.into_iter().map(|ended| (ended.name, ended.node_id, ended.reason))
    };
    let reason = String::from("it left, or an operator ended it");
    assert!(gone().await.eq([(String::from("late"), node.id, reason)]), "who looks there first");
    drop(node);
    let _node = QueryNode::start(&group, "late").await;
    assert_eq!(gone().await.len(), 0, "it is back");
    group.end().await;
}

/// Only the leader knows what its last plan left and why: nobody gets less without a word.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_the_last_plan_left_is_told_by_the_leader() {
    let group = Group::start(3).await;
    let leader = group.leader().await;
    let follower = (leader + 1) % 3;
    let ask = v1::ListCheckersRequest::default();
    let refused = group.pinned(follower).list_checkers(ask.clone()).await.unwrap_err();
    assert_eq!(refused.reason(), Some("NOT_LEADER"), "{refused}");
    group.pinned(leader).list_checkers(ask.clone()).await.unwrap();
    group.operator().list_checkers(ask.clone()).await.unwrap();
    let consistency = v1::Consistency::Stale.into();
    let read = Some(v1::ReadOptions { consistency, ..Default::default() });
    let stale = v1::ListCheckersRequest { read, ..ask };
    group.pinned(follower).list_checkers(stale).await.unwrap();
    group.end().await;
}
