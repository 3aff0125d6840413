//! `snapshot take`, and etcd's words for saving and restoring a backup.

use clap::Subcommand;
use client::proto::TakeSnapshotRequest;
use console::{Failure, Global, Output, Progress, connect, pairs, render};
use serde::Serialize;

use crate::backup::{restore, save};

/// Commands about snapshots.
#[derive(Debug, Subcommand)]
pub(crate) enum Snapshot {
    /// Write a snapshot now, on the first of `--coordinators`.
    Take,
    /// The same as `backup save`.
    Save(save::Save),
    /// The same as `backup restore`.
    Restore(Box<restore::Restore>),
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
        Snapshot::Restore(restore) => restore.run(global, output).await,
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
        digest: hex::encode(&answer.digest),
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
