//! States of the past: replayed beside everything else from a kept snapshot and the log, as far
//! back as this member reaches.

use std::sync::Arc;

use raft::{EntryMeta, Fault, PastError, Replay, RestoreError, SectionReader};
use state::State;
use state::epoch::Revision;
use tokio::sync::OwnedSemaphorePermit;
use tonic::Status;

use crate::api::{ApiContext, status};
use crate::machine::{decode, read_state};

/// A state that is brought to a revision and no further: one entry can hold many commands.
pub(crate) struct Past {
    pub(crate) state: State,
    until: Revision,
    /// Given back when this ends, also if the caller has gone meanwhile.
    _turn: Option<OwnedSemaphorePermit>,
}

impl Past {
    pub(crate) fn until(until: Revision) -> Self {
        Self { state: State::new(0), until, _turn: None }
    }
}

impl Replay for Past {
    fn restore(&mut self, sections: &mut dyn SectionReader) -> Result<bool, RestoreError> {
        let state = read_state(sections)?;
        let fits = state.revision() <= self.until;
        if fits {
            self.state = state;
        }
        Ok(fits)
    }

    fn apply(&mut self, meta: &EntryMeta, body: &[u8]) -> Result<(), Fault> {
        let (context, batch) = decode(meta, body)?;
        for request in &batch {
            if self.state.revision() >= self.until {
                break;
            }
            self.state.apply(&context, request);
        }
        Ok(())
    }
}

/// The state as it was at a revision.
///
/// # Errors
/// PAST_GONE where this member does not reach back so far; INVALID_ARGUMENT for a revision that is
/// still to come.
pub async fn state_at(api: &ApiContext, revision: Revision) -> Result<Arc<State>, Status> {
    let present = api.views.now();
    if revision > present.state.revision() {
        let allowed = format!("at most the present revision, {}", present.state.revision());
        return Err(status::bad_field("revision", revision, &allowed));
    }
    if revision == present.state.revision() {
        return Ok(present.state);
    }
    let records = api.records_after(Revision(revision.0.saturating_sub(1)), 1).await;
    let record = records.into_iter().flatten().find(|entry| entry.record.revision == revision);
    let Some(record) = record else {
        return Err(status::past_gone(revision, "its record is not kept"));
    };
    let past = Past { _turn: Some(api.forecast_turn().await?), ..Past::until(revision) };
    match api.raft.replay(past, record.index).await {
        Ok(past) if past.state.revision() == revision => Ok(Arc::new(past.state)),
        Ok(_) => Err(status::past_gone(revision, "neither a snapshot nor the log reaches it")),
        Err(error @ PastError::Gone { .. }) => Err(status::past_gone(revision, &error.to_string())),
        Err(error) => Err(status::internal(error.to_string())),
    }
}
