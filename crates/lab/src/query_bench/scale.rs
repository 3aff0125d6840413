//! The run itself: an empty group is measured, filled, measured again, and started again.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use client::CancellationToken;
use client::proto::SetSettingsRequest;
use console::{Failure, Output, Progress};
use serde::Serialize;
use tokio::runtime::{Builder, Handle, Runtime};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use super::calls::Calls;
use super::memory::{self, Memory};
use super::node::{Counters, Node, channels};
use super::{QueryBench, Report};
use crate::group::{Group, wait};

const PATIENCE: Duration = Duration::from_secs(900);
const LOOK: Duration = Duration::from_millis(100);
/// Requests to load under way at a time.
const LOADS_AT_ONCE: usize = 64;
/// How long after the first plan nothing may be told to any node.
const QUIET: Duration = Duration::from_secs(5);

/// All coordinators killed and started again.
#[derive(Debug, Serialize)]
pub(super) struct Restart {
    /// From the start of one member alone until it answers with everything.
    pub(super) one_serves_ms: f64,
    /// From the start of all until something new was placed.
    pub(super) first_plan_ms: f64,
    /// Loads and releases that nodes were told meanwhile, beside the new thing.
    pub(super) told_again: u64,
}

/// Where the query nodes run: what is measured must not queue behind a thousand of them.
struct Workers(Option<Runtime>);

impl Workers {
    fn start() -> Result<Self, Failure> {
        let runtime = Builder::new_multi_thread().thread_name("query-nodes").enable_all().build();
        let runtime = runtime.map_err(|error| {
            Failure::failed(format!("cannot start the threads of query nodes: {error}"))
        })?;
        Ok(Self(Some(runtime)))
    }

    fn handle(&self) -> Result<&Handle, Failure> {
        let ended = || Failure::failed("the threads of query nodes have ended");
        self.0.as_ref().map(Runtime::handle).ok_or_else(ended)
    }
}

impl Drop for Workers {
    fn drop(&mut self) {
        // A runtime that waits for its tasks must not end inside of another.
        if let Some(runtime) = self.0.take() {
            runtime.shutdown_background();
        }
    }
}

fn ms(time: Duration) -> f64 {
    time.as_secs_f64() * 1000.0
}

pub(super) async fn run(
    arguments: &QueryBench,
    group: &mut Group,
    output: &Output,
) -> Result<Report, Failure> {
    let connect = |error: Box<dyn std::error::Error>| Failure::failed(error.to_string());
    let workers = Workers::start()?;
    let channels = {
        let _there = workers.handle()?.enter();
        Arc::new(channels(&group.endpoints()?).map_err(connect)?)
    };
    let calls = Calls { channels: Vec::clone(&channels) };
    // Restarts and failovers must cost no session.
    let values = [("ttl_ms", "600000")].map(|(k, v)| (k.to_owned(), v.to_owned()));
    let request = SetSettingsRequest { write: None, values: values.into_iter().collect() };
    group.operator.set_settings(request).await?;
    let empty_bytes = memory::at_rest(group).await?;
    let failover_empty_ms = failovers(arguments, group, output).await?;

    let counters = Arc::new(Counters::default());
    let stop = CancellationToken::new();
    let mut nodes = JoinSet::new();
    for number in 0..arguments.nodes {
        let name = format!("bench-query-{number:05}");
        let node = Node::new(name, Arc::clone(&channels), Arc::clone(&counters), stop.clone());
        let first = usize::try_from(number).unwrap_or_default();
        nodes.spawn_on(node.run(first), workers.handle()?);
    }
    until(|| counters.registered.load(Ordering::Relaxed) >= arguments.nodes, "all nodes").await?;

    let begun = Instant::now();
    // The last collection is not loaded until the restart.
    let spinner = Progress::spinner(output, "putting the catalogue");
    calls.put_catalog(arguments.collections + 1, with_one_more(arguments)).await?;
    let catalogue_ms = ms(begun.elapsed());
    drop(spinner);
    let (load_ms, items) = load(arguments, &calls, &counters, output).await?;
    if arguments.hold {
        return hold(group, output).await;
    }

    let full_bytes = memory::at_rest(group).await?;
    let snapshot_peak_bytes = memory::during_snapshot(group).await?;
    let memory = Memory { empty_bytes, full_bytes, snapshot_peak_bytes };
    let failover_full_ms = failovers(arguments, group, output).await?;
    let restart = restart(arguments, group, &calls, &counters).await?;
    stop.cancel();
    while nodes.join_next().await.is_some() {}
    Ok(Report {
        segments: arguments.segments,
        nodes: arguments.nodes,
        collections: arguments.collections,
        catalogue_ms,
        load_ms,
        items,
        items_per_second: f64::from(u32::try_from(items).unwrap_or(u32::MAX)) * 1000.0
            / load_ms.max(1.0),
        memory,
        failover_empty_ms,
        failover_full_ms,
        restart,
    })
}

async fn hold(group: &Group, output: &Output) -> Result<Report, Failure> {
    let (members, etcd, page) = (group.addresses().join(","), group.etcd_address(), group.page());
    output.text(&format!("members at {members}\netcd clients at {etcd}\n{page}"))?;
    std::future::pending().await
}

/// Segments so that each collection, the last one too, has as many as was asked for.
const fn with_one_more(arguments: &QueryBench) -> u64 {
    arguments.segments + arguments.segments / arguments.collections
}

async fn failovers(
    arguments: &QueryBench,
    group: &mut Group,
    output: &Output,
) -> Result<Vec<f64>, Failure> {
    if arguments.failover_trials == 0 {
        return Ok(Vec::new());
    }
    let trials = arguments.failover_trials;
    let progress = Progress::bar(output, "killing leaders", u64::from(trials));
    crate::bench::failovers_ms(trials, group, &progress).await
}

async fn load(
    arguments: &QueryBench,
    calls: &Calls,
    counters: &Counters,
    output: &Output,
) -> Result<(f64, u64), Failure> {
    let wanted =
        arguments.segments / arguments.collections * arguments.collections + arguments.collections;
    let progress = Progress::bar(output, "loading", wanted);
    let begun = Instant::now();
    let mut asked: JoinSet<Result<(), Failure>> = JoinSet::new();
    for id in 1..=arguments.collections {
        while asked.len() >= LOADS_AT_ONCE {
            joined(asked.join_next().await)?;
        }
        let calls = calls.clone();
        asked.spawn(async move { calls.load(id).await });
    }
    while !asked.is_empty() {
        joined(asked.join_next().await)?;
    }
    let end = begun + PATIENCE;
    while counters.loads.load(Ordering::Relaxed) < wanted {
        progress.set(counters.loads.load(Ordering::Relaxed));
        wait_at_most(end, "all items to be told").await?;
    }
    let ids: Vec<u64> = (1..=arguments.collections).collect();
    while calls.loaded(&ids).await? < arguments.collections {
        wait_at_most(end, "all collections to be loaded").await?;
    }
    let took = begun.elapsed();
    drop(progress);
    Ok((ms(took), counters.loads.load(Ordering::Relaxed)))
}

fn joined(
    ended: Option<Result<Result<(), Failure>, tokio::task::JoinError>>,
) -> Result<(), Failure> {
    match ended {
        Some(Ok(done)) => done,
        Some(Err(error)) => Err(Failure::failed(error.to_string())),
        None => Ok(()),
    }
}

async fn restart(
    arguments: &QueryBench,
    group: &mut Group,
    calls: &Calls,
    counters: &Counters,
) -> Result<Restart, Failure> {
    let before = revision(calls).await?;
    // A restart would hide a member that has exited.
    group.check()?;
    for member in group.members() {
        group.kill(member).await?;
    }
    let begun = Instant::now();
    group.start(1)?;
    let end = begun + PATIENCE;
    loop {
        let header = calls.status(0).await.and_then(|status| status.header);
        if header.is_some_and(|header| header.revision >= before) {
            break;
        }
        wait(end, "one member to serve").await?;
    }
    let one_serves_ms = ms(begun.elapsed());
    group.kill(1).await?;

    let told = counters.loads.load(Ordering::Relaxed) + counters.releases.load(Ordering::Relaxed);
    let begun = Instant::now();
    for member in group.members() {
        group.start(member)?;
    }
    let new = arguments.collections + 1;
    calls.load(new).await?;
    let loads = counters.loads.load(Ordering::Relaxed);
    until(|| counters.loads.load(Ordering::Relaxed) > loads.max(told), "a plan").await?;
    let first_plan_ms = ms(begun.elapsed());
    while calls.loaded(&[new]).await? < 1 {
        wait_at_most(begun + PATIENCE, "the new collection to be loaded").await?;
    }
    sleep(QUIET).await;
    let expected = arguments.segments / arguments.collections + 1;
    let told_now =
        counters.loads.load(Ordering::Relaxed) + counters.releases.load(Ordering::Relaxed);
    let told_again = told_now.saturating_sub(told).saturating_sub(expected);
    Ok(Restart { one_serves_ms, first_plan_ms, told_again })
}

/// The highest revision that any member has applied.
async fn revision(calls: &Calls) -> Result<u64, Failure> {
    let mut highest = 0;
    for at in 0..calls.channels.len() {
        let header = calls.status(at).await.and_then(|status| status.header);
        highest = highest.max(header.map(|header| header.revision).unwrap_or_default());
    }
    if highest == 0 { Err(Failure::failed("no coordinator answers")) } else { Ok(highest) }
}

async fn until(reached: impl Fn() -> bool, what: &str) -> Result<(), Failure> {
    let end = Instant::now() + PATIENCE;
    while !reached() {
        wait(end, what).await?;
    }
    Ok(())
}

async fn wait_at_most(end: Instant, what: &str) -> Result<(), Failure> {
    sleep(LOOK).await;
    wait(end, what).await
}
