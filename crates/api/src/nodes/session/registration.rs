//! Puts the beginning and the end of a worker's session into commands.

use std::sync::atomic::Ordering;

use proto::v1;
use state::State;
use state::command::{Command, Request};
use state::event::Event;
use state::ids::Text;
use state::node::{DownCause, NodeRef, Registration};
use state::outcome::{Facts, Outcome};
use state::serving::command::QueryCommand;
use tonic::Status;
use tracing::warn;

use crate::convert::items;
use crate::{ApiContext, status};

/// The session that the worker gets, or has already.
pub(super) async fn record(
    api: &ApiContext,
    actor: &Text,
    registration: Registration,
    kept: &[v1::KeptSegments],
) -> Result<NodeRef, Status> {
    let (state, name) = (api.core.views.now().state, registration.name.clone());
    // After an outage all workers resume at once, and their lists would fill the log for nothing.
    let resumes = state.node_by_name(&name).is_some_and(|node| node.registration == registration);
    let kept = items::kept(&state, if resumes { &[] } else { kept });
    let mut commands = vec![Command::RegisterSession(registration)];
    if !kept.is_empty() {
        commands.push(Command::Query(QueryCommand::Reclaim { name, kept }));
    }
    let request = |command| Request { actor: actor.clone(), retry: None, command };
    let done = api.core.proposer.record(commands.into_iter().map(request).collect()).await;
    let done = done.map_err(|error| status::record(&error, "the registration"))?;
    let outcome = done.outcomes.into_iter().next();
    tell_replaced(api, outcome.as_ref());
    registered(outcome)
}

pub(super) fn end(state: &State, node: NodeRef, restart_within_ms: u64) -> Command {
    match restart_within_ms.min(state.restart_wait_max_ms()) {
        0 => Command::Revoke { node },
        within_ms => Command::Query(QueryCommand::Restart { node, within_ms }),
    }
}

/// Two processes under one name take the session from each other, and all its channels with it.
/// One restart looks the same: what tells them apart is that it goes on.
fn tell_replaced(api: &ApiContext, outcome: Option<&Outcome>) {
    let Some(Outcome::Accepted(receipt)) = outcome else { return };
    for event in &receipt.record.events {
        if let Event::NodeWentDown { node, cause: DownCause::Replaced } = event
            && api.core.history.ended.find(|it| it.node == node.node && it.is_resumed).is_none()
        {
            api.replaced.fetch_add(1, Ordering::Relaxed);
            let by = &receipt.record.caused_by;
            warn!(%node, %by, "a session ended: its name or address was registered again");
        }
    }
}

fn registered(outcome: Option<Outcome>) -> Result<NodeRef, Status> {
    match outcome {
        Some(Outcome::Accepted(receipt)) => receipt
            .record
            .events
            .iter()
            .find_map(|event| match event {
                Event::NodeCameUp { node, .. } => Some(*node),
                _ => None,
            })
            .ok_or_else(|| status::internal("a registration without a session")),
        Some(Outcome::NoChange(Facts::Session(node))) => Ok(node),
        Some(Outcome::Rejected(rejection)) => Err(status::rejection(&rejection)),
        Some(Outcome::NoChange(_)) | None => {
            Err(status::internal("a registration without outcome"))
        }
    }
}
