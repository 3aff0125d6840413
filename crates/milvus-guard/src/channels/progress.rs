//! Channels that never open, or open again and again. One look at a key shows neither.

use std::collections::{BTreeMap, BTreeSet};

use prost::Message;
use state::keys::milvus::diary::Topic;
use state::keys::record::Entry;

use crate::notes::Step;
use crate::values::read;
use crate::{Milvus, names};

/// ToWatch and Assigning.
const OPENING: u64 = 2;
/// WatchSuccess and Assigned.
const OPEN: u64 = 3;
/// What Milvus 2.0 wrote for a watch that succeeded.
const COMPLETE: u64 = 1;
/// Flushes wait meanwhile, and are to be explained before a client has waited for 15 s.
const OPENS_WITHIN_MS: u64 = 12_000;
/// Unless attempts have failed: a streaming node replays its log first, and a data node opens a new
/// channel only after it has closed those of dropped collections.
const SLOW_OPENS_WITHIN_MS: u64 = 60_000;
const FAILING_ATTEMPTS: u64 = 3;
const VERSIONS_MAX: usize = 1_000;
/// A channel flaps if it went back to a node so often in this time, and has not been quiet since.
/// A rolling restart moves it often too, but always to a new node.
const FLAPS: u64 = 5;
const FLAPS_WITHIN_MS: u64 = 5 * 60_000;
const QUIET_MS: u64 = 60_000;

/// Why a channel does not work, whoever owns it.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Stuck {
    /// `reserved`: segments of its log that Woodpecker has to close first.
    Unopened {
        for_ms: u64,
        attempts: u64,
        reserved: u64,
    },
    Flapping {
        for_ms: u64,
        times: u64,
    },
    Removed {
        for_ms: u64,
    },
}

#[derive(Message)]
struct Attempt {
    #[prost(message, optional, tag = "1")]
    channel: Option<Term>,
    #[prost(uint64, tag = "3")]
    state: u64,
}

#[derive(Message)]
struct Term {
    #[prost(uint64, tag = "2")]
    term: u64,
}

#[derive(Default)]
struct Course {
    closed_since_ms: Option<u64>,
    was_open: bool,
    attempts: u64,
    tried: BTreeSet<i64>,
    flaps: u64,
    /// The first and the last.
    flapped_ms: Option<(u64, u64)>,
}

pub(super) struct Progress<'a> {
    milvus: &'a Milvus<'a>,
    is_streaming: bool,
    courses: BTreeMap<&'a [u8], Course>,
}

impl<'a> Progress<'a> {
    pub(super) fn of(milvus: &'a Milvus<'a>, is_streaming: bool) -> Self {
        let folder = milvus.key(if is_streaming { names::PHYSICAL } else { names::WATCHES });
        let mut courses = BTreeMap::<_, Course>::new();
        let notes = milvus.keys.notes(Topic::Channels);
        for note in notes.filter(|it| it.what.key().is_some_and(|key| key.starts_with(&folder))) {
            let Some(Step { name, watch: Ok(watch), .. }) = Step::of(&note.what) else { continue };
            let (course, at_ms) = (courses.entry(name).or_default(), note.at.0);
            if is_open(is_streaming, watch.state) {
                (course.closed_since_ms, course.was_open, course.attempts) = (None, true, 0);
                continue;
            }
            course.closed_since_ms.get_or_insert(at_ms);
            if watch.state == OPENING && watch.node > 0 {
                course.attempts += 1;
                let is_recent = milvus.now.0.saturating_sub(at_ms) <= FLAPS_WITHIN_MS;
                if is_recent && !course.tried.insert(watch.node) {
                    course.flaps += 1;
                    course.flapped_ms = Some((course.flapped_ms.map_or(at_ms, |it| it.0), at_ms));
                }
            }
        }
        Self { milvus, is_streaming, courses }
    }

    /// `entry` assigns the channel, and has this state.
    pub(super) fn stuck(&self, name: &[u8], state: u64, entry: &Entry) -> Option<Stuck> {
        self.flapping(name).or_else(|| self.unopened(name, state, entry))
    }

    fn flapping(&self, name: &[u8]) -> Option<Stuck> {
        let course = self.courses.get(name).filter(|it| it.flaps >= FLAPS)?;
        let (first_ms, last_ms) = course.flapped_ms?;
        let [for_ms, quiet_ms] = [first_ms, last_ms].map(|at| self.milvus.now.0.saturating_sub(at));
        (quiet_ms < QUIET_MS).then_some(Stuck::Flapping { for_ms, times: course.flaps })
    }

    fn unopened(&self, name: &[u8], state: u64, entry: &Entry) -> Option<Stuck> {
        if is_open(self.is_streaming, state) {
            return None;
        }
        let course = self.courses.get(name);
        let (terms, first) = self.terms(name, entry);
        // The diary has nothing of a channel that was imported in this state.
        let since_ms = course.and_then(|it| it.closed_since_ms);
        let since_ms = since_ms.or_else(|| self.milvus.written_by_ms(first.modified))?;
        let for_ms = self.milvus.now.0.saturating_sub(since_ms);
        let attempts = terms.max(course.map_or(0, |it| it.attempts));
        let is_new = state == OPENING && course.is_some_and(|it| !it.was_open);
        let is_slow = (self.is_streaming || is_new) && attempts < FAILING_ATTEMPTS;
        let patience_ms = if is_slow { SLOW_OPENS_WITHIN_MS } else { OPENS_WITHIN_MS };
        (for_ms >= patience_ms).then(|| Stuck::Unopened {
            for_ms,
            attempts,
            reserved: self.milvus.reserved_segments(name),
        })
    }

    /// Each attempt to open a physical channel raises its term, which the diary does not keep.
    /// Returns how many the history of its key shows since it was open, and the first of them.
    fn terms<'e>(&'e self, name: &[u8], entry: &'e Entry) -> (u64, &'e Entry) {
        let key = [&self.milvus.key(names::PHYSICAL), name].concat();
        let earlier =
            self.milvus.keys.history_of(&key).rev().map_while(|it| it.1.before.as_deref());
        let versions = [entry].into_iter().chain(earlier).take(VERSIONS_MAX);
        let mut failed = versions.take_while(|_| self.is_streaming).map_while(|version| {
            let attempt = read(&version.value).filter(|it: &Attempt| it.state != OPEN)?;
            Some((attempt.channel?.term, version))
        });
        let Some(last) = failed.next() else { return (0, entry) };
        let first = failed.last().unwrap_or(last);
        (last.0.saturating_sub(first.0).saturating_add(1), first.1)
    }
}

pub(super) const fn is_open(is_streaming: bool, state: u64) -> bool {
    state == OPEN || (state == COMPLETE && !is_streaming)
}
