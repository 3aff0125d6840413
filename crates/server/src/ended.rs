//! The last sessions that ended, with who it was: a node that is gone is no longer in the state,
//! and when it came may be longer ago than the history reaches. Written by the machine, read by
//! NodeService and the verdict.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Mutex, PoisonError};

use state::State;
use state::epoch::{Revision, Timestamp};
use state::event::{Event, EventRecord};
use state::ids::NodeId;
use state::node::{DownCause, NodeStatus, Registration};

/// Sessions remembered.
const ENDED_MAX: usize = 100;
/// A worker that loses its session to another process this often within [`CONTEST_MS`] was not
/// merely restarted.
const CONTEST_LOSSES: usize = 3;
const CONTEST_MS: u64 = 60_000;

/// The reason given for a worker that died. Clients know the dead by these words: they must stay.
pub const DIED: &str = "it was silent for longer than its session lives";

/// A session that ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Ended {
    /// Its node.
    pub node: NodeId,
    /// What it said of itself.
    pub registration: Registration,
    /// At which it ended.
    pub revision: Revision,
    /// Log time of that.
    pub at: Timestamp,
    /// Why.
    pub cause: DownCause,
}

impl Ended {
    /// Why, in words.
    #[must_use]
    pub const fn reason(&self) -> &'static str {
        match self.cause {
            DownCause::Expired => DIED,
            DownCause::Revoked => "it left, or an operator ended it",
            DownCause::Replaced => "another process registered under its name or address",
        }
    }
}

/// The last of them, newest last.
#[derive(Debug, Default)]
pub struct EndedSessions {
    last: Mutex<VecDeque<Ended>>,
}

impl EndedSessions {
    /// Takes in the ends in a record. `before`: a state in which the sessions still are.
    pub fn note(&self, before: &State, record: &EventRecord) {
        for event in &record.events {
            let Event::NodeWentDown { node, cause } = event else { continue };
            let Some(found) = before.node(node.node) else { continue };
            let ended = Ended {
                node: node.node,
                registration: found.registration.clone(),
                revision: record.revision,
                at: record.at,
                cause: *cause,
            };
            let mut last = self.last.lock().unwrap_or_else(PoisonError::into_inner);
            if last.len() >= ENDED_MAX {
                // A worker that ends again and again must not push all the others out.
                let same = |other: &Ended| other.registration.name == ended.registration.name;
                let often = last.iter().filter(|other| same(other)).count() >= CONTEST_LOSSES;
                let oldest = last.iter().position(same).filter(|_| often);
                last.remove(oldest.unwrap_or(0));
            }
            last.push_back(ended);
        }
    }

    /// The last session of each worker that is gone and not back, newest first.
    #[must_use]
    pub fn gone(&self, state: &State) -> Vec<Ended> {
        let last = self.last.lock().unwrap_or_else(PoisonError::into_inner);
        let mut gone: Vec<Ended> = Vec::new();
        for ended in last.iter().rev() {
            let name = &ended.registration.name;
            let told = gone.iter().any(|later| later.registration.name == *name);
            if !told && state.node_by_name(name).is_none() {
                gone.push(ended.clone());
            }
        }
        gone
    }

    /// Those of [`Self::gone`] that neither left nor were ended by somebody.
    pub(crate) fn dead(&self, state: &State) -> impl Iterator<Item = Ended> {
        self.gone(state).into_iter().filter(|ended| ended.cause == DownCause::Expired)
    }

    /// How many nodes have this status. The dead are down, also once the state has forgotten them.
    pub(crate) fn nodes_with(&self, state: &State, status: NodeStatus) -> usize {
        let forgotten = match status {
            NodeStatus::Down => self.dead(state).filter(|it| state.node(it.node).is_none()).count(),
            NodeStatus::Up | NodeStatus::Stopping => 0,
        };
        state.nodes().filter(|node| node.status == status).count() + forgotten
    }

    /// Workers whose name or address other processes keep taking, by name.
    pub(crate) fn contested(&self, now: Timestamp) -> Vec<Registration> {
        let last = self.last.lock().unwrap_or_else(PoisonError::into_inner);
        let mut losses = BTreeMap::new();
        for Ended { registration, at, cause, .. } in last.iter().rev() {
            if *cause == DownCause::Replaced && now.since(*at) < CONTEST_MS {
                losses.entry(&registration.name).or_insert((0, registration)).0 += 1;
            }
        }
        let often = losses.into_values().filter(|(count, _)| *count >= CONTEST_LOSSES);
        often.map(|(_, registration)| registration.clone()).collect()
    }

    /// The newest end that `wanted` accepts.
    #[must_use]
    pub fn find(&self, wanted: impl Fn(&Ended) -> bool) -> Option<Ended> {
        let last = self.last.lock().unwrap_or_else(PoisonError::into_inner);
        last.iter().rev().find(|ended| wanted(ended)).cloned()
    }
}
