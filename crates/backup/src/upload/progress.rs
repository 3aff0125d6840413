//! How far an uploader has come. Only what could be restored counts: pieces whose snapshot is not
//! stored yet do not.

use tracing::info;

use super::Source;
use crate::object::Point;
use crate::timeline::Timeline;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Status {
    /// Empty: it has none yet.
    pub timeline: String,
    /// The age of the oldest write that the backup lacks; 0 only if it has all.
    pub lag_ms: u64,
    /// The last point that can be restored.
    pub through: Point,
    pub error: Option<String>,
    /// The timelines of other copies of its group.
    pub forks: Vec<String>,
}

#[derive(Debug, Default)]
pub(super) struct Progress {
    pub(super) timeline: String,
    forks: Vec<String>,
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
        Status {
            timeline: self.timeline.clone(),
            lag_ms: since_ms.map_or(0, |since| source.now_ms().saturating_sub(since).max(1)),
            forks: self.forks.clone(),
            through: self.restorable,
            error: self.error.clone().or_else(|| self.upkeep_error.clone()),
        }
    }

    pub(super) fn note_timeline(&mut self, own: &Timeline, all: &[Timeline]) {
        let forks = all.iter().filter(|it| it.cluster_id == own.cluster_id && it.name != own.name);
        self.forks = forks.map(|it| it.name.clone()).collect();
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
