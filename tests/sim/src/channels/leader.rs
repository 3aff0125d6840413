//! What a leader does for data channels: directives, acknowledgements, positions, the cleaning up
//! after former owners. When to plan is the server's own rule, and choices are made by the planner.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use state::channel::FormerOwner;
use state::command::{Command, NodeAck, OwnerClaim, Request};
use state::epoch::{Op, Revision};
use state::ids::{ChannelName, Text};
use state::node::NodeRef;
use state::outcome::{Facts, Outcome};
use state::{State, directives_for};

use super::message::{Message, Progress};
use super::{Channels, Desk, Leadership};
use crate::broken::Broken;
use crate::leader::{self, Applied, DUTIES_MAX};
use crate::message::Message::Other;
use crate::net::Endpoint;
use crate::parts::Leads;

/// Directives are sent again after this long even when nothing changed.
const RESEND_MS: u64 = 500;

/// Who waits for the outcome of a proposal.
#[derive(Debug)]
pub(crate) enum Tag {
    Effects,
    Client { client: usize, id: u64 },
    Acks { slot: usize, acks: Vec<NodeAck> },
    Commit { slot: usize, command: Command },
}

/// What a leader remembers.
#[derive(Debug, Default)]
pub(crate) struct Duties {
    /// What each session was told last, and when.
    told: BTreeMap<NodeRef, (Revision, u64)>,
    effects_in_flight: bool,
    acks_in_flight: BTreeSet<(usize, ChannelName, Op)>,
    extended: BTreeMap<(ChannelName, Op), (u64, u64)>,
}

impl Leads for Channels {
    fn lead(leader: &mut Leadership, state: &State, desk: &mut Desk<'_>) {
        if leader.own.effects_in_flight {
            return;
        }
        let commands: Vec<_> = state.effects().take(DUTIES_MAX).map(cleaned).collect();
        // Cleaning up takes a while: former owners are kept until then.
        if !commands.is_empty() && desk.rng.permille(100) {
            leader.own.effects_in_flight = true;
            leader.propose("effects", commands, leader::Tag::Other(Tag::Effects), desk);
        }
    }

    fn tell(
        leader: &mut Leadership,
        (slot, session): (usize, NodeRef),
        state: &State,
        desk: &mut Desk<'_>,
    ) {
        let (told, at) = leader.own.told.get(&session).copied().unwrap_or_default();
        if told == state.revision() && desk.now < at + RESEND_MS {
            return;
        }
        leader.own.told.insert(session, (state.revision(), desk.now));
        let set = Rc::new(directives_for(state, session.node));
        let (leader_term, revision) = (leader.term, state.revision());
        desk.tell(slot, Message::Directives { session, leader_term, revision, set });
    }

    fn reported(
        leader: &mut Leadership,
        (slot, _): (usize, NodeRef),
        said: Message,
        state: &State,
        desk: &mut Desk<'_>,
    ) {
        let Message::Report { mut acks, progress } = said else { return };
        let in_flight = &mut leader.own.acks_in_flight;
        acks.retain(|ack| in_flight.insert((slot, ack.channel.clone(), ack.op)));
        if !acks.is_empty() {
            let commands = acks.iter().cloned().map(Command::NodeAck).collect();
            let tag = leader::Tag::Other(Tag::Acks { slot, acks });
            leader.propose("node", commands, tag, desk);
        }
        leader.extend(progress, state, desk);
    }

    fn receive(leader: &mut Leadership, from: Endpoint, message: Message, desk: &mut Desk<'_>) {
        match (from, message) {
            (Endpoint::Worker(slot), Message::Commit { channel, claim, positions }) => {
                let command = Command::CommitMeta { channel, claim, positions };
                let tag = leader::Tag::Other(Tag::Commit { slot, command: command.clone() });
                leader.propose("node", vec![command], tag, desk);
            }
            (Endpoint::Client(client), Message::Request { id, retry, command }) => {
                if desk.broken == Some(Broken::EarlyReplies) {
                    let outcome = Rc::new(Outcome::NoChange(Facts::Already));
                    let message = Message::Reply { id, index: desk.log_len, outcome };
                    desk.sends.push((from, Other(message)));
                }
                let request = Request { actor: Text::cut("operator"), retry, command };
                let tag = leader::Tag::Other(Tag::Client { client, id });
                leader.submit(vec![request], tag, desk);
            }
            _ => {}
        }
    }

    fn done(leader: &mut Leadership, tag: Tag, applied: &Applied<'_>, desk: &mut Desk<'_>) {
        let (index, outcome) = (applied.index, Rc::clone(&applied.outcomes[0]));
        match tag {
            Tag::Effects => leader.own.effects_in_flight = false,
            Tag::Client { client, id } => {
                let message = Message::Reply { id, index, outcome };
                desk.sends.push((Endpoint::Client(client), Other(message)));
            }
            Tag::Acks { slot, acks } => {
                for ack in acks {
                    leader.own.acks_in_flight.remove(&(slot, ack.channel.clone(), ack.op));
                    let NodeAck { node: session, channel, op, result, .. } = ack;
                    desk.tell(slot, Message::Recorded { session, channel, op, result });
                }
            }
            Tag::Commit { slot, command } => {
                desk.tell(slot, Message::Committed { index, command, outcome });
            }
        }
    }
}

impl Leadership {
    /// Progress moves a deadline at most once in half a watch timeout.
    fn extend(&mut self, reported: Vec<Progress>, state: &State, desk: &mut Desk<'_>) {
        let pause = state.policy().watch_timeout_ms / 2;
        let mut commands = Vec::new();
        for Progress { channel, term, op, progress } in reported {
            let extended = &mut self.own.extended;
            let last = extended.entry((channel.clone(), op)).or_insert((0, desk.now));
            if last.0 != progress && desk.now >= last.1 + pause {
                *last = (progress, desk.now);
                commands.push(Command::ExtendDeadline { channel, term, op, progress });
            }
        }
        if !commands.is_empty() {
            self.propose("node", commands, leader::Tag::Nobody, desk);
        }
    }
}

/// What a former owner left behind is cleaned up.
fn cleaned((channel, former): (&ChannelName, FormerOwner)) -> Command {
    let former = OwnerClaim { node: former.node, term: former.term };
    Command::EffectDone { channel: channel.clone(), former }
}
