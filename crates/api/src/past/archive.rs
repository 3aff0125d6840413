//! Makes past states and keeps the time line up to date. It does nothing until somebody asks, and
//! gives its states back soon after the last question.

use std::sync::Arc;
use std::time::Duration;

use coordinator::Core;
use coordinator::history::Recorded;
use coordinator::replay::Past;
use coordinator::view::View;
use net::host;
use parking_lot::Mutex;
use proto::v1::KeyVersion;
use raft::PastError;
use state::State;
use state::epoch::{Revision, Timestamp};
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep, timeout};
use tonic::{Code, Status};

use super::cache::{Bounds, Cache, Moment};
use super::timeline::Timeline;
use crate::events::kept::Kept;
use crate::status;

/// Often enough to find the records still in memory, also at the highest rate of writes.
const FOLLOW_EVERY: Duration = Duration::from_millis(250);
const CHECKPOINT_EVERY: Duration = Duration::from_secs(2);
const IDLE: Duration = Duration::from_secs(120);
/// A revision that another member has named arrives here within this time.
const LAG_WAIT: Duration = Duration::from_secs(1);
/// The first reading of the event files can take long, and a key is shown without its times then.
const DATE_WAIT: Duration = Duration::from_secs(2);
/// Records at a time: apply waits while those in memory are copied, and a file is read whole.
const FROM_MEMORY: usize = 1_024;
const FROM_FILES: usize = 65_536;
/// A replay leaves so many checkpoints on its way.
const LEGS: u64 = 4;
/// No past state is kept or restored if the process would use more of its memory than this.
const MEMORY_PERCENT: u64 = 60;
/// A generous ratio of a state in memory to its snapshot.
const RESTORED_FACTOR: u64 = 10;

/// The past of this member.
#[derive(Debug)]
pub(crate) struct Archive {
    core: Arc<Core>,
    pub(super) timeline: Mutex<Timeline>,
    cache: Mutex<Cache>,
    /// Set while the task runs that follows the present.
    last_used: Mutex<Option<Instant>>,
    reading: Semaphore,
    replaying: Arc<Semaphore>,
    pub(super) comparing: Arc<Semaphore>,
}

impl Archive {
    pub(crate) fn new(core: Arc<Core>) -> Self {
        Self {
            core,
            timeline: Mutex::default(),
            cache: Mutex::default(),
            last_used: Mutex::default(),
            reading: Semaphore::new(1),
            replaying: Arc::new(Semaphore::new(1)),
            comparing: Arc::new(Semaphore::new(1)),
        }
    }

    /// The present, with the time line brought up to it.
    pub(super) async fn present(self: &Arc<Self>) -> Result<View, Status> {
        self.touch();
        let view = self.catch_up().await?;
        self.core.gate.confirm().map(|()| view).map_err(|refusal| status::not_admitted(&refusal))
    }

    /// The same, once this member has a revision.
    async fn reached(self: &Arc<Self>, revision: Revision) -> Result<View, Status> {
        if revision.0 == 0 || self.core.views.at_revision(revision, LAG_WAIT).await.is_err() {
            let newest = self.core.views.now().state.revision();
            let allowed = format!("must be from 1 to this member's present revision, {newest}");
            return Err(status::bad_field("revision", revision, &allowed));
        }
        self.present().await
    }

    /// Fills in when they were written.
    pub(crate) async fn date(self: &Arc<Self>, versions: &mut [KeyVersion]) {
        let _as_far_as_it_got = timeout(DATE_WAIT, self.present()).await;
        let timeline = self.timeline.lock();
        for version in versions {
            version.at_ms = timeline.written_ms(version.mod_revision, super::asked());
        }
    }

    /// The log index from which on states can be made.
    pub(super) fn oldest_index(&self) -> u64 {
        let reach = self.core.raft.reach();
        let checkpoint = self.cache.lock().checkpoints.range(reach.floor..).next().map(|it| *it.0);
        reach.bases.into_iter().chain(checkpoint).min().unwrap_or(u64::MAX)
    }

    pub(super) async fn time_of(self: &Arc<Self>, revision: Revision) -> Result<Timestamp, Status> {
        if let Some(at) = self.cache.lock().moment(revision).and_then(|it| it.view.past) {
            return Ok(at);
        }
        self.reached(revision).await?;
        Ok(self.record(revision).await.ok_or_else(|| gone(revision))?.record.at)
    }

    pub(super) async fn record(&self, revision: Revision) -> Option<Recorded> {
        self.core.records_after(Revision(revision.0.checked_sub(1)?), 1).await?.pop()
    }

    pub(super) async fn moment(
        self: &Arc<Self>,
        revision: Revision,
    ) -> Result<Arc<Moment>, Status> {
        self.touch();
        if let Some(moment) = self.cache.lock().moment(revision) {
            return Ok(moment);
        }
        let present = self.reached(revision).await?;
        let turn = Arc::clone(&self.replaying).acquire_owned().await;
        if let Some(moment) = self.cache.lock().moment(revision) {
            return Ok(moment);
        }
        // In a task of its own, so that a caller who gives up and asks again finds the work done.
        let this = Arc::clone(self);
        let made = host::spawn(async move {
            let made = this.make(revision, present).await;
            this.touch();
            this.trim().await;
            drop(turn);
            made
        });
        made.await.map_err(|_| status::stopping())?
    }

    async fn make(&self, revision: Revision, present: View) -> Result<Arc<Moment>, Status> {
        let is_present = present.state.revision() == revision;
        let view = match self.record(revision).await {
            Some(Recorded { index, record }) => {
                let state =
                    if is_present { present.state } else { self.replay(revision, index).await? };
                View { state, index, term: record.term.0, past: Some(record.at) }
            }
            None if is_present => View { past: Some(present.state.now()), ..present },
            None => return Err(gone(revision)),
        };
        let recorded = self.timeline.lock().marks.ended_until(revision);
        let ended = self.core.history.ended.until(revision, recorded);
        let moment = Arc::new(Moment { view, ended });
        self.cache.lock().keep(&moment);
        Ok(moment)
    }

    /// The state at a revision, whose command is in the log entry at `index`.
    async fn replay(&self, revision: Revision, index: u64) -> Result<Arc<State>, Status> {
        let (mut at, mut past) = self.base(revision, index).await?;
        let leg = index.saturating_sub(at).div_ceil(LEGS);
        // The last entry may be applied only in part, so no checkpoint follows it.
        while at < index {
            self.checkpoint(at, Arc::new(past.state.clone()));
            let to = at.saturating_add(leg).min(index);
            let further = self.core.raft.replay_after(past, at, to).await;
            past = further.map_err(|error| self.failed(revision, at, &error))?;
            at = to;
        }
        if past.state.revision() == revision {
            Ok(Arc::new(past.state))
        } else {
            Err(gone(revision))
        }
    }

    /// Any checkpoint is better than a snapshot, whose state shares nothing with the others.
    async fn base(&self, revision: Revision, index: u64) -> Result<(u64, Past), Status> {
        let (reach, mut past) = (self.core.raft.reach(), Past::until(revision, None));
        let nearest = {
            let cache = self.cache.lock();
            let mut usable = cache.checkpoints.range(reach.floor..);
            usable.rfind(|it| it.1.revision() <= revision).map(|it| (*it.0, Arc::clone(it.1)))
        };
        if let Some((at, state)) = nearest {
            past.state = State::clone(&state);
            return Ok((at, past));
        }
        let earlier = reach.bases.into_iter().filter(|at| *at <= index).max();
        let at = earlier.ok_or_else(|| gone(revision))?;
        let needed = reach.snapshot_bytes.saturating_mul(RESTORED_FACTOR);
        if !host::spawn_blocking(move || has_room(needed)).await.unwrap_or(false) {
            let text = format!(
                "this member has too little free memory to restore revision {revision} beside its \
                own state; choose a later moment, or give it more memory"
            );
            return Err(status::with_reason(Code::OutOfRange, "PAST_GONE", text, Vec::new()));
        }
        let restored = self.core.raft.replay(past, at).await;
        Ok((at, restored.map_err(|error| self.failed(revision, at, &error))?))
    }

    /// A purge does not wait for a replay.
    fn failed(&self, revision: Revision, after: u64, error: &PastError) -> Status {
        if matches!(error, PastError::Gone { .. }) || after < self.core.raft.reach().floor {
            return gone(revision);
        }
        status::internal(format!("{error}; ask another member"))
    }

    fn checkpoint(&self, index: u64, state: Arc<State>) {
        self.cache.lock().checkpoints.entry(index).or_insert(state);
    }

    fn touch(self: &Arc<Self>) {
        if self.last_used.lock().replace(Instant::now()).is_none() {
            let this = Arc::clone(self);
            host::spawn(async move { this.core.stop.run_until_cancelled(this.follow()).await });
        }
    }

    async fn follow(self: &Arc<Self>) {
        let mut due = Instant::now();
        while self.last_used.lock().take_if(|at| at.elapsed() >= IDLE).is_none() {
            if let Ok(present) = self.catch_up().await
                && Instant::now() >= due
            {
                due = Instant::now() + CHECKPOINT_EVERY;
                // A member without a group may yet begin with a restored state.
                if present.state.revision().0 > 0 {
                    self.checkpoint(present.index, present.state);
                }
                self.trim().await;
            }
            sleep(FOLLOW_EVERY).await;
        }
        self.trim().await;
    }

    async fn trim(self: &Arc<Self>) {
        let this = Arc::clone(self);
        let trimmed = host::spawn_blocking(move || {
            let is_used = this.last_used.lock().is_some();
            let bounds = if is_used && has_room(0) {
                Bounds::of(&this.core.views.now().state)
            } else {
                Bounds::NOTHING
            };
            let floor = this.core.raft.reach().floor;
            let _freed_outside_the_lock = this.cache.lock().trim(bounds, floor);
        });
        let _stopping = trimmed.await;
    }

    async fn catch_up(self: &Arc<Self>) -> Result<View, Status> {
        let _turn = self.reading.acquire().await;
        let present = self.core.views.now();
        let next = || Revision(self.timeline.lock().last().0.saturating_add(1));
        let mut kept = Kept::from(&self.core, &present, next());
        loop {
            let in_memory = self.core.history.bounds().1.is_some_and(|oldest| oldest <= next());
            let most = if in_memory { FROM_MEMORY } else { FROM_FILES };
            let Some(records) = kept.next(most).await else { return Ok(present) };
            let (this, state) = (Arc::clone(self), Arc::clone(&present.state));
            let taken = host::spawn_blocking(move || {
                for some in records.chunks(FROM_MEMORY) {
                    this.timeline.lock().take(some, &state, &this.core.history.ended);
                }
            });
            taken.await.map_err(|_| status::stopping())?;
        }
    }
}

fn gone(revision: Revision) -> Status {
    let why =
        "this member no longer has it; `quorate events --notable` says how far back it reaches";
    status::past_gone(revision, why)
}

/// Where the system does not tell, only the number of states is bounded.
fn has_room(more_bytes: u64) -> bool {
    memory::system::resident_bytes().zip(memory::system::limit_bytes()).is_none_or(
        |(resident, limit)| {
            // Another state takes no more than the process that holds the present one.
            resident.saturating_add(more_bytes.min(resident)) <= limit / 100 * MEMORY_PERCENT
        },
    )
}
