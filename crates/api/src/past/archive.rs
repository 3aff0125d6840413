//! Makes past states and keeps the time line up to date. It does nothing until somebody asks, and
//! gives its states back soon after the last question.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use coordinator::Core;
use coordinator::history::Recorded;
use coordinator::replay::{Allowance, Beside, Stop};
use coordinator::view::View;
use memory::Reader;
use net::host;
use parking_lot::Mutex;
use proto::v1::KeyVersion;
use raft::PastError;
use state::State;
use state::epoch::{Revision, Timestamp};
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep, timeout};
use tonic::Status;

use super::cache::{Cache, Moment};
use super::rewind;
use super::timeline::Timeline;
use crate::dated::Dated;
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
/// A replay leaves so many checkpoints on its way.
const LEGS: u64 = 4;
/// What a reader has freed is given back to the system by then, and the budget has seen that.
const MEASURED_AFTER: Duration = Duration::from_millis(1_300);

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
        self.admitted_view().map(|_| view)
    }

    /// The present without the time line, whose first reading takes all event files.
    pub(super) fn admitted_view(&self) -> Result<View, Status> {
        self.core.gate.confirm().map_err(|refusal| status::not_admitted(&refusal))?;
        Ok(self.core.views.now())
    }

    /// Waits until this member has a revision.
    async fn reach(&self, revision: Revision) -> Result<(), Status> {
        if revision.0 == 0 || self.core.views.at_revision(revision, LAG_WAIT).await.is_err() {
            let newest = self.core.views.now().state.revision();
            let allowed = format!("must be from 1 to this member's present revision, {newest}");
            return Err(status::bad_field("revision", revision, &allowed));
        }
        Ok(())
    }

    /// Fills in when they were written.
    pub(crate) async fn date(self: &Arc<Self>, versions: &mut [KeyVersion]) {
        let _as_far_as_it_got = timeout(DATE_WAIT, self.present()).await;
        let timeline = self.timeline.lock();
        for version in versions {
            let written_ms = timeline.written_ms(version.mod_revision, super::asked());
            version.at_ms = written_ms.dated(&self.core.calendar()).map(|ms| ms - ms % 1_000);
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
        self.reach(revision).await?;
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
        self.reach(revision).await?;
        self.present().await?;
        let turn = Arc::clone(&self.replaying).acquire_owned().await;
        if let Some(moment) = self.cache.lock().moment(revision) {
            return Ok(moment);
        }
        // In a task of its own, so that a caller who gives up and asks again finds the work done.
        let this = Arc::clone(self);
        let made = host::spawn(async move {
            let is_short = |made: &Result<_, Status>| {
                made.as_ref().is_err_and(|it| it.code() == tonic::Code::ResourceExhausted)
            };
            let had_states = !this.cache.lock().checkpoints.is_empty();
            let mut made = this.make(revision).await;
            if is_short(&made) && had_states {
                this.give_way().await;
                made = this.make(revision).await;
            }
            this.touch();
            this.trim(is_short(&made)).await;
            drop(turn);
            made
        });
        made.await.map_err(|_| status::stopping())?
    }

    /// The state as it was at a revision.
    pub(crate) async fn state(self: &Arc<Self>, revision: Revision) -> Result<Arc<State>, Status> {
        Ok(Arc::clone(&self.moment(revision).await?.view.state))
    }

    /// Lets go of all past states, for work that needs their memory.
    pub(super) async fn give_way(self: &Arc<Self>) {
        self.trim(true).await;
        sleep(MEASURED_AFTER).await;
    }

    async fn make(&self, revision: Revision) -> Result<Arc<Moment>, Status> {
        let reader = self.cache.lock().reader(&self.core.budget);
        let present = self.core.views.now();
        let is_present = present.state.revision() == revision;
        let view = match self.record(revision).await {
            Some(Recorded { index, record }) => {
                let state = match is_present {
                    true => present.state,
                    false => self.replay(present.state, (revision, index), &reader).await?,
                };
                View { state, index, term: record.term.0, past: Some(record.at) }
            }
            None if is_present => View { past: Some(present.state.now()), ..present },
            None => return Err(gone(revision)),
        };
        let recorded = self.timeline.lock().marks.ended_until(revision);
        let ended = self.core.history.ended.until(revision, recorded);
        let moment = Arc::new(Moment { view, ended });
        if let Some(cache) = self.cache.lock().of(&reader) {
            cache.keep(&moment);
        }
        Ok(moment)
    }

    /// The state at a revision, whose command is in the log entry at `index`.
    async fn replay(
        &self,
        present: Arc<State>,
        (revision, index): (Revision, u64),
        reader: &Arc<Reader>,
    ) -> Result<Arc<State>, Status> {
        let (budget, stop) = (self.core.budget.clone(), OnceLock::new());
        let used_bytes = budget.usage().used_bytes;
        let allowance = Arc::new(Allowance { budget, reader: Arc::clone(reader), stop });
        let failed = |after, error| match allowance.stop.get() {
            Some(stop) => self.stopped(revision, *stop, used_bytes),
            None => self.failed(revision, after, &error),
        };
        let (mut at, nearest) = self.base(revision, index).ok_or_else(|| gone(revision))?;
        let like = rewind::nearest(&self.core, &present, revision).await;
        drop(present);
        let first = nearest.as_deref().map_or_else(|| State::new(0), State::clone);
        let mut past = Beside::new(first, revision, like, Arc::clone(&allowance));
        if nearest.is_none() {
            past = self.core.raft.replay(past, at).await.map_err(|error| failed(at, error))?;
        }
        let leg = index.saturating_sub(at).div_ceil(LEGS);
        // The last entry may be applied only in part, so no checkpoint follows it. One precedes it,
        // because the revision before is often asked for next.
        while at < index {
            self.checkpoint(at, past.state(), reader);
            let to = at.saturating_add(leg).min(index - 1).max(at + 1);
            let further = self.core.raft.replay_after(past, at, to).await;
            (past, at) = (further.map_err(|error| failed(at, error))?, to);
        }
        Some(past.state()).filter(|it| it.revision() == revision).ok_or_else(|| gone(revision))
    }

    /// The log index at which a replay begins, and the checkpoint there. Any checkpoint is better
    /// than a snapshot, which has to be read whole.
    fn base(&self, revision: Revision, index: u64) -> Option<(u64, Option<Arc<State>>)> {
        let (reach, cache) = (self.core.raft.reach(), self.cache.lock());
        match cache.checkpoints.range(reach.floor..).rfind(|it| it.1.revision() <= revision) {
            Some((at, state)) => Some((*at, Some(Arc::clone(state)))),
            None => Some((reach.bases.into_iter().filter(|at| *at <= index).max()?, None)),
        }
    }

    /// A purge does not wait for a replay.
    fn failed(&self, revision: Revision, after: u64, error: &PastError) -> Status {
        if matches!(error, PastError::Gone { .. }) || after < self.core.raft.reach().floor {
            return gone(revision);
        }
        status::internal(format!("{error}; ask another member"))
    }

    fn stopped(&self, revision: Revision, stop: Stop, used_bytes: u64) -> Status {
        let Stop::Short(shortage) = stop else { return status::reader_ended() };
        let taken_mib = self.core.budget.usage().used_bytes.saturating_sub(used_bytes) >> 20;
        status::memory_short(format!(
            "revision {revision} differs too much from the present to be held beside it. It had \
             taken {taken_mib} MiB, and for its next step there is {shortage}. Choose a later \
             moment, give this member more memory, or read the continuous backup instead"
        ))
    }

    fn checkpoint(&self, index: u64, state: Arc<State>, reader: &Arc<Reader>) {
        if let Some(cache) = self.cache.lock().of(reader) {
            cache.checkpoints.entry(index).or_insert(state);
        }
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
            if self.catch_up().await.is_ok() && Instant::now() >= due {
                due = Instant::now() + CHECKPOINT_EVERY;
                self.checkpoint_present();
                self.trim(false).await;
            }
            let reader = self.cache.lock().present_reader();
            match reader {
                Some(reader) if timeout(FOLLOW_EVERY, reader.ended()).await.is_ok() => {
                    self.trim(true).await;
                    due = Instant::now() + CHECKPOINT_EVERY;
                }
                Some(_) => {}
                None => sleep(FOLLOW_EVERY).await,
            }
        }
        self.trim(true).await;
    }

    fn checkpoint_present(&self) {
        // A member without a group may yet begin with a restored state.
        if self.core.views.now().state.revision().0 > 0 {
            let reader = self.cache.lock().reader(&self.core.budget);
            let present = self.core.views.now();
            if present.state.revision().0 > 0 {
                self.checkpoint(present.index, present.state, &reader);
            }
        }
    }

    /// Freeing takes time, so it is done on another thread, and outside the lock.
    async fn trim(self: &Arc<Self>, is_whole: bool) {
        let floor = self.core.raft.reach().floor;
        let spare = match is_whole {
            true => std::mem::take(&mut *self.cache.lock()),
            false => self.cache.lock().trim(floor),
        };
        let _stopping = host::spawn_blocking(move || drop(spare)).await;
    }

    async fn catch_up(self: &Arc<Self>) -> Result<View, Status> {
        let _turn = self.reading.acquire().await;
        let next = || Revision(self.timeline.lock().last().0.saturating_add(1));
        let goal = self.core.views.now().state.revision();
        loop {
            // Anew for each batch: a state that is held keeps what later writes replace.
            let present = self.core.views.now();
            let Some(records) = Kept::from(&self.core, &present, next()).next().await else {
                return Ok(present);
            };
            let (this, state) = (Arc::clone(self), Arc::clone(&present.state));
            let taken = host::spawn_blocking(move || {
                this.timeline.lock().take(&records, &state, &this.core.history.ended);
            });
            taken.await.map_err(|_| status::stopping())?;
            if next() > goal {
                return Ok(present);
            }
        }
    }
}

fn gone(revision: Revision) -> Status {
    let why =
        "this member no longer has it; `quorate events --notable` says how far back it reaches";
    status::past_gone(revision, why)
}
