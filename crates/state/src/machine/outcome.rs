//! Outcomes: what a command led to. Expected results are values, never panics.

use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::auth::AuthRejection;
use crate::channel::PhaseKind;
use crate::decision::Move;
use crate::epoch::{ChannelTerm, Op, Revision, Term, Timestamp};
use crate::event::EventRecord;
use crate::ids::{ChannelName, NodeName, UserName};
use crate::items::decision::{ItemMove, Step};
use crate::keys::KeysAnswer;
use crate::keys::record::{Change, ChangeId};
use crate::keys::reject::KeysRejection;
use crate::node::NodeRef;
use crate::serving::reject::QueryRejection;

/// What a command led to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Outcome {
    /// At least one event; the revision rose by one.
    Accepted(Receipt),
    /// Already so: no event, the revision stays.
    NoChange(Facts),
    /// Not possible: no event, nothing changed but the clock.
    Rejected(Rejection),
}

/// What an accepted command did.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Receipt {
    /// The events with their revision and cause.
    pub record: Arc<EventRecord>,
    /// Moves of a Place that were not taken.
    pub refused: Vec<RefusedMove>,
    /// Moves of items that were not taken.
    pub refused_items: Vec<RefusedItem>,
    /// Steps of an arrangement that were not taken.
    pub refused_steps: Vec<RefusedStep>,
    /// Of each acknowledgement in a report of a query node, in their order.
    pub acks: Vec<AckOutcome>,
    /// What a command about the key space answers.
    pub keys: Option<Arc<KeysAnswer>>,
    /// What it did to keys, in order.
    pub key_changes: Arc<[(ChangeId, Arc<Change>)]>,
}

/// What became of an acknowledgement.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AckOutcome {
    /// What it says is in the state.
    Recorded,
    /// F8: the directive that it answers is no longer in force.
    Stale,
    /// The directive is in force, and what it says is not in the state yet.
    Open,
}

/// The present facts, for a caller whose command changed nothing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Facts {
    /// No change is needed, and there is nothing else to say.
    Already,
    /// The session that this registration already has.
    Session(NodeRef),
    /// The outcome of this request was recorded at this revision.
    Repeated(Revision),
    /// Every move of a Place was refused.
    AllRefused(Vec<RefusedMove>),
    /// Every move of items was refused.
    AllItemsRefused(Vec<RefusedItem>),
    /// Every step of an arrangement was refused.
    AllStepsRefused(Vec<RefusedStep>),
    /// Of each acknowledgement in a report that changed nothing, in their order.
    Acks(Vec<AckOutcome>),
    /// What a command about the key space answers that changed nothing there.
    Keys(Arc<KeysAnswer>),
}

/// One move of an item that was not taken.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RefusedItem {
    /// The move.
    pub chosen: ItemMove,
    pub refusal: Refusal,
}

/// One step of an arrangement that was not taken.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RefusedStep {
    /// The step.
    pub step: Step,
    pub refusal: Refusal,
}

/// One move of a decision that was not taken.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RefusedMove {
    /// The move.
    pub chosen: Move,
    pub refusal: Refusal,
}

/// Why a move was not taken.
///
/// F1 to F10 are the fences: comparisons that make something late harmless.
///
/// - F1: a decision by a deposed leader; its Raft term is not that of the log entry.
/// - F2: a decision based on a revision that this history does not have.
/// - F3: a move of something that has changed since: another term, phase or epoch.
/// - F4: a move to a worker that restarted, left or may not be used.
/// - F5: a move of something that was removed.
/// - F6: moves that are fine alone but together exceed a limit.
/// - F7: news about an earlier session of a worker.
/// - F8: an acknowledgement of an earlier attempt.
/// - F9: a directive with a lower term than the worker has seen; the worker ignores it.
/// - F10: a message of a deposed leader; the worker ignores it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Refusal {
    /// F3: term, phase or owner of the channel are not those the move was computed from.
    AssignmentChanged,
    /// F4: the target is unknown, of another session, down, stopping, frozen or of another role.
    NodeChanged,
    /// F5: no such channel.
    Gone,
    /// F6: a limit would be exceeded by this move after the earlier ones of the batch.
    Capacity,
    /// F6: the target cools down for this channel.
    CoolingDown,
    /// The channel is being dropped.
    Dropping,
    /// The decision asked for all or none, and another move was refused.
    Atomic,
    /// F6: two replicas of a collection would share a node.
    SpreadBroken,
}

/// Why a command has no effect. Deterministic, part of the outcome.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Rejection {
    /// F1: of a leader that no longer leads.
    #[error("the command is of leader term {named}; the group is at term {current}")]
    StaleTerm { named: Term, current: Term },
    /// F2: computed from a state that is not in this history.
    #[error("the decision was computed from revision {named}; the state is at {current}")]
    FutureBasis { named: Revision, current: Revision },
    /// F7: no such session; it ended or was replaced.
    #[error("session {node} has ended or is unknown")]
    StaleNode { node: NodeRef },
    /// F8: the acknowledgement or timeout names what is not in force.
    #[error("this node has no such directive any more: {channel} {term} {op}")]
    Stale { channel: ChannelName, term: ChannelTerm, op: Op },
    /// No channel of this name.
    #[error("channel {channel} is unknown")]
    UnknownChannel { channel: ChannelName },
    /// No worker of this name is registered or frozen.
    #[error("worker {name} is unknown")]
    UnknownName { name: NodeName },
    /// The channel was removed.
    #[error("channel {channel} was dropped under term {last_term}")]
    Dropped { channel: ChannelName, last_term: ChannelTerm },
    /// A channel of this name with other content is known, or named earlier in the same command.
    #[error("channel {channel} is already known with different {field}")]
    Conflict {
        channel: ChannelName,
        /// The first field that differs.
        field: &'static str,
    },
    /// The channel is being dropped.
    #[error("channel {channel} is being dropped")]
    ChannelDropping { channel: ChannelName },
    /// The caller does not own the channel under the term it names.
    #[error("the caller does not own {channel}: its owner is {}, {term}", show_owner(.owner))]
    NotOwner { channel: ChannelName, owner: Option<NodeRef>, term: ChannelTerm },
    /// The channel has no owner to take it from.
    #[error("channel {channel} has no owner: it is {phase}")]
    NotOwned { channel: ChannelName, phase: PhaseKind },
    /// The channel has another term than the caller means.
    #[error("channel {channel} is at {current}, not at {named}")]
    TermChanged { channel: ChannelName, named: ChannelTerm, current: ChannelTerm },
    /// Too early: the deadline has not passed, or the session was not silent for long enough.
    #[error("too early: due at {due}, and it is {now}")]
    NotDue {
        /// When it will be due.
        due: Timestamp,
        /// Log time.
        now: Timestamp,
    },
    /// Not silent for long enough.
    #[error("session {node} was silent for {silent_ms} ms; it ends after {needed_ms} ms")]
    NotSilent {
        node: NodeRef,
        silent_ms: u64,
        /// Ttl and grace.
        needed_ms: u64,
    },
    /// No such former owner is waiting for clean-up.
    #[error("{node} {term} is not a former owner of {channel}")]
    NotFormerOwner { channel: ChannelName, node: NodeRef, term: ChannelTerm },
    /// A bound of `limits` would be exceeded.
    #[error("{what}: {value} exceeds {max}")]
    Limit {
        /// What is bounded.
        what: &'static str,
        value: u64,
        max: u64,
    },
    /// A field has no permitted value.
    #[error("{field} = {value:?}: {allowed}")]
    Invalid { field: String, value: String, allowed: String },
    /// The level is not above the present one, or not known to this binary.
    #[error("level {named} is refused: {allowed}")]
    Level { named: u32, allowed: String },
    /// The group has not agreed to understand this yet.
    #[error("{what}: the group needs level {needed} and is at {present}")]
    LevelTooLow {
        what: &'static str,
        /// From which level on it is understood.
        needed: u32,
        /// The level of the group.
        present: u32,
    },
    /// No cleaner of this name is registered.
    #[error("cleaner {name} is unknown")]
    UnknownCleaner { name: NodeName },
    /// There is no user of this name.
    #[error("user {name} is unknown")]
    UnknownUser { name: UserName },
    /// There is one already.
    #[error("user {name} exists already")]
    UserExists { name: UserName },
    /// The request id is older than [`crate::limits::REQUEST_AGE_MS_MAX`].
    #[error("the request of {issued} is too old to know whether it was applied; it is {now}")]
    RequestTooOld {
        /// When it was made.
        issued: Timestamp,
        /// Log time.
        now: Timestamp,
    },
    /// About the query side.
    #[error(transparent)]
    Query(#[from] QueryRejection),
    /// About the key space.
    #[error(transparent)]
    Keys(#[from] KeysRejection),
    /// About etcd's users and roles.
    #[error(transparent)]
    Auth(#[from] AuthRejection),
    /// The state has used up its room in the smallest member.
    #[error(
        "the state would take {} MiB, and the members' memory has room for {} MiB; {most} take the \
         most: remove some, or give the members more memory",
        .bytes.div_ceil(1 << 20), .max >> 20
    )]
    Full { bytes: u64, max: u64, most: crate::weight::Share },
}

impl Rejection {
    pub(crate) fn too_many(what: &'static str, value: usize, max: usize) -> Self {
        let number = |value| u64::try_from(value).unwrap_or(u64::MAX);
        Self::Limit { what, value: number(value), max: number(max) }
    }

    /// The name of this reason for programs.
    #[must_use]
    pub const fn reason(&self) -> &'static str {
        match self {
            Self::StaleTerm { .. } => "STALE_TERM",
            Self::FutureBasis { .. } => "FUTURE_BASIS",
            Self::StaleNode { .. } => "STALE_NODE",
            Self::Stale { .. } => "STALE",
            Self::UnknownChannel { .. } => "UNKNOWN_CHANNEL",
            Self::UnknownName { .. } => "UNKNOWN_NAME",
            Self::Dropped { .. } => "DROPPED",
            Self::Conflict { .. } => "CONFLICT",
            Self::ChannelDropping { .. } => "CHANNEL_DROPPING",
            Self::NotOwner { .. } => "NOT_OWNER",
            Self::NotOwned { .. } => "NOT_OWNED",
            Self::TermChanged { .. } => "TERM_CHANGED",
            Self::NotDue { .. } => "NOT_DUE",
            Self::NotSilent { .. } => "NOT_SILENT",
            Self::NotFormerOwner { .. } => "NOT_FORMER_OWNER",
            Self::Limit { .. } => "LIMIT",
            Self::Invalid { .. } => "INVALID",
            Self::Level { .. } => "LEVEL",
            Self::LevelTooLow { .. } => "LEVEL_TOO_LOW",
            Self::UnknownCleaner { .. } => "UNKNOWN_CLEANER",
            Self::UnknownUser { .. } => "UNKNOWN_USER",
            Self::UserExists { .. } => "USER_EXISTS",
            Self::RequestTooOld { .. } => "REQUEST_TOO_OLD",
            Self::Query(rejection) => rejection.reason(),
            Self::Keys(rejection) => rejection.reason(),
            Self::Auth(_) => "AUTH_REFUSED",
            Self::Full { .. } => "STATE_FULL",
        }
    }
}

impl Refusal {
    /// The name of this reason for programs.
    #[must_use]
    pub const fn reason(self) -> &'static str {
        match self {
            Self::AssignmentChanged => "ASSIGNMENT_CHANGED",
            Self::NodeChanged => "NODE_CHANGED",
            Self::Gone => "GONE",
            Self::Capacity => "CAPACITY",
            Self::CoolingDown => "COOLING_DOWN",
            Self::Dropping => "DROPPING",
            Self::Atomic => "ATOMIC",
            Self::SpreadBroken => "SPREAD_BROKEN",
        }
    }
}

/// Refuses what exceeds a bound.
pub(crate) const fn limit(what: &'static str, value: u64, max: u64) -> Result<(), Rejection> {
    if value > max { Err(Rejection::Limit { what, value, max }) } else { Ok(()) }
}

/// The same for a number of things.
pub(crate) fn limit_len(what: &'static str, value: usize, max: usize) -> Result<(), Rejection> {
    if value > max { Err(Rejection::too_many(what, value, max)) } else { Ok(()) }
}

fn show_owner(owner: &Option<NodeRef>) -> String {
    owner.map_or_else(|| String::from("none"), |owner| alloc::format!("{owner}"))
}
