//! Memory of requests that a retry must not apply twice. Only intents that are not idempotent by
//! nature are remembered; elsewhere the request id is for the history alone.
//! Called by `apply` around the handler.

use crate::command::{Command, Request, Retry};
use crate::epoch::Revision;
use crate::event::Event;
use crate::ids::RequestId;
use crate::keys::command::KeysCommand;
use crate::keys::undo::UndoStep;
use crate::limits;
use crate::outcome::{Rejection, limit};
use crate::state::State;
use crate::tx::Tx;

/// The request's id, if this command is one to remember.
pub(crate) fn applies(request: &Request) -> Option<Retry> {
    match request.command {
        Command::RemoveChannel { .. }
        | Command::MarkDropped { claim: None, .. }
        | Command::DeregisterCleaner { .. }
        | Command::Access(_)
        | Command::RecordOutage { .. }
        | Command::SetClock { .. }
        | Command::Keys(
            KeysCommand::Undo { step: UndoStep::Commit(_), .. } | KeysCommand::AcceptLoss { .. },
        )
        | Command::SetPolicy { .. } => request.retry,
        Command::Query(ref command) if command.must_be_once() => request.retry,
        Command::Balance(ref command) if command.must_be_once() => request.retry,
        _ => None,
    }
}

impl Request {
    /// Whether a repeat would be applied again if its id were not remembered.
    #[must_use]
    pub fn must_be_once(&self) -> bool {
        applies(self).is_some()
    }
}

impl State {
    /// Whether a repeat of this request gets the first outcome.
    #[must_use]
    pub fn remembers(&self, request_id: &RequestId) -> bool {
        self.remembered(request_id).is_some()
    }
}

/// The revision at which it was applied, if it was.
///
/// Outcomes are kept for ten minutes of log time. An older request cannot be told from a new one
/// and is refused. When the table is full, new requests are refused rather than an outcome
/// evicted that a retry may still ask for.
pub(crate) fn recall(tx: &Tx<'_>, retry: Retry) -> Result<Option<Revision>, Rejection> {
    if let Some(remembered) = tx.state().remembered(&retry.request_id) {
        return Ok(Some(remembered.revision));
    }
    let (issued, now) = (retry.issued_at, tx.now());
    if now.since(issued) > limits::REQUEST_AGE_MS_MAX {
        return Err(Rejection::RequestTooOld { issued, now });
    }
    // From the far future it would be remembered for ever.
    let ahead = issued.since(now);
    limit("milliseconds that the request is ahead", ahead, limits::REQUEST_AGE_MS_MAX)?;
    let index = &tx.state().index().requests;
    let oldest_ended = index
        .get_min()
        .is_some_and(|(issued_at, _)| now.since(*issued_at) > limits::REQUEST_AGE_MS_MAX);
    if index.len() >= limits::REQUESTS_MAX && !oldest_ended {
        return Err(Rejection::too_many("remembered requests", index.len(), limits::REQUESTS_MAX));
    }
    Ok(None)
}

/// Keeps the outcome, after the handler emitted.
pub(crate) fn remember(tx: &mut Tx<'_>, retry: Retry) {
    let Retry { request_id, issued_at } = retry;
    tx.emit(Event::RequestRemembered { request_id, issued_at });
}
