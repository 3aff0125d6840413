//! Fits the appends for one follower to its link. A message counts only once it has arrived whole,
//! so on a thin link a large one shows no progress for long, and is lost if the stream breaks.

use std::collections::VecDeque;
use std::time::Duration;

use tokio::time::Instant;

use crate::log::record::entry_bytes;
use crate::types::AppendRequest;

const BYTES_MIN: usize = 32 << 10;
const BYTES_MAX: usize = 1 << 20;
/// Messages grow while they are answered sooner than this after each other...
const GROW_BELOW: Duration = Duration::from_millis(100);
/// ... and shrink while it takes longer than this.
const SHRINK_ABOVE: Duration = Duration::from_millis(500);
/// A stream that owes an answer for this long, beyond the time on the wire, is broken.
pub(super) const STALL: Duration = Duration::from_secs(3);
/// The thinnest link that is waited for: an entry cannot be cut, and may have 16 MiB.
const BYTES_PER_MS_MIN: usize = 16;

pub(super) struct Pace {
    message_bytes: usize,
    /// The sizes of the messages that have no answer yet, oldest first.
    owed: VecDeque<usize>,
    /// Since when the first of them has been the oldest.
    since: Instant,
}

impl Default for Pace {
    fn default() -> Self {
        Self { message_bytes: BYTES_MIN, owed: VecDeque::new(), since: Instant::now() }
    }
}

impl Pace {
    /// Takes the next message from what is left of a request. It has at least one of the entries.
    pub(super) fn cut(&self, left: &mut Option<AppendRequest>) -> Option<AppendRequest> {
        let (mut message, mut bytes) = (left.take()?, 0);
        let fitting = message.entries.iter().take_while(|entry| {
            bytes += entry_bytes(entry);
            bytes <= self.message_bytes
        });
        let count = fitting.count().max(1);
        if count < message.entries.len() {
            let entries = message.entries.split_off(count);
            *left = Some(AppendRequest { prev_log_id: message.last_log_id(), entries, ..message });
        }
        Some(message)
    }

    pub(super) fn sent(&mut self, bytes: usize) {
        if self.owed.is_empty() {
            self.since = Instant::now();
        }
        self.owed.push_back(bytes);
    }

    /// A slow disk or a long round trip answers in bursts, so only a thin link shrinks messages
    /// for good. Returns for how long this answer was the next one.
    pub(super) fn answered(&mut self) -> Duration {
        let took = std::mem::replace(&mut self.since, Instant::now()).elapsed();
        let was_full = self.owed.pop_front().is_some_and(|bytes| bytes >= self.message_bytes / 2);
        if took > SHRINK_ABOVE {
            self.message_bytes = BYTES_MIN.max(self.message_bytes / 2);
        } else if took < GROW_BELOW && was_full {
            self.message_bytes = BYTES_MAX.min(self.message_bytes * 2);
        }
        took
    }

    pub(super) fn is_overdue(&self) -> bool {
        let wire_ms = self.owed.front().and_then(|it| u64::try_from(it / BYTES_PER_MS_MIN).ok());
        wire_ms.is_some_and(|ms| self.since.elapsed() > STALL + Duration::from_millis(ms))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::{Body, Entry, Payload, log_id, vote};

    /// Sends 8 MB, and gives the most entries of 10 kB that one of the last messages had.
    async fn settles_at(pace: &mut Pace, bytes_per_ms: u32) -> usize {
        let payload = Payload::Normal(Body(vec![0; 10_000].into()));
        let entry = |index| Entry { log_id: log_id(index, 1), payload: payload.clone() };
        let (vote, entries) = (vote(1, 1, true), (0..800).map(entry).collect());
        let mut left =
            Some(AppendRequest { vote, prev_log_id: None, entries, leader_commit: None });
        let (mut end, mut counts) = (None, Vec::new());
        while let Some(message) = pace.cut(&mut left) {
            assert_eq!(std::mem::replace(&mut end, message.last_log_id()), message.prev_log_id);
            let bytes = message.entries.len() * 10_000;
            let wire = Duration::from_millis(bytes.try_into().unwrap()) / bytes_per_ms;
            pace.sent(bytes);
            tokio::time::advance(wire).await;
            assert!(!pace.is_overdue());
            pace.answered();
            counts.push(message.entries.len());
        }
        assert_eq!(counts.iter().sum::<usize>(), 800);
        counts.into_iter().rev().take(3).max().unwrap()
    }

    #[tokio::test(start_paused = true)]
    async fn messages_follow_the_speed_of_the_link_and_leave_no_entry_out() {
        let mut pace = Pace::default();
        for (bytes_per_ms, entries) in [(100_000, 104), (1_000, 26), (20, 3), (100_000, 104)] {
            assert_eq!(settles_at(&mut pace, bytes_per_ms).await, entries, "{bytes_per_ms} kB/s");
        }
        for is_owed in [false, true] {
            tokio::time::advance(STALL * 2).await;
            assert_eq!(pace.is_overdue(), is_owed);
            pace.sent(100);
        }
    }
}
