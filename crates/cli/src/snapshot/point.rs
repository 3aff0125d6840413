//! The state that a restore begins with, whatever kind of backup has it, and what the user must
//! know about it beforehand. Shared by `snapshot restore` and `standalone --restore`.

use std::path::Path;

use backup::{Location, Until};
use clap::Args;
use console::{Code, Failure, Moment, Output, Progress, render};
use serde::Serialize;
use server::restore::{Backup, Contents, Reach};

use super::record::Record;
use super::source;
use crate::backup::{Opened, locate, until};
use crate::generation::{Generation, contents_text, warn_about_milvus, warn_of_damage};

#[derive(Debug, Args)]
pub(crate) struct Point {
    /// Only check the backup, and say what is in it and where it ends.
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// Go back to a revision; in a continuous backup also to 10m or 2026-03-01T14:30:00Z.
    #[arg(long, value_name = "WHEN")]
    at: Option<Moment>,
    /// The timeline of a continuous backup, if more than one went on.
    #[arg(long, value_name = "NAME")]
    timeline: Option<String>,
    /// Restore a damaged backup as far as it can be read, although later writes are lost.
    #[arg(long)]
    accept_loss: bool,
    /// No Milvus process is running: end the sessions that a restore or take-over copies, so that
    /// Milvus does not wait for their leases.
    #[arg(long)]
    pub(crate) milvus_is_stopped: bool,
    #[command(flatten)]
    pub(crate) generation: Generation,
}

pub(crate) struct Chosen {
    pub(crate) backup: Backup,
    pub(crate) record: Record,
    /// The last generation that is known to have been used.
    pub(crate) used: u16,
    /// Whether it is the end of the default timeline, which a finished restore moves.
    pub(crate) is_newest: bool,
    timeline: Option<String>,
    warnings: Vec<String>,
}

/// What a restore is going to do.
#[derive(Serialize)]
pub(crate) struct Outlook {
    backup: Contents,
    pub(crate) generation: u16,
    /// Of a continuous backup, or of a data directory that is restored to its end.
    #[serde(flatten)]
    reach: Option<Reach>,
    #[serde(skip_serializing_if = "Option::is_none")]
    timeline: Option<String>,
    warnings: Vec<String>,
}

impl Point {
    pub(crate) async fn read(&self, given: &Path, output: &Output) -> Result<Chosen, Failure> {
        let _progress = Progress::spinner(output, "reading the backup");
        match locate(given)? {
            Some(location) => self.read_continuous(Opened::at(location).await?).await,
            None => self.read_file(given).await,
        }
    }

    async fn read_continuous(&self, opened: Opened) -> Result<Chosen, Failure> {
        let until = until(self.at);
        let timeline = opened.choose(self.timeline.as_deref(), until)?;
        let mut backup = opened.replay(timeline, until).await?;
        let later = match until {
            Until::End => None,
            // If Milvus went on under a later restore, that timeline has what it did last.
            Until::Time(_) | Until::Revision { .. } => {
                let newest = opened.choose(self.timeline.as_deref(), Until::End)?;
                opened.replay(newest, Until::End).await.ok()
            }
        };
        let record = match &opened.location {
            Location::Directory(dir) => {
                if until == Until::End && self.timeline.is_none() {
                    backup.compare_with_files(dir);
                }
                Record::Folder(dir.clone())
            }
            Location::Bucket(_) => Record::Bucket(opened.repository.clone()),
        };
        Ok(Chosen {
            warnings: backup.warnings(later.as_ref()),
            backup,
            record,
            used: opened.catalog.generation,
            is_newest: until == Until::End && self.timeline.is_none(),
            timeline: Some(timeline.name.clone()),
        })
    }

    async fn read_file(&self, given: &Path) -> Result<Chosen, Failure> {
        let at = match (self.at, &self.timeline) {
            (None, None) => None,
            (Some(Moment::Revision(revision)), None) => Some(revision),
            (Some(Moment::Time(_) | Moment::Ago(_)), _) | (_, Some(_)) => {
                let needs = "--timeline, and --at with a time, need a continuous backup";
                return Err(Failure::usage(format!("{needs}, and {} is none", given.display())));
            }
        };
        let backup = source::read(given, |path| Backup::read(path, at))?;
        let folder = Some(super::folder_of(given)).filter(|_| !source::is_stream(given));
        let (own, mut used, mut warnings) = (backup.contents(), 0, Vec::new());
        let mut later = at.filter(|_| given.is_dir()).and_then(|_| Backup::read(given, None).ok());
        // The file was asked for, so whatever is wrong with the backup beside it stops nothing.
        if let Some(location) = folder.as_deref().and_then(Location::find)
            && let Ok(opened) = Opened::at(location).await
        {
            used = opened.catalog.generation;
            if let Some(timeline) =
                opened.catalog.timelines.iter().find(|it| it.cluster_id == own.cluster_id)
                && let Ok(newest) = opened.replay(timeline, Until::End).await
                && newest.contents().revision > own.revision
            {
                let (location, end) = (&opened.location, render::time(newest.contents().now_ms));
                warnings.push(format!(
                    "the continuous backup has later writes, up to {end}: to keep them, restore \
                     {location} instead"
                ));
                later = Some(newest);
            }
        }
        warnings.extend(backup.warnings(later.as_ref()));
        let record = folder.map_or(Record::Pipe, Record::Folder);
        Ok(Chosen { backup, record, used, is_newest: false, timeline: None, warnings })
    }

    /// What the new group is made of.
    pub(crate) fn beginning(&self, chosen: &Chosen, output: &Output) -> Result<Backup, Failure> {
        let mut backup = chosen.backup.clone();
        if self.milvus_is_stopped {
            let count = backup.end_sessions().map_err(|why| Failure::new(Code::Conflict, why))?;
            output.note(&format!("sessions of the stopped Milvus that the restore ends: {count}"));
        }
        Ok(backup)
    }

    /// Raises `used` to what the record says.
    pub(crate) async fn read_record(&self, chosen: &mut Chosen) -> Result<(), Failure> {
        let noted = chosen.record.read().await;
        let noted = if self.generation.is_given() { noted.unwrap_or(0) } else { noted? };
        chosen.used = chosen.used.max(noted);
        Ok(())
    }

    /// Says what is lost and what Milvus will make of it; refuses a loss that was not accepted.
    pub(crate) fn announce(
        &self,
        chosen: &Chosen,
        given: &Path,
        output: &Output,
    ) -> Result<Outlook, Failure> {
        let outlook = chosen.outlook(self.generation.choose(&chosen.backup, chosen.used)?);
        outlook.reach.iter().for_each(|reach| warn_of_damage(reach, &outlook.backup, output));
        if outlook.reach.as_ref().is_some_and(Reach::is_lossy) && !self.accept_loss {
            output.show(&outlook, Outlook::text)?;
            let remedy = "if no other member or backup has more, repeat with --accept-loss";
            let fault = if outlook.timeline.is_some() { "incomplete" } else { "damaged" };
            return Err(Failure::new(
                Code::Integrity,
                format!("{} is {fault}: {remedy}", given.display()),
            ));
        }
        if let Some(timeline) = &outlook.timeline {
            let (revision, at) = (outlook.backup.revision, render::time(outlook.backup.now_ms));
            output.note(&format!(
                "the state ends at revision {revision} ({at}) of timeline {timeline}"
            ));
        }
        warn_about_milvus(&outlook.warnings, output);
        Ok(outlook)
    }
}

impl Chosen {
    pub(crate) fn outlook(&self, generation: u16) -> Outlook {
        let (backup, reach) = (self.backup.contents(), self.backup.reach.clone());
        Outlook {
            backup,
            generation,
            reach,
            timeline: self.timeline.clone(),
            warnings: self.warnings.clone(),
        }
    }
}

impl Outlook {
    /// Of a restore that was not carried out.
    pub(crate) fn text(&self) -> String {
        let verdict = match &self.reach {
            Some(reach) if reach.is_lossy() || !reach.damage.is_empty() => {
                let what = if self.timeline.is_some() { "backup" } else { "directory" };
                format!("the {what} is damaged, and can be read up to entry {}", reach.last_index)
            }
            Some(_) | None => String::from("the backup is sound"),
        };
        self.above(&format!("{verdict}; a group from it would have generation {}", self.generation))
    }

    pub(crate) fn above(&self, result: &str) -> String {
        format!("{}\n\n{result}", contents_text(&self.backup))
    }
}
