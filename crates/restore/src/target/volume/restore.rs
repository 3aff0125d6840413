//! Restores any source into the volume of `standalone`, as a group of one.

use std::path::Path;

use backup::Location;
use console::{Failure, Output, Progress};
use raft::Member;
use raft::offline::has_group;
use serde::Serialize;

use super::{Setup, Volume};
use crate::Refusal;
use crate::advice::quoted;
use crate::generation::Record;
use crate::outlook::Outlook;
use crate::request::Places;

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
    let request = &setup.request;
    let volume =
        if request.is_dry_run { None } else { Some(Volume::lock(setup, backup_dir).await?) };
    volume.as_ref().map_or(Ok(()), |volume| volume.check_restore(replaces))?;
    let read = request.read(output).await?;
    volume.as_ref().map_or(Ok(()), |volume| volume.check_abandoned(&read.backup.members))?;
    let dir = Location::Directory(backup_dir.to_owned());
    let record = Record::at(&dir);
    let locations = [dir].into_iter().chain(setup.backup_to.clone()).collect();
    let places = Places { locations, ..Places::default() };
    let outlook = request.plan(&read, &places, &record, output).await?;
    outlook.announce(request.is_dry_run, output)?;
    let (backup, generation) = (request.beginning(&read, output)?, outlook.plan.generation);
    let Some(volume) = volume else { return Ok(()) };
    drop(read);
    record.note(generation, output).await;
    let (progress, had_data) = (Progress::spinner(output, "restoring"), has_group(&volume.own));
    let seed = backup.into_seed(generation).map_err(Refusal::io(&volume.own))?;
    let cluster_id = volume.found(seed, &volume.etcd.witness())?;
    drop(progress);
    let old_files = had_data.then(|| volume.aside(&cluster_id).display().to_string());
    output.show(&Restored { outlook, cluster_id, old_files }, |it| {
        let kept = it.old_files.iter().map(|dir| format!("; the volume's old data is in {dir}"));
        let (cluster_id, kept) = (&it.cluster_id, String::from_iter(kept));
        format!("restored as group {cluster_id}{kept}\nStart `quorate standalone` as usual, and then Milvus.")
    })
}

impl Volume {
    fn check_restore(&self, replaces: bool) -> Result<(), Refusal> {
        if has_group(&self.own) && !(replaces && self.own != self.setup.root) {
            return Err(Refusal::HasData(self.own.clone()));
        }
        let source = quoted(&self.setup.request.source.to_string_lossy());
        let target = self.setup.flags(&self.backup_dir);
        self.check_no_current_etcd(&format!("`quorate backup restore {source} {target}`"))?;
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
