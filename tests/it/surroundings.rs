//! Goal: no long-running command waits for whoever should read its lines, and a command is killed
//! before a member. Method: real processes, whose output is a pipe that is full from the start.

use std::io::{PipeReader, PipeWriter, Write};
use std::process::{Child, Command, Stdio};

use rustix::fs::{OFlags, fcntl_setfl};
use rustix::process::{Pid, Signal, kill_process};
use tests::members::Group;
use tests::processes::{quorate, wait_for};

use crate::pipes::alone;

/// A process that is killed if the test fails.
struct Unread {
    process: Child,
    reader: PipeReader,
}

impl Unread {
    fn start(group: &Group, line: &str) -> Self {
        let (reader, writer) = full_pipe();
        let mut command = Command::new(std::path::absolute(quorate()).unwrap());
        command.args(line.split(' ')).env("QUORATE_COORDINATORS", group.coordinators());
        command.current_dir(&group.folder).stdin(Stdio::null());
        let process = command.stdout(writer.try_clone().unwrap()).stderr(writer).spawn().unwrap();
        Self { process, reader }
    }

    fn signal(&self, signal: Signal) {
        kill_process(Pid::from_child(&self.process), signal).unwrap();
    }

    fn ends_in_order(&mut self) {
        self.signal(Signal::TERM);
        wait_for("its end", || self.process.try_wait().unwrap().is_some());
        assert!(self.process.wait().unwrap().success());
    }
}

impl Drop for Unread {
    fn drop(&mut self) {
        let _gone = self.process.kill().and_then(|()| self.process.wait());
    }
}

fn full_pipe() -> (PipeReader, PipeWriter) {
    let (reader, mut writer) = std::io::pipe().unwrap();
    fcntl_setfl(&writer, OFlags::NONBLOCK).unwrap();
    while writer.write(&[b'\n'; 4_096]).is_ok() {}
    fcntl_setfl(&writer, OFlags::empty()).unwrap();
    (reader, writer)
}

fn unread_member(group: &mut Group, command: &str) -> Unread {
    let at = group.add(None).addresses.clone();
    let ports = format!("--client-listen {} --peer-listen {}", at.client, at.peer);
    let ports = format!("{ports} --http-listen {} --etcd-listen {}", at.http, at.etcd);
    Unread::start(group, &format!("{command} --member 1 --data-dir 1 {ports}"))
}

#[test]
fn a_standalone_serves_and_stops_while_nobody_reads_its_log() {
    let mut group = Group::default();
    let mut member = unread_member(&mut group, "standalone --backup-dir backups");
    wait_for("a write", || group.run("channel add --collection 1 a").status.success());
    member.ends_in_order();
}

#[test]
fn a_member_reports_the_lines_that_it_has_dropped() {
    let mut group = Group::default();
    let mut member = unread_member(&mut group, "serve --log-filter trace");
    let found = format!("member bootstrap {}", group.listed(&[1]));
    wait_for("the group", || group.run(&found).status.success());
    wait_for("the finding", || {
        String::from_utf8_lossy(&group.run("health").stdout).contains("log_lines_dropped")
    });
    let mut http = std::net::TcpStream::connect(&group.member(1).addresses.http).unwrap();
    http.write_all(b"GET /metrics HTTP/1.0\r\n\r\n").unwrap();
    let metrics = std::io::read_to_string(http).unwrap();
    let dropped =
        metrics.lines().find_map(|it| it.strip_prefix("quorate_log_lines_dropped_total "));
    assert!(dropped.unwrap().parse::<u64>().unwrap() > 0);
    let mut lines = std::io::BufRead::lines(std::io::BufReader::new(&member.reader));
    assert!(lines.any(|line| line.unwrap().contains("log lines were dropped")));
    member.ends_in_order();
}

#[test]
fn a_worker_works_and_stops_while_nobody_reads_it() {
    let group = alone();
    let mut worker = Unread::start(&group, "worker --name w --drain-timeout 1s");
    group.must("channel add --collection 1 a");
    wait_for("the channel to be watched", || group.must("channel list")[0]["phase"] == "watched");
    worker.ends_in_order();
}

#[test]
fn a_command_is_the_first_to_be_killed_and_a_worker_is_not() {
    let group = alone();
    let score = |process: &str| std::fs::read_to_string(format!("/proc/{process}/oom_score_adj"));
    let worker = Unread::start(&group, "worker --name w");
    let command = Unread::start(&group, "events --follow");
    wait_for("the worker", || group.run("node describe w").status.success());
    wait_for("the command's score", || {
        score(&command.process.id().to_string()).unwrap() == "1000\n"
    });
    assert_eq!(score(&worker.process.id().to_string()).unwrap(), score("self").unwrap());
}
