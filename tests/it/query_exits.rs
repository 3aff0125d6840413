//! Goal: only a query worker whose address has answered, and now refuses, loses its session early.

use client::proto as v1;
use tests::harness::{Group, own_host, wait_for};
use tokio::net::TcpListener;

use crate::query_node::{Behaviour, QueryNode};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_session_ends_early_only_on_both_signs_and_never_a_writers() {
    let group = Group::start(1).await;
    let values = [("replace_dead_query_nodes", "true"), ("ttl_ms", "600000")];
    let values = values.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
    group.operator().set_settings(v1::SetSettingsRequest { values, write: None }).await.unwrap();
    let mut running = Vec::new();
    for name in ["writer", "walled", "cut-off", "connected", "dead"] {
        let listener = TcpListener::bind((own_host(), 0)).await.unwrap();
        let register = v1::Register {
            name: name.to_owned(),
            address: listener.local_addr().unwrap().to_string(),
            role: if name == "writer" { v1::Role::Data } else { v1::Role::Query }.into(),
            incarnation: String::from("i1"),
            ..Default::default()
        };
        let listener = (name != "walled").then_some(listener);
        let node = QueryNode::register(&group, register, Behaviour::default()).await;
        wait_for("a renewal", || async { (node.reports() > 0).then_some(()) }).await;
        if let Some(listener) = listener.as_ref().filter(|_| name != "writer") {
            // The leader hangs up once it has seen the connection accepted.
            listener.accept().await.unwrap().0.readable().await.unwrap();
        }
        running
            .push((listener.filter(|_| name == "cut-off"), (name == "connected").then_some(node)));
    }
    let left = wait_for("the dead worker's session to end", || async {
        let nodes = group.operator().all_nodes(None).await.ok()?;
        let names = Vec::from_iter(nodes.into_iter().map(|node| node.name));
        names.iter().all(|name| name != "dead").then_some(names)
    });
    assert_eq!(left.await, ["writer", "walled", "cut-off", "connected"]);
    let nodes = vec![v1::NodeRef { node_id: 0, name: String::from("connected") }];
    let check = group.operator().check_stop(v1::CheckStopRequest { nodes, ..Default::default() });
    assert_eq!(check.await.unwrap().unresponsive, ["writer", "walled", "cut-off"]);
    drop(running);
    group.end().await;
}
