//! Tells a trial restore from a real one. An idle group uploads nothing, and so looks like a lost
//! one. But every restore notes its generation, and a group that sees this happen says so.

use std::time::Duration;

use tokio::time::sleep;
use tracing::{debug, warn};

use super::Uploader;
use crate::catalog::Catalog;
use crate::error::Error;
use crate::repository::GENERATION_NOTE;
use crate::timeline::{Outlived, Timeline};

impl Uploader {
    /// Never returns. What was restored before it began is left alone: this group may be the old
    /// volume of one that was really replaced.
    pub async fn watch_restores(&self, every: Duration) {
        let (began_ms, mut known) = (self.source.time_of_day(self.source.now_ms()), None);
        loop {
            let look = async {
                let noted = self.noted_generation().await?;
                if known.is_some_and(|known| noted > known) {
                    self.outlive(noted, began_ms).await?;
                }
                Ok::<u16, Error>(noted)
            };
            match look.await {
                Ok(noted) => known = Some(noted),
                Err(error) => debug!(%error, "cannot look for restores of the continuous backup"),
            }
            sleep(every).await;
        }
    }

    /// For a group that begins its timeline: its restore may have had its record elsewhere.
    pub(super) async fn note_generation(&self, generation: u16) -> Result<(), Error> {
        if generation > 0 && self.noted_generation().await? < generation {
            self.repository.write_note(GENERATION_NOTE, format!("{generation}\n")).await?;
        }
        Ok(())
    }

    async fn noted_generation(&self) -> Result<u16, Error> {
        let note = self.repository.read_note(GENERATION_NOTE).await?.unwrap_or_default();
        Ok(String::from_utf8_lossy(&note).trim().parse().unwrap_or(0))
    }

    async fn outlive(&self, generation: u16, began_ms: u64) -> Result<(), Error> {
        let Some(own) = Timeline::named(&self.progress.lock().timeline) else { return Ok(()) };
        // The note also rises when a share is mounted late, on which the real successor has long
        // been.
        let is_older = |it: &Timeline| it.generation == generation && it.restored_ms() < began_ms;
        let catalog = Catalog::read(&self.repository).await?;
        // Without a quorum it is lost, and this may be its recovery.
        if generation <= own.generation
            || catalog.timelines.iter().any(is_older)
            || self.source.catch_up().await.is_err()
        {
            return Ok(());
        }
        let name =
            Outlived { generation, at_ms: self.source.time_of_day(self.source.now_ms()) }.name();
        let text =
            "This group ran while that generation was restored, which is therefore a copy.\n";
        self.repository.write_note(&own.key(&name), text.into()).await?;
        warn!(generation, "a restore has begun while this group runs; its group counts as a copy");
        Ok(())
    }
}
