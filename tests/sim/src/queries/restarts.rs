//! What is planned for workers: rolling restarts, scale-out and scale-in. A worker is drained
//! before it goes. What is not planned is in `deaths`.

use state::State;
use state::command::Command;
use state::loads::replica::ReplicaPhase;
use state::node::{NodeRef, NodeStatus};

use super::{Mood, SLOTS, World};
use crate::broken::Broken;
use crate::world::MEMBERS;

/// A node that is not empty by then is not taken away after all.
const DRAIN_MS: u64 = 6_000;
/// Fewer processes than this are not left.
const ALIVE_MIN: usize = 4;

#[derive(Debug, Default, Clone, Copy)]
enum Task {
    #[default]
    Idle,
    /// Waits until the node is empty; then it goes, for a while or for good.
    Draining {
        slot: usize,
        comes_back: bool,
        until: u64,
    },
    Down {
        slot: usize,
        until: u64,
    },
    /// Waits until everything is whole.
    Healing,
}

#[derive(Debug, Default)]
pub(super) struct Restarts {
    task: Task,
    next_ms: u64,
    /// Whether the next node is drained before everything is whole again.
    hasty: bool,
    /// A node that is being emptied when everything comes to rest.
    pub(super) emptied: Option<usize>,
}

impl Restarts {
    pub(super) fn new(hasty: bool) -> Self {
        Self { hasty, ..Self::default() }
    }
}

/// Whether every load has all its replicas, each with everything.
fn whole(state: &State) -> bool {
    state.loads().all(|load| {
        let mut replicas = load.replicas.iter().filter_map(|replica| state.replica(*replica));
        !load.is_loading()
            && replicas.all(|replica| {
                replica.phase == ReplicaPhase::Serving && state.serves_current(replica)
            })
    })
}

impl World {
    /// A process starts in this place.
    pub(super) fn boot(&mut self, slot: usize) {
        self.workers[slot].boot(self.now, false);
        self.workers[slot].member = self.rng.index(MEMBERS);
    }

    /// The live session of a slot in the log.
    pub(super) fn session(&self, slot: usize) -> Option<NodeRef> {
        let node = self.oracle.reference.node_by_name(&self.workers[slot].registration.name)?;
        (node.status != NodeStatus::Down).then(|| node.node_ref())
    }

    pub(super) fn alive(&self) -> Vec<usize> {
        (0..SLOTS).filter(|slot| self.workers[*slot].alive).collect()
    }

    /// Whether each process that runs has a session, and knows.
    pub(super) fn settled(&self) -> bool {
        self.alive().into_iter().all(|slot| {
            let session = self.workers[slot].session;
            session.is_some() && session == self.session(slot)
        })
    }

    /// One step of it.
    pub(super) fn restart_workers(&mut self) {
        if self.own.mood == Mood::Rough {
            return;
        }
        match self.own.restarts.task {
            Task::Idle if self.now >= self.own.restarts.next_ms => self.begin(),
            Task::Idle => {}
            Task::Draining { slot, comes_back, until } => self.drain(slot, comes_back, until),
            Task::Down { slot, until } if self.now >= until => {
                if !self.workers[slot].alive {
                    self.boot(slot);
                }
                self.own.restarts.task = Task::Healing;
            }
            Task::Down { .. } => {}
            Task::Healing => {
                // Whoever goes from node to node without a look at what is served must not be
                // noticed either.
                let whole = self.own.restarts.hasty || whole(&self.oracle.reference);
                if whole && (self.own.restarts.hasty || self.settled()) {
                    self.own.restarts.task = Task::Idle;
                    self.own.restarts.next_ms = self.now + self.rng.between(50, 800);
                }
            }
        }
    }

    fn begin(&mut self) {
        let alive = self.alive();
        let Some(slot) = self.rng.pick(&alive).copied() else { return };
        self.own.restarts.next_ms = self.now + self.rng.between(200, 800);
        let free: Vec<usize> = (0..SLOTS).filter(|slot| !self.workers[*slot].alive).collect();
        let choice = self.rng.between(0, 9);
        if choice < 2 {
            if let Some(slot) = self.rng.pick(&free).copied() {
                self.boot(slot);
            }
            return;
        }
        let comes_back = choice > 3 || alive.len() <= ALIVE_MIN;
        let until = self.now + DRAIN_MS;
        self.own.restarts.task = Task::Draining { slot, comes_back, until };
    }

    fn drain(&mut self, slot: usize, comes_back: bool, until: u64) {
        let Some(node) = self.session(slot) else {
            self.own.restarts.task = Task::Healing;
            return;
        };
        let early = self.broken == Some(Broken::GoneBeforeEmpty);
        let state = &self.oracle.reference;
        let status = state.live(node).map(|found| found.status);
        if self.now >= until {
            if status == Some(NodeStatus::Stopping) {
                self.ask_sometimes(Command::UnsetStopping { node });
            } else {
                self.own.restarts.task = Task::Healing;
            }
        } else if status == Some(NodeStatus::Up) {
            self.ask_sometimes(Command::SetStopping { node });
        } else if state.node_items(node.node).is_none() || early {
            // It ends its session and goes.
            self.ask("node", vec![Command::Revoke { node }]);
            self.workers[slot].stop();
            self.own.restarts.task = if comes_back {
                let until = self.now + self.rng.between(100, 1_000);
                Task::Down { slot, until }
            } else {
                Task::Healing
            };
        }
    }

    /// Again and again, until it is in the log.
    fn ask_sometimes(&mut self, command: Command) {
        if self.rng.permille(100) {
            self.ask("operator", vec![command]);
        }
    }
}
