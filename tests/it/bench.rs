//! Goal: the load generator measures what it is asked to, in both protocols, and leaves nothing.

use std::process::{Command, Output};

use tests::processes::{json, quorate};

fn bench(arguments: &str) -> Output {
    let folder = tempfile::tempdir().unwrap();
    let mut command = Command::new(quorate());
    command.current_dir(folder.path()).args(["bench", "-o", "json"]).args(arguments.split(' '));
    let output = command.output().unwrap();
    assert_eq!(folder.path().read_dir().unwrap().count(), 0, "nothing stays behind");
    output
}

#[test]
fn both_protocols_are_measured() {
    let kinds = ["writes", "reads", "puts", "gets"];
    let size = "--clients 4 --keys 10 --duration 300ms --warm-up 0s";
    let report = json(&bench(&format!("--spawn {size} --kind {}", kinds.join(","))));
    for (at, kind) in kinds.into_iter().enumerate() {
        let load = &report["loads"][at];
        assert!(load["kind"] == kind && load["errors"] == 0, "{load}");
        assert!(load["operations"].as_u64() > Some(0), "{load}");
    }
    for figure in ["memory_bytes", "disk_bytes"] {
        assert!(report["footprints"][2][figure].as_u64() > Some(4_096), "{report}");
    }
}

#[test]
fn what_cannot_be_measured_is_refused_with_the_cause() {
    for (arguments, cause) in [
        ("--kind puts", "--etcd-endpoints or --spawn"),
        ("--etcd-endpoints 127.0.0.1:1", "--kind puts or gets"),
        ("--spawn --kind puts --batch 5", "for writes and acks"),
        ("--spawn --against-etcd ./none", "install etcd"),
        ("--spawn --against-etcd true", "it is not etcd"),
        ("--spawn --against-etcd --round-duration 0s", "at least 100ms"),
        ("--spawn --duration 500000000000y", "at most"),
    ] {
        let output = bench(arguments);
        let said = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.code() == Some(2) && said.contains(cause), "{arguments}: {said}");
    }
}
