//! What the planner has postponed. Only the leader plans, so the other members ask it.

use coordinator::door::Door;
use coordinator::forward::{self, BRIEF, Forwarded, Reply};
use proto::members::answered::Answer;
use proto::members::asked::Call;
use proto::members::{ListPostponed, Postponed, PostponedLine};
use proto::v1;
use state::overrides::switch::CHECKERS;

use super::checkers;
use crate::{ApiContext, past};

/// What this API adds to the core.
#[derive(Debug)]
pub struct ApiDoor;

#[tonic::async_trait]
impl Door for ApiDoor {
    async fn answer(&self, forwarded: &Forwarded<'_>, call: &Call) -> Option<Reply> {
        let Call::Postponed(_) = call else { return None };
        let (report, mut lines) = (forwarded.term.item_planning.report(), Vec::new());
        let view = forwarded.core.views.now();
        for checker in CHECKERS {
            for text in checkers::left(&view.state, checker, report.as_deref()) {
                lines.push(PostponedLine { checker_id: checker.number(), text });
            }
        }
        Some(Ok((0, Answer::Postponed(Postponed { lines }))))
    }
}

/// Adds the leader's lines to a follower's checkers; false if they cannot be had.
pub(super) async fn add(api: &ApiContext, checkers: &mut [v1::Checker]) -> bool {
    if past::asked().is_some() {
        return false;
    }
    let asked = forward::ask(&api.core, String::new(), Call::Postponed(ListPostponed {}), BRIEF);
    let Ok(Answer::Postponed(Postponed { lines })) = asked.await else { return false };
    for checker in checkers {
        let own = lines.iter().filter(|line| line.checker_id == checker.checker_id);
        checker.waiting = own.map(|line| line.text.clone()).collect();
    }
    true
}
