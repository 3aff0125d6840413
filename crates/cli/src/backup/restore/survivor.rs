//! `member recover`: shows what a stopped survivor has and what may be missing, and makes it a new
//! group.

use std::path::Path;

use backup::Location;
use client::proto::MemberAddress;
use console::{Code, Failure, Global, Output, Progress, connect_to, pairs, render};
use remedy::{Problem, command};
use restore::contents::Contents;
use restore::destination::survivor::{Loss, Recovery};
use restore::destination::words;
use restore::plan::Plan;
use restore::{Outlook, Request};
use serde::Serialize;

use super::{SEARCHING, note_generation, outlook, shown_as};
use crate::member::founders::Answers;

/// What a recovery needs beside its request, whose source is the survivor's directory.
#[derive(Debug)]
pub(crate) struct Options {
    /// The survivor's number, if its directory no longer says it.
    pub(crate) member: Option<u64>,
    /// Its `backup.to`; none: the one that it has noted.
    pub(crate) backup_to: Option<Location>,
    /// False: it is only shown.
    pub(crate) is_confirmed: bool,
}

#[derive(Serialize)]
struct Recovered {
    state: Contents,
    #[serde(flatten)]
    loss: Loss,
    may_be_missing: String,
    #[serde(flatten)]
    plan: Plan,
    /// Of the new group; none: nothing was changed.
    cluster_id: Option<String>,
    old_files: Option<String>,
}

/// Fails when the quorum is not lost, another member or a backup has more, or without consent.
pub(crate) async fn recover(
    request: &Request,
    options: Options,
    global: &Global,
    output: &Output,
) -> Result<(), Failure> {
    let progress = Progress::spinner(output, "reading the log and asking the other members");
    let (dir, tls) = (&request.source, global.files.credentials()?.connector().cloned());
    let mut recovery = Recovery::prepare(dir, options.member, tls).await.map_err(Problem::from)?;
    if let Some((outlook, kept)) = recovery.done_before(request)? {
        drop(progress);
        return done_before(Recovered::new(&recovery.loss, &outlook), kept, output);
    }
    let others = recovery.others();
    let reported = ask(&others, global).await.reported;
    drop(progress);
    let planning = recovery.plan(request, options.backup_to, reported);
    let planned = shown_as(SEARCHING, output, planning).await?;
    let mut shown = Recovered::new(&recovery.loss, &planned.outlook);
    let consent = shown.plan.check();
    let is_last = !options.is_confirmed || request.is_dry_run || consent.is_err();
    if !output.json() || is_last {
        let code =
            if is_last { format!("\n\n{}", shown.plan.confirmation()) } else { String::new() };
        output.show(&shown, |shown| shown.table(&planned.outlook) + &code)?;
    }
    outlook::warn(&planned.outlook, output);
    if !shown.loss.voter {
        output.note("warning: this member had no vote or was removed, so it may be far behind");
    }
    if shown.loss.old_volume {
        output.note(
            "warning: this is an old volume, which its group has replaced. It lacks every write \
             since then, so use it only if all newer volumes and backups are lost",
        );
    }
    if !options.is_confirmed && !request.is_dry_run {
        let reason = "nothing was changed: if the lost members cannot come back, repeat with --yes";
        return Err(Failure::new(Code::Conflict, reason));
    }
    if is_last {
        return Ok(consent?);
    }
    let (member, generation) = (shown.loss.member, shown.plan.generation);
    let (backup, _, record) = planned.into_beginning()?;
    recovery.backup = backup;
    note_generation(&record, generation, output).await;
    let add = |it| format!("\n  {}", command!("quorate member add {}", [words(it)]).line());
    let others = String::from_iter(others.iter().map(add));
    let (cluster_id, kept) = recovery.finish(generation).map_err(|error| {
        Failure::failed(format!("{} cannot be written: {error}", dir.display()))
    })?;
    let kept = kept.display().to_string();
    let done = format!(
        "\nmember {member} is now the only member of group {cluster_id}, generation {generation}; \
         its old files are in {kept}\nStart it. Then start the others on empty directories, and \
         add each:{others}"
    );
    (shown.cluster_id, shown.old_files) = (Some(cluster_id), Some(kept));
    output.show(&shown, |_| done)
}

/// Those that are back on empty disks know where the group has its continuous backup.
async fn ask(others: &[MemberAddress], global: &Global) -> Answers {
    let addresses = Vec::from_iter(others.iter().map(|it| it.client_address.clone()));
    let Ok(operator) = connect_to(&addresses, global) else { return Answers::default() };
    Answers::of(&operator, others, &Global { coordinators: Vec::new(), ..global.clone() }).await
}

/// The command is repeated before the member has run.
fn done_before(mut shown: Recovered, kept: &Path, output: &Output) -> Result<(), Failure> {
    shown.may_be_missing.clear();
    shown.cluster_id = Some(shown.state.cluster_id.clone());
    shown.old_files = Some(kept.display().to_string());
    output.show(&shown, |it| format!("member {} is recovered already: start it", it.loss.member))
}

impl Recovered {
    fn new(loss: &Loss, Outlook { backup, plan, .. }: &Outlook) -> Self {
        let may_be_missing = format!(
            "every write that the lost members acknowledged without member {} after its entry {}, \
             that is after {}",
            loss.member,
            loss.reach.last_index,
            render::time(backup.now_ms)
        );
        let (state, loss, plan) = (backup.clone(), loss.clone(), plan.clone());
        Self { state, loss, may_be_missing, plan, cluster_id: None, old_files: None }
    }

    fn table(&self, outlook: &Outlook) -> String {
        let entries = |count: u64, which: &str| match count {
            0 => String::new(),
            count => format!("{count} of its entries {which}"),
        };
        let numbers = |all: &[u64]| Vec::from_iter(all.iter().map(u64::to_string)).join(", ");
        let loss = pairs([
            ("lost members", numbers(&self.loss.members_lost)),
            ("also left out", numbers(&self.loss.members_running)),
            ("may be missing", self.may_be_missing.clone()),
            ("missing", entries(self.loss.reach.entries_lost, "that it once had")),
            (
                "kept",
                entries(self.loss.entries_unconfirmed, "that may never have been acknowledged"),
            ),
            ("newer backup", outlook::newer(outlook)),
            ("users", self.plan.users.text()),
        ]);
        format!("{}\n\n{loss}", outlook::contents(outlook))
    }
}
