//! Goal: whoever waits is told what for, and whoever looks back finds the time and the reason.
//! Method: the binary against one coordinator, or none.

use std::io::{BufRead, BufReader};
use std::process::{Child, Command};
use std::sync::mpsc::{Receiver, sync_channel};

use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use tests::harness::{Group, PATIENCE};
use tests::processes::quorate;

use crate::naming::says;
use crate::query_codes::{end, loaded};
use crate::query_node::QueryNode;
use crate::verdicts::{ask, command};

/// A running command whose two outputs are read line by line.
pub(crate) struct Talker {
    pub(crate) process: Child,
    lines: Receiver<String>,
}

impl Talker {
    pub(crate) fn start(mut command: Command) -> Self {
        let (reader, writer) = std::io::pipe().unwrap();
        let process = command.stdout(writer.try_clone().unwrap()).stderr(writer).spawn().unwrap();
        let (sender, lines) = sync_channel(100);
        let mut read = BufReader::new(reader).lines().map_while(Result::ok);
        std::thread::spawn(move || read.try_for_each(|line| sender.send(line)));
        Self { process, lines }
    }

    pub(crate) fn line_with(&mut self, words: &str) -> String {
        let mut lines = std::iter::from_fn(|| self.lines.recv_timeout(PATIENCE).ok());
        lines.find(|line| line.contains(words)).unwrap_or_else(|| panic!("no line with {words}"))
    }
}

impl Drop for Talker {
    fn drop(&mut self) {
        let _ended = self.process.kill().and_then(|()| self.process.wait());
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_command_or_worker_that_gets_no_answer_says_why_after_a_second() {
    let group = Group::waiting(1, |_| {}).await;
    // Ours, but not listening.
    let socket = tokio::net::TcpSocket::new_v4().unwrap();
    socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let nobody = socket.local_addr().unwrap().to_string();
    let start = |line: &str| Talker::start(command(&group, &format!("{line} --timeout 1h")));
    let lost = ["status", "events --follow", "worker"];
    let mut lost = lost.map(|line| start(&format!("{line} --coordinators {nobody}")));
    for mut early in ["node list", "member list", "worker"].map(start) {
        assert!(early.line_with("still").contains("quorate member bootstrap"));
    }
    for one in &mut lost {
        let line = one.line_with("still");
        assert!(line.contains(&nobody) && line.contains("QUORATE_COORDINATORS"), "{line}");
    }
    let [.., worker] = &mut lost;
    kill_process(Pid::from_child(&worker.process), Signal::TERM).unwrap();
    assert_eq!(worker.line_with("left"), "left, never registered");
    group.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_is_final_is_told_at_once() {
    let group = Group::waiting(2, |_| {}).await;
    assert!(!says(&group, "member list", 5, "NOT_BOOTSTRAPPED").contains("no answer within"));
    group.end().await;
    let (group, _query, _node) = loaded().await;
    says(&group, "node revoke a", 0, "");
    let told = says(&group, "collection leaders c1", 5, "CHANNEL_NOT_AVAILABLE");
    assert!(!told.contains("no answer within"), "{told}");
    end(group).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn changes_can_be_waited_for_and_their_reasons_are_in_the_audit() {
    let (group, _query, a) = loaded().await;
    let b = QueryNode::start(&group, "b").await;
    let slow = |slow| [&a, &b].map(|node| node.change(|behaviour| behaviour.slow = slow));
    for (line, missing, reason) in [
        ("collection release c1", "items on workers", "unused"),
        ("collection load c1", "is loaded to 0 %", "für-Anna"),
        ("collection update c1 --replicas 2", "of 2 replicas in place", "launch"),
    ] {
        slow(true);
        says(&group, &format!("{line} --wait 0s --reason {reason}"), 5, missing);
        slow(false);
        says(&group, &format!("{line} --wait 30s"), 0, "");
        says(&group, "events --audit --last 1", 0, &format!("because {reason:?}"));
    }
    says(&group, "collection update c1 --replicas 1 --wait 30s", 0, "");
    says(&group, "node drain a --reason kernel --wait 30s", 0, "the node is empty");
    says(&group, "node freeze a --wait --reason disk", 0, "");
    says(&group, "node freeze a --reason again", 0, "not recorded");
    says(&group, &format!("node freeze b --reason {}", "x".repeat(257)), 2, "256 bytes");
    says(&group, "events --audit", 0, r#"up -> draining  because "kernel""#);
    says(&group, "events --audit", 0, r#"-> frozen  because "disk""#);
    end(group).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_history_is_cut_by_count_and_time_and_has_one_form_of_time() {
    let (group, _query, _node) = loaded().await;
    for actor in ["ann", "bob", "ann", "bob", "bob"] {
        says(&group, &format!("balance pause --for 1h --reason r --actor {actor}"), 0, "");
    }
    let revisions = |flags: &str| -> Vec<u64> {
        let listed = ask(&group, &format!("events -o json {flags}")).stdout;
        let records = serde_json::Deserializer::from_slice(&listed).into_iter::<Value>();
        records.map(|record| record.unwrap()["revision"].as_u64().unwrap()).collect()
    };
    let (ann, bob) = (revisions("--actor ann"), revisions("--actor bob"));
    assert_eq!(revisions("--actor bob --last 2"), bob[1..]);
    assert_eq!(revisions("--actor ann --last 5"), ann);
    assert_eq!(revisions("--actor bob --since 10m"), bob);
    assert_eq!(revisions(&format!("--last 2 --until {}", bob[1])), [bob[1] - 1, bob[1]]);
    let text = says(&group, "events --actor ann --last 1", 0, "until 20");
    assert!(!text.contains(" ms"), "{text}");
    let time = text.split_whitespace().nth(1).unwrap();
    assert_eq!(revisions(&format!("--audit --since {time}")), [ann[1], bob[1], bob[2]]);
    assert_eq!(revisions(&format!("--audit --last 2 --at {time}")), [bob[0], ann[1]]);
    let then = format!(r#""revision": {},"#, revisions(&format!("--last 1 --at {time}"))[0]);
    says(&group, &format!("explain collection c1 -o json --at {time}"), 0, &then);
    says(&group, "explain collection c1 --at 1h", 3, "history begins at 20");
    says(&group, "events --since 1700000000", 2, "the newest revision is");
    let mut following = Talker::start(command(&group, "events --follow --last 1 --actor ann"));
    following.line_with(time);
    says(&group, "balance resume --actor ann", 0, "");
    assert!(following.line_with("by ann").contains("Resume"));
    end(group).await;
}

#[test]
fn the_last_line_of_a_coordinator_that_logs_json_is_an_object() {
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join("file"), "bad = 1\n[log]\nformat = \"json\"").unwrap();
    let ports = ["client", "peer", "http"].map(|kind| format!("--{kind}-listen=127.0.0.1:0"));
    for (flags, words) in [
        ("--log-format json --log-filter off --member 1 --data-dir file/data", "file/data"),
        ("--log-format=json --member zero", "zero"),
        ("--unknown --log-format json", "--unknown"),
        ("--config file", "bad"),
    ] {
        let mut serve = Command::new(quorate());
        serve.current_dir(&folder).arg("serve").args(&ports).args(flags.split(' '));
        let errors = String::from_utf8(serve.output().unwrap().stderr).unwrap();
        let line: Value = serde_json::from_str(&errors).expect(&errors);
        assert_eq!(line["level"], "ERROR");
        assert!(line["fields"]["message"].as_str().unwrap().contains(words), "{line}");
    }
}
