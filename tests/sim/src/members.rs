//! The coordinators: who is elected, what gets committed, who applies it when. What Raft promises
//! is assumed; what it does not promise fails: deposed leaders lose what was not committed.

use std::collections::{BTreeMap, VecDeque};

use state::State;
use state::command::{Command, Request};
use state::epoch::Term;
use state::ids::Text;

use super::broken::{self, Broken};
use super::coverage::Kind;
use super::leader::{Applied, Desk, Leadership, Proposal, Tag};
use super::net::{Endpoint, Envelope};
use super::parts::{Half, Parts};
use super::replica::Replica;
use super::rng::Rng;
use super::world::{MEMBERS, World};

pub(crate) struct Member<S: Parts> {
    pub(super) replica: Replica,
    pub(super) down_until: u64,
    pub(super) stalled_until: u64,
    pub(super) isolated_until: u64,
    pub(super) lags_until: u64,
    /// Wall clock against true time.
    pub(super) wall_base: u64,
    pub(super) leader: Option<Leadership<S>>,
    pub(super) queue: VecDeque<Proposal<S::Tag>>,
    waiting: BTreeMap<usize, Tag<S::Tag>>,
}

impl<S: Parts> Member<S> {
    pub(super) fn new(index: usize, broken: Option<Broken>, rng: &mut Rng) -> Self {
        let mut replica = Replica::new();
        replica.skips_requests = broken == Some(Broken::SkippedRequests) && index == MEMBERS - 1;
        Self {
            replica,
            down_until: 0,
            stalled_until: 0,
            isolated_until: 0,
            lags_until: 0,
            wall_base: 1_700_000_000_000 + rng.between(0, 2_000),
            leader: None,
            queue: VecDeque::new(),
            waiting: BTreeMap::new(),
        }
    }

    const fn runs(&self, now: u64) -> bool {
        now >= self.down_until && now >= self.stalled_until
    }
}

impl<S: Half> World<S> {
    fn in_quorum(&self, member: usize) -> bool {
        let member = &self.members[member];
        member.runs(self.now) && self.now >= member.isolated_until
    }

    fn has_quorum(&self) -> bool {
        (0..MEMBERS).filter(|member| self.in_quorum(*member)).count() * 2 > MEMBERS
    }

    /// Elects a member that hears a quorum. What Raft promises is assumed: it has every committed
    /// entry.
    pub(super) fn elect(&mut self) {
        if self.leader.is_some() || self.now < self.election_ms || !self.has_quorum() {
            return;
        }
        let able: Vec<usize> = (0..MEMBERS).filter(|member| self.in_quorum(*member)).collect();
        let Some(member) = self.candidate(&able) else { return };
        self.term = Term(self.term.0 + self.rng.between(1, 2));
        self.leader = Some(member);
        self.step_down(member);
        while self.members[member].replica.applied < self.log.len() {
            self.apply_one(member);
        }
        let (term, wall) = (self.term, self.members[member].wall_base + self.now);
        self.at_desk(member, |leader, state, desk| {
            *leader = Some(Leadership::begin(member, term, state, wall, desk));
        });
        self.seen.hit(Kind::Note, "leader elected");
        if self.churn.on(self.now) {
            self.commit_first(member);
            self.apply_one(member);
        }
    }

    /// Lets a leader do something, if this member is one.
    pub(super) fn lead(
        &mut self,
        index: usize,
        act: impl FnOnce(&mut Leadership<S>, &State, &mut Desk<'_, S>),
    ) {
        self.at_desk(index, |leader, state, desk| {
            if let Some(leader) = leader {
                act(leader, state, desk);
            }
        });
    }

    /// Collects what a leader, or one to be, sends and proposes.
    fn at_desk(
        &mut self,
        index: usize,
        act: impl FnOnce(&mut Option<Leadership<S>>, &State, &mut Desk<'_, S>),
    ) {
        let member = &mut self.members[index];
        let mut desk = Desk {
            now: self.now,
            rng: &mut self.rng,
            sends: Vec::new(),
            proposals: Vec::new(),
            quick: self.churn.on(self.now),
            moves_max: self.own.moves_max(),
            broken: self.broken,
            log_len: self.log.len(),
        };
        act(&mut member.leader, &member.replica.state, &mut desk);
        member.queue.extend(desk.proposals);
        for (to, message) in desk.sends {
            self.send(Envelope { from: Endpoint::Member(index), to, message });
        }
    }

    /// Somebody asks the present leader for this; lost if there is none.
    pub(super) fn submit(&mut self, batch: Vec<Request>) {
        let Some(leader) = self.leader.filter(|_| !batch.is_empty()) else { return };
        self.lead(leader, |leader, _, desk| {
            if leader.started {
                leader.submit(batch, Tag::Nobody, desk);
            }
        });
    }

    pub(super) fn ask(&mut self, actor: &'static str, commands: Vec<Command>) {
        let request = |command| Request { actor: Text::cut(actor), retry: None, command };
        self.submit(commands.into_iter().map(request).collect());
    }

    /// The leader is deposed: a prefix of what it proposed gets committed, the rest never does.
    pub(super) fn depose(&mut self) {
        let Some(member) = self.leader.take() else { return };
        self.election_ms = self.now + self.rng.between(20, 1_500);
        let proposed = self.members[member].queue.len();
        for _ in 0..self.rng.index(proposed + 1) {
            self.commit_first(member);
        }
    }

    /// A member learns that it does not lead, or forgets that it did.
    pub(super) fn step_down(&mut self, member: usize) {
        let member = &mut self.members[member];
        member.leader = None;
        member.waiting.clear();
        for proposal in member.queue.drain(..) {
            self.seen.hit(Kind::Fault, "proposal_lost");
            self.lost.extend(proposal.batch);
        }
        let surplus = self.lost.len().saturating_sub(64);
        self.lost.drain(..surplus);
    }

    pub(super) fn commit(&mut self) {
        let Some(leader) = self.leader else { return };
        if !self.in_quorum(leader) || !self.has_quorum() {
            return;
        }
        while self.members[leader].queue.front().is_some_and(|first| first.ready_ms <= self.now) {
            self.commit_first(leader);
        }
    }

    fn commit_first(&mut self, index: usize) {
        let member = &mut self.members[index];
        let Some(Proposal { batch, tag, stamp, .. }) = member.queue.pop_front() else { return };
        let Some(leader) = &member.leader else { return };
        let term = leader.term;
        let written = broken::written(batch, self.broken, term, &self.oracle);
        let (batch, meant): (Vec<_>, Vec<_>) = written.into_iter().unzip();
        let entry = self.log.push(term, stamp, &batch);
        member.waiting.insert(entry, tag);
        self.oracle.committed(&self.log, entry, &meant, &mut self.seen);
    }

    pub(super) fn apply(&mut self, index: usize) {
        let member = &self.members[index];
        // A member that is cut off gets no entries, a follower that lags gets them late.
        if !self.in_quorum(index) || self.now < member.lags_until {
            return;
        }
        while self.members[index].replica.applied < self.log.len() {
            self.apply_one(index);
        }
        if self.rng.permille(3) {
            self.members[index].replica.take_snapshot();
        }
    }

    fn apply_one(&mut self, index: usize) {
        let member = &mut self.members[index];
        let at = member.replica.applied;
        if let Err(detail) = member.replica.apply_next(&self.log, &self.oracle.record) {
            self.oracle.violated("replicas are equal", format!("member {index} {detail}"));
        }
        let Some(tag) = member.waiting.remove(&at) else { return };
        let outcomes = self.oracle.record[at].outcomes.clone();
        self.lead(index, |leader, state, desk| {
            leader.done(tag, &Applied { index: at, outcomes: &outcomes, state }, desk);
        });
    }

    pub(super) fn tick(&mut self, index: usize) {
        let member = &self.members[index];
        if !member.runs(self.now) {
            return;
        }
        let leads = self.leader == Some(index);
        let deposed = member.leader.as_ref().is_some_and(|own| own.term < self.term || !leads);
        if deposed && self.now >= member.isolated_until {
            self.step_down(index);
            return;
        }
        let heard = leads && self.in_quorum(index) && self.has_quorum();
        self.lead(index, |leader, state, desk| {
            if heard {
                leader.quorum_ms = desk.now;
            }
            leader.tick(state, desk);
        });
    }
}
