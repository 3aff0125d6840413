//! What the processes that a benchmark started take from the machine: processors, memory, disk.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::report::{Cost, Footprint};
use crate::group::{Group, Process};

const LOOK_EVERY: Duration = Duration::from_millis(200);

/// Waits; how many seconds passed, and what each member used meanwhile.
pub(super) async fn processors(
    members: impl Iterator<Item = &Process>,
    length: Duration,
) -> (f64, Vec<Cost>) {
    let meters: Vec<_> = members.map(|process| Meter::start(process.pid())).collect();
    let begun = Instant::now();
    sleep(length).await;
    let seconds = begun.elapsed().as_secs_f64();
    let costs = (1..)
        .zip(meters)
        .filter_map(|(member, meter)| Some(Cost { member, cpu_percent: meter.percent()? }));
    (seconds, costs.collect())
}

/// Does `work`; also gives the most that each member took until its end.
pub(super) async fn footprints<T>(
    group: Option<&Group>,
    work: impl Future<Output = T>,
) -> (T, Vec<Footprint>) {
    let members = group.map_or(&[][..], |group| &group.coordinators);
    let mut most = vec![Footprint::default(); members.len()];
    let mut work = std::pin::pin!(work);
    loop {
        let done = tokio::time::timeout(LOOK_EVERY, &mut work).await;
        for (most, member) in most.iter_mut().zip(members) {
            most.member = member.member;
            most.disk_bytes = most.disk_bytes.max(disk_bytes(&member.data_dir));
            most.memory_bytes =
                member.process.pid().and_then(peak_memory_bytes).unwrap_or(most.memory_bytes);
        }
        if let Ok(done) = done {
            return (done, most);
        }
    }
}

/// Counts the processor time of some processes together.
pub(super) struct Meter {
    begun: Instant,
    before: Vec<(u32, Option<Reading>)>,
}

impl Meter {
    pub(super) fn start(pids: impl IntoIterator<Item = u32>) -> Self {
        let before = pids.into_iter().map(|pid| (pid, Reading::of(pid))).collect();
        Self { begun: Instant::now(), before }
    }

    /// None if the system does not tell.
    pub(super) fn used(&self) -> Option<Duration> {
        self.before
            .iter()
            .map(|(pid, before)| Some(Reading::of(*pid)?.since(before.as_ref()?)))
            .sum()
    }

    /// Of one core.
    pub(super) fn percent(&self) -> Option<f64> {
        Some(100.0 * self.used()?.div_duration_f64(self.begun.elapsed()))
    }
}

/// Processor time so far. Linux tells it in nanoseconds for each living thread, but only in ticks
/// for the process.
struct Reading {
    ticks: u32,
    threads: BTreeMap<u32, u64>,
}

impl Reading {
    fn of(pid: u32) -> Option<Self> {
        let text = std::fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
        // The name in parentheses may hold spaces; utime and stime are the 12th and 13th after it.
        let mut fields = text.rsplit_once(") ")?.1.split(' ').skip(11).map(str::parse::<u32>);
        let ticks = fields.next()?.ok()?.saturating_add(fields.next()?.ok()?);
        let tasks = std::fs::read_dir(format!("/proc/{pid}/task")).ok()?.flatten();
        let threads = tasks.filter_map(|task| {
            let text = std::fs::read_to_string(task.path().join("schedstat")).ok()?;
            Some((task.file_name().to_str()?.parse().ok()?, text.split(' ').next()?.parse().ok()?))
        });
        Some(Self { ticks, threads: threads.collect() })
    }

    fn since(&self, before: &Self) -> Duration {
        let earlier = |thread| before.threads.get(thread).copied().unwrap_or(0);
        let each = self.threads.iter().map(|(thread, ns)| ns.saturating_sub(earlier(thread)));
        let fine = Duration::from_nanos(each.sum());
        let tick =
            Duration::from_nanos(1_000_000_000 / rustix::param::clock_ticks_per_second().max(1));
        let coarse = tick * self.ticks.saturating_sub(before.ticks);
        // Rounding explains two ticks. More was used by threads that have exited.
        if coarse > fine + 2 * tick { coarse } else { fine }
    }
}

/// Resident now.
pub(super) fn memory_bytes(pid: u32) -> Option<u64> {
    status_bytes(pid, "VmRSS:")
}

pub(super) fn peak_memory_bytes(pid: u32) -> Option<u64> {
    status_bytes(pid, "VmHWM:")
}

/// What it has had written to disks so far.
pub(super) fn written_bytes(pid: u32) -> Option<u64> {
    let text = std::fs::read_to_string(format!("/proc/{pid}/io")).ok()?;
    text.lines().find_map(|line| line.strip_prefix("write_bytes: "))?.parse().ok()
}

fn status_bytes(pid: u32, field: &str) -> Option<u64> {
    let text = std::fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    let line = text.lines().find_map(|line| line.strip_prefix(field))?;
    Some(line.split_whitespace().next()?.parse::<u64>().ok()? * 1024)
}

/// Files that vanish while they are counted are left out.
fn disk_bytes(directory: &Path) -> u64 {
    let entries = directory.read_dir().into_iter().flatten().flatten();
    let sizes = entries.filter_map(|entry| {
        let found = entry.metadata().ok()?;
        Some(if found.is_dir() { disk_bytes(&entry.path()) } else { found.len() })
    });
    sizes.sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn processor_time_is_finer_than_ticks_and_includes_threads_that_exited() {
        let before = Reading { ticks: 7, threads: [(1, 500), (2, 9_000)].into() };
        let after = |ticks| Reading { ticks, threads: [(1, 800), (3, 40)].into() };
        assert_eq!(after(8).since(&before), Duration::from_nanos(340));
        assert_eq!(after(107).since(&before), Duration::from_secs(1));
    }
}
