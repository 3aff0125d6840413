//! The calls that only the leader can carry out: how a member forwards one, and how the leader
//! answers it.

use std::sync::Arc;

use bytes::Bytes;
use coordinator::Core;
use coordinator::access::caller;
use coordinator::door::Door;
use coordinator::forward::{self, Failed, Forwarded, Reply};
use proto::etcdserverpb as pb;
use proto::members::answered::Answer;
use proto::members::asked::Call;
use state::command::{Command, Request};
use state::ids::Text;
use state::keys::KeysAnswer;
use state::keys::command::KeysCommand;
use state::keys::record::{KeyRevision, LeaseId};
use state::octets::Octets;
use state::outcome::{Facts, Outcome};
use tonic::Status;

use crate::{errors, request, response};

/// Is put and deleted in one entry, only to make a revision.
const MARKER: &[u8] = b"quorate/compaction";
/// Old values of less than this are not what fills a disk.
const WORTH_BYTES: usize = 1 << 20;

/// Has the leader answer a call of the current caller, who waits about as long as with etcd.
pub(crate) async fn ask(core: &Core, call: Call) -> Result<Answer, Status> {
    let answer = forward::ask(core, caller::name().unwrap_or_default(), call, forward::USUAL).await;
    answer.map_err(|error| match error {
        forward::Error::Unanswered(error) => errors::asked(&error),
        forward::Error::Refused(status) => status,
    })
}

/// What the etcd service adds to the core.
#[derive(Debug)]
pub struct EtcdDoor;

#[tonic::async_trait]
impl Door for EtcdDoor {
    async fn answer(&self, forwarded: &Forwarded<'_>, call: &Call) -> Option<Reply> {
        Some(match call {
            Call::Transaction(asked) => transact(forwarded, asked).await,
            Call::Compaction(asked) => compact(forwarded, asked).await,
            Call::Grant(asked) => grant(forwarded, asked).await,
            Call::Revoke(asked) => revoke(forwarded, asked).await,
            Call::TimeToLive(asked) => Ok((0, Answer::TimeToLive(time_to_live(forwarded, asked)))),
            _ => return None,
        })
    }
}

async fn transact(forwarded: &Forwarded<'_>, asked: &pb::TxnRequest) -> Reply {
    let command = KeysCommand::Transact(request::transaction(asked)?);
    let (index, answer) = write(forwarded, command).await?;
    let KeysAnswer::Transaction(answer) = &*answer else { return Err(Failed::no_outcome()) };
    Ok((index, Answer::Transaction(response::transaction(asked, answer))))
}

async fn compact(forwarded: &Forwarded<'_>, asked: &pb::CompactionRequest) -> Reply {
    let (core, mut revision) = (forwarded.core, KeyRevision(asked.revision));
    if needs_a_later_revision(core, revision) {
        let (key, [value, unless_prefix]) = (Octets::from(MARKER), Default::default());
        let both = [
            KeysCommand::Hold { key: key.clone(), value, unless_prefix },
            KeysCommand::GiveUp { key },
        ];
        let request =
            |it| Request { actor: Text::cut("etcd"), retry: None, command: Command::Keys(it) };
        // Otherwise the compaction itself meets the same trouble, and reports it.
        if let Ok(done) = core.proposer.record(both.map(request).into()).await {
            let state = core.views.now().state;
            revision = state.keys().revision().min(revision.next());
            // The history was over its bound, and has been trimmed by that write.
            if state.keys().kept_from() >= revision {
                let header = response::header(state.keys().revision());
                return Ok((done.index, Answer::Compaction(pb::CompactionResponse { header })));
            }
        }
    }
    let (index, answer) = write(forwarded, KeysCommand::Compact { revision }).await?;
    let header = response::header(revision_of(&answer));
    Ok((index, Answer::Compaction(pb::CompactionResponse { header })))
}

async fn grant(forwarded: &Forwarded<'_>, asked: &pb::LeaseGrantRequest) -> Reply {
    let command = KeysCommand::Grant { lease: LeaseId(asked.id), ttl_s: asked.ttl };
    let (index, answer) = write(forwarded, command).await?;
    let KeysAnswer::Granted { lease, ttl_s, revision } = *answer else {
        return Err(Failed::no_outcome());
    };
    let (header, ttl) = (response::header(revision), seconds(ttl_s));
    let granted = pb::LeaseGrantResponse { header, id: lease.0, ttl, error: String::new() };
    Ok((index, Answer::Grant(granted)))
}

async fn revoke(forwarded: &Forwarded<'_>, asked: &pb::LeaseRevokeRequest) -> Reply {
    let (index, answer) =
        write(forwarded, KeysCommand::Revoke { lease: LeaseId(asked.id) }).await?;
    let header = response::header(revision_of(&answer));
    Ok((index, Answer::Revoke(pb::LeaseRevokeResponse { header })))
}

async fn write(
    forwarded: &Forwarded<'_>,
    command: KeysCommand,
) -> Result<(u64, Arc<KeysAnswer>), Failed> {
    let actor = Text::cut(if forwarded.actor.is_empty() { "etcd" } else { &forwarded.actor });
    let (index, outcome) = forwarded.write(actor, Command::Keys(command), errors::proposed).await?;
    match outcome {
        Outcome::Accepted(receipt) => Ok((index, receipt.keys.ok_or_else(Failed::no_outcome)?)),
        Outcome::NoChange(Facts::Keys(answer)) => Ok((index, answer)),
        Outcome::Rejected(rejection) => Err(errors::rejected(&rejection).into()),
        Outcome::NoChange(_) => Err(Failed::no_outcome()),
    }
}

/// The history always has the last write, with the values that it deleted. On a full disk no client
/// can make the later write that would let them go.
fn needs_a_later_revision(core: &Core, revision: KeyRevision) -> bool {
    let state = core.views.now().state;
    let last = state.keys().changes_after(KeyRevision(revision.0.saturating_sub(1)));
    let old = last.filter_map(|(_, it)| Some(it.key.len() + it.before.as_ref()?.value.len()));
    revision == state.keys().revision()
        && core.raft.probed().disk_full.contains(&core.raft.place().member)
        && old.sum::<usize>() > WORTH_BYTES
}

fn time_to_live(
    forwarded: &Forwarded<'_>,
    asked: &pb::LeaseTimeToLiveRequest,
) -> pb::LeaseTimeToLiveResponse {
    let (state, lease) = (forwarded.core.views.now().state, LeaseId(asked.id));
    let keys = state.keys();
    let header = response::header(keys.revision());
    let Some(found) = keys.lease(lease) else {
        return pb::LeaseTimeToLiveResponse { header, id: lease.0, ttl: -1, ..Default::default() };
    };
    let leased = keys.keys_of(lease).map(|key| Bytes::copy_from_slice(key));
    pb::LeaseTimeToLiveResponse {
        header,
        id: lease.0,
        ttl: forwarded.term.leases.remaining_s(lease).map_or(-1, seconds),
        granted_ttl: seconds(found.ttl_s),
        keys: if asked.keys { leased.collect() } else { Vec::new() },
    }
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
