//! Keeps a backup up to date with a member's log. It reads that log like any other reader and
//! queues nothing, so a store that is slow or away costs neither a write nor memory.

mod checking;
mod joining;
mod outliving;
mod plan;
mod progress;
mod upkeep;

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use raft::{AppliedEntry, Lineage, PastError};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until, timeout_at};
use tracing::{debug, info, warn};

use self::progress::Progress;
pub use self::progress::{Fork, Status};
use crate::error::{Error, Fault};
use crate::object::Point;
use crate::piece::{Piece, mark};
use crate::repository::Repository;
use crate::snapshot::{Content, Measured};
use crate::timeline::Timeline;

const RETRY_MIN: Duration = Duration::from_millis(100);
const RETRY_MAX: Duration = Duration::from_secs(5);
/// A store that refuses every snapshot must not keep a processor busy making them.
const REST_PER_SNAPSHOT: u32 = 10;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Policy {
    /// The least time between two uploads of the log.
    pub interval: Duration,
    pub keep_ms: u64,
    pub keep_bytes: u64,
}

#[derive(Debug, Clone)]
pub struct Group {
    pub cluster_id: String,
    pub generation: u16,
    pub lineage: Option<Lineage>,
}

/// A state that is held for a snapshot.
pub struct Frozen {
    pub index: u64,
    pub time_ms: u64,
    pub revision: u64,
    pub content: Content,
}

/// The member whose log is backed up.
#[tonic::async_trait]
pub trait Source: Send + Sync {
    fn group(&self) -> Group;

    /// The index of its last applied entry.
    fn applied(&self) -> u64;

    /// An empty group begins no timeline: it may have been started in place of a lost one.
    fn has_data(&self) -> bool;

    /// Whether its group is known to have had a backup in this place, before this uploader began.
    fn had_backup(&self) -> bool {
        false
    }

    /// The index by which its members last changed. Only a snapshot names them, so a restore into
    /// the same members needs one from then on.
    fn regrouped_at(&self) -> u64 {
        0
    }

    /// Resolves when that has risen.
    async fn regrouped(&self) {
        std::future::pending().await
    }

    /// Log time.
    fn now_ms(&self) -> u64;

    /// What the group's clock showed at a log time.
    fn time_of_day(&self, log_ms: u64) -> u64 {
        log_ms
    }

    /// Resolves once a later entry is applied.
    async fn passed(&self, index: u64);

    /// Resolves once it has applied all that its group has committed so far.
    async fn catch_up(&self) -> Result<(), String>;

    /// As `raft::Handle::entries`.
    async fn entries(&self, first: u64, last: u64) -> Result<Vec<AppliedEntry>, PastError>;

    fn freeze(&self) -> Frozen;

    /// The backup had writes of its group that it lacks before it uploaded anything. If this
    /// resolves, it goes on in a new timeline.
    async fn outdated(&self) {}
}

/// Several may run for one group at a time, as after a change of leader: they upload the same
/// committed entries.
pub struct Uploader {
    repository: Repository,
    source: Arc<dyn Source>,
    policy: Policy,
    progress: Mutex<Progress>,
    /// The names of the objects that were read back, and when.
    sound: Mutex<BTreeMap<String, Instant>>,
    next_check: Mutex<Instant>,
    next_snapshot: Mutex<Instant>,
    is_hurried: watch::Sender<bool>,
}

impl Uploader {
    #[must_use]
    pub fn new(repository: Repository, source: Arc<dyn Source>, policy: Policy) -> Self {
        // Early, or a member that restarts often would never get to it.
        let next_check = Mutex::new(Instant::now() + checking::period(policy) / 8);
        let (progress, next_snapshot) = (Mutex::default(), Mutex::new(Instant::now()));
        let (sound, is_hurried) = (Mutex::default(), watch::Sender::default());
        Self { repository, source, policy, progress, sound, next_check, next_snapshot, is_hurried }
    }

    /// From now on it does not wait for the interval.
    pub fn hurry(&self) {
        self.is_hurried.send_replace(true);
    }

    #[must_use]
    pub fn status(&self) -> Status {
        self.progress.lock().status(&*self.source)
    }

    /// Never returns, and may be dropped at any moment.
    pub async fn run(&self) {
        let mut pause = RETRY_MIN;
        loop {
            self.progress.lock().observe(&*self.source);
            let Err(error) = self.follow().await;
            self.progress.lock().waiting_since = None;
            let before = self.progress.lock().error.replace(error.to_string());
            if before.is_none() {
                warn!(%error, "the continuous backup failed; retrying");
                pause = RETRY_MIN;
            }
            sleep(pause).await;
            pause = RETRY_MAX.min(pause * 2);
        }
    }

    /// Each attempt begins with a listing: the store may have come back with less than it had.
    async fn follow(&self) -> Result<Infallible, Error> {
        let timeline = self.join().await?;
        // The store may be full of what is due to go.
        if self.progress.lock().error.is_some()
            && let Err(error) = self.prune(&timeline).await
        {
            debug!(%error, "cannot prune the continuous backup");
        }
        let (from, base) = self.starting_point(&timeline).await?;
        let mut log = pin!(self.upload_log(&timeline, from));
        if let Some(base) = base {
            // Side by side, or a busy log would be purged again before the snapshot is stored.
            let mut snapshot = pin!(self.upload_snapshot(&timeline, from, base));
            tokio::select! {
                biased;
                stored = &mut snapshot => stored?,
                failed = &mut log => return snapshot.await.and(failed),
            }
            self.progress.lock().anchor();
        }
        let (listed, listings) = watch::channel(Timeline::default());
        tokio::select! {
            biased;
            failed = log => failed,
            failed = self.keep_checking(&timeline, listed) => failed,
            failed = self.keep_up(listings) => failed,
        }
    }

    /// The end of the backup if the log still goes on from there, otherwise a new snapshot.
    async fn starting_point(&self, timeline: &Timeline) -> Result<(Point, Option<Frozen>), Error> {
        // A snapshot leads past an entry that the store does not take. If that fails as well, the
        // next attempt tries the entry again, so that a raised limit leaves no gap.
        let too_large = self.progress.lock().too_large_after.take();
        if let Some(reach) = timeline.reach().filter(|it| Some(it.index) != too_large) {
            let is_current = reach.index >= self.source.applied();
            let next = if is_current { None } else { self.entry(reach.index + 1).await? };
            if is_current || next.is_some() {
                let since_ms = next.map(|entry| entry.meta.stamp_ms).filter(|stamp| *stamp > 0);
                self.progress.lock().resume(reach, is_current, since_ms);
                return Ok((reach, None));
            }
        }
        self.progress.lock().lose_anchor(timeline.reach(), self.source.now_ms());
        let rested = *self.next_snapshot.lock();
        sleep_until(rested).await;
        let (from, base) = self.freeze().await?;
        self.progress.lock().advance(from, None);
        Ok((from, Some(base)))
    }

    async fn upload_log(&self, timeline: &Timeline, mut at: Point) -> Result<Infallible, Error> {
        let mut due = Instant::now();
        loop {
            self.source.passed(at.index).await;
            self.progress.lock().observe(&*self.source);
            drop(timeout_at(due, self.is_hurried.subscribe().wait_for(|it| *it)).await);
            due = Instant::now() + self.policy.interval;
            let (read_ms, last) = (self.source.now_ms(), self.source.applied());
            while at.index < last {
                let entries = self.source.entries(at.index + 1, last).await?;
                let piece = Piece { after: at, entries };
                let time_of_day = |log_ms| self.source.time_of_day(log_ms);
                let written = self.repository.write_beginning(timeline, piece, time_of_day).await;
                if let Err(Fault::TooLarge(_)) = written {
                    self.progress.lock().too_large_after = Some(at.index);
                }
                at = written?.end;
                let since_ms = if at.index < last { at.time_ms } else { read_ms };
                let is_behind = at.index < self.source.applied();
                self.progress.lock().advance(at, is_behind.then_some(since_ms));
            }
        }
    }

    async fn freeze(&self) -> Result<(Point, Frozen), Error> {
        let frozen = self.source.freeze();
        let (index, time_ms) = (frozen.index, frozen.time_ms);
        let mark = self.entry(index).await?.as_ref().map_or(0, mark);
        Ok((Point { index, mark, time_ms }, frozen))
    }

    async fn upload_snapshot(&self, to: &Timeline, at: Point, frozen: Frozen) -> Result<(), Error> {
        let begun = Instant::now();
        let content = Measured::of(frozen.content).await?;
        *self.next_snapshot.lock() = begun + begun.elapsed() * REST_PER_SNAPSHOT;
        let end = (at, self.source.time_of_day(at.time_ms));
        let bytes = self.repository.write_snapshot(to, end, frozen.revision, content).await?.bytes;
        *self.next_snapshot.lock() = Instant::now();
        self.progress.lock().has_stored = true;
        info!(timeline = to.name, index = at.index, bytes, "uploaded a snapshot");
        Ok(())
    }

    /// None: it is purged.
    async fn entry(&self, index: u64) -> Result<Option<AppliedEntry>, Error> {
        match self.source.entries(index, index).await {
            Err(PastError::Gone { .. }) => Ok(None),
            other => Ok(other?.pop()),
        }
    }
}

impl From<PastError> for Error {
    fn from(error: PastError) -> Self {
        Self::Member(match error {
            PastError::Gone { .. } => "the log was purged before it was uploaded".into(),
            PastError::Unreadable(why) => format!("the log cannot be read: {why}"),
        })
    }
}
