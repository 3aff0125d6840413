//! An index of the event records by time. It is derived from them alone, so a restart loses only
//! what the event files no longer hold.

use std::collections::VecDeque;
use std::ops::RangeInclusive;

use coordinator::history::Recorded;
use coordinator::history::ended::EndedSessions;
use proto::v1;
use state::State;
use state::epoch::Revision;
use state::event::{Event, EventRecord};
use state::keys::KeysEvent;

use super::marks::{GroupOutages, Marks};

/// A day, if something happens every second.
const TICKS_MAX: usize = 86_400;
const SECOND_MS: u64 = 1_000;

/// The last record of a second.
#[derive(Debug, Clone, Copy, Default)]
struct Tick {
    moment: v1::Moment,
    index: u64,
    /// Records so far.
    total: u64,
}

#[derive(Debug, Default)]
pub(super) struct Timeline {
    /// The very first record has one of its own.
    ticks: VecDeque<Tick>,
    /// Records before those of the first tick.
    forgotten: u64,
    /// For each second with writes to the keys: the time of the first, and their revisions.
    writes: VecDeque<(u64, RangeInclusive<i64>)>,
    /// The revision at which an import last began those numbers anew.
    renumbered: u64,
    pub(super) marks: Marks,
    pub(super) outages: GroupOutages,
}

impl Timeline {
    /// Takes in those records that are new, up to the revision of `present`.
    pub(super) fn take(&mut self, records: &[Recorded], present: &State, ended: &EndedSessions) {
        for Recorded { index, record } in records {
            let last = self.ticks.back().copied().unwrap_or_default();
            if record.revision.0 <= last.moment.revision || record.revision > present.revision() {
                continue;
            }
            let moment = v1::Moment { revision: record.revision.0, at_ms: record.at.0 };
            if self.ticks.len() > 1 && last.moment.at_ms / SECOND_MS == moment.at_ms / SECOND_MS {
                self.ticks.pop_back();
            } else if self.ticks.len() >= TICKS_MAX {
                self.forgotten = self.ticks.pop_front().map_or(0, |tick| tick.total);
            }
            self.ticks.push_back(Tick { moment, index: *index, total: last.total + 1 });
            self.follow_writes(record);
            self.marks.take(record, present, ended);
            if let [Event::OutageEnded { from, until }] = record.events[..] {
                self.outages.note(from, until);
            }
        }
    }

    fn follow_writes(&mut self, record: &EventRecord) {
        use KeysEvent::{KeyPut, KeySpaceEmptied, KeysDeleted, KeysReverted};
        let at_ms = record.at.0;
        for event in &record.events {
            let Event::Keys(event) = event else { continue };
            if let KeyPut { at, .. } | KeysDeleted { at, .. } | KeysReverted { at, .. } = event {
                match self.writes.back_mut().filter(|it| it.0 / SECOND_MS == at_ms / SECOND_MS) {
                    Some((_, written)) => *written = *written.start()..=at.revision.0,
                    None => self.writes.push_back((at_ms, at.revision.0..=at.revision.0)),
                }
            } else if matches!(event, KeySpaceEmptied) {
                (self.writes, self.renumbered) = (VecDeque::new(), record.revision.0);
            }
        }
        if self.writes.len() > TICKS_MAX {
            self.writes.pop_front();
        }
    }

    /// To the second, the log time of a revision of the keys as numbered now, or at `as_of`.
    pub(super) fn written_ms(&self, revision: i64, as_of: Option<Revision>) -> Option<u64> {
        let (second, written) =
            self.writes.get(self.writes.partition_point(|it| *it.1.end() < revision))?;
        (written.contains(&revision) && as_of.is_none_or(|it| it.0 >= self.renumbered))
            .then_some(*second)
    }

    /// Gives each the revision at which it began. Those that ended before the records are left out.
    pub(super) fn place(&self, outages: &mut Vec<v1::TimelineMark>) {
        let first = self.ticks.front().copied().unwrap_or_default().moment;
        outages.retain(|mark| mark.until_ms() >= first.at_ms);
        for mark in outages {
            let in_force = self.last_until(mark.at_ms).unwrap_or(first).revision;
            mark.revision = self.marks.disconnects.get(&mark.at_ms).copied().unwrap_or(in_force);
        }
    }

    pub(super) fn last(&self) -> Revision {
        Revision(self.ticks.back().map_or(0, |tick| tick.moment.revision))
    }

    /// The first known moment at or after both a log index and a revision.
    pub(super) fn first_from(&self, index: u64, revision: Revision) -> Option<v1::Moment> {
        let before = |tick: &Tick| tick.index < index || tick.moment.revision < revision.0;
        self.ticks.get(self.ticks.partition_point(before)).map(|tick| tick.moment)
    }

    /// The last known moment up to a time; later records of that second may be before it too.
    pub(super) fn last_until(&self, at_ms: u64) -> Option<v1::Moment> {
        self.before(at_ms.saturating_add(1)).map(|tick| tick.moment)
    }

    fn before(&self, at_ms: u64) -> Option<&Tick> {
        self.ticks.get(self.ticks.partition_point(|it| it.moment.at_ms < at_ms).checked_sub(1)?)
    }

    /// Their width, and the buckets. They begin at multiples of it, to stand still between polls.
    /// All are in the time of day, which `log_ms` converts.
    pub(super) fn buckets(
        &self,
        from: u64,
        to: u64,
        count: u64,
        log_ms: impl Fn(u64) -> u64,
    ) -> (u64, Vec<v1::TimelineBucket>) {
        let seconds = to.saturating_sub(from).div_ceil(count.max(1)).div_ceil(SECOND_MS);
        let width = seconds.max(1).saturating_mul(SECOND_MS);
        let total = |tick: Option<&Tick>| tick.map_or(self.forgotten, |tick| tick.total);
        let bucket = |number: u64| {
            let from_ms = number * width;
            let end = self.before(log_ms(from_ms.saturating_add(width)));
            let changes = total(end).saturating_sub(total(self.before(log_ms(from_ms))));
            v1::TimelineBucket {
                from_ms,
                changes,
                revision: end.map_or(0, |it| it.moment.revision),
            }
        };
        (width, (from / width..=to / width).map(bucket).collect())
    }
}
