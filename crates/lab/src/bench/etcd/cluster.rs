//! Three processes of etcd on this machine, to compare with.

use std::ffi::OsString;
use std::path::Path;
use std::time::Duration;

use console::Failure;
use proto::etcdserverpb as pb;
use tokio::time::Instant;

use super::leader;
use crate::bench::connection::{Connection, Method};
use crate::group::{Home, MEMBERS, Process, wait};

const PATIENCE: Duration = Duration::from_secs(30);
const COMPACTED: &str = "required revision has been compacted";
const KEPT_REVISIONS: i64 = 100_000;
/// Everything else is etcd's default. It keeps as much history as Quorate does, and gets room for
/// what piles up between two compactions.
const FLAGS: [&str; 4] = [
    "--auto-compaction-mode=revision",
    "--quota-backend-bytes=8589934592",
    "--logger=zap",
    "--log-level=error",
];

/// The processes.
pub(in crate::bench) struct Cluster {
    /// Where clients connect.
    pub(in crate::bench) addresses: client::Endpoints,
    pub(in crate::bench) processes: Vec<Process>,
    /// Last, so that it is dropped after the processes.
    home: Home,
}

impl Cluster {
    /// Takes the directory and ports; nothing runs yet.
    pub(in crate::bench) fn new(program: &Path, directory: &Path) -> Result<Self, Failure> {
        let members = usize::from(MEMBERS);
        let mut home = Home::take(directory, false, &vec![None; 2 * members])?;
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
                format!("--auto-compaction-retention={KEPT_REVISIONS}"),
            ];
            let mut arguments = vec!["--data-dir".into(), home.reserve(&name)?.into()];
            arguments.extend(own.map(OsString::from));
            arguments.extend(FLAGS.map(OsString::from));
            Ok(Process::new(&name, &mut home, arguments)?.of_program(program))
        });
        let processes = processes.collect::<Result<_, Failure>>()?;
        let addresses =
            client::Endpoints::from_addresses(addresses).map_err(client::Error::from)?;
        Ok(Self { addresses, processes, home })
    }

    /// Starts all, and waits for a leader.
    pub(in crate::bench) async fn start(&mut self) -> Result<(), Failure> {
        self.processes.iter_mut().try_for_each(Process::start)?;
        let until = Instant::now() + PATIENCE;
        while leader(&self.addresses).await.is_err() {
            self.check()?;
            wait(until, "a leader of etcd").await?;
        }
        Ok(())
    }

    /// Fails if a member has exited. The error names its log, so the directory is kept.
    pub(in crate::bench) fn check(&mut self) -> Result<(), Failure> {
        self.processes.iter_mut().try_for_each(Process::check).inspect_err(|_| self.home.keep())
    }

    /// Does now what its timer would do within five minutes, perhaps in the other store's turn.
    pub(in crate::bench) async fn compact(&self) -> Result<(), Failure> {
        let (address, status) = leader(&self.addresses).await?;
        let revision = status.header.unwrap_or_default().revision.saturating_sub(KEPT_REVISIONS);
        if revision <= 0 {
            return Ok(());
        }
        let mut connection = Connection::open(&address, self.addresses.credentials()).await?;
        let request = pb::CompactionRequest { revision, physical: true };
        match connection.call::<pb::CompactionResponse>(Method::Compact, &request).await {
            Err(failure) if failure.reason().is_some_and(|it| it.ends_with(COMPACTED)) => Ok(()),
            answer => answer.map(drop),
        }
    }

    /// Ends all at once, and leaves the directory: their data is not needed again.
    pub(in crate::bench) async fn stop(mut self) {
        // What cannot be killed is gone already.
        let _ended = futures::future::join_all(self.processes.iter_mut().map(Process::kill)).await;
    }
}
