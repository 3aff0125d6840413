//! After the loss of a quorum: shows what a stopped survivor has and what may be missing, and makes
//! that member a new group. Its own directory is the only source that it can have.

use std::io;
use std::path::{Path, PathBuf};

use backup::Location;
use console::{Code, Failure, Global, Output, Progress, connect_to, pairs, render};
use raft::Survivor;
use remedy::command;
use serde::Serialize;

use super::founders::{self, Answers};
use crate::contents::{Contents, Reach};
use crate::generation::Record;
use crate::listing::{Listing, noted_location};
use crate::outlook::Outlook;
use crate::plan::{Kind, Plan, Wanted};
use crate::request::Places;
use crate::source::backup::{UNKNOWN_GROUP, until};
use crate::source::file::Error;
use crate::source::{Read, folder_of};
use crate::{Backup, Request};

/// What a recovery needs beside its request, whose source is the survivor's directory.
#[derive(Debug)]
pub struct Options {
    /// The survivor's number, if its directory no longer says it.
    pub member: Option<u64>,
    /// Its `backup.to`; none: the one that it has noted.
    pub backup_to: Option<Location>,
    /// False: it is only shown.
    pub is_confirmed: bool,
}

/// What a group that goes on from one survivor may lack.
#[derive(Debug, Clone, Serialize)]
struct Loss {
    /// The survivor.
    member: u64,
    /// False: it was a learner or had been removed, and the group never waited for it.
    voter: bool,
    /// Its group has replaced it by a newer directory, and has gone on writing without it.
    old_volume: bool,
    /// The others may have acknowledged later entries without it.
    #[serde(flatten)]
    reach: Reach,
    /// Entries that are kept although it never heard that they were committed.
    entries_unconfirmed: u64,
    /// Members that do not answer or have no data.
    members_lost: Vec<u64>,
    /// Members that run with no more than it has, and are left out as well.
    members_running: Vec<u64>,
}

/// A stopped member whose group has lost its quorum. Its directory is locked meanwhile.
pub struct Recovery {
    /// All that it has.
    pub backup: Backup,
    loss: Loss,
    survivor: Survivor,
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

fn line_to_add(member: &raft::Member) -> String {
    let add = command!("quorate member add {}", [founders::words(&founders::address(member))]);
    format!("\n  {}", add.line())
}

/// # Errors
/// When the quorum is not lost, another member or a backup has more, or it was not confirmed.
pub async fn recover(
    request: &Request,
    options: &Options,
    global: &Global,
    output: &Output,
) -> Result<(), Failure> {
    let progress = Progress::spinner(output, "reading the log and asking the other members");
    let (dir, tls) = (&request.source, global.files.credentials()?.connector().cloned());
    let mut recovery = Recovery::prepare(dir, options.member, tls).await?;
    let mut read = Read::new(recovery.backup.clone(), Kind::Directory, dir);
    read.wanted = Wanted::Survivor;
    if let Some(kept) = &recovery.survivor.recovered {
        drop(progress);
        return recovery.done_before(request, &read, kept, output);
    }
    let backup_to = options.backup_to.clone().or_else(|| noted_location(dir));
    let place = backup_to.clone().unwrap_or_else(|| Location::Directory(folder_of(dir)));
    read.beside.push(Listing::of(&place).await);
    // A backup that is lost too must not keep the survivor from being recovered.
    let record = match read.beside.iter().any(|it| it.error.is_some() || it.is_empty()) {
        true => Record::Folder(folder_of(dir)),
        false => read.record(),
    };
    let locations = Vec::from_iter(backup_to);
    let places = Places {
        locations,
        reported: recovery.ask_others(global).await.reported,
        ..Places::default()
    };
    drop(progress);
    let outlook = request.plan(&mut read, &places, &record, output).await?;
    let (mut shown, consent) = (recovery.shown(&outlook), outlook.plan.check());
    let is_last = !options.is_confirmed || request.is_dry_run || consent.is_err();
    if !output.json() || is_last {
        let code =
            if is_last { format!("\n\n{}", shown.plan.confirmation()) } else { String::new() };
        output.show(&shown, |shown| shown.table(&outlook) + &code)?;
    }
    outlook.warn(output);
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
        return consent;
    }
    let (member, generation) = (shown.loss.member, shown.plan.generation);
    recovery.backup = read.beginning()?;
    record.note(generation, output).await;
    let others = String::from_iter(recovery.survivor.others.iter().map(line_to_add));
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

impl Recovery {
    /// Reads the directory and asks the other members; changes nothing.
    ///
    /// # Errors
    /// When it cannot be read, the quorum is not lost, or another member has more.
    pub async fn prepare(
        dir: &Path,
        member: Option<u64>,
        tls: Option<net::tls::Connector>,
    ) -> Result<Self, Error> {
        let (survivor, past) = Survivor::open(dir, member, || until(None))?;
        let is_done = survivor.recovered.is_some();
        let members_running = if is_done { Vec::new() } else { survivor.compare(tls).await? };
        let others = survivor.others.iter().map(|other| other.member);
        let loss = Loss {
            member: survivor.me.member,
            voter: survivor.is_voter(),
            old_volume: survivor.is_old_volume(),
            reach: Reach::from(&survivor.beginning),
            entries_unconfirmed: survivor.beginning.entries_unconfirmed,
            members_lost: others.filter(|other| !members_running.contains(other)).collect(),
            members_running,
        };
        let cluster_id = survivor.cluster().map_or(UNKNOWN_GROUP.to_owned(), |id| id.to_string());
        let backup = Backup::in_directory(dir, Some(loss.reach.clone()), cluster_id, past.state);
        Ok(Self { backup, loss, survivor })
    }

    /// Makes it the only member of a new group. Returns its id, and where the old files are.
    ///
    /// # Errors
    /// When the directory cannot be written, or the generation is not a later one.
    pub fn finish(self, generation: u16) -> io::Result<(String, PathBuf)> {
        let (cluster, kept) = self.survivor.found(self.backup.into_seed(generation)?)?;
        Ok((cluster.to_string(), kept))
    }

    /// Those that are back on empty disks know where the group has its continuous backup.
    async fn ask_others(&self, global: &Global) -> Answers {
        let others = Vec::from_iter(self.survivor.others.iter().map(founders::address));
        let addresses = Vec::from_iter(others.iter().map(|it| it.client_address.clone()));
        let Ok(operator) = connect_to(&addresses, global) else { return Answers::default() };
        Answers::of(&operator, &others, &Global { coordinators: Vec::new(), ..global.clone() })
            .await
    }

    fn shown(&self, Outlook { backup, plan, .. }: &Outlook) -> Recovered {
        let may_be_missing = format!(
            "every write that the lost members acknowledged without member {} after its entry {}, \
             that is after {}",
            self.loss.member,
            self.loss.reach.last_index,
            render::time(backup.now_ms)
        );
        let (state, loss, plan) = (backup.clone(), self.loss.clone(), plan.clone());
        Recovered { state, loss, may_be_missing, plan, cluster_id: None, old_files: None }
    }

    /// The command is repeated before the member has run.
    fn done_before(
        &self,
        request: &Request,
        read: &Read,
        kept: &Path,
        output: &Output,
    ) -> Result<(), Failure> {
        let plan = Request { generation: None, ..request.clone() }.facts(read).plan()?;
        let mut shown = self.shown(&Outlook::of(read, plan));
        (shown.plan.generation, shown.may_be_missing) = (shown.state.generation, String::new());
        shown.cluster_id = Some(shown.state.cluster_id.clone());
        shown.old_files = Some(kept.display().to_string());
        output
            .show(&shown, |_| format!("member {} is recovered already: start it", self.loss.member))
    }
}

impl Recovered {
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
            ("newer backup", outlook.newer()),
            ("users", self.plan.users.text()),
        ]);
        format!("{}\n\n{loss}", outlook.contents())
    }
}
