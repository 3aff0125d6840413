//! How long changes are kept: what each write lets go of, and the handler of compaction.

use super::answer::KeysAnswer;
use super::events::KeysEvent;
use super::record::KeyRevision;
use super::reject::KeysRejection;
use super::tables::{Counter, Keys};
use crate::digest::Sum;
use crate::event::Event;
use crate::settings::Setting;
use crate::state::State;
use crate::tx::{Handled, Tx, Verdict};
use crate::{level, limits};

/// The time of a write is known to this share of the minimum age.
const PERIODS: u64 = 10;

/// The rules at one moment.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Retention {
    now_ms: u64,
    min_age_ms: u64,
    max_bytes: u64,
}

impl Retention {
    pub(crate) fn of(state: &State) -> Self {
        Self {
            now_ms: state.now().0,
            min_age_ms: state.number(Setting::EtcdHistoryMinAgeMs),
            max_bytes: state.number(Setting::EtcdHistoryMaxBytes),
        }
    }

    /// The first revision to keep after a write. That write stays, however large it is.
    pub(super) fn after_write(self, keys: &mut Keys, sum: &mut Sum) -> Option<KeyRevision> {
        let young = self.first_young(keys, sum).unwrap_or(keys.revision());
        keys.trimmed_while(|oldest, changes, bytes| {
            let is_long =
                changes > limits::KEY_CHANGES_MAX || bytes > limits::KEY_HISTORY_BYTES_MAX;
            bytes > self.max_bytes || (is_long && oldest < young)
        })
    }

    /// Notes when the last write happened; returns the first that may not have the minimum age.
    fn first_young(self, keys: &mut Keys, sum: &mut Sum) -> Option<KeyRevision> {
        if self.min_age_ms > 0 && keys.periods().next_back().is_none_or(|it| it.0 < self.now_ms) {
            let until_ms = self.now_ms.saturating_add(self.min_age_ms / PERIODS);
            keys.put_revision(sum, Counter::Period { until_ms }, keys.revision());
        }
        loop {
            let (until_ms, first) = keys.periods().next()?;
            if self.min_age_ms > 0 && until_ms.saturating_add(self.min_age_ms) > self.now_ms {
                return Some(first);
            }
            keys.take_counter(sum, Counter::Period { until_ms });
        }
    }
}

impl Keys {
    /// Where to compact so that the history has at most so many bytes; none: that would not help.
    #[must_use]
    pub fn compaction_to(&self, max_bytes: u64) -> Option<KeyRevision> {
        self.trimmed_while(|_, _, bytes| bytes > max_bytes)
    }

    /// Where the history begins if its oldest write goes for as long as this says so, given that
    /// write's revision and the number and bytes of the changes; none: nothing goes.
    fn trimmed_while(&self, goes: impl Fn(KeyRevision, usize, u64) -> bool) -> Option<KeyRevision> {
        let ((mut changes, mut bytes), mut gone) = (self.history_size(), None);
        let last = self.revision();
        for (at, change) in self.history.log.iter() {
            let is_begun = gone == Some(at.revision);
            if !is_begun && (at.revision >= last || !goes(at.revision, changes, bytes)) {
                break;
            }
            changes = changes.saturating_sub(1);
            bytes = bytes.saturating_sub(self.history.size(change));
            gone = Some(at.revision);
        }
        gone.map(KeyRevision::next)
    }
}

pub(super) fn compact(tx: &mut Tx<'_>, revision: KeyRevision) -> Handled {
    let keys = tx.state().keys();
    let (present, kept) = (keys.revision(), keys.kept_from());
    let done = if tx.state().level() >= level::WHOLE_ETCD { keys.compacted() } else { kept };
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
