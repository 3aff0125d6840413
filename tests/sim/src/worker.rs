//! One process of a worker: its session, its clock, the coordinator it talks to. What it does is
//! particular to each half of the product.

use std::collections::BTreeMap;

use state::ids::{Address, Incarnation, NodeName, Text};
use state::node::{NodeRef, Registration, Role};

use super::broken::Broken;
use super::coverage::Coverage;
use super::message::Message;
use super::oracle::Oracle;
use super::parts::{Parts, Works};
use super::rng::Rng;
use super::world::MEMBERS;

/// Session times of the simulated group at first.
pub(super) const TTL_MS: u64 = 3_000;
pub(super) const MARGIN_MS: u64 = 300;

/// What a worker can see and do in one step.
pub(crate) struct Scene<'a, S: Parts> {
    pub(super) now: u64,
    pub(super) rng: &'a mut Rng,
    pub(super) seen: &'a mut Coverage,
    pub(super) oracle: &'a mut Oracle<S>,
    /// Whether workers misbehave at all.
    pub(super) trouble: bool,
    pub(super) out: Vec<(usize, Message<S::Message>)>,
}

pub(crate) struct Worker<S: Parts> {
    pub(super) slot: usize,
    pub(super) alive: bool,
    /// It neither runs nor receives between these times.
    pub(super) hangs_from: u64,
    pub(super) hung_until: u64,
    /// Factor on everything it does.
    pub(super) slow: u64,
    /// Tasks that fail, in a thousand.
    pub(super) fails: u64,
    /// A rule that tests of the tests leave out.
    pub(super) broken: Option<Broken>,
    /// It has two names, of which a new process may choose either.
    renamed: bool,
    /// Its clock against true time, in millionths.
    rate: u64,
    pub(super) sessions: u64,
    pub(super) registration: Registration,
    pub(super) session: Option<NodeRef>,
    /// As granted with the session.
    pub(super) ttl_ms: u64,
    lease_from_ms: u64,
    pub(super) member: usize,
    /// When it last said something; 0: it has to speak at once.
    pub(super) sent_ms: u64,
    heard_ms: u64,
    pub(super) own: S::Work,
}

impl<S: Works> Worker<S> {
    pub(super) fn new(slot: usize, rate: u64, broken: Option<Broken>) -> Self {
        Self {
            slot,
            alive: false,
            hangs_from: 0,
            hung_until: 0,
            slow: 1,
            fails: 0,
            broken,
            renamed: false,
            rate,
            sessions: 0,
            registration: S::registration(slot, 0, false),
            session: None,
            ttl_ms: TTL_MS,
            lease_from_ms: 0,
            member: 0,
            sent_ms: 0,
            heard_ms: 0,
            own: S::Work::default(),
        }
    }

    /// Its own monotonic clock, up to two per cent wrong.
    pub(super) fn local_ms(&self, now: u64) -> u64 {
        now * self.rate / 1_000_000
    }

    pub(super) fn hung(&self, now: u64) -> bool {
        self.hangs_from <= now && now < self.hung_until
    }

    pub(super) fn hang(&mut self, from_ms: u64, for_ms: u64) {
        (self.hangs_from, self.hung_until) = (from_ms, from_ms + for_ms);
    }

    /// The process starts, maybe under its other name: it knows nothing of an earlier one.
    pub(super) fn boot(&mut self, now: u64, renamed: bool) {
        self.alive = true;
        self.renamed ^= renamed;
        S::forget(&mut self.own, true);
        self.begin_session(now);
    }

    pub(super) fn stop(&mut self) {
        self.alive = false;
        self.session = None;
        S::forget(&mut self.own, true);
    }

    /// Stops everything and asks for a new session under a new incarnation.
    fn begin_session(&mut self, now: u64) {
        S::forget(&mut self.own, false);
        self.session = None;
        self.sessions += 1;
        self.registration = S::registration(self.slot, self.sessions, self.renamed);
        self.sent_ms = 0;
        self.heard_ms = self.local_ms(now);
    }

    /// One step of its life. The fence comes first: a process that was stopped must look at its
    /// clock before it does anything else.
    pub(super) fn step(&mut self, scene: &mut Scene<'_, S>) {
        if !self.alive || self.hung(scene.now) {
            return;
        }
        self.fence(scene.now);
        let local = self.local_ms(scene.now);
        if local.saturating_sub(self.heard_ms) > self.ttl_ms / 4 + 300 {
            self.member = (self.member + 1) % MEMBERS;
            self.heard_ms = local;
            self.sent_ms = 0;
        }
        let Some(session) = self.session else {
            if local.saturating_sub(self.sent_ms) >= 300 {
                let registration = self.registration.clone();
                scene.out.push((self.member, Message::Register { registration, sent_ms: local }));
                self.sent_ms = local;
            }
            return;
        };
        S::work(self, session, scene);
        if local.saturating_sub(self.sent_ms) >= S::pause_ms(self, scene.now) {
            self.sent_ms = local;
            let said = S::report(self, session, scene);
            scene.out.push((self.member, Message::Report { session, sent_ms: local, said }));
        }
    }

    fn fence(&mut self, now: u64) {
        let fences = S::FENCES && self.broken != Some(Broken::NoSelfFence);
        if fences && self.session.is_some() && self.lease_age_ms(now) > self.ttl_ms - MARGIN_MS {
            self.begin_session(now);
        }
    }

    /// Takes a message from this coordinator.
    pub(super) fn receive(
        &mut self,
        from: usize,
        message: Message<S::Message>,
        scene: &mut Scene<'_, S>,
    ) {
        if !self.alive {
            return;
        }
        self.fence(scene.now);
        match message {
            Message::NotLeader { hint: Some(hint) } if from == self.member => {
                self.member = hint;
                self.sent_ms = 0;
            }
            Message::Registered { session, registration, ttl_ms, sent_ms }
                if self.session.is_none() && registration == self.registration =>
            {
                self.session = Some(session);
                self.ttl_ms = ttl_ms;
                self.lease_from_ms = sent_ms;
                self.heard_ms = self.local_ms(scene.now);
                self.fence(scene.now);
            }
            Message::Renewed { session, sent_ms } if self.session == Some(session) => {
                self.lease_from_ms = self.lease_from_ms.max(sent_ms);
                self.heard_ms = self.local_ms(scene.now);
            }
            Message::SessionOver { session } if self.session == Some(session) => {
                self.begin_session(scene.now);
            }
            Message::Other(told) => S::hear(self, told, scene),
            _ => {}
        }
    }

    /// Milliseconds of its own clock since it sent the last renewal that was acknowledged.
    pub(super) fn lease_age_ms(&self, now: u64) -> u64 {
        self.local_ms(now).saturating_sub(self.lease_from_ms)
    }
}

/// What a process of this name registers with; each session is another incarnation.
pub(super) fn registration(
    name: &str,
    address: &str,
    role: Role,
    incarnation: &str,
) -> Registration {
    Registration {
        name: NodeName::new(name).expect("a valid name"),
        address: Address::new(address).expect("a valid address"),
        role,
        version: Text::cut("1"),
        labels: BTreeMap::new(),
        incarnation: Incarnation::new(incarnation).expect("a valid incarnation"),
    }
}
