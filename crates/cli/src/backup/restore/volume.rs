//! Restores any source into the volume of `standalone`, and says what is done.

use std::path::Path;

use console::{Failure, Output, Progress};
use restore::Outlook;
use restore::destination::volume::{Founded, Setup, Target};
use serde::Serialize;

use super::{READING, SEARCHING, note_generation, outlook, shown_as};

#[derive(Serialize)]
struct Restored {
    #[serde(flatten)]
    outlook: Outlook,
    #[serde(flatten)]
    founded: Founded,
}

/// `replaces`: data that is on the volume is moved aside.
pub(super) async fn restore(
    setup: &Setup,
    backup_dir: &Path,
    replaces: bool,
    output: &Output,
) -> Result<(), Failure> {
    let target = Target::open(setup, backup_dir, replaces).await?;
    let read = shown_as(READING, output, setup.request.read()).await?;
    let planned = shown_as(SEARCHING, output, target.plan(read)).await?;
    outlook::announce(&planned.outlook, setup.request.is_dry_run, output)?;
    let (backup, outlook, record) = planned.into_beginning()?;
    if setup.request.is_dry_run {
        return Ok(());
    }
    note_generation(&record, outlook.plan.generation, output).await;
    let progress = Progress::spinner(output, "restoring");
    let founded = target.found(backup, outlook.plan.generation)?;
    drop(progress);
    output.show(&Restored { outlook, founded }, |Restored { founded, .. }| {
        let kept = founded.old_files.iter().map(|it| format!("; the volume's old data is in {it}"));
        let (cluster_id, kept) = (&founded.cluster_id, String::from_iter(kept));
        format!(
            "restored as group {cluster_id}{kept}\nStart `quorate standalone` as usual, and \
             then Milvus."
        )
    })
}
