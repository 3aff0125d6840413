//! Goal: a read of the past answers what the same read answered then, and nothing else does.
//! Method: a drawn history whose answers are recorded live, across snapshots and a restart.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use client::Operator;
use client::proto::admin_service_client::AdminServiceClient;
use client::proto::find_moment_request::By;
use client::proto::{self as v1, FindMomentRequest};
use futures::future::join_all;
use serde_json::{Value, json};
use sim::Rng;
use tests::harness::{Group, wait_for};
use tonic::transport::Endpoint;

use crate::cluster::{Running, worker};
use crate::etcd_http::{Http, alone};
use crate::query_codes::{end, loaded, set};
use crate::verdicts::ask;

/// A revision and its answers; none if it changed meanwhile.
async fn answers(operator: &Operator) -> Option<(u64, Vec<String>)> {
    let status = operator.get_status(Default::default()).await.unwrap();
    let counts = (status.nodes_up, status.nodes_down, status.channels);
    let mut all = vec![format!("{counts:?}")];
    macro_rules! record {
        ($($call:ident)+) => {$(
            let mut answer = operator.$call(Default::default()).await.unwrap();
            answer.header = None;
            all.push(format!("{answer:?}"));
        )+};
    }
    record!(list_nodes list_channels list_collections list_resource_groups get_settings);
    let revision = status.header?.revision;
    for descending in [false, true] {
        let request = v1::ListEventsRequest { descending, page_size: 1_000, ..Default::default() };
        let records = operator.list_events(request).await.unwrap().records;
        if records.iter().any(|record| record.revision > revision) {
            return None;
        }
        all.push(records.len().to_string());
    }
    Some((revision, all))
}

async fn registered(group: &Group, name: &str) -> Running {
    let running = worker(group, name);
    wait_for("the worker is up", || async {
        let nodes = group.operator().all_nodes(None).await.ok()?;
        nodes.into_iter().find(|node| node.name == name && node.status() == v1::NodeStatus::Up)
    })
    .await;
    running
}

async fn expect_recorded(group: &Group, mut recorded: Vec<(u64, Vec<String>)>, rng: &mut Rng) {
    while !recorded.is_empty() {
        let then = recorded.swap_remove(rng.index(recorded.len()));
        assert_eq!(answers(&group.operator().at_revision(then.0)).await, Some(then));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_past_answers_as_the_present_did() {
    let (mut group, mut query, _node) = loaded().await;
    let (rng, mut recorded) = (&mut Rng::new(31), Vec::new());
    let (_staying, mut workers) = (registered(&group, "w1").await, Vec::new());
    for step in 2..30 {
        let name = format!("n{step}");
        match rng.index(5) {
            0 => workers.push(registered(&group, &name).await),
            1 if !workers.is_empty() => workers.remove(0).leave().await,
            2 => set(&group, "balance_moves_max", &step.to_string()).await,
            3 => {
                query.collection(step, &[&name], &[step * 100]).await;
                query.load(step, 1).await.unwrap();
            }
            _ => drop(group.watch(&[&name]).await),
        }
        recorded.push(wait_for("answers of one revision", || answers(group.operator())).await);
        if step % 10 == 0 {
            registered(&group, "passing").await.leave().await;
            group.operator().take_snapshot(v1::TakeSnapshotRequest {}).await.unwrap();
        }
    }
    expect_recorded(&group, recorded.clone(), rng).await;
    assert!(recorded.last().unwrap().1[1].contains("EndedNode"));
    let before = group.operator().get_timeline(Default::default()).await.unwrap();
    let changes: u64 = before.buckets.iter().map(|bucket| bucket.changes).sum();
    assert_eq!((before.oldest.unwrap().revision, changes), (1, before.present.unwrap().revision));
    group.stop(0).await;
    group.restart(0).await;
    group.leader().await;
    expect_recorded(&group, recorded, rng).await;
    let after = group.operator().get_timeline(Default::default()).await.unwrap();
    assert!(before.marks.iter().any(|mark| mark.text == "query node a came up"));
    for mark in &before.marks {
        assert!(
            after.marks.iter().any(|it| (it.revision, &it.text) == (mark.revision, &mark.text))
        );
    }
    end(group).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_revision_of_a_shared_entry_is_found_without_a_quorum() {
    let mut group = Group::start(3).await;
    let names = Vec::from_iter((0..40).map(|number| format!("c{number}")));
    let watch = async |name: &String| group.watch(&[name]).await;
    let mut revisions = join_all(names.iter().map(watch)).await;
    revisions.sort_unstable();
    let operator = group.pinned(0);
    let records = operator.list_events(Default::default()).await.unwrap().records;
    assert!(records.windows(2).any(|pair| pair[0].index == pair[1].index));
    group.stop(1).await;
    group.stop(2).await;
    for (before, revision) in revisions.into_iter().enumerate().rev() {
        let then = operator.at_revision(revision);
        assert_eq!(
            then.list_channels(Default::default()).await.unwrap().channels.len(),
            before + 1
        );
        let findings = then.list_findings(Default::default()).await.unwrap().findings;
        let reasons = Vec::from_iter(findings.iter().map(|finding| &finding.reason));
        assert_eq!(reasons, ["channels_without_node", "past"]);
    }
    for pair in records.windows(2).filter(|pair| pair[0].at_ms < pair[1].at_ms) {
        for at_ms in [pair[0].at_ms, pair[1].at_ms - 1] {
            let asked = FindMomentRequest { by: Some(By::AtMs(at_ms)), ..Default::default() };
            let found = operator.find_moment(asked).await;
            assert_eq!(found.unwrap().moment.unwrap().revision, pair[0].revision);
        }
    }
    group.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn commands_show_what_changed_and_writes_refuse_the_past() {
    let (group, mut query, _node) = loaded().await;
    let then = query.tasks().await.header.unwrap().revision;
    query.release(1).await;
    let text = |line: &str| String::from_utf8(ask(&group, line).stdout).unwrap();
    text("balance pause --reason upgrade --actor ann");
    let mark: Value = text("events --notable --actor ann -o json").parse().unwrap();
    assert_eq!([&mark["text"], &mark["reason"]], ["the balance checker was paused", "upgrade"]);
    let diff = text(&format!("diff {then}"));
    assert!(diff.contains("not loaded") && diff.contains("upgrade"), "{diff}");
    assert!(text(&format!("diff {then} {then}")).starts_with("no differences"));
    let status: Value = text(&format!("status --at {then} -o json")).parse().unwrap();
    assert_eq!((&status["revision"], &status["has_quorum"]), (&json!(then), &Value::Null));
    for line in [
        "node list --at 0",
        "node list --at 1h",
        "node freeze a --at 1",
        "diff 99999",
        "node list --at 2999-01-01T00:00:00Z",
    ] {
        let refused = ask(&group, line);
        assert!(!refused.status.success() && refused.stdout.is_empty(), "{line}");
    }
    assert!(group.operator().at_revision(then).list_cleaners(Default::default()).await.is_err());
    let channel = Endpoint::try_from(format!("http://{}", group.client_address(0))).unwrap();
    let mut request = tonic::Request::new(v1::TakeSnapshotRequest {});
    request.metadata_mut().insert("quorate-at", then.into());
    let refused = AdminServiceClient::new(channel.connect_lazy()).take_snapshot(request).await;
    assert!(refused.unwrap_err().message().contains("only to the present"));
    end(group).await;
}

#[test]
fn keys_are_compared_and_shown_as_they_were() {
    let (group, etcd) = &mut alone();
    let change = |route, key: &str| etcd.must(route, json!({ "key": STANDARD.encode(key) }));
    for key in ["gone", "kept", "rewritten"] {
        change("kv/put", key);
    }
    let then = group.must("status")["revision"].clone();
    let listed = group.must("keys list");
    change("kv/deleterange", "gone");
    for key in ["new", "newer", "rewritten"] {
        change("kv/put", key);
    }
    assert_eq!(group.must(&format!("keys list --at {then}")), listed);
    let keys = &group.must(&format!("diff {then} --limit 1"))["sections"][0];
    let rows = json!([{ "what": "gone", "was": "0 bytes, version 1, mod revision 2", "now": "" }]);
    assert_eq!(
        *keys,
        json!({ "name": "keys", "added": 2, "removed": 1, "changed": 1, "rows": rows })
    );
    let headers =
        format!("Host: localhost\r\nContent-Type: application/json\r\nquorate-at: {then}");
    let page = Http::at(&group.members[0].addresses.http).with(&headers);
    let gone = json!({ "key": STANDARD.encode("gone") }).to_string();
    let shown: Value = page.send("POST /ui/api/DescribeKey", &gone).all().1.parse().unwrap();
    assert_eq!(shown["header"]["revision"], then.to_string().as_str());
    assert_eq!(page.send("POST /ui/api/ListMembers", "{}").all().0, 400);
}
