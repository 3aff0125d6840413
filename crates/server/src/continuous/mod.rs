//! Decides whether this member uploads the continuous backup, and tells `health` how far that is.
//! The leader uploads; a follower does so unless its leader says that it does.

pub(crate) mod source;

use std::fmt;
use std::panic::AssertUnwindSafe;
use std::sync::{Arc, Weak};
use std::time::Duration;

use backup::{Repository, Status, Uploader};
use coordinator::Core;
use coordinator::door::{Door, Loads};
use coordinator::forward::{self, Forwarded, Reply};
use coordinator::verdict::findings::{Reason, Verdict};
use futures::FutureExt;
use proto::members::answered::Answer;
use proto::members::asked::Call;
use proto::members::{Backup, GetBackup};
use raft::Leadership;
use state::{State, level};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use tracing::{error, warn};

use crate::config::BackupConfig;

/// The level may have risen, or the leader may not have answered.
const RECONSIDER: Duration = Duration::from_secs(1);
/// Beyond the interval.
const LATE: Duration = Duration::from_millis(4_250);
const FLUSH_WAIT: Duration = Duration::from_secs(2);
const FLUSH_LOOK: Duration = Duration::from_millis(10);
const REMEDY: &str = "check that `backup.to` can be reached and written, and has room for \
    `backup.keep_bytes`; the backup then catches up by itself";
const FORK_REMEDY: &str = "if these disks are the old ones, stop Milvus now and restore the other \
    timeline; otherwise stop the copy, and move that timeline's folder away";

pub(crate) struct Continuous {
    config: BackupConfig,
    /// Weak, since it holds the core, which holds this door.
    uploader: watch::Sender<Weak<Uploader>>,
}

impl fmt::Debug for Continuous {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.config.fmt(f)
    }
}

impl Continuous {
    pub(crate) fn new(config: &BackupConfig) -> Self {
        Self { config: config.clone(), uploader: watch::Sender::default() }
    }

    /// Returns only if there is no backup to make.
    pub(crate) async fn run(
        self: Arc<Self>,
        core: Arc<Core>,
        rolled_back: Option<CancellationToken>,
    ) {
        let Some(repository) = self.config.to.as_ref().map(Repository::open) else { return };
        loop {
            wait_for_duty(&core, true).await;
            let member = Arc::new(source::Member {
                core: Arc::clone(&core),
                rolled_back: rolled_back.clone(),
            });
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
                () = wait_for_duty(&core, false) => {}
            }
        }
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
    }

    /// None: this member does not upload.
    fn own(&self) -> Option<Backup> {
        let Status { timeline, lag_ms, through, error, forks } =
            self.uploader.borrow().upgrade()?.status();
        let (location, error) = (self.config.to.as_ref()?.to_string(), error.unwrap_or_default());
        Some(Backup { location, timeline, lag_ms, through_ms: through.time_ms, error, forks })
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

    async fn judge(&self, core: &Core, state: &State, verdict: &mut Verdict) -> Loads {
        let mut backup = self.own();
        if backup.is_none() && self.config.to.is_some() && state.level() >= level::BACKUP_STATUS {
            backup = ask_leader(core).await.filter(|it| !it.location.is_empty());
        }
        if let Some(Backup { location, lag_ms, through_ms, error, .. }) = &backup
            && (!error.is_empty()
                || Duration::from_millis(*lag_ms) > self.config.policy.interval + LATE)
        {
            // A new leader that cannot list the backup does not know where that ends.
            let (least, seconds) =
                (if *through_ms == 0 { "at least " } else { "" }, lag_ms / 1_000);
            let behind =
                format!("the continuous backup to {location} is {least}{seconds} s behind");
            let text = if error.is_empty() { behind } else { format!("{behind}: {error}") };
            verdict.add(Reason::BackupLate, || (text, REMEDY));
        }
        if let Some(Backup { timeline, forks, .. }) =
            backup.as_ref().filter(|it| !it.forks.is_empty())
        {
            let text = format!(
                "a copy of this group's disks has run, or it runs on an old copy: it backs up to \
                 timeline {timeline}, and lacks writes that are in {}",
                forks.join(", ")
            );
            verdict.add(Reason::BackupForked, || (text, FORK_REMEDY));
        }
        verdict.backup = backup;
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
    let can_ask = core.views.now().state.level() >= level::BACKUP_STATUS;
    match core.raft.who_leads() {
        _ if core.raft.is_fenced() => Some(false),
        Leadership::Leader { .. } => Some(true),
        Leadership::Unknown { .. } => None,
        Leadership::Follower { .. } if !core.readiness().ready => None,
        Leadership::Follower { .. } if can_ask => Some(ask_leader(core).await?.location.is_empty()),
        Leadership::Follower { .. } => Some(true),
    }
}

async fn ask_leader(core: &Core) -> Option<Backup> {
    let asked = forward::ask(core, String::new(), Call::Backup(GetBackup {}), forward::BRIEF);
    let Answer::Backup(backup) = asked.await.ok()? else { return None };
    Some(backup)
}
