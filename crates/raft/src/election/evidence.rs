//! What a member knows about its leader: when it was heard, and whether its address refuses. This
//! alone decides whether a leader counts as gone, both for a candidate and for its voters.

use std::time::Duration;

use parking_lot::Mutex;
use proto::raft::v1::LeaderSighting;
use tokio::time::Instant;

use crate::member::Member;
use crate::options::Timers;
use crate::replica::Replica;
use net::host::Connection;

/// Long enough for a name to be looked up.
const LOOK_DEADLINE: Duration = Duration::from_millis(150);
/// The clock of silence is looked at this often. ...
pub(crate) const TICK: Duration = Duration::from_millis(50);
/// ... What passed beyond this between two looks does not count: this member itself stood still, or
/// waited for a processor, and what the leader said meanwhile waits to be read.
pub(crate) const TICK_MAX: Duration = Duration::from_millis(100);
/// Heartbeats that may be missing before an address that was never reached counts as evidence.
const MISSED: u32 = 3;

/// What a try to reach a member tells.
pub(crate) enum Look {
    /// It is there.
    Reached(Connection),
    /// Nobody listens: the process is gone. A timeout would not tell that.
    Refused,
    /// Anything else: nothing is known.
    Unclear,
}

/// Tries to reach a member.
pub(crate) async fn look(replica: &Replica, member: &Member, deadline: Duration) -> Look {
    if replica.peers.faults.is_refused(replica.me.member, member.member) {
        return Look::Refused;
    }
    let address = replica.peers.relocations.address_of(member);
    let reached = replica.peers.names.connect(&address);
    match tokio::time::timeout(deadline, reached).await {
        Ok(Ok(stream)) => Look::Reached(stream),
        Ok(Err(error)) if error.kind() == std::io::ErrorKind::ConnectionRefused => Look::Refused,
        Ok(Err(_)) | Err(_) => Look::Unclear,
    }
}

/// What this member knows of the leader that it follows in this term.
pub(crate) async fn sight(replica: &Replica, term: u64, leader: &Member) -> LeaderSighting {
    let timers = &replica.options.timers;
    let silence = replica.election.heard.silence(term);
    // A firewall or a wrong name refuses, too. It has always done so, while the leader goes on.
    let missed = Duration::from_millis(timers.heartbeat_ms).saturating_mul(MISSED);
    let counts = silence < timers.lease()
        && (replica.election.heard.was_reached(term) || silence > missed)
        && !replica.peers.faults.is_cut(replica.me.member, leader.member);
    LeaderSighting {
        follows: true,
        refused: counts && matches!(look(replica, leader, LOOK_DEADLINE).await, Look::Refused),
        silent_ms: u64::try_from(silence.as_millis()).unwrap_or(u64::MAX),
    }
}

/// Whether a member that saw this takes the leader for gone.
pub(crate) fn is_gone(sighting: &LeaderSighting, timers: &Timers) -> bool {
    let silence = Duration::from_millis(sighting.silent_ms);
    sighting.follows && (sighting.refused || silence >= timers.lease())
}

/// When this member heard the leader of the newest term that it knows.
pub(crate) struct Heard {
    hearing: Mutex<Hearing>,
}

impl Default for Heard {
    fn default() -> Self {
        Self { hearing: Mutex::new(Hearing::begin(0, Instant::now())) }
    }
}

impl Heard {
    /// From now on this member follows the leader of this term.
    pub(crate) fn follow(&self, term: u64) {
        self.hearing.lock().follow(term, Instant::now());
    }

    /// The leader of this term sent a message of raft. A former one does not count.
    pub(crate) fn message(&self, term: u64) {
        self.hearing.lock().message(term, Instant::now());
    }

    /// The leader of this term gave another sign of life: raft's own messages may wait behind work.
    pub(crate) fn sign(&self, term: u64) {
        self.hearing.lock().sign(term, Instant::now());
    }

    /// A connection to the leader of this term was made.
    pub(crate) fn reached(&self, term: u64) {
        let mut hearing = self.hearing.lock();
        hearing.reached |= term == hearing.term;
    }

    fn was_reached(&self, term: u64) -> bool {
        let hearing = self.hearing.lock();
        hearing.reached && term == hearing.term
    }

    /// The leader of this term says that it hands over.
    pub(crate) fn resignation(&self, term: u64) {
        let mut hearing = self.hearing.lock();
        hearing.has_resigned |= term == hearing.term;
    }

    pub(crate) fn has_resigned(&self, term: u64) -> bool {
        let hearing = self.hearing.lock();
        hearing.has_resigned && term == hearing.term
    }

    /// As [`Self::silence`], but only raft's messages end it: a leader may answer while its raft
    /// is stuck.
    pub(crate) fn unheard(&self, term: u64) -> Duration {
        let hearing = self.hearing.lock();
        if term == hearing.term { hearing.unheard } else { Duration::ZERO }
    }

    /// Has to be called every [`TICK`]: the time between two calls tells whether this member runs.
    pub(crate) fn tick(&self) {
        self.hearing.lock().tick(Instant::now());
    }

    /// How long the leader of this term was silent while this member was running.
    pub(crate) fn silence(&self, term: u64) -> Duration {
        self.hearing.lock().silence(term, Instant::now())
    }

    /// Time since the last message of raft; `None` before the first one of this term.
    pub(crate) fn age(&self) -> Option<Duration> {
        self.hearing.lock().message.map(|at| at.elapsed())
    }
}

struct Hearing {
    term: u64,
    /// The last message of raft.
    message: Option<Instant>,
    /// Silence until `looked`, as far as this member was running.
    silence: Duration,
    looked: Instant,
    unheard: Duration,
    reached: bool,
    has_resigned: bool,
}

impl Hearing {
    fn begin(term: u64, now: Instant) -> Self {
        Self {
            term,
            message: None,
            silence: Duration::ZERO,
            looked: now,
            unheard: Duration::ZERO,
            reached: false,
            has_resigned: false,
        }
    }

    fn follow(&mut self, term: u64, now: Instant) {
        if term > self.term {
            *self = Self::begin(term, now);
        }
    }

    fn message(&mut self, term: u64, now: Instant) {
        self.follow(term, now);
        self.sign(term, now);
        if term == self.term && !self.has_resigned {
            (self.message, self.unheard) = (Some(now), Duration::ZERO);
        }
    }

    fn sign(&mut self, term: u64, now: Instant) {
        if term == self.term && !self.has_resigned {
            self.tick(now);
            self.silence = Duration::ZERO;
        }
    }

    fn tick(&mut self, now: Instant) {
        let silence = self.silence(self.term, now);
        self.unheard = self.unheard.saturating_add(silence - self.silence);
        (self.silence, self.looked) = (silence, now);
    }

    fn silence(&self, term: u64, now: Instant) -> Duration {
        let since = now.saturating_duration_since(self.looked).min(TICK_MAX);
        if term == self.term { self.silence.saturating_add(since) } else { Duration::ZERO }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Time passes while the member runs.
    fn pass(hearing: &mut Hearing, now: &mut Instant, ticks: u32) {
        for _ in 0..ticks {
            *now += TICK;
            hearing.tick(*now);
        }
    }

    #[test]
    fn a_member_that_stood_still_does_not_blame_its_leader() {
        let mut now = Instant::now();
        let mut hearing = Hearing::begin(0, now);
        hearing.message(3, now);
        pass(&mut hearing, &mut now, 4);
        assert_eq!(hearing.silence(3, now), 4 * TICK);
        now += Duration::from_secs(60);
        assert_eq!(hearing.silence(3, now), 4 * TICK + TICK_MAX, "also before the next look");
        hearing.tick(now);
        assert_eq!(hearing.silence(3, now), 4 * TICK + TICK_MAX);
        pass(&mut hearing, &mut now, 20);
        assert!(hearing.silence(3, now) >= 20 * TICK);
        hearing.sign(3, now);
        assert_eq!(hearing.silence(3, now), Duration::ZERO);
    }

    #[test]
    fn entries_that_still_arrive_from_a_leader_that_has_resigned_do_not_keep_it_alive() {
        let mut now = Instant::now();
        let mut hearing = Hearing { has_resigned: true, ..Hearing::begin(3, now) };
        pass(&mut hearing, &mut now, 4);
        hearing.message(3, now);
        assert_eq!((hearing.silence(3, now), hearing.unheard), (4 * TICK, 4 * TICK));
    }

    #[test]
    fn a_former_leader_is_not_taken_for_the_present_one() {
        let mut now = Instant::now();
        let mut hearing = Hearing::begin(0, now);
        hearing.message(3, now);
        hearing.follow(4, now);
        assert!(hearing.message.is_none());
        pass(&mut hearing, &mut now, 20);
        hearing.message(3, now);
        hearing.sign(3, now);
        assert!(hearing.message.is_none());
        assert_eq!(hearing.silence(4, now), 20 * TICK);
        assert_eq!(hearing.silence(3, now), Duration::ZERO);
    }
}
