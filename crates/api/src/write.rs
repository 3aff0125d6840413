//! How a write of a client becomes a command: options checked, leadership checked, outcome turned
//! into a receipt or a status. Used by every service.

use std::sync::Arc;

use coordinator::dated;
use coordinator::leader::LeaderTerm;
use coordinator::view::Views;
use coordinator::{Core, NotLeading};
use proto::v1;
use state::Context;
use state::command::{Command, OwnerClaim, Request, Retry};
use state::epoch::Term;
use state::event::Event;
use state::ids::{RequestId, Text};
use state::outcome::{Facts, Outcome};
use state::overrides::event::BalanceEvent;
use state::serving::command::QueryCommand;
use tonic::Status;

use super::issued::{self, Past};
use super::{pages, status};
use crate::limits;

/// Takes writes while this member leads.
#[derive(Debug, Clone)]
pub struct Writes {
    core: Arc<Core>,
    past: Past,
}

impl Writes {
    pub(crate) fn new(core: Arc<Core>) -> Self {
        let past = Past { history: Arc::clone(&core.history), files: Arc::clone(&core.files) };
        Self { core, past }
    }

    /// The leadership of this member, once it is open for writes.
    ///
    /// # Errors
    /// NOT_LEADER with the leader's address, or NO_LEADER.
    pub async fn leader_term(&self) -> Result<Arc<LeaderTerm>, Status> {
        self.core.leader_term().await.map_err(|why| match why {
            NotLeading::Follower(leader) => status::not_leader(Some(&leader)),
            NotLeading::NoLeader => status::no_leader(&self.core.raft),
            NotLeading::Establishing => status::not_leader(None),
            NotLeading::Stopping => status::stopping(),
        })
    }

    /// The options of a write as the head of a request.
    fn head(&self, options: &v1::WriteOptions) -> Result<(Text, Option<Retry>), Status> {
        let actor =
            Text::new(&options.actor).map_err(|error| status::bad_text("write.actor", &error))?;
        let actor =
            self.core.gate.actor(actor).map_err(|refusal| status::not_admitted(&refusal))?;
        if options.request_id.is_empty() {
            return Ok((actor, None));
        }
        let id = <[u8; 16]>::try_from(options.request_id.as_ref()).map_err(|_| {
            let allowed = "must be empty or exactly 16 bytes";
            let given = format!("{} bytes", options.request_id.len());
            status::bad_field("write.request_id", given, allowed)
        })?;
        let now = self.core.clock.stamp().max(self.core.views.now().state.now());
        let issued_at = issued::claimed(options, now);
        Ok((actor, Some(Retry { request_id: RequestId(id), issued_at })))
    }

    /// Judges or carries out a command.
    ///
    /// # Errors
    /// The status of its rejection, of a bad option, or of a group that does not take it now.
    pub async fn write(
        &self,
        options: Option<v1::WriteOptions>,
        command: Command,
    ) -> Result<v1::WriteReceipt, Status> {
        let (outcome, index) = self.outcome(options, command).await?;
        receipt(outcome, index, &self.core.views)
    }

    /// Carries out a command; also gives its outcome.
    ///
    /// # Errors
    /// See [`Writes::write`].
    pub async fn write_judged(
        &self,
        options: Option<v1::WriteOptions>,
        command: Command,
    ) -> Result<(v1::WriteReceipt, Outcome), Status> {
        let (outcome, index) = self.outcome(options, command).await?;
        Ok((receipt(outcome.clone(), index, &self.core.views)?, outcome))
    }

    async fn outcome(
        &self,
        options: Option<v1::WriteOptions>,
        command: Command,
    ) -> Result<(Outcome, u64), Status> {
        let options = options.unwrap_or_default();
        let leader = self.leader_term().await?;
        self.core.gate.confirm().map_err(|refusal| status::not_admitted(&refusal))?;
        if let Some(claim) = claim_of(&command) {
            let allowed = self.core.gate.require_session(claim.node.node);
            allowed.map_err(|refusal| status::not_admitted(&refusal))?;
        }
        let (actor, retry) = self.head(&options)?;
        let mut request = Request { actor, retry, command };
        if options.issued_ms != 0 {
            self.past.date(&self.core.clock, &self.core.views.now().state, &mut request).await;
        }
        if options.validate_only {
            return Ok((self.judge(leader.term, &request), 0));
        }
        let done = self.core.proposer.write(vec![request]).await;
        let done = done.map_err(|error| status::propose(&error))?;
        let outcome = done.outcomes.into_iter().next();
        let outcome = outcome.ok_or_else(|| status::internal("an entry without outcome"))?;
        Ok((outcome, done.index))
    }

    /// Carries out a command, and answers once this member's view has what it did: for writes that
    /// change what this member lets through next.
    ///
    /// # Errors
    /// See [`Writes::write`]; also when the view does not come in time.
    pub async fn write_seen(
        &self,
        options: Option<v1::WriteOptions>,
        command: Command,
    ) -> Result<v1::WriteReceipt, Status> {
        let receipt = self.write(options, command).await?;
        self.core
            .views
            .at_index(receipt.index, limits::READ_WAIT_MAX)
            .await
            .map_err(|error| status::wait(&error, "the write"))?;
        Ok(receipt)
    }

    fn judge(&self, term: Term, request: &Request) -> Outcome {
        let view = self.core.views.now();
        if let Err(rejection) = view.state.admits(&request.command) {
            return Outcome::Rejected(rejection);
        }
        let mut fork = (*view.state).clone();
        fork.apply(&Context { term, now: self.core.clock.stamp() }, request)
    }
}

fn claim_of(command: &Command) -> Option<&OwnerClaim> {
    if let Command::CommitMeta { claim, .. } | Command::MarkDropped { claim: Some(claim), .. } =
        command
    {
        return Some(claim);
    }
    let Command::Query(QueryCommand::Publish(publication)) = command else { return None };
    Some(&publication.claim)
}

fn receipt(outcome: Outcome, index: u64, views: &Views) -> Result<v1::WriteReceipt, Status> {
    let mut receipt = v1::WriteReceipt { index, ..Default::default() };
    match outcome {
        Outcome::Accepted(accepted) => {
            receipt.set_outcome(v1::WriteOutcome::Accepted);
            receipt.revision = accepted.record.revision.0;
            let events = &accepted.record.events;
            let calendar = views.now().state.calendar();
            receipt.events =
                pages::lines(events.iter().map(|it| dated::sentence(&calendar, &it.to_string())));
            let is_reason =
                |it: &Event| matches!(it, Event::Balance(BalanceEvent::ReasonGiven { .. }));
            receipt.reason_recorded = Some(events.iter().any(is_reason));
        }
        Outcome::NoChange(facts) => {
            receipt.set_outcome(v1::WriteOutcome::NoChange);
            receipt.revision = match facts {
                Facts::Repeated(revision) => revision.0,
                _ => views.now().state.revision().0,
            };
        }
        Outcome::Rejected(rejection) => {
            return Err(status::rejection_in(&views.now().state, &rejection));
        }
    }
    Ok(receipt)
}
