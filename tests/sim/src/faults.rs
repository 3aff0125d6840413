//! Trouble of coordinators, of the net, and of what deposed leaders proposed. Faults strike at
//! random, never in a pattern. What workers suffer is particular to each half of the product.

use state::command::Request;
use state::ids::Text;

use super::coverage::Kind;
use super::net::Endpoint;
use super::parts::Half;
use super::world::{MEMBERS, World};

/// How often trouble strikes in a step, in thousandths, and how long it lasts at most.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Trouble {
    pub(super) leader: u64,
    pub(super) member: u64,
    pub(super) link: u64,
    /// All links are mended.
    pub(super) mended: u64,
    /// What was lost with a leader is proposed again.
    pub(super) repeated: u64,
    pub(super) down_ms: u64,
    pub(super) isolated_ms: u64,
    pub(super) stalled_ms: u64,
    /// Jumps of a wall clock, to and fro.
    pub(super) clock_ms: u64,
    /// Seeds in which leaders change all the time for a while, and seeds in which they last, in
    /// thousandths.
    pub(super) restless: u64,
    pub(super) steady: u64,
}

impl<S: Half> World<S> {
    /// One step of trouble.
    pub(super) fn meddle(&mut self) {
        if self.rng.permille(4) {
            self.net.drop = self.rng.between(0, 150);
            self.net.duplicate = self.rng.between(0, 100);
            self.net.straggle = self.rng.between(0, 200);
        }
        if self.rng.permille(self.churn.trouble(S::TROUBLE.leader)) {
            self.trouble_leader();
        }
        if self.rng.permille(S::TROUBLE.member) {
            self.trouble_member();
        }
        if self.net.cut.len() > 9 || self.rng.permille(S::TROUBLE.mended) {
            self.net.cut.clear();
        } else if self.rng.permille(S::TROUBLE.link) {
            self.trouble_link();
        }
        if self.rng.permille(S::TROUBLE.repeated) {
            self.repeat_lost();
        }
        self.change_leaders();
    }

    fn trouble_leader(&mut self) {
        let Some(leader) = self.leader else { return };
        let zombie = self.churn.favours_zombies() && self.rng.permille(500);
        match if zombie { 1 } else { self.rng.between(0, 3) } {
            0 => {
                self.seen.hit(Kind::Fault, "leader_crashed");
                self.depose();
                self.crash(leader);
            }
            1 => {
                self.seen.hit(Kind::Fault, "leader_zombie");
                let for_ms = self.rng.between(300, S::TROUBLE.isolated_ms);
                self.members[leader].isolated_until = self.now + for_ms;
                self.depose();
                if self.rng.permille(500) {
                    self.cut_off_with(leader);
                }
            }
            2 => {
                self.seen.hit(Kind::Fault, "leader_stalled");
                let for_ms = self.rng.between(300, S::TROUBLE.stalled_ms);
                self.members[leader].stalled_until = self.now + for_ms;
                // It may come back before anyone noticed, or be deposed meanwhile.
                if self.rng.permille(500) {
                    self.depose();
                }
            }
            _ => self.hand_over(leader),
        }
    }

    /// The leader goes at once, and the next one is elected at once.
    pub(super) fn hand_over(&mut self, leader: usize) {
        self.depose();
        self.step_down(leader);
        self.election_ms = self.now;
    }

    /// A worker reaches this member and no other.
    fn cut_off_with(&mut self, member: usize) {
        let worker = Endpoint::Worker(self.rng.index(S::WORKERS));
        for other in (0..MEMBERS).filter(|other| *other != member).map(Endpoint::Member) {
            self.net.cut.extend([(worker, other), (other, worker)]);
        }
    }

    /// It comes back from a snapshot, its own or another's, or from nothing, and replays.
    fn crash(&mut self, index: usize) {
        self.step_down(index);
        self.members[index].down_until = self.now + self.rng.between(200, S::TROUBLE.down_ms);
        self.seen.hit(Kind::Fault, "replica_restarted");
        let from = self.rng.index(MEMBERS + 1);
        let snapshot = self.members.get(from).and_then(|member| member.replica.snapshot.clone());
        let (log, record) = (&self.log, &self.oracle.record);
        let replica = &mut self.members[index].replica;
        let done = replica.restart(snapshot).and_then(|()| {
            if self.rng.permille(500) {
                return Ok(());
            }
            // Batches of a replay can be split anew only where no entry is cut: to the end of the
            // log.
            replica.replay_resplit(log, log.len(), record, &mut self.rng)
        });
        if let Err(detail) = done {
            let detail = format!("member {index} restarted: {detail}");
            self.oracle.violated("replicas are equal", detail);
        }
    }

    fn trouble_member(&mut self) {
        let index = self.rng.index(MEMBERS);
        let follows = self.leader != Some(index);
        match self.rng.between(0, 2) {
            0 if follows && self.members[index].leader.is_none() => self.crash(index),
            1 if follows => {
                self.seen.hit(Kind::Fault, "replica_lagged");
                let for_ms = self.rng.between(200, S::TROUBLE.down_ms);
                self.members[index].lags_until = self.now + for_ms;
            }
            2 => {
                self.seen.hit(Kind::Fault, "clock_jumped");
                let jump = self.rng.between(0, 2 * S::TROUBLE.clock_ms);
                let base = &mut self.members[index].wall_base;
                *base = (*base + jump).saturating_sub(S::TROUBLE.clock_ms);
            }
            _ => {}
        }
    }

    /// Cuts a worker from one member or from all, both ways or one.
    fn trouble_link(&mut self) {
        let worker = Endpoint::Worker(self.rng.index(S::WORKERS));
        let one = self.rng.index(MEMBERS);
        let all = self.rng.permille(400);
        let (up, down) = (self.rng.permille(700), self.rng.permille(800));
        for member in (0..MEMBERS).filter(|member| all || *member == one).map(Endpoint::Member) {
            if up {
                self.net.cut.insert((worker, member));
            }
            if down {
                self.net.cut.insert((member, worker));
            }
        }
    }

    /// What deposed leaders proposed reaches the present one.
    fn repeat_lost(&mut self) {
        let mut batch = Vec::new();
        for _ in 0..self.rng.between(1, 6) {
            let Some(request) = self.rng.pick(&self.lost).cloned() else { return };
            if S::is_stale(self, &request.command) {
                self.seen.hit(Kind::Fault, "stale_proposal");
                batch.push(Request { actor: Text::cut("stale"), ..request });
            }
        }
        self.submit(batch);
    }

    /// All trouble ends: members, links and workers are well.
    pub(super) fn calm(&mut self) {
        self.trouble = false;
        (self.net.drop, self.net.duplicate, self.net.straggle) = (0, 0, 0);
        self.net.cut.clear();
        let now = self.now;
        for member in &mut self.members {
            member.down_until = member.down_until.min(now);
            member.stalled_until = member.stalled_until.min(now);
            member.isolated_until = member.isolated_until.min(now);
            member.lags_until = member.lags_until.min(now);
        }
        for worker in &mut self.workers {
            worker.hung_until = worker.hung_until.min(now);
            (worker.slow, worker.fails) = (1, 0);
        }
    }
}
