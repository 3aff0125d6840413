//! Descriptors of this process: each connection takes one, and what systems usually allow is far
//! less than a group of many workers needs. What is allowed is raised once, at the start.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tracing::warn;

/// Asked for where the system names no limit: more than its kernel gives by default is refused.
const MANY: u64 = 1 << 20;

/// Raises what is allowed to the most that may be had without a privilege.
pub fn raise() {
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    let wanted = maximum.unwrap_or(MANY);
    if current.is_none_or(|current| current >= wanted) {
        return;
    }
    if let Err(error) = setrlimit(Resource::Nofile, Rlimit { current: Some(wanted), maximum }) {
        warn!(%error, allowed = current, "open files: the limit cannot be raised");
    }
}

/// Says so if the limit of open files is reached before `limits.connections`.
pub(crate) fn compare(connections: u64) {
    let (usable, reserve) = net::host::ConnectionLimit::descriptors();
    if usable < connections {
        warn!(
            usable,
            reserve,
            connections,
            "too few file descriptors for limits.connections: raise ulimit -n"
        );
    }
}

/// How many are open, where the system tells, and how many may be.
pub(crate) fn count() -> (u64, u64) {
    let open = std::fs::read_dir("/proc/self/fd").map_or(0, Iterator::count);
    let allowed = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
    // One of them is open for counting.
    (u64::try_from(open.saturating_sub(1)).unwrap_or(u64::MAX), allowed)
}
