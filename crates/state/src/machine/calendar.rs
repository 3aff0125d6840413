//! The time of day, kept apart from log time. Log time never steps, so the two part whenever a
//! clock is set or the whole group is down. The leader records each such change; no rule of apply
//! reads it. docs/design/time.md has the reasons.

use alloc::vec::Vec;
use core::fmt;
use core::ops::Range;

use imbl::OrdMap;
use serde::{Deserialize, Serialize};

use crate::epoch::Timestamp;
use crate::event::Event;
use crate::state::Mark;
use crate::tx::{ALREADY, Handled, Tx, Verdict};

/// Beyond so many changes the oldest are forgotten.
pub(crate) const CHANGES_MAX: usize = 4_096;
/// A smaller difference comes from reading two clocks one after the other.
pub const NOISE_MS: u64 = 10;
/// How late a leader may notice a step.
const EDGE_MS: u64 = 2_000;
/// The clocks of members may differ by so much without any of them having been set.
pub const SKEW_MS: u64 = 10_000;
/// How often a member notes that it still runs.
pub const NOTED_EVERY_MS: u64 = 250;

/// Why the time of day has moved against log time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum ClockChange {
    /// The group ran throughout: its leader's clock was set, or a new leader has another.
    Step,
    /// No member has measured how long the group was down.
    Restart,
    /// The two had parted at an unknown time before the level was raised.
    Inherited,
}

/// Converts between log time and what the leader's clock showed. Both count milliseconds.
#[derive(Debug, Clone, Default)]
pub struct Calendar(pub(crate) OrdMap<Mark, Timestamp>);

/// A stretch of log time in which the clock was not set.
#[derive(Debug, Clone, Copy)]
struct Span {
    began_by: ClockChange,
    first: u64,
    last: u64,
    offset_ms: i64,
}

impl fmt::Display for ClockChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Step => "step",
            Self::Restart => "restart",
            Self::Inherited => "inherited",
        })
    }
}

impl Span {
    const fn shown(self, log_ms: u64) -> u64 {
        log_ms.saturating_add_signed(self.offset_ms)
    }

    const fn log_ms(self, time_ms: u64) -> u64 {
        time_ms.saturating_sub_signed(self.offset_ms)
    }

    const fn start_ms(self) -> u64 {
        self.shown(self.first)
    }

    const fn end_ms(self) -> u64 {
        self.shown(self.last)
    }
}

impl Calendar {
    /// By how much the clock was ahead of log time then.
    #[must_use]
    pub fn offset_ms(&self, at: Timestamp) -> i64 {
        let until = Mark::Clock { since: at, cause: ClockChange::Inherited };
        self.0.range(..=until).next_back().and_then(span).map_or(0, |it| it.offset_ms)
    }

    /// What the clock showed at a log time, in milliseconds since 1970. 0 stands for none in both.
    #[must_use]
    pub fn time_of_day(&self, at: Timestamp) -> u64 {
        if at.0 == 0 { 0 } else { at.0.saturating_add_signed(self.offset_ms(at)) }
    }

    /// The log time at which the group last began after all of it was down.
    #[must_use]
    pub fn restarted_at(&self) -> Option<Timestamp> {
        let mut spans = self.0.iter().rev().filter_map(span);
        spans.find(|it| it.began_by == ClockChange::Restart).map(|it| Timestamp(it.first))
    }

    /// The log times that a time of day may mean, ascending. There are several if the clock has
    /// shown it twice, or has skipped it. `kept`: from the oldest moment that can be shown to the
    /// present; an earlier showing counts only if there is no other.
    #[must_use]
    pub fn moments(&self, time_ms: u64, kept: Range<Timestamp>) -> Vec<Timestamp> {
        let spans = self.spans(kept.end);
        let all = showings(&spans, time_ms);
        let mut found = Vec::from_iter(all.iter().copied().filter(|at| *at >= kept.start.0));
        if found.is_empty() {
            found = passed_over(&spans, time_ms);
        }
        if found.is_empty() {
            found = if all.is_empty() { Vec::from([kept.end.0]) } else { all };
        }
        ascending(found)
    }

    /// The same for the moment so long before the present.
    #[must_use]
    pub fn moments_ago(&self, ago_ms: u64, kept: Range<Timestamp>) -> Vec<Timestamp> {
        let counted = kept.end.0.saturating_sub(ago_ms);
        let Some(restart) = self.restarted_at().filter(|at| counted < at.0) else {
            return Vec::from([Timestamp(counted)]);
        };
        // Only the clocks tell how long the group was down.
        let time_ms = self.time_of_day(kept.end).saturating_sub(ago_ms);
        let before_restart = restart.0.saturating_sub(1);
        let found = self.moments(time_ms, kept).into_iter().map(|at| at.0.min(before_restart));
        let mut found = Vec::from_iter(found);
        // More time cannot have run than has passed, unless a clock was set back meanwhile.
        if found.iter().any(|at| at.saturating_add(EDGE_MS) < counted) {
            found.extend([counted, before_restart]);
        }
        ascending(found)
    }

    /// Oldest first.
    fn spans(&self, now: Timestamp) -> Vec<Span> {
        let unset = Span { began_by: ClockChange::Restart, first: 0, last: now.0, offset_ms: 0 };
        let mut spans = Vec::from([unset]);
        for next in self.0.iter().filter_map(span) {
            if let Some(before) = spans.last_mut() {
                before.last = next.first.saturating_sub(1);
            }
            spans.push(Span { last: now.0.max(next.first), ..next });
        }
        // Changes are missing between its first two.
        let forgotten = if spans.len() > CHANGES_MAX { 2 } else { 0 };
        spans.split_off(forgotten)
    }

    /// The change to forget before another is added. The first stays, since all before it count as
    /// unchanged.
    pub(crate) fn surplus(&self) -> Option<Mark> {
        let changes = || self.0.keys().filter(|it| matches!(it, Mark::Clock { .. }));
        changes().nth(1).copied().filter(|_| changes().count() >= CHANGES_MAX)
    }
}

fn span((mark, shown): (&Mark, &Timestamp)) -> Option<Span> {
    let Mark::Clock { since, cause } = *mark else { return None };
    let offset_ms = shown.0.checked_signed_diff(since.0)?;
    Some(Span { began_by: cause, first: since.0, last: since.0, offset_ms })
}

fn ascending(mut found: Vec<u64>) -> Vec<Timestamp> {
    found.sort();
    found.dedup();
    found.into_iter().map(Timestamp).collect()
}

/// When a clock of the running group showed this time.
fn showings(spans: &[Span], time_ms: u64) -> Vec<u64> {
    let mut found = Vec::new();
    let following = spans.iter().skip(1).map(Some).chain([None]);
    for (span, next) in spans.iter().zip(following) {
        let mut end_ms = span.end_ms();
        match next {
            // Its log time was wrong from some moment on, by an amount that each restart changed.
            Some(next) if next.began_by == ClockChange::Inherited => {
                if time_ms < next.start_ms() {
                    found.extend([time_ms.min(span.last), next.log_ms(time_ms)]);
                    found.extend((next.offset_ms.unsigned_abs() > SKEW_MS).then_some(span.last));
                }
                continue;
            }
            // It may have run on for a moment that nobody has noted.
            Some(next) if next.began_by == ClockChange::Restart && next.start_ms() < end_ms => {
                end_ms =
                    end_ms.saturating_add(NOTED_EVERY_MS.min(end_ms.abs_diff(next.start_ms())));
            }
            Some(_) | None => {}
        }
        if (span.start_ms()..=end_ms).contains(&time_ms) {
            found.push(span.log_ms(time_ms).min(span.last));
        }
    }
    found
}

/// For a time that no clock of the running group showed. If the group was down then, it means the
/// moment before. If a clock skipped it, that clock was wrong before or after, and nobody knows.
fn passed_over(spans: &[Span], time_ms: u64) -> Vec<u64> {
    let mut found = Vec::new();
    let mut is_certain = true;
    for (span, next) in spans.iter().zip(spans.iter().skip(1)) {
        let gap = span.end_ms()..next.start_ms();
        if !gap.contains(&time_ms) {
            continue;
        }
        let reaches_in = |it: &Span| it.start_ms() < gap.end && it.end_ms() > gap.start;
        let was_down = next.began_by == ClockChange::Restart && !spans.iter().any(reaches_in);
        let is_near = time_ms.abs_diff(gap.start).min(time_ms.abs_diff(gap.end)) <= EDGE_MS;
        is_certain &= was_down || is_near;
        found.push(span.last);
    }
    if let Some(present) = spans.last().filter(|_| !is_certain) {
        found.push(present.log_ms(time_ms).min(present.last));
        let later = spans.iter().filter(|it| it.start_ms() > time_ms);
        found.extend(later.min_by_key(|it| it.start_ms()).map(|it| it.first.saturating_sub(1)));
    }
    found
}

/// The handler of SetClock.
pub(crate) fn set(tx: &mut Tx<'_>, offset_ms: i64, cause: ClockChange) -> Handled {
    let by_ms = offset_ms.saturating_sub(tx.state().calendar().offset_ms(tx.now()));
    if by_ms.unsigned_abs() <= NOISE_MS {
        return ALREADY;
    }
    tx.emit(Event::ClockSet { time_ms: tx.now().0.saturating_add_signed(offset_ms), by_ms, cause });
    Ok(Verdict::Done)
}
