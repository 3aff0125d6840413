//! Beside the upload of the log: prunes, merges and takes snapshots, after each check. Nothing is
//! deleted before what replaces it was read back.

use std::convert::Infallible;
use std::time::Duration;

use futures::TryStreamExt;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};
use tracing::warn;

use super::{Uploader, plan};
use crate::error::{Error, Fault};
use crate::object::Object;
use crate::piece::Piece;
use crate::timeline::Timeline;

/// How long a reading back counts. Otherwise a store that allows no deletes would have to send the
/// newest snapshot in every round.
const SOUND_FOR: Duration = Duration::from_secs(3_600);

impl Uploader {
    /// Ends when the upload of the log has to begin again.
    pub(super) async fn keep_up(
        &self,
        mut listings: watch::Receiver<Timeline>,
    ) -> Result<Infallible, Error> {
        loop {
            // One from before the end of the last round lacks what that has done.
            listings.mark_unchanged();
            listings.changed().await.map_err(|error| Error::Member(error.to_string()))?;
            let mut timeline = listings.borrow().clone();
            // A store that allows no deletes still gets its snapshots.
            let tidied = self.tidy(&mut timeline).await;
            let error = match self.renew(&timeline).await.and(tidied) {
                // Another member was quicker, or the next check finds the hole.
                Ok(()) | Err(Error::Missing(_)) => None,
                Err(damage @ Error::Damaged(_)) => return Err(damage),
                Err(error) => Some(format!("cannot merge, prune or take a snapshot: {error}")),
            };
            let before = std::mem::replace(&mut self.progress.lock().upkeep_error, error.clone());
            if let (None, Some(error)) = (before, error) {
                warn!(error, "the continuous backup keeps growing");
            }
        }
    }

    async fn read_back(&self, timeline: &Timeline, object: &Object) -> Result<(), Error> {
        self.sound.lock().retain(|_, read| read.elapsed() < SOUND_FOR);
        if !self.sound.lock().contains_key(&object.name) {
            self.repository.read_back(timeline, object).await?;
            self.sound.lock().insert(object.name.clone(), Instant::now());
        }
        Ok(())
    }

    async fn tidy(&self, timeline: &mut Timeline) -> Result<(), Error> {
        self.repository.sweep(timeline).await?;
        let known = self.progress.lock().sound_snapshot.clone();
        if let Some(newest) = timeline.snapshots.last().filter(|it| it.name != known) {
            self.read_back(timeline, newest).await?;
            self.progress.lock().sound_snapshot.clone_from(&newest.name);
        }
        if self.prune(timeline).await? {
            *timeline = self.repository.relist(timeline).await?;
        }
        // First, so that a store which allows no deletes does not fill with merged copies.
        if self.delete_covered(timeline).await? {
            *timeline = self.repository.relist(timeline).await?;
        }
        let mut merged = Vec::new();
        for run in plan::merges(timeline, self.repository.piece_bytes_max()) {
            merged.extend(self.merge(timeline, &run).await?);
        }
        timeline.pieces.extend(merged);
        timeline.pieces.sort_by_key(Object::after);
        self.delete_covered(timeline).await.map(drop)
    }

    /// True if it has deleted something.
    pub(super) async fn prune(&self, timeline: &Timeline) -> Result<bool, Error> {
        let expired = plan::expired(timeline, self.policy);
        // An object that somebody has renamed stays, and would be due for ever.
        let is_due = expired.iter().any(|it| !timeline.unusable.contains(it));
        let Some(newest) = timeline.snapshots.last().filter(|_| is_due) else { return Ok(false) };
        self.read_back(timeline, newest).await?;
        self.repository.delete(timeline, &expired).await.map(|()| true)
    }

    async fn delete_covered(&self, timeline: &Timeline) -> Result<bool, Error> {
        let covers = plan::covers(timeline);
        for (cover, covered) in &covers {
            self.read_back(timeline, cover).await?;
            self.repository.delete(timeline, covered).await?;
        }
        Ok(!covers.is_empty())
    }

    async fn merge(&self, timeline: &Timeline, run: &[&Object]) -> Result<Option<Object>, Error> {
        let mut pieces = self.repository.read_pieces(timeline, run);
        let Some((first, Piece { after, mut entries })) = pieces.try_next().await? else {
            return Ok(None);
        };
        let mut last = first;
        while let Some((object, piece)) = pieces.try_next().await? {
            let foreign = || self.repository.reject(timeline, object, "is of another history");
            entries.extend_from_slice(piece.continuing(last.end).ok_or_else(foreign)?);
            last = object;
        }
        match self.repository.write_piece(timeline, Piece { after, entries }, last.day_ms).await {
            // The next round plans with the limit that this has shown.
            Err(Fault::TooLarge(_)) => Ok(None),
            other => Ok(Some(other?)),
        }
    }

    async fn renew(&self, timeline: &Timeline) -> Result<(), Error> {
        let is_rested = *self.next_snapshot.lock() <= Instant::now();
        let newest = timeline.snapshots.last();
        let is_regrouped = newest.is_some_and(|it| it.end.index < self.source.regrouped_at());
        if !is_rested || !(is_regrouped || plan::is_snapshot_due(timeline, self.policy)) {
            return Ok(());
        }
        let (at, frozen) = self.freeze().await?;
        // The next leader goes on from the newest snapshot, and would leave a gap before it.
        while self.progress.lock().uploaded.index < at.index {
            sleep(self.policy.interval).await;
        }
        self.upload_snapshot(timeline, at, frozen).await
    }
}
