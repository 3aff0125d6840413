//! Three members of either kind.

use std::time::Duration;

use client::Endpoints;
use client::proto::TakeSnapshotRequest;
use console::Failure;
use tokio::time::{Instant, sleep};

use crate::bench::etcd::{self, cluster::Cluster};
use crate::bench::usage::Meter;
use crate::group::{Group, Process};

/// Members that together use less of a core for so long only send heartbeats.
const IDLE_PERCENT: f64 = 8.0;
const IDLE_FOR: Duration = Duration::from_millis(120);
const IDLE_WAIT: Duration = Duration::from_secs(15);

pub(super) enum Store {
    Quorate(Box<Group>),
    Etcd(Box<Cluster>),
}

impl Store {
    pub(super) fn name(&self) -> &'static str {
        match self {
            Self::Quorate(_) => "Quorate",
            Self::Etcd(_) => "etcd",
        }
    }

    /// Where it serves etcd's protocol.
    pub(super) fn addresses(&self) -> Result<Endpoints, Failure> {
        match self {
            Self::Quorate(group) => group.service_endpoints(),
            Self::Etcd(cluster) => Ok(cluster.addresses.clone()),
        }
    }

    pub(super) fn pids(&self) -> Vec<u32> {
        match self {
            Self::Quorate(group) => {
                group.coordinators.iter().filter_map(|one| one.process.pid()).collect()
            }
            Self::Etcd(cluster) => cluster.processes.iter().filter_map(Process::pid).collect(),
        }
    }

    pub(super) async fn term(&self) -> Result<u64, Failure> {
        Ok(etcd::leader(&self.addresses()?).await?.1.raft_term)
    }

    /// Has it do the work that it has put off.
    pub(super) async fn settle(&self) -> Result<(), Failure> {
        match self {
            Self::Quorate(group) => settle(group).await?,
            Self::Etcd(cluster) => cluster.compact().await?,
        }
        self.rest().await;
        Ok(())
    }

    /// Waits a while for it to fall idle. If it does not, the other store's turn records that.
    pub(super) async fn rest(&self) {
        let until = Instant::now() + IDLE_WAIT;
        while Instant::now() < until {
            let meter = Meter::start(self.pids());
            sleep(IDLE_FOR).await;
            if meter.percent().is_none_or(|used| used < IDLE_PERCENT) {
                return;
            }
        }
    }

    /// Fails if a member has exited, or if one of Quorate's hangs.
    pub(super) async fn confirm(&mut self) -> Result<(), Failure> {
        match self {
            Self::Quorate(group) => group.confirm(Ok(())).await,
            Self::Etcd(cluster) => cluster.check(),
        }
    }

    /// Fails if a member had exited before: the figures would be those of two.
    pub(super) async fn stop(self) -> Result<(), Failure> {
        match self {
            Self::Quorate(mut group) => {
                let checked = group.check();
                group.discard().await;
                checked
            }
            Self::Etcd(mut cluster) => {
                cluster.check()?;
                cluster.stop().await;
                Ok(())
            }
        }
    }
}

/// A group that falls idle writes a snapshot. That must not slow down whoever is measured next.
pub(in crate::bench) async fn settle(group: &Group) -> Result<(), Failure> {
    let members = group.coordinators.iter();
    let snapshots = members.map(|one| one.operator.take_snapshot(TakeSnapshotRequest {}));
    futures::future::try_join_all(snapshots).await?;
    Ok(())
}
