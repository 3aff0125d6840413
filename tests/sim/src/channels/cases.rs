//! What has to happen to data channels in some run: faults, transitions, refusals. Judges nothing.

use state::State;
use state::channel::{AckResult, Channel, Phase, PhaseKind, ReleaseCause, UnassignCause};
use state::command::{Command, Request};
use state::decision::Cause;
use state::event::Event;
use state::ids::Text;
use state::node::DownCause;

use crate::coverage::{Cases, Coverage, Kind};

/// Every fault there is.
const FAULTS: [&str; 32] = [
    "worker_acks_late",
    "worker_back_after_expiry",
    "worker_back_before_expiry",
    "worker_conflict",
    "worker_consumer_died",
    "worker_crashed",
    "worker_hung",
    "worker_lied",
    "worker_release_failed",
    "worker_release_ignored",
    "worker_renamed",
    "worker_replaced",
    "worker_slow",
    "worker_watch_failed",
    "clock_jumped",
    "forged_decision",
    "forged_old_guards",
    "leader_changed_every_few_steps",
    "leader_crashed",
    "leader_lost_renewal",
    "leader_of_one_step_acted",
    "leader_stalled",
    "leader_zombie",
    "link_cut",
    "message_delayed",
    "message_dropped",
    "message_duplicated",
    "message_reordered",
    "proposal_lost",
    "replica_lagged",
    "replica_restarted",
    "stale_proposal",
];

/// Everything that channels and sessions can go through.
const TRANSITIONS: [&str; 30] = [
    "to_release dropping: failed -> removed",
    "to_release dropping: node left -> removed",
    "to_release dropping: ok -> removed",
    "to_release dropping: timeout -> removed",
    "to_release: failed -> buffered, former",
    "to_release: node left -> buffered",
    "to_release: ok -> buffered",
    "to_release: timeout -> buffered, former",
    "to_watch: conflict -> to_release",
    "to_watch: failed -> to_release",
    "to_watch: failed stopped -> buffered",
    "to_watch: node left -> buffered",
    "to_watch: ok -> watched",
    "to_watch: progress -> deadline moved",
    "to_watch: timeout -> to_release",
    "watched: failed stopped -> buffered",
    "watched: node left -> buffered",
    "watched: older -> stale",
    "any: cleaner registered",
    "any: cool-down of a node that left removed",
    "any: former owner cleared",
    "any: level raised",
    "any: load uneven, planner releases",
    "any: node stopping, planner releases",
    "any: policy chosen",
    "any: session expired",
    "any: session replaced",
    "any: session revoked",
    "any: settings changed",
    "buffered: given back",
];

/// The fences.
const REFUSALS: [&str; 13] = [
    "F1 stale term",
    "F2 future basis",
    "F3 assignment changed",
    "F4 node changed",
    "F5 gone",
    "F6 capacity",
    "F6 cooling down",
    "F7 stale node",
    "F8 stale ack",
    "F9 node refused a lower channel term",
    "F10 node refused a lower leader term",
    "commit of a former owner",
    "request repeated",
];

pub(super) const CASES: [Cases; 3] =
    [(Kind::Fault, &FAULTS), (Kind::Transition, &TRANSITIONS), (Kind::Refusal, &REFUSALS)];

pub(super) fn count(before: &State, request: &Request, event: &Event, seen: &mut Coverage) {
    if let Some(case) = transition(before, &request.command, event) {
        seen.hit(Kind::Transition, case);
    }
    if let Event::ReleaseStarted { cause, .. } = event
        && request.actor == Text::cut("planner")
    {
        seen.hit(Kind::Transition, moved(*cause));
    }
}

fn transition(before: &State, command: &Command, event: &Event) -> Option<&'static str> {
    match event {
        Event::WatchCompleted { .. } => Some("to_watch: ok -> watched"),
        Event::WatchDeadlineExtended { .. } => Some("to_watch: progress -> deadline moved"),
        Event::FormerOwnerCleared { .. } => Some("any: former owner cleared"),
        Event::CooldownCleared { .. } => Some("any: cool-down of a node that left removed"),
        Event::NodeWentDown { cause: DownCause::Expired, .. } => Some("any: session expired"),
        Event::NodeWentDown { cause: DownCause::Replaced, .. } => Some("any: session replaced"),
        Event::NodeWentDown { cause: DownCause::Revoked, .. } => Some("any: session revoked"),
        Event::ChannelPlaced { placed_by, .. } if placed_by.cause == Cause::GivenBack => {
            Some("buffered: given back")
        }
        Event::ReleaseStarted { channel, .. } => match command {
            Command::NodeAck(ack) if ack.result == AckResult::Conflict => {
                Some("to_watch: conflict -> to_release")
            }
            Command::NodeAck(_) if before.channel(channel)?.phase.kind() == PhaseKind::ToWatch => {
                Some("to_watch: failed -> to_release")
            }
            Command::OpTimeout { .. } => Some("to_watch: timeout -> to_release"),
            _ => None,
        },
        Event::ChannelUnassigned { channel, cause, .. } => {
            Some(unassigned(before.channel(channel)?.phase.kind(), *cause))
        }
        Event::PolicyChanged { .. } => Some("any: settings changed"),
        Event::ChoiceChanged { .. } => Some("any: policy chosen"),
        Event::LevelRaised { .. } => Some("any: level raised"),
        Event::CleanerRegistered { .. } => Some("any: cleaner registered"),
        Event::ChannelRemoved { channel, .. } => removed(before.channel(channel)?, command),
        _ => None,
    }
}

const fn unassigned(before: PhaseKind, cause: UnassignCause) -> &'static str {
    match (cause, before) {
        (UnassignCause::Stopped, PhaseKind::Watched) => "watched: failed stopped -> buffered",
        (UnassignCause::Stopped, _) => "to_watch: failed stopped -> buffered",
        (UnassignCause::Released, _) => "to_release: ok -> buffered",
        (UnassignCause::ReleaseFailed, _) => "to_release: failed -> buffered, former",
        (UnassignCause::ReleaseTimeout, _) => "to_release: timeout -> buffered, former",
        (UnassignCause::NodeDown, PhaseKind::ToWatch) => "to_watch: node left -> buffered",
        (UnassignCause::NodeDown, PhaseKind::Watched) => "watched: node left -> buffered",
        (UnassignCause::NodeDown, _) => "to_release: node left -> buffered",
    }
}

const fn moved(cause: ReleaseCause) -> &'static str {
    match cause {
        ReleaseCause::Drain => "any: node stopping, planner releases",
        _ => "any: load uneven, planner releases",
    }
}

fn removed(before: &Channel, command: &Command) -> Option<&'static str> {
    if !matches!(before.phase, Phase::ToRelease { dropping: true, .. }) {
        return None;
    }
    match command {
        Command::NodeAck(ack) if ack.result == AckResult::Ok => {
            Some("to_release dropping: ok -> removed")
        }
        Command::NodeAck(_) => Some("to_release dropping: failed -> removed"),
        Command::OpTimeout { .. } => Some("to_release dropping: timeout -> removed"),
        Command::ExpireSession { .. } | Command::Revoke { .. } | Command::RegisterSession(_) => {
            Some("to_release dropping: node left -> removed")
        }
        _ => None,
    }
}
