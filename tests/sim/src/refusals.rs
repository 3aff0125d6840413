//! Counts which fence a request met. Judges nothing.

use state::State;
use state::channel::PhaseKind;
use state::command::{Command, Request};
use state::outcome::{Facts, Outcome, Refusal, Rejection};
use state::serving::command::QueryCommand;

use super::coverage::{Coverage, Kind};

pub(super) fn count(before: &State, request: &Request, outcome: &Outcome, seen: &mut Coverage) {
    match outcome {
        Outcome::Accepted(receipt) => {
            receipt.refused.iter().for_each(|refused| refusal(refused.refusal, seen));
            receipt.refused_items.iter().for_each(|refused| refusal(refused.refusal, seen));
            if !receipt.refused_steps.is_empty() {
                seen.hit(Kind::Refusal, "step refused");
            }
        }
        Outcome::NoChange(Facts::AllRefused(refused)) => {
            refused.iter().for_each(|refused| refusal(refused.refusal, seen));
        }
        Outcome::NoChange(Facts::AllItemsRefused(refused)) => {
            refused.iter().for_each(|refused| refusal(refused.refusal, seen));
        }
        Outcome::NoChange(Facts::AllStepsRefused(_)) => seen.hit(Kind::Refusal, "step refused"),
        Outcome::NoChange(Facts::Repeated(_)) => seen.hit(Kind::Refusal, "request repeated"),
        Outcome::NoChange(_) => match request.command {
            Command::Query(QueryCommand::Report { .. }) => {
                seen.hit(Kind::Refusal, "F8 of the past");
            }
            _ => seen.hit(Kind::Note, "no change"),
        },
        Outcome::Rejected(rejection) => rejected(before, request, rejection, seen),
    }
}

fn refusal(refusal: Refusal, seen: &mut Coverage) {
    match refusal {
        Refusal::AssignmentChanged => seen.hit(Kind::Refusal, "F3 assignment changed"),
        Refusal::NodeChanged => seen.hit(Kind::Refusal, "F4 node changed"),
        Refusal::Gone => seen.hit(Kind::Refusal, "F5 gone"),
        Refusal::Capacity => seen.hit(Kind::Refusal, "F6 capacity"),
        Refusal::CoolingDown => seen.hit(Kind::Refusal, "F6 cooling down"),
        Refusal::SpreadBroken => seen.hit(Kind::Refusal, "F6 spread broken"),
        Refusal::Dropping | Refusal::Atomic => seen.hit(Kind::Note, "other refusal"),
    }
}

fn rejected(before: &State, request: &Request, rejection: &Rejection, seen: &mut Coverage) {
    match (rejection, &request.command) {
        (Rejection::StaleTerm { .. }, _) => seen.hit(Kind::Refusal, "F1 stale term"),
        (Rejection::FutureBasis { .. }, _) => seen.hit(Kind::Refusal, "F2 future basis"),
        (Rejection::StaleNode { .. }, _) => seen.hit(Kind::Refusal, "F7 stale node"),
        (Rejection::Stale { channel, .. }, Command::NodeAck(_)) => {
            seen.hit(Kind::Refusal, "F8 stale ack");
            let phase = before.channel(channel).map(|channel| channel.phase.kind());
            if phase == Some(PhaseKind::Watched) {
                seen.hit(Kind::Transition, "watched: older -> stale");
            }
        }
        (Rejection::NotOwner { .. }, _) => {
            seen.hit(Kind::Refusal, "commit of a former owner");
        }
        (Rejection::NotSilent { .. }, _) => seen.hit(Kind::Note, "expiry too early"),
        (Rejection::NotDue { .. }, _) => seen.hit(Kind::Note, "timeout too early"),
        (Rejection::Query(rejection), _) => {
            seen.hit(Kind::Refusal, "query rejection");
            seen.hit(Kind::Note, rejection.reason());
        }
        _ => seen.hit(Kind::Note, "other rejection"),
    }
}
