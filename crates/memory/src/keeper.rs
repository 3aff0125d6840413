//! The thread that measures the process, makes room, and steers the allocator. It is no task,
//! because memory runs out fastest while the runtime is busiest.

use std::io;
use std::path::PathBuf;
use std::sync::atomic::Ordering;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::{Duration, Instant};

use tracing::{info, warn};

use crate::heap::When;
use crate::system::{self, System};
use crate::{Budget, MIB, heap, huge_pages, narrow, wide};

const LOOK_EVERY_MS: (usize, usize) = (10, 250);
/// Faster than a process can fill memory.
const BYTES_PER_MS: usize = 2 * MIB;
/// For the limit, huge pages, and freed memory while there is room.
const TEND_EVERY: Duration = Duration::from_secs(1);
const RELEASE_WHILE_TIGHT_EVERY: Duration = Duration::from_millis(100);
const WARN_EVERY: Duration = Duration::from_mins(1);
/// A member that does more work between two looks will need its freed memory again.
const QUIET_WORK_MAX: u64 = 100;
/// With less, speed must not be bought with idle memory.
const AMPLE_BYTES: u64 = 4 << 30;
/// The allocator touches dozens of huge pages, which would be most of a smaller process.
const HUGE_PAGES_FROM_BYTES: usize = 32 * MIB;

/// The thread ends when this is dropped.
#[derive(Debug)]
pub struct Keeper {
    _running: mpsc::SyncSender<()>,
}

pub(crate) struct Rounds {
    budget: Budget,
    system: System,
    follows_system: bool,
    sockets: Option<PathBuf>,
    pub(crate) begun: Instant,
    released: Instant,
    gives_back: When,
    warned: Option<Instant>,
    /// At the last tending: work done, readers finished, and those that were ended or closed.
    seen: [u64; 3],
    /// The least that it has used since freed memory was last given back.
    least_used: usize,
}

impl Budget {
    /// Keeps this budget in step with the process, if that has given us its allocator: members that
    /// share a process, as in tests, cannot be measured. `work` counts what the member has done.
    ///
    /// # Errors
    /// When no thread can be made.
    pub fn keep(
        &self,
        follows_system: bool,
        work: impl Fn() -> u64 + Send + 'static,
    ) -> io::Result<Option<Keeper>> {
        if !heap::is_set() {
            return Ok(None);
        }
        let (running, stopped) = mpsc::sync_channel(0);
        if System::default().anonymous_bytes().is_none() {
            warn!("this system does not tell how much memory is used, so no limit is kept");
        }
        let mut rounds = Rounds::new(self.clone(), System::default(), follows_system);
        let keep = move || {
            let mut tended: Option<Instant> = None;
            loop {
                let pause = rounds.look(Instant::now());
                if tended.is_none_or(|at| at.elapsed() >= TEND_EVERY) {
                    tended = Some(Instant::now());
                    rounds.tend(work());
                }
                if stopped.recv_timeout(pause) != Err(RecvTimeoutError::Timeout) {
                    return;
                }
            }
        };
        std::thread::Builder::new().name("memory".into()).spawn(keep)?;
        Ok(Some(Keeper { _running: running }))
    }
}

impl Rounds {
    pub(crate) fn new(budget: Budget, system: System, follows_system: bool) -> Self {
        let (sockets, begun) = (system.socket_statistics(), Instant::now());
        let (released, gives_back, warned, seen) = (begun, When::Soon, None, [0; 3]);
        Self {
            budget,
            system,
            follows_system,
            sockets,
            begun,
            released,
            gives_back,
            warned,
            seen,
            least_used: 0,
        }
    }

    /// Returns how long the next look can wait.
    pub(crate) fn look(&mut self, now: Instant) -> Duration {
        let sockets = self.sockets.as_ref().and_then(|file| system::number(file, "sock"));
        let used = narrow(self.system.anonymous_bytes().unwrap_or(0) + sockets.unwrap_or(0));
        self.budget.0.used.store(used, Ordering::Relaxed);
        let marks = self.budget.marks();
        let when = match wide(marks.limit) {
            AMPLE_BYTES.. if used < marks.limit / 2 => When::Later,
            _ if used < marks.scarce() => When::Soon,
            _ => When::AtOnce,
        };
        if std::mem::replace(&mut self.gives_back, when) != when {
            heap::give_back(when);
        }
        let now_ms = now.duration_since(self.begun).as_millis().try_into().unwrap_or(u64::MAX);
        let has_ended_readers = self.budget.end_oldest_readers(now_ms);
        if used > marks.tight {
            if !has_ended_readers || used > marks.ceiling {
                self.budget.close_greediest();
            }
            if now.duration_since(self.released) >= RELEASE_WHILE_TIGHT_EVERY {
                self.released = now;
                heap::release();
            }
        }
        let pause_ms = marks.tight.saturating_sub(used) / BYTES_PER_MS;
        Duration::from_millis(wide(pause_ms.clamp(LOOK_EVERY_MS.0, LOOK_EVERY_MS.1)))
    }

    pub(crate) fn tend(&mut self, work: u64) {
        let limit = self.follows_system.then(|| self.system.limit_bytes()).flatten();
        if let Some(bytes) = limit.filter(|_| limit != self.budget.limit()) {
            info!(mib = bytes >> 20, "the limit of memory has changed");
            self.budget.set_limit(limit);
            self.sockets = self.system.socket_statistics();
        }
        let (usage, marks, used) = (self.budget.usage(), self.budget.marks(), self.budget.used());
        huge_pages::allow(self.gives_back == When::Later && used >= HUGE_PAGES_FROM_BYTES);
        let finished = self.budget.0.readers.finished.load(Ordering::Relaxed);
        let ended = usage.readers_ended + usage.connections_closed;
        let before = std::mem::replace(&mut self.seen, [work, finished, ended]);
        self.least_used = self.least_used.min(used);
        // Growth may be no more than the freed buffers of some long work, and a reader may have had
        // the last reference to an old state.
        let has_grown = used > self.least_used + self.least_used / 32 + 4 * MIB;
        if work.saturating_sub(before[0]) <= QUIET_WORK_MAX || has_grown || finished > before[1] {
            self.least_used = used;
            heap::release();
        }
        let is_news = self.warned.is_none_or(|at| at.elapsed() >= WARN_EVERY);
        if ended > before[2] && used > marks.tight && is_news {
            self.warned = Some(Instant::now());
            warn!(
                used_mib = used / MIB,
                limit_mib = marks.limit / MIB,
                readers_ended = usage.readers_ended,
                connections_closed = usage.connections_closed,
                "memory is short: ending stalled reads, and connections of those who hold most"
            );
        }
    }
}
