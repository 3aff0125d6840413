//! When garbage is listed. The *horizon* is a log time that only an entry moves: whatever has been
//! unneeded since then may be deleted. So no member's clock, and no later setting, takes it back.

use alloc::vec::Vec;

use super::{Removed, trims};
use crate::catalog::SegmentKey;
use crate::epoch::Timestamp;
use crate::ids::{CollectionId, SegmentId};
use crate::loads::settle::emit;
use crate::outcome::Rejection;
use crate::serving::event::QueryEvent;
use crate::serving::tables::{GARBAGE_AGED_AT, GARBAGE_HORIZON, GARBAGE_RESTORED_AT};
use crate::settings::Setting;
use crate::state::State;
use crate::tx::{ALREADY, Handled, Tx, Verdict};
use crate::{level, limits};

/// The horizon moves in steps of this part of the retention, within these bounds in milliseconds.
const STEPS: u64 = 64;
const STEP_MS: (u64, u64) = (100, 60_000);
/// So many positions of a channel are kept for one retention.
const MARKS: u64 = 8;

impl State {
    /// For how long something must be unneeded, in milliseconds. Nodes that have lost their session
    /// are not known to hold anything, but may still answer stale reads from it.
    #[must_use]
    pub fn garbage_retention_ms(&self) -> u64 {
        self.number(Setting::GarbageRetentionMs).max(self.number(Setting::StaleReadMs))
    }

    /// What has been unneeded since this time may be deleted; none: nothing may.
    #[must_use]
    pub fn garbage_horizon(&self) -> Option<Timestamp> {
        self.last_garbage_horizon().filter(|_| self.collects_garbage())
    }

    /// Whether it may be a copy that was restored for a trial. To that, all files that the real
    /// group has written since are orphans, and what it has
    /// deleted and used again is still garbage.
    #[must_use]
    pub fn garbage_awaits_consent(&self) -> bool {
        self.level() >= level::GARBAGE_CONSENT
            && self.number(Setting::GarbageGeneration) != u64::from(self.revision().generation())
            && self.collects_garbage()
            && self.has_garbage()
    }

    /// How far that has ever got, also if the setting is off by now.
    #[must_use]
    pub fn last_garbage_horizon(&self) -> Option<Timestamp> {
        self.garbage_time(GARBAGE_HORIZON)
    }

    /// Whether it is listed, or may have been by the group that this one was restored from.
    pub(super) fn may_be_deleted(&self, removed: &Removed) -> bool {
        let restored = self.garbage_time(GARBAGE_RESTORED_AT).filter(|_| self.collects_garbage());
        removed.unneeded_at.is_some_and(|at| self.has_aged(at) || Some(at) < restored)
    }

    /// When that is listed which has been unneeded since this time, give or take a step.
    #[must_use]
    pub fn garbage_listed_at(&self, unneeded_at: Timestamp) -> Timestamp {
        let restored = self.garbage_time(GARBAGE_RESTORED_AT).unwrap_or_default();
        unneeded_at.max(restored).plus_ms(self.garbage_retention_ms())
    }

    pub(super) fn has_aged(&self, unneeded_at: Timestamp) -> bool {
        self.garbage_horizon().is_some_and(|horizon| unneeded_at <= horizon)
    }

    fn garbage_time(&self, counter: u8) -> Option<Timestamp> {
        self.query().counters.get(&counter).copied().map(Timestamp)
    }

    pub(crate) fn has_garbage(&self) -> bool {
        !self.query().counts.unneeded.is_empty() || !self.query().trims.is_empty()
    }

    /// When the list has to be brought up to date.
    pub(crate) fn garbage_deadline(&self) -> Option<Timestamp> {
        if !self.has_garbage() {
            return None;
        }
        if !self.collects_garbage() {
            return Some(Timestamp::default());
        }
        let (counts, retention_ms) = (&self.query().counts, self.garbage_retention_ms());
        let from = self.garbage_horizon().map_or(Timestamp::default(), |at| at.plus_ms(1));
        let first = SegmentKey { collection: CollectionId(0), segment: SegmentId(0) };
        let segment = counts.unneeded.range((from, first)..).next().map(|(at, _)| *at);
        let mark = counts.marks.range(from..).next().map(|(at, _)| *at);
        let ages = segment.into_iter().chain(mark).min().map(|at| self.garbage_listed_at(at));
        let ages = ages.filter(|_| !self.garbage_awaits_consent());
        let behind = counts.behind.get_min().map(|(at, _)| at.plus_ms(retention_ms / MARKS));
        let step_ms = (retention_ms / STEPS).clamp(STEP_MS.0, STEP_MS.1);
        let rested = self.garbage_time(GARBAGE_AGED_AT).unwrap_or_default().plus_ms(step_ms);
        Some(ages.into_iter().chain(behind).min()?.max(rested))
    }
}

/// Moves the horizon, and notes how far channels are no longer read.
///
/// After a restore the horizon stands still for one retention:
///
/// 1. Segment 1 is compacted away. The group is restored to a moment before that, and serves it.
/// 2. Days later it is restored to a moment after the compaction, where segment 1 is long unneeded.
/// 3. A restore to an hour ago needs its file.
pub(crate) fn age(tx: &mut Tx<'_>) -> Handled {
    let (state, now) = (tx.state(), tx.now());
    let Some(due) = state.garbage_deadline() else { return ALREADY };
    if now < due {
        return Err(Rejection::NotDue { due, now });
    }
    if !state.collects_garbage() {
        let segments = u64::try_from(state.query().counts.unneeded.len()).unwrap_or(u64::MAX);
        emit(tx, QueryEvent::GarbageForgotten { segments });
        return Ok(Verdict::Done);
    }
    let retention_ms = state.garbage_retention_ms();
    let restored = state.garbage_time(GARBAGE_RESTORED_AT).unwrap_or_default();
    let reached = now.0.checked_sub(retention_ms).map(Timestamp).filter(|at| restored <= *at);
    let horizon = reached.filter(|_| !state.garbage_awaits_consent()).max(state.garbage_horizon());
    let behind = state.query().counts.behind.iter();
    let due = behind.take_while(|(at, _)| at.plus_ms(retention_ms / MARKS) <= now);
    let due = due.take(limits::WATCH_CHANNELS_MAX);
    let channels = Vec::from_iter(due.map(|(_, channel)| trims::look(state, channel)));
    emit(tx, QueryEvent::GarbageAged { horizon, channels });
    Ok(Verdict::Done)
}
