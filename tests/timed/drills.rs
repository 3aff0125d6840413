//! Goal: the story of the product holds for real processes with real disks. Method: the binary runs
//! its own drills and says in JSON what it found.
//! `STORM_SECONDS` sets how long coordinators are killed (12 here, 60 for a release).

use std::path::Path;
use std::process::{Command, Output};

use tests::processes::{json, quorate};

fn run(arguments: &[&str]) -> Output {
    Command::new(quorate()).args(arguments).output().expect("the binary starts")
}

#[test]
fn the_drills_prove_what_they_show() {
    let directory = tempfile::tempdir().expect("a directory");
    let group = directory.path().join("group");
    let group = group.to_str().expect("text");
    let output = run(&["dev", "--tls", "--drill", "all", "-o", "json", "--data-dir", group]);
    let summary = json(&output);
    assert_eq!(output.status.code(), Some(0), "{summary:#}");
    assert_eq!(summary["ok"], true);
    assert_eq!(summary["lost"], 0);
    assert_eq!(summary["moves_caused_by_failover"], 0);
    assert_eq!(summary["witnesses_equal"], true);
    assert_eq!(summary["invariants_ok"], true);
    let drills = summary["drills"].as_array().expect("a list");
    let names: Vec<&str> = drills.iter().filter_map(|drill| drill["drill"].as_str()).collect();
    assert_eq!(names, ["failover", "node-loss", "restart"]);
    for drill in drills {
        assert!(drill["acknowledged"].as_u64() >= Some(500), "{drill:#}");
        assert_eq!(drill["acknowledged_after_each_fault"], true);
    }
    assert!(drills[0]["term_after"].as_u64() > drills[0]["term_before"].as_u64());
    assert!(drills[1]["channels_moved"].as_u64() >= Some(1));
    assert_eq!(drills[1]["former_owner_fenced"], true);
    assert!(drills[2]["restored_from_index"].as_u64() >= Some(1));
    assert_eq!(drills[2]["digests_equal"], true);
    assert!(!Path::new(group).exists(), "dev removes what it made");
}

#[test]
fn a_load_survives_its_leader_and_what_is_loaded_survives_a_query_worker() {
    let directory = tempfile::tempdir().expect("a directory");
    let group = directory.path().join("group");
    let group = group.to_str().expect("text");
    let catalog = concat!(env!("CARGO_MANIFEST_DIR"), "/data/inputs/catalog.json");
    let drill = ["dev", "--load-all", "--drill", "load", "-o", "json", "--data-dir", group];
    // A third of the usual work for each of fewer workers.
    let few = ["--query-workers", "4", "--query-memory", "192GiB", "--query-load-ms-per-gib", "70"];
    let output = run(&[&drill[..], &["--catalog", catalog], &few].concat());
    let summary = json(&output);
    assert_eq!(output.status.code(), Some(0), "{summary:#}");
    let load = &summary["drills"][0];
    assert_eq!(load["drill"], "load");
    assert_eq!((&load["ok"], &load["lost"]), (&true.into(), &0.into()), "{load:#}");
    assert_eq!(load["collections_loaded"], 12);
    assert_eq!(load["items_loaded"], 17 + 426);
    let acked = load["acked_before_kill"].as_u64().expect("a number");
    assert!((1..17 + 426).contains(&acked), "killed in the middle: {load:#}");
    assert_eq!(load["reloads_of_acked"], 0);
    let number = |name: &str| load[name].as_u64().unwrap_or_else(|| panic!("{name}: {load:#}"));
    let late = number("load_with_failover_ms").saturating_sub(number("load_ms"));
    assert!(late <= number("failover_ms") + number("tolerance_ms"), "{load:#}");
    assert_eq!(load["delayed_by_no_more_than_failover"], true);
    assert!(number("unreadable_after_kill") > 0, "the lost worker served something");
    assert!(number("readable_again_ms") > 0);
    assert_eq!(load["unreadable_collections_at_end"], 0);
    assert!(load["term_after"].as_u64() > load["term_before"].as_u64());
}

#[test]
fn nothing_acknowledged_is_lost_in_a_storm_of_kills() {
    let seconds: u64 = std::env::var("STORM_SECONDS")
        .map_or(12, |text| text.parse().expect("STORM_SECONDS is a number"));
    let directory = tempfile::tempdir().expect("a directory");
    let group = directory.path().join("group");
    let group = group.to_str().expect("text");
    let length = format!("{seconds}s");
    let storm = ["--drill", "storm", "--storm-for", &length];
    let output = run(&[&["dev", "-o", "json", "--data-dir", group][..], &storm].concat());
    let summary = json(&output);
    assert_eq!(output.status.code(), Some(0), "{summary:#}");
    let storm = &summary["drills"][0];
    assert_eq!(storm["lost"], 0);
    assert_eq!(storm["witnesses_equal"], true);
    assert_eq!(storm["invariants_ok"], true);
    assert_eq!(storm["kills"], seconds / 2);
    let terms = storm["term_after"].as_u64().zip(storm["term_before"].as_u64());
    let (after, before) = terms.expect("numbers");
    // 15 terms and 5,000 acknowledgements in a minute, and in proportion.
    assert!((after - before) * 60 >= 15 * seconds, "{storm:#}");
    let acknowledged = storm["acknowledged"].as_u64().expect("a number");
    assert!(acknowledged * 60 >= 5_000 * seconds, "{storm:#}");
}
