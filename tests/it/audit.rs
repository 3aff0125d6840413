//! Goal: whoever looks back finds who asked for what, when, what was before, and why.
//! Method: two operators and three coordinators of which each leads for a while.

use client::proto as v1;
use client::{Operator, Options};
use tests::harness::{Group, wait_for};

use crate::cluster::worker;
use crate::query_codes::{empty, end};
use crate::query_node::spec;
use crate::verdicts::{ask, command};

async fn audit(group: &Group) -> Vec<v1::EventRecord> {
    let request = v1::ListEventsRequest { audit: true, ..Default::default() };
    group.operator().list_events(request).await.unwrap().records
}

fn operator(group: &Group, actor: &str) -> Operator {
    let options = Options { actor: actor.to_owned(), ..Options::default() };
    Operator::connect(&group.endpoints(), options)
}

async fn set(operator: &Operator, name: &str, value: &str) {
    let values = [(name.to_owned(), value.to_owned())].into();
    operator.set_settings(v1::SetSettingsRequest { write: None, values }).await.unwrap();
}

/// Who, what, before, after and why of each change.
fn lines(records: &[v1::EventRecord]) -> Vec<String> {
    let line = |record: &v1::EventRecord, change: &v1::Change| {
        assert!(record.at_ms > 0 && record.revision > 0 && !change.was_forgotten, "{record:?}");
        let (was, now) = (&change.was, change.now.split(" until ").next().unwrap());
        format!("{} {}: {was} -> {now} {}", record.actor, change.what, record.reason)
    };
    let of = |record: &v1::EventRecord| {
        record.changes.iter().map(|change| line(record, change)).collect::<Vec<_>>()
    };
    records.iter().flat_map(of).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_audit_names_everything_that_was_asked_for() {
    let group = Group::start(3).await;
    let (ann, bob) = (operator(&group, "ann"), operator(&group, "bob"));
    let running = worker(&group, "w1");
    let node = wait_for("the worker is up", || async {
        group.operator().all_nodes(None).await.ok()?.first().map(|node| node.node_id)
    })
    .await;
    let before = audit(&group).await.len();
    set(&ann, "balance_moves_max", "4").await;
    set(&bob, "balance_moves_max", "2").await;
    set(&bob, "balancer", "score").await;
    group.next_leader().await;
    let named = || Some(client::node_named("w1"));
    let drain = v1::DrainNodeRequest { node: named(), ..Default::default() };
    ann.drain_node(drain).await.unwrap();
    bob.undrain_node(v1::UndrainNodeRequest { node: named(), write: None }).await.unwrap();
    let name = String::from("w1");
    let freeze = v1::FreezeNodeRequest { name: name.clone(), ..Default::default() };
    ann.freeze_node(freeze).await.unwrap();
    ann.thaw_node(v1::ThawNodeRequest { name, write: None }).await.unwrap();
    group.next_leader().await;
    let pause = v1::SetBalanceRequest {
        reason: String::from("upgrade"),
        duration_ms: 3_600_000,
        ..Default::default()
    };
    bob.set_balance(pause).await.unwrap();
    let resume = v1::SetBalanceRequest { active: true, ..Default::default() };
    ann.set_balance(resume).await.unwrap();
    let found = lines(&audit(&group).await[before..]);
    let expected = [
        "ann balance_moves_max: 8 -> 4 ".to_owned(),
        "bob balance_moves_max: 4 -> 2 ".to_owned(),
        "bob balancer: weighted -> score ".to_owned(),
        format!("ann node n{node} w1: up -> draining "),
        format!("bob node n{node} w1: draining -> up "),
        "ann worker w1: not frozen -> frozen ".to_owned(),
        "ann worker w1: frozen -> not frozen ".to_owned(),
        "bob checker balance: on -> paused by \"bob\" upgrade".to_owned(),
    ];
    assert_eq!(found[..8], expected);
    assert!(found[8].starts_with("ann checker balance: paused by \"bob\" until "), "{found:?}");
    assert!(found[8].ends_with(" -> on ") && found.len() == 9, "{found:?}");
    // From a revision on, what was before is still known.
    let last = audit(&group).await.pop().unwrap();
    let from_revision = last.revision;
    let request = v1::ListEventsRequest { audit: true, from_revision, ..Default::default() };
    assert_eq!(ann.list_events(request).await.unwrap().records, [last]);
    let channel = String::from("c");
    let both = v1::ListEventsRequest { audit: true, channel, ..Default::default() };
    assert!(ann.list_events(both).await.unwrap_err().to_string().contains("audit"));
    running.leave().await;
    group.check().await;
    group.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_audit_has_whatever_destroys_and_nothing_that_only_adds() {
    use v1::catalog_change::Change;
    let (group, mut query) = empty().await;
    group.watch(&["removed", "dropped"]).await;
    query.collection(1, &["ch"], &[11, 12]).await;
    query.collection(1, &["ch"], &[13]).await;
    assert_eq!(audit(&group).await, []);
    let renamed = v1::CollectionSpec { name: String::from("new"), ..spec(1, &["ch"]) };
    query.put(vec![Change::Collection(renamed)]).await.unwrap();
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("catalogue.json");
    let pruned = r#"{"collections": [{"collection_id": 1, "name": "new", "channels": ["ch"],
        "partitions": [{"partition_id": 1, "name": "_default"}], "segments": []}]}"#;
    std::fs::write(&file, pruned).unwrap();
    let prune = format!("collection put --prune --file {}", file.display());
    for line in [&prune, "collection drop new", "channel remove removed", "channel drop dropped"] {
        let done = ask(&group, &format!("{line} --actor ann"));
        assert!(done.status.success(), "{done:?}");
    }
    let records = audit(&group).await;
    let expected = [
        r#" collection 1: "c1" -> "new" "#,
        "ann segments 11, 12, 13 of collection 1: present -> removed ",
        r#"ann collection 1: "new" -> dropped "#,
    ];
    assert_eq!(lines(&records), expected);
    let commands: Vec<&str> = records[3..].iter().map(|record| &*record.caused_by).collect();
    assert_eq!(commands, ["RemoveChannel removed", "MarkDropped dropped"]);
    end(group).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_audit_is_filtered_by_actor_and_limited_to_the_newest() {
    let group = Group::start(1).await;
    for (value, actor) in (1..).zip(["anna", "bob", "cli:anna", "anna", "joanna"]) {
        set(&operator(&group, actor), "balance_moves_max", &value.to_string()).await;
    }
    let values = |line: &str| -> String {
        // The variable says who asks, not whose changes are wanted.
        let mut command = command(&group, line);
        let listed = command.args(["-o", "json"]).env("QUORATE_ACTOR", "bob").output().unwrap();
        let records = serde_json::Deserializer::from_slice(&listed.stdout).into_iter();
        let now = |record: serde_json::Value| record["changes"][0]["now"].to_string();
        records.map(Result::unwrap).map(now).collect::<String>().replace('"', "")
    };
    assert_eq!(values("events --audit"), "12345");
    assert_eq!(values("events --audit --actor anna"), "134");
    assert_eq!(values("--actor anna events --audit --limit 2"), "34");
    assert_eq!(values("events --audit --limit 2"), "45");
    assert_eq!(values("events --audit --limit 2 --from 0"), "12");
    end(group).await;
}
