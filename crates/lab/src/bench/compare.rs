//! `bench --against-etcd`: both servers on one disk, driven in turns. The speed of a machine
//! drifts, so only figures of the same round are divided by each other.

mod table;

use std::path::Path;
use std::time::Duration;

use client::Endpoints;
use client::proto::TakeSnapshotRequest;
use console::{Failure, Global, Output, Progress, stop};

use self::table::{Comparison, Long, Pair, Ratio};
use super::closed_loop::Shape;
use super::etcd::cluster::{self, Cluster};
use super::etcd::{self, Access, leases};
use super::report::Measured;
use super::{Bench, acks, load, quiet, spawn};
use crate::group::Group;

const PUT_CLIENTS: [u32; 5] = [1, 16, 64, 256, 1_024];
/// Clients of the other short measurements.
const CLIENTS: u32 = 64;
const LONG_CLIENTS: u32 = 1_024;
const QUIET_SESSIONS: u32 = 1_000;

struct Contest<'a> {
    arguments: &'a Bench,
    global: &'a Global,
    output: &'a Output,
    group: &'a Group,
    etcd: &'a mut Cluster,
}

/// Starts both, prints the table, and ends both.
pub(super) async fn run(
    program: &Path,
    arguments: &Bench,
    global: &Global,
    output: &Output,
) -> Result<(), Failure> {
    let version = cluster::version(program).await?;
    let group = spawn(&arguments.data_dir, global).await?;
    let compared = async {
        let mut etcd = Cluster::new(program, &arguments.data_dir.join("etcd"))?;
        let contest = Contest { arguments, global, output, group: &group, etcd: &mut etcd };
        let ended = tokio::select! {
            ended = contest.run(version) => ended,
            stopped = stop::requested(false) => stopped,
        };
        etcd.stop().await;
        ended
    };
    let ended = compared.await;
    group.discard().await;
    ended
}

impl Contest<'_> {
    async fn run(self, etcd_version: String) -> Result<(), Failure> {
        self.etcd.start().await?;
        let arguments = self.arguments;
        let (addresses, ours) = (self.group.endpoints()?, self.group.service_endpoints()?);
        let operators = arguments.connect(&addresses, &self.group.operator);
        let progress = Progress::bar(self.output, "rounds", u64::from(arguments.rounds));
        let mut lines: Vec<Vec<Pair<Measured>>> = Vec::new();
        for number in 1..=arguments.rounds {
            let round = self.round().await?;
            lines.resize_with(round.len(), Vec::new);
            lines.iter_mut().zip(round).for_each(|(line, pair)| line.push(pair));
            progress.set(u64::from(number));
        }
        drop(progress);
        let progress = Progress::spinner(self.output, "the quiet and the long measurements");
        let asked = Some(arguments.quiet_sessions).filter(|sessions| *sessions > 0);
        let (sessions, length) = (asked.unwrap_or(QUIET_SESSIONS), arguments.quiet_duration);
        let quiet = Pair {
            etcd: leases::quiet(sessions, length, self.etcd).await?,
            quorate: quiet::run(sessions, length, Some(self.group), &addresses, &operators).await?,
        };
        let etcd = self.long(&self.etcd.addresses).await?;
        // It would go on compacting for minutes.
        self.etcd.kill().await;
        let long = Pair { etcd, quorate: self.long(&ours).await? };
        drop(progress);
        let ratios = lines.into_iter().filter_map(Ratio::of).collect();
        self.output.show(&Comparison { etcd_version, ratios, long, quiet }, table::text)
    }

    /// Every short measurement once.
    async fn round(&self) -> Result<Vec<Pair<Measured>>, Failure> {
        let (mut puts, mut others) = (Vec::new(), Vec::new());
        for clients in PUT_CLIENTS {
            let pair = self.in_turns(Access::Put, clients).await?;
            if clients == CLIENTS {
                let own = [self.commits().await?, self.acks().await?];
                others.extend(own.map(|quorate| Pair { quorate, etcd: pair.etcd.clone() }));
            }
            puts.push(pair);
        }
        others.push(self.in_turns(Access::Get, CLIENTS).await?);
        Ok(puts.into_iter().chain(others).collect())
    }

    fn shape(&self, clients: u32) -> Shape {
        Shape { duration: self.arguments.round_duration, ..self.arguments.shape(clients) }
    }

    async fn in_turns(&self, access: Access, clients: u32) -> Result<Pair<Measured>, Failure> {
        let (space, shape) = (self.arguments.key_space(), self.shape(clients));
        let quorate = etcd::run(access, space, shape, &self.group.service_endpoints()?).await?;
        settle(self.group).await?;
        Ok(Pair { quorate, etcd: etcd::run(access, space, shape, &self.etcd.addresses).await? })
    }

    async fn commits(&self) -> Result<Measured, Failure> {
        let (bytes, addresses) = (self.arguments.position_bytes, self.group.endpoints()?);
        let measured =
            load::bare_commits(bytes, self.shape(CLIENTS), &addresses, &self.group.operator)
                .await?;
        settle(self.group).await?;
        Ok(measured)
    }

    async fn acks(&self) -> Result<Measured, Failure> {
        let directory = self.arguments.data_dir.join("acks");
        let shape = Shape { batch: acks::BATCH, ..self.shape(CLIENTS) };
        acks::on_fresh_groups(shape, &directory, self.global).await
    }

    async fn long(&self, addresses: &Endpoints) -> Result<Long, Failure> {
        let (duration, warm_up) = (self.arguments.long_duration, Duration::ZERO);
        let shape = Shape { duration, warm_up, ..self.shape(LONG_CLIENTS) };
        let term = etcd::leader(addresses).await?.1.raft_term;
        let puts = etcd::run(Access::Put, self.arguments.key_space(), shape, addresses).await?;
        let elections = etcd::leader(addresses).await?.1.raft_term.saturating_sub(term);
        Ok(Long { puts, elections })
    }
}

/// A group that falls idle writes a snapshot. That must not slow down whoever is measured next.
pub(super) async fn settle(group: &Group) -> Result<(), Failure> {
    let members = group.coordinators.iter();
    let snapshots = members.map(|one| one.operator.take_snapshot(TakeSnapshotRequest {}));
    futures::future::try_join_all(snapshots).await?;
    Ok(())
}
