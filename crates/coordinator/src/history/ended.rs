//! The last sessions that ended, with who it was: a node that is gone is no longer in the state,
//! and when it came may be longer ago than the history reaches. Written by the machine, read by
//! NodeService and the verdict.

use std::collections::{BTreeMap, VecDeque};

use parking_lot::Mutex;
use proto::TAKEN_OVER;
use state::State;
use state::access::{AccessEvent, Attempts};
use state::epoch::{Revision, Timestamp};
use state::event::{Event, EventRecord};
use state::ids::{NodeId, Text};
use state::node::{DownCause, NodeRef, NodeStatus, Registration};

/// Sessions remembered.
const ENDED_MAX: usize = 100;
/// A worker that loses its session to another process this often within [`CONTEST_MS`] was not
/// merely restarted.
const CONTEST_LOSSES: usize = 3;
/// Two agents that back off as far as they do each lose the session once a minute.
const CONTEST_MS: u64 = 200_000;
/// Without another loss for so long, the contest is over.
pub(crate) const CONTEST_OVER_MS: u64 = 70_000;
/// The call in the record of a worker that is refused because another has its address.
pub const RIVAL_CALL: &str = "Register";
/// That record is repeated while the worker keeps asking: it is how all members know.
pub const RIVAL_RECORDED_EVERY_MS: u64 = CONTEST_OVER_MS - 10_000;

/// The reason given for a worker that died. Clients know the dead by these words: they must stay.
pub const DIED: &str = "it was silent for longer than its session lives";
/// The same for one whose process is known to have exited.
pub const EXITED: &str = "its process crashed or was killed";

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
    /// The same process has begun a new session in its place.
    pub is_resumed: bool,
}

/// Whether the session that a record begins is of the same process as this one, which it ends.
/// None: it begins none, or the worker does not tell.
#[must_use]
pub fn resumes(record: &EventRecord, ended: &Registration) -> Option<bool> {
    record.events.iter().find_map(|event| {
        let Event::NodeCameUp { registration, .. } = event else { return None };
        registration.has_process_of(ended)
    })
}

impl Ended {
    /// The end of this session in this record.
    #[must_use]
    pub fn new(
        record: &EventRecord,
        node: NodeId,
        registration: Registration,
        cause: DownCause,
    ) -> Self {
        let is_resumed = resumes(record, &registration) == Some(true);
        Self { node, registration, revision: record.revision, at: record.at, cause, is_resumed }
    }

    /// Whether another process took its name or address.
    #[must_use]
    pub fn is_taken_over(&self) -> bool {
        self.cause == DownCause::Replaced && !self.is_resumed
    }

    /// Why, in words.
    #[must_use]
    pub const fn reason(&self) -> &'static str {
        match self.cause {
            DownCause::Expired => DIED,
            DownCause::Exited => EXITED,
            DownCause::Revoked => "it left, or an operator ended it",
            DownCause::Replaced if self.is_resumed => "its process registered again",
            DownCause::Replaced => "another process registered under its name or address",
        }
    }
}

/// The last of them, newest last.
#[derive(Debug, Default)]
pub struct EndedSessions {
    last: Mutex<VecDeque<Ended>>,
    /// Refusals of such workers, and when each was last recorded.
    rivals: Mutex<BTreeMap<Text, Timestamp>>,
}

impl EndedSessions {
    /// Takes in the ends in a record. `before`: a state in which the sessions still are.
    pub fn note(&self, before: &State, record: &EventRecord) {
        for event in &record.events {
            let Event::NodeWentDown { node, cause } = event else { continue };
            let Some(found) = before.node(node.node) else { continue };
            self.push(Ended::new(record, node.node, found.registration.clone(), *cause));
        }
    }

    fn push(&self, ended: Ended) {
        let mut last = self.last.lock();
        if last.len() >= ENDED_MAX {
            // A worker that ends again and again must not push all the others out.
            let same = |other: &Ended| other.registration.name == ended.registration.name;
            let often = last.iter().filter(|other| same(other)).count() >= CONTEST_LOSSES;
            let oldest = last.iter().position(same).filter(|_| often);
            last.remove(oldest.unwrap_or(0));
        }
        last.push_back(ended);
    }

    /// As it was at a revision. `recorded`: ends until then that may be forgotten here.
    #[must_use]
    pub fn until(&self, revision: Revision, mut recorded: Vec<Ended>) -> Self {
        recorded.extend(self.last.lock().iter().filter(|it| it.revision <= revision).cloned());
        recorded.sort_by_key(|ended| (ended.revision, ended.node));
        recorded.dedup();
        let then = Self::default();
        recorded.into_iter().for_each(|ended| then.push(ended));
        then
    }

    /// The last session of each worker that is gone and not back, newest first.
    #[must_use]
    pub fn gone(&self, state: &State) -> Vec<Ended> {
        let last = self.last.lock();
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
        self.gone(state).into_iter().filter(|ended| match ended.cause {
            DownCause::Expired | DownCause::Exited => true,
            DownCause::Revoked | DownCause::Replaced => false,
        })
    }

    /// How many nodes have this status. The dead are down, also once the state has forgotten them.
    pub fn nodes_with(&self, state: &State, status: NodeStatus) -> usize {
        let forgotten = match status {
            NodeStatus::Down => self.dead(state).filter(|it| state.node(it.node).is_none()).count(),
            NodeStatus::Up | NodeStatus::Stopping => 0,
        };
        state.nodes().filter(|node| node.status == status).count() + forgotten
    }

    /// Workers whose name or address other processes keep taking, by name.
    pub(crate) fn contested(&self, now: Timestamp) -> Vec<Registration> {
        let last = self.last.lock();
        let mut losses = BTreeMap::new();
        for ended @ Ended { registration, at, .. } in last.iter().rev() {
            let is_newest = !losses.contains_key(&registration.name);
            let within_ms = if is_newest { CONTEST_OVER_MS } else { CONTEST_MS };
            if ended.is_taken_over() && now.since(*at) < within_ms {
                losses.entry(&registration.name).or_insert((0, registration)).0 += 1;
            }
        }
        let often = losses.into_values().filter(|(count, _)| *count >= CONTEST_LOSSES);
        often.map(|(_, registration)| registration.clone()).collect()
    }

    /// Takes in the refusal of a worker whose address another has, if the record is one.
    pub(crate) fn note_rival(&self, record: &EventRecord) {
        if let Some(Event::Access(AccessEvent::Attempted(attempts))) = record.events.first()
            && let Attempts { call, refusal: Some(text), .. } = attempts
            && call.as_str() == RIVAL_CALL
        {
            let mut rivals = self.rivals.lock();
            rivals.retain(|_, at| record.at.since(*at) < CONTEST_OVER_MS);
            rivals.insert(text.clone(), record.at);
        }
    }

    /// The refusals of workers whose address another has, as recorded within this time.
    pub fn rivals(&self, now: Timestamp, within_ms: u64) -> Vec<Text> {
        let rivals = self.rivals.lock();
        let recent = rivals.iter().filter(|(_, at)| now.since(**at) < within_ms);
        recent.map(|(text, _)| text.clone()).collect()
    }

    /// What a worker is told when its session is over: why, and who has its place now.
    pub fn why_over(&self, state: &State, session: NodeRef) -> String {
        let over = format!("session {session} is over");
        let Some(ended) = self.find(|ended| ended.node == session.node) else { return over };
        let Registration { name, address, .. } = &ended.registration;
        let mut live = state.nodes().filter(|node| node.status != NodeStatus::Down);
        let successor = ended.is_taken_over().then(|| {
            state.node_by_name(name).or_else(|| live.find(|it| it.registration.address == *address))
        });
        let Some(node) = successor.flatten() else { return format!("{over}: {}", ended.reason()) };
        let other = &node.registration;
        let what = if other.name == *name { "name" } else { "address" };
        format!(
            "{over}: its {what} {TAKEN_OVER}, worker {} at {} (node {}); give each worker its own",
            other.name, other.address, node.node.0
        )
    }

    /// The newest end that `wanted` accepts.
    #[must_use]
    pub fn find(&self, wanted: impl Fn(&Ended) -> bool) -> Option<Ended> {
        let last = self.last.lock();
        last.iter().rev().find(|ended| wanted(ended)).cloned()
    }
}
