//! A large store under a light, even load, as Milvus makes it. Puts are sent on a fixed schedule
//! and timed from when they were due, so a stall counts for every put that it holds up.

use std::collections::BTreeSet;
use std::time::Duration;

use client::proto::{GetStatusRequest, ListFindingsRequest};
use console::Failure;
use proto::etcdserverpb as pb;
use serde::Serialize;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::memory;
use super::store::Store;
use crate::bench::closed_loop::{Shape, Tally};
use crate::bench::connection::Method;
use crate::bench::etcd::At;
use crate::bench::report::Measured;
use crate::bench::usage;

pub(super) const PUTS_PER_SECOND: u32 = 1_000;
const CONNECTIONS: usize = 8;
/// A put that takes longer has failed. That also bounds how many are under way.
const PUT_WAIT: Duration = Duration::from_secs(30);
/// From one key to the next; a prime, so that the puts are scattered over all keys.
const KEY_STEP: u64 = 2_654_435_761;
const LOOK_EVERY: Duration = Duration::from_secs(1);

#[derive(Debug, Serialize)]
pub(super) struct Steady {
    pub(super) keys: u32,
    pub(super) puts: Measured,
    pub(super) elections: u64,
    /// Of the largest member since its start, so also while the keys were written.
    pub(super) peak_bytes: u64,
    /// By all members together during the overwrites, with Quorate's continuous backup.
    pub(super) written_bytes: u64,
    /// Those of one member of Quorate during the overwrites; none for etcd.
    pub(super) snapshots: Option<usize>,
}

/// Fills a store without keys, and then overwrites them for so long.
pub(super) async fn run(keys: u32, duration: Duration, store: &Store) -> Result<Steady, Failure> {
    memory::with_keys(keys, store).await?;
    let each = |read: fn(u32) -> Option<u64>| {
        let all: Option<Vec<u64>> = store.pids().into_iter().map(read).collect();
        all.ok_or_else(|| Failure::failed("/proc does not tell what the members use"))
    };
    let (term, written) = (store.term().await?, each(usage::written_bytes)?);
    let (puts, snapshots) =
        tokio::try_join!(overwrite(keys, duration, store), count_snapshots(duration, store))?;
    confirm_backup(store).await?;
    let sum = |all: Vec<u64>| all.into_iter().sum::<u64>();
    Ok(Steady {
        keys,
        puts,
        elections: store.term().await?.saturating_sub(term),
        peak_bytes: each(usage::peak_memory_bytes)?.into_iter().max().unwrap_or(0),
        written_bytes: sum(each(usage::written_bytes)?).saturating_sub(sum(written)),
        snapshots,
    })
}

async fn overwrite(keys: u32, duration: Duration, store: &Store) -> Result<Measured, Failure> {
    let connections = At::Leader.connect(&store.addresses()?, CONNECTIONS).await?;
    let (mut tally, mut running, begin) = (Tally::new()?, JoinSet::new(), Instant::now());
    let mut count = |took: Option<Duration>| match took {
        Some(took) => {
            let us = u64::try_from(took.as_micros()).unwrap_or(u64::MAX);
            tally.latencies.saturating_record(us.max(1));
            tally.operations += 1;
        }
        None => tally.errors += 1,
    };
    for (number, mut connection) in (1..=u32::MAX).zip(connections.iter().cloned().cycle()) {
        let due = begin + Duration::from_secs(1) / PUTS_PER_SECOND * number;
        if due > begin + duration {
            break;
        }
        sleep_until(due).await;
        let key = u32::try_from(u64::from(number) * KEY_STEP % u64::from(keys)).unwrap_or(0);
        running.spawn(async move {
            let request = memory::record(key, number);
            let put = connection.call::<pb::PutResponse>(Method::Put, &request);
            timeout(PUT_WAIT, put).await.ok()?.ok().map(|_| due.elapsed())
        });
        while let Some(ended) = running.try_join_next() {
            count(ended.ok().flatten());
        }
    }
    while let Some(ended) = running.join_next().await {
        count(ended.ok().flatten());
    }
    let (connections, warm_up) = (connections.len(), Duration::ZERO);
    let shape = Shape { clients: 1, connections, batch: 1, warm_up, duration };
    Ok(tally.measured("puts", shape, duration))
}

/// A backup that fails costs nothing, and would flatter the figures.
async fn confirm_backup(store: &Store) -> Result<(), Failure> {
    let Store::Quorate(group) = store else { return Ok(()) };
    let Some(member) = group.coordinators.first() else { return Ok(()) };
    let health = member.operator.list_findings(ListFindingsRequest::default()).await?;
    let finding = health.findings.iter().find(|it| it.reason.starts_with("backup_"));
    let problem = match (&health.backup, finding) {
        (_, Some(it)) => &it.text,
        (Some(it), None) if !it.error.is_empty() => &it.error,
        (Some(it), None) if !it.timeline.is_empty() => return Ok(()),
        (_, None) => "nothing was uploaded",
    };
    Err(Failure::failed(format!("the continuous backup did not work: {problem}")))
}

async fn count_snapshots(duration: Duration, store: &Store) -> Result<Option<usize>, Failure> {
    let Store::Quorate(group) = store else { return Ok(None) };
    let Some(member) = group.coordinators.first() else { return Ok(None) };
    let (end, mut seen) = (Instant::now() + duration, BTreeSet::new());
    loop {
        let status = member.operator.get_status(GetStatusRequest::default()).await?;
        seen.insert(status.snapshot_index);
        if Instant::now() >= end {
            return Ok(Some(seen.len() - 1));
        }
        sleep(LOOK_EVERY).await;
    }
}
