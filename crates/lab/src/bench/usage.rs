//! What the processes that a benchmark started take from the machine: processors, memory, disk.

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
    let before: Vec<_> = members.map(|process| (process, ticks(process))).collect();
    let begun = Instant::now();
    sleep(length).await;
    let seconds = begun.elapsed().as_secs_f64();
    let per_second = rustix::param::clock_ticks_per_second();
    let passed = u32::try_from(per_second).map_or(100.0, f64::from) * seconds.max(f64::EPSILON);
    let costs = (1..).zip(before).filter_map(|(member, (process, before))| {
        let used = ticks(process)?.saturating_sub(before?);
        Some(Cost { member, cpu_percent: 100.0 * f64::from(used) / passed })
    });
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
            most.memory_bytes = peak_memory_bytes(&member.process).unwrap_or(most.memory_bytes);
        }
        if let Ok(done) = done {
            return (done, most);
        }
    }
}

/// Ticks of processor time used so far.
fn ticks(process: &Process) -> Option<u32> {
    let text = std::fs::read_to_string(format!("/proc/{}/stat", process.pid()?)).ok()?;
    // The name in parentheses may hold spaces; utime and stime are the 12th and 13th after it.
    let mut fields = text.rsplit_once(") ")?.1.split(' ').skip(11).map(str::parse::<u32>);
    Some(fields.next()?.ok()? + fields.next()?.ok()?)
}

fn peak_memory_bytes(process: &Process) -> Option<u64> {
    let text = std::fs::read_to_string(format!("/proc/{}/status", process.pid()?)).ok()?;
    let line = text.lines().find_map(|line| line.strip_prefix("VmHWM:"))?;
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
