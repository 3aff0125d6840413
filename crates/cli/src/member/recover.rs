//! `member recover`: shows what a survivor has and what may be missing; with `--yes` it makes that
//! member a new group.

use std::path::PathBuf;

use clap::Args;
use console::{Code, Failure, Global, Output, Progress, pairs, render};
use serde::Serialize;
use server::restore::{Contents, Loss, Recovery};

use super::numbers;
use crate::generation::{Generation, contents_text, warn_about_milvus, warn_of_damage};
use crate::offline::refused;

#[derive(Debug, Args)]
pub(crate) struct Recover {
    /// Data directory of the survivor. Stop this one; other survivors should run, to be compared.
    #[arg(long, value_name = "DIR", value_parser = console::parse::directory())]
    data_dir: PathBuf,
    /// Number of the survivor; only needed if its FORMAT file is lost.
    #[arg(long, value_name = "N")]
    member: Option<u64>,
    /// Do it. Without this flag the command only shows what may be lost, and ends with 4.
    #[arg(long)]
    yes: bool,
    #[command(flatten)]
    generation: Generation,
}

#[derive(Serialize)]
struct Recovered {
    state: Contents,
    #[serde(flatten)]
    loss: Loss,
    may_be_missing: String,
    generation: u16,
    /// Of the new group; none: nothing was changed.
    cluster_id: Option<String>,
    old_files: Option<String>,
}

pub(super) async fn run(
    arguments: Recover,
    global: &Global,
    output: &Output,
) -> Result<(), Failure> {
    let progress = Progress::spinner(output, "reading the log and asking the other members");
    let tls = global.files.credentials()?.connector().cloned();
    let recovery = Recovery::prepare(&arguments.data_dir, arguments.member, tls).await;
    let recovery = recovery.map_err(refused)?;
    drop(progress);
    let (state, loss) = (recovery.backup.contents(), recovery.loss.clone());
    if let Some(kept) = recovery.done_before() {
        let (generation, cluster_id) = (state.generation, Some(state.cluster_id.clone()));
        let (may_be_missing, old_files) = (String::new(), Some(kept.display().to_string()));
        let done = format!("member {} is recovered already: start it", loss.member);
        let shown = Recovered { state, loss, may_be_missing, generation, cluster_id, old_files };
        return output.show(&shown, |_| done);
    }
    let generation = arguments.generation.choose(&recovery.backup, 0)?;
    let may_be_missing = format!(
        "every write that the lost members acknowledged without member {} after its entry {}, \
         that is after {}",
        loss.member,
        loss.reach.last_index,
        render::time(state.now_ms)
    );
    let mut shown =
        Recovered { state, loss, may_be_missing, generation, cluster_id: None, old_files: None };
    if !output.json() || !arguments.yes {
        output.show(&shown, outlook)?;
    }
    warn_of_damage(&shown.loss.reach, &shown.state, output);
    if !shown.loss.voter {
        output.note("warning: this member had no vote or was removed, so it may be far behind");
    }
    warn_about_milvus(&recovery.backup.warnings(None), output);
    if !arguments.yes {
        let reason = "nothing was changed: if the lost members cannot come back, repeat with --yes";
        return Err(Failure::new(Code::Conflict, reason));
    }
    let (cluster_id, kept) = recovery.finish(generation).map_err(|error| {
        Failure::failed(format!("{} cannot be written: {error}", arguments.data_dir.display()))
    })?;
    let (member, kept) = (shown.loss.member, kept.display().to_string());
    let done = format!(
        "\nmember {member} is now the only member of group {cluster_id}, generation {generation}; \
         its old files are in {kept}\nStart it. Then start the others on empty directories, and \
         add each with `quorate member add`."
    );
    (shown.cluster_id, shown.old_files) = (Some(cluster_id), Some(kept));
    output.show(&shown, |_| done)
}

fn outlook(Recovered { state, loss, may_be_missing, .. }: &Recovered) -> String {
    let entries = |count: u64, which: &str| match count {
        0 => String::new(),
        count => format!("{count} of its entries {which}"),
    };
    let loss = pairs([
        ("lost members", numbers(&loss.members_lost)),
        ("also left out", numbers(&loss.members_running)),
        ("may be missing", may_be_missing.clone()),
        ("missing", entries(loss.reach.entries_lost, "that it once had")),
        ("kept", entries(loss.entries_unconfirmed, "that may never have been acknowledged")),
    ]);
    format!("{}\n\n{loss}", contents_text(state))
}
