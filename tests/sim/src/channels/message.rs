//! What is said of data channels. How it travels is in `net`.

use std::rc::Rc;

use state::Directive;
use state::channel::AckResult;
use state::command::{Command, NodeAck, OwnerClaim, Retry};
use state::epoch::{ChannelTerm, Op, Revision, Term};
use state::ids::ChannelName;
use state::node::NodeRef;
use state::outcome::Outcome;

/// Progress of one running watch.
#[derive(Debug, Clone)]
pub(crate) struct Progress {
    pub(super) channel: ChannelName,
    pub(super) term: ChannelTerm,
    pub(super) op: Op,
    pub(super) progress: u64,
}

#[derive(Debug, Clone)]
pub(crate) enum Message {
    Report { acks: Vec<NodeAck>, progress: Vec<Progress> },
    Commit { channel: ChannelName, claim: OwnerClaim, positions: Vec<u8> },
    Request { id: u64, retry: Option<Retry>, command: Command },
    Directives { session: NodeRef, leader_term: Term, revision: Revision, set: Rc<Vec<Directive>> },
    Recorded { session: NodeRef, channel: ChannelName, op: Op, result: AckResult },
    Committed { index: usize, command: Command, outcome: Rc<Outcome> },
    Reply { id: u64, index: usize, outcome: Rc<Outcome> },
}
