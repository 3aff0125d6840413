//! `snapshot take`, and the former spellings of the commands under `backup`.

use std::path::PathBuf;

use clap::Subcommand;
use client::proto::TakeSnapshotRequest;
use console::{Failure, Global, Output, Progress, connect, pairs, render};
use serde::Serialize;

use crate::backup::{restore, save};
use crate::offline;

const NO_MEMBERS: &str = "the following required arguments were not provided: <N=PEER,CLIENT>...";

/// Commands about snapshots.
#[derive(Debug, Subcommand)]
pub(crate) enum Snapshot {
    /// Write a snapshot now, on the first of `--coordinators`.
    Take,
    /// The former spelling of `backup save`.
    #[command(hide = true)]
    Save(save::Save),
    /// The former spelling of `backup restore`.
    #[command(hide = true)]
    Restore(Box<restore::Restore>),
    /// The former spelling of `backup inspect`.
    #[command(hide = true)]
    Inspect {
        /// Path of the snapshot file; `-` reads standard input.
        file: PathBuf,
    },
    /// The former spelling of `backup verify` for a file.
    #[command(hide = true)]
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
        Snapshot::Restore(restore) if restore.has_target() => restore.run(global, output).await,
        Snapshot::Restore(_) => Err(Failure::usage(NO_MEMBERS)),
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
