//! Goal: `health`, `status`, `/readyz?verbose` and the metrics give one verdict, and lists agree
//! with it. Method: real coordinators are brought into trouble, and asked in all four ways.

use std::collections::BTreeSet;
use std::process::{Command, Output};

use client::proto as v1;
use serde_json::Value;
use tests::harness::{Group, wait_for};
use tests::processes::{json, quorate};

use crate::cluster::quick_sessions;
use crate::history::page;
use crate::query_codes::{create, empty, end, loaded};
use crate::query_node::{Behaviour, QueryNode, segment};

/// A command line against the members that run.
pub(crate) fn command(group: &Group, line: &str) -> Command {
    let all: Vec<String> = group.running().iter().map(|at| group.client_address(*at)).collect();
    let mut command = Command::new(quorate());
    command.env("QUORATE_COORDINATORS", all.join(",")).args(line.split(' '));
    command
}

/// Runs it. The coordinators have threads of their own, so the test may block.
pub(crate) fn ask(group: &Group, line: &str) -> Output {
    command(group, line).output().unwrap()
}

fn code(group: &Group, line: &str) -> i32 {
    ask(group, line).status.code().unwrap()
}

/// Waits until the metrics of every member have exactly these reasons, then expects the same of
/// everything else, and these exit codes of `health` and `status`. Gives the findings.
async fn expect(group: &Group, reasons: &[&str], codes: [i32; 2]) -> Vec<Value> {
    let wanted: BTreeSet<&str> = reasons.iter().copied().collect();
    for at in group.running() {
        let metrics = wait_for(&format!("the metrics say {reasons:?}"), || async {
            let text = page(group, at, "/metrics").await;
            let series = text.lines().filter(|line| line.starts_with("quorate_health_findings{"));
            let found = series.filter(|line| !line.ends_with(" 0"));
            let found: BTreeSet<&str> = found.filter_map(|line| line.split('"').nth(1)).collect();
            (found == wanted).then(|| text.clone())
        })
        .await;
        assert!(metrics.contains(&format!("\nquorate_healthy {}\n", u8::from(codes[0] == 0))));
    }
    let answers = ["health -o json", "status -o json"].map(|line| ask(group, line));
    let [health, status] = answers.each_ref().map(json);
    assert_eq!(answers.map(|answer| answer.status.code().unwrap()), codes, "{health:#}");
    assert_eq!(health["healthy"], codes[0] == 0);
    for (one, other) in [("verdict", "verdict"), ("findings", "findings"), ("reasons", "unwell")] {
        assert_eq!(health[one], status[other]);
    }
    let short = group.operator().check_health(v1::CheckHealthRequest::default()).await.unwrap();
    assert_eq!((short.healthy, &Value::from(short.reasons)), (codes[0] == 0, &health["reasons"]));
    let findings = health["findings"].as_array().unwrap();
    let field = |name: &'static str| findings.iter().map(move |one| one[name].as_str().unwrap());
    assert_eq!(field("reason").collect::<BTreeSet<_>>(), wanted);
    let mut texts = vec![page(group, group.running()[0], "/readyz?verbose").await];
    for line in ["health --strict", "status --strict"] {
        let answer = ask(group, line);
        assert_eq!(answer.status.code(), Some(if reasons.is_empty() { 0 } else { 6 }), "{line}");
        texts.push(String::from_utf8(answer.stdout).unwrap());
    }
    for words in field("text").chain(field("remedy")) {
        assert!(!words.is_empty() && texts.iter().all(|text| text.contains(words)), "{texts:#?}");
    }
    findings.clone()
}

async fn is_ready(group: &Group) -> bool {
    page(group, group.running()[0], "/readyz?verbose").await.starts_with("HTTP/1.1 200")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_that_is_away_is_a_warning_and_two_are_unwell() {
    let mut group = Group::start(3).await;
    expect(&group, &[], [0, 0]).await;
    group.stop(2).await;
    let found = expect(&group, &["member_away"], [0, 6]).await;
    assert!(found[0]["remedy"].to_string().contains("quorate member replace 3"), "{found:?}");
    assert!(is_ready(&group).await);
    group.stop(1).await;
    expect(&group, &["no_quorum", "member_away"], [6, 6]).await;
    assert!(!is_ready(&group).await);
    group.restart(1).await;
    group.restart(2).await;
    expect(&group, &[], [0, 0]).await;
    end(group).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_group_of_two_is_a_warning() {
    let group = Group::start(2).await;
    expect(&group, &["two_voters"], [0, 0]).await;
    end(group).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_without_a_group_says_only_that() {
    let group = Group::waiting(1, |_| {}).await;
    expect(&group, &["no_group"], [6, 6]).await;
    group.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_replica_without_a_node_and_an_unreadable_collection_are_unwell() {
    let (group, mut query) = empty().await;
    let _nodes = (QueryNode::start(&group, "a").await, QueryNode::start(&group, "b").await);
    query.collection(1, &["ch"], &[11, 12]).await;
    query.load(1, 2).await.unwrap();
    query.loaded(1).await;
    expect(&group, &[], [0, 0]).await;
    assert_eq!(code(&group, "node revoke b"), 0);
    expect(&group, &["replica_without_node"], [6, 6]).await;
    let idle = Behaviour { idle: true, memory_bytes: 1 << 30, ..Behaviour::default() };
    let _idle = QueryNode::start_as(&group, "c", idle).await;
    expect(&group, &["replica_incomplete"], [0, 0]).await;
    assert_eq!(code(&group, "node revoke a"), 0);
    expect(&group, &["collection_unreadable", "replica_without_node"], [6, 6]).await;
    assert!(is_ready(&group).await, "readiness speaks of the member alone");
    assert!(!page(&group, 0, "/readyz").await.contains("replica"));
    end(group).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn workers_that_fight_for_a_name_are_unwell() {
    let (group, _query) = empty().await;
    let mut nodes = Vec::new();
    for turn in 0..4 {
        let register = v1::Register {
            name: String::from("twin"),
            address: format!("host{}:1", turn % 2),
            role: v1::Role::Query.into(),
            incarnation: format!("i{turn}"),
            ..Default::default()
        };
        nodes.push(QueryNode::register(&group, register, Behaviour::default()).await);
    }
    expect(&group, &["worker_contested"], [6, 6]).await;
    end(group).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_dead_query_node_is_down_in_the_list_the_status_and_the_metrics() {
    let (group, _query) = empty().await;
    let _left = QueryNode::start(&group, "left").await;
    assert_eq!(code(&group, "node revoke left"), 0);
    quick_sessions(&group).await;
    drop(QueryNode::start(&group, "dead").await);
    expect(&group, &["worker_dead"], [0, 0]).await;
    let is = async |status: &str, down: u32| {
        let list = json(&ask(&group, "node list -o json"));
        let [node] = list.as_array().unwrap().as_slice() else { panic!("{list:#}") };
        assert_eq!([&node["name"], &node["role"], &node["status"]], ["dead", "query", status]);
        assert_eq!(json(&ask(&group, "status -o json"))["nodes"]["down"], down);
        let series = format!("quorate_nodes{{status=\"down\"}} {down}\n");
        assert!(page(&group, 0, "/metrics").await.contains(&series));
    };
    is("down", 1).await;
    let _back = QueryNode::start(&group, "dead").await;
    is("up", 0).await;
    end(group).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_resource_group_loses_the_nodes_of_its_replicas_only_by_force() {
    let (group, mut query) = empty().await;
    create(&mut query, "gold", 1, 3).await.unwrap();
    let _node = QueryNode::start(&group, "a").await;
    query.collection(1, &["ch"], &[11]).await;
    assert_eq!(code(&group, "collection load 1 --group gold"), 0);
    query.loaded(1).await;
    let to_none = "rg update gold --requests 0 --limits 0";
    let transfer = "rg transfer-node gold __default_resource_group";
    let before = ask(&group, "rg list").stdout;
    for line in [to_none, transfer, "rg update gold --label tier=none"] {
        let refused = ask(&group, line);
        assert_eq!(refused.status.code(), Some(4), "{line}");
        assert!(String::from_utf8_lossy(&refused.stderr).contains("--force"), "{refused:?}");
    }
    assert_eq!(ask(&group, "rg list").stdout, before);
    assert_eq!(code(&group, "rg update gold --limits 1"), 0);
    for line in [to_none, transfer] {
        assert_eq!(code(&group, &format!("{line} --force")), 0);
        let found = expect(&group, &["replica_without_node"], [6, 6]).await;
        let advised = found[0]["remedy"].as_str().unwrap().split('`').nth(1).unwrap();
        assert_eq!(code(&group, advised.strip_prefix("quorate ").unwrap()), 0);
        expect(&group, &[], [0, 0]).await;
    }
    end(group).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replicas_count_what_progress_counts() {
    let (group, mut query, node) = loaded().await;
    let agree = |id: u64, served: u64, wanted: u64, percent: u64| {
        let line = format!("replica list --collection {id}");
        let described = json(&ask(&group, &format!("collection describe {id} -o json")));
        let listed = json(&ask(&group, &format!("{line} -o json")));
        assert_eq!(listed, described["replicas"]);
        assert_eq!([&listed[0]["served"], &listed[0]["wanted"]], [served, wanted]);
        assert_eq!(described["load"]["percent"], percent);
        let table = String::from_utf8(ask(&group, &line).stdout).unwrap();
        let cells: Vec<&str> = table.lines().nth(1).unwrap().split_whitespace().collect();
        assert_eq!(cells[6..8], [served.to_string(), wanted.to_string()], "{table}");
    };
    // A first load that stays just short of its end: everything is served, and not acknowledged.
    node.change(|behaviour| behaviour.blind = true);
    query.collection(2, &["two"], &[21, 22, 23]).await;
    query.load(2, 1).await.unwrap();
    wait_for("all is served", || async { (query.progress(2).await.percent == 99).then_some(()) })
        .await;
    agree(2, 4, 4, 99);
    // A loaded collection counts what readers see, whatever is being prepared.
    node.change(|behaviour| behaviour.idle = true);
    let put = vec![segment(13, crate::query_codes::CH)];
    let flush = v1::SegmentChange { collection_id: 1, put, ..Default::default() };
    query.put(vec![v1::catalog_change::Change::Segments(flush)]).await.unwrap();
    agree(1, 3, 3, 100);
    end(group).await;
}

#[test]
fn of_two_workers_with_one_address_one_stays_and_both_are_named() {
    let group = crate::pipes::alone();
    group.must("settings set ttl_ms=300000");
    let register = |name| group.register(&Default::default(), name, "host:1");
    let [_displaced, holder] = ["a", "b"].map(|name| register(name).unwrap());
    for _ in 0..2 {
        assert_eq!(register("a").unwrap_err().code(), tonic::Code::Unavailable);
    }
    group.says("health", 6, "worker a is refused: worker b has its address host:1");
    let audit = String::from_utf8(group.run("events --audit --actor worker:a").stdout).unwrap();
    assert_eq!(audit.lines().count(), 1, "{audit}");
    drop(holder);
    tests::processes::wait_for("the address to be free", || register("a").is_ok());
}
