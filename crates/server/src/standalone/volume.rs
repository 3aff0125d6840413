//! Decides from what is on the volume and among the backups how to begin. New data is written
//! beside its place and renamed, so that a crash leaves all of it or none.

use std::fs::{self, DirBuilder, File, TryLockError};
use std::io::{self, Write};
use std::net::{TcpStream, ToSocketAddrs};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use etcd_file::{Cause, Directory};
use raft::offline::{SnapshotHeader, has_group, is_in_use};
use raft::{Member, Seed};
use tracing::{info, warn};

use super::evidence::{Evidence, restore_flag};
use super::{Options, Refusal, seat, take_over};
use crate::backup_dir;
use crate::config::{Backend, Config};

const OWN: &str = "quorate";
const DRAFT: &str = "quorate.unfinished";
const ETCD: &str = "member";
/// In our own directory: where etcd's log ended when that was made.
const ETCD_INDEX: &str = "etcd-index";
const NOTE: &str = "ETCD-FILES-ARE-STALE.txt";
const NOTE_TEXT: &str = "\
Quorate has taken the place of this etcd. Its data is in `quorate`; `member` is no longer updated.

Do not start etcd on `member` again: Milvus would delete every file that it has written since.
To go back to etcd, run `etcdctl snapshot save` against Quorate, and restore that snapshot.

Quorate does not need `member`. You can delete it, and this file with it.
";
const CONNECT_WAIT: Duration = Duration::from_secs(2);

pub(super) struct Volume {
    /// The data directory of the member: the volume itself if `serve` has made it.
    pub(super) own: PathBuf,
    root: PathBuf,
    etcd: PathBuf,
    me: Member,
    options: Options,
    backups: Evidence,
    /// The volume, locked.
    handle: File,
}

impl Volume {
    pub(super) async fn lock(config: &Config, options: &Options) -> Result<Self, Refusal> {
        if config.raft.backend == Backend::Memory {
            return Err(Refusal::Memory);
        }
        let root = config.data_dir.clone();
        let handle = fs::create_dir_all(&root).and_then(|()| File::open(&root));
        let handle = handle.map_err(Refusal::io(&root))?;
        let real = root.canonicalize().map_err(Refusal::io(&root))?;
        let backups = Path::new(".").join(&options.backup_dir);
        let existing = backups.ancestors().find_map(|path| path.canonicalize().ok());
        if existing.is_some_and(|path| path.starts_with(real)) {
            return Err(Refusal::BackupsInside(options.backup_dir.clone()));
        }
        let inner = root.join(OWN);
        // Where a directory cannot be locked, the member's own lock still holds.
        if matches!(handle.try_lock(), Err(TryLockError::WouldBlock)) || is_in_use(&inner) {
            return Err(Refusal::InUse(root));
        }
        let own = match (has_group(&root), has_group(&inner)) {
            (true, true) => return Err(Refusal::TwoMembers(root, inner)),
            (true, false) => root.clone(),
            (false, _) => inner,
        };
        let me = seat::advertised(config, config.peer_listen, config.client_listen);
        let backups = Evidence::gather(&options.backup_dir, config.backup.to.as_ref()).await;
        Ok(Self { own, etcd: root.join(ETCD), root, me, options: options.clone(), backups, handle })
    }

    /// Makes it ready for the member. True: nothing says that there was data before, so a member
    /// that has none may bootstrap.
    pub(super) fn prepare(&self) -> Result<bool, Refusal> {
        let (own, note) = (self.own.clone(), self.root.join(NOTE));
        if has_group(&own) {
            self.check_etcd_unchanged()?;
            self.backups.check_current(&own)?;
            self.leave_note()?;
            return Ok(!note.exists() && self.check_listed().is_ok() && self.backups.is_empty());
        }
        self.check_listed()?;
        if !self.backups.is_empty() {
            let restore = self.backups.advice();
            self.check_no_current_etcd(&restore)?;
            let other = self.running_member(self.backups.newest_header());
            let other = other.ok_or(Refusal::Lost { own, restore })?;
            let member = self.me.member;
            warn!(%other, "no data, but the group still runs: `quorate member replace {member}`");
            return self.make_own(&self.own, self.etcd_index()?).map(|()| false);
        }
        if note.exists() {
            return Err(Refusal::Stale { own, note });
        }
        if self.has_etcd() {
            return self.take_over().map(|()| false);
        }
        match self.etcd_nearby() {
            Some(other) => Err(Refusal::EtcdElsewhere(other)),
            None => self.make_own(&own, None).map(|()| true),
        }
    }

    pub(super) fn check_restore(&self, backup: &Path) -> Result<(), Refusal> {
        if has_group(&self.own) {
            return Err(Refusal::HasData(self.own.clone()));
        }
        self.check_no_current_etcd(&restore_flag(backup.display()))?;
        self.check_listed()?;
        // The restored group would fence them, and they have more.
        let other = self.running_member(self.backups.newest_header());
        let other = other.or_else(|| self.running_member(backup_dir::header(backup).as_ref()));
        other.map_or(Ok(()), |other| Err(Refusal::GroupRuns { member: self.me.member, other }))
    }

    /// Makes the only member of a new group, and returns the id of that.
    pub(super) fn found(&self, seed: Seed, etcd_index: Option<u64>) -> Result<String, Refusal> {
        let draft = self.root.join(DRAFT);
        if draft.exists() {
            fs::remove_dir_all(&draft).map_err(Refusal::io(&draft))?;
        }
        self.make_own(&draft, etcd_index)?;
        let cluster = seed.found_alone(&draft, &self.me).map_err(Refusal::io(&draft));
        let cluster = cluster.inspect_err(|_| _ = fs::remove_dir_all(&draft))?;
        let place = || {
            if self.own.exists() {
                fs::rename(&self.own, self.root.join(format!("{OWN}.before-{cluster}")))?;
            }
            fs::rename(&draft, &self.own)?;
            self.handle.sync_all()
        };
        place().map_err(Refusal::io(&self.own))?;
        self.leave_note().map(|()| cluster.to_string())
    }

    /// None: there are no files on which an etcd could have run.
    pub(super) fn etcd_index(&self) -> Result<Option<u64>, Refusal> {
        match self.has_etcd().then(|| Directory::read_last_index(&self.etcd)).transpose() {
            Err(error) if matches!(error.cause, Cause::InUse) => Err(Refusal::Etcd(error)),
            Err(error) => {
                warn!(file = %error.path.display(), "cannot read etcd's old files; ignoring them");
                Ok(None)
            }
            Ok(index) => Ok(index),
        }
    }

    fn take_over(&self) -> Result<(), Refusal> {
        info!(from = %self.etcd.display(), "taking over etcd's data");
        let found = Directory::open(&self.etcd).map_err(|source| match source.is_damage() {
            true => Refusal::EtcdDamaged { etcd: self.etcd.clone(), source },
            false => Refusal::Etcd(source),
        })?;
        let Directory { store, last_index, revisions_replayed } = found;
        self.found(take_over::seed(&store, &self.options)?, Some(last_index))?;
        let (keys, leases, revision) = (store.key_count(), store.leases().len(), store.revision());
        info!(keys, leases, revision, revisions_replayed, "took over etcd's data");
        warn!(
            "etcd's files are stale from now on, and a Milvus that is started on them deletes its \
             newer files: the way back is `etcdctl snapshot save`, never the old image alone"
        );
        Ok(())
    }

    /// Backups of a rehearsal are older than the etcd that has gone on since.
    fn check_no_current_etcd(&self, restore: &str) -> Result<(), Refusal> {
        if self.has_etcd() && !self.root.join(NOTE).exists() {
            return Err(Refusal::EtcdAndBackups {
                etcd: self.etcd.clone(),
                restore: restore.into(),
            });
        }
        Ok(())
    }

    fn check_etcd_unchanged(&self) -> Result<(), Refusal> {
        let noted = fs::read_to_string(self.own.join(ETCD_INDEX)).unwrap_or_default();
        if self.etcd_index()?.is_some_and(|index| noted.trim().parse() != Ok(index)) {
            return Err(Refusal::Diverged { own: self.own.clone(), etcd: self.etcd.clone() });
        }
        Ok(())
    }

    /// For its owner alone, as etcd's directory is.
    fn make_own(&self, dir: &Path, etcd_index: Option<u64>) -> Result<(), Refusal> {
        let note = |index| write(dir, ETCD_INDEX, &format!("{index}\n"));
        let made = DirBuilder::new().recursive(true).mode(0o700).create(dir);
        made.and_then(|()| etcd_index.map_or(Ok(()), note)).map_err(Refusal::io(&self.root))
    }

    /// After the data is in place and before the first write: it forbids another take-over.
    fn leave_note(&self) -> Result<(), Refusal> {
        let is_there = self.root.join(NOTE).metadata().is_ok_and(|file| file.len() > 0);
        if self.has_etcd() && !is_there {
            write(&self.root, NOTE, NOTE_TEXT).map_err(Refusal::io(&self.root))?;
        }
        Ok(())
    }

    /// Also if it cannot be read, or is a link to nowhere.
    fn has_etcd(&self) -> bool {
        self.etcd.symlink_metadata().is_ok()
    }

    /// The embedded etcd lies one level down in Milvus' volume, and so do those of some images.
    fn etcd_nearby(&self) -> Option<PathBuf> {
        if Directory::database(&self.root).exists() {
            return Some(self.root.join(".."));
        }
        let mut inside = fs::read_dir(&self.root).ok()?.flatten().map(|entry| entry.path());
        inside.find(|dir| Directory::database(&dir.join(ETCD)).exists())
    }

    /// A volume without data must not begin while it is unknown whether there are backups.
    fn check_listed(&self) -> Result<(), Refusal> {
        let error = self.backups.unlisted.as_ref().map(|it| io::Error::other(it.to_string()));
        error.map_or(Ok(()), Err).map_err(Refusal::io(&self.options.backup_dir))
    }

    /// Another member of the group in this backup whose peer port is open.
    fn running_member(&self, backup: Option<&SnapshotHeader>) -> Option<Member> {
        let members = backup?.members.clone();
        members.into_iter().filter(|other| other.member != self.me.member).find(|other| {
            let mut addresses = other.peer_address.to_socket_addrs().into_iter().flatten();
            addresses.any(|address| TcpStream::connect_timeout(&address, CONNECT_WAIT).is_ok())
        })
    }
}

pub(super) fn write(dir: &Path, name: &str, text: &str) -> io::Result<()> {
    let mut file = File::create(dir.join(name))?;
    file.write_all(text.as_bytes())?;
    file.sync_all()?;
    File::open(dir)?.sync_all()
}
