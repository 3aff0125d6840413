//! When this member was last without a leader. An idle group writes nothing, so its log does not
//! show when an outage began: the leader after it asks the members (`leader::outages`). Nor
//! does it show how far log time has come: a follower asks the leader, and notes that too.

use std::fs::{self, OpenOptions};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use proto::members::from_member::Answer;
use proto::members::to_member::Call;
use proto::members::{self, TellGap};
use raft::Leadership;
use state::calendar::NOTED_EVERY_MS;
use state::epoch::Timestamp;
use state::level::TIME_OF_DAY;
use tokio::time::sleep;

use crate::clock::{Clock, wall_ms};
use crate::leases::local_ms;
use crate::leases::replication::call;
use crate::view::Views;

const ASK: Call = Call::TellGap(TellGap {});
/// Below the data directory.
const FILE: &str = "events/quorum";
/// An election takes less, and is no outage.
pub(crate) const OUTAGE_MS: u64 = 3_000;
pub(crate) const LOOK_MS: u64 = 250;
/// With so much between two looks, this process has stood still.
const STANDSTILL_MS: u64 = 1_000;
/// How often a follower asks for the log time, since its machine may have been paused.
const ASK_EVERY_MS: u64 = 10_000;

/// What the file says about the last moment at which its member had a leader.
#[derive(Debug, Clone, Copy)]
struct Kept {
    wall_ms: u64,
    /// Log time then, and that of the last entry; none below level 11.
    log_times: Option<[Timestamp; 2]>,
}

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
    views: Views,
    file: PathBuf,
    /// By the process before this one.
    kept: Option<Kept>,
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
        views: Views,
        file: PathBuf,
    ) -> Self {
        let kept = Kept::read(&file);
        let ago_ms = kept.and_then(|it| wall_ms().checked_sub(it.wall_ms));
        let last_ms = local_ms(&clock);
        let had_until_ms =
            ago_ms.map(|ago| last_ms.saturating_sub(ago.saturating_sub(NOTED_EVERY_MS)));
        let looks = Mutex::new(Looks { had_until_ms, last_ms, ..Looks::default() });
        Self { raft, clock, quorum_fresh, views, file, kept, looks }
    }

    /// How far log time had come when the process before this one stopped, if the entry of
    /// `last_write` was its last.
    pub(crate) fn stopped_at(&self, last_write: Timestamp) -> Option<Timestamp> {
        let [now, written] = self.kept?.log_times?;
        (written == last_write).then_some(now)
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
        let leads = matches!(self.raft.who_leads(), Leadership::Leader { .. });
        members::Gap {
            began_ago_ms: gap.from_ms.map(ago),
            ended_ago_ms: ago(gap.until_ms),
            log_time_ms: self.log_times().filter(|_| leads).map(|[now, _]| now.0),
        }
    }

    /// The present one, and that of the last entry.
    fn log_times(&self) -> Option<[Timestamp; 2]> {
        let state = self.views.now().state;
        let now = self.clock.counted().filter(|_| state.level() >= TIME_OF_DAY)?;
        Some([now.max(state.now()), state.now()])
    }

    /// Never returns.
    async fn follow_log_time(&self) {
        let mut asked = None;
        loop {
            self.clock.guess_by(&self.views.now().state);
            let place = self.raft.place();
            let turn = Some((place.term, self.clock.local_ms() / ASK_EVERY_MS));
            let leader = place.leader.filter(|it| *it != place.member && asked != turn);
            if let Some(leader) = leader.filter(|_| self.views.now().state.level() >= TIME_OF_DAY)
                && let Some(Answer::Gap(told)) = call(&self.raft, leader, ASK).await
                && let Some(now_ms) = told.log_time_ms
                // This member may have become the leader meanwhile.
                && self.raft.place().term == place.term
            {
                self.clock.count_from(Timestamp(now_ms));
                asked = turn;
            }
            sleep(Duration::from_millis(LOOK_MS)).await;
        }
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
                sleep(Duration::from_millis(NOTED_EVERY_MS)).await;
                let now_ms = self.look();
                let bytes = Kept { wall_ms: wall_ms(), log_times: self.log_times() }.bytes();
                if self.looks.lock().had_until_ms > Some(now_ms) {
                    let mut options = OpenOptions::new();
                    options.write(true).create(true).truncate(false);
                    let file = self.file.clone();
                    let write = move || options.open(file)?.write_all(&bytes);
                    let _only_history_is_lost = net::host::spawn_blocking(write).await;
                }
            }
        };
        tokio::join!(look, write, self.follow_log_time());
    }
}

/// By how much the time of day was ahead of log time when the member with this data directory last
/// had a leader; 0 if it has not noted that.
#[must_use]
pub fn last_offset_ms(data_dir: &Path) -> i64 {
    let kept = Kept::read(&data_dir.join(FILE));
    kept.and_then(|it| it.wall_ms.checked_signed_diff(it.log_times?[0].0)).unwrap_or(0)
}

impl Kept {
    fn read(file: &Path) -> Option<Self> {
        let bytes = fs::read(file).ok()?;
        // Zeros are what a power cut leaves of a file that was never synced.
        let numbers = bytes.as_chunks().0.iter().map(|it| u64::from_le_bytes(*it));
        let mut numbers = numbers.take_while(|it| *it > 0);
        let wall_ms = numbers.next()?;
        let log_times = numbers.next().zip(numbers.next());
        Some(Self { wall_ms, log_times: log_times.map(|(now, last)| [now, last].map(Timestamp)) })
    }

    fn bytes(self) -> Vec<u8> {
        let log_times = self.log_times.into_iter().flatten().map(|at| at.0);
        [self.wall_ms].into_iter().chain(log_times).flat_map(u64::to_le_bytes).collect()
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
