//! The calls that only the leader can carry out: how a member forwards one, and how the leader
//! answers it.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, LazyLock};

use bytes::Bytes;
use coordinator::Core;
use coordinator::access::caller;
use coordinator::door::Door;
use coordinator::forward::{self, Failed, Forwarded, Reply};
use coordinator::leader::LeaderTerm;
use coordinator::proposer::Placed;
use coordinator::verdict::check::{Check, Loads};
use coordinator::verdict::findings::Verdict;
use coordinator::view::View;
use futures::future::BoxFuture;
use memory::{Account, Budget};
use milvus_guard::Guard;
use proto::etcdserverpb as pb;
use proto::members::Position;
use proto::members::answered::Answer;
use proto::members::asked::Call;
use raft::{AskError, ProposeError};
use state::State;
use state::auth::{Checked, Principal};
use state::command::{Command, Request};
use state::ids::Text;
use state::keys::KeysAnswer;
use state::keys::command::{KeyRange, KeysCommand, Operation, Transaction};
use state::keys::milvus::catalogue::Path;
use state::keys::record::{KeyRevision, LeaseId};
use state::outcome::Outcome;
use tonic::Status;

use crate::transaction::{answer_of, keys_answer};
use crate::wire::{Outgoing, SLICE, SMALL_BYTES, Turns};
use crate::{alarms, auth, errors, importing, request, response, space};

/// Of an answer that cannot be left to the member that asks. Messages between members are smaller,
/// but a leader may be asking itself.
const BUILT_BYTES_MAX: usize = 1 << 30;

/// Has the leader answer a call of the current caller, who waits about as long as with etcd.
pub(crate) async fn ask(core: &Core, call: Call) -> Result<Answer, Status> {
    ask_as(core, caller::name().unwrap_or_default(), call).await
}

pub(crate) async fn ask_as(core: &Core, author: String, call: Call) -> Result<Answer, Status> {
    let by = core.gate.writer(&core.views.now().state);
    ask_for(core, author, by, call).await
}

pub(crate) async fn ask_for(
    core: &Core,
    author: String,
    by: Option<Principal>,
    call: Call,
) -> Result<Answer, Status> {
    let unanswered = unanswered(core);
    let answer = forward::ask_for(core, author, by, call, forward::USUAL).await;
    answer.map_err(|error| match error {
        forward::Error::Unanswered(error) => unanswered(error),
        forward::Error::Refused(status) => status,
    })
}

/// The leader proposes its own clients' transactions without that detour. None: nothing was done,
/// because this member does not lead.
pub(crate) async fn propose(
    core: &Core,
    author: &str,
    transaction: Transaction,
    returned: Vec<KeyRange>,
) -> Option<Result<Placed, Status>> {
    core.leading()?;
    let unanswered = unanswered(core);
    let write = || {
        let actor = actor(author);
        let state = core.views.now().state;
        let command =
            checked(&state, core.gate.writer(&state), returned, KeysCommand::Transact(transaction));
        core.proposer
            .write_within(forward::USUAL.answer, &[Request { actor, retry: None, command }])
    };
    Some(match write().await {
        Ok(placed) => Ok(placed),
        Err(ProposeError::NotLeader { .. }) => return None,
        Err(error @ (ProposeError::Unknown | ProposeError::Stopped)) => {
            Err(unanswered(AskError::Unknown(error.to_string())))
        }
        Err(
            error @ (ProposeError::Overloaded
            | ProposeError::DiskLow
            | ProposeError::TooLarge { .. }),
        ) => Err(errors::proposed(&error)),
    })
}

/// An anonymous write needs no check until the leader knows of a user who could enable
/// authentication, or of an import that could bring one.
fn checked(
    state: &State,
    by: Option<Principal>,
    returned: Vec<KeyRange>,
    command: KeysCommand,
) -> Command {
    match by.filter(|by| by.user.is_some() || state.auth().is_used() || state.keys().is_importing())
    {
        Some(by) => Command::Checked(Box::new(Checked { by, returned, command })),
        None => Command::Keys(command),
    }
}

/// The current caller; with its address, if this may delete many keys or drop a collection.
pub(crate) fn author(transaction: &Transaction) -> String {
    let is_notable = transaction.operations().any(|operation| match operation {
        Operation::Delete { keys } => !keys.is_one() || Path::of(&keys.key).is_some(),
        Operation::Put(put) => Path::of(&put.key).is_some_and(|path| path.is_in_catalogue()),
        Operation::Range(_) | Operation::Part(_) => false,
    });
    let name = caller::name().unwrap_or_default();
    if is_notable { caller::with_address(actor(&name).as_str()) } else { name }
}

/// Words the failure of a call that begins now.
fn unanswered(core: &Core) -> impl FnOnce(AskError) -> Status {
    let (asked, term) = (tokio::time::Instant::now(), core.views.now().term);
    move |error| match error {
        AskError::Unknown(_)
            if asked.elapsed() >= forward::USUAL.answer && core.raft.place().term == term =>
        {
            errors::timed_out()
        }
        error => errors::asked(&error),
    }
}

pub(crate) fn actor(name: &str) -> Text {
    static UNKNOWN: LazyLock<Text> = LazyLock::new(|| Text::cut("etcd"));
    if name.is_empty() { UNKNOWN.clone() } else { Text::cut(name) }
}

/// What the etcd service adds to the core.
#[derive(Debug)]
pub struct EtcdDoor {
    has_port: bool,
    pub(crate) guard: Arc<Guard>,
    turns: Arc<Turns>,
    grants: AtomicU64,
}

#[tonic::async_trait]
impl Door for EtcdDoor {
    async fn answer(&self, forwarded: &Forwarded<'_>, call: &Call) -> Option<Reply> {
        Some(match call {
            Call::Transaction(asked) => self.transact(forwarded, asked, false).await,
            Call::FollowedTransaction(asked) => self.transact(forwarded, asked, true).await,
            Call::Compaction(asked) => Box::pin(compact(forwarded, asked)).await,
            Call::Grant(asked) => self.grant(forwarded, asked).await,
            Call::Revoke(asked) => revoke(forwarded, asked).await,
            Call::TimeToLive(asked) => Box::pin(time_to_live(forwarded, asked)).await,
            Call::Alarm(asked) => Box::pin(alarms::set(forwarded, asked)).await,
            Call::Auth(asked) => Box::pin(auth::change_on_leader(forwarded, asked)).await,
            Call::Renewals(_)
            | Call::FirstLogin(_)
            | Call::Attempts(_)
            | Call::Milvus(_)
            | Call::ConfigRead(_)
            | Call::FilesCompared(_)
            | Call::Backup(_)
            | Call::Postponed(_) => {
                return None;
            }
        })
    }

    fn duty(&self, core: &Arc<Core>, _: &Arc<LeaderTerm>) -> Option<BoxFuture<'static, ()>> {
        let core = Arc::clone(core);
        Some(Box::pin(async move {
            tokio::join!(space::spare_low_disks(&core), crate::memory::log_least(&core));
        }))
    }

    fn serves_keys(&self) -> bool {
        self.has_port
    }
}

#[tonic::async_trait]
impl Check for EtcdDoor {
    async fn judge(&self, core: &Core, state: &State, verdict: &mut Verdict) -> Loads {
        space::judge(state, &core.raft.probed(), verdict);
        space::judge_headroom(core.raft.headroom(), verdict);
        if state.keys().is_importing() {
            importing::judge(state.keys(), verdict);
        }
        Loads::Ours
    }

    async fn judge_past(&self, _: &Core, view: &View, verdict: &mut Verdict) -> Loads {
        space::judge(&view.state, &raft::Probed::default(), verdict);
        if view.state.keys().is_importing() {
            importing::judge(view.state.keys(), verdict);
        }
        Loads::Ours
    }
}

impl EtcdDoor {
    /// Every member has one, with or without an etcd port.
    #[must_use]
    pub fn new(has_port: bool, guard: Arc<Guard>, budget: &Budget) -> Self {
        Self { has_port, guard, turns: Turns::new(budget), grants: AtomicU64::default() }
    }

    /// `is_followed`: the member that asks can take a large answer from its own apply.
    async fn transact(
        &self,
        forwarded: &Forwarded<'_>,
        asked: &pb::TxnRequest,
        is_followed: bool,
    ) -> Reply {
        let command = KeysCommand::Transact(request::transaction(asked)?);
        let (position, outcome) =
            write_returning(forwarded, command, request::returned(asked)).await?;
        let answer = answer_of(&outcome)?;
        if let Some(built) = response::only_puts(asked, answer) {
            return Ok((position.index, Answer::Transaction(built)));
        }
        let answer = response::transaction(asked, answer, response::header(answer.revision));
        let out = Outgoing::new(self.turns.pace(), Account::UNLIMITED);
        let built = match is_followed {
            true if answer.cost() > SLICE => None,
            true => Box::pin(answer.build(out, SMALL_BYTES)).await.ok(),
            false => Some(Box::pin(answer.build(out, BUILT_BYTES_MAX)).await?),
        };
        Ok((position.index, built.map_or(Answer::Position(position), Answer::Transaction)))
    }

    async fn grant(&self, forwarded: &Forwarded<'_>, asked: &pb::LeaseGrantRequest) -> Reply {
        let lease = if asked.id == 0 { self.new_lease(forwarded.core) } else { LeaseId(asked.id) };
        let (at, outcome) =
            write(forwarded, KeysCommand::Grant { lease, ttl_s: asked.ttl }).await?;
        let Some(&KeysAnswer::Granted { lease, ttl_s, revision }) = keys_answer(&outcome)? else {
            return Err(Failed::no_outcome());
        };
        let (header, ttl) = (response::header(revision), response::count(ttl_s));
        let granted = pb::LeaseGrantResponse { header, id: lease.0, ttl, error: String::new() };
        Ok((at.index, Answer::Grant(granted)))
    }

    /// A client that outlives its group must not renew a stranger's lease in the next one. The ids
    /// have 53 bits, since scripts that read JSON round larger numbers.
    fn new_lease(&self, core: &Core) -> LeaseId {
        let (place, mut hasher) = (core.raft.place(), DefaultHasher::new());
        (place.cluster_id.as_ref().map(raft::ClusterId::as_str), place.term).hash(&mut hasher);
        let first = (hasher.finish() >> 12) + 1;
        loop {
            let lease =
                LeaseId((first + self.grants.fetch_add(1, Ordering::Relaxed)).cast_signed());
            if core.views.now().state.keys().lease(lease).is_none() {
                return lease;
            }
        }
    }
}

async fn compact(forwarded: &Forwarded<'_>, asked: &pb::CompactionRequest) -> Reply {
    let revision = KeyRevision(asked.revision);
    let (at, outcome) = write(forwarded, KeysCommand::Compact { revision }).await?;
    Ok((at.index, Answer::Compaction(pb::CompactionResponse { header: header_of(&outcome)? })))
}

async fn revoke(forwarded: &Forwarded<'_>, asked: &pb::LeaseRevokeRequest) -> Reply {
    let (at, outcome) = write(forwarded, KeysCommand::Revoke { lease: LeaseId(asked.id) }).await?;
    Ok((at.index, Answer::Revoke(pb::LeaseRevokeResponse { header: header_of(&outcome)? })))
}

pub(crate) async fn write(
    forwarded: &Forwarded<'_>,
    command: KeysCommand,
) -> Result<(Position, Outcome), Failed> {
    write_returning(forwarded, command, Vec::new()).await
}

async fn write_returning(
    forwarded: &Forwarded<'_>,
    command: KeysCommand,
    returned: Vec<KeyRange>,
) -> Result<(Position, Outcome), Failed> {
    let command =
        checked(&forwarded.core.views.now().state, forwarded.by.clone(), returned, command);
    forwarded.write(actor(&forwarded.actor), command, errors::proposed).await
}

/// A leader that was paused may have been replaced, and a client that hears "no such lease" gives
/// up. So a quorum confirms this leadership first.
async fn time_to_live(forwarded: &Forwarded<'_>, asked: &pb::LeaseTimeToLiveRequest) -> Reply {
    let view = crate::fresh(forwarded.core).await.ok();
    let view = view.filter(|view| view.term == forwarded.term.term.0);
    let view = view.ok_or_else(|| Failed::not_ready("no quorum has confirmed this leader"))?;
    let view = importing::check(view)?;
    let (keys, lease) = (view.state.keys(), LeaseId(asked.id));
    let found = keys.lease(lease);
    let remaining_s = found.map(|_| forwarded.term.leases.remaining_s(lease).unwrap_or(0));
    let leased = keys.keys_of(lease).take_while(|_| asked.keys);
    let answer = pb::LeaseTimeToLiveResponse {
        header: response::header(keys.revision()),
        id: lease.0,
        ttl: remaining_s.map_or(-1, response::count),
        granted_ttl: found.map_or(0, |found| response::count(found.ttl_s)),
        keys: leased.map(|key| Bytes::copy_from_slice(key)).collect(),
    };
    Ok((0, Answer::TimeToLive(answer)))
}

fn header_of(outcome: &Outcome) -> Result<response::Header, Failed> {
    Ok(response::header(match keys_answer(outcome)?.ok_or_else(Failed::no_outcome)? {
        KeysAnswer::Transaction(answer) => answer.revision,
        KeysAnswer::Granted { revision, .. } | KeysAnswer::Done(revision) => *revision,
    }))
}
