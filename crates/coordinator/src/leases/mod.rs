//! Keeps the leases of the key space while this member leads: hears renewals, logs silence, expires
//! the dead. The arithmetic is in `leader::silence`; renewals are forwarded by any member.

pub mod memory;
pub mod renewal_tracker;
pub(crate) mod replication;
mod roll_call;

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::{MappedMutexGuard, Mutex, MutexGuard};
use proto::members::Heard;
use state::State;
use state::command::Command;
use state::epoch::Term;
use state::keys::command::KeysCommand;
use state::keys::record::{Lease, LeaseId, LeaseRef};
use tokio::sync::{broadcast, mpsc, watch};
use tokio::time::timeout;
use tracing::{info, warn};

use self::renewal_tracker::RenewalTracker;
use self::replication::Known;
use crate::clock::Clock;
use crate::leader::renewals::{self, Measured, Renewal};
use crate::leader::silence::{Accounted, Observation, Renewable, SilenceMeter};
use crate::leader::{LeaderTerm, Parts};
use crate::limits;

/// Between two looks at who is silent.
const LOOK: Duration = Duration::from_millis(500);
/// Clients renew after a third of the ttl, and look every half second whether it has passed.
const RHYTHM_MS: u64 = 1_000;
/// Clients count from when they are told, which is later than when they are heard.
const GRACE_MS: u64 = 500;
/// How long a renewal waits for a majority that is late.
const REMEMBER_WAIT: Duration = Duration::from_secs(1);
/// How long a late renewal waits for the log.
const LOG_WAIT: Duration = Duration::from_millis(500);
/// Batches of renewals that a listener may be behind. What it misses comes again within the ttl.
const LISTENER_LAG_MAX: usize = 4_096;
/// Silence may be older than this process, which local time is counted from.
const ORIGIN_MS: u64 = 1 << 50;

type SecondsLeft = BTreeMap<LeaseRef, u64>;

/// Local time as leases are measured with.
pub(crate) fn local_ms(clock: &Clock) -> u64 {
    ORIGIN_MS.saturating_add(clock.local_ms())
}

impl Renewable for LeaseRef {
    /// Its renewal would have taken the silence back.
    const STAYS_SILENT: bool = true;
    const SETTLE_MS: u64 = 2_000;

    fn all(state: &State) -> impl Iterator<Item = (Self, Accounted)> {
        let leases = state.keys().leases();
        leases.map(|(id, lease)| (Self { lease: *id, granted: lease.granted }, accounted(lease)))
    }

    fn accounted(self, state: &State) -> Option<Accounted> {
        state.keys().live_lease(self).map(accounted)
    }

    /// A little more than a third of the ttl, the rhythm of clients: what is healthy must write
    /// nothing. What a leader does not know of the time before it adds to the life of the dead, so
    /// it is no more than that.
    fn silent_after_ms(ttl_ms: u64, _here: bool) -> u64 {
        (ttl_ms / 3).saturating_add(RHYTHM_MS).min(ttl_ms / 2)
    }

    /// Half the ttl, and what is collected between two reports.
    fn step_max_ms(_state: &State, ttl_ms: u64) -> u64 {
        (ttl_ms / 2).saturating_add(Self::step_min_ms(ttl_ms))
    }

    /// A twentieth of the ttl: what a change of leader can lose of silence once it counts.
    fn step_min_ms(ttl_ms: u64) -> u64 {
        (ttl_ms / 20).max(1_000)
    }

    /// The numbers of each leader begin anew.
    fn reports(_state: &State) -> u64 {
        0
    }

    fn report(leader_term: Term, seq: u64, found: Observation<Self>) -> Command {
        let Observation { silent, renewed } = found;
        Command::Keys(KeysCommand::LeasesObserved { leader_term, seq, silent, renewed })
    }
}

const fn accounted(lease: &Lease) -> Accounted {
    let ttl_ms = lease.ttl_ms();
    let ends_after_ms = ttl_ms.saturating_add(GRACE_MS);
    Accounted { ttl_ms, silent_ms: lease.silent_ms, ends_after_ms }
}

/// The leases as this leadership hears them.
#[derive(Debug)]
pub struct Leases {
    parts: Parts,
    term: Term,
    tracker: Mutex<RenewalTracker>,
    /// Number of the last that members are to remember.
    number: watch::Sender<u64>,
    /// What they do remember.
    known: watch::Sender<Known>,
    renewals: mpsc::Sender<Renewal<LeaseRef>>,
    listeners: broadcast::Sender<Arc<[LeaseId]>>,
    /// From the last write to this leadership: all that a restarted group knows of its outage.
    log_gap_ms: u64,
    outage_ms: OnceLock<u64>,
}

impl Leases {
    /// Measures every lease from now, on top of its accounted silence.
    #[must_use]
    pub(crate) fn start(
        parts: &Parts,
        term: Term,
        log_gap_ms: u64,
    ) -> (Self, mpsc::Receiver<Renewal<LeaseRef>>) {
        let (renewals, receiver) = mpsc::channel(limits::SUBMISSIONS_MAX);
        let state = parts.views.now().state;
        let leases = Self {
            parts: parts.clone(),
            term,
            tracker: Mutex::new(RenewalTracker::start(&state, local_ms(&parts.clock))),
            number: watch::Sender::default(),
            known: watch::Sender::default(),
            renewals,
            listeners: broadcast::Sender::new(LISTENER_LAG_MAX),
            log_gap_ms,
            outage_ms: OnceLock::new(),
        };
        (leases, receiver)
    }

    /// These leases are renewed. One answer for each, in order: its ttl in seconds, or none when
    /// there is no such lease. None at all: this leader can't promise anything, and another may
    /// lead by now; whoever asks must not be told that its lease is gone.
    pub async fn renew(&self, leases: &[LeaseId]) -> Option<Vec<Option<u64>>> {
        self.announce(leases);
        let found = self.find(leases).await?;
        let named: Vec<LeaseRef> = found.iter().flatten().copied().collect();
        let mut shortened = BTreeMap::new();
        if !named.is_empty() {
            let (number, left_s) = self.touch(&named);
            shortened = self.take_silence_back(left_s).await?;
            self.is_remembered(number).await?;
        }
        // One may have ended just before it was heard.
        let state = self.parts.views.now().state;
        let ttl = |lease: LeaseRef| {
            let whole_s = state.keys().live_lease(lease)?.ttl_s;
            Some(shortened.get(&lease).copied().unwrap_or(whole_s))
        };
        Some(found.into_iter().map(|lease| lease.and_then(ttl)).collect())
    }

    /// Gives the leases whose clients are heard from now on, before a majority knows of it.
    #[must_use]
    pub fn listen(&self) -> broadcast::Receiver<Arc<[LeaseId]>> {
        self.listeners.subscribe()
    }

    /// For how long at most nobody led before; none: the others have not been asked yet.
    #[must_use]
    pub fn outage_ms(&self) -> Option<u64> {
        self.outage_ms.get().copied()
    }

    fn announce(&self, renewed: &[LeaseId]) {
        if self.listeners.receiver_count() > 0 {
            let _nobody_listens = self.listeners.send(renewed.into());
        }
    }

    /// Seconds until a lease ends if it is not renewed; none: there is no such lease.
    #[must_use]
    pub fn remaining_s(&self, lease: LeaseId) -> Option<u64> {
        let state = self.parts.views.now().state;
        let found = state.keys().lease(lease)?;
        let name = LeaseRef { lease, granted: found.granted };
        let now_ms = local_ms(&self.parts.clock);
        let silent_ms = self.tracker.lock().meter.silence_ms(&state, name, now_ms)?;
        Some(found.ttl_ms().saturating_sub(silent_ms) / 1_000)
    }

    /// The present lives of these leases. That one is not there is said only of a state that has
    /// all that was granted before: its client would give up.
    async fn find(&self, leases: &[LeaseId]) -> Option<Vec<Option<LeaseRef>>> {
        let look = |state: &State| -> Vec<Option<LeaseRef>> {
            let find = |lease: &LeaseId| {
                let granted = state.keys().lease(*lease)?.granted;
                Some(LeaseRef { lease: *lease, granted })
            };
            leases.iter().map(find).collect()
        };
        let found = look(&self.parts.views.now().state);
        if found.iter().all(Option::is_some) {
            return Some(found);
        }
        let index = self.parts.raft.read_index().await.ok()?;
        let view = self.parts.views.at_index(index, limits::READ_WAIT_MAX).await.ok()?;
        Some(look(&view.state))
    }

    /// Logs that these came back. If the disks do not take that, returns them: what their silence
    /// leaves of the ttl can be promised without the log, and clients then renew sooner.
    async fn take_silence_back(&self, left_s: SecondsLeft) -> Option<SecondsLeft> {
        if left_s.is_empty() {
            return Some(left_s);
        }
        let logged = renewals::log(&self.renewals, left_s.keys().copied().collect());
        // A ttl of 0 would tell the client that its lease is gone.
        if left_s.values().any(|left_s| *left_s == 0) {
            return logged.await.then(BTreeMap::new);
        }
        Some(if timeout(LOG_WAIT, logged).await == Ok(true) { BTreeMap::new() } else { left_s })
    }

    /// The number that is to be remembered, and the leases that are charged with silence.
    fn touch(&self, leases: &[LeaseRef]) -> (u64, SecondsLeft) {
        let state = self.parts.views.now().state;
        let (mut tracker, now_ms) = (self.tracker.lock(), local_ms(&self.parts.clock));
        let number = leases.iter().map(|lease| tracker.touch(*lease, now_ms)).last();
        let number = number.unwrap_or_default();
        self.number.send_replace(number);
        let left_s = |lease: &LeaseRef| Some((*lease, tracker.shortened_ttl_s(&state, *lease)?));
        (number, leases.iter().filter_map(left_s).collect())
    }

    /// Waits until a majority remembers it: only then does the next leader know. A leader that
    /// others have replaced never gets there, and keeps nobody confident.
    async fn is_remembered(&self, number: u64) -> Option<()> {
        let mut known = self.known.subscribe();
        let known = known.wait_for(|known| known.by_majority(number));
        timeout(REMEMBER_WAIT, known).await.ok()?.ok().map(drop)
    }

    /// What to say to a member that knows all up to `from`; none: there is no lease.
    fn say(&self, voters: &[u64], from: u64) -> Option<Heard> {
        self.tracker.lock().say(self.term, voters, from, local_ms(&self.parts.clock))
    }

    /// Goes on where the leader before ended.
    fn take_over(&self, told: Option<(&Heard, u64)>) {
        self.outage_ms.get_or_init(|| told.map_or(self.log_gap_ms, |(_, age_ms)| age_ms));
        let state = self.parts.views.now().state;
        self.tracker.lock().take_over(&state, told, local_ms(&self.parts.clock));
    }
}

impl Measured for Leases {
    type Name = LeaseRef;
    const DUTY: &str = "leases";

    fn meter(&self) -> MappedMutexGuard<'_, SilenceMeter<LeaseRef>> {
        MutexGuard::map(self.tracker.lock(), |tracker| &mut tracker.meter)
    }

    async fn look(&self, parts: &Parts, term: Term) -> Duration {
        let found = {
            let state = parts.views.now().state;
            let (mut tracker, now_ms) = (self.tracker.lock(), local_ms(&parts.clock));
            self.number.send_replace(tracker.follow(&state, now_ms));
            tracker.meter.observe(&state, now_ms)
        };
        renewals::report(parts, term, self, found).await;
        let state = parts.views.now().state;
        if state.keys().has_alarm(state::keys::AlarmKind::Corrupt) || state.keys().is_importing() {
            return LOOK;
        }
        let due: Vec<LeaseRef> = self.meter().ended(&state, local_ms(&parts.clock)).collect();
        for leases in due.chunks(limits::DUTIES_BATCH_MAX) {
            if let [first, ..] = leases {
                info!(%first, count = leases.len(), "leases expire");
            }
            let expire = KeysCommand::ExpireLeases { leader_term: term, leases: leases.to_vec() };
            let request = parts.request(Self::DUTY, Command::Keys(expire));
            if let Err(error) = parts.record(vec![request]).await {
                warn!(%error, "expired leases were not recorded");
                break;
            }
        }
        LOOK
    }
}

/// The duty: learns what the leader before heard; then tells the others what it hears, looks who is
/// silent, logs renewals as they come, and expires.
pub(crate) async fn run(
    parts: Parts,
    leader: Arc<LeaderTerm>,
    queue: mpsc::Receiver<Renewal<LeaseRef>>,
) {
    replication::recall(&parts, &leader).await;
    let measure = renewals::run(&parts, leader.term, &leader.leases, queue);
    tokio::join!(replication::tell_all(&parts, &leader), measure);
}
