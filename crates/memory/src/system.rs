//! What the system tells of this process' memory.

use std::fs::read_to_string;
use std::path::{Path, PathBuf};

/// The files of the system, below this folder.
#[derive(Debug, Clone)]
pub(crate) struct System(pub(crate) PathBuf);

impl Default for System {
    fn default() -> Self {
        Self("/".into())
    }
}

/// What the machine has, or the lowest limit of the control groups around this process.
#[must_use]
pub fn limit_bytes() -> Option<u64> {
    System::default().limit_bytes()
}

/// What this process uses now, with its own file.
#[must_use]
pub fn resident_bytes() -> Option<u64> {
    System::default().kib("proc/self/status", "VmRSS:")
}

impl System {
    pub(crate) fn limit_bytes(&self) -> Option<u64> {
        let machine = self.kib("proc/meminfo", "MemTotal:")?;
        self.limited_groups().into_iter().map(|(_, limit)| limit).chain([machine]).min()
    }

    /// The control groups around this process that have less than the machine, with their limits.
    pub(crate) fn limited_groups(&self) -> Vec<(PathBuf, u64)> {
        let machine = self.kib("proc/meminfo", "MemTotal:").unwrap_or(u64::MAX);
        let limited = self.groups().into_iter().filter_map(|group| {
            // Above `memory.high` the kernel throttles a process, which is as bad for a member.
            let own = ["memory.max", "memory.high", "memory.limit_in_bytes"]
                .map(|file| read_to_string(group.join(file)).ok()?.trim().parse().ok());
            // It includes the parents that a container cannot see.
            let inherited = number(&group.join("memory.stat"), "hierarchical_memory_limit");
            let limit: u64 = own.into_iter().chain([inherited]).flatten().min()?;
            (limit < machine).then_some((group, limit))
        });
        limited.collect()
    }

    /// What the kernel cannot take back from this process. gVisor tells only all that is resident.
    pub(crate) fn anonymous_bytes(&self) -> Option<u64> {
        ["RssAnon:", "VmRSS:"].into_iter().find_map(|name| self.kib("proc/self/status", name))
    }

    /// Version 2 of control groups counts the buffers of sockets against the limit. The nearest
    /// group is ours alone only if it has a limit of its own.
    pub(crate) fn socket_statistics(&self) -> Option<PathBuf> {
        let own = self.groups().into_iter().find(|group| group.join("memory.max").exists())?;
        let has = |file| read_to_string(own.join(file)).is_ok_and(|it| it.trim() != "max");
        (has("memory.max") || has("memory.high")).then(|| own.join("memory.stat"))
    }

    /// From the nearest to the root.
    fn groups(&self) -> Vec<PathBuf> {
        let listed = read_to_string(self.0.join("proc/self/cgroup")).unwrap_or_default();
        let own = listed.lines().filter_map(|it| match it.splitn(3, ':').collect::<Vec<_>>()[..] {
            [_, "", path] => Some(("sys/fs/cgroup", path)),
            [_, names, path] if names.split(',').any(|name| name == "memory") => {
                Some(("sys/fs/cgroup/memory", path))
            }
            _ => None,
        });
        own.flat_map(|(mount, path)| {
            let groups = Path::new(path.trim_start_matches('/')).ancestors();
            groups.map(move |group| self.0.join(mount).join(group))
        })
        .collect()
    }

    fn kib(&self, file: &str, name: &str) -> Option<u64> {
        Some(number(&self.0.join(file), name)?.saturating_mul(1_024))
    }
}

/// What the kernel cannot take back from all processes of a control group and those below it.
pub(crate) fn held_by_group(group: &Path) -> u64 {
    let text = read_to_string(group.join("memory.stat")).unwrap_or_default();
    // Version 1 has `shmem` too, for the group without those below it.
    let names: &[&str] = match text.contains("total_rss") {
        true => &["total_rss", "total_shmem"],
        false => &["anon", "shmem", "sock"],
    };
    let pairs = text.lines().filter_map(|line| line.split_once(' '));
    let held = pairs.filter(|(name, _)| names.contains(name));
    held.filter_map(|(_, bytes)| bytes.parse().ok()).fold(0, u64::saturating_add)
}

/// The word after this one.
pub(crate) fn number(file: &Path, name: &str) -> Option<u64> {
    let text = read_to_string(file).ok()?;
    text.split_whitespace().skip_while(|word| *word != name).nth(1)?.parse().ok()
}
