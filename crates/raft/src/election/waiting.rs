//! For how long the entries of a leader have waited to be committed. Pure: a leader feeds it with
//! its own log, a follower with what the leader answers to probes.

use std::collections::VecDeque;
use std::time::Duration;

/// Most of a minute of a leader's looks.
const ENDS_MAX: usize = 1_000;

/// One look at a leader.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Progress {
    pub(crate) term: u64,
    pub(crate) last: u64,
    pub(crate) committed: u64,
    /// Without one it takes no entries, so none would be seen waiting.
    pub(crate) has_quorum: bool,
}

#[derive(Debug, Default)]
pub(crate) struct Waiting {
    term: u64,
    /// The sum of all that has passed in the term.
    clock: Duration,
    had_quorum_at: Duration,
    /// Ends of the log that are not committed, oldest first, and when each was first seen.
    ends: VecDeque<(u64, Duration)>,
}

impl Waiting {
    /// `passed`: since the look before.
    pub(crate) fn note(&mut self, now: Progress, passed: Duration) {
        self.clock = self.clock.saturating_add(passed);
        if now.term != self.term {
            *self = Self { term: now.term, ..Self::default() };
        }
        if now.has_quorum {
            self.had_quorum_at = self.clock;
        }
        if self.ends.len() < ENDS_MAX && self.ends.back().is_none_or(|end| end.0 < now.last) {
            self.ends.push_back((now.last, self.clock));
        }
        self.ends.retain(|end| end.0 > now.committed);
    }

    /// The entry that has waited longest.
    pub(crate) fn index(&self) -> Option<u64> {
        self.ends.front().map(|end| end.0)
    }

    pub(crate) fn in_term(&self, term: u64) -> Duration {
        let since = self.ends.front().map_or(self.clock, |end| end.1).min(self.had_quorum_at);
        if term == self.term { self.clock - since } else { Duration::ZERO }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_wait_is_that_of_the_oldest_entry_or_the_time_without_a_quorum() {
        let mut waiting = Waiting::default();
        let mut look = |term, last, committed, has_quorum| {
            waiting.note(Progress { term, last, committed, has_quorum }, Duration::from_secs(1));
            waiting.in_term(term).as_secs()
        };
        assert_eq!([look(1, 5, 4, true), look(1, 9, 5, true)], [0, 0]);
        assert_eq!([look(1, 12, 6, true), look(1, 12, 8, true)], [1, 2]);
        assert_eq!(look(1, 12, 9, true), 2, "the next entry has waited meanwhile");
        assert_eq!([look(2, 8, 8, true), look(2, 8, 8, false), look(2, 8, 8, true)], [0, 1, 0]);
    }
}
