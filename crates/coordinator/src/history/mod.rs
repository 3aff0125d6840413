//! The recent event records in memory, contiguous by revision. Older ones are in the event files
//! (`history_files`). Pushed by the machine, read by watches, dispatch and explain. Never blocks
//! apply.

pub mod ended;
pub mod files;
mod kept;
pub mod records;

use std::collections::VecDeque;
use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard};
use state::epoch::Revision;
use state::event::{Event, EventRecord};
use tokio::sync::Notify;

use crate::history::ended::EndedSessions;
use crate::limits;

/// Records that a reader takes at a time, and what they may take in memory, in bytes, about.
pub const BATCH_RECORDS: usize = 1_024;
const BATCH_BYTES: usize = 256 << 10;

/// An event record and the log entry that held its command.
#[derive(Debug, Clone)]
pub struct Recorded {
    /// Log index of the entry.
    pub index: u64,
    /// What happened.
    pub record: Arc<EventRecord>,
}

/// What a reader gets that asks for the records after a revision.
#[derive(Debug, Clone)]
pub enum After {
    /// The next ones, oldest first; empty: there are none yet.
    Records(Vec<Recorded>),
    /// The next ones are no longer in memory; the oldest kept is this one.
    Gone {
        /// First revision in memory.
        oldest: Revision,
    },
}

#[derive(Debug, Default)]
struct Ring {
    records: VecDeque<Recorded>,
    /// What the records take in memory, about.
    bytes: usize,
    /// What has come since the files were last written, in bytes.
    unfiled_bytes: usize,
    /// None: [`limits::HISTORY_BYTES_MAX`].
    bytes_max: Option<usize>,
    /// The last revision that was pushed or restored.
    last: Revision,
}

impl Ring {
    fn clear(&mut self) {
        self.records.clear();
        self.bytes = 0;
    }
}

/// The last records of this member.
#[derive(Debug, Default)]
pub struct History {
    ring: Mutex<Ring>,
    /// Records would soon leave memory before they are in the files.
    filling: Notify,
    /// The last sessions that ended: kept longer than the records that say so.
    pub ended: EndedSessions,
}

impl History {
    fn ring(&self) -> MutexGuard<'_, Ring> {
        // A poisoned ring is still a ring: no code that holds the lock leaves it half changed.
        self.ring.lock()
    }

    /// Takes in the record of a command that was just applied.
    pub fn push(&self, index: u64, record: Arc<EventRecord>) {
        let mut ring = self.ring();
        if ring.last.next() != Some(record.revision) {
            ring.clear();
        }
        ring.last = record.revision;
        let (bytes, bytes_max) =
            (record.size_about(), ring.bytes_max.unwrap_or(limits::HISTORY_BYTES_MAX));
        ring.bytes = ring.bytes.saturating_add(bytes);
        ring.unfiled_bytes = ring.unfiled_bytes.saturating_add(bytes);
        if ring.unfiled_bytes > bytes_max / 4 {
            ring.unfiled_bytes = 0;
            self.filling.notify_one();
        }
        ring.records.push_back(Recorded { index, record });
        while ring.records.len() > limits::HISTORY_RECORDS_MAX
            || (ring.bytes > bytes_max && ring.records.len() > 1)
        {
            let Some(first) = ring.records.pop_front() else { break };
            ring.bytes = ring.bytes.saturating_sub(first.record.size_about());
        }
    }

    /// From the next record on, keeps no more than so many bytes.
    pub fn bound(&self, bytes: usize) {
        self.ring().bytes_max = Some(bytes.min(limits::HISTORY_BYTES_MAX));
    }

    /// The files have everything up to here. Some readers look only in memory, but not for keys.
    pub fn filed(&self, revision: Revision) {
        let is_spare = |it: &mut Recorded| {
            let is_keys = |event: &Event| matches!(event, Event::Keys(_));
            it.record.revision < revision && it.record.events.iter().all(is_keys)
        };
        self.ring().unfiled_bytes = 0;
        // Locked for each, so that apply does not wait for all.
        let next = || {
            let mut ring = self.ring();
            let is_long = ring.bytes > limits::HISTORY_FILED_BYTES_MAX;
            let first = ring.records.pop_front_if(|it| is_long && is_spare(it))?;
            ring.bytes = ring.bytes.saturating_sub(first.record.size_about());
            Some(first)
        };
        std::iter::from_fn(next).for_each(drop);
    }

    /// The state was replaced by a snapshot at this revision: what came before is not here.
    pub fn restored(&self, revision: Revision) {
        let mut ring = self.ring();
        ring.clear();
        ring.last = revision;
    }

    /// The newest revision, and the oldest whose record is in memory.
    #[must_use]
    pub fn bounds(&self) -> (Revision, Option<Revision>) {
        let ring = self.ring();
        (ring.last, ring.records.front().map(|first| first.record.revision))
    }

    /// The oldest record in memory.
    #[must_use]
    pub fn oldest(&self) -> Option<Recorded> {
        self.ring().records.front().cloned()
    }

    /// Up to `most` records that follow `revision`; fewer if they are large.
    #[must_use]
    pub fn after(&self, revision: Revision, most: usize) -> After {
        let ring = self.ring();
        if revision >= ring.last {
            return After::Records(Vec::new());
        }
        let Some(first) = ring.records.front().map(|first| first.record.revision) else {
            return After::Gone { oldest: ring.last };
        };
        // Revisions in the ring are contiguous, so the position is a difference.
        let Some(skip) = (revision.0 + 1).checked_sub(first.0) else {
            return After::Gone { oldest: first };
        };
        let skip = usize::try_from(skip).unwrap_or(usize::MAX);
        After::Records(batch(ring.records.iter().skip(skip).take(most).cloned(), BATCH_BYTES))
    }

    /// The record of this revision, if it is in memory.
    #[must_use]
    pub fn get(&self, revision: Revision) -> Option<Recorded> {
        let ring = self.ring();
        let first = ring.records.front()?.record.revision;
        let at = usize::try_from(revision.0.checked_sub(first.0)?).ok()?;
        ring.records.get(at).cloned()
    }

    /// The newest `most` records that `wanted` accepts, newest first.
    #[must_use]
    pub fn newest(&self, most: usize, wanted: impl Fn(&EventRecord) -> bool) -> Vec<Recorded> {
        let ring = self.ring();
        ring.records
            .iter()
            .rev()
            .filter(|entry| wanted(&entry.record))
            .take(most)
            .cloned()
            .collect()
    }
}

/// The first records, until they take so many bytes.
fn batch(records: impl Iterator<Item = Recorded>, bytes_max: usize) -> Vec<Recorded> {
    let (mut found, mut bytes) = (Vec::new(), 0_usize);
    for recorded in records {
        bytes = bytes.saturating_add(recorded.record.size_about());
        found.push(recorded);
        if bytes >= bytes_max {
            break;
        }
    }
    found
}
