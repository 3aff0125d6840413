//! What a member asks of the leader for its own clients, and how the leader answers. Whatever may
//! have been carried out is never asked again: a write must not happen twice.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use prost::Message;
use proto::etcdserverpb as pb;
use proto::members::answered::Answer;
use proto::members::asked::Call;
use proto::members::{Answered, Asked, Refused, Renewed};
use raft::{AnswerError, AskError, Patience, ProposeError};
use state::access::{AccessCommand, Attempts};
use state::command::{Command, Request};
use state::ids::Text;
use state::keys::KeysAnswer;
use state::keys::command::KeysCommand;
use state::keys::record::{KeyRevision, LeaseId};
use state::outcome::{Facts, Outcome};
use tonic::{Code, Status};

use crate::api::ApiContext;
use crate::etcd::{errors, request, response};
use crate::leader::LeaderTerm;
use crate::proposer::Done;

/// How long a client waits for a leader, and then for its answer: about as long as with etcd.
const PATIENCE: Patience =
    Patience { leader: Duration::from_secs(5), answer: Duration::from_secs(5) };
/// How long an answer waits until this member has applied what it speaks of.
const APPLY_WAIT: Duration = Duration::from_secs(2);

/// Has the leader answer a call; what it changed is in the views of this member when this returns.
///
/// # Errors
/// The status that the client gets.
pub(crate) async fn ask(api: &ApiContext, call: Call) -> Result<Answer, Status> {
    ask_as(api, crate::access::caller::name().unwrap_or_default(), call).await
}

/// The same for another actor than the current caller.
pub(crate) async fn ask_as(api: &ApiContext, actor: String, call: Call) -> Result<Answer, Status> {
    let asked = Asked { call: Some(call), actor }.encode_to_vec();
    let answer = api.raft.ask(asked.into(), PATIENCE).await;
    let answer = answer.map_err(|error| errors::asked(&error))?;
    let unreadable =
        || errors::asked(&AskError::Unknown(String::from("the answer cannot be read")));
    let answered = Answered::decode(answer).map_err(|_| unreadable())?;
    // It is committed: a member that lags answers late rather than with an error.
    let _ = api.views.at_index(answered.index, APPLY_WAIT).await;
    match answered.answer.ok_or_else(unreadable)? {
        Answer::Refused(refused) => Err(Status::new(Code::from_i32(refused.code), refused.message)),
        answer => Ok(answer),
    }
}

/// Answers the other members while this one leads.
pub(crate) fn answerer(api: Arc<ApiContext>) -> raft::Answerer {
    Arc::new(move |asked: Bytes| -> BoxFuture<'static, Result<Bytes, AnswerError>> {
        let api = Arc::clone(&api);
        Box::pin(async move {
            let answered = answer(&api, asked).await?;
            Ok(answered.encode_to_vec().into())
        })
    })
}

async fn answer(api: &ApiContext, asked: Bytes) -> Result<Answered, AnswerError> {
    let unknown = || AnswerError::Refused(String::from("this version does not support the call"));
    let Ok(Asked { call: Some(call), actor }) = Asked::decode(asked) else { return Err(unknown()) };
    let actor = Text::cut(if actor.is_empty() { "etcd" } else { &actor });
    let leader = api.writes.leader_term().await;
    let leader = leader.map_err(|status| AnswerError::NotReady(status.message().to_owned()))?;
    let leader = Leader { api, leader, actor };
    let (index, answer) = match leader.carry_out(call).await {
        Ok(answered) => answered,
        Err(Failed::Refused(status)) => {
            let refused = Refused { code: status.code().into(), message: status.message().into() };
            (0, Answer::Refused(refused))
        }
        Err(Failed::NoAnswer(error)) => return Err(error),
    };
    Ok(Answered { index, answer: Some(answer) })
}

/// Why there is no answer.
enum Failed {
    /// Nothing was changed, and the client is told so.
    Refused(Status),
    /// Another leader may answer, or nobody knows.
    NoAnswer(AnswerError),
}

impl From<Status> for Failed {
    fn from(status: Status) -> Self {
        Self::Refused(status)
    }
}

impl From<ProposeError> for Failed {
    fn from(error: ProposeError) -> Self {
        match &error {
            ProposeError::NotLeader { .. } => {
                Self::NoAnswer(AnswerError::NotReady(error.to_string()))
            }
            // A coordinator that stops drops what it has proposed without a word.
            ProposeError::Unknown | ProposeError::Stopped => {
                Self::NoAnswer(AnswerError::Unknown(error.to_string()))
            }
            ProposeError::Overloaded | ProposeError::DiskLow | ProposeError::TooLarge { .. } => {
                Self::Refused(errors::proposed(&error))
            }
        }
    }
}

struct Leader<'a> {
    api: &'a ApiContext,
    leader: Arc<LeaderTerm>,
    actor: Text,
}

impl Leader<'_> {
    async fn carry_out(&self, call: Call) -> Result<(u64, Answer), Failed> {
        match call {
            Call::Transaction(asked) => {
                let transaction = request::transaction(&asked)?;
                let (index, answer) = self.write(KeysCommand::Transact(transaction)).await?;
                let KeysAnswer::Transaction(answer) = &*answer else { return Err(no_answer()) };
                Ok((index, Answer::Transaction(response::transaction(&asked, answer))))
            }
            Call::Compaction(asked) => {
                let revision = KeyRevision(asked.revision);
                let (index, answer) = self.write(KeysCommand::Compact { revision }).await?;
                let header = response::header(revision_of(&answer));
                Ok((index, Answer::Compaction(pb::CompactionResponse { header })))
            }
            Call::Grant(asked) => {
                let command = KeysCommand::Grant { lease: LeaseId(asked.id), ttl_s: asked.ttl };
                let (index, answer) = self.write(command).await?;
                let KeysAnswer::Granted { lease, ttl_s, revision } = *answer else {
                    return Err(no_answer());
                };
                let (header, ttl) = (response::header(revision), seconds(ttl_s));
                let error = String::new();
                let granted = pb::LeaseGrantResponse { header, id: lease.0, ttl, error };
                Ok((index, Answer::Grant(granted)))
            }
            Call::Revoke(asked) => {
                let command = KeysCommand::Revoke { lease: LeaseId(asked.id) };
                let (index, answer) = self.write(command).await?;
                let header = response::header(revision_of(&answer));
                Ok((index, Answer::Revoke(pb::LeaseRevokeResponse { header })))
            }
            Call::Renewals(asked) => {
                self.api.milvus.renewed(&self.api.views.now().state, &asked.leases);
                let leases: Vec<LeaseId> = asked.leases.into_iter().map(LeaseId).collect();
                let ttls = self.renew(&leases).await?;
                Ok((0, Answer::Renewals(Renewed { ttls })))
            }
            Call::Milvus(asked) => {
                let leader = self.api.milvus.leader.borrow().clone();
                let leader = leader.ok_or_else(|| {
                    let why = "the leader does not take the place of a Milvus query coordinator";
                    Failed::NoAnswer(AnswerError::NotReady(String::from(why)))
                })?;
                let answer = leader.answer(asked).await;
                Ok((self.api.views.now().index, Answer::Milvus(answer)))
            }
            Call::Unattended(asked) => {
                self.api.milvus.left(asked.leases);
                Ok((0, Answer::Renewals(Renewed::default())))
            }
            Call::Attempts(asked) => {
                Ok((self.record(asked).await?, Answer::Renewals(Renewed::default())))
            }
            Call::TimeToLive(asked) => Ok((0, Answer::TimeToLive(self.time_to_live(&asked)))),
        }
    }

    async fn record(&self, asked: proto::members::Attempts) -> Result<u64, Failed> {
        let [call, from, refusal] =
            [asked.call, asked.from, asked.refusal].map(|it| Text::cut(&it));
        let refusal = Some(refusal).filter(|refusal| !refusal.as_str().is_empty());
        let attempts = Attempts { call, from, refusal, count: asked.count };
        let done = self.propose(Command::Access(AccessCommand::RecordAttempts(attempts))).await?;
        match done.outcomes.first() {
            Some(Outcome::Rejected(rejection)) => Err(errors::rejected(rejection).into()),
            Some(Outcome::Accepted(_) | Outcome::NoChange(_)) | None => Ok(done.index),
        }
    }

    async fn propose(&self, command: Command) -> Result<Done, Failed> {
        let request = Request { actor: self.actor.clone(), retry: None, command };
        Ok(self.api.writes.propose(vec![request]).await?)
    }

    async fn write(&self, command: KeysCommand) -> Result<(u64, Arc<KeysAnswer>), Failed> {
        let done = self.propose(Command::Keys(command)).await?;
        match done.outcomes.into_iter().next() {
            Some(Outcome::Accepted(receipt)) => {
                Ok((done.index, receipt.keys.ok_or_else(no_answer)?))
            }
            Some(Outcome::NoChange(Facts::Keys(answer))) => Ok((done.index, answer)),
            Some(Outcome::Rejected(rejection)) => Err(errors::rejected(&rejection).into()),
            Some(Outcome::NoChange(_)) | None => Err(no_answer()),
        }
    }
}

impl Leader<'_> {
    async fn renew(&self, leases: &[LeaseId]) -> Result<Vec<i64>, Failed> {
        let renewed = self.leader.leases.renew(leases).await;
        let not_ready = || AnswerError::NotReady(String::from("no majority heard of the renewal"));
        let renewed = renewed.ok_or_else(|| Failed::NoAnswer(not_ready()))?;
        Ok(renewed.into_iter().map(|ttl_s| ttl_s.map_or(0, seconds)).collect())
    }

    fn time_to_live(&self, asked: &pb::LeaseTimeToLiveRequest) -> pb::LeaseTimeToLiveResponse {
        let (state, lease) = (self.api.views.now().state, LeaseId(asked.id));
        let keys = state.keys();
        let header = response::header(keys.revision());
        let Some(found) = keys.lease(lease) else {
            return pb::LeaseTimeToLiveResponse {
                header,
                id: lease.0,
                ttl: -1,
                ..Default::default()
            };
        };
        let leased = keys.keys_of(lease).map(|key| Bytes::copy_from_slice(key));
        pb::LeaseTimeToLiveResponse {
            header,
            id: lease.0,
            ttl: self.leader.leases.remaining_s(lease).map_or(-1, seconds),
            granted_ttl: seconds(found.ttl_s),
            keys: if asked.keys { leased.collect() } else { Vec::new() },
        }
    }
}

/// The state answers every command that gets here; should it not, nobody is told a tale.
fn no_answer() -> Failed {
    Failed::NoAnswer(AnswerError::Unknown(String::from("the outcome has no answer")))
}

fn revision_of(answer: &KeysAnswer) -> KeyRevision {
    match answer {
        KeysAnswer::Transaction(answer) => answer.revision,
        KeysAnswer::Granted { revision, .. } | KeysAnswer::Done(revision) => *revision,
    }
}

fn seconds(ttl_s: u64) -> i64 {
    i64::try_from(ttl_s).unwrap_or(i64::MAX)
}
