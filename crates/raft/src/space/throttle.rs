//! Slows new data down while snapshots fall behind, so that the log stays within its bound and
//! within the disk. Writers wait in line, the longer the less room is left.

use std::time::Duration;

use tokio::sync::{Mutex, watch};
use tokio::time::{Instant, sleep_until, timeout};

use crate::error::ProposeError;
use crate::space::disk::DiskWatch;

/// Writes are let in at a rate that would use up the headroom in this time.
const HEADROOM_LASTS_US: u64 = 4_000_000;
/// Less than a write may take, so that its caller learns that it was not proposed.
const WAIT_MAX: Duration = Duration::from_secs(8);
/// Timers are coarser than the turn of a small write.
const SLACK: Duration = Duration::from_millis(10);

pub(crate) struct Throttle {
    /// Bytes by which the log may still grow; none: there is plenty.
    headroom: watch::Sender<Option<u64>>,
    next_turn: Mutex<Instant>,
}

impl Default for Throttle {
    fn default() -> Self {
        Self { headroom: watch::Sender::new(None), next_turn: Mutex::new(Instant::now()) }
    }
}

impl Throttle {
    /// Also has whoever waits look at the disk again.
    pub(crate) fn set(&self, headroom: Option<u64>) {
        self.headroom.send_replace(headroom);
    }

    /// See `ProposeHandle::room_for`.
    pub(crate) async fn admit(&self, bytes: usize, disk: &DiskWatch) -> Result<(), ProposeError> {
        if self.headroom.borrow().is_none() && !disk.is_full() {
            return Ok(());
        }
        let turn = timeout(WAIT_MAX, self.turn(u64::try_from(bytes).unwrap_or(u64::MAX), disk));
        Box::pin(turn).await.unwrap_or(Err(ProposeError::Overloaded))
    }

    async fn turn(&self, bytes: u64, disk: &DiskWatch) -> Result<(), ProposeError> {
        let mut next_turn = self.next_turn.lock().await;
        let mut changes = self.headroom.subscribe();
        while !disk.is_full() {
            let Some(headroom) = *changes.borrow_and_update() else { return Ok(()) };
            let now = Instant::now();
            let lasts_us = bytes.saturating_mul(HEADROOM_LASTS_US).checked_div(headroom);
            if let Some(lasts_us) = lasts_us.filter(|_| *next_turn <= now + SLACK) {
                let lasts = Duration::from_micros(lasts_us.min(HEADROOM_LASTS_US));
                *next_turn = now.max(*next_turn) + lasts;
                return Ok(());
            }
            tokio::select! {
                biased;
                _ = changes.changed() => {}
                () = sleep_until(*next_turn), if headroom > 0 => {}
            }
        }
        Err(ProposeError::DiskLow)
    }
}
