//! The memory of this process, where the system tells.

use std::fs::read_to_string;
use std::path::Path;
use std::time::Duration;

use crate::view::Views;

const LOOK_EVERY: Duration = Duration::from_secs(1);
/// A member that applies more commands between two looks will need its memory again.
const QUIET_COMMANDS_MAX: u64 = 100;

/// Gives freed memory back whenever little is written. Never ends.
pub(crate) async fn release_when_quiet(views: Views) {
    let applied = || views.now().state.revision().count();
    loop {
        let before = applied();
        tokio::time::sleep(LOOK_EVERY).await;
        if applied().saturating_sub(before) <= QUIET_COMMANDS_MAX {
            let _exiting = net::host::spawn_blocking(net::heap::release).await;
        }
    }
}

/// What the machine has, or the lowest limit of the control groups around this process.
pub fn limit_bytes() -> Option<u64> {
    let machine = read_to_string("/proc/meminfo").ok()?;
    let total_kib: u64 =
        machine.strip_prefix("MemTotal:")?.split_whitespace().next()?.parse().ok()?;
    let groups = read_to_string("/proc/self/cgroup").unwrap_or_default();
    let own = groups.lines().filter_map(|line| match line.splitn(3, ':').collect::<Vec<_>>()[..] {
        [_, "", path] => Some(("/sys/fs/cgroup", path, "memory.max")),
        [_, "memory", path] => Some(("/sys/fs/cgroup/memory", path, "memory.limit_in_bytes")),
        _ => None,
    });
    let files = own.flat_map(|(root, path, file)| {
        Path::new(path).ancestors().map(move |group| format!("{root}{}/{file}", group.display()))
    });
    let limits = files.filter_map(|file| read_to_string(file).ok()?.trim().parse().ok());
    limits.chain([total_kib.saturating_mul(1_024)]).min()
}

/// What each buffer and cache of a member with so much memory may hold.
#[must_use]
pub fn buffer_bytes(memory_bytes: Option<u64>) -> usize {
    let share = memory_bytes.and_then(|bytes| usize::try_from(bytes / 32).ok());
    share.unwrap_or(usize::MAX).clamp(4 << 20, 128 << 20)
}

/// Whether the system allows so little that speed must not be bought with idle memory.
#[must_use]
pub fn is_scarce() -> bool {
    limit_bytes().is_some_and(|bytes| bytes < 4 << 30)
}

/// What it uses now.
pub fn resident_bytes() -> Option<u64> {
    status_bytes("VmRSS:")
}

/// The same without the program's own file.
pub fn anonymous_bytes() -> Option<u64> {
    status_bytes("RssAnon:")
}

fn status_bytes(field: &str) -> Option<u64> {
    let status = read_to_string("/proc/self/status").ok()?;
    let kib = status.split_whitespace().skip_while(|word| *word != field).nth(1)?;
    Some(kib.parse::<u64>().ok()?.saturating_mul(1_024))
}
