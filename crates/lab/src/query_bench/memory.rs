//! What the leader's process takes in memory and processor time, as the kernel counts it.

use std::time::Duration;

use console::Failure;
use serde::Serialize;
use tokio::time::{Instant, sleep};

use crate::group::Group;

const SAMPLE: Duration = Duration::from_millis(5);
/// Memory is at rest when it has not grown for so long.
const REST: Duration = Duration::from_secs(5);
const PATIENCE: Duration = Duration::from_secs(120);

/// Resident memory of the leader.
#[derive(Debug, Serialize)]
pub(super) struct Memory {
    /// Of a group in which nothing is.
    pub(super) empty_bytes: u64,
    /// At rest with everything served.
    pub(super) full_bytes: u64,
    /// The most while a snapshot was made.
    pub(super) snapshot_peak_bytes: u64,
}

/// Resident bytes of a member's process.
fn resident(group: &Group, member: u64) -> Option<u64> {
    let coordinator = group.coordinators.iter().find(|one| one.member == member)?;
    let text =
        std::fs::read_to_string(format!("/proc/{}/statm", coordinator.process.pid()?)).ok()?;
    let pages: u64 = text.split(' ').nth(1)?.parse().ok()?;
    let page = u64::try_from(rustix::param::page_size()).ok()?;
    Some(pages * page)
}

/// What all threads of the leader have used so far.
pub(super) async fn leader_cpu(group: &mut Group) -> Result<Duration, Failure> {
    let (leader, _) = group.leader().await?;
    let read = || {
        let process = &group.coordinators.iter().find(|one| one.member == leader)?.process;
        let text = std::fs::read_to_string(format!("/proc/{}/stat", process.pid()?)).ok()?;
        let ticks = text.rsplit_once(") ")?.1.split(' ').skip(11).take(2);
        let ticks: u64 = ticks.map(|it| it.parse::<u64>().ok()).sum::<Option<_>>()?;
        Some(Duration::from_millis(ticks * 1_000 / rustix::param::clock_ticks_per_second()))
    };
    read().ok_or_else(|| Failure::failed("this system does not tell a process' processor time"))
}

/// Resident bytes of the leader once they have stopped growing.
pub(super) async fn at_rest(group: &mut Group) -> Result<u64, Failure> {
    let (leader, _) = group.leader().await?;
    let end = Instant::now() + PATIENCE;
    let (mut last, mut since) = (0, Instant::now());
    loop {
        let now = resident(group, leader).unwrap_or_default();
        // A hundredth more is no growth: buffers come and go.
        if now > last + last / 100 {
            (last, since) = (now, Instant::now());
        }
        if since.elapsed() > REST || Instant::now() > end {
            return Ok(now);
        }
        sleep(SAMPLE).await;
    }
}

/// The most resident bytes of the leader while a snapshot is made.
pub(super) async fn during_snapshot(group: &mut Group) -> Result<u64, Failure> {
    let (leader, _) = group.leader().await?;
    let operator = group
        .coordinators
        .iter()
        .find(|one| one.member == leader)
        .map(|one| one.operator.with_deadline(PATIENCE));
    let Some(operator) = operator else { return Err(Failure::failed("the leader is gone")) };
    let taken = net::host::spawn(async move {
        operator.take_snapshot(client::proto::TakeSnapshotRequest::default()).await
    });
    let mut peak = 0;
    while !taken.is_finished() {
        peak = peak.max(resident(group, leader).unwrap_or_default());
        sleep(SAMPLE).await;
    }
    taken.await.map_err(|error| Failure::failed(error.to_string()))??;
    Ok(peak)
}
