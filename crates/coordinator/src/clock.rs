//! The only file that reads the system clock. Log time is derived here; nothing else in the server
//! may. `Timestamp` (log time, ms) and `Instant` (local) never mix outside this file.

use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use parking_lot::Mutex;
use state::calendar::{ClockChange, NOISE_MS};
use state::command::Command;
use state::epoch::Timestamp;
use state::{State, level};

/// Local monotonic time, and the log time a leader stamps.
///
/// Log time goes on from leader to leader by monotonic time alone, so no wall clock can end a
/// deadline or a retention early. It stands still while no member runs.
#[derive(Debug)]
pub struct Clock {
    origin: Instant,
    count: Mutex<Count>,
}

#[derive(Debug, Clone, Copy, Default)]
struct Count {
    /// Log time at `origin`, in milliseconds. None: this process has not learnt it yet.
    base_ms: Option<i64>,
    /// By how much the time of day is ahead of log time, for a guess until then.
    offset_ms: i64,
    /// Why this leader's clock would differ from the recorded one; none: by a step.
    cause: Option<ClockChange>,
}

impl Default for Clock {
    fn default() -> Self {
        Self::new()
    }
}

impl Clock {
    /// A clock of a member that does not lead.
    #[must_use]
    pub fn new() -> Self {
        Self { origin: Instant::now(), count: Mutex::default() }
    }

    /// Milliseconds since this process made the clock. Monotonic, local.
    #[must_use]
    pub fn local_ms(&self) -> u64 {
        u64::try_from(self.origin.elapsed().as_millis()).unwrap_or(u64::MAX)
    }

    /// A leadership begins on this state. `stopped_at`: the log time at which this member's
    /// previous process last had a leader.
    pub fn lead_from(&self, state: &State, stopped_at: Option<Timestamp>) {
        let (now_ms, cause) = match self.counted() {
            // Members of the last release go by this rule, and record no time of day.
            _ if state.level() < level::TIME_OF_DAY => (wall_ms(), Some(ClockChange::Inherited)),
            Some(counted) => (counted.0, None),
            None => (stopped_at.map_or(0, |at| at.0), Some(ClockChange::Restart)),
        };
        // The change of the clock must not count for the last entry before it.
        self.count_from(Timestamp(now_ms).max(state.now().plus_ms(1)));
        self.count.lock().cause = cause;
    }

    /// A leadership ended. Below level 11, whoever leads next has its own wall clock.
    pub fn follow(&self, state: &State) {
        if state.level() < level::TIME_OF_DAY {
            self.count.lock().base_ms = None;
        }
    }

    /// It is now this log time, as the leader says.
    pub fn count_from(&self, now: Timestamp) {
        self.count.lock().base_ms = now.0.checked_signed_diff(self.local_ms());
    }

    /// For as long as no leader has told the log time.
    pub fn guess_by(&self, state: &State) {
        self.count.lock().offset_ms = state.calendar().offset_ms(state.now());
    }

    /// Log time, if this process has led or has heard it from a leader.
    #[must_use]
    pub fn counted(&self) -> Option<Timestamp> {
        Some(Timestamp(self.local_ms().saturating_add_signed(self.count.lock().base_ms?)))
    }

    /// The stamp for an entry proposed now.
    #[must_use]
    pub fn stamp(&self) -> Timestamp {
        let guess = || Timestamp(wall_ms().saturating_sub_signed(self.count.lock().offset_ms));
        self.counted().unwrap_or_else(guess)
    }

    /// By how much the wall clock is ahead of log time. None: that is not known, or this thread was
    /// held up between the two readings.
    #[must_use]
    pub fn offset_ms(&self) -> Option<i64> {
        let before = self.counted()?;
        let offset_ms = wall_ms().checked_signed_diff(before.0);
        offset_ms.filter(|_| self.stamp().since(before) < NOISE_MS / 4)
    }

    /// The command that records the time of day, if the state has it wrong by more than so much.
    #[must_use]
    pub fn correction(&self, state: &State, tolerance_ms: u64) -> Option<Command> {
        let offset_ms = self.offset_ms().filter(|_| state.level() >= level::TIME_OF_DAY)?;
        let wrong_by_ms = offset_ms.abs_diff(state.calendar().offset_ms(state.now()));
        let mut count = self.count.lock();
        if wrong_by_ms <= NOISE_MS {
            count.cause = None;
        }
        let cause = count.cause.unwrap_or(ClockChange::Step);
        (wrong_by_ms > tolerance_ms).then_some(Command::SetClock { offset_ms, cause })
    }

    /// What log time was when a wall clock showed `shown_ms`, if that and the one here are right.
    #[must_use]
    pub fn when_shown(&self, shown_ms: u64) -> Timestamp {
        Timestamp(self.stamp().0.saturating_add(shown_ms).saturating_sub(wall_ms()))
    }

    /// How long until log time reaches `due`; zero when it has.
    #[must_use]
    pub fn until(&self, due: Timestamp) -> Duration {
        Duration::from_millis(due.since(self.stamp()))
    }
}

/// The wall clock in milliseconds since the Unix epoch; 0 when it is set before 1970.
#[must_use]
#[expect(clippy::disallowed_methods, reason = "the one place where a coordinator reads it")]
pub fn wall_ms() -> u64 {
    SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .ok()
        .and_then(|since| u64::try_from(since.as_millis()).ok())
        .unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use state::command::Request;
    use state::epoch::Term;

    use super::*;

    const HOUR_MS: u64 = 3_600_000;

    fn written_at(level: u32, now_ms: u64) -> State {
        let mut state = State::new(0);
        let command = Command::SetLevel { level };
        let request = Request { actor: Default::default(), retry: None, command };
        state.apply(&state::Context { term: Term(1), now: Timestamp(now_ms) }, &request);
        state
    }

    #[test]
    fn no_wall_clock_has_a_part_in_log_time() {
        for written_ms in [HOUR_MS, wall_ms() + 9 * HOUR_MS] {
            let (clock, state) = (Clock::new(), written_at(level::KNOWN, written_ms));
            clock.lead_from(&state, None);
            assert!((1..HOUR_MS).contains(&clock.stamp().since(state.now())));
            clock.follow(&state);
            clock.count_from(state.now().plus_ms(2 * HOUR_MS));
            clock.lead_from(&state, Some(state.now().plus_ms(5 * HOUR_MS)));
            assert!((2 * HOUR_MS..3 * HOUR_MS).contains(&clock.stamp().since(state.now())));
        }
    }

    #[test]
    fn at_the_level_of_the_last_release_a_leader_begins_at_its_wall_clock() {
        let (clock, state) = (Clock::new(), written_at(level::SERVED, HOUR_MS));
        let before_ms = wall_ms();
        clock.lead_from(&state, None);
        assert!(clock.stamp().0 >= before_ms);
    }
}
