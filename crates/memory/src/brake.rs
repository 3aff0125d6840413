//! Slows writes down as a member nears its limit. Overwrites stay within the quota, but every
//! snapshot, backup and reader keeps the values that they replace.

use std::time::Duration;

use tokio::sync::Mutex;
use tokio::time::{Instant, sleep, sleep_until};

use crate::{KIB, MIB, narrow, wide};

/// With so much headroom, no disk and no network could use it up between two looks.
const PLENTY_BYTES: usize = 512 * MIB;
/// What a write takes beside its own bytes: its records, and copies of the nodes above them.
const WRITE_BYTES: usize = KIB;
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

    /// Waits for the turn of a write. `headroom` is that of the member with the least.
    pub async fn pass(&self, bytes: usize, headroom: impl Fn() -> Option<u64>) {
        let mut lanes = LANES.iter().zip(&self.0);
        let Some((lane, turn)) = lanes.find(|(lane, _)| bytes <= lane.bytes_max) else { return };
        let (mut turn, mut now) = (turn.lock().await, Instant::now());
        if let Some(at) = turn.filter(|at| *at > now + SLACK) {
            sleep_until(at).await;
            now = at;
        }
        while headroom() == Some(0) {
            sleep(SLACK).await;
            now = Instant::now();
        }
        let rate = (headroom().map_or(usize::MAX, narrow) / lane.lasts_s).max(lane.bytes_per_s_min);
        let nanos = wide(bytes + WRITE_BYTES).saturating_mul(1_000_000_000) / wide(rate);
        *turn = Some(turn.map_or(now, |at| at.max(now)) + Duration::from_nanos(nanos));
    }
}
