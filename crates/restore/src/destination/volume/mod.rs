//! The volume of `standalone`: decides from what is on it and among the backups how to begin. New
//! data is written beside its place and renamed, so that a crash leaves all of it or none.

mod assessment;
mod etcd_files;
mod evidence;
mod nearby;
mod restore;

use std::error::Error;
use std::fs::{self, DirBuilder, File, TryLockError};
use std::io::{self, Write};
use std::net::{TcpStream, ToSocketAddrs};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use backup::Location;
use coordinator::machine::read_state;
use etcd_file::{Directory, Lock, Witness};
use raft::offline::{has_group, is_in_use, list_snapshots, read_snapshot};
use raft::{Member, Seed};
use remedy::{Bytes, Command, command};
use tracing::{info, warn};

pub use self::assessment::{Assessment, Contents, dry_run};
use self::etcd_files::EtcdFiles;
pub(crate) use self::etcd_files::member_in;
use self::evidence::Evidence;
pub use self::evidence::LAST_BACKUP;
pub use self::nearby::Nearby;
pub use self::restore::{Founded, Target};
use crate::source::etcd::draft;
use crate::{Refusal, Request};

/// The member's folder on the volume.
pub(crate) const OWN: &str = "quorate";
const DRAFT: &str = "quorate.unfinished";
const CONNECT_WAIT: Duration = Duration::from_secs(2);
const ASK_AGAIN: Duration = Duration::from_secs(2);

/// What matters here of a member's configuration.
#[derive(Debug, Clone)]
pub struct Setup {
    /// The volume.
    pub root: PathBuf,
    pub me: Member,
    /// Where the continuous backup goes, if not beside the backup files.
    pub backup_to: Option<Location>,
    pub access: Access,
    pub has_tls: bool,
    /// The restore; or how an etcd is taken over, which has no effect on a volume with our data.
    pub request: Request,
}

/// What the configuration demands of an administrator.
#[derive(Debug, Clone, Copy)]
pub enum Access {
    Open,
    Login,
    Certificates,
}

/// Locked for as long as this lives.
pub struct Volume {
    /// The data directory of the member: the volume itself if `serve` has made it.
    pub own: PathBuf,
    /// Only if the volume itself has no etcd.
    pub nearby: Option<Nearby>,
    etcd: EtcdFiles,
    setup: Setup,
    backup_dir: PathBuf,
    backups: Evidence,
    handle: File,
}

impl Setup {
    /// What makes `quorate backup restore` restore into this volume.
    fn flags(&self, backup_dir: &Path) -> Command {
        let [root, dir] =
            [&*self.root, backup_dir].map(|it| Bytes(it.as_os_str().as_encoded_bytes()));
        let to = self.backup_to.as_ref().map(|to| command!("--backup-to {}", to));
        let member = (self.me.member != 1).then(|| command!("--member {}", self.me.member));
        command!("--data-dir {} --backup-dir {} {} {}", [root], [dir], [to], [member])
    }
}

impl Volume {
    /// # Errors
    /// When it is in use, cannot be written, or would take its backups with it when it is lost.
    pub async fn lock(setup: &Setup, backup_dir: &Path) -> Result<Self, Refusal> {
        let root = &setup.root;
        let handle = fs::create_dir_all(root).and_then(|()| File::open(root));
        let handle = handle.map_err(Refusal::io(root))?;
        check_outside(root, backup_dir)?;
        // Where a directory cannot be locked, the member's own lock still holds.
        if matches!(handle.try_lock(), Err(TryLockError::WouldBlock)) || is_in_use(&root.join(OWN))
        {
            return Err(Refusal::InUse(root.clone()));
        }
        let own = own_dir(root)?;
        let etcd = EtcdFiles::lock(root, &own, setup.request.etcd.wal_dir.as_deref())?;
        let nearby = if etcd.has_member() { None } else { Nearby::find(root) };
        let unmade = fs::create_dir_all(backup_dir).err().map(|error| error.to_string());
        let mut backups = Evidence::gather(backup_dir, setup.backup_to.as_ref(), true).await;
        backups.dir.error = unmade.or(backups.dir.error);
        let (setup, backup_dir) = (setup.clone(), backup_dir.to_owned());
        Ok(Self { own, nearby, etcd, setup, backup_dir, backups, handle })
    }

    /// A volume without data must not begin while it is unknown whether there are backups. A bucket
    /// on the same machine often starts later, so this waits for it.
    pub async fn wait_for_backups(&mut self) {
        let mut told = String::new();
        while let Some((location, error)) = self.backups.silent_place()
            && !has_group(&self.own)
            && self.check_listed().is_ok()
        {
            if error != told {
                warn!(
                    %location,
                    error,
                    "this volume has no data, and waits to see whether there is a backup; if you \
                     are sure that there is none, start once with `--backup-to off`"
                );
                error.clone_into(&mut told);
            }
            tokio::time::sleep(ASK_AGAIN).await;
            let to = self.setup.backup_to.as_ref();
            self.backups = Evidence::gather(&self.backup_dir, to, false).await;
        }
        if !has_group(&self.own) {
            self.backups.look_for_losses().await;
        }
    }

    /// Makes it ready for the member, and blocks. True: nothing says that there was data before, so
    /// a member that has none may bootstrap.
    ///
    /// # Errors
    /// When to serve from it could lose data.
    pub fn prepare(&self) -> Result<bool, Refusal> {
        let (own, note) = (self.own.clone(), self.etcd.note.clone());
        if has_group(&own) {
            self.etcd.check_unchanged(&own)?;
            if self.backups.is_ahead_of(&own) {
                return Err(self.rolled_back());
            }
            self.etcd.mark_stale()?;
            if self.setup.request.accepts_loss {
                info!("--salvage has no effect, because the volume has Quorate's data already");
            }
            let is_listed = self.check_listed().is_ok() && self.backups.silent_place().is_none();
            return Ok(!note.exists() && is_listed && self.backups.is_empty());
        }
        self.check_listed()?;
        let target = self.setup.flags(&self.backup_dir);
        if !self.backups.is_empty() {
            let restore = self.backups.advice(None, &target).to_string();
            self.check_no_current_etcd(&restore)?;
            let other = self.running_member(self.backups.newest_members());
            let other = other.ok_or(Refusal::Lost { own, restore })?;
            let member = self.setup.me.member;
            let replace = command!("quorate member replace {}", member);
            warn!(%other, "no data, but the group still runs: {replace}");
            return self.make_own(&self.own, &self.etcd.witness()).map(|()| false);
        }
        if note.exists() {
            return Err(Refusal::Stale { own, note, target });
        }
        match &self.nearby {
            Some(other) => Err(Refusal::EtcdElsewhere(other.clone())),
            None if self.etcd.exist() => self.take_over().map(|()| false),
            None => self.make_own(&own, &Witness::default()).map(|()| true),
        }
    }

    /// Keeps etcd off its files while the member runs.
    ///
    /// # Errors
    /// When an etcd has started on them.
    pub fn lock_etcd(&self) -> Result<Lock, Refusal> {
        self.etcd.lock_again()
    }

    /// For a volume that the continuous backup has shown to be old only after the start.
    pub async fn rolled_back_later(mut self) -> Refusal {
        self.backups =
            Evidence::gather(&self.backup_dir, self.setup.backup_to.as_ref(), false).await;
        // What it has saved as files meanwhile is as old as the volume.
        self.backups.forget_files();
        self.rolled_back()
    }

    fn rolled_back(&self) -> Refusal {
        let (own, target) = (self.own.clone(), self.replacing_flags());
        let first = if self.is_own_root() { "move its files away, " } else { "" };
        let restore = format!("{first}run {}", self.backups.advice(Some(&own), &target));
        Refusal::RolledBack { own, restore }
    }

    /// Whether a restore needs the volume emptied, because `serve` has put its data at the top.
    #[must_use]
    pub fn is_own_root(&self) -> bool {
        self.own == self.setup.root
    }

    /// What makes `quorate backup restore` restore in place of this volume's data.
    #[must_use]
    pub fn replacing_flags(&self) -> Command {
        let replace = (!self.is_own_root()).then(|| command!("--replace-volume"));
        command!("{} {}", [self.setup.flags(&self.backup_dir)], [replace])
    }

    /// Makes the only member of a new group, and returns the id of that.
    fn found(&self, seed: Seed, witness: &Witness) -> Result<String, Refusal> {
        let draft = self.setup.root.join(DRAFT);
        if draft.exists() {
            fs::remove_dir_all(&draft).map_err(Refusal::io(&draft))?;
        }
        let cluster = self.make_own(&draft, witness).and_then(|()| {
            let digest = seed.job.digest();
            let cluster = seed.found_alone(&draft, &self.setup.me).map_err(Refusal::io(&draft))?;
            let unsound = |why| Refusal::NotReadBack { draft: draft.clone(), why };
            read_back(&draft, digest).map_err(unsound).map(|()| cluster)
        });
        let cluster = cluster.inspect_err(|_| _ = fs::remove_dir_all(&draft))?;
        let place = || {
            if self.own.exists() {
                fs::rename(&self.own, self.aside(cluster.as_str()))?;
            }
            fs::rename(&draft, &self.own)?;
            self.handle.sync_all()
        };
        place().map_err(Refusal::io(&self.own))?;
        self.etcd.mark_stale().map(|()| cluster.to_string())
    }

    /// Where the member's folder goes when this group takes its place.
    fn aside(&self, cluster_id: &str) -> PathBuf {
        self.setup.root.join(format!("{OWN}.before-{cluster_id}"))
    }

    fn take_over(&self) -> Result<(), Refusal> {
        info!(from = %self.etcd.member.display(), "taking over etcd's data");
        let directory = self.etcd.open()?;
        let mut found = Assessment::of(&self.etcd.member, &directory);
        let Directory { store, witness, .. } = directory;
        let state = found.take_over(&store, &self.setup)?;
        drop(store);
        // Before it is durable: no later start would say this.
        found.verdict.repairs.iter().for_each(|text| warn!("damage without loss: {text}"));
        found.verdict.losses.iter().for_each(|loss| warn!("loss: {}", loss.text));
        found.notes.iter().for_each(|text| warn!("{text}"));
        self.found(draft::seed(state), &witness)?;
        let Contents { keys, leases, revision, revisions_replayed, users, .. } =
            found.contents.unwrap_or_default();
        let verdict = found.verdict.word;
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
        made.and_then(note).map_err(Refusal::io(&self.setup.root))
    }

    fn check_listed(&self) -> Result<(), Refusal> {
        let error = self.backups.dir.error.clone().map(io::Error::other);
        error.map_or(Ok(()), Err).map_err(Refusal::io(&self.backup_dir))
    }

    /// Another one of these members whose peer port is open.
    fn running_member(&self, members: &[Member]) -> Option<Member> {
        let is_open = |other: &&Member| {
            let mut addresses = other.peer_address.to_socket_addrs().into_iter().flatten();
            addresses.any(|address| TcpStream::connect_timeout(&address, CONNECT_WAIT).is_ok())
        };
        members.iter().filter(|other| other.member != self.setup.me.member).find(is_open).cloned()
    }
}

/// Where the member has its data, or will have it.
fn own_dir(root: &Path) -> Result<PathBuf, Refusal> {
    let inner = root.join(OWN);
    match (has_group(root), has_group(&inner)) {
        (true, true) => Err(Refusal::TwoMembers(root.to_owned(), inner)),
        (true, false) => Ok(root.to_owned()),
        (false, _) => Ok(inner),
    }
}

fn check_outside(root: &Path, backup_dir: &Path) -> Result<(), Refusal> {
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

/// Durable when it returns.
///
/// # Errors
/// When the directory cannot be written.
pub fn write(dir: &Path, name: &str, text: &str) -> io::Result<()> {
    let mut file = File::create(dir.join(name))?;
    file.write_all(text.as_bytes())?;
    file.sync_all()?;
    File::open(dir)?.sync_all()
}
