//! What every door reaches of a running coordinator, and how its tasks start.

use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt as _;
use parking_lot::Mutex;
use raft::{Leadership, Member};
use state::epoch::Timestamp;
use state::ids::MemberId;
use state::keys::record::{Hearing, LeaseRef};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use crate::access::{Gate, expiry};
use crate::clock::Clock;
use crate::contact::Contact;
use crate::door::Door;
use crate::history::files::HistoryFiles;
use crate::history::{History, records};
use crate::leader::{self, LeaderTerm, Parts, Phase, effects, planning};
use crate::leases::memory::Memory;
use crate::liveness::lease_connections::LeaseConnections;
use crate::port::CallTimes;
use crate::proposer::Proposer;
use crate::verdict::check::Check;
use crate::verdict::invariants::Invariants;
use crate::verdict::pods::Pod;
use crate::verdict::survey::Survey;
use crate::view::{View, Views};
use crate::{forward, leases, limits};

/// What a core is started with.
#[derive(Debug)]
pub struct Setup {
    /// This member.
    pub member: MemberId,
    /// Its group.
    pub raft: raft::Handle,
    /// Goes to the proposer, and to nobody else.
    pub log: raft::ProposeHandle,
    /// What its machine publishes.
    pub views: Views,
    /// Where its machine puts events.
    pub history: Arc<History>,
    /// Older events.
    pub files: Arc<HistoryFiles>,
    /// Who is let in.
    pub gate: Arc<Gate>,
    /// Where it runs on Kubernetes.
    pub pod: Option<Pod>,
    /// A leader counts as one only while a quorum answered within this time.
    pub quorum_fresh: Duration,
    /// All of them, whichever ports are open here: a leader answers for the other members.
    pub doors: Vec<Arc<dyn Door>>,
    /// What `health` asks beside the core's own checks.
    pub checks: Vec<Arc<dyn Check>>,
}

/// A running coordinator, without its services.
#[derive(Debug)]
pub struct Core {
    /// The group.
    pub raft: raft::Handle,
    /// The memory of this member.
    pub budget: memory::Budget,
    /// The way into the log.
    pub proposer: Proposer,
    /// What is applied.
    pub views: Views,
    /// Recent events.
    pub history: Arc<History>,
    /// Older events.
    pub files: Arc<HistoryFiles>,
    /// Time.
    pub clock: Arc<Clock>,
    /// When this member was last without a leader.
    pub contact: Arc<Contact>,
    /// Who is let in.
    pub gate: Arc<Gate>,
    /// What the planners have done here.
    pub totals: Arc<planning::Totals>,
    /// How long calls took on the gRPC ports.
    pub call_times: Arc<CallTimes>,
    /// Clean-ups completed here.
    pub cleanups: Arc<effects::Counters>,
    /// A leader counts as one only while a quorum answered within this time.
    pub quorum_fresh: Duration,
    /// The last check of the invariants.
    pub invariants: Invariants,
    /// The last look at the loads.
    pub survey: Mutex<Survey>,
    /// Cancelled when this coordinator stops.
    pub stop: CancellationToken,
    /// See [`Door`].
    pub doors: Vec<Arc<dyn Door>>,
    /// What `health` asks beside the core's own checks.
    pub checks: Vec<Arc<dyn Check>>,
    /// The connections that renew leases here.
    pub lease_connections: Arc<LeaseConnections>,
    pub pod: Option<Pod>,
    pub(crate) memory: Arc<Mutex<Memory>>,
    phase: watch::Receiver<Phase>,
}

net::shared_by_threads!(Core {
    raft,
    budget,
    proposer,
    views,
    history,
    files,
    clock,
    contact,
    gate,
    totals,
    call_times,
    cleanups,
    quorum_fresh,
    invariants,
    survey,
    stop,
    doors,
    checks,
    lease_connections,
    pod,
    memory,
    phase
});

/// Why this member takes no writes.
#[derive(Debug, Clone, thiserror::Error)]
pub enum NotLeading {
    /// Another one leads.
    #[error("the leader is member {} at {}", .0.member, .0.client_address)]
    Follower(Member),
    /// It knows no leader.
    #[error("no leader is known here; an election may be going on")]
    NoLeader,
    /// It was elected, and did not open for writes in time.
    #[error("this member was elected, and takes no writes yet")]
    Establishing,
    /// It is shutting down.
    #[error("this coordinator is stopping; ask another")]
    Stopping,
}

/// What this member is good for at present.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Readiness {
    /// It has caught up and can serve reads.
    pub ready: bool,
    /// It knows a leader, or leads a quorum that answers: writes get through.
    pub writable: bool,
}

/// A leader counts while a quorum answered within `fresh`.
#[must_use]
pub fn readiness(raft: &raft::Handle, fresh: Duration) -> Readiness {
    let writable = match &raft.who_leads() {
        Leadership::Leader { .. } => raft.quorum_age().is_some_and(|age| age < fresh),
        // Right after a start the vote on disk names a leader that may be long gone.
        Leadership::Follower { .. } => raft.place().leader.is_some(),
        Leadership::Unknown { .. } => false,
    };
    Readiness { ready: raft.caught_up(), writable }
}

impl Core {
    /// Starts the tasks of the core, which run until `stop`.
    pub fn start(setup: Setup, stop: &CancellationToken, tasks: &mut JoinSet<()>) -> Arc<Self> {
        let Setup {
            member,
            raft,
            log,
            views,
            history,
            files,
            gate,
            pod,
            quorum_fresh,
            doors,
            checks,
        } = setup;
        let clock = Arc::new(Clock::new());
        let (phases, phase) = watch::channel(Phase::Following);
        let contact = Contact::new(
            raft.clone(),
            Arc::clone(&clock),
            quorum_fresh,
            views.clone(),
            files.contact_file(),
        );
        let core = Arc::new(Self {
            contact: Arc::new(contact),
            proposer: Proposer::start(log, Arc::clone(&clock), views.clone()),
            budget: raft.budget().clone(),
            raft,
            views,
            history,
            files,
            clock,
            gate,
            totals: Arc::default(),
            call_times: Arc::default(),
            cleanups: Arc::default(),
            quorum_fresh,
            invariants: Invariants::default(),
            survey: Mutex::default(),
            stop: stop.clone(),
            doors,
            checks,
            lease_connections: Arc::default(),
            pod,
            memory: Arc::default(),
            phase,
        });
        core.start_tasks(member, phases, tasks);
        core
    }

    fn start_tasks(
        self: &Arc<Self>,
        member: MemberId,
        phases: watch::Sender<Phase>,
        tasks: &mut JoinSet<()>,
    ) {
        let Self { raft, views, history, files, clock, contact, gate, stop, .. } = &**self;
        raft.answer_as_member_with(leases::memory::answerer(self));
        raft.answer_with(forward::answerer(Arc::clone(self)));
        let parts = Parts {
            member,
            raft: raft.clone(),
            proposer: self.proposer.clone(),
            views: views.clone(),
            history: Arc::clone(history),
            clock: Arc::clone(clock),
            contact: Arc::clone(contact),
            totals: Arc::clone(&self.totals),
            cleanups: Arc::clone(&self.cleanups),
        };
        tasks.spawn(leader::follow(Arc::clone(self), parts, phases, stop.child_token()).boxed());
        let (history, files) = (Arc::clone(history), Arc::clone(files));
        tasks.spawn(
            records::keep(history, files, views.clone(), self.budget.clone(), stop.clone()).boxed(),
        );
        let audited = Arc::clone(self);
        let audit = async move { audited.gate.attempts.record(&audited).await };
        tasks.spawn(stop.clone().run_until_cancelled_owned(audit).map(drop).boxed());
        let expiry = expiry::log(Arc::clone(gate));
        tasks.spawn(stop.clone().run_until_cancelled_owned(expiry).map(drop).boxed());
        let contact = Arc::clone(contact).keep();
        tasks.spawn(stop.clone().run_until_cancelled_owned(contact).map(drop).boxed());
    }

    /// What the clock has shown at each log time, also at those of a past state.
    #[must_use]
    pub fn calendar(&self) -> state::calendar::Calendar {
        self.views.now().state.calendar()
    }

    /// The present log time, never before that of this view.
    #[must_use]
    pub fn time(&self, view: &View) -> Timestamp {
        view.past.unwrap_or_else(|| self.clock.stamp().max(view.state.now()))
    }

    /// What this member knows of the renewals of any lease. A learner is told nothing.
    pub fn hearing(&self) -> impl Fn(LeaseRef) -> Hearing + Send + Sync + use<> {
        let (me, seats) = (self.raft.place().member, self.raft.status().members);
        let is_told = seats.iter().any(|seat| seat.voter && seat.member.member == me);
        let (memory, clock) = (Arc::clone(&self.memory), Arc::clone(&self.clock));
        move |lease| {
            memory.lock().hearing(
                lease,
                is_told.then(|| clock.local_ms()),
                leases::local_ms(&clock),
            )
        }
    }

    /// Whether this member can serve reads, and take writes.
    #[must_use]
    pub fn readiness(&self) -> Readiness {
        let Readiness { ready, writable } = readiness(&self.raft, self.quorum_fresh);
        Readiness { ready: ready && self.raft.level() >= state::level::SERVED, writable }
    }

    /// The leadership of this member, if it is open for writes now.
    #[must_use]
    pub fn leading(&self) -> Option<Arc<LeaderTerm>> {
        self.phase.borrow().leading()
    }

    /// The leadership of this member; one that is just being elected is waited for.
    ///
    /// # Errors
    /// See [`NotLeading`].
    pub async fn leader_term(&self) -> Result<Arc<LeaderTerm>, NotLeading> {
        if let Some(leader) = self.leading() {
            return Ok(leader);
        }
        // Boxed, so that the future of every write does not grow by what is seldom needed.
        match self.raft.who_leads_after_failover().boxed().await {
            Leadership::Follower { leader, .. } => return Err(NotLeading::Follower(leader)),
            Leadership::Unknown { .. } => return Err(NotLeading::NoLeader),
            Leadership::Leader { .. } => {}
        }
        let mut phase = self.phase.clone();
        let open = phase.wait_for(|phase| phase.leading().is_some());
        match timeout(limits::ESTABLISH_WAIT_MAX, open).await {
            Ok(Ok(phase)) => phase.leading().ok_or(NotLeading::Establishing),
            Ok(Err(_)) => Err(NotLeading::Stopping),
            Err(_) => Err(NotLeading::Establishing),
        }
    }
}
