//! What a rule of data channels lets through when it is left out.

use state::State;
use state::channel::Channel;
use state::command::{Command, OwnerClaim, Request};
use state::decision::{Action, Decision, Guard};

use super::Oracle;
use crate::broken::Broken;

pub(super) fn rewrite(request: &mut Request, broken: Broken, oracle: &Oracle) {
    let state = &oracle.reference;
    if broken == Broken::ForgottenRequests {
        request.retry = None;
    }
    match (&mut request.command, broken) {
        (Command::Place(decision), Broken::ChangedAssignments) => present(decision, state, true),
        (Command::Place(decision), Broken::EarlierLives) => present(decision, state, false),
        (Command::Place(decision), Broken::ChangedNodes) => {
            for chosen in &mut decision.moves {
                if let Action::Assign { to } | Action::Move { to, .. } = &mut chosen.action {
                    *to = oracle.present_session(*to);
                }
            }
        }
        (Command::NodeAck(ack), Broken::ForgedAcks) => {
            let Some(channel) = state.channel(&ack.channel) else { return };
            if let (Some(owner), Some(op)) = (channel.phase.owner(), channel.phase.op()) {
                (ack.node, ack.term, ack.op) = (owner, channel.term, op);
            }
        }
        (Command::CommitMeta { channel, claim, .. }, Broken::ForgedCommits) => {
            let Some(channel) = state.channel(channel) else { return };
            if let Some(node) = channel.phase.owner() {
                *claim = OwnerClaim { node, term: channel.term };
            }
        }
        _ => {}
    }
}

/// Moves get the guard that holds now: those computed in this life of the channel, or the others.
fn present(decision: &mut Decision, state: &State, this_life: bool) {
    for chosen in &mut decision.moves {
        let Some(channel) = state.channel(&chosen.channel) else { continue };
        let computed_in_it = chosen.guard.term.revision() >= channel.added;
        if computed_in_it == this_life {
            chosen.guard = guard(channel);
        }
    }
}

pub(super) fn guard(channel: &Channel) -> Guard {
    Guard { term: channel.term, phase: channel.phase.kind() }
}
