//! When this member was last without a leader. An idle group writes nothing, so its log does not
//! show when an outage began: the leader after it asks the members (`leader::outages`).

use std::fs::{self, OpenOptions};
use std::io::Write;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use proto::members;
use raft::Leadership;
use tokio::time::sleep;

use crate::clock::{Clock, wall_ms};
use crate::leases::local_ms;

/// An election takes less, and is no outage.
pub(crate) const OUTAGE_MS: u64 = 3_000;
pub(crate) const LOOK_MS: u64 = 250;
/// How often the time is put into the file, which is how a restarted member knows.
const KEEP_MS: u64 = 1_000;
/// With so much between two looks, this process has stood still.
const STANDSTILL_MS: u64 = 1_000;

/// A span without a leader, in local time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Gap {
    /// None: before this member's first contact, of which it knows nothing.
    pub(crate) from_ms: Option<u64>,
    pub(crate) until_ms: u64,
}

/// See the head of the file.
#[derive(Debug)]
pub struct Contact {
    raft: raft::Handle,
    clock: Arc<Clock>,
    quorum_fresh: Duration,
    file: PathBuf,
    looks: Mutex<Looks>,
}

#[derive(Debug, Default)]
struct Looks {
    /// Until then the contact may have lasted.
    had_until_ms: Option<u64>,
    last_ms: u64,
    doubted_until_ms: u64,
    ended: Option<Gap>,
}

impl Contact {
    pub(crate) fn new(
        raft: raft::Handle,
        clock: Arc<Clock>,
        quorum_fresh: Duration,
        file: PathBuf,
    ) -> Self {
        let kept = fs::read(&file).ok().and_then(|bytes| bytes.try_into().ok());
        // Zeros are what a power cut leaves of a file that was never synced.
        let kept_ms = kept.map(u64::from_le_bytes).filter(|it| *it > 0);
        let ago_ms = kept_ms.and_then(|at| wall_ms().checked_sub(at));
        let last_ms = local_ms(&clock);
        let had_until_ms = ago_ms.map(|ago| last_ms.saturating_sub(ago.saturating_sub(KEEP_MS)));
        let looks = Mutex::new(Looks { had_until_ms, last_ms, ..Looks::default() });
        Self { raft, clock, quorum_fresh, file, looks }
    }

    /// For how long this member has been without a leader, once that is more than an election.
    #[must_use]
    pub fn lost_for_ms(&self) -> Option<u64> {
        let now_ms = self.look();
        Some(now_ms.saturating_sub(self.looks.lock().open(now_ms)?.from_ms?))
    }

    /// The last gap that is over.
    pub(crate) fn ended(&self) -> Option<Gap> {
        self.look();
        self.looks.lock().ended
    }

    /// The last gap, over or not, for the leader.
    pub(crate) fn tell(&self) -> members::Gap {
        let (now_ms, looks) = (self.look(), self.looks.lock());
        let none = Gap { from_ms: Some(now_ms), until_ms: now_ms };
        let gap = looks.open(now_ms).or(looks.ended).unwrap_or(none);
        let ago = |at_ms| now_ms.saturating_sub(at_ms);
        members::Gap { began_ago_ms: gap.from_ms.map(ago), ended_ago_ms: ago(gap.until_ms) }
    }

    /// Returns the time of the look.
    fn look(&self) -> u64 {
        // Before the question, since the process may be suspended between the two.
        let now_ms = local_ms(&self.clock);
        let has_leader = crate::readiness(&self.raft, self.quorum_fresh).writable;
        let leads = matches!(self.raft.who_leads(), Leadership::Leader { .. });
        let fresh_ms = u64::try_from(self.quorum_fresh.as_millis()).unwrap_or(u64::MAX);
        self.looks.lock().note(now_ms, has_leader, if leads { 0 } else { fresh_ms });
        now_ms
    }

    /// Never returns. The disk may stall, and must not hold up the looks.
    pub(crate) async fn keep(self: Arc<Self>) {
        let look = async {
            loop {
                self.look();
                sleep(Duration::from_millis(LOOK_MS)).await;
            }
        };
        let write = async {
            loop {
                sleep(Duration::from_millis(KEEP_MS)).await;
                let (now_ms, at_ms) = (self.look(), wall_ms());
                if self.looks.lock().had_until_ms > Some(now_ms) {
                    let mut options = OpenOptions::new();
                    options.write(true).create(true).truncate(false);
                    let file = self.file.clone();
                    let write = move || options.open(file)?.write_all(&at_ms.to_le_bytes());
                    let _only_history_is_lost = net::host::spawn_blocking(write).await;
                }
            }
        };
        tokio::join!(look, write);
    }
}

impl Looks {
    /// `doubt_ms`: for how long one message makes a leader seem to be there. A follower that wakes
    /// up reads what was sent to it long ago.
    fn note(&mut self, now_ms: u64, has_leader: bool, doubt_ms: u64) {
        if now_ms.saturating_sub(self.last_ms) > STANDSTILL_MS {
            self.doubted_until_ms = now_ms.saturating_add(doubt_ms).saturating_add(LOOK_MS);
        }
        self.last_ms = self.last_ms.max(now_ms);
        if has_leader && (doubt_ms == 0 || now_ms >= self.doubted_until_ms) {
            self.ended = self.open(now_ms).or(self.ended);
            self.had_until_ms = self.had_until_ms.max(Some(now_ms.saturating_add(LOOK_MS)));
        }
    }

    fn open(&self, now_ms: u64) -> Option<Gap> {
        let is_long = self.had_until_ms.is_none_or(|at| now_ms.saturating_sub(at) >= OUTAGE_MS);
        is_long.then_some(Gap { from_ms: self.had_until_ms, until_ms: now_ms })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn neither_an_election_nor_an_old_message_ends_or_makes_a_gap() {
        let mut looks = Looks::default();
        let mut pass = |span: std::ops::Range<u64>, has_leader| {
            span.step_by(250).for_each(|now_ms| looks.note(now_ms, has_leader, 800));
            looks.ended
        };
        let first = pass(0..5_000, true);
        assert_eq!(first, Some(Gap { from_ms: None, until_ms: 0 }));
        pass(5_000..7_000, false);
        assert_eq!(pass(7_000..10_000, true), first);
        assert_eq!(pass(50_000..50_800, true), first, "it was suspended, and reads its socket");
        pass(51_000..60_000, false);
        let outage = Gap { from_ms: Some(10_000), until_ms: 60_000 };
        assert_eq!(pass(60_000..61_000, true), Some(outage));
    }
}
