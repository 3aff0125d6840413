//! A group of real processes that a test starts, signals and restarts one by one.
//! Used by tests of mending and by `tests/timed`.

mod crowd;
mod disk;
mod network;
pub mod played;
mod secured;
pub mod starting;
pub mod turnover;
mod workers;
mod writer;

use std::fs::File;
use std::net::{TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Output};
use std::time::Duration;

use client::proto::{Consistency, GetStatusRequest, GetStatusResponse, ReadOptions};
use client::{Operator, Options};
use rustix::process::{Pid, Signal, kill_process};
use tokio::runtime::Runtime;

pub use self::crowd::Crowd;
pub use self::disk::Disk;
pub use self::network::Network;
pub use self::secured::AS_MEMBER;
pub use self::workers::{Workers, placement};
pub use self::writer::{Write, Writer};
use crate::harness::own_host;
use crate::processes::{json, quorate, wait_for};

/// The numbers of the members.
pub const MEMBERS: [u8; 3] = [1, 2, 3];
const STATUS_WAIT: Duration = Duration::from_secs(10);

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
    /// `serve` or `standalone`.
    pub command: &'static str,
    /// Its further flags.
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
    /// Variables of its commands and workers.
    pub environment: Vec<(&'static str, &'static str)>,
    /// Has their directories; commands run in it.
    pub folder: tempfile::TempDir,
}

impl Default for Group {
    fn default() -> Self {
        let (runtime, folder) = (Runtime::new().unwrap(), tempfile::tempdir().unwrap());
        Self { members: Vec::new(), runtime, environment: Vec::new(), folder }
    }
}

impl Member {
    pub fn start(&mut self) {
        let Addresses { client, peer, http, .. } = &self.addresses;
        let mut words = self.launcher.iter().map(PathBuf::as_path).chain([self.binary()]);
        let mut serve = Command::new(words.next().unwrap());
        serve.args(words).args([self.command, "--log-filter", "info,openraft=off"]);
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

    /// Ends it if it runs, and loses its disk.
    pub fn wipe(&mut self) {
        self.kill();
        std::fs::remove_dir_all(&self.data).unwrap();
    }

    /// How it ended by itself, if it did.
    pub fn ended(&mut self) -> Option<ExitStatus> {
        self.process.as_mut()?.try_wait().unwrap()
    }

    /// The most memory that it has had, in MiB.
    pub fn peak_mib(&self) -> u64 {
        self.status_mib("VmHWM:")
    }

    /// The memory that it has now, without the program's own file.
    pub fn anonymous_mib(&self) -> u64 {
        self.status_mib("RssAnon:")
    }

    fn status_mib(&self, field: &str) -> u64 {
        let status = format!("/proc/{}/status", self.process.as_ref().unwrap().id());
        let status = std::fs::read_to_string(status).unwrap();
        let mut words = status.split_whitespace().skip_while(|word| *word != field);
        words.nth(1).unwrap().parse::<u64>().unwrap() / 1_024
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
            last.for_each(|line| sim::running::say(&format!("member {}: {line}", self.number)));
        }
    }
}

impl Group {
    /// Starts and founds a group, on loopback or in this network. `prepare` sees each member first.
    pub fn found(network: Option<&Network>, prepare: impl Fn(&mut Member)) -> Self {
        let mut group = Self::default();
        for _ in MEMBERS {
            let member = group.add(network);
            prepare(member);
            member.start();
        }
        let found = format!("member bootstrap {}", group.listed(&MEMBERS));
        wait_for("the group to be founded", || group.run(&found).status.success());
        group.agreed();
        group
    }

    /// Starts and founds a group of one.
    pub fn alone() -> Self {
        let mut group = Self::default();
        group.start(&[1]);
        group.must(&format!("member bootstrap {}", group.listed(&[1])));
        group.agreed();
        group
    }

    /// A group of one. A new one would begin at the newest level, so this is restored.
    pub fn at_level_of_last_release() -> Self {
        let mut group = Self::default();
        let backup = concat!(env!("CARGO_MANIFEST_DIR"), "/manual/level-10.snap");
        // A restore writes a note beside its source.
        std::fs::copy(backup, group.folder.path().join("released.snap")).unwrap();
        group.start(&[1]);
        group.must(&format!("backup restore released.snap {}", group.listed(&[1])));
        group.agreed();
        group
    }

    /// One more member, with the next number; it is not started.
    pub fn add(&mut self, network: Option<&Network>) -> &mut Member {
        let number = u8::try_from(self.members.len() + 1).unwrap();
        let _inside = self.runtime.enter();
        self.members.push(member(number, network, self.folder.path()));
        self.member(number)
    }

    /// Starts these members, new ones too, and waits until they answer.
    pub fn start(&mut self, numbers: &[u8]) {
        for number in numbers {
            while self.members.len() < usize::from(*number) {
                self.add(None);
            }
            self.member(*number).start();
        }
        for number in numbers {
            let address = &self.member(*number).addresses.http;
            wait_for("a member to start", || TcpStream::connect(address).is_ok());
        }
    }

    /// Gives a stopped member other addresses.
    pub fn relocate(&mut self, number: u8) {
        let _inside = self.runtime.enter();
        self.members[usize::from(number) - 1] = member(number, None, self.folder.path());
    }

    /// These members as commands name them.
    pub fn listed(&self, numbers: &[u8]) -> String {
        let listed = numbers.iter().map(|number| {
            let Addresses { peer, client, .. } = &self.members[usize::from(*number) - 1].addresses;
            format!("{number}={peer},{client}")
        });
        listed.collect::<Vec<_>>().join(" ")
    }

    /// Runs a line of words, as [`Group::ask`] does.
    pub fn run(&self, line: &str) -> Output {
        self.ask(&line.split_whitespace().collect::<Vec<_>>())
    }

    /// Runs a line that must succeed.
    #[track_caller]
    pub fn must(&self, line: &str) -> serde_json::Value {
        let output = self.run(line);
        assert!(output.status.success(), "{line}: {}", String::from_utf8_lossy(&output.stderr));
        json(&output)
    }

    /// Runs a line that must end with this code, and say this on standard error.
    #[track_caller]
    pub fn says(&self, line: &str, code: i32, text: &str) -> Output {
        let output = self.run(line);
        let said = String::from_utf8_lossy(&output.stderr);
        let status = output.status;
        assert!(status.code() == Some(code) && said.contains(text), "{line}: {status}: {said}");
        output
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
        let mut command = Command::new(std::path::absolute(self.members[0].binary()).unwrap());
        command.env("QUORATE_COORDINATORS", self.coordinators()).current_dir(&self.folder);
        command.envs(self.environment.clone());
        command.args(arguments).args(["-o", "json"]).output().unwrap()
    }

    /// What a member says of itself.
    pub fn status(&mut self, number: u8) -> Option<GetStatusResponse> {
        let read = ReadOptions { consistency: Consistency::Stale.into(), min_revision: 0 };
        let operator = self.member(number).operator.clone();
        let status = operator.get_status(GetStatusRequest { read: Some(read) });
        self.runtime.block_on(async { tokio::time::timeout(STATUS_WAIT, status).await.ok()?.ok() })
    }

    /// The members that were started and not stopped.
    pub fn running(&self) -> Vec<u8> {
        self.members.iter().filter(|one| one.process.is_some()).map(|one| one.number).collect()
    }

    /// The leader and its term, once all running members know it and are ready.
    pub fn agreed(&mut self) -> (u8, u64) {
        let mut found = None;
        wait_for("all members to agree", || {
            let told = self.running().into_iter().map(|number| {
                assert_eq!(self.member(number).ended(), None, "member {number} runs");
                let header = self.status(number).filter(|status| status.ready)?.header?;
                (header.leader != 0).then(|| (u8::try_from(header.leader).unwrap(), header.term))
            });
            let told: Vec<_> = told.collect();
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

fn member(number: u8, network: Option<&Network>, folder: &Path) -> Member {
    let host = network.map_or_else(|| own_host().to_string(), |_| Network::host(number));
    let free = [(); 4].map(|()| TcpListener::bind("127.0.0.1:0").unwrap());
    let ports = free.map(|one| one.local_addr().unwrap().port());
    let [client, peer, http, etcd] = ports.map(|port| format!("{host}:{port}"));
    let launcher = network.map(|network| network.inside(number)).unwrap_or_default();
    let operator = Operator::connect(&client.parse().unwrap(), Options::default());
    Member {
        number,
        data: folder.join(number.to_string()),
        binary: None,
        launcher,
        command: "serve",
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
