//! The quiet: healthy sessions that renew, and nothing to do. Counts log entries, and the processor
//! time of coordinator processes that this command started.

use std::time::Duration;

use client::proto::GetStatusRequest;
use client::{CancellationToken, Endpoints, Operator};
use console::Failure;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use super::leftovers::run_name;
use super::owner::{Idle, agent};
use super::report::Quiet;
use super::{load, usage};
use crate::group::{Group, wait};

const PATIENCE: Duration = Duration::from_secs(60);
/// After the last registration, before the measurement: everything has been placed and told.
const SETTLE: Duration = Duration::from_secs(3);

/// Measures it.
pub(super) async fn run(
    sessions: u32,
    length: Duration,
    group: Option<&Group>,
    addresses: &Endpoints,
    operators: &[Operator],
) -> Result<Quiet, Failure> {
    let operator = load::first(operators)?;
    let before = status(operator).await?;
    let run = run_name()?;
    let stop = CancellationToken::new();
    let mut agents = JoinSet::new();
    for number in 0..sessions {
        let options = agent(addresses, format!("bench-{run}-quiet-{number}"));
        let (idle, _) = Idle::new();
        agents.spawn(client::agent::run(options, idle, stop.clone()));
    }
    let until = Instant::now() + PATIENCE;
    while status(operator).await?.0 < before.0 + sessions {
        wait(until, "all sessions to be registered").await?;
    }
    still(operator).await?;
    let first = status(operator).await?;
    let members = group.iter().flat_map(|group| &group.coordinators).map(|one| &one.process);
    let (seconds, coordinators) = usage::processors(members, length).await;
    let last = status(operator).await?;
    stop.cancel();
    while agents.join_next().await.is_some() {}
    Ok(Quiet { sessions, seconds, log_entries: last.1.saturating_sub(first.1), coordinators })
}

/// Nodes that are up, and the last log index.
async fn status(operator: &Operator) -> Result<(u32, u64), Failure> {
    let status = operator.get_status(GetStatusRequest { read: None }).await?;
    Ok((status.nodes_up, status.last_log_index))
}

/// Waits until the log stands still.
async fn still(operator: &Operator) -> Result<(), Failure> {
    let until = Instant::now() + PATIENCE;
    loop {
        let before = status(operator).await?.1;
        sleep(SETTLE).await;
        if status(operator).await?.1 == before {
            return Ok(());
        }
        wait(until, "the log to stand still").await?;
    }
}
