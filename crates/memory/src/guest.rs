//! A command that may run in a member's container, as with `kubectl exec`. It goes by the memory
//! that is left there, and ends before the kernel kills anybody: Kubernetes would kill them all.

use std::fmt;
use std::path::PathBuf;
use std::sync::OnceLock;
use std::time::Duration;

use crate::marks::Marks;
use crate::system::{self, System};
use crate::{narrow, wide};

const MIB: u64 = 1 << 20;
/// Less than this is a shell, or the error of the kernel's figures.
const NEIGHBOURS_FROM_BYTES: u64 = 8 * MIB;
/// A command may always use this, since `health` and deletes must work beside a full member.
const SMALL_BYTES: u64 = 16 * MIB;
const LOOK_EVERY_MS: (u64, u64) = (2, 250);
/// Faster than a process can fill memory.
const BYTES_PER_MS: u64 = 2 * MIB;

/// As it was when the command began.
static ROOM: OnceLock<Room> = OnceLock::new();

/// A control group that this process shares with others.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Room {
    limit_bytes: u64,
    neighbours_bytes: u64,
    own_bytes: u64,
}

/// Makes this process the one to be killed. Beside others, `give_up` gets the reason as soon as it
/// has outgrown what they leave, and must end the process.
pub fn enter(give_up: fn(&str)) {
    // Anybody may raise it, but not every system has it.
    let _absent = std::fs::write("/proc/self/oom_score_adj", "1000");
    let system = System::default();
    let groups = system.limited_groups();
    let Some(first) = Room::tightest(&system, &groups) else { return };
    ROOM.get_or_init(|| first);
    let watch = move || {
        loop {
            let room = Room::tightest(&system, &groups);
            let left = room.map_or(Some(u64::MAX), |it| it.bytes().checked_sub(it.own_bytes));
            if let (Some(room), None) = (room, left) {
                let mib = room.bytes() / MIB;
                return give_up(&format!(
                    "this command needs more than {mib} MiB of memory: {room}"
                ));
            }
            let pause_ms = left.unwrap_or_default() / BYTES_PER_MS;
            std::thread::park_timeout(Duration::from_millis(
                pause_ms.clamp(LOOK_EVERY_MS.0, LOOK_EVERY_MS.1),
            ));
        }
    };
    // Without the thread, the kernel still takes this process first.
    let _unwatched = std::thread::Builder::new().name("memory".into()).spawn(watch);
}

/// Whether this process is a guest, and shares a limit with others.
#[must_use]
pub fn has_neighbours() -> bool {
    ROOM.get().is_some()
}

/// What this process may use in all.
#[must_use]
pub fn limit_bytes() -> Option<u64> {
    system::limit_bytes().into_iter().chain(ROOM.get().map(|room| room.bytes())).min()
}

impl Room {
    pub(crate) fn tightest(system: &System, groups: &[(PathBuf, u64)]) -> Option<Self> {
        let held = Vec::from_iter(groups.iter().map(|(group, _)| system::held_by_group(group)));
        // Read last, so that what this process gains meanwhile is not put down to the others.
        let own_bytes = system.anonymous_bytes()?;
        let rooms = groups.iter().zip(held).map(|(&(_, limit_bytes), held)| Self {
            limit_bytes,
            neighbours_bytes: held.saturating_sub(own_bytes),
            own_bytes,
        });
        rooms.filter(|it| it.neighbours_bytes >= NEIGHBOURS_FROM_BYTES).min_by_key(|it| it.bytes())
    }

    /// For this process, without what a member keeps free for Raft and the kernel.
    pub(crate) fn bytes(self) -> u64 {
        let usable = wide(Marks::of(narrow(self.limit_bytes)).last);
        usable.saturating_sub(self.neighbours_bytes).max(SMALL_BYTES)
    }
}

impl fmt::Display for Room {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "other processes hold {} of the {} MiB of its cgroup, so run it on another machine or \
             in a container of its own",
            self.neighbours_bytes / MIB,
            self.limit_bytes / MIB
        )
    }
}

/// What to do when this process lacks memory.
#[must_use]
pub fn advice() -> String {
    ROOM.get().map_or_else(|| "give this process more memory".into(), Room::to_string)
}
