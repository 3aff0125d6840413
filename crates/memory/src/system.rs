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
        let limits = self.groups().into_iter().flat_map(|group| {
            // Above `memory.high` the kernel throttles a process, which is as bad for a member.
            let own = ["memory.max", "memory.high", "memory.limit_in_bytes"]
                .map(|file| read_to_string(group.join(file)).ok()?.trim().parse().ok());
            // It includes the parents that a container cannot see.
            own.into_iter().chain([number(&group.join("memory.stat"), "hierarchical_memory_limit")])
        });
        limits.flatten().chain([machine]).min()
    }

    /// What the kernel cannot take back from this process.
    pub(crate) fn anonymous_bytes(&self) -> Option<u64> {
        self.kib("proc/self/status", "RssAnon:")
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

/// The word after this one.
pub(crate) fn number(file: &Path, name: &str) -> Option<u64> {
    let text = read_to_string(file).ok()?;
    text.split_whitespace().skip_while(|word| *word != name).nth(1)?.parse().ok()
}
