//! A group of three real processes that a test starts, signals and restarts one by one.
//! Used by the tools in `tests/examples`.

mod disk;
mod network;
mod writer;

use std::fs::File;
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Output};
use std::time::Duration;

use client::proto::{Consistency, GetStatusRequest, GetStatusResponse, ReadOptions};
use client::{Operator, Options};
use rustix::process::{Pid, Signal, kill_process};
use tokio::runtime::Runtime;

pub use self::disk::Disk;
pub use self::network::Network;
pub use self::writer::{Write, Writer};
use crate::processes::{quorate, wait_for};

/// The numbers of the members.
pub const MEMBERS: [u8; 3] = [1, 2, 3];
const STATUS_WAIT: Duration = Duration::from_secs(1);

/// Where a member listens.
#[derive(Debug, Clone)]
pub struct Addresses {
    pub client: String,
    pub peer: String,
    pub http: String,
    pub etcd: String,
}

/// One member. Changes of its fields count from its next start.
pub struct Member {
    pub number: u8,
    pub addresses: Addresses,
    pub data: PathBuf,
    /// None: the binary of this build.
    pub binary: Option<PathBuf>,
    /// A command that starts the binary, if any.
    pub launcher: Vec<PathBuf>,
    /// Further flags of `serve`.
    pub flags: Vec<String>,
    /// Asks this one only.
    pub operator: Operator,
    log: PathBuf,
    process: Option<Child>,
}

/// The members.
pub struct Group {
    pub members: Vec<Member>,
    pub runtime: Runtime,
    _folder: tempfile::TempDir,
}

impl Member {
    pub fn start(&mut self) {
        let Addresses { client, peer, http, .. } = &self.addresses;
        let mut words = self.launcher.iter().map(PathBuf::as_path).chain([self.binary()]);
        let mut serve = Command::new(words.next().unwrap());
        serve.args(words).args(["serve", "--log-filter", "info,openraft=off"]);
        serve.args(["--member", &self.number.to_string()]).arg("--data-dir").arg(&self.data);
        serve.args(["--client-listen", client, "--peer-listen", peer, "--http-listen", http]);
        let log = File::options().create(true).append(true).open(&self.log).unwrap();
        self.process = Some(serve.args(&self.flags).stderr(log).spawn().unwrap());
    }

    pub fn signal(&self, signal: Signal) {
        kill_process(Pid::from_child(self.process.as_ref().unwrap()), signal).unwrap();
    }

    /// Ends it as an operator does.
    pub fn stop(&mut self) {
        self.signal(Signal::TERM);
        let ended = self.process.take().unwrap().wait().unwrap();
        assert!(ended.success(), "member {} ends in order: {ended}", self.number);
    }

    /// Ends it as `kill -9` does, if it still runs.
    pub fn kill(&mut self) {
        if let Some(mut process) = self.process.take() {
            let _gone = process.kill();
            let _gone = process.wait();
        }
    }

    /// How it ended by itself, if it did.
    pub fn ended(&mut self) -> Option<ExitStatus> {
        self.process.as_mut()?.try_wait().unwrap()
    }

    /// All that it has logged.
    pub fn log(&self) -> String {
        std::fs::read_to_string(&self.log).unwrap_or_default()
    }

    fn binary(&self) -> &Path {
        self.binary.as_deref().unwrap_or_else(|| quorate())
    }
}

impl Drop for Member {
    fn drop(&mut self) {
        self.kill();
        if std::thread::panicking() {
            let log = self.log();
            let last = log.lines().skip(log.lines().count().saturating_sub(20));
            last.for_each(|line| crate::seeds::say(&format!("member {}: {line}", self.number)));
        }
    }
}

impl Group {
    /// Starts and founds a group, on loopback or in this network. `prepare` sees each member first.
    pub fn found(network: Option<&Network>, prepare: impl Fn(&mut Member)) -> Self {
        let (runtime, folder) = (Runtime::new().unwrap(), tempfile::tempdir().unwrap());
        let free = MEMBERS.map(|_| [(); 4].map(|()| TcpListener::bind("127.0.0.1:0").unwrap()));
        let ports = free.map(|four| four.map(|one| one.local_addr().unwrap().port()));
        let members = MEMBERS.into_iter().zip(ports).map(|(number, ports)| {
            let _inside = runtime.enter();
            let mut member = member(number, ports, network, folder.path());
            prepare(&mut member);
            member.start();
            member
        });
        let mut group = Self { members: members.collect(), runtime, _folder: folder };
        let listed = group.members.iter().map(|Member { number, addresses, .. }| {
            format!("{number}={},{}", addresses.peer, addresses.client)
        });
        let listed: Vec<String> = listed.collect();
        let found = ["member", "bootstrap"].into_iter().chain(listed.iter().map(String::as_str));
        let found: Vec<&str> = found.collect();
        wait_for("the group to be founded", || group.ask(&found).status.success());
        group.agreed();
        group
    }

    pub fn member(&mut self, number: u8) -> &mut Member {
        &mut self.members[usize::from(number) - 1]
    }

    /// The client addresses, separated by commas.
    pub fn coordinators(&self) -> String {
        let all: Vec<&str> = self.members.iter().map(|one| &*one.addresses.client).collect();
        all.join(",")
    }

    /// Runs a command of the first member's binary against the group, with JSON as its output.
    pub fn ask(&self, arguments: &[&str]) -> Output {
        let mut command = Command::new(self.members[0].binary());
        command.env("QUORATE_COORDINATORS", self.coordinators());
        command.args(arguments).args(["-o", "json"]).output().unwrap()
    }

    /// What a member says of itself.
    pub fn status(&mut self, number: u8) -> Option<GetStatusResponse> {
        let read = ReadOptions { consistency: Consistency::Stale.into(), min_revision: 0 };
        let operator = self.member(number).operator.clone();
        let status = operator.get_status(GetStatusRequest { read: Some(read) });
        self.runtime.block_on(async { tokio::time::timeout(STATUS_WAIT, status).await.ok()?.ok() })
    }

    /// The leader and its term, once all members know it and are ready.
    pub fn agreed(&mut self) -> (u8, u64) {
        let mut found = None;
        wait_for("all members to agree", || {
            let told = MEMBERS.map(|number| {
                assert_eq!(self.member(number).ended(), None, "member {number} runs");
                let header = self.status(number).filter(|status| status.ready)?.header?;
                (header.leader != 0).then(|| (u8::try_from(header.leader).unwrap(), header.term))
            });
            found = told[0].filter(|_| told.iter().all(|one| *one == told[0]));
            found.is_some()
        });
        found.unwrap()
    }
}

/// The members but this one.
pub fn others(number: u8) -> [u8; 2] {
    [number % 3 + 1, (number + 1) % 3 + 1]
}

fn member(number: u8, ports: [u16; 4], network: Option<&Network>, folder: &Path) -> Member {
    let host = network.map_or_else(|| String::from("127.0.0.1"), |_| Network::host(number));
    let [client, peer, http, etcd] = ports.map(|port| format!("{host}:{port}"));
    let launcher = network.map(|network| network.inside(number)).unwrap_or_default();
    let operator = Operator::connect(&client.parse().unwrap(), Options::default());
    Member {
        number,
        data: folder.join(number.to_string()),
        binary: None,
        launcher,
        flags: vec![String::from("--insecure"), format!("--etcd-listen={etcd}")],
        operator: operator.pinned(&client).unwrap(),
        addresses: Addresses { client, peer, http, etcd },
        log: folder.join(format!("{number}.log")),
        process: None,
    }
}

/// Runs a tool of the system; most need root.
fn system(command: &mut Command) -> String {
    let done = command.output().unwrap_or_else(|error| panic!("{command:?}: {error}"));
    assert!(done.status.success(), "{command:?}: {}", String::from_utf8_lossy(&done.stderr));
    String::from_utf8_lossy(&done.stdout).into_owned()
}
