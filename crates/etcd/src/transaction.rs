//! A transaction at the member that was asked. One that only reads is answered here. Any other goes
//! to the leader; if its answer is large, this member takes it from its own apply.

use std::sync::Arc;

use coordinator::limits;
use coordinator::proposer::Placed;
use coordinator::view::Applied;
use prost::Message as _;
use proto::etcdserverpb as pb;
use proto::etcdserverpb::request_op::Request as Op;
use proto::etcdserverpb::response_op::Response as Answered;
use proto::members::Position;
use proto::members::answered::Answer;
use proto::members::asked::Call;
use state::command::{Command, Request};
use state::epoch::Term;
use state::ids::Text;
use state::keys::command::{KeysCommand, Transaction};
use state::keys::{KeysAnswer, TransactionAnswer};
use state::outcome::{Facts, Outcome};
use state::{Context, State};
use tokio::sync::broadcast::{self, error::RecvError};
use tonic::Status;
use tonic::codegen::http::Extensions;

use crate::forwarded::{ask_as, author, propose};
use crate::wire::Message;
use crate::{Etcd, errors, request, response, sizes};

/// To compare a key costs the group about as much as to write so many bytes.
const COMPARED_BYTES: usize = 16;

enum Done {
    ByLeader(pb::TxnResponse),
    Here(Local),
}

/// An outcome that this member has computed.
enum Local {
    Proposed(Placed),
    Own(Box<Outcome>),
}

impl Local {
    fn answer(&self) -> Result<&TransactionAnswer, Status> {
        answer_of(match self {
            Self::Proposed(placed) => placed.outcomes().first().ok_or_else(errors::timed_out)?,
            Self::Own(outcome) => outcome,
        })
    }
}

impl From<Outcome> for Done {
    fn from(outcome: Outcome) -> Self {
        Self::Here(Local::Own(outcome.into()))
    }
}

impl Etcd {
    /// For services that are built on transactions, and whose answers are small.
    pub(crate) async fn transact(&self, asked: pb::TxnRequest) -> Result<pb::TxnResponse, Status> {
        let answer = self.transaction(asked).await?;
        answer.build(self.outgoing(&Extensions::new()), Message::BYTES_MAX).await
    }

    pub(crate) async fn transaction(&self, asked: pb::TxnRequest) -> Result<Message, Status> {
        Ok(match self.carry_out(&asked).await? {
            Done::ByLeader(answer) => {
                Message::of(&pb::TxnResponse { header: self.header(answer.header), ..answer })
            }
            Done::Here(outcome) => {
                let answer = outcome.answer()?;
                response::transaction(
                    &asked,
                    answer,
                    self.header(response::header(answer.revision)),
                )
            }
        })
    }

    /// A put or a delete by itself.
    pub(crate) async fn step(&self, op: Op) -> Result<Message, Status> {
        let success = vec![pb::RequestOp { request: Some(op) }];
        let asked = pb::TxnRequest { success, ..Default::default() };
        let mut answer = match self.carry_out(&asked).await? {
            Done::ByLeader(answer) => answer,
            Done::Here(outcome) => {
                let answer = outcome.answer()?;
                let header = self.header(response::header(answer.revision));
                return Ok(response::single(&asked, answer, header));
            }
        };
        let header = self.header(answer.header);
        match answer.responses.pop().and_then(|step| step.response) {
            Some(Answered::ResponsePut(put)) => Ok(Message::of(&pb::PutResponse { header, ..put })),
            Some(Answered::ResponseDeleteRange(deleted)) => {
                Ok(Message::of(&pb::DeleteRangeResponse { header, ..deleted }))
            }
            _ => Err(errors::timed_out()),
        }
    }

    async fn carry_out(&self, asked: &pb::TxnRequest) -> Result<Done, Status> {
        let state = self.core.views.now().state;
        let transaction = request::checked(asked, &state)?;
        if transaction.only_reads() {
            drop(state);
            let read = Box::pin(self.read(transaction, request::is_serializable(asked)));
            return read.await.map(Done::from);
        }
        let (compared, bytes_max) = (compared(&transaction, &state), sizes::request_bytes(&state));
        drop(state);
        self.require(state::access::UserRole::Worker)?;
        let returned = request::returned(asked);
        self.permit(|rights| rights.may_transact(&transaction, &returned)).await?;
        self.guard.admit(self, &transaction).await?;
        let bytes = asked.encoded_len();
        sizes::check_write(&self.core, &transaction, bytes, bytes_max)?;
        let _turn = self.turns.for_write(bytes + compared * COMPARED_BYTES).await;
        let author = author(&transaction);
        match propose(&self.core, &author, transaction, returned).await {
            Some(placed) => Ok(Done::Here(Local::Proposed(placed?))),
            None => Box::pin(self.forward(author, asked)).await,
        }
    }

    async fn forward(&self, author: String, asked: &pb::TxnRequest) -> Result<Done, Status> {
        let follows = request::steps(asked).any(request::returns_keys);
        let call = if follows { Call::FollowedTransaction } else { Call::Transaction };
        let applied = follows.then(|| self.core.views.follow());
        match (ask_as(&self.core, author, call(asked.clone())).await?, applied) {
            (Answer::Transaction(answer), _) => Ok(Done::ByLeader(answer)),
            (Answer::Position(position), Some(applied)) => {
                let found = tokio::time::timeout(limits::READ_WAIT_MAX, find(position, applied));
                found.await.ok().flatten().map(Done::from).ok_or_else(errors::timed_out)
            }
            _ => Err(errors::timed_out()),
        }
    }

    /// On a copy of what is there.
    async fn read(&self, transaction: Transaction, serializable: bool) -> Result<Outcome, Status> {
        let view = self.view(serializable, |rights| rights.may_transact(&transaction, &[])).await?;
        let cost = compared(&transaction, &view.state) + transaction.operations().count() * 8;
        let read = move || {
            let context = Context { term: Term(view.term), now: view.state.now() };
            let command = Command::Keys(KeysCommand::Transact(transaction));
            let read = Request { actor: Text::default(), retry: None, command };
            State::clone(&view.state).apply(&context, &read)
        };
        self.turns.pace().whole(cost, read).await
    }
}

/// How many keys its compares are about.
fn compared(transaction: &Transaction, state: &State) -> usize {
    let compares = transaction.parts.iter().flat_map(|part| &part.compares);
    compares.map(|it| 1 + if it.keys.is_one() { 0 } else { state.keys().count(&it.keys) }).sum()
}

/// What a command about the key space answers; none: it had nothing to do.
pub(crate) fn keys_answer(outcome: &Outcome) -> Result<Option<&KeysAnswer>, Status> {
    match outcome {
        Outcome::Accepted(receipt) => Ok(receipt.keys.as_deref()),
        Outcome::NoChange(Facts::Keys(answer)) => Ok(Some(answer)),
        Outcome::NoChange(_) => Ok(None),
        Outcome::Rejected(rejection) => Err(errors::rejected(rejection)),
    }
}

pub(crate) fn answer_of(outcome: &Outcome) -> Result<&TransactionAnswer, Status> {
    match keys_answer(outcome)? {
        Some(KeysAnswer::Transaction(answer)) => Ok(answer),
        Some(KeysAnswer::Granted { .. } | KeysAnswer::Done(_)) | None => Err(errors::timed_out()),
    }
}

/// None: this member has skipped that entry, by a snapshot.
async fn find(at: Position, mut all: broadcast::Receiver<Arc<Applied>>) -> Option<Outcome> {
    loop {
        let applied = match all.recv().await {
            Ok(applied) => applied,
            Err(RecvError::Lagged(_)) => continue,
            Err(RecvError::Closed) => return None,
        };
        if let Some((index, outcomes)) = applied.entries.iter().find(|it| it.0 >= at.index) {
            let outcome = outcomes.0.get(usize::try_from(at.command).ok()?);
            return outcome.filter(|_| *index == at.index).cloned();
        }
    }
}
