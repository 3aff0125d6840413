//! `snapshot ...`: take, save and restore one online; look into one offline, which only reads.

pub(crate) mod point;
pub(crate) mod record;
mod restore;
pub(crate) mod save;
pub(crate) mod source;

use std::path::{Path, PathBuf};

use clap::Subcommand;
use client::proto::TakeSnapshotRequest;
use console::{Failure, Global, Output, Progress, connect, pairs, render};
use serde::Serialize;

use crate::offline;

/// Commands about snapshots.
#[derive(Debug, Subcommand)]
pub(crate) enum Snapshot {
    /// Write a snapshot now, on the first of `--coordinators`.
    Take,
    /// Save a backup that holds every write acknowledged so far.
    Save(save::Save),
    /// Form a new group from a backup, out of running coordinators without data.
    Restore(restore::Restore),
    /// Print every record of a snapshot file in words.
    Inspect {
        /// Path of the snapshot file; `-` reads standard input.
        file: PathBuf,
    },
    /// Check a snapshot file: every byte, and the invariants of the state in it.
    Verify {
        /// Path of the snapshot file; `-` reads standard input.
        file: PathBuf,
    },
}

#[derive(Serialize)]
struct Taken {
    index: u64,
    term: u64,
    file: String,
    bytes: u64,
    digest: String,
}

/// Runs one of them.
pub(crate) async fn run(
    command: Snapshot,
    global: &Global,
    output: &Output,
) -> Result<(), Failure> {
    match command {
        Snapshot::Take => take(global, output).await,
        Snapshot::Save(save) => save::run(save, global, output).await,
        Snapshot::Restore(restore) => restore::run(restore, global, output).await,
        Snapshot::Inspect { file } => offline::snapshot_inspect(&file, output),
        Snapshot::Verify { file } => offline::snapshot_verify(&file, output),
    }
}

async fn take(global: &Global, output: &Output) -> Result<(), Failure> {
    let progress = Progress::spinner(output, "building a snapshot");
    let operator = connect(global)?;
    let answer = match global.coordinators.first() {
        Some(address) => operator.pinned(address)?.take_snapshot(TakeSnapshotRequest {}).await?,
        None => operator.take_snapshot(TakeSnapshotRequest {}).await?,
    };
    drop(progress);
    let taken = Taken {
        index: answer.index,
        term: answer.term,
        file: answer.file,
        bytes: answer.bytes,
        digest: render::hex(&answer.digest),
    };
    output.show(&taken, |taken| {
        pairs([
            ("index", taken.index.to_string()),
            ("term", taken.term.to_string()),
            ("file", taken.file.clone()),
            ("size", render::bytes(taken.bytes)),
            ("digest", taken.digest.clone()),
        ])
    })
}

fn folder_of(file: &Path) -> PathBuf {
    let parent = file.parent().filter(|parent| !parent.as_os_str().is_empty());
    parent.unwrap_or(Path::new(".")).to_owned()
}
