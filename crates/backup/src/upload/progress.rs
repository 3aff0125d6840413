//! How far an uploader has come. Only what could be restored counts: pieces whose snapshot is not
//! stored yet do not.

use std::time::Duration;

use tokio::time::Instant;
use tracing::{info, warn};

use super::Source;
use crate::error::Error;
use crate::object::Point;
use crate::repository::EARLIER_MISSING;
use crate::timeline::Timeline;

/// A check goes on waiting for longer, but the warning must not.
const ANSWER_OVERDUE: Duration = Duration::from_secs(5);

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Status {
    /// Empty: it has none yet.
    pub timeline: String,
    /// The age of the oldest write that the backup lacks; 0 only if it has all.
    pub lag_ms: u64,
    /// The last point that can be restored.
    pub through: Point,
    /// The time of day at that point.
    pub through_ms: u64,
    pub error: Option<String>,
    /// The timelines that have writes which its group lacks.
    pub forks: Vec<Fork>,
    /// The timelines of unrelated groups in the same place.
    pub strangers: Vec<String>,
    /// Those of relatives that a restore would take in place of its own, or ask about.
    pub rivals: Vec<String>,
    /// Whether the place has the file [`EARLIER_MISSING`].
    pub lacks_earlier: bool,
}

/// The timeline of another copy of the group, or of a group that was restored in its place.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Fork {
    pub timeline: String,
    /// The time of day by which it had the first write that this group lacks.
    pub since_ms: u64,
}

#[derive(Debug, Default)]
pub(super) struct Progress {
    pub(super) timeline: String,
    forks: Vec<Fork>,
    strangers: Vec<String>,
    rivals: Vec<String>,
    pub(super) lacks_earlier: bool,
    /// Whether the store was seen to have objects of this group.
    pub(super) has_stored: bool,
    /// The index after which comes an entry that the store has just refused for its size.
    pub(super) too_large_after: Option<u64>,
    /// Set during a check: when it began, or last had an answer.
    pub(super) waiting_since: Option<Instant>,
    check_error: Option<String>,
    /// The last snapshot that was read back.
    pub(super) sound_snapshot: String,
    pub(super) uploaded: Point,
    restorable: Point,
    /// When the first entry after `uploaded` was made.
    behind_since_ms: Option<u64>,
    /// Set while the uploaded pieces have no snapshot before them.
    adrift_since_ms: Option<u64>,
    pub(super) error: Option<String>,
    /// Apart, since it lasts although the log is uploaded.
    pub(super) upkeep_error: Option<String>,
}

impl Progress {
    pub(super) fn status(&mut self, source: &dyn Source) -> Status {
        self.observe(source);
        let since_ms = self.adrift_since_ms.or(self.behind_since_ms);
        let waited = self.waiting_since.map(|it| it.elapsed()).filter(|it| *it > ANSWER_OVERDUE);
        let overdue = waited.map(|it| format!("the store has not answered for {} s", it.as_secs()));
        let errors = [&self.error, &self.check_error, &overdue, &self.upkeep_error];
        Status {
            timeline: self.timeline.clone(),
            lag_ms: since_ms.map_or(0, |since| source.now_ms().saturating_sub(since).max(1)),
            forks: self.forks.clone(),
            through: self.restorable,
            through_ms: source.time_of_day(self.restorable.time_ms),
            error: errors.into_iter().find_map(Clone::clone),
            strangers: self.strangers.clone(),
            rivals: self.rivals.clone(),
            lacks_earlier: self.lacks_earlier,
        }
    }

    /// True if it has failed, and the one before has not.
    pub(super) fn end_check(&mut self, error: Option<&Error>) -> bool {
        self.waiting_since = None;
        let before = std::mem::replace(&mut self.check_error, error.map(Error::to_string));
        before.is_none() && error.is_some()
    }

    pub(super) fn note_neighbours(&mut self, strangers: Vec<String>, rivals: Vec<String>) {
        let is_new = |name: &&String| !self.strangers.contains(name) && !self.rivals.contains(name);
        for (names, whose) in [(&strangers, "an unrelated"), (&rivals, "a related")] {
            for timeline in names.iter().filter(is_new) {
                warn!(
                    timeline,
                    "the continuous backup shares its place with that of {whose} group; a restore \
                     needs `--timeline {}`",
                    self.timeline
                );
            }
        }
        (self.strangers, self.rivals) = (strangers, rivals);
    }

    pub(super) fn note_lack(&mut self, lacks_earlier: bool) {
        if lacks_earlier && !self.lacks_earlier {
            warn!(
                "all earlier backups are gone from `backup.to`: if it is on a share, mount that; \
                 otherwise delete {EARLIER_MISSING} there"
            );
        }
        self.lacks_earlier = lacks_earlier;
    }

    pub(super) fn note_timeline(&mut self, own: &Timeline, forks: Vec<Fork>) {
        let is_known = |fork: &Fork| self.forks.iter().any(|it| it.timeline == fork.timeline);
        for Fork { timeline, .. } in forks.iter().filter(|it| !is_known(it)) {
            warn!(
                timeline,
                "the continuous backup has writes that this group lacks; see `quorate health`"
            );
        }
        self.forks = forks;
        self.timeline.clone_from(&own.name);
    }

    /// Starts the lag, if there is something new to upload.
    pub(super) fn observe(&mut self, source: &dyn Source) {
        if self.timeline.is_empty() && !source.has_data() {
            self.behind_since_ms = None;
        } else if source.applied() > self.uploaded.index {
            self.behind_since_ms.get_or_insert_with(|| source.now_ms());
        }
    }

    pub(super) fn resume(&mut self, at: Point, is_current: bool, next_ms: Option<u64>) {
        (self.uploaded, self.restorable, self.upkeep_error) = (at, at, None);
        self.behind_since_ms = next_ms.or(self.adrift_since_ms.take()).or(self.behind_since_ms);
        if is_current {
            self.advance(at, None);
        }
    }

    pub(super) fn lose_anchor(&mut self, reach: Option<Point>, now_ms: u64) {
        let since_ms = reach.map(|it| it.time_ms).or(self.adrift_since_ms).or(self.behind_since_ms);
        self.adrift_since_ms = Some(since_ms.unwrap_or(now_ms));
        (self.restorable, self.upkeep_error) = (reach.unwrap_or_default(), None);
    }

    pub(super) fn advance(&mut self, to: Point, behind_since_ms: Option<u64>) {
        (self.uploaded, self.behind_since_ms) = (to, behind_since_ms);
        if self.adrift_since_ms.is_none() {
            self.anchor();
        }
    }

    /// All that is uploaded can be restored.
    pub(super) fn anchor(&mut self) {
        (self.restorable, self.adrift_since_ms) = (self.uploaded, None);
        if self.error.take().is_some() {
            info!("the continuous backup works again");
        }
    }
}
