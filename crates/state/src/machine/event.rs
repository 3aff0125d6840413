//! Events: what happened, in past tense. Only `evolve` turns one into a change of state. They are
//! recomputed on replay, hashed into the witness, shown to watchers. Variants are only appended.

use alloc::sync::Arc;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use crate::access::AccessEvent;
use crate::channel::{ChannelSpec, FormerOwner, LastDone, PlacedBy, ReleaseCause, UnassignCause};
use crate::epoch::{ChannelTerm, Op, Revision, Term, Timestamp};
use crate::ids::{ChannelName, MemberId, NodeId, NodeName, RequestId, Text};
use crate::keys::KeysEvent;
use crate::node::{DownCause, NodeRef, Registration};
use crate::overrides::event::BalanceEvent;
use crate::serving::event::QueryEvent;
use crate::settings::Policy;

/// What happened.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Event {
    /// A leader took over.
    LeaderStarted { term: Term, member: MemberId },
    /// A session began.
    NodeCameUp {
        /// Node and session.
        node: NodeRef,
        registration: Registration,
    },
    /// A node is to be emptied.
    NodeBeganStopping { node: NodeRef },
    /// A node is in full service again.
    NodeStoppedStopping { node: NodeRef },
    /// A session ended.
    NodeWentDown { node: NodeRef, cause: DownCause },
    /// The last channel that named a Down node as former owner was cleaned up.
    NodeForgotten { node: NodeRef },
    /// The accounted silence of a session changed.
    SessionSilenceChanged {
        node: NodeRef,
        /// New value in milliseconds.
        silent_ms: u64,
    },
    /// A report of silence was counted.
    SilenceReported { seq: u64 },
    /// A worker name was frozen.
    NodeFroze { name: NodeName },
    /// A worker name was thawed.
    NodeThawed { name: NodeName },
    /// A channel is known from now on.
    ChannelAdded {
        spec: Arc<ChannelSpec>,
        term: ChannelTerm,
        /// Former owners taken over from an earlier channel of this name.
        former_owners: Vec<FormerOwner>,
    },
    /// A channel got an owner.
    ChannelPlaced {
        channel: ChannelName,
        to: NodeRef,
        term: ChannelTerm,
        op: Op,
        placed_by: PlacedBy,
    },
    /// The owner watches.
    WatchCompleted { channel: ChannelName, done: LastDone },
    /// The deadline of a watch was moved by progress.
    WatchDeadlineExtended { channel: ChannelName, progress: u64 },
    /// A watch failed: the node cools down for the channel.
    WatchFailed {
        channel: ChannelName,
        node: NodeRef,
        /// Failed watches in a row.
        attempts: u32,
        /// The node may get it again from then on.
        cooldown_until: Timestamp,
        /// In the words of the node, or what was missed.
        reason: Text,
        /// The acknowledgement that said so; none after a timeout.
        done: Option<LastDone>,
    },
    /// The owner is told to release.
    ReleaseStarted {
        channel: ChannelName,
        op: Op,
        cause: ReleaseCause,
        /// Where the planner wants it next.
        planned: Option<NodeRef>,
        /// The acknowledgement that led to it, if one did and no other event carries it.
        done: Option<LastDone>,
    },
    /// A channel lost its owner.
    ChannelUnassigned {
        channel: ChannelName,
        from: NodeRef,
        term: ChannelTerm,
        cause: UnassignCause,
        /// Whether `from` is kept as a former owner until it is cleaned up.
        former: bool,
        /// Where it should go next, if anywhere.
        planned: Option<NodeRef>,
        /// Set when `from` may not get it again before a time: it did not release as told.
        cooldown_until: Option<Timestamp>,
        /// The acknowledgement that said so, if one did.
        done: Option<LastDone>,
    },
    /// A channel is to be removed once released.
    ChannelMarkedDropped { channel: ChannelName },
    /// A channel is gone.
    ChannelRemoved {
        channel: ChannelName,
        last_term: ChannelTerm,
        /// Former owners still to be cleaned up.
        former_owners: Vec<FormerOwner>,
    },
    /// The traces of a former owner were cleaned up.
    FormerOwnerCleared {
        /// Which channel, known or removed.
        channel: ChannelName,
        former: FormerOwner,
    },
    /// An owner recorded positions.
    MetaCommitted {
        channel: ChannelName,
        term: ChannelTerm,
        /// Opaque.
        #[serde(with = "crate::octets")]
        positions: Vec<u8>,
    },
    /// Settings changed.
    PolicyChanged {
        /// All of them, as they are now.
        policy: Policy,
    },
    /// The behaviour version rose.
    LevelRaised { level: u32 },
    /// The outcome of a request is remembered.
    RequestRemembered {
        request_id: RequestId,
        /// When the client made it.
        issued_at: Timestamp,
    },
    /// A cool-down of a node that left was removed with it.
    CooldownCleared { channel: ChannelName, node: NodeId },
    /// Another policy was chosen.
    ChoiceChanged {
        setting: Text,
        /// The name of the policy that holds now.
        value: Text,
    },
    /// A cleaner is known from now on.
    CleanerRegistered { name: NodeName },
    /// A cleaner is gone.
    CleanerDeregistered { name: NodeName },
    /// Something happened on the query side.
    Query(QueryEvent),
    /// Something happened to balance.
    Balance(BalanceEvent),
    /// Something happened to the key space.
    Keys(KeysEvent),
    /// Something happened to a user, or was tried.
    Access(AccessEvent),
    /// The group had no quorum in this span of log time. Only the history keeps that.
    OutageEnded { from: Timestamp, until: Timestamp },
    /// The time of day has moved against log time by `by_ms`, and is now `time_ms` since 1970.
    ClockSet { time_ms: u64, by_ms: i64, cause: crate::calendar::ClockChange },
}

/// The events of one accepted command, with what caused them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct EventRecord {
    /// Revision of the command.
    pub revision: Revision,
    /// Log time.
    pub at: Timestamp,
    /// Raft term of the entry.
    pub term: Term,
    /// The command in words.
    pub caused_by: Text,
    /// Who asked.
    pub actor: Text,
    /// The request, if the client named it.
    pub request_id: Option<RequestId>,
    /// At least one.
    pub events: Vec<Event>,
}

impl EventRecord {
    /// For those who keep it for readers: takes out what keys of the key space hold.
    pub fn strip_for_readers(&mut self) {
        for event in &mut self.events {
            if let Event::Keys(event) = event {
                *event = event.for_readers();
            }
        }
        self.events.shrink_to_fit();
    }

    /// What it takes in memory, in bytes, about: for those who keep many.
    #[must_use]
    pub fn size_about(&self) -> usize {
        let head = core::mem::size_of::<Self>().saturating_add(self.caused_by.as_str().len());
        let events = self.events.iter().map(Event::size_about);
        events.fold(head, usize::saturating_add)
    }
}

impl Event {
    fn size_about(&self) -> usize {
        let held = match self {
            Self::MetaCommitted { positions, .. } => positions.len(),
            Self::ChannelAdded { spec, .. } => spec.positions.len().saturating_add(256),
            Self::Query(event) => event.held_about(),
            Self::Balance(event) => event.held_about(),
            Self::Keys(event) => event.held_about(),
            _ => 64,
        };
        core::mem::size_of::<Self>().saturating_add(held)
    }
}
