//! Goal: the load generator measures what it is asked to, in both protocols, and leaves nothing.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::{Command, Output, Stdio};
use std::time::{Duration, Instant};

use proto::etcdserverpb::RangeRequest;
use proto::etcdserverpb::kv_client::KvClient;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use tests::members::{Group, Workers, Writer, others};
use tests::processes::{json, quorate, wait_for};

use crate::waiting::Talker;

fn bench(arguments: &str) -> Output {
    let folder = tempfile::tempdir().unwrap();
    let output = bench_in(folder.path(), arguments);
    assert_eq!(folder.path().read_dir().unwrap().count(), 0, "nothing stays behind");
    output
}

pub(crate) fn bench_in(folder: &Path, arguments: &str) -> Output {
    let mut command = Command::new(quorate());
    command.current_dir(folder).args(["bench", "-o", "json"]).args(arguments.split(' '));
    command.output().unwrap()
}

#[test]
fn both_protocols_are_measured() {
    let kinds = ["writes", "reads", "puts", "gets"];
    let size = "--clients 4 --keys 10 --duration 300ms --warm-up 0s";
    let report = json(&bench(&format!("--spawn --tls {size} --kind {}", kinds.join(","))));
    for (at, kind) in kinds.into_iter().enumerate() {
        let load = &report["loads"][at];
        assert!(load["kind"] == kind && load["errors"] == 0, "{load}");
        assert!(load["operations"].as_u64() > Some(0), "{load}");
    }
    for figure in ["memory_bytes", "disk_bytes"] {
        assert!(report["footprints"][2][figure].as_u64() > Some(4_096), "{report}");
    }
}

/// A worker that could still say goodbye would race with its revocation, in about one of five.
#[test]
fn growth_is_measured_with_a_worker_that_dies() {
    let report = json(&bench(&format!("--spawn --growth-nodes 5 --growth 20{}", ",20".repeat(7))));
    let sizes = report["growth"].as_array().unwrap();
    assert!(sizes.len() == 8 && sizes.iter().all(|size| size["loss_moves"] == 4), "{report}");
}

/// Also the Rust router's test against real members: every search must find all its segments.
#[test]
fn tenants_are_searched_on_nodes_that_hold_a_third_of_them() {
    let folder = tempfile::tempdir().unwrap();
    let line = "bench query --case first-answer --collections 200 --room 68 -o json";
    let output = Command::new(quorate()).current_dir(&folder).args(line.split(' ')).output();
    let report = json(&output.unwrap());
    assert!(report["median_ms_among_all"].as_f64() > Some(0.0), "{report}");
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
        ("--spawn --against-etcd --rows puts", "puts-1-follower"),
        ("--spawn --short", "--against-etcd"),
        ("--spawn --short --duration 200ms", "--short"),
        ("--spawn --rows watch --duration 200ms", "--rows"),
        ("--spawn --memory-keys 5 --no-load", "--memory-keys"),
        ("--spawn --long-rounds 2 --no-load", "--long-rounds"),
        ("--spawn --growth 1000,4 --growth-nodes 5", "--growth 4 leaves nothing to balance"),
        ("--spawn --program true", "it is not quorate"),
        ("--spawn --duration 500000000000y", "at most"),
    ] {
        let output = bench(arguments);
        let said = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.code() == Some(2) && said.contains(cause), "{arguments}: {said}");
    }
}

#[test]
fn flags_without_effect_are_named() {
    // Each run fails at once, on a program that is not Quorate or on a closed port.
    let elsewhere = "--kind puts --etcd-endpoints 127.0.0.1:1";
    let of_loads = "--kind reads --clients 2 --duration 1s --batch 2 --quiet-sessions 1";
    for (used, ignored) in [
        (elsewhere, "--program true --tls --failover-trials 2 --growth 20 --data-dir x"),
        ("--program true --spawn --growth", &format!("{of_loads} --failover-trials 2")),
        ("--program true --spawn --growth", "--kind puts --batch 2"),
        ("--program true --spawn --no-load", "--long-duration 1s --growth-nodes 3"),
        ("--program true --spawn --against-plain --rounds 2", "--long-duration 1s"),
    ] {
        let said = String::from_utf8(bench(&format!("{used} {ignored}")).stderr).unwrap();
        let flags: Vec<_> = ignored.split(' ').filter(|word| word.starts_with("--")).collect();
        assert!(flags.iter().all(|flag| said.contains(&format!("{flag} is ignored"))), "{said}");
        assert_eq!(said.matches("is ignored").count(), flags.len(), "{said}");
        let without = String::from_utf8(bench(used).stderr).unwrap();
        assert_eq!(said.lines().last(), without.lines().last(), "{ignored} had an effect");
    }
}

#[test]
fn a_group_that_is_interrupted_while_it_starts_leaves_nothing() {
    for (line, log) in [
        ("dev --port 0", "member-1.log"),
        ("bench --spawn", "member-1.log"),
        ("bench --spawn --growth", "1000/member-1.log"),
        ("bench --spawn --against-plain", "member-1.log"),
        ("bench --spawn --against-plain", "secured/member-1.log"),
        ("bench query", "member-1.log"),
        ("bench query --hold", "member-1.log"),
    ] {
        let folder = tempfile::tempdir().unwrap();
        let directory = folder.path().join("group");
        let mut command = Command::new(quorate());
        command.args(line.split(' ')).arg("--data-dir").arg(&directory);
        let running = command.stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
        wait_for(log, || directory.join(log).exists());
        kill_process(Pid::from_child(&running), Signal::TERM).unwrap();
        let ended = running.wait_with_output().unwrap();
        assert!(ended.status.success() && !directory.exists(), "{line}: {ended:?}");
        let is_incomplete = String::from_utf8_lossy(&ended.stderr).contains("interrupted before");
        assert_eq!(is_incomplete, line.starts_with("bench") && !line.ends_with("--hold"), "{line}");
    }
}

#[test]
fn the_log_that_an_error_names_is_kept() {
    let names_it = |command: &mut Command| {
        let said = String::from_utf8(command.output().unwrap().stderr).unwrap();
        let log = said.split_once("last line of ").and_then(|(_, rest)| rest.split_once(": "));
        assert_eq!(fs::read_to_string(log.expect(&said).0).expect(&said), "broken\n");
    };
    let folder = tempfile::tempdir().unwrap();
    names_it(&mut against_script(folder.path(), "echo broken"));
    for (mode, exits) in [
        ("--no-load", "member-1"),
        ("--growth", "member-1"),
        ("--against-plain", "member-1"),
        ("--against-plain", "secured/member-1"),
    ] {
        let folder = tempfile::tempdir().unwrap();
        let real = quorate().display();
        let text = format!("case $* in *{exits}*) exec echo broken; esac; exec '{real}' \"$@\"");
        write_script(&folder.path().join("member"), &text);
        let mut command = Command::new(quorate());
        command.current_dir(folder.path()).args(["bench", "--spawn", "--program=./member", mode]);
        names_it(&mut command);
        // The next benchmark takes the directory over.
        let next = bench_in(folder.path(), "--spawn --no-load");
        let is_gone = !folder.path().join("quorate-bench").exists();
        assert!(next.status.success() && is_gone, "after {mode}: {next:?}");
    }
}

#[test]
fn a_member_that_hangs_during_a_measurement_fails_it() {
    let folder = tempfile::tempdir().unwrap();
    let notes = "[ $1 = serve ] && echo $$ \"$@\" >>members";
    let script = format!("{notes}\nexec '{}' \"$@\"", quorate().display());
    write_script(&folder.path().join("member"), &script);
    let ended = std::thread::scope(|scope| {
        let line = "--spawn --program ./member --kind writes --clients 2 --duration 4s";
        let running = scope.spawn(|| bench_in(folder.path(), line));
        signal_during_measurement(folder.path(), "member-3", Signal::STOP);
        running.join().unwrap()
    });
    let is_named = String::from_utf8_lossy(&ended.stderr).contains("member 3 to answer");
    assert!(!ended.status.success() && ended.stdout.is_empty() && is_named, "{ended:?}");
    assert!(folder.path().join("quorate-bench/member-3.log").exists());
}

/// Finds the victim in the file `members`: a process id and its arguments on each line.
fn signal_during_measurement(folder: &Path, victim: &str, signal: Signal) {
    let members = || fs::read_to_string(folder.join("members")).unwrap_or_default();
    wait_for(victim, || members().contains(victim));
    let members = members();
    let mut words = members.split(' ').skip_while(|word| *word != "--client-listen");
    let list = ["node", "list", "--coordinators", words.nth(1).unwrap()];
    wait_for("the measurement to begin", || {
        let nodes = Command::new(quorate()).args(list).output().unwrap().stdout;
        String::from_utf8_lossy(&nodes).contains("bench-")
    });
    let line = members.lines().find(|line| line.contains(victim)).unwrap();
    let pid = Pid::from_raw(line.split(' ').next().unwrap().parse().unwrap()).unwrap();
    kill_process(pid, signal).unwrap();
}

#[test]
fn growth_outlasts_a_stall_longer_than_the_default_timeout() {
    let folder = tempfile::tempdir().unwrap();
    let notes = "[ $1 = serve ] && echo $$ \"$@\" >>members";
    let real = quorate().display();
    write_script(&folder.path().join("member"), &format!("{notes}\nexec '{real}' \"$@\""));
    let mut command = Command::new(quorate());
    command.current_dir(folder.path()).args(["bench", "--spawn", "--program=./member"]);
    command.args(["--growth=1000000", "--growth-nodes=2"]);
    let Talker { process: running, .. } = &mut Talker::start(command);
    let members = || fs::read_to_string(folder.path().join("members")).unwrap_or_default();
    wait_for("three members", || members().lines().count() == 3);
    let members = members();
    let address = members.split(' ').skip_while(|word| *word != "--client-listen").nth(1).unwrap();
    wait_for("the measurement to begin", || {
        let list = ["node", "list", "--coordinators", address];
        let nodes = Command::new(quorate()).args(list).output().unwrap().stdout;
        String::from_utf8_lossy(&nodes).contains("bench-")
    });
    for member in members.lines() {
        let pid = Pid::from_raw(member.split(' ').next().unwrap().parse().unwrap()).unwrap();
        kill_process(pid, Signal::STOP).unwrap();
    }
    let stalled = Instant::now();
    wait_for("the default timeout to pass", || {
        assert_eq!(running.try_wait().unwrap(), None);
        stalled.elapsed() > Duration::from_secs(12)
    });
    kill_process(Pid::from_child(running), Signal::TERM).unwrap();
    assert!(running.wait().unwrap().success());
}

#[test]
fn a_slow_bootstrap_does_not_fail_a_benchmark() {
    // The bootstrap goes to member 1 as soon as member 3 answers. The stalls outlast the client's
    // keepalive, and the time that member 1 gives the others.
    for (member, seconds) in [(1, 7), (2, 4)] {
        let folder = tempfile::tempdir().unwrap();
        let stall = format!(
            r#"case "$*" in
            *"--member {member} "*) echo $$ >slow;;
            *"--member 3 "*)
                until sleep 1; [ -s slow ]; do :; done
                slow=$(cat slow)
                kill -STOP $slow
                (sleep {seconds}; kill -CONT $slow) &
            esac"#
        );
        let script = format!("{stall}\nexec '{}' \"$@\"", quorate().display());
        write_script(&folder.path().join("member"), &script);
        let ended = bench_in(folder.path(), "--spawn --no-load --program ./member");
        assert!(ended.status.success() && folder.path().join("slow").exists(), "{ended:?}");
    }
}

/// Two members are faster than three, so the figures would flatter the group.
#[test]
fn a_member_that_dies_during_a_measurement_fails_it() {
    let plain = "--against-plain --rounds 1 --round-duration 1s";
    for (mode, victim) in [
        ("--duration 4s", "quorate-bench/member-3"),
        ("--duration 4s --failover-trials 1", "quorate-bench/member-3"),
        ("--growth 5000 --growth-nodes 5", "5000/member-3"),
        (plain, "quorate-bench/member-3"),
        (plain, "secured/member-3"),
    ] {
        let folder = tempfile::tempdir().unwrap();
        let notes = "[ $1 = serve ] && echo $$ \"$@\" >>members";
        let script = format!("{notes}\nexec '{}' \"$@\"", quorate().display());
        write_script(&folder.path().join("member"), &script);
        let ended = std::thread::scope(|scope| {
            let line = format!("--spawn --program ./member {mode}");
            let directory = folder.path();
            let running = scope.spawn(move || bench_in(directory, &line));
            signal_during_measurement(directory, victim, Signal::KILL);
            running.join().unwrap()
        });
        assert!(ended.status.code() == Some(1) && ended.stdout.is_empty(), "{mode}: {ended:?}");
        let said = String::from_utf8(ended.stderr).unwrap();
        let log = said.split_once("last line of ").and_then(|(_, rest)| rest.split_once(": "));
        let log = Path::new(log.expect(&said).0);
        assert!(log.ends_with(format!("{victim}.log")) && log.exists(), "{mode}: {said}");
    }
}

#[test]
fn a_request_that_times_out_names_the_flag_to_raise() {
    for line in ["bench --spawn --growth 1000000 --growth-nodes 2", "bench --spawn --kind acks"] {
        let folder = tempfile::tempdir().unwrap();
        let mut command = Command::new(quorate());
        command.current_dir(folder.path()).args(line.split(' ')).arg("--timeout=20ms");
        let ended = command.output().unwrap();
        let is_named = String::from_utf8_lossy(&ended.stderr).contains("raise --timeout");
        assert!(ended.status.code() == Some(5) && is_named, "{line}: {ended:?}");
    }
}

pub(crate) fn write_script(path: &Path, text: &str) {
    fs::write(path, format!("#!/bin/sh\n{text}\n")).unwrap();
    fs::set_permissions(path, fs::Permissions::from_mode(0o755)).unwrap();
}

/// A comparison with an etcd that tells its version, and otherwise runs `script`.
pub(crate) fn against_script(folder: &Path, script: &str) -> Command {
    let text = format!("[ $1 = --version ] && exec echo 'etcd Version: 0'\n{script}");
    write_script(&folder.join("etcd"), &text);
    let mut command = Command::new(quorate());
    command.current_dir(folder).args(["bench", "--spawn", "--against-etcd", "./etcd"]);
    command
}

/// Keys of benchmarks, as this member counts them.
fn keys(group: &mut Group, member: u8) -> i64 {
    let address = format!("http://{}", group.member(member).addresses.etcd);
    let (key, range_end) = ("bench-".into(), "bench.".into());
    let range = RangeRequest { key, range_end, count_only: true, ..Default::default() };
    group.runtime.block_on(async {
        let channel = tonic::transport::Endpoint::from_shared(address).unwrap().connect_lazy();
        KvClient::new(channel).range(range).await.unwrap().into_inner().count
    })
}

#[test]
fn no_key_stays_however_a_run_ends() {
    let mut group = Group::found(None, |_| {});
    Writer::start(&mut group, 1).finish(&mut group);
    let all: Vec<&str> = group.members.iter().map(|one| &*one.addresses.etcd).collect();
    let load = format!("--kind puts --clients 4 --warm-up 0s --etcd-endpoints {}", all.join(","));
    assert!(bench(&format!("{load} --duration 200ms")).status.success());
    assert_eq!(keys(&mut group, 1), 0, "after the whole time");
    // Without a signal for the benchmark, the leader dies.
    for signal in [Some(Signal::INT), Some(Signal::TERM), None] {
        let (leader, _) = group.agreed();
        let [follower, _] = others(leader);
        let mut command = Command::new(quorate());
        command.args(["bench", "--duration", "60s"]).args(load.split(' ')).stderr(Stdio::piped());
        let running = command.spawn().unwrap();
        wait_for("keys", || keys(&mut group, follower) > 0);
        match signal {
            Some(signal) => kill_process(Pid::from_child(&running), signal).unwrap(),
            None => group.member(leader).kill(),
        }
        let said = String::from_utf8(running.wait_with_output().unwrap().stderr).unwrap();
        assert_eq!(said.contains("interrupted before"), signal.is_some(), "{said}");
        assert_eq!(keys(&mut group, follower), 0, "after {signal:?}");
    }
}

#[test]
fn no_process_outlives_a_comparison() {
    for signal in [Signal::INT, Signal::KILL] {
        let folder = tempfile::tempdir().unwrap();
        // It notes its process, and never becomes ready.
        let mut command = against_script(folder.path(), "echo $$ >>pids; exec sleep 90");
        let mut running = command.spawn().unwrap();
        let pids = || fs::read_to_string(folder.path().join("pids")).unwrap_or_default();
        wait_for("three processes", || pids().lines().count() == 3);
        let bare = bare_members(folder.path());
        assert_eq!(bare.len(), 3);
        kill_process(Pid::from_child(&running), signal).unwrap();
        running.wait().unwrap();
        let runs = |pid| fs::read(format!("/proc/{pid}/cmdline")).is_ok_and(|it| !it.is_empty());
        let pids = pids();
        wait_for("them to end", || !pids.lines().map(str::to_owned).chain(bare.clone()).any(runs));
    }
}

/// The process ids of the bare write of a comparison that was started in this folder.
fn bare_members(folder: &Path) -> Vec<String> {
    let directory = folder.canonicalize().unwrap().join("quorate-bench/bare");
    let is_member = |pid: &String| {
        let line = fs::read_to_string(format!("/proc/{pid}/cmdline")).unwrap_or_default();
        line.split('\0').any(|argument| Path::new(argument) == directory)
    };
    let entries = fs::read_dir("/proc").unwrap().flatten();
    entries.filter_map(|entry| entry.file_name().into_string().ok()).filter(is_member).collect()
}

#[test]
fn a_group_that_is_in_use_is_left_alone() {
    let group = Group::secured(&[1], |_| {});
    group.must("settings set settle_ms=0");
    let is_refused = |has: &str| {
        let count = |line| group.must(line).as_array().unwrap().len();
        let before = ["channel list", "node list"].map(count);
        for load in ["", " --kind acks", " --kind reads", " --no-load --quiet-sessions 1"] {
            group.says(&format!("bench --clients 1{load}"), 4, &format!("it has {has}. --spawn"));
        }
        assert_eq!(["channel list", "node list"].map(count), before);
    };
    group.must("channel add --collection 7 a");
    is_refused("the channel a");
    let workers = Workers::start(&group, &["data"]);
    wait_for("the worker", || workers.count("registered") == 1);
    is_refused("the worker data-0");
}

#[test]
fn a_running_group_is_left_as_it_was_however_a_run_ends() {
    let group = Group::secured(&[1], |_| {});
    group.must("settings set settle_ms=0");
    // The benchmark's worker is the only one, so it gets these too.
    group.must("channel add --collection 7 bench-of-one bench-of-another");
    let rows = |line| group.must(line).as_array().unwrap().clone();
    let is_committed = |channel: &Value| channel["committed_positions"] != "";
    let is_as_before = |when: &str| {
        let channels = rows("channel list");
        assert!(channels.len() == 2 && !channels.iter().any(is_committed), "{when}: {channels:?}");
        let nodes = rows("node list");
        assert!(nodes.iter().all(|node| node["status"] == "down"), "{when}: {nodes:?}");
    };
    let mut command = Command::new(quorate());
    command.args(["bench", "--clients", "4", "--duration", "60s"]);
    command.env("QUORATE_COORDINATORS", group.coordinators());
    command.envs(group.environment.clone()).current_dir(&group.folder);
    let mut running = Talker::start(command);
    wait_for("commits", || rows("channel list").iter().filter(|it| is_committed(it)).count() >= 4);
    kill_process(Pid::from_child(&running.process), Signal::INT).unwrap();
    assert!(running.process.wait().unwrap().success());
    is_as_before("interrupted");
    group.must("bench --clients 1 --batch 2 --warm-up 0s --duration 100ms");
    is_as_before("after announcements");
    let flood = "bench --clients 2 --batch 10000 --warm-up 0s --duration 300ms";
    group.says(flood, 0, "too many to remove");
}
