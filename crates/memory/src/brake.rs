//! Slows writes down as a member nears its limit. Overwrites stay within the quota, but every
//! snapshot, backup and reader keeps the values that they replace.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{Instant, sleep, sleep_until};

use crate::{KIB, MIB, narrow, wide};

/// With so much headroom, no disk and no network could use it up between two looks.
const PLENTY_BYTES: usize = 512 * MIB;
/// What a write takes beside its own bytes: its records, and copies of the nodes above them.
const WRITE_BYTES: usize = KIB;
/// Less than a write may take, so that its caller learns that it was not proposed.
const WAIT_MAX: Duration = Duration::from_secs(4);
/// Timers are coarser than the turn of a small write.
const SLACK: Duration = Duration::from_millis(10);

/// Writes of one size. Sessions and locks must not queue behind large values.
struct Lane {
    bytes_max: usize,
    /// They pass at a rate that would use up the headroom in so many seconds...
    lasts_s: usize,
    /// ... but stop only without any: where they reuse freed memory, they cost nothing.
    bytes_per_s_min: usize,
}

const LANES: [Lane; 3] = [
    Lane { bytes_max: 2 * KIB, lasts_s: 1, bytes_per_s_min: 4 * MIB },
    Lane { bytes_max: 32 * KIB, lasts_s: 2, bytes_per_s_min: MIB },
    Lane { bytes_max: usize::MAX, lasts_s: 2, bytes_per_s_min: MIB },
];

/// When the next write of each lane has its turn.
#[derive(Debug, Default)]
pub struct Brake([Mutex<Option<Instant>>; 3]);

impl Brake {
    /// Whether writes have to [`pass`](Self::pass) with so much headroom.
    #[must_use]
    pub fn holds(headroom: Option<u64>) -> bool {
        headroom.is_some_and(|it| narrow(it) < PLENTY_BYTES)
    }

    /// Waits for the turn of a write. `headroom` is that of the member with the least. False: that
    /// would take too long.
    pub async fn pass(&self, bytes: usize, headroom: impl Fn() -> Option<u64>) -> bool {
        let now = Instant::now();
        let Some(turn) = self.book(bytes, headroom().map_or(usize::MAX, narrow), now) else {
            return false;
        };
        if turn > now + SLACK {
            sleep_until(turn).await;
        }
        while headroom() == Some(0) {
            if now.elapsed() >= WAIT_MAX {
                return false;
            }
            sleep(SLACK).await;
        }
        true
    }

    /// Writes wait side by side: on a busy thread, a queue at a lock would let only one pass for
    /// each round of all tasks.
    fn book(&self, bytes: usize, headroom: usize, now: Instant) -> Option<Instant> {
        let (lane, next) = LANES.iter().zip(&self.0).find(|(lane, _)| bytes <= lane.bytes_max)?;
        let mut next = next.lock();
        let turn = Some(next.map_or(now, |at| at.max(now))).filter(|at| *at < now + WAIT_MAX)?;
        // Those that are booked before it will take their part of the headroom.
        let (lasts_ms, ahead_ms) = (lane.lasts_s * 1_000, (turn - now).as_millis());
        let left_ms = lasts_ms.saturating_sub(ahead_ms.try_into().unwrap_or(usize::MAX));
        let rate = (headroom / lasts_ms * left_ms / lane.lasts_s).max(lane.bytes_per_s_min);
        let nanos = wide(bytes + WRITE_BYTES).saturating_mul(1_000_000_000) / wide(rate);
        *next = Some(turn + Duration::from_nanos(nanos));
        Some(turn)
    }
}
