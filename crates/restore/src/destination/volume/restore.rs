//! Restores any source into the volume of `standalone`, as a group of one.

use std::os::unix::fs::{MetadataExt, lchown};
use std::path::Path;
use std::{fs, io};

use backup::Location;
use coordinator::replay::Held;
use raft::Member;
use raft::offline::has_group;
use remedy::{Code, Problem, command};
use state::State;

use super::{Setup, Volume, evidence, own_dir};
use crate::source::Read;
use crate::{Backup, Places, Planned, Record, Refusal};

/// The volume that a source is to be restored into. Unless that is a dry run, it is locked.
pub struct Target<'a> {
    setup: &'a Setup,
    backup_dir: &'a Path,
    had_backup_dir: bool,
    volume: Option<Volume>,
    places: Places,
}

/// What a volume has after a restore.
#[derive(Debug, serde::Serialize)]
pub struct Founded {
    pub cluster_id: String,
    /// Where the data is that the volume had before.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub old_files: Option<String>,
}

impl<'a> Target<'a> {
    /// `replaces`: data that is on the volume will be moved aside.
    ///
    /// # Errors
    /// When the volume has data or is in use, or the group still runs elsewhere.
    pub async fn open(
        setup: &'a Setup,
        backup_dir: &'a Path,
        replaces: bool,
    ) -> Result<Self, Problem> {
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
        held.finish().map_err(|why| Problem::new(Code::Conflict, why))?;
        let dir = Location::Directory(backup_dir.to_owned());
        let locations = [dir].into_iter().chain(setup.backup_to.clone()).collect();
        let places = Places { locations, replaced, replaced_users, ..Places::default() };
        Ok(Self { setup, backup_dir, had_backup_dir, volume, places })
    }

    /// # Errors
    /// When members of the source still run, it does not fit, or it cannot be planned.
    pub async fn plan(&self, read: Read) -> Result<Planned, Problem> {
        let request = &self.setup.request;
        self.volume.as_ref().map_or(Ok(()), |it| it.check_abandoned(&read.backup.members))?;
        request.etcd.check_memory(read.backup.state().needed_memory())?;
        let record = Record::at(&Location::Directory(self.backup_dir.to_owned()));
        request.plan(read, &self.places, record).await
    }

    /// # Errors
    /// In a dry run, and when the volume cannot be written; it then has what it had before.
    pub fn found(self, backup: Backup, generation: u16) -> Result<Founded, Problem> {
        let volume = self.volume.ok_or_else(|| Problem::usage("a dry run changes nothing"))?;
        let had_data = has_group(&volume.own);
        let seed = backup.into_seed(generation).map_err(Refusal::io(&volume.own))?;
        let cluster_id = volume.found(seed, &volume.etcd.witness())?;
        let backup_dir = (!self.had_backup_dir).then_some(self.backup_dir);
        for dir in [&*volume.own].into_iter().chain(backup_dir) {
            hand_over(dir, &self.setup.root).map_err(Refusal::io(dir))?;
        }
        let old_files = had_data.then(|| volume.aside(&cluster_id).display().to_string());
        Ok(Founded { cluster_id, old_files })
    }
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
