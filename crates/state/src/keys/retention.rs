//! How long changes are kept: what each write lets go of, and the handler of compaction.

use super::answer::KeysAnswer;
use super::events::KeysEvent;
use super::record::KeyRevision;
use super::reject::KeysRejection;
use super::tables::{Counter, Keys};
use crate::digest::Sum;
use crate::epoch::Timestamp;
use crate::event::Event;
use crate::legacy;
use crate::limits;
use crate::settings::Setting;
use crate::state::State;
use crate::tx::{Handled, Tx, Verdict};

/// The time of a write is known to this share of the minimum age.
const PERIODS: u64 = 10;
/// A whole period comes of age at once, and no put is to wait for all of it. So many of its changes
/// go with a put or a delete, rounded up to whole writes.
const AGED_STEP: usize = 8;
/// The same for the first in a period, so that a quiet group gets its memory back too.
const AGED_FIRST_STEP: usize = 4_096;

/// A full history makes so much room at once, so that most puts need not trim it. Not one that is
/// as small as those of released versions, which trim exactly.
const ROOM_BYTES: u64 = 16 * 1024;

/// The rules at one moment.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Retention {
    pub(super) now_ms: u64,
    min_age_ms: u64,
    max_bytes: u64,
}

impl Retention {
    pub(crate) fn of(state: &State) -> Self {
        Self {
            now_ms: state.now().0,
            min_age_ms: state.number(Setting::EtcdHistoryMinAgeMs),
            max_bytes: state.number(Setting::EtcdHistoryMaxBytes).min(state.history_room()),
        }
    }

    /// The first revision to keep after a write. That write stays, however large it is.
    pub(super) fn after_write(self, keys: &mut Keys, sum: &mut Sum) -> Option<KeyRevision> {
        let step = match self.note_period(keys, sum) {
            _ if self.min_age_ms == 0 => usize::MAX,
            true => AGED_FIRST_STEP,
            false => AGED_STEP,
        };
        let (changes, bytes) = keys.history_size();
        if !is_long(changes, bytes) && bytes <= self.max_bytes {
            return None;
        }
        let (young, least) = (self.first_young(keys), changes.saturating_sub(step));
        let rules = if bytes > self.max_bytes { self.with_room() } else { self };
        keys.trimmed_while(|oldest, changes, bytes| {
            rules.drops(oldest < young && changes > least, changes, bytes)
        })
    }

    /// The sizes of the changes that may have to go when so many are added at this time.
    pub(crate) fn displaced(
        self,
        keys: &Keys,
        now: Timestamp,
        (more, more_bytes): (usize, u64),
    ) -> impl Iterator<Item = u64> {
        let young = Self { now_ms: self.now_ms.max(now.0), ..self }.first_young(keys);
        let going = keys.oldest_while(move |oldest, changes, bytes| {
            self.with_room().drops(
                oldest < young,
                changes.saturating_add(more),
                bytes.saturating_add(more_bytes),
            )
        });
        going.map(|(_, bytes)| bytes)
    }

    const fn with_room(self) -> Self {
        let room = if self.max_bytes > limits::KEY_HISTORY_BYTES_MAX { ROOM_BYTES } else { 0 };
        Self { max_bytes: self.max_bytes.saturating_sub(room), ..self }
    }

    const fn drops(self, is_old: bool, changes: usize, bytes: u64) -> bool {
        bytes > self.max_bytes || (is_old && is_long(changes, bytes))
    }

    /// Notes when the last write happened; true: it begins a period.
    fn note_period(self, keys: &mut Keys, sum: &mut Sum) -> bool {
        let begins =
            self.min_age_ms > 0 && keys.periods().next_back().is_none_or(|it| it.0 < self.now_ms);
        if begins {
            let until_ms = self.now_ms.saturating_add(self.min_age_ms / PERIODS);
            keys.put_revision(sum, Counter::Period { until_ms }, keys.revision());
        }
        let aged = |keys: &Keys| keys.periods().next().filter(|it| !self.is_young(it.0));
        while let Some((until_ms, _)) = aged(keys) {
            keys.take_counter(sum, Counter::Period { until_ms });
        }
        begins
    }

    /// The first write that may not have the minimum age.
    fn first_young(self, keys: &Keys) -> KeyRevision {
        keys.periods().find(|it| self.is_young(it.0)).map_or(KeyRevision(i64::MAX), |it| it.1)
    }

    const fn is_young(self, written_ms: u64) -> bool {
        self.min_age_ms > 0 && written_ms.saturating_add(self.min_age_ms) > self.now_ms
    }
}

const fn is_long(changes: usize, bytes: u64) -> bool {
    changes > limits::KEY_CHANGES_MAX || bytes > limits::KEY_HISTORY_BYTES_MAX
}

impl State {
    /// The latest time at which a write of keys can have happened; none: no times are kept.
    #[must_use]
    pub fn key_written_by(&self, revision: KeyRevision) -> Option<Timestamp> {
        let Retention { min_age_ms, .. } = Retention::of(self);
        let (last_ms, _) = self.keys().periods().next_back()?;
        let aged_ms = last_ms.min(self.now().0).saturating_sub(min_age_ms);
        let period = self.keys().periods().rfind(|(_, first)| *first <= revision);
        Some(Timestamp(period.map_or(aged_ms, |(until_ms, _)| until_ms)))
    }
}

impl Keys {
    /// Where to compact so that the history has at most so many bytes; none: that would not help.
    #[must_use]
    pub fn compaction_to(&self, max_bytes: u64) -> Option<KeyRevision> {
        self.trimmed_while(|_, _, bytes| bytes > max_bytes)
    }

    /// Where the history begins without [`Self::oldest_while`], but with the last write; none:
    /// nothing goes.
    fn trimmed_while(&self, goes: impl Fn(KeyRevision, usize, u64) -> bool) -> Option<KeyRevision> {
        let last = self.revision();
        let gone = self.oldest_while(goes).take_while(|(revision, _)| *revision < last);
        gone.last().map(|(revision, _)| revision.next())
    }

    /// Revision and size of each change, if the oldest write goes for as long as this says so,
    /// given that write's revision and the number and bytes of the changes that are left.
    fn oldest_while(
        &self,
        goes: impl Fn(KeyRevision, usize, u64) -> bool,
    ) -> impl Iterator<Item = (KeyRevision, u64)> {
        let ((mut changes, mut bytes), mut gone) = (self.history_size(), None);
        self.history.log.iter().map_while(move |(at, change)| {
            let is_begun = gone.replace(at.revision) == Some(at.revision);
            let size = (is_begun || goes(at.revision, changes, bytes))
                .then(|| self.history.size(change))?;
            (changes, bytes) = (changes.saturating_sub(1), bytes.saturating_sub(size));
            Some((at.revision, size))
        })
    }
}

pub(super) fn compact(tx: &mut Tx<'_>, revision: KeyRevision) -> Handled {
    let keys = tx.state().keys();
    let (present, kept) = (keys.revision(), keys.kept_from());
    let done =
        if legacy::compacts_revision_0(tx.state().level()) { keys.compacted() } else { kept };
    if revision <= done && !(revision == done && holds_replaced(keys, revision)) {
        return Err(KeysRejection::Compacted { kept }.into());
    }
    if revision > present {
        return Err(KeysRejection::FutureRevision { present }.into());
    }
    tx.emit(Event::Keys(KeysEvent::HistoryCompacted { revision }));
    Ok(Verdict::DoneKeys(KeysAnswer::Done(present)))
}

/// A delete that is larger than the history has trimmed all before it, and holds what it deleted.
/// On a full disk only a compaction at its own revision can free that.
fn holds_replaced(keys: &Keys, revision: KeyRevision) -> bool {
    let write = keys.history.log.since(revision).take_while(|(at, _)| at.revision == revision);
    let mut replaced = write.filter_map(|(_, change)| change.before.as_ref());
    keys.history.is_lean && replaced.any(|entry| entry.modified < revision)
}
