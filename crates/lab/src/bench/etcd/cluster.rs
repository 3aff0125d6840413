//! Three processes of etcd on this machine, to compare with.

use std::ffi::OsString;
use std::path::Path;
use std::time::Duration;

use console::Failure;
use tokio::process::Command;
use tokio::time::Instant;

use super::leader;
use crate::group::{Home, MEMBERS, Process, wait};

const PATIENCE: Duration = Duration::from_secs(30);
/// Everything else is etcd's default. It keeps as much history as Quorate does, and gets room for
/// what piles up between two compactions.
const FLAGS: [&str; 5] = [
    "--auto-compaction-mode=revision",
    "--auto-compaction-retention=100000",
    "--quota-backend-bytes=8589934592",
    "--logger=zap",
    "--log-level=error",
];

/// The processes.
pub(in crate::bench) struct Cluster {
    /// Where clients connect.
    pub(in crate::bench) addresses: client::Endpoints,
    pub(in crate::bench) processes: Vec<Process>,
    home: Home,
}

/// The version that this program reports.
pub(in crate::bench) async fn version(program: &Path) -> Result<String, Failure> {
    let refuse = |why: &dyn std::fmt::Display| {
        let remedy = "install etcd (Debian: etcd-server), or give its path to --against-etcd";
        Failure::usage(format!("cannot run {}: {why}; {remedy}", program.display()))
    };
    let said = Command::new(program).arg("--version").kill_on_drop(true).output().await;
    let said = said.map_err(|error| refuse(&error))?.stdout;
    let said = String::from_utf8_lossy(&said);
    let version = said.lines().find_map(|line| line.strip_prefix("etcd Version: "));
    version.map(str::to_owned).ok_or_else(|| refuse(&"it is not etcd"))
}

impl Cluster {
    /// Takes the directory and ports; nothing runs yet.
    pub(in crate::bench) fn new(program: &Path, directory: &Path) -> Result<Self, Failure> {
        let members = usize::from(MEMBERS);
        let home = Home::take(directory, false, &vec![None; 2 * members])?;
        let mut addresses: Vec<String> =
            home.ports().iter().map(|port| format!("127.0.0.1:{port}")).collect();
        let peers = addresses.split_off(members);
        let all = (1..).zip(&peers).map(|(number, peer)| format!("etcd-{number}=http://{peer}"));
        let all = all.collect::<Vec<_>>().join(",");
        let processes = (1..).zip(addresses.iter().zip(&peers)).map(|(number, (client, peer))| {
            let name = format!("etcd-{number}");
            let own = [
                format!("--name={name}"),
                format!("--listen-client-urls=http://{client}"),
                format!("--advertise-client-urls=http://{client}"),
                format!("--listen-peer-urls=http://{peer}"),
                format!("--initial-advertise-peer-urls=http://{peer}"),
                format!("--initial-cluster={all}"),
            ];
            let mut arguments = vec!["--data-dir".into(), home.directory().join(&name).into()];
            arguments.extend(own.map(OsString::from));
            arguments.extend(FLAGS.map(OsString::from));
            Process::new(&name, home.directory(), arguments).of_program(program)
        });
        let processes = processes.collect();
        let addresses =
            client::Endpoints::from_addresses(addresses).map_err(client::Error::from)?;
        Ok(Self { addresses, processes, home })
    }

    /// Starts all, and waits for a leader.
    pub(in crate::bench) async fn start(&mut self) -> Result<(), Failure> {
        self.processes.iter_mut().try_for_each(Process::start)?;
        let until = Instant::now() + PATIENCE;
        while leader(&self.addresses).await.is_err() {
            self.processes.iter_mut().try_for_each(Process::check)?;
            wait(until, "a leader of etcd").await?;
        }
        Ok(())
    }

    /// Ends all at once: their data is not needed again.
    pub(in crate::bench) async fn kill(&mut self) {
        // What cannot be killed is gone already.
        let _ended = futures::future::join_all(self.processes.iter_mut().map(Process::kill)).await;
    }

    /// Ends all, and leaves the directory.
    pub(in crate::bench) async fn stop(mut self) {
        self.kill().await;
        self.home.leave();
    }
}
