//! Goal: `quorate dev` runs real processes with real disks, and cleans up after itself. Method: it
//! is asked, signalled and looked at from outside. Its drills are in `tests/timed`.

use std::process::{Command, Output};

use rustix::process::{Pid, Signal, kill_process, test_kill_process};
use serde_json::Value;
use tests::processes::{Dev, json, quorate, wait_for};

use crate::waiting::Talker;

fn run(arguments: &[&str]) -> Output {
    Command::new(quorate()).args(arguments).output().expect("the binary starts")
}

/// Expects that exit code and one line on standard error.
fn refused(output: &Output, code: i32) -> String {
    let reason = String::from_utf8_lossy(&output.stderr).into_owned();
    assert_eq!(output.status.code(), Some(code), "{reason}");
    // On a busy machine any answer may take a second.
    let lines = reason.lines().filter(|line| !line.contains("still waiting"));
    assert_eq!(lines.count(), 1, "{reason}");
    reason
}

/// Children may be started by any thread of dev; whoever has dev's id as parent is one.
fn children_of(parent: u32) -> Vec<Pid> {
    let parent = format!("PPid:\t{parent}");
    let processes = std::fs::read_dir("/proc").expect("linux").flatten();
    let numbers = processes.filter_map(|entry| entry.file_name().to_str()?.parse::<i32>().ok());
    let child = |pid: &i32| {
        std::fs::read_to_string(format!("/proc/{pid}/status"))
            .is_ok_and(|status| status.lines().any(|line| line == parent))
    };
    numbers.filter(child).filter_map(Pid::from_raw).collect()
}

fn gone(children: &[Pid]) -> bool {
    children.iter().all(|child| test_kill_process(*child).is_err())
}

#[test]
fn a_drill_that_cannot_work_is_refused() {
    let directory = tempfile::tempdir().expect("a directory");
    let group = directory.path().join("group");
    let group = group.to_str().expect("text");
    let drill = ["dev", "--load-all", "--drill", "load", "-o", "json", "--data-dir", group];
    let reason = refused(&run(&[&drill[..], &["--query-workers", "1"]].concat()), 2);
    assert!(reason.contains("--query-workers = 1: at least 2"), "{reason}");
    let none = directory.path().join("none.json");
    std::fs::write(&none, r#"{"collections":[{"collection_id":0,"name":"a"}]}"#).expect("a file");
    let none = none.to_str().expect("text");
    let reason = refused(&run(&[&drill[..], &["--catalog", none]].concat()), 2);
    assert!(reason.contains("collections[0].collection_id = 0"), "{reason}");
}

#[test]
fn a_running_group_answers_every_question() {
    let dev = Dev::start(&["--tls"]);
    dev.settled();
    let channels = json(&dev.ask(&["channel", "list", "-o", "json"]));
    let channel = &channels[0];
    let name = channel["name"].as_str().expect("a name");
    let explained = json(&dev.ask(&["explain", "channel", name, "-o", "json"]));
    assert_eq!(explained["decision"]["revision"], channel["placed_by"], "{explained:#}");
    assert!(explained["decision"]["event"].as_str().is_some_and(|event| event.contains(name)));
    assert!(!explained["channel"]["placed_cause"].as_str().expect("text").is_empty());
    let nodes = json(&dev.ask(&["node", "list", "-o", "json"]));
    assert_eq!(nodes.as_array().map(Vec::len), Some(4));
    let members = json(&dev.ask(&["member", "list", "-o", "json"]));
    assert_eq!(members.as_array().map(Vec::len), Some(3));
    assert!(dev.ask(&["member", "witness"]).status.success());
    let ttl = dev.ask(&["settings", "get", "ttl_ms"]);
    assert_eq!(String::from_utf8_lossy(&ttl.stdout), "3000\n");
    let events = dev.ask(&["events", "-o", "json", "--channel", name]);
    assert!(String::from_utf8_lossy(&events.stdout).lines().count() >= 2);

    refused(&dev.ask(&["channel", "describe", "nowhere"]), 3);
    refused(&dev.ask(&["explain", "channel", "nowhere"]), 3);
    refused(&dev.ask(&["node", "describe", "nobody"]), 3);
    let reason = refused(&dev.ask(&["settings", "get", "tl_ms"]), 3);
    assert!(reason.contains("`ttl_ms`"), "{reason}");
    let reason = refused(&dev.ask(&["settings", "set", "ttl_ms=1"]), 2);
    assert!(reason.contains("ttl_ms"), "{reason}");
    let reason = refused(&dev.ask(&["channel", "add", name, "--collection", "7"]), 4);
    assert!(reason.contains("CONFLICT"), "{reason}");
}

#[test]
fn what_dev_exports_is_all_that_a_shell_needs() {
    let directory = tempfile::tempdir().expect("a directory");
    let mut dev = Command::new(quorate());
    dev.args(["dev", "--tls", "--port", "0", "--workers", "1", "--data-dir"]);
    dev.arg(directory.path().join("ann's group"));
    let mut dev = Talker::start(dev);
    let lines = std::iter::repeat_with(|| dev.line_with("QUORATE_"));
    let pasted: Vec<String> = lines.take_while(|line| line.starts_with("export ")).collect();
    // Without it the command would ask whoever has the default port.
    let script =
        format!("{}\nprintenv QUORATE_COORDINATORS && \"$0\" node list", pasted.join("\n"));
    let mut shell = Command::new("/bin/sh");
    shell.env_remove("QUORATE_COORDINATORS").args(["-c", &script]).arg(quorate());
    let output = shell.output().expect("a shell");
    assert!(output.status.success(), "{script}: {output:?}");
}

#[test]
fn the_demo_cleans_up_after_lost_workers_and_says_whose_claims_hold() {
    let dev = Dev::start(&[]);
    dev.settled();
    let cleaners = || json(&dev.ask(&["cleaner", "list", "-o", "json"]));
    wait_for("the cleaner to be connected", || cleaners()["cleaners"][0]["streams"] == 1);
    let mut channels = Vec::new();
    // A worker that registers late gets its share from the balancer.
    wait_for("the channels to be spread evenly", || {
        let listed = json(&dev.ask(&["channel", "list", "-o", "json"]));
        channels.clone_from(listed.as_array().expect("a list"));
        let watched = channels.iter().filter(|it| it["phase"] == "watched");
        let owners = Vec::from_iter(watched.map(|it| &it["owner"]["node_name"]));
        let share = |worker| owners.iter().filter(|it| ***it == format!("worker-{worker}")).count();
        owners.len() == channels.len() && (1..=4).all(|it| share(it) >= channels.len() / 4)
    });
    let lost = channels.iter().find(|it| it["owner"]["node_name"] == "worker-2").expect("one");
    let text = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    let (name, owner) = (text(&lost["name"]), &lost["owner"]);
    let (node, epoch) = (text(&owner["node_id"]), text(&owner["node_epoch"]));
    let term = text(&lost["term"]);
    let check = ["channel", "check", &name, "--node", &node, "--epoch", &epoch, "--term", &term];
    let checked = dev.ask(&check);
    assert!(String::from_utf8_lossy(&checked.stdout).starts_with("worker-2 ("), "{checked:?}");
    assert!(dev.ask(&["node", "revoke", "worker-2"]).status.success());
    let reason = refused(&dev.ask(&check), 4);
    assert!(reason.contains("NOT_OWNER"), "{reason}");
    wait_for("everything to be cleaned up", || cleaners()["waiting"] == 0);
    let events = dev.ask(&["events", "-o", "json", "--channel", &name]);
    let events = String::from_utf8_lossy(&events.stdout).into_owned();
    let by_cleaner = |line: &&str| {
        line.contains("FormerOwnerCleared") && line.contains("\"actor\":\"cleaner:dev\"")
    };
    assert_eq!(events.lines().filter(by_cleaner).count(), 1, "{events}");

    let levels = json(&dev.ask(&["member", "raise-level", "-o", "json"]));
    assert_eq!(levels["members"][2]["known_level"], levels["present"], "{levels:#}");
    refused(&dev.ask(&["member", "raise-level", "99"]), 4);
    refused(&dev.ask(&["cleaner", "deregister", "nobody"]), 3);
    let former = ["--node", &node, "--epoch", &epoch, "--term", &term];
    let again = dev.ask(&[&["cleaner", "complete", &name][..], &former].concat());
    let reason = refused(&again, 4);
    assert!(reason.contains("NOT_FORMER_OWNER"), "{reason}");
    assert!(dev.ask(&["cleaner", "deregister", "dev"]).status.success());
    let log = dev.directory.path().join("group/worker-1.log");
    wait_for("its worker to go on", || {
        std::fs::read_to_string(&log).unwrap().contains("no longer cleans")
    });
}

#[test]
fn a_drained_worker_gives_up_everything_and_takes_it_back_later() {
    let dev = Dev::start(&[]);
    dev.settled();
    let watched = |worker: &str| {
        let node = json(&dev.ask(&["node", "describe", worker, "-o", "json"]));
        node["node"]["watched"].as_u64().expect("a number")
    };
    // One that starts late gets no channel until the first balancing, minutes later.
    let mut workers = ["worker-1", "worker-2", "worker-3", "worker-4"];
    wait_for("all workers", || {
        workers.iter().all(|it| dev.ask(&["node", "describe", it]).status.success())
    });
    workers.sort_by_cached_key(|worker| watched(worker));
    let [others @ .., busiest] = workers;
    assert!(watched(busiest) > 0);
    assert!(dev.ask(&["node", "drain", busiest]).status.success());
    wait_for("it to be empty", || watched(busiest) == 0);
    assert!(dev.ask(&["node", "undrain", busiest]).status.success());
    for worker in others {
        assert!(dev.ask(&["node", "freeze", worker]).status.success());
    }
    wait_for("it to have everything", || {
        let status = json(&dev.ask(&["status", "-o", "json"]));
        status["channels"]["total"] == watched(busiest)
    });
}

#[test]
fn files_of_a_running_member_are_refused_and_those_of_a_stopped_one_are_shown_in_words() {
    let mut dev = Dev::start(&["--keep"]);
    dev.settled();
    let data = dev.data(1);
    let text = data.to_str().expect("text");
    let reason = refused(&run(&["log", "inspect", text]), 4);
    assert!(reason.contains(text), "{reason}");
    let serve = ["serve", "--member", "1", "--data-dir", text, "--client-listen", "127.0.0.1:0"];
    let free = ["--peer-listen", "127.0.0.1:0", "--http-listen", "127.0.0.1:0"];
    let reason = refused(&run(&[&serve[..], &free].concat()), 4);
    assert!(reason.contains(text), "{reason}");
    let first = dev.coordinators().split(',').next().expect("an address").to_owned();
    let saved = dev.directory.path().join("saved");
    let saved = saved.to_str().expect("text");
    assert!(dev.ask(&["snapshot", "take", "--coordinators", &first]).status.success());
    assert!(dev.ask(&["snapshot", "save", saved, "--coordinators", &first]).status.success());
    refused(&dev.ask(&["snapshot", "save", saved]), 4);
    let name = json(&dev.ask(&["channel", "list", "-o", "json"]))[0]["name"].clone();
    let name = name.as_str().expect("a name");
    dev.signal(Signal::TERM);
    assert!(dev.process.wait().expect("it ends").success());

    let shown = run(&["backup", "inspect", saved]);
    assert!(shown.status.success());
    assert!(String::from_utf8_lossy(&shown.stdout).contains(name));
    assert!(run(&["backup", "verify", saved]).status.success());
    let log = run(&["log", "inspect", text]);
    assert!(log.status.success(), "{}", String::from_utf8_lossy(&log.stderr));
    assert!(String::from_utf8_lossy(&log.stdout).contains(name));
    refused(&run(&["log", "inspect", "no/such/directory"]), 3);
    refused(&run(&["backup", "verify", "no/such/file"]), 3);
    let mut bytes = std::fs::read(saved).expect("a file");
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    std::fs::write(saved, bytes).expect("it can be written");
    let reason = refused(&run(&["backup", "verify", saved]), 7);
    assert!(reason.contains(saved), "{reason}");
    let other = ["serve", "--member", "2", "--data-dir", text, "--client-listen", "127.0.0.1:0"];
    let reason = refused(&run(&[&other[..], &free].concat()), 4);
    assert!(reason.contains("member 1"), "{reason}");
}

#[test]
fn an_address_in_use_is_one_clear_error() {
    let taken = std::net::TcpListener::bind("127.0.0.1:0").expect("a free port");
    let taken = taken.local_addr().map(|address| (taken, address.to_string()));
    let (_listener, address) = taken.expect("bound");
    let directory = tempfile::tempdir().expect("a directory");
    let data = directory.path().join("data");
    let data = data.to_str().expect("text");
    for field in ["--client-listen", "--peer-listen", "--http-listen"] {
        let mut arguments = vec!["serve", "--member", "1", "--data-dir", data];
        for other in ["--client-listen", "--peer-listen", "--http-listen"] {
            arguments.extend([other, if other == field { &address } else { "127.0.0.1:0" }]);
        }
        let reason = refused(&run(&arguments), 4);
        assert!(reason.contains(&address), "{field}: {reason}");
    }
}

#[test]
fn nothing_runs_once_dev_has_ended_in_order() {
    let mut dev = Dev::start(&[]);
    dev.settled();
    let children = children_of(dev.process.id());
    assert_eq!(children.len(), 7, "three coordinators and four workers");
    dev.signal(Signal::INT);
    assert!(dev.process.wait().expect("it ends").success());
    assert!(gone(&children));
    assert!(!dev.data(1).exists());
}

#[test]
fn nothing_runs_once_dev_was_killed() {
    let mut dev = Dev::start(&[]);
    let children = children_of(dev.process.id());
    assert_eq!(children.len(), 7, "three coordinators and four workers");
    dev.signal(Signal::KILL);
    dev.process.wait().expect("it ends");
    wait_for("the children to end", || gone(&children));
}

#[test]
fn dev_takes_the_port_it_wishes_for_and_keeps_its_logs_after_a_failure() {
    // Neither the system nor another `dev` hands these out.
    let is_free = |port: &u16| std::net::TcpListener::bind(("127.0.0.1", *port)).is_ok();
    let port = (16_000..16_900).step_by(30).find(is_free).expect("a free port").to_string();
    let mut dev = Dev::start(&["--workers", "1", "--port", &port]);
    assert!(dev.coordinators().starts_with(&format!("127.0.0.1:{port},")));
    kill_process(children_of(dev.process.id())[0], Signal::KILL).expect("it runs");
    assert_eq!(dev.process.wait().expect("it ends").code(), Some(1));
    assert!(dev.data(1).with_extension("log").exists());
}

#[test]
fn dev_does_not_delete_imported_keys() {
    let mut dev = Dev::start(&["--workers", "1"]);
    let [file, group] =
        ["db", "group"].map(|it| dev.directory.path().join(it).display().to_string());
    std::fs::write(&file, etcd_file::forge::database(3).unwrap()).unwrap();
    assert!(dev.ask(&["etcd", "import", "--skip-hash-check", "--file", &file]).status.success());
    dev.signal(Signal::TERM);
    assert!(dev.process.wait().unwrap().success() && dev.data(1).exists());
    assert!(refused(&run(&["dev", "--data-dir", &group]), 4).contains("--keep"));
}
