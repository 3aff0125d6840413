//! What one leader holds in memory, and the duties that both halves have in common: deadlines,
//! decisions of the planner, proposals. All of it is lost when the leadership ends. Sessions are in
//! `sessions`.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

use coordinator::leader::planning::{Look, Planner};
use coordinator::leader::silence::SilenceMeter;
use planner::demand::Demand;
use planner::{Budget, View};
use state::command::{Command, Request};
use state::epoch::{Term, Timestamp};
use state::ids::{MemberId, Text};
use state::node::{NodeRef, Registration};
use state::outcome::Outcome;
use state::{State, level};

use super::broken::Broken;
use super::message::Message;
use super::net::Endpoint;
use super::parts::{Half, Parts};
use super::rng::Rng;
use super::sessions::Renewal;

/// Commands of one duty in one entry.
pub(super) const DUTIES_MAX: usize = 32;
/// Wait after a decision of which nothing was taken.
const BACKOFF_MS: u64 = 50;

/// Who waits for the outcome of a proposal.
#[derive(Debug)]
pub(super) enum Tag<T> {
    Start,
    Plan,
    Observed { renewed: Vec<NodeRef> },
    Held { waiting: Vec<Renewal> },
    Deadlines,
    Register { slot: usize, registration: Registration, sent_ms: u64 },
    Other(T),
    Nobody,
}

/// A batch on its way into the log.
#[derive(Debug)]
pub(super) struct Proposal<T> {
    pub(super) batch: Vec<Request>,
    pub(super) tag: Tag<T>,
    pub(super) stamp: Timestamp,
    pub(super) ready_ms: u64,
}

/// A proposal that is applied.
pub(crate) struct Applied<'a> {
    pub(super) index: usize,
    pub(super) outcomes: &'a [Rc<Outcome>],
    /// As it is after the entry.
    pub(super) state: &'a State,
}

/// What a leader sends and proposes in one step.
pub(crate) struct Desk<'a, S: Parts> {
    pub(super) now: u64,
    pub(super) rng: &'a mut Rng,
    pub(super) sends: Vec<(Endpoint, Message<S::Message>)>,
    pub(super) proposals: Vec<Proposal<S::Tag>>,
    /// Everything proposed is committed at once: the leader has no time to lose.
    pub(super) quick: bool,
    pub(super) moves_max: usize,
    /// A rule that tests of the tests leave out.
    pub(super) broken: Option<Broken>,
    /// Entries committed so far, for those tests only.
    pub(super) log_len: usize,
}

/// The decision of this leader that was not judged yet; there is at most one.
#[derive(Debug)]
enum Deciding {
    Planned { command: Command, propose_ms: u64 },
    InFlight,
}

pub(crate) struct Leadership<S: Parts> {
    pub(super) term: Term,
    /// True once its LeaderStart is applied.
    pub(super) started: bool,
    began_ms: u64,
    stamp_base: Timestamp,
    pub(super) meter: Option<SilenceMeter>,
    /// When a quorum last answered.
    pub(super) quorum_ms: u64,
    pub(super) observe_ms: u64,
    pub(super) observed_in_flight: bool,
    pub(super) connected: BTreeMap<usize, NodeRef>,
    pub(super) held: Vec<Renewal>,
    deadlines_in_flight: bool,
    deciding: Option<Deciding>,
    looked: Option<Look>,
    cache: <S::Planner as Planner>::Cache,
    plan_from_ms: u64,
    pub(super) own: S::Duties,
}

impl<S: Parts> Desk<'_, S> {
    pub(super) fn tell(&mut self, slot: usize, message: S::Message) {
        self.sends.push((Endpoint::Worker(slot), Message::Other(message)));
    }
}

impl<S: Half> Leadership<S> {
    /// A member was elected: it proposes LeaderStart, raises a new group to the newest level, and
    /// waits for that.
    pub(super) fn begin(
        member: usize,
        term: Term,
        state: &State,
        wall_ms: u64,
        desk: &mut Desk<'_, S>,
    ) -> Self {
        let mut leader = Self {
            term,
            started: false,
            began_ms: desk.now,
            stamp_base: state.now().max(Timestamp(wall_ms)),
            meter: None,
            quorum_ms: desk.now,
            observe_ms: desk.now,
            observed_in_flight: false,
            connected: BTreeMap::new(),
            held: Vec::new(),
            deadlines_in_flight: false,
            deciding: None,
            looked: None,
            cache: Default::default(),
            plan_from_ms: 0,
            own: S::Duties::default(),
        };
        let member = MemberId(u64::try_from(member).expect("a usize fits"));
        let mut commands = vec![Command::LeaderStart { term, member }];
        if state.level() < level::KNOWN {
            commands.push(Command::SetLevel { level: level::KNOWN });
        }
        leader.propose("leader", commands, Tag::Start, desk);
        leader
    }

    /// Log time as this leader stamps it: monotonic, whatever wall clocks do.
    pub(super) fn stamp(&self, now: u64) -> Timestamp {
        self.stamp_base.plus_ms(now - self.began_ms)
    }

    pub(super) fn propose(
        &mut self,
        actor: &str,
        commands: Vec<Command>,
        tag: Tag<S::Tag>,
        desk: &mut Desk<'_, S>,
    ) {
        let request = |command| Request { actor: Text::cut(actor), retry: None, command };
        self.submit(commands.into_iter().map(request).collect(), tag, desk);
    }

    pub(super) fn submit(&mut self, batch: Vec<Request>, tag: Tag<S::Tag>, desk: &mut Desk<'_, S>) {
        let ready_ms = if desk.quick { desk.now } else { desk.now + desk.rng.between(5, 60) };
        let stamp = self.stamp(desk.now);
        desk.proposals.push(Proposal { batch, tag, stamp, ready_ms });
    }

    /// One step of everything a leader does by itself.
    pub(super) fn tick(&mut self, state: &State, desk: &mut Desk<'_, S>) {
        if !self.started {
            return;
        }
        self.sessions(state, desk);
        let connected: Vec<_> = self.connected.iter().map(|(slot, node)| (*slot, *node)).collect();
        for (slot, session) in connected {
            if state.live(session).is_some() {
                S::tell(self, (slot, session), state, desk);
            } else {
                self.over(slot, session, desk);
            }
        }
        self.deadlines(state, desk);
        S::lead(self, state, desk);
        self.plan(state, desk);
    }

    fn deadlines(&mut self, state: &State, desk: &mut Desk<'_, S>) {
        let stamp = self.stamp(desk.now);
        if self.deadlines_in_flight || state.next_deadline().is_none_or(|due| due > stamp) {
            return;
        }
        let due = state.due(stamp, DUTIES_MAX);
        if !due.is_empty() {
            self.deadlines_in_flight = true;
            self.propose("deadlines", due, Tag::Deadlines, desk);
        }
    }

    fn plan(&mut self, state: &State, desk: &mut Desk<'_, S>) {
        match self.deciding.take() {
            None => {}
            Some(Deciding::Planned { command, propose_ms }) if propose_ms <= desk.now => {
                return self.decide(command, desk);
            }
            pending => {
                self.deciding = pending;
                return;
            }
        }
        let now = self.stamp(desk.now);
        let at = S::Planner::plan_at(state, self.looked.as_ref(), now);
        if desk.now < self.plan_from_ms || at.is_none_or(|at| at > now) {
            return;
        }
        let view = View { state, term: self.term, now };
        let plan = S::Planner::plan(
            &view,
            &Budget { moves_max: desk.moves_max },
            &Demand::default(),
            &mut self.cache,
        );
        let wake_at = plan.wake_at;
        self.looked = Some(Look { state: Arc::new(state.clone()), at: now, wake_at });
        let Some(command) = plan.decision.map(|decision| decision.command) else { return };
        if desk.quick && desk.rng.permille(500) {
            return self.decide(command, desk);
        }
        let propose_ms = desk.now + desk.rng.between(0, 120);
        self.deciding = Some(Deciding::Planned { command, propose_ms });
    }

    fn decide(&mut self, command: Command, desk: &mut Desk<'_, S>) {
        self.deciding = Some(Deciding::InFlight);
        self.propose("planner", vec![command], Tag::Plan, desk);
    }

    /// A message for the leader. What others than leaders answer is in `world`.
    pub(super) fn receive(
        &mut self,
        from: Endpoint,
        message: Message<S::Message>,
        state: &State,
        desk: &mut Desk<'_, S>,
    ) {
        if !self.started {
            return;
        }
        match (from, message) {
            (Endpoint::Worker(slot), Message::Register { registration, sent_ms }) => {
                let command = Command::RegisterSession(registration.clone());
                let tag = Tag::Register { slot, registration, sent_ms };
                self.propose("node", vec![command], tag, desk);
            }
            (Endpoint::Worker(slot), Message::Report { session, sent_ms, said }) => {
                if state.live(session).is_none() {
                    self.over(slot, session, desk);
                    return;
                }
                self.connected.insert(slot, session);
                self.renew(Renewal { slot, session, sent_ms, registration: None }, state, desk);
                S::reported(self, (slot, session), said, state, desk);
            }
            (from, Message::Other(message)) => S::receive(self, from, message, desk),
            _ => {}
        }
    }

    /// A proposal of this leader is applied here.
    pub(super) fn done(&mut self, tag: Tag<S::Tag>, applied: &Applied<'_>, desk: &mut Desk<'_, S>) {
        let state = applied.state;
        match tag {
            Tag::Start => {
                self.started = true;
                self.meter = Some(SilenceMeter::start(state, desk.now));
                self.observe_ms = desk.now + SilenceMeter::interval_ms(state);
            }
            Tag::Plan => {
                self.deciding = None;
                if !matches!(*applied.outcomes[0], Outcome::Accepted(_)) {
                    self.looked = None;
                    self.plan_from_ms = desk.now + BACKOFF_MS;
                }
            }
            Tag::Deadlines => self.deadlines_in_flight = false,
            Tag::Observed { renewed } => self.observed(&renewed),
            Tag::Held { waiting } => self.release_held(waiting, state, desk),
            Tag::Register { slot, registration, sent_ms } => {
                self.registered((slot, registration, sent_ms), applied, desk);
            }
            Tag::Other(tag) => S::done(self, tag, applied, desk),
            Tag::Nobody => {}
        }
    }
}
