//! Finds out regularly whether a restore would work: whether the newest chain is whole and can be
//! read, and whether a restore would choose it. It runs beside the upkeep, which may take long.

use std::convert::Infallible;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};
use tracing::warn;

use super::joining::Owner;
use super::{Fork, Policy, Uploader};
use crate::catalog::Catalog;
use crate::error::Error;
use crate::piece::mark;
use crate::timeline::Timeline;

/// With the patience for an answer, it stays below the minute that the manual promises.
const PERIOD_MAX: Duration = Duration::from_secs(48);
const RETRIES_PER_PERIOD: u32 = 4;

pub(super) fn period(policy: Policy) -> Duration {
    (policy.interval * 64).min(PERIOD_MAX)
}

impl Uploader {
    /// Hands each listing to the upkeep. Ends when the upload of the log has to begin again.
    pub(super) async fn keep_checking(
        &self,
        own: &Timeline,
        listed: watch::Sender<Timeline>,
    ) -> Result<Infallible, Error> {
        loop {
            let due = *self.next_check.lock();
            drop(timeout_at(due, self.source.regrouped()).await);
            let (begun, period) = (Instant::now(), period(self.policy));
            self.note_answer();
            let checked = self.check(own, &listed).await;
            // A long listing begins earlier, so that it ends in time.
            let lead = Duration::from_secs(begun.elapsed().as_secs()).min(period / 2);
            let pause = if checked.is_ok() { period - lead } else { period / RETRIES_PER_PERIOD };
            *self.next_check.lock() = begun + pause;
            // Only a check ends this warning: an upload may succeed and still mend nothing.
            let is_new = self.progress.lock().end_check(checked.as_ref().err());
            match checked {
                Err(Error::Store(error)) if is_new => {
                    warn!(error, "the continuous backup cannot be read");
                }
                Ok(()) | Err(Error::Store(_)) => {}
                Err(error) => return Err(error),
            }
        }
    }

    async fn check(&self, own: &Timeline, listed: &watch::Sender<Timeline>) -> Result<(), Error> {
        let uploaded = self.progress.lock().uploaded.index;
        let all = self.repository.list(|| self.note_answer()).await?;
        let timeline = all.iter().find(|it| it.name == own.name).cloned().unwrap_or_default();
        let is_whole =
            timeline.has_origin && timeline.reach().is_some_and(|it| it.index >= uploaded);
        if self.owner(&timeline).await? == Owner::Another {
            return Err(Error::Damaged("another copy of this group writes to its timeline".into()));
        }
        let Some(newest) = timeline.snapshots.last().filter(|_| is_whole) else {
            return Err(Error::Damaged("objects that were uploaded are missing or damaged".into()));
        };
        listed.send_replace(timeline.clone());
        // A lifecycle rule takes the oldest object first, and a policy all of them.
        match self.repository.probe(&timeline, newest).await {
            // Another member has replaced it, or the next listing shows the hole.
            Ok(()) | Err(Error::Missing(_)) => self.note_answer(),
            Err(error) => return Err(error),
        }
        let has_note = self.progress.lock().lacks_earlier;
        self.look_around(own, all, has_note).await
    }

    /// Notes the other timelines, and whether earlier ones are gone if it `looks_for_note`. All is
    /// told at once: a timeline without forks means that the backup agrees with the group.
    pub(super) async fn look_around(
        &self,
        own: &Timeline,
        all: Vec<Timeline>,
        looks_for_note: bool,
    ) -> Result<(), Error> {
        let (mut forks, mut strangers, mut rivals) = (Vec::new(), Vec::new(), Vec::new());
        for copy in all.iter().filter(|it| it.cluster_id == own.cluster_id && it.name != own.name) {
            let since_ms = self.first_lacked_ms(copy).await?;
            forks.extend(since_ms.map(|since_ms| Fork { timeline: copy.name.clone(), since_ms }));
        }
        if all.iter().any(|it| it.cluster_id != own.cluster_id) {
            let catalog = Catalog::with_origins(&self.repository, all).await;
            let ancestors = self.source.group().lineage.map(|it| it.predecessors);
            let family = [ancestors.unwrap_or_default(), vec![own.cluster_id.clone()]].concat();
            // Until its first snapshot is stored, a restore rightly takes its ancestor.
            let is_stored = catalog.timelines.iter().any(|it| it.name == own.name);
            for other in catalog.heads().filter(|it| it.cluster_id != own.cluster_id) {
                if other.is_unrelated_to(&family) {
                    strangers.push(other.name.clone());
                } else if !other.is_copy && other.predecessors().contains(&own.cluster_id) {
                    forks
                        .push(Fork { timeline: other.name.clone(), since_ms: other.restored_ms() });
                } else if is_stored {
                    rivals.push(other.name.clone());
                }
            }
        }
        let note = if looks_for_note { self.repository.lacks_earlier().await } else { None };
        let mut progress = self.progress.lock();
        note.into_iter().for_each(|lacks_earlier| progress.note_lack(lacks_earlier));
        progress.note_timeline(own, forks);
        progress.note_neighbours(strangers, rivals);
        Ok(())
    }

    /// The time of the first point of another timeline of this group that is not in its log. If
    /// the log no longer tells, that is its last one. None: it has no point yet.
    async fn first_lacked_ms(&self, other: &Timeline) -> Result<Option<u64>, Error> {
        let mut points = Vec::from_iter(other.objects().map(|it| it.end));
        points.sort_by_key(|it| it.index);
        let mut rest = points.as_slice();
        while let Some(middle) = rest.len().checked_sub(2).map(|last| last / 2) {
            let (point, (until, after)) = (rest[middle], rest.split_at(middle + 1));
            let is_lacked = point.index > self.source.applied()
                || self.entry(point.index).await?.is_some_and(|it| point.contradicts(mark(&it)));
            rest = if is_lacked { until } else { after };
        }
        Ok(rest.first().map(|it| other.time_of_day(*it)))
    }

    fn note_answer(&self) {
        self.progress.lock().waiting_since = Some(Instant::now());
    }
}
