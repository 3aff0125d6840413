//! What happens to data workers: they crash, hang, fail, lie, are replaced, and fall silent at the
//! worst moment. And decisions that no planner made.

use std::sync::Arc;

use state::command::{Command, Request};
use state::decision::{Action, Basis, Cause, Decision, Move};
use state::epoch::{Revision, Term};
use state::ids::Text;
use state::node::{Node, NodeStatus};

use super::broken::guard;
use super::{DATA_WORKERS, QUERY, TWIN, World};
use crate::coverage::Kind;
use crate::leader::Tag;
use crate::worker::{MARGIN_MS, TTL_MS};

impl World {
    /// One step of trouble.
    pub(super) fn trouble_workers(&mut self) {
        if self.rng.permille(40) {
            self.trouble_worker();
        }
        if self.rng.permille(5) {
            self.seen.hit(Kind::Fault, "forged_decision");
            let forged = self.forged_decision();
            self.submit(forged.into_iter().collect());
        }
        self.trouble_renewal();
        self.trouble_granted();
        self.end_replacement();
    }

    /// A process of this worker starts, under a new incarnation, and sometimes under another name.
    pub(super) fn boot(&mut self, slot: usize) {
        let state = &self.oracle.reference;
        let address = &self.workers[slot].registration.address;
        let known = |node: &&Arc<Node>| {
            node.status != NodeStatus::Down && node.registration.address == *address
        };
        let came_back = state.nodes().any(|node| known(&node));
        if came_back {
            self.seen.hit(Kind::Fault, "worker_back_before_expiry");
        } else if self.workers[slot].sessions > 0 {
            self.seen.hit(Kind::Fault, "worker_back_after_expiry");
        }
        let renamed = self.trouble && self.rng.permille(100);
        if renamed && came_back {
            self.seen.hit(Kind::Fault, "worker_renamed");
        }
        self.oracle.booted(slot);
        self.workers[slot].boot(self.now, renamed);
    }

    fn trouble_worker(&mut self) {
        let slot = if self.rng.permille(100) { QUERY } else { self.rng.index(DATA_WORKERS) };
        if !self.workers[slot].alive {
            if self.rng.permille(700) {
                return;
            }
            self.boot(slot);
            return;
        }
        match self.rng.between(0, 6) {
            0 => {
                self.seen.hit(Kind::Fault, "worker_crashed");
                self.workers[slot].stop();
            }
            1 => {
                self.seen.hit(Kind::Fault, "worker_hung");
                // It may come back just in time: its silence stands in the log by then.
                let just_in_time = self.rng.permille(400);
                let for_ms = if just_in_time {
                    self.rng.between(TTL_MS * 2 / 3, TTL_MS - MARGIN_MS)
                } else {
                    self.rng.between(200, 2 * TTL_MS)
                };
                self.workers[slot].hang(self.now, for_ms);
            }
            2 => {
                self.workers[slot].slow = self.rng.between(1, 40);
                if self.workers[slot].slow > 1 {
                    self.seen.hit(Kind::Fault, "worker_slow");
                }
            }
            3 => self.workers[slot].fails = self.rng.between(0, 400),
            4 => self.workers[slot].own.lies ^= true,
            5 => self.workers[slot].slow = 1,
            _ if slot == 0 && !self.workers[TWIN].alive => {
                self.seen.hit(Kind::Fault, "worker_replaced");
                self.boot(TWIN);
            }
            _ => {}
        }
    }

    /// Two processes of one worker replace each other: one of them goes soon.
    fn end_replacement(&mut self) {
        let both = self.workers[0].alive && self.workers[TWIN].alive;
        if both && self.rng.permille(15) {
            let slot = if self.rng.permille(500) { 0 } else { TWIN };
            self.workers[slot].stop();
        }
    }

    /// The worst moment for a leader to go is when a session that was silent has just come back;
    /// the worst thing for that session is to fall silent again.
    fn trouble_renewal(&mut self) {
        let Some(leader) = self.leader else { return };
        let held = self.members[leader].queue.iter().find_map(|proposal| match &proposal.tag {
            Tag::Held { waiting } => waiting.first().map(|renewal| (renewal.slot, renewal.session)),
            _ => None,
        });
        let Some((slot, session)) = held else { return };
        let silent_ms = self.oracle.reference.live(session).map_or(0, |node| node.silent_ms);
        if !self.rng.permille(if silent_ms > TTL_MS / 2 { 700 } else { 50 }) {
            return;
        }
        self.seen.hit(Kind::Fault, "leader_lost_renewal");
        self.step_down(leader);
        self.hand_over(leader);
        let for_ms = self.rng.between(500, 2 * TTL_MS);
        self.workers[slot].hang(self.now + 60, for_ms);
    }

    /// A node that was granted time while its silence stands in the log falls silent at once, and
    /// maybe its leader goes. There is no such moment unless a rule of sessions is broken.
    fn trouble_granted(&mut self) {
        let state = &self.oracle.reference;
        let slot = self.workers.iter().position(|worker| {
            let session = worker.session.and_then(|session| state.live(session));
            let counted = session.is_some_and(|session| session.silent_ms > TTL_MS / 2);
            counted && worker.lease_age_ms(self.now) < 200 && !worker.hung(self.now)
        });
        let Some(slot) = slot.filter(|_| self.rng.permille(300)) else { return };
        let for_ms = self.rng.between(500, 2 * TTL_MS);
        self.workers[slot].hang(self.now, for_ms);
        if let Some(leader) = self.leader.filter(|_| self.rng.permille(500)) {
            self.step_down(leader);
            self.hand_over(leader);
        }
    }

    /// From a future state, from one that is long past, or regardless of limits, cool-downs and
    /// former sessions.
    fn forged_decision(&mut self) -> Option<Request> {
        let kind = self.rng.between(0, 4);
        let old_guards = kind == 2;
        let state = &self.oracle.reference;
        let nodes: Vec<_> = state.nodes().filter(|node| node.status != NodeStatus::Down).collect();
        let mut moves = Vec::new();
        for channel in state.channels() {
            let to = self.rng.pick(&nodes)?.node_ref();
            let cooling = channel.cooldowns.keys().next().and_then(|node| state.node(*node));
            let to = cooling.map_or(to, |node| node.node_ref());
            let action = match channel.phase.owner() {
                None => Action::Assign { to },
                Some(from) => Action::Move { from, to },
            };
            let mut guard = guard(channel);
            if old_guards && let Some(term) = self.oracle.earlier(&channel.spec.name, &mut self.rng)
            {
                self.seen.hit(Kind::Fault, "forged_old_guards");
                guard.term = term;
            }
            let channel = channel.spec.name.clone();
            moves.push(Move { channel, guard, action, cause: Cause::Balance });
        }
        let mut basis = Basis { term: self.term, revision: state.revision() };
        match kind {
            0 => basis.revision = Revision(basis.revision.0 + 1_000),
            1 => basis.term = Term(basis.term.0.saturating_sub(1)),
            _ => {}
        }
        let atomic = self.rng.permille(200);
        let command = Command::Place(Decision { basis, moves, atomic });
        Some(Request { actor: Text::cut("forger"), retry: None, command })
    }
}
