//! Saves backups on a schedule, and tells `health` when that fails. Restarts, an idle group and an
//! empty one save none, so they cannot push good backups out.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};

use crate::reasons::Reason;
use backup::{EARLIER_MISSING, Location, Repository};
use coordinator::Core;
use coordinator::clock::wall_ms;
use coordinator::verdict::check::{Check, Loads};
use coordinator::verdict::findings::Verdict;
use net::background;
use raft::Export;
use raft::offline::open_snapshot;
use restore::backup_dir;
use restore::destination::volume::{self, LAST_BACKUP};
use state::State;
use state::epoch::Revision;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};
use tracing::{error, info, warn};

use super::Options;
use crate::continuous::findings::{add_reach, add_vanished};
use crate::continuous::source::{confirmed_view, export, has_data};

const LOOK: Duration = Duration::from_millis(250);
const LOOK_FOR_NOTE: Duration = Duration::from_secs(1);
const TRY_AGAIN: Duration = Duration::from_secs(60);
/// A network mount can hang without an error.
const OVERDUE: Duration = Duration::from_secs(300);
const REMEDY: &str = "check the mount, the free space and the owner of --backup-dir; the backup is \
    tried again within a minute";

#[derive(Debug)]
pub(super) struct Backups {
    options: Options,
    /// The data directory of the member.
    own: PathBuf,
    /// Of the last attempt.
    failure: watch::Sender<Option<String>>,
    place: Place,
}

impl Backups {
    pub(super) fn new(options: Options, own: PathBuf) -> Self {
        let place = Place::new(&options.backup_dir);
        Self { options, own, failure: watch::Sender::default(), place }
    }

    /// Never returns.
    pub(super) async fn run(&self, core: &Core) {
        tokio::join!(self.save(core), self.place.follow());
    }

    async fn save(&self, core: &Core) {
        let (mut since, mut pause, mut saved) = (Instant::now(), Duration::ZERO, None);
        let mut known_voters = None;
        loop {
            sleep(LOOK).await;
            let readiness = core.readiness();
            if !(readiness.ready && readiness.writable && has_data(&core.views.now().state)) {
                continue;
            }
            // After a loss of the volume, only a backup says that there are other members.
            let members = core.raft.status().members.into_iter();
            let voters = Vec::from_iter(members.filter(|it| it.voter).map(|it| it.member));
            let is_regrouped = known_voters.replace(voters.clone()).is_some_and(|it| it != voters);
            if !is_regrouped && since.elapsed() < pause {
                continue;
            }
            let is_urgent = is_regrouped || self.failure.borrow().is_some();
            let mut attempt = std::pin::pin!(self.attempt(core, is_urgent, &mut saved));
            let ended = loop {
                match timeout(OVERDUE, &mut attempt).await {
                    Ok(ended) => break ended,
                    Err(_) => self.failed(&io::ErrorKind::TimedOut.into()),
                }
            };
            match &ended {
                Ok(_) => drop(self.failure.send_replace(None)),
                Err(error) => self.failed(error),
            }
            pause = ended.unwrap_or(self.options.backup_every.min(TRY_AGAIN));
            since = Instant::now();
        }
    }

    fn failed(&self, error: &io::Error) {
        let text = format!("the backup to {} failed: {error}", self.options.backup_dir.display());
        error!("{text}; {REMEDY}");
        self.failure.send_replace(Some(text));
    }

    /// Saves one if it is due, and returns the time until the next.
    async fn attempt(
        &self,
        core: &Core,
        is_urgent: bool,
        saved: &mut Option<Revision>,
    ) -> io::Result<Duration> {
        let every = self.options.backup_every;
        let group = core.raft.place().cluster_id.map(|id| id.to_string()).unwrap_or_default();
        let shelf = Shelf { options: self.options.clone(), own: self.own.clone(), group };
        let look = move || (shelf.age(), shelf.has_lost_all(), shelf);
        let (age, has_lost_all, shelf) = background::run("backup", look).await?;
        let age = age?;
        self.place.look(has_lost_all).await?;
        match age.filter(|_| !is_urgent) {
            Some(age) if age < every => return Ok(every - age),
            Some(_) if *saved == Some(core.views.now().state.revision()) => return Ok(every),
            Some(_) | None => {}
        }
        let view = confirmed_view(core).await.map_err(io::Error::other)?;
        if !has_data(&view.state) {
            return Ok(Duration::ZERO);
        }
        let snapshot = export(core, &view);
        let (keys, revision) = (view.state.keys().len(), view.state.revision());
        drop(view);
        let file = background::run("backup", move || shelf.store(snapshot)).await??;
        info!(file = %file.display(), keys, "saved a backup");
        *saved = Some(revision);
        Ok(every)
    }
}

#[tonic::async_trait]
impl Check for Backups {
    async fn judge(&self, _: &Core, state: &State, verdict: &mut Verdict) -> Loads {
        let reach = self.options.backup_every.saturating_mul(self.options.backup_keep.into());
        add_reach(state, "the backup files reach", reach, verdict);
        if let Some(text) = &*self.failure.borrow() {
            verdict.add(Reason::BackupFailing, || (text, REMEDY));
        }
        // The continuous backup is usually in the same directory, and has said so already.
        if *self.place.lacks_earlier.borrow() && verdict.count(Reason::BackupVanished) == 0 {
            add_vanished(&self.options.backup_dir.display().to_string(), verdict);
        }
        Loads::Ours
    }
}

/// The directory of the backups, as far as its note about missing ones goes.
#[derive(Debug)]
struct Place {
    location: Location,
    lacks_earlier: watch::Sender<bool>,
}

impl Place {
    fn new(directory: &Path) -> Self {
        let location = Location::Directory(directory.to_owned());
        Self { location, lacks_earlier: watch::Sender::default() }
    }

    async fn look(&self, has_lost_all: bool) -> io::Result<()> {
        let repository = Repository::open(&self.location);
        if has_lost_all {
            repository.note_earlier_missing().await.map_err(io::Error::other)?;
        }
        if let Some(lacks_earlier) = repository.lacks_earlier().await
            && !self.lacks_earlier.send_replace(lacks_earlier)
            && lacks_earlier
        {
            warn!(
                "all earlier backups are gone from {}: if it is on a share, mount that; otherwise \
                 delete {EARLIER_MISSING} there",
                self.location
            );
        }
        Ok(())
    }

    /// Ends the warning when the note is gone, without waiting for the next backup.
    async fn follow(&self) {
        let (repository, mut lacks) =
            (Repository::open(&self.location), self.lacks_earlier.subscribe());
        while lacks.wait_for(|lacks| *lacks).await.is_ok() {
            sleep(LOOK_FOR_NOTE).await;
            if repository.lacks_earlier().await == Some(false) {
                self.lacks_earlier.send_replace(false);
            }
        }
    }
}

/// The backups of one group. Its methods block.
struct Shelf {
    options: Options,
    own: PathBuf,
    group: String,
}

impl Shelf {
    /// Of the newest one that is not from the future.
    fn age(&self) -> io::Result<Option<Duration>> {
        fs::create_dir_all(&self.options.backup_dir)?;
        let files = backup_dir::list(&self.options.backup_dir, Some(&self.group))?;
        let now = UNIX_EPOCH + Duration::from_millis(wall_ms());
        let age = |file: &PathBuf| now.duration_since(file.metadata().ok()?.modified().ok()?).ok();
        Ok(files.iter().filter_map(age).min())
    }

    /// Whether the volume has saved a backup, and the directory has none.
    fn has_lost_all(&self) -> bool {
        fs::read(self.own.join(LAST_BACKUP)).is_ok_and(|name| !name.is_empty())
            && backup_dir::list(&self.options.backup_dir, None).is_ok_and(|it| it.is_empty())
    }

    /// It gets its name once it is durable and was read back; only then does it push out another.
    fn store(&self, snapshot: Export) -> io::Result<PathBuf> {
        let dir = &self.options.backup_dir;
        // Always the same name, so that crashes leave one such file at most.
        let partial = dir.join(format!("quorate-{}.partial", self.group));
        let name = backup_dir::new_name(&self.group);
        let whole = dir.join(&name);
        let _reported_below = backup_dir::prune_surplus(dir, &self.group, self.options.backup_keep);
        let write = || {
            let mut file = File::options()
                .write(true)
                .create(true)
                .truncate(true)
                .mode(0o600)
                .open(&partial)?;
            snapshot.write(&mut file).map_err(io::Error::other)?;
            file.sync_all()?;
            open_snapshot(&partial).map_err(io::Error::other)?;
            // A full volume is no reason to save no backup.
            if let Err(error) = volume::write(&self.own, LAST_BACKUP, &name) {
                warn!(%error, "cannot note the backup on the volume");
            }
            fs::rename(&partial, &whole)?;
            backup::sync_folder(dir)
        };
        write().inspect_err(|_| _ = fs::remove_file(&partial))?;
        backup_dir::prune(dir, &whole, &self.group, self.options.backup_keep)
            .map_err(|error| io::Error::other(format!("older ones cannot be deleted: {error}")))?;
        Ok(whole)
    }
}
