//! Decides from what is on the volume and among the backups how to begin. New data is written
//! beside its place and renamed, so that a crash leaves all of it or none.

use std::error::Error;
use std::fs::{self, DirBuilder, File, TryLockError};
use std::io::{self, Write};
use std::net::{TcpStream, ToSocketAddrs};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use coordinator::machine::read_state;
use etcd_file::{Directory, Witness};
use raft::offline::{SnapshotHeader, has_group, is_in_use, list_snapshots, read_snapshot};
use raft::{Member, Seed};
use tracing::{info, warn};

use super::assessment::{Assessment, Contents};
use super::etcd_files::EtcdFiles;
use super::evidence::{Evidence, restore_flag};
use super::nearby::Nearby;
use super::{Options, Refusal, accounts, seat, take_over};
use crate::backup_dir;
use crate::config::{Backend, Config};

const OWN: &str = "quorate";
const DRAFT: &str = "quorate.unfinished";
const CONNECT_WAIT: Duration = Duration::from_secs(2);

pub(super) struct Volume {
    /// The data directory of the member: the volume itself if `serve` has made it.
    pub(super) own: PathBuf,
    pub(super) etcd: EtcdFiles,
    /// Only if the volume itself has no etcd.
    pub(super) nearby: Option<Nearby>,
    root: PathBuf,
    me: Member,
    config: Config,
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
        check_outside(&root, &options.backup_dir)?;
        // Where a directory cannot be locked, the member's own lock still holds.
        if matches!(handle.try_lock(), Err(TryLockError::WouldBlock)) || is_in_use(&root.join(OWN))
        {
            return Err(Refusal::InUse(root));
        }
        let own = own_dir(&root)?;
        let etcd = EtcdFiles::lock(&root, &own, options.take_over.wal_dir.as_deref())?;
        let nearby = if etcd.has_member() { None } else { Nearby::find(&root) };
        let me = seat::advertised(config, config.peer_listen, config.client_listen);
        let unmade = fs::create_dir_all(&options.backup_dir).err();
        let mut backups = Evidence::gather(&options.backup_dir, config.backup.to.as_ref()).await;
        backups.unlisted = unmade.or(backups.unlisted);
        let (config, options) = (config.clone(), options.clone());
        Ok(Self { own, etcd, nearby, root, me, config, options, backups, handle })
    }

    /// Makes it ready for the member. True: nothing says that there was data before, so a member
    /// that has none may bootstrap.
    pub(super) fn prepare(&self) -> Result<bool, Refusal> {
        let (own, note) = (self.own.clone(), self.etcd.note.clone());
        if has_group(&own) {
            self.etcd.check_unchanged(&own)?;
            self.backups.check_current(&own)?;
            self.etcd.mark_stale()?;
            if self.options.take_over.may_salvage {
                info!("--salvage has no effect, because the volume has Quorate's data already");
            }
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
            return self.make_own(&self.own, &self.etcd.witness()).map(|()| false);
        }
        if note.exists() {
            return Err(Refusal::Stale { own, note });
        }
        match &self.nearby {
            Some(other) => Err(Refusal::EtcdElsewhere(other.clone())),
            None if self.etcd.exist() => self.take_over().map(|()| false),
            None => self.make_own(&own, &Witness::default()).map(|()| true),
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
    pub(super) fn found(&self, seed: Seed, witness: &Witness) -> Result<String, Refusal> {
        let draft = self.root.join(DRAFT);
        if draft.exists() {
            fs::remove_dir_all(&draft).map_err(Refusal::io(&draft))?;
        }
        let cluster = self.make_own(&draft, witness).and_then(|()| {
            let digest = seed.job.digest();
            let cluster = seed.found_alone(&draft, &self.me).map_err(Refusal::io(&draft))?;
            let unsound = |why| Refusal::NotReadBack { draft: draft.clone(), why };
            read_back(&draft, digest).map_err(unsound).map(|()| cluster)
        });
        let cluster = cluster.inspect_err(|_| _ = fs::remove_dir_all(&draft))?;
        let place = || {
            if self.own.exists() {
                fs::rename(&self.own, self.root.join(format!("{OWN}.before-{cluster}")))?;
            }
            fs::rename(&draft, &self.own)?;
            self.handle.sync_all()
        };
        place().map_err(Refusal::io(&self.own))?;
        self.etcd.mark_stale().map(|()| cluster.to_string())
    }

    fn take_over(&self) -> Result<(), Refusal> {
        info!(from = %self.etcd.member.display(), "taking over etcd's data");
        let (options, directory) = (&self.options.take_over, self.etcd.open()?);
        let mut found = Assessment::of(&self.etcd.member, &directory);
        options.check_consent(&found)?;
        let Directory { store, witness, .. } = directory;
        let state = options.state(&store, &mut found)?;
        drop(store);
        found.notes.extend(accounts::way_in(&self.config, found.contents));
        // Before it is durable: no later start would say this.
        found.repairs.iter().for_each(|text| warn!("damage without loss: {text}"));
        found.losses.iter().for_each(|loss| warn!("loss: {}", loss.text));
        found.notes.iter().for_each(|text| warn!("{text}"));
        self.found(take_over::seed(state), &witness)?;
        let Contents { keys, leases, revision, revisions_replayed, users, .. } =
            found.contents.unwrap_or_default();
        let verdict = found.verdict;
        info!(keys, leases, revision, revisions_replayed, users, %verdict, "took over etcd's data");
        warn!(
            "etcd's files are stale from now on, and a Milvus that is started on them deletes its \
             newer files: the way back is `etcdctl snapshot save`, never the old image alone"
        );
        Ok(())
    }

    /// Backups of a rehearsal are older than the etcd that has gone on since.
    fn check_no_current_etcd(&self, restore: &str) -> Result<(), Refusal> {
        if self.etcd.has_member() && !self.etcd.note.exists() {
            return Err(Refusal::EtcdAndBackups {
                etcd: self.etcd.member.clone(),
                restore: restore.into(),
            });
        }
        Ok(())
    }

    /// For its owner alone, as etcd's directory is.
    fn make_own(&self, dir: &Path, witness: &Witness) -> Result<(), Refusal> {
        let note = |()| if self.etcd.exist() { self.etcd.remember(dir, witness) } else { Ok(()) };
        let made = DirBuilder::new().recursive(true).mode(0o700).create(dir);
        made.and_then(note).map_err(Refusal::io(&self.root))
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

/// Where the member has its data, or will have it.
pub(super) fn own_dir(root: &Path) -> Result<PathBuf, Refusal> {
    let inner = root.join(OWN);
    match (has_group(root), has_group(&inner)) {
        (true, true) => Err(Refusal::TwoMembers(root.to_owned(), inner)),
        (true, false) => Ok(root.to_owned()),
        (false, _) => Ok(inner),
    }
}

pub(super) fn check_outside(root: &Path, backup_dir: &Path) -> Result<(), Refusal> {
    let real = root.canonicalize().map_err(Refusal::io(root))?;
    let backups = Path::new(".").join(backup_dir);
    let existing = backups.ancestors().find_map(|path| path.canonicalize().ok());
    if existing.is_some_and(|path| path.starts_with(real)) {
        return Err(Refusal::BackupsInside(backup_dir.to_owned()));
    }
    Ok(())
}

/// As a start will: once the draft has its name, etcd's files count as stale.
fn read_back(draft: &Path, digest: [u8; 16]) -> Result<(), Box<dyn Error + Send + Sync>> {
    let (file, checked) = list_snapshots(draft)?.pop().ok_or("it has no snapshot")?;
    checked?;
    let state = read_state(&mut read_snapshot(io::BufReader::new(File::open(file)?))?)?;
    if state.digest().0 == digest { Ok(()) } else { Err("it holds another state".into()) }
}

pub(super) fn write(dir: &Path, name: &str, text: &str) -> io::Result<()> {
    let mut file = File::create(dir.join(name))?;
    file.write_all(text.as_bytes())?;
    file.sync_all()?;
    File::open(dir)?.sync_all()
}
