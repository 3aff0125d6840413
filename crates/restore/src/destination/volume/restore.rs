//! Restores any source into the volume of `standalone`, as a group of one.

use std::os::unix::fs::{MetadataExt, lchown};
use std::path::Path;
use std::{fs, io};

use backup::Location;
use console::{Code, Failure, Output, Progress};
use coordinator::replay::Held;
use raft::Member;
use raft::offline::has_group;
use remedy::command;
use serde::Serialize;
use state::State;

use super::{Setup, Volume, evidence, own_dir};
use crate::generation::Record;
use crate::outlook::Outlook;
use crate::request::Places;
use crate::{Backup, Refusal};

#[derive(Serialize)]
struct Restored {
    #[serde(flatten)]
    outlook: Outlook,
    cluster_id: String,
    /// Where the data is that the volume had before.
    #[serde(skip_serializing_if = "Option::is_none")]
    old_files: Option<String>,
}

/// `replaces`: data that is on the volume is moved aside.
///
/// # Errors
/// When the volume has data or is in use, the group still runs elsewhere, the plan needs consent,
/// or the volume cannot be written; it then has what it had before.
pub async fn restore(
    setup: &Setup,
    backup_dir: &Path,
    replaces: bool,
    output: &Output,
) -> Result<(), Failure> {
    let (request, had_backup_dir) = (&setup.request, backup_dir.exists());
    let volume =
        if request.is_dry_run { None } else { Some(Volume::lock(setup, backup_dir).await?) };
    volume.as_ref().map_or(Ok(()), |volume| volume.check_restore(replaces))?;
    // Before the source, beside which it might not fit. A damaged one has no users to mind.
    let own = own_dir(&setup.root).ok().filter(|_| replaces);
    let replaced = own.as_deref().and_then(evidence::known);
    let held = Held::of(&State::new(0));
    let replaced_users = own
        .filter(|_| !request.keeps_own_users)
        .and_then(|own| Backup::read(&own, None).ok().map(Backup::without_keys));
    held.finish().map_err(|why| Failure::new(Code::Conflict, why))?;
    let mut read = request.read(output).await?;
    volume.as_ref().map_or(Ok(()), |volume| volume.check_abandoned(&read.backup.members))?;
    request.etcd.check_memory(read.backup.state().needed_memory())?;
    let dir = Location::Directory(backup_dir.to_owned());
    let record = Record::at(&dir);
    let locations = [dir].into_iter().chain(setup.backup_to.clone()).collect();
    let places = Places { locations, replaced, replaced_users, ..Places::default() };
    let outlook = request.plan(&mut read, &places, &record, output).await?;
    outlook.announce(request.is_dry_run, output)?;
    let (backup, generation) = (read.beginning()?, outlook.plan.generation);
    let Some(volume) = volume else { return Ok(()) };
    drop(read);
    record.note(generation, output).await;
    let (progress, had_data) = (Progress::spinner(output, "restoring"), has_group(&volume.own));
    let seed = backup.into_seed(generation).map_err(Refusal::io(&volume.own))?;
    let cluster_id = volume.found(seed, &volume.etcd.witness())?;
    let made = [&*volume.own].into_iter().chain((!had_backup_dir).then_some(backup_dir));
    for dir in made {
        hand_over(dir, &setup.root).map_err(Refusal::io(dir))?;
    }
    drop(progress);
    let old_files = had_data.then(|| volume.aside(&cluster_id).display().to_string());
    output.show(&Restored { outlook, cluster_id, old_files }, |it| {
        let kept = it.old_files.iter().map(|dir| format!("; the volume's old data is in {dir}"));
        let (cluster_id, kept) = (&it.cluster_id, String::from_iter(kept));
        format!(
            "restored as group {cluster_id}{kept}\nStart `quorate standalone` as usual, and \
             then Milvus."
        )
    })
}

impl Volume {
    fn check_restore(&self, replaces: bool) -> Result<(), Refusal> {
        if has_group(&self.own) && !(replaces && self.own != self.setup.root) {
            return Err(Refusal::HasData(self.own.clone()));
        }
        if self.backups.is_empty() && self.etcd.has_member() && !self.etcd.note.exists() {
            return Err(Refusal::EtcdInTheWay(self.etcd.member.clone()));
        }
        let source = self.setup.request.source.display();
        let target = self.setup.flags(&self.backup_dir);
        let restore = command!("quorate backup restore {} {}", source, [target]);
        self.check_no_current_etcd(&restore.to_string())?;
        self.check_listed()?;
        self.check_abandoned(self.backups.newest_members())
    }

    /// The restored group would fence these members, and they have more.
    fn check_abandoned(&self, members: &[Member]) -> Result<(), Refusal> {
        let member = self.setup.me.member;
        self.running_member(members)
            .map_or(Ok(()), |other| Err(Refusal::GroupRuns { member, other }))
    }
}

/// Gives what root has just made to the owner of the volume, who could not start on it otherwise.
fn hand_over(made: &Path, volume: &Path) -> io::Result<()> {
    let owner = fs::metadata(volume)?;
    if !rustix::process::geteuid().is_root() || owner.uid() == 0 {
        return Ok(());
    }
    // From the inside out: once a folder is theirs, they could swap what is in it.
    if fs::symlink_metadata(made)?.is_dir() {
        fs::read_dir(made)?.try_for_each(|entry| hand_over(&entry?.path(), volume))?;
    }
    lchown(made, Some(owner.uid()), Some(owner.gid()))
}
