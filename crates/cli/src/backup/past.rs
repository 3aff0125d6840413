//! The flags with which `diff` and `undo` take the past from a continuous backup.

use clap::Args;
use console::{Code, Failure, Moment, Output, Progress};
use restore::Backup;
use restore::source::continuous::{Opened, Past};

/// Flags of a command that can take the past from the backup.
#[derive(Debug, Args)]
pub(crate) struct Stored {
    /// Read the past from this continuous backup, which reaches further back than a member.
    #[arg(long, value_name = "LOCATION")]
    backup: Option<String>,
    /// The timeline in that backup, if more than one went on.
    #[arg(long, value_name = "NAME", requires = "backup")]
    timeline: Option<String>,
}

impl Stored {
    pub(crate) fn is_given(&self) -> bool {
        self.backup.is_some()
    }

    /// Exactly the state of that moment; without one, the newest.
    pub(crate) async fn read(
        &self,
        at: Option<Moment>,
        output: &Output,
    ) -> Result<Backup, Failure> {
        let Past { backup, ends_early } = self.past(at, output).await?;
        let Some(why) = ends_early else { return Ok(backup) };
        let remedy = "leave out --backup to use the member's own past, or give an earlier time";
        Err(Failure::new(Code::Integrity, format!("{why}, and may lack later writes: {remedy}")))
    }

    /// For a command that only shows it, the end of the backup may stand in for a later time.
    pub(crate) async fn read_nearest(
        &self,
        at: Option<Moment>,
        output: &Output,
    ) -> Result<Backup, Failure> {
        let Past { backup, ends_early } = self.past(at, output).await?;
        if let Some(why) = ends_early {
            output.note(&format!("warning: {why}, so its end is shown"));
        }
        Ok(backup)
    }

    async fn past(&self, at: Option<Moment>, output: &Output) -> Result<Past, Failure> {
        let _progress = Progress::spinner(output, "reading the backup");
        let opened = Opened::named(self.backup.as_deref().unwrap_or("")).await?;
        Ok(opened.past(self.timeline.as_deref(), at).await?)
    }
}
