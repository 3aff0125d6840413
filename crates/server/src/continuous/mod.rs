//! Decides whether this member uploads the continuous backup, and tells `health` how far that is.
//! The leader uploads; a follower does so unless its leader says that it does.

pub(crate) mod findings;
mod guarding;
mod note;
pub(crate) mod source;

use std::fmt;
use std::panic::AssertUnwindSafe;
use std::sync::{Arc, Weak};
use std::time::Duration;

use backup::{Repository, Status, Uploader};
use coordinator::Core;
use coordinator::door::Door;
use coordinator::forward::{self, Forwarded, Reply};
use coordinator::verdict::check::{Check, Loads};
use coordinator::verdict::findings::Verdict;
use futures::FutureExt;
use milvus_guard::Backups as _;
use milvus_guard::advice::Restore;
use proto::members::answered::Answer;
use proto::members::asked::Call;
use proto::members::{Backup, GetBackup};
use raft::Leadership;
use state::State;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use tracing::{error, warn};

use self::note::Note;
use crate::config::{BackupConfig, Config};

/// The leader may not have answered.
const RECONSIDER: Duration = Duration::from_secs(1);
const FLUSH_WAIT: Duration = Duration::from_secs(2);
const FLUSH_LOOK: Duration = Duration::from_millis(10);

pub(crate) struct Continuous {
    config: BackupConfig,
    /// None: it makes no backup.
    note: Option<Arc<Note>>,
    /// Of a `standalone`.
    restore: Option<Restore>,
    /// Weak, since it holds the core, which holds this door.
    uploader: watch::Sender<Weak<Uploader>>,
}

impl fmt::Debug for Continuous {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.config.fmt(f)
    }
}

impl Continuous {
    pub(crate) fn new(config: &Config, restore: Option<Restore>) -> Self {
        let note = config.backup.to.as_ref().map(|to| Arc::new(Note::read(&config.data_dir, to)));
        Self { config: config.backup.clone(), note, restore, uploader: watch::Sender::default() }
    }

    /// Returns only if there is no backup to make.
    pub(crate) async fn run(
        self: Arc<Self>,
        core: Arc<Core>,
        rolled_back: Option<CancellationToken>,
    ) {
        let (Some(to), Some(note)) = (&self.config.to, &self.note) else { return };
        let noted = async {
            // Followers too: the next leader may be the one whose share is not mounted.
            while !self.remember(self.status(&core).await).await {
                sleep(RECONSIDER).await;
            }
            note.warn_of_same_disk();
        };
        tokio::join!(noted, self.upload(&core, Repository::open(to), note, rolled_back));
    }

    async fn upload(
        &self,
        core: &Arc<Core>,
        repository: Repository,
        note: &Arc<Note>,
        rolled_back: Option<CancellationToken>,
    ) {
        loop {
            wait_for_duty(core, true).await;
            let member = Arc::new(source::Member {
                core: Arc::clone(core),
                rolled_back: rolled_back.clone(),
                note: Arc::clone(note),
                last: parking_lot::Mutex::default(),
            });
            if backup::Source::applied(&*member) == 0 {
                sleep(RECONSIDER).await;
                continue;
            }
            let uploader = Arc::new(Uploader::new(repository.clone(), member, self.config.policy));
            self.uploader.send_replace(Arc::downgrade(&uploader));
            let upload = async {
                while AssertUnwindSafe(uploader.run()).catch_unwind().await.is_err() {
                    error!("the continuous backup panicked; restarting it");
                    sleep(RECONSIDER).await;
                }
            };
            tokio::select! {
                () = upload => {}
                () = uploader.watch_restores(self.restore_look()) => {}
                () = wait_for_duty(core, false) => {}
            }
        }
    }

    /// Each look into a bucket is a request that may be billed.
    const fn restore_look(&self) -> Duration {
        let is_bucket = matches!(self.config.to, Some(backup::Location::Bucket(_)));
        Duration::from_millis(if is_bucket { 3_000 } else { 250 })
    }

    /// Gives the last writes of a member that stops a moment to be uploaded.
    pub(crate) async fn flush(&self) {
        let Some(uploader) = self.uploader.borrow().upgrade() else { return };
        uploader.hurry();
        let flushed = async {
            while matches!(uploader.status(), Status { lag_ms: 1.., error: None, .. }) {
                sleep(FLUSH_LOOK).await;
            }
        };
        if timeout(FLUSH_WAIT, flushed).await.is_err() || uploader.status().lag_ms > 0 {
            warn!("this member stops before its last writes are in the continuous backup");
        }
        // A data disk that hangs must not hold up the stop.
        drop(timeout(FLUSH_WAIT, self.remember(self.own())).await);
    }

    /// False: the group is not known to have a backup in this member's place yet.
    async fn remember(&self, backup: Option<Backup>) -> bool {
        let location = self.config.to.as_ref().map(ToString::to_string);
        let stored =
            backup.filter(|it| it.through_ms > 0 && Some(&it.location) == location.as_ref());
        let Some((note, backup)) = self.note.as_ref().zip(stored) else { return false };
        note.write(&backup.timeline).await;
        true
    }

    /// Its own, or else the leader's.
    async fn status(&self, core: &Core) -> Option<Backup> {
        match self.own() {
            None if self.config.to.is_some() => {
                ask_leader(core).await.filter(|it| !it.location.is_empty())
            }
            own => own,
        }
    }

    /// None: this member does not upload.
    fn own(&self) -> Option<Backup> {
        let Status {
            timeline,
            lag_ms,
            through_ms,
            error,
            forks,
            strangers,
            rivals,
            lacks_earlier,
            ..
        } = self.uploader.borrow().upgrade()?.status();
        let (location, error) = (self.config.to.as_ref()?.to_string(), error.unwrap_or_default());
        Some(Backup {
            location,
            timeline,
            lag_ms,
            through_ms,
            error,
            forks: forks.into_iter().map(|it| it.timeline).collect(),
            strangers,
            rivals,
            lacks_earlier,
        })
    }
}

#[tonic::async_trait]
impl Door for Continuous {
    async fn answer(&self, _: &Forwarded<'_>, call: &Call) -> Option<Reply> {
        let Call::Backup(_) = call else { return None };
        let known = if self.config.to.is_some() { self.own() } else { Some(Backup::default()) };
        let answer = known.map(|backup| (0, Answer::Backup(backup)));
        Some(answer.ok_or_else(|| forward::Failed::not_ready("its backup is starting")))
    }
}

#[tonic::async_trait]
impl Check for Continuous {
    async fn judge(&self, core: &Core, state: &State, verdict: &mut Verdict) -> Loads {
        let backup = self.status(core).await;
        if let Some(backup) = &backup {
            findings::add(backup, self.config.policy.interval, verdict);
            findings::add_forks(backup, |fork| self.restore_timeline(core, fork), verdict);
        }
        verdict.backup = backup;
        if self.config.to.is_some() {
            let reach = Duration::from_millis(self.config.policy.keep_ms);
            findings::add_reach(state, "the continuous backup reaches", reach, verdict);
        }
        Loads::Ours
    }
}

async fn wait_for_duty(core: &Core, wanted: bool) {
    let mut leadership = core.raft.leadership();
    while has_duty(core).await != Some(wanted) {
        if let Ok(Err(_stopped)) = timeout(RECONSIDER, leadership.changed()).await {
            return std::future::pending().await;
        }
    }
}

/// None: as before. So a leader that loses its quorum still uploads what was committed.
async fn has_duty(core: &Core) -> Option<bool> {
    match core.raft.who_leads() {
        _ if core.raft.is_fenced() => Some(false),
        Leadership::Leader { .. } => Some(true),
        Leadership::Unknown { .. } => None,
        Leadership::Follower { .. } if !core.readiness().ready => None,
        Leadership::Follower { .. } => Some(ask_leader(core).await?.location.is_empty()),
    }
}

async fn ask_leader(core: &Core) -> Option<Backup> {
    let asked = forward::ask(core, String::new(), Call::Backup(GetBackup {}), forward::BRIEF);
    let Answer::Backup(backup) = asked.await.ok()? else { return None };
    Some(backup)
}
