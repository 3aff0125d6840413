//! The world of a run: members, workers, the log and the net, moved on step by step. A phase of
//! trouble, then a phase of calm in which everything has to come to rest.

use coordinator::leader::planning::Planner;
use planner::demand::Demand;
use planner::{Budget, View};
use state::command::Request;
use state::epoch::{Term, Timestamp};

use super::broken::Broken;
use super::churn::Churn;
use super::coverage::Coverage;
use super::log::Log;
use super::members::Member;
use super::message::Message;
use super::net::{Endpoint, Envelope, Net};
use super::oracle::Oracle;
use super::parts::{Half, Parts};
use super::replica::Replica;
use super::rng::Rng;
use super::seeds::{Failure, Run, Story};
use super::worker::{Scene, Worker};

pub(super) const STEP_MS: u64 = 20;
pub(super) const MEMBERS: usize = 3;

pub(crate) struct World<S: Parts> {
    pub(super) now: u64,
    pub(super) step_ms: u64,
    pub(super) rng: Rng,
    pub(super) seen: Coverage,
    pub(super) oracle: Oracle<S>,
    pub(super) log: Log,
    pub(super) net: Net<Message<S::Message>>,
    pub(super) members: Vec<Member<S>>,
    pub(super) workers: Vec<Worker<S>>,
    pub(super) term: Term,
    pub(super) leader: Option<usize>,
    pub(super) election_ms: u64,
    /// What deposed leaders never got into the log.
    pub(super) lost: Vec<Request>,
    pub(super) trouble: bool,
    pub(super) churn: Churn,
    pub(super) broken: Option<Broken>,
    quiet_since: (usize, u64),
    pub(super) own: S,
}

/// Runs one seed, with a rule left out if one is named, and tells every command if asked to.
pub(super) fn run<S: Half>(seed: u64, broken: Option<Broken>, tells: bool) -> Run {
    let mut world = World::<S>::new(seed, broken);
    world.oracle.told = tells.then(Vec::new);
    let end = world.live(seed).map(|()| Story {
        coverage: world.seen,
        entries: world.log.len(),
        end_ms: world.now,
        digest: world.oracle.reference.digest().to_string(),
    });
    (end, world.oracle.told.unwrap_or_default())
}

impl<S: Half> World<S> {
    pub(super) fn new(seed: u64, broken: Option<Broken>) -> Self {
        let mut rng = Rng::new(seed);
        let members = (0..MEMBERS).map(|index| Member::new(index, broken, &mut rng)).collect();
        let mut worker = |slot| Worker::new(slot, rng.between(990_000, 1_010_000), broken);
        let workers = (0..S::WORKERS).map(&mut worker).collect();
        let churn = Churn::new(&S::TROUBLE, &mut rng);
        Self {
            now: 1_000,
            step_ms: STEP_MS,
            seen: Coverage::default(),
            oracle: Oracle::new(),
            log: Log::default(),
            net: Net::default(),
            members,
            workers,
            term: Term(0),
            leader: None,
            election_ms: 0,
            lost: Vec::new(),
            trouble: true,
            churn,
            broken,
            quiet_since: (0, 0),
            own: S::new(&mut rng),
            rng,
        }
    }

    fn live(&mut self, seed: u64) -> Result<(), Failure> {
        let [trouble, calm, _] = S::STEPS;
        S::begin(self);
        for _ in 0..trouble {
            self.meddle();
            S::meddle(self);
            self.step(seed)?;
        }
        self.calm();
        S::calm(self);
        for _ in 0..calm {
            S::settle(self);
            self.step(seed)?;
            if self.is_quiet() && self.unrest().is_empty() {
                break;
            }
        }
        self.judge_rest();
        self.check(seed)
    }

    fn check(&self, seed: u64) -> Result<(), Failure> {
        let Some(violation) = self.oracle.violations.first().cloned() else { return Ok(()) };
        Err(Failure { seed, at_ms: self.now, violation })
    }

    pub(super) fn step(&mut self, seed: u64) -> Result<(), Failure> {
        self.now += self.step_ms;
        self.elect();
        while let Some(envelope) = self.net.next(self.now, &mut self.seen) {
            self.deliver(envelope);
        }
        self.commit();
        for member in 0..MEMBERS {
            self.apply(member);
            self.tick(member);
        }
        for slot in 0..self.workers.len() {
            self.let_work(slot, Worker::step);
        }
        S::observe(self);
        self.check(seed)
    }

    pub(super) fn send(&mut self, envelope: Envelope<Message<S::Message>>) {
        self.net.send(self.now, envelope, &mut self.rng, &mut self.seen);
    }

    fn deliver(&mut self, envelope: Envelope<Message<S::Message>>) {
        match (envelope.from, envelope.to) {
            (_, Endpoint::Member(index)) => self.deliver_to_member(index, envelope),
            (Endpoint::Member(from), Endpoint::Worker(slot)) => {
                let worker = &self.workers[slot];
                if worker.hung(self.now) {
                    self.net.defer(worker.hung_until, envelope);
                } else {
                    self.let_work(slot, |worker, scene| {
                        worker.receive(from, envelope.message, scene);
                    });
                }
            }
            (_, Endpoint::Client(client)) => S::answered(self, client, envelope.message),
            (_, Endpoint::Worker(_)) => {}
        }
    }

    fn deliver_to_member(&mut self, index: usize, envelope: Envelope<Message<S::Message>>) {
        let member = &self.members[index];
        if self.now < member.down_until || self.is_of_the_past(&envelope) {
            return;
        }
        if self.now < member.stalled_until {
            self.net.defer(member.stalled_until, envelope);
            return;
        }
        let answer = match &envelope.message {
            Message::Ask(question) => {
                let answer = S::answer(&member.replica.state, question);
                let Some(answer) = answer else { return };
                Message::Other(answer)
            }
            _ if member.leader.is_none() => {
                let hint = self.leader.filter(|_| self.now >= member.isolated_until);
                Message::NotLeader { hint }
            }
            _ => {
                self.lead(index, |leader, state, desk| {
                    leader.receive(envelope.from, envelope.message, state, desk);
                });
                return;
            }
        };
        self.send(Envelope { from: envelope.to, to: envelope.from, message: answer });
    }

    /// Where streams end with their process, so does what it had asked for.
    fn is_of_the_past(&self, envelope: &Envelope<Message<S::Message>>) -> bool {
        match (envelope.from, &envelope.message) {
            (Endpoint::Worker(slot), Message::Register { registration, .. }) => {
                let worker = &self.workers[slot];
                S::STREAMS && (!worker.alive || *registration != worker.registration)
            }
            _ => false,
        }
    }

    fn let_work(&mut self, slot: usize, act: impl FnOnce(&mut Worker<S>, &mut Scene<'_, S>)) {
        let mut scene = Scene {
            now: self.now,
            rng: &mut self.rng,
            seen: &mut self.seen,
            oracle: &mut self.oracle,
            trouble: self.trouble,
            out: Vec::new(),
        };
        act(&mut self.workers[slot], &mut scene);
        for (member, message) in scene.out {
            let (from, to) = (Endpoint::Worker(slot), Endpoint::Member(member));
            self.send(Envelope { from, to, message });
        }
        S::worked(self, slot);
    }

    /// Nothing was written for a while.
    fn is_quiet(&mut self) -> bool {
        if self.quiet_since.0 != self.log.len() {
            self.quiet_since = (self.log.len(), self.now);
        }
        let [_, _, quiet] = S::STEPS;
        self.now >= self.quiet_since.1 + quiet * STEP_MS
    }

    /// What is not yet as it should be; empty: nothing.
    fn unrest(&self) -> String {
        let state = &self.oracle.reference;
        let mut found = S::unrest(self);
        let now = Timestamp(state.now().0 + 600_000);
        let view = View { state, term: self.term, now };
        let chosen = S::Planner::plan(
            &view,
            &Budget { moves_max: 100 },
            &Demand::default(),
            &mut Default::default(),
        )
        .decision;
        if let Some(command) = chosen.map(|decision| decision.command) {
            found.push(format!("to do: {command}"));
        }
        if self.members.iter().any(|member| member.replica.applied < self.log.len()) {
            found.push("a replica is behind".to_owned());
        }
        if self.leader.is_none() {
            found.push("nobody leads".to_owned());
        }
        found.join("; ")
    }

    /// Nothing changes any more: it has to be because everything is as it should be. The whole log
    /// once more, in other batches, and snapshots of each member must give the same.
    fn judge_rest(&mut self) {
        let unrest = self.unrest();
        self.oracle.demand(unrest.is_empty(), "comes to rest", || unrest);
        self.oracle.judge_invariants();
        S::judge_rest(self);
        let mut replica = Replica::new();
        let (log, record) = (&self.log, &self.oracle.record);
        if let Err(detail) = replica.replay_resplit(log, log.len(), record, &mut self.rng) {
            self.oracle.violated("replicas are equal", format!("replayed: {detail}"));
        }
        for member in &mut self.members {
            member.replica.take_snapshot();
            let snapshot = member.replica.snapshot.clone();
            let restored = member.replica.restart(snapshot);
            let same = member.replica.state.digest() == self.oracle.reference.digest();
            if restored.is_err() || !same {
                self.oracle.violated("snapshots restore", format!("{restored:?}"));
            }
        }
    }
}
