//! Goal: a time of day leads to the moment at which the clock showed it, and never silently to
//! another. Method: drawn histories of steps and restarts beside a model of each moment.

use state::calendar::ClockChange::{self, Inherited, Restart, Step};
use state::calendar::NOTED_EVERY_MS;
use state::command::{Command, Request};
use state::epoch::{Term, Timestamp};
use state::ids::Text;
use state::{Context, State, level};

use super::dice::Dice;

const START_MS: u64 = 1_800_000_000_000;
const DAY_MS: u64 = 86_400_000;

struct Group {
    state: State,
    log_ms: u64,
    clock_ms: u64,
}

impl Group {
    fn new() -> Self {
        let mut group = Self { state: State::new(0), log_ms: START_MS, clock_ms: START_MS };
        group.apply(Command::SetLevel { level: level::KNOWN });
        group
    }

    fn apply(&mut self, command: Command) {
        let context = Context { term: Term(1), now: Timestamp(self.log_ms) };
        self.state.apply(&context, &Request { actor: Text::cut("test"), retry: None, command });
    }

    /// Returns the log time and the time of day in the middle.
    fn run(&mut self, ms: u64) -> (Timestamp, u64) {
        self.log_ms += ms;
        self.clock_ms += ms;
        (Timestamp(self.log_ms - ms / 2), self.clock_ms - ms / 2)
    }

    fn set(&mut self, by_ms: i64, cause: ClockChange) {
        self.clock_ms = self.clock_ms.saturating_add_signed(by_ms);
        let offset_ms = self.clock_ms.checked_signed_diff(self.log_ms).unwrap();
        self.apply(Command::SetClock { offset_ms, cause });
    }

    fn kept(&self) -> std::ops::Range<Timestamp> {
        Timestamp(START_MS)..Timestamp(self.log_ms)
    }

    fn moments(&self, time_ms: u64) -> Vec<Timestamp> {
        self.state.calendar().moments(time_ms, self.kept())
    }
}

#[test]
fn a_time_that_was_shown_once_has_one_moment_and_any_other_includes_its_own() {
    let (mut once, mut twice) = (0, 0);
    for seed in 0..300 {
        let (mut dice, mut group) = (Dice::new(seed), Group::new());
        let (mut noted, mut shown) = (Vec::new(), Vec::new());
        for _ in 0..8 {
            let (began_ms, ms) = (group.clock_ms, 10_000 + dice.below(60_000));
            noted.push(group.run(ms));
            let ended_ms = group.clock_ms;
            let size = dice.pick(&[1_000, 40_000, 3_600_000, 365 * 86_400_000]).unwrap();
            let cause = dice.pick(&[Step, Restart]).unwrap();
            shown.push(began_ms..=ended_ms + if cause == Restart { NOTED_EVERY_MS } else { 0 });
            group.set(size * dice.pick(&[1, -1]).unwrap(), cause);
        }
        for (at, time_ms) in noted {
            assert_eq!(group.state.time_of_day(at), time_ms);
            let found = group.moments(time_ms);
            assert!(found.contains(&at), "seed {seed}: {found:?} lacks {at}");
            if shown.iter().filter(|it| it.contains(&time_ms)).count() == 1 {
                once += 1;
                assert_eq!(found, [at], "seed {seed}");
            } else {
                twice += usize::from(found.len() > 1);
            }
        }
        assert!(state::check(&group.state).is_empty());
        assert_eq!(group.state.digest(), group.state.recompute_digest());
    }
    assert!(once > 1_000 && twice > 100, "{once} and {twice}");
}

#[test]
fn a_time_at_which_the_group_was_down_means_its_last_moment_and_a_skipped_one_is_in_doubt() {
    for (cause, count) in [(Restart, 1), (Step, 2)] {
        let mut group = Group::new();
        group.run(3_600_000);
        let (last, skipped_ms) = (Timestamp(group.log_ms - 1), group.clock_ms + 20_000);
        group.set(40_000, cause);
        group.run(1_000);
        let found = group.moments(skipped_ms);
        assert!(found.len() == count && found.contains(&last), "{found:?}");
    }
}

#[test]
fn an_age_counts_the_time_in_which_the_group_was_down_and_no_step() {
    let mut group = Group::new();
    let (first, _) = group.run(60_000);
    group.set(3_600_000, Restart);
    let (second, _) = group.run(60_000);
    let ago = |group: &Group, ms| group.state.calendar().moments_ago(ms, group.kept());
    assert_eq!(ago(&group, 3_690_000), [first]);
    group.set(-400 * 86_400_000, Step);
    group.run(10_000);
    assert_eq!(ago(&group, 40_000), [second]);
    assert_ne!(ago(&group, 3_700_000).len(), 1, "nothing tells which clock to count by");
}

#[test]
fn an_offset_from_before_the_level_puts_only_earlier_times_in_doubt() {
    let mut group = Group::new();
    let (right, right_ms) = group.run(60_000);
    group.log_ms += 400 * DAY_MS;
    let (ahead, ahead_ms) = group.run(60_000);
    // Below the level, log time that is ahead stands still while the group is down.
    group.clock_ms += 5_000;
    group.set(0, Inherited);
    let (later, later_ms) = group.run(60_000);
    assert_eq!(group.moments(later_ms), [later]);
    for (at, time_ms) in [(right, right_ms), (ahead, ahead_ms)] {
        let found = group.moments(time_ms);
        assert!(found.first() <= Some(&at) && Some(&at) <= found.last(), "{at}: {found:?}");
    }
}

#[test]
fn the_skew_of_an_earlier_leader_puts_no_time_in_more_doubt_than_that() {
    let mut group = Group::new();
    let (at, time_ms) = group.run(60_000);
    group.log_ms += 50;
    group.set(0, Inherited);
    assert_eq!(group.moments(time_ms), [at, at.plus_ms(50)]);
}

#[test]
fn a_restore_moves_the_clock_and_not_log_time_and_old_changes_are_forgotten() {
    let mut group = Group::new();
    for _ in 0..4_200 {
        group.run(5_000);
        group.set(1_000, Restart);
    }
    let (at, time_ms) = group.run(5_000);
    assert_eq!(group.moments(time_ms), [at]);
    let (before, wrong_ms) = (group.state.now(), START_MS + 400 * DAY_MS);
    let restored = group.state.in_generation(1, Timestamp(wrong_ms)).unwrap();
    assert_eq!(restored.now(), before.plus_ms(1));
    assert_eq!(restored.time_of_day(restored.now()), wrong_ms);
    assert_eq!(restored.digest(), restored.recompute_digest());
}
