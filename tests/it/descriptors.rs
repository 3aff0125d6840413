//! Goal: a coordinator without descriptors says so, stays idle and goes on when there are some
//! again. Method: a real process under a low limit, and more connections than that.

use std::io::Write;
use std::net::TcpStream;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use proto::etcdserverpb::PutRequest;
use rustix::param::clock_ticks_per_second;
use serde_json::Value;
use tests::members::Group;
use tests::processes::{quorate, wait_for};

/// Far too low for workers; the system would allow more.
const SOFT: &str = "64";
const HARD: usize = 200;

struct Serving(Child);

impl Drop for Serving {
    fn drop(&mut self) {
        let _ended = self.0.kill();
        let _ended = self.0.wait();
    }
}

fn serve(directory: &Path) -> Serving {
    let mut command = Command::new("sh");
    let limited = format!("ulimit -Sn {SOFT}; ulimit -Hn {HARD}; exec \"$@\"");
    command.args(["-c", &limited, "sh"]).arg(quorate()).args(["serve", "--member", "1"]);
    command.arg("--data-dir").arg(directory.join("data"));
    command.arg("--port-file").arg(directory.join("ports"));
    for port in ["--client-listen", "--peer-listen", "--http-listen"] {
        command.args([port, "127.0.0.1:0"]);
    }
    let log = std::fs::File::create(directory.join("log")).unwrap();
    Serving(command.stderr(log).stdout(Stdio::null()).spawn().unwrap())
}

/// Processor time so far, in seconds.
fn processor_s(process: u32) -> f64 {
    let line = std::fs::read_to_string(format!("/proc/{process}/stat")).unwrap();
    let fields: Vec<&str> = line.rsplit(')').next().unwrap().split_whitespace().collect();
    let ticks: u32 = fields[11..13].iter().map(|ticks| ticks.parse::<u32>().unwrap()).sum();
    let each = u32::try_from(clock_ticks_per_second()).unwrap();
    f64::from(ticks) / f64::from(each)
}

#[test]
fn a_member_without_descriptors_says_so_and_stays_idle() {
    let directory = tempfile::tempdir().unwrap();
    let serving = serve(directory.path());
    let process = serving.0.id();
    let ports = directory.path().join("ports");
    wait_for("its ports", || ports.exists());
    let ports: Value = serde_json::from_slice(&std::fs::read(ports).unwrap()).unwrap();
    let address = ports["client"].as_str().unwrap();

    let limits = std::fs::read_to_string(format!("/proc/{process}/limits")).unwrap();
    let files = limits.lines().find(|line| line.starts_with("Max open files")).unwrap();
    let soft: usize = files.split_whitespace().nth(3).unwrap().parse().unwrap();
    assert_eq!(soft, HARD, "it takes what it may have");

    let many: Vec<TcpStream> =
        (0..HARD + 50).map(|_| TcpStream::connect(address).unwrap()).collect();
    let log = || std::fs::read_to_string(directory.path().join("log")).unwrap();
    wait_for("a line in the log", || log().contains("limit of open files"));
    let before = processor_s(process);
    std::thread::park_timeout(std::time::Duration::from_secs(2));
    let used = processor_s(process) - before;
    assert!(used < 0.5, "{used} s of processor time in 2 s");
    assert!(log().matches("limit of open files").count() < 5, "{}", log());

    drop(many);
    wait_for("an answer", || {
        let mut status = Command::new(quorate());
        let status = status.args(["status", "-o", "json", "--coordinators", address]).output();
        !status.unwrap().stdout.is_empty()
    });
}

#[test]
fn leaked_connections_on_any_port_leave_descriptors_for_the_log_and_for_other_addresses() {
    let mut group = Group::alone();
    let limited = format!("ulimit -n {HARD}; exec \"$@\"");
    group.member(1).stop();
    group.member(1).launcher = ["sh", "-c", &limited, "sh"].map(Into::into).into();
    group.start(&[1]);
    group.agreed();
    let (mut keys, member) = (group.keys(1), &group.members[0]);
    let put = PutRequest { key: "k".into(), ..PutRequest::default() };
    wait_for("a write", || group.runtime.block_on(keys.put(put.clone())).is_ok());
    let at = &member.addresses;
    let leak = |address| (0..HARD).map(move |_| TcpStream::connect(address).unwrap());
    let _leaked: Vec<_> = [&at.http, &at.peer].into_iter().flat_map(leak).collect();
    wait_for("a line in the log", || member.log().contains("limit of open files"));
    group.runtime.block_on(async {
        keys.put(put).await.unwrap();
        member.operator.take_snapshot(Default::default()).await.unwrap();
    });
    let mut probe = group.runtime.block_on(async {
        let socket = tokio::net::TcpSocket::new_v4().unwrap();
        socket.bind((tests::harness::own_host(), 0).into()).unwrap();
        socket.connect(at.http.parse().unwrap()).await.unwrap().into_std().unwrap()
    });
    probe.set_nonblocking(false).unwrap();
    probe.write_all(b"GET /livez HTTP/1.0\r\n\r\n").unwrap();
    assert!(std::io::read_to_string(probe).unwrap().contains("200 OK"));
    assert!(member.log().contains("too few file descriptors for limits.connections"));
}
