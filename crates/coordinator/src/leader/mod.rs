//! What runs while this member leads: an ordered establish and its mirror image.
//! Nothing leader-only lives elsewhere; nothing here is remembered that a new leader would miss.

use std::sync::Arc;
use std::sync::atomic::AtomicU32;
use std::time::Duration;

use futures::future::BoxFuture;
use raft::Leadership;
use state::command::{Command, Request};
use state::epoch::Term;
use state::ids::{MemberId, Text};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use self::planning::Planning;
use self::planning::channels::Channels;
use self::planning::items::Items;
use crate::clock::Clock;
use crate::contact::Contact;
use crate::history::History;
use crate::proposer::{Done, Proposer, RecordError};
use crate::view::Views;
use crate::{Core, leases};

pub mod deadlines;
pub mod demand;
pub mod dispatch;
mod doors;
pub mod effects;
pub mod levels;
mod outages;
pub mod planning;
pub(crate) mod renewals;
pub mod routers;
pub mod sessions;
pub mod silence;
mod time_of_day;

const RESIGN_AFTER: Duration = Duration::from_millis(500);

/// What this member is to the group, as far as writers are concerned.
#[derive(Debug, Clone)]
pub(crate) enum Phase {
    /// Another member leads, or none.
    Following,
    /// Elected; not yet open for writes.
    Establishing,
    /// Open for writes.
    Leading(Arc<LeaderTerm>),
}

impl Phase {
    pub(crate) fn leading(&self) -> Option<Arc<LeaderTerm>> {
        match self {
            Self::Leading(leader) => Some(Arc::clone(leader)),
            Self::Following | Self::Establishing => None,
        }
    }
}

/// One leadership of this member: its term and what lives as long as it does.
#[derive(Debug)]
pub struct LeaderTerm {
    /// Raft term.
    pub term: Term,
    /// Sessions of workers.
    pub sessions: sessions::Sessions,
    /// Leases of the key space.
    pub leases: leases::Leases,
    /// Who waits for directives.
    pub dispatch: dispatch::Dispatch,
    /// Streams of cleaners.
    pub cleaners: effects::Streams,
    /// What the planner of data channels said and did.
    pub channel_planning: Planning<Channels>,
    /// What the planner of query nodes said and did.
    pub item_planning: Planning<Items>,
    /// Which collections are searched, and which are waited for.
    pub demands: demand::Demands,
    /// The leases of routers.
    pub routers: routers::Routers,
    /// The highest generation for which a worker was refused; each is logged once.
    pub refused_generation: AtomicU32,
    /// Cancelled when the leadership ends.
    pub over: CancellationToken,
}

net::shared_by_threads!(LeaderTerm {
    term,
    sessions,
    leases,
    dispatch,
    cleaners,
    channel_planning,
    item_planning,
    demands,
    routers,
    refused_generation,
    over
});

/// What the leader tasks need.
#[derive(Debug, Clone)]
pub struct Parts {
    /// This member.
    pub member: MemberId,
    /// The Raft group.
    pub raft: raft::Handle,
    /// Where commands go.
    pub proposer: Proposer,
    /// What is applied.
    pub views: Views,
    /// What happened lately.
    pub history: Arc<History>,
    /// Time.
    pub clock: Arc<Clock>,
    /// When this member was last without a leader.
    pub contact: Arc<Contact>,
    /// Totals over all leaderships, for metrics.
    pub totals: Arc<planning::Totals>,
    /// Clean-ups completed, for metrics.
    pub cleanups: Arc<effects::Counters>,
}

impl Parts {
    /// A command of the leader itself.
    #[must_use]
    pub fn request(&self, duty: &str, command: Command) -> Request {
        let actor = Text::cut(&format!("{duty}:{}", self.member));
        Request { actor, retry: None, command }
    }

    /// Proposes and waits until the outcome is in the view, so that the next look sees it.
    ///
    /// # Errors
    /// See [`RecordError`].
    pub async fn record(&self, requests: Vec<Request>) -> Result<Done, RecordError> {
        self.proposer.record_duty(requests).await
    }
}

/// Follows the leadership for as long as the process runs, and keeps `phase`.
pub(crate) async fn follow(
    core: Arc<Core>,
    parts: Parts,
    phase: watch::Sender<Phase>,
    stop: CancellationToken,
) {
    let mut leadership = parts.raft.leadership();
    loop {
        let now = leadership.borrow_and_update().clone();
        if let Leadership::Leader { term } = now {
            let term = Term(term);
            lead(&core, &parts, term, &phase, &mut leadership, &stop).await;
            phase.send_replace(Phase::Following);
            parts.clock.follow(&parts.views.now().state);
            info!(%term, phase = "following", "leadership ended");
        }
        if stop.is_cancelled() {
            return;
        }
        // After a leadership the value may have moved on already: look again before waiting.
        if *leadership.borrow() == now {
            tokio::select! {
                changed = leadership.changed() => if changed.is_err() { return },
                () = stop.cancelled() => return,
            }
        }
    }
}

/// Establishes, leads until the leadership changes, resigns.
async fn lead(
    core: &Arc<Core>,
    parts: &Parts,
    term: Term,
    phase: &watch::Sender<Phase>,
    leadership: &mut watch::Receiver<Leadership>,
    stop: &CancellationToken,
) {
    let over = stop.child_token();
    phase.send_replace(Phase::Establishing);
    info!(%term, phase = "establishing", "leadership began");
    let leading = async {
        let (leader, mut tasks) = establish(parts, term, over.clone()).await;
        phase.send_replace(Phase::Leading(Arc::clone(&leader)));
        info!(%term, phase = "leading", "open for writes");
        let doors = doors::run(Arc::clone(core), Arc::clone(&leader));
        tasks.spawn(net::aside::run(guarded(&leader, doors)));
        // Duties run until they are cancelled; one that ends by itself would be missed silently.
        while let Some(ended) = tasks.join_next().await {
            if !over.is_cancelled() {
                warn!(%term, ?ended, "a leader duty ended; resigning");
                return;
            }
        }
    };
    let leading = async {
        leading.await;
        over.cancel();
        phase.send_replace(Phase::Following);
        // Raft would go on sending heartbeats for a leader that takes no writes. The pause keeps a
        // duty that fails on every member from causing one election after the other.
        tokio::time::sleep(RESIGN_AFTER).await;
        parts.raft.resign(term.0).await;
    };
    tokio::select! {
        () = leading => {}
        () = ended(leadership, term) => {}
        () = stop.cancelled() => {}
    }
    over.cancel();
}

/// Resolves when this term's leadership is no longer ours.
async fn ended(leadership: &mut watch::Receiver<Leadership>, term: Term) {
    let same = |now: &Leadership| matches!(now, Leadership::Leader { term: t } if *t == term.0);
    // An error means that the Raft group stopped: that ends a leadership as well.
    let _ = leadership.wait_for(|now| !same(now)).await;
}

/// The ordered start: LeaderStart applied, a level that is served, the outage before, sessions,
/// leases, dispatch, deadlines, effects, planner, writes.
async fn establish(
    parts: &Parts,
    term: Term,
    over: CancellationToken,
) -> (Arc<LeaderTerm>, JoinSet<()>) {
    let last_write = parts.views.now().state.now();
    parts.clock.lead_from(&parts.views.now().state, parts.contact.stopped_at(last_write));
    let start = Command::LeaderStart { term, member: parts.member };
    // A leader whose disk is full or whose followers are away stays if nobody would do better.
    let warning = net::LogThrottle::default();
    while let Err(error) = parts.record(vec![parts.request("leader", start.clone())]).await {
        if warning.allows() {
            warn!(%term, %error, "the start of the leadership was not recorded; trying again");
        }
        tokio::time::sleep(crate::limits::ESTABLISH_AGAIN).await;
    }
    levels::reach_served(parts).await;
    let settled = outages::record(parts, None).await;
    let view = parts.views.now();
    let (sessions, renewals) = sessions::Sessions::start(&view.state, &parts.clock);
    let [then_ms, now_ms] = [last_write, view.state.now()].map(|at| view.state.time_of_day(at));
    let log_gap_ms = now_ms.saturating_sub(then_ms);
    let (leases, lease_renewals) = leases::Leases::start(parts, term, log_gap_ms);
    let leader = Arc::new(LeaderTerm {
        term,
        sessions,
        leases,
        dispatch: dispatch::Dispatch::default(),
        cleaners: effects::Streams::default(),
        channel_planning: Planning::default(),
        item_planning: Planning::default(),
        demands: demand::Demands::default(),
        routers: routers::Routers::new(term, view.state.revision()),
        refused_generation: AtomicU32::new(0),
        over,
    });
    let mut tasks = JoinSet::new();
    tasks.spawn(guarded(&leader, sessions::run(parts.clone(), Arc::clone(&leader), renewals)));
    tasks.spawn(guarded(&leader, leases::run(parts.clone(), Arc::clone(&leader), lease_renewals)));
    tasks.spawn(guarded(&leader, dispatch::run(parts.clone(), Arc::clone(&leader))));
    tasks.spawn(guarded(&leader, deadlines::run(parts.clone())));
    tasks.spawn(guarded(&leader, effects::run(parts.clone())));
    tasks.spawn(guarded(&leader, levels::run(parts.clone())));
    tasks.spawn(guarded(&leader, time_of_day::run(parts.clone())));
    tasks.spawn(guarded(&leader, outages::run(parts.clone(), settled)));
    tasks.spawn(guarded(&leader, planning::run::<Channels>(parts.clone(), Arc::clone(&leader))));
    tasks.spawn(guarded(&leader, planning::run::<Items>(parts.clone(), Arc::clone(&leader))));
    (leader, tasks)
}

/// Runs a duty until the leadership is over.
fn guarded(
    leader: &Arc<LeaderTerm>,
    duty: impl Future<Output = ()> + Send + 'static,
) -> BoxFuture<'static, ()> {
    let over = leader.over.clone();
    Box::pin(async move {
        tokio::select! {
            () = over.cancelled() => {}
            () = duty => {}
        }
    })
}
