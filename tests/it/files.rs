//! Goal: what people put, load and set is understood, and what it does is told.
//! Method: the command line against one coordinator, with files on standard input.

mod variants;

use std::io::{Seek, Write};
use std::process::Output;
use std::time::{Duration, SystemTime};

use serde_json::{Value, json};
use tests::harness::Group;
use tests::processes::json;

use crate::query_codes::{CH, empty, end, loaded};
use crate::query_node::QueryNode;
use crate::verdicts::{ask, command};

fn piped(group: &Group, line: &str, text: &str) -> Output {
    let mut file = tempfile::tempfile().unwrap();
    file.write_all(text.as_bytes()).unwrap();
    file.rewind().unwrap();
    command(group, line).stdin(file).output().unwrap()
}

fn put(group: &Group, flags: &str, collection: &Value) -> Output {
    let line = format!("collection put --file - {flags}");
    piped(group, line.trim_end(), &json!({"collections": [collection]}).to_string())
}

#[track_caller]
fn expect(output: &Output, code: i32, words: &str) {
    let said = String::from_utf8_lossy(if code == 0 { &output.stdout } else { &output.stderr });
    assert!(output.status.code() == Some(code) && said.contains(words), "{output:?}");
}

fn with_segments(ids: impl IntoIterator<Item = u64>) -> Value {
    let segment =
        |id| json!({"segment_id": id, "partition_id": 1, "channel": "c", "rows": 1, "bytes": 1});
    json!({
        "collection_id": 7, "name": "a", "channels": ["c"],
        "partitions": [{"partition_id": 1, "name": "p"}],
        "segments": Value::from_iter(ids.into_iter().map(segment)),
    })
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_wrong_collection_id_is_a_conflict_and_a_rename_is_told() {
    let (group, _query, _node) = loaded().await;
    let named =
        |id, name, channel| json!({"collection_id": id, "name": name, "channels": [channel]});
    for flags in ["--dry-run", ""] {
        expect(&put(&group, flags, &named(1, "b", "other")), 4, r#""c1", not "b""#);
        expect(&put(&group, flags, &named(2, "c1", "other")), 4, "c1");
        expect(&put(&group, flags, &named(2, "b", CH)), 4, CH);
        expect(&put(&group, flags, &named(1, "b", CH)), 0, r#"1 "b": renamed from "c1""#);
    }
    expect(&put(&group, "", &named(1, "b ", "other")), 0, r#"1 "b": changed channels"#);
    end(group).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_put_and_its_dry_run_tell_created_changed_unchanged_and_removed_apart() {
    let group = Group::start(1).await;
    // More than fit into one message.
    expect(&put(&group, "--dry-run", &with_segments(1..=5_001)), 0, "segments: 5001 created");
    expect(&put(&group, "", &with_segments(1..=7)), 0, "collections: 1 created");
    let mut next = with_segments(5..=10);
    next["segments"][0]["index"] = json!("built");
    for flags in ["--prune --dry-run", "--prune"] {
        expect(&put(&group, flags, &next), 0, "3 created, 1 changed, 2 unchanged, 4 removed");
    }
    let again = json(&put(&group, "--prune -o json", &next));
    assert_eq!([&again["segments"], &again["changes"]["segments"]["unchanged"]], [6, 6]);
    next["segments"][0]["rows"] = json!(2);
    expect(&put(&group, "--dry-run", &next), 4, "other content");
    next["segments"] = Value::Null;
    expect(&put(&group, "--prune", &next), 0, "collections: 0 created, 0 changed, 1 unchanged");
    end(group).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_name_with_a_space_that_only_looks_plain_is_the_same_name() {
    let group = Group::start(1).await;
    for (id, space) in (1..).zip(['\u{a0}', '\u{202f}', '\u{2009}']) {
        let database = json!({"name": format!("my{space}shop"), "replica_number": 2});
        let collection =
            json!({"collection_id": id, "name": format!("c{id}"), "database": "my shop"});
        let file = json!({"databases": [database], "collections": [collection]});
        expect(&piped(&group, "collection put --file -", &file.to_string()), 0, "1 collections");
    }
    let databases = json(&ask(&group, "collection databases -o json"));
    assert_eq!(databases.as_array().unwrap().len(), 1, "{databases}");
    end(group).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_prune_spares_what_is_newer_than_its_file_unless_it_is_told() {
    let group = Group::start(1).await;
    let folder = tempfile::tempdir().unwrap();
    let prune = |ids: &[u64], modified: SystemTime, flags: &str| {
        let path = folder.path().join("catalog.json");
        let mut file = std::fs::File::create(&path).unwrap();
        write!(file, "{}", json!({"collections": [with_segments(ids.to_vec())]})).unwrap();
        file.set_modified(modified).unwrap();
        ask(&group, format!("collection put --prune --file {} {flags}", path.display()).trim_end())
    };
    let now = folder.path().metadata().unwrap().modified().unwrap();
    let early = now - Duration::from_secs(60);
    let late = now + Duration::from_secs(3_600);
    expect(&put(&group, "", &with_segments([1, 2, 3])), 0, "3 created");
    expect(&put(&group, "", &with_segments([4])), 0, "1 created");
    let newer = "segment 4 of collection 7 with 1 rows, which may be newer than the file";
    expect(&prune(&[1, 2], early, "--dry-run"), 0, newer);
    expect(&prune(&[1, 2], early, ""), 4, &format!("would remove {newer}. Nothing was changed"));
    expect(&prune(&[1, 2, 4], early, ""), 0, "removed: segment 3 of");
    expect(&prune(&[1, 5], late, ""), 0, "2 segments removed");

    let allocated = 1 << 32;
    expect(&put(&group, "", &with_segments([allocated])), 0, "1 created");
    expect(&prune(&[1, 5], late, ""), 4, &format!("segment {allocated} of"));
    expect(&prune(&[1, 5], late, "--yes"), 0, "1 segments removed");
    end(group).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_segment_is_given_up_after_its_rows_were_shown() {
    let group = Group::start(1).await;
    let mut file = with_segments([1, 2, 3]);
    file["segments"][0]["rows"] = json!(1_100);
    file["segments"][1]["level"] = json!("L0");
    expect(&put(&group, "", &file), 0, "3 created");
    let remove = |words: &str| ask(&group, &format!("collection remove-segment a {words}"));
    expect(&remove("1"), 4, "has 1100 rows, which no search would find");
    expect(&remove("2"), 4, "has 1 deletions");
    expect(&remove("1 --yes"), 0, "1 removed");
    expect(&remove("1 --yes"), 3, "has no segment 1 of");
    let left = json(&ask(&group, "collection segments a -o json"));
    assert_eq!(Vec::from_iter(left.as_array().unwrap().iter().map(|it| &it["segment_id"])), [2, 3]);
    end(group).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_example_of_the_manual_is_put_and_a_second_load_keeps_what_it_does_not_name() {
    let (group, query) = empty().await;
    let _nodes = (QueryNode::start(&group, "a").await, QueryNode::start(&group, "b").await);
    let page = include_str!("../../docs/catalogue.md");
    let example = page.split("```").nth(1).unwrap().strip_prefix("json").unwrap();
    expect(&piped(&group, "collection put --file -", example), 0, "segments: 1 created");
    for (flags, code, words) in [
        (" --field 100,101 --priority LOW", 0, "accepted"),
        ("", 0, "no change"),
        (" --field 100", 4, "release it first"),
        (" --field 101", 4, "contradicts_load=true"),
        (" --partition 10 --replicas 2", 4, "as long as"),
        (" --replicas 2", 0, "accepted"),
    ] {
        expect(&ask(&group, &format!("collection load docs{flags}")), code, words);
    }
    let invalid = ask(&group, "collection load docs --replicas 2 --group a --group b --group c");
    expect(&invalid, 2, "PARAMETER");
    assert!(!String::from_utf8_lossy(&invalid.stderr).contains("contradicts_load"));
    assert_eq!(query.progress(1).await.field_ids, [100, 101]);
    let priorities: Vec<_> = query.replicas(1).await.iter().map(|one| one.priority()).collect();
    assert_eq!(priorities, [client::proto::LoadPriority::Low; 2]);
    end(group).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn ids_go_in_and_come_out_as_text_and_names_in_any_form() {
    let (group, _query, node) = loaded().await;
    let id = (1_u64 << 53) + 1;
    let collection = json!({"collection_id": id.to_string(), "name": " cafe\u{301} "});
    expect(&put(&group, "", &collection), 0, "1 created");
    let shown = |line| json(&ask(&group, line));
    assert_eq!(shown("collection describe caf\u{e9} -o JSON")["collection_id"], id);
    let quoted = shown("collection describe cafe\u{301} -o json --text-ids");
    assert_eq!(quoted["collection_id"], id.to_string());
    assert_eq!(quoted["segments"], 0, "a count is no id");
    let replica = &shown("replica list -o json --text-ids")[0];
    assert_eq!(replica["rw_nodes"][0], node.id.to_string());
    assert_eq!(replica["shards"][0]["leader"], node.id.to_string());
    expect(&ask(&group, "balance report targets --text-ids"), 0, r#""segments":["11","12"]"#);
    expect(&ask(&group, "rg create e\u{301}\u{a0}"), 0, "accepted");
    assert_eq!(shown("rg describe e\u{301} -o json")["group"]["name"], "\u{e9}");
    end(group).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn settings_take_units_and_any_case_and_a_misspelt_one_gets_the_nearest() {
    let group = Group::start(1).await;
    for (line, code, words) in [
        ("set ttl_ms=5m Auto-Balance=FALSE balancer=Score node_memory_percent=80%", 0, "accepted"),
        ("set ttl_ms=300000 auto_balance=false balancer=score node_memory_percent=80", 0, "no ch"),
        ("get TTL_MS", 0, "300000"),
        ("set balance_moves_max=5m", 2, "whole number"),
        ("set settle_ms=500us", 2, "500us"),
        ("set tll_ms=5m", 2, "did you mean `ttl_ms`?"),
        ("set ttl=5m", 2, "did you mean `ttl_ms`?"),
        ("get balanser", 3, "did you mean `balancer`?"),
    ] {
        expect(&ask(&group, &format!("settings {line}")), code, words);
    }
    let file = "member = 1\ndata_dir = 'd'\nlog.format = 'JSON'";
    expect(&piped(&group, "config show --config - -o json", file), 0, r#""value": "json""#);
    end(group).await;
}
