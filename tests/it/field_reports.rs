//! Goal: field reports of sessions that need the wire hold. Method: groups of real coordinators are
//! read while the quorum is lost.

use std::collections::BTreeSet;
use std::time::Duration;

use client::demo::{DemoQueryOptions, DemoQueryWorker};
use client::query::QueryOptions;
use client::{CancellationToken, proto as v1};
use tests::harness::{Group, wait_for};
use tokio::task::JoinHandle;

use crate::query_codes::create;
use crate::query_node::Query;

/// For a write that cannot be committed.
const QUICK: Duration = Duration::from_millis(300);

/// 1. A node of a resource group dies. 2. That it leaves cannot be committed, three times.
/// 3. It can be.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_that_cannot_be_taken_out_is_in_until_it_can() {
    let mut group = Group::start(3).await;
    let mut query = Query::at(&group, group.leader().await).await;
    create(&mut query, "rg1", 2, 2).await.unwrap();
    let [dies, lives] = ["q1", "q2"].map(|name| query_worker(&group, name));
    let [both, one] = [&["q1", "q2"][..], &["q2"]]
        .map(|names| names.iter().map(|name| (*name).to_owned()).collect::<BTreeSet<_>>());
    for at in 0..3 {
        wait_for("both are in the group", || async {
            (names_in_rg1(&group, at).await == both).then_some(())
        })
        .await;
    }
    dies.abort();
    let leave = || v1::RevokeNodeRequest { write: None, node: Some(client::node_named("q1")) };
    let leader = group.leader().await;
    let others = [(leader + 1) % 3, (leader + 2) % 3];
    for at in others {
        group.stop(at).await;
    }
    for _ in 0..3 {
        group.pinned(leader).with_deadline(QUICK).revoke_node(leave()).await.unwrap_err();
        assert_eq!(names_in_rg1(&group, leader).await, both, "nobody reads what is not committed");
    }
    for at in others {
        group.restart(at).await;
    }
    // What was proposed may be committed after all: then the node is unknown already.
    let _ = group.operator().revoke_node(leave()).await;
    for at in 0..3 {
        wait_for("it has left", || async { (names_in_rg1(&group, at).await == one).then_some(()) })
            .await;
    }
    group.check().await;
    lives.abort();
    group.end().await;
}

/// What this member has applied.
async fn names_in_rg1(group: &Group, at: usize) -> BTreeSet<String> {
    let consistency = v1::Consistency::Stale.into();
    let read = Some(v1::ReadOptions { consistency, ..Default::default() });
    let list = v1::ListNodesRequest { read, ..Default::default() };
    let nodes = group.pinned(at).list_nodes(list).await.unwrap().nodes.into_iter();
    nodes.filter(|node| node.resource_group == "rg1").map(|node| node.name).collect()
}

fn query_worker(group: &Group, name: &str) -> JoinHandle<Result<(), client::Error>> {
    let worker = DemoQueryWorker::new(DemoQueryOptions::default());
    let options = QueryOptions::new(group.endpoints(), name);
    tokio::spawn(client::query::run(options, worker, CancellationToken::new()))
}
