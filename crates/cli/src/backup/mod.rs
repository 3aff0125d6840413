//! `backup ...`: save, list, verify, inspect and restore. Only saving needs a group.

mod list;
pub(crate) mod past;
pub(crate) mod restore;
pub(crate) mod save;

use std::path::{Path, PathBuf};

use clap::Subcommand;
use console::{Failure, Global, Output};

pub(crate) use self::list::Status;
pub(crate) use self::past::Stored;
use crate::offline;

/// Commands about backups.
#[derive(Debug, Subcommand)]
pub(crate) enum Backup {
    /// Save a backup file that holds every write acknowledged so far.
    Save(save::Save),
    /// Show what a backup would give, and form a new group from it.
    Restore(Box<restore::Restore>),
    /// Show the timelines of a continuous backup, and which times can be restored.
    List {
        /// A directory, or s3://BUCKET/PREFIX?endpoint=URL.
        location: String,
    },
    /// Check every byte of a backup, and the state that it gives.
    Verify {
        /// A continuous backup, a backup file, or `-` for standard input.
        location: String,
        /// Only the timeline whose name begins so; default: all.
        #[arg(long, value_name = "NAME")]
        timeline: Option<String>,
    },
    /// Print every record of a backup file in words.
    Inspect {
        /// Path of the file; `-` reads standard input.
        file: PathBuf,
    },
}

/// Runs one of them.
pub(crate) async fn run(command: Backup, global: &Global, output: &Output) -> Result<(), Failure> {
    match command {
        Backup::Save(save) => save::run(save, global, output).await,
        Backup::Restore(restore) => restore.run(global, output).await,
        Backup::List { location } => list::list(&location, output).await,
        Backup::Verify { location, timeline: None } if is_file(Path::new(&location)) => {
            offline::snapshot_verify(Path::new(&location), output)
        }
        Backup::Verify { location, timeline } => {
            list::verify(&location, timeline.as_deref(), output).await
        }
        Backup::Inspect { file } => offline::snapshot_inspect(&file, output),
    }
}

fn is_file(path: &Path) -> bool {
    path.is_file() || ::restore::source::file::is_stream(path)
}
