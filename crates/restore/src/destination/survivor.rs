//! After the loss of a quorum: finds what a stopped survivor has and what may be missing, and makes
//! that member a new group. Its own directory is the only source that it can have.

use std::io;
use std::path::{Path, PathBuf};

use backup::Location;
use proto::v1::{FindBackupsResponse, MemberAddress};
use raft::Survivor;
use remedy::Problem;
use serde::Serialize;

use crate::contents::Reach;
use crate::listing::{Listing, noted_location};
use crate::plan::{Kind, Wanted};
use crate::source::backup::{UNKNOWN_GROUP, until};
use crate::source::file::Error;
use crate::source::{Read, folder_of};
use crate::{Backup, Outlook, Places, Planned, Record, Request};

/// What a group that goes on from one survivor may lack.
#[derive(Debug, Clone, Serialize)]
pub struct Loss {
    /// The survivor.
    pub member: u64,
    /// False: it was a learner or had been removed, and the group never waited for it.
    pub voter: bool,
    /// Its group has replaced it by a newer directory, and has gone on writing without it.
    pub old_volume: bool,
    /// The others may have acknowledged later entries without it.
    #[serde(flatten)]
    pub reach: Reach,
    /// Entries that are kept although it never heard that they were committed.
    pub entries_unconfirmed: u64,
    /// Members that do not answer or have no data.
    pub members_lost: Vec<u64>,
    /// Members that run with no more than it has, and are left out as well.
    pub members_running: Vec<u64>,
}

/// A stopped member whose group has lost its quorum. Its directory is locked meanwhile.
pub struct Recovery {
    /// All that it has.
    pub backup: Backup,
    pub loss: Loss,
    survivor: Survivor,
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

    /// The other members of its group.
    #[must_use]
    pub fn others(&self) -> Vec<MemberAddress> {
        self.survivor.others.iter().map(super::address).collect()
    }

    /// If it is recovered already, and has not run since: what that gave, and where its old files
    /// are. The source of the request is its directory.
    ///
    /// # Errors
    /// When it has no generation left.
    pub fn done_before(&self, request: &Request) -> Result<Option<(Outlook, &Path)>, Problem> {
        let Some(kept) = &self.survivor.recovered else { return Ok(None) };
        let generation = self.backup.position().generation;
        Ok(Some((request.repeated(&self.as_source(request), generation)?, kept)))
    }

    /// `backup_to`: none stands for the one that it has noted. `reported`: what the members see
    /// that are back on empty disks.
    ///
    /// # Errors
    /// As [`Request::plan`].
    pub async fn plan(
        &self,
        request: &Request,
        backup_to: Option<Location>,
        reported: Vec<FindBackupsResponse>,
    ) -> Result<Planned, Problem> {
        let (dir, mut read) = (&request.source, self.as_source(request));
        let backup_to = backup_to.or_else(|| noted_location(dir));
        let place = backup_to.clone().unwrap_or_else(|| Location::Directory(folder_of(dir)));
        read.beside.push(Listing::of(&place).await);
        // A backup that is lost too must not keep the survivor from being recovered.
        let record = match read.beside.iter().any(|it| it.error.is_some() || it.is_empty()) {
            true => Record::Folder(folder_of(dir)),
            false => read.record(),
        };
        let places = Places { locations: Vec::from_iter(backup_to), ..Places::reported(reported) };
        request.plan(read, &places, record).await
    }

    fn as_source(&self, request: &Request) -> Read {
        let read = Read::new(self.backup.clone(), Kind::Directory, &request.source);
        Read { wanted: Wanted::Survivor, ..read }
    }
}
