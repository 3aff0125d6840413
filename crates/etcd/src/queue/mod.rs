//! Locks and elections are one queue: each caller puts the key `NAME/LEASE`, and the oldest key is
//! first. etcd's client libraries use the same keys, so both ways exclude each other.

mod election;
mod lock;

use std::time::Duration;

use bytes::Bytes;
use coordinator::access::caller;
use futures::FutureExt;
use proto::etcdserverpb as pb;
use proto::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};
use proto::etcdserverpb::range_request::{SortOrder, SortTarget};
use proto::etcdserverpb::request_op::Request as Op;
use proto::etcdserverpb::response_op::Response as Answered;
use proto::members::answered::Answer;
use proto::members::asked::Call;
use proto::mvccpb::KeyValue;
use proto::v3electionpb::LeaderKey;
use state::keys::command::KeyRange;
use state::keys::record::KeyRevision;
use tokio::sync::oneshot;
use tonic::{Code, Status};

pub(crate) use self::election::Election;
use crate::{Etcd, errors};

/// Of the lease for a caller who names none.
const DEFAULT_TTL_S: i64 = 60;
const READ_AGAIN: Duration = Duration::from_millis(100);

/// A place in a queue.
type Place = LeaderKey;
type Header = Option<pb::ResponseHeader>;

impl Etcd {
    /// Joins a queue and waits to be first. None: the caller's key was deleted meanwhile.
    async fn queue_up(
        &self,
        name: Bytes,
        lease: i64,
        value: Option<Bytes>,
    ) -> Result<Option<(Header, Place)>, Status> {
        let (etcd, (mut tell, told)) = (self.clone(), oneshot::channel());
        // It outlives a caller who gives up, whose key would otherwise block all behind it.
        net::host::spawn(caller::carry(async move {
            let place = match etcd.join(name, lease, value).await {
                Ok(place) => place,
                Err(status) => return drop(tell.send(Err(status))),
            };
            let first = tokio::select! {
                biased;
                () = tell.closed() => Ok(None),
                first = etcd.until_first(&place) => first,
            };
            let first = first.map(|first| first.map(|header| (header, place.clone())));
            // The callers of a member that stops go on elsewhere, with the same key.
            if tell.send(first).is_err() && !etcd.stop.is_cancelled() {
                let _ends_with_its_lease = etcd.run(give_up(&place)).await;
            }
        }));
        told.await.map_err(|_| errors::stopped())?
    }

    /// A lease that is in the queue already keeps its place.
    async fn join(
        &self,
        name: Bytes,
        mut lease: i64,
        value: Option<Bytes>,
    ) -> Result<Place, Status> {
        // A caller who cannot read the queue would leave a key in it that blocks all others.
        let queue = KeyRange::prefix(&[&name, &b"/"[..]].concat());
        self.permit(|rights| rights.may_read(&queue)).await.map_err(only_text)?;
        if lease == 0 {
            let grant = Call::Grant(pb::LeaseGrantRequest { id: 0, ttl: DEFAULT_TTL_S });
            let Answer::Grant(granted) = crate::forwarded::ask(&self.core, grant).await? else {
                return Err(errors::timed_out());
            };
            lease = granted.id;
        }
        let suffix = format!("/{}{:x}", if lease < 0 { "-" } else { "" }, lease.unsigned_abs());
        let key = Bytes::from([&name, suffix.as_bytes()].concat());
        let mut place = Place { name, key: key.clone(), rev: 0, lease };
        let mut create = if_held(&place, put(&place, value.clone().unwrap_or_default()));
        create.failure = steps(Op::RequestRange(pb::RangeRequest {
            key,
            keys_only: true,
            ..Default::default()
        }));
        let answer = self.run(create).await?;
        let former = found(&answer);
        place.rev = former.map_or(revision(&answer).0, |former| former.create_revision);
        if let Some(value) = value.filter(|_| former.is_some()) {
            let mut update = if_held(&place, put(&place, value.clone()));
            update.compare.push(pb::Compare {
                key: place.key.clone(),
                target: CompareTarget::Value.into(),
                result: CompareResult::NotEqual.into(),
                target_union: Some(TargetUnion::Value(value)),
                ..Default::default()
            });
            self.run(update).await?;
        }
        Ok(place)
    }

    /// Waits only for the key right before its own, so a release wakes one waiter.
    async fn until_first(&self, place: &Place) -> Result<Option<Header>, Status> {
        let max_create_revision = place.rev - 1;
        let before = pb::RangeRequest {
            max_create_revision,
            keys_only: true,
            ..end(&place.name, SortOrder::Descend)
        };
        loop {
            let answer = self.look(if_held(place, Op::RequestRange(before.clone()))).await?;
            let Some(before) = found(&answer) else {
                return Ok(answer.succeeded.then_some(answer.header));
            };
            let [before, own] = [&before.key, &place.key].map(|key| KeyRange::one(key));
            tokio::select! {
                biased;
                changed = self.changed(&before, revision(&answer)) => changed?,
                changed = self.changed(&own, revision(&answer)) => changed?,
            };
        }
    }

    /// Reads for somebody who waits anyway, and so waits for a leader too.
    async fn look(&self, read: pb::TxnRequest) -> Result<pb::TxnResponse, Status> {
        loop {
            match self.run(read.clone()).await {
                Err(status) if status.code() == Code::Unavailable && !self.stop.is_cancelled() => {
                    tokio::time::sleep(READ_AGAIN).await;
                }
                answer => return answer,
            }
        }
    }

    async fn run(&self, asked: pb::TxnRequest) -> Result<pb::TxnResponse, Status> {
        self.transact(asked).boxed().await.map_err(only_text)
    }
}

/// These services of etcd keep only the text of an error. UNAVAILABLE stays here, since it sends
/// clients to another member.
fn only_text(status: Status) -> Status {
    if status.code() == Code::Unavailable { status } else { Status::unknown(status.message()) }
}

/// Asks for the key at one end of a queue.
fn end(name: &[u8], order: SortOrder) -> pb::RangeRequest {
    let [key, range_end] = [b"/", b"0"].map(|last| [name, last].concat().into());
    let (sort_target, sort_order) = (SortTarget::Create.into(), order.into());
    pb::RangeRequest { key, range_end, sort_target, sort_order, limit: 1, ..Default::default() }
}

fn put(place: &Place, value: Bytes) -> Op {
    let (key, lease) = (place.key.clone(), place.lease);
    Op::RequestPut(pb::PutRequest { key, value, lease, ..Default::default() })
}

fn delete(key: Bytes) -> Op {
    Op::RequestDeleteRange(pb::DeleteRangeRequest { key, ..Default::default() })
}

fn steps(op: Op) -> Vec<pb::RequestOp> {
    vec![pb::RequestOp { request: Some(op) }]
}

fn always(op: Op) -> pb::TxnRequest {
    pb::TxnRequest { success: steps(op), ..Default::default() }
}

/// With revision 0: if the key is not there.
fn if_held(place: &Place, op: Op) -> pb::TxnRequest {
    let same = pb::Compare {
        key: place.key.clone(),
        target: CompareTarget::Create.into(),
        target_union: Some(TargetUnion::CreateRevision(place.rev)),
        ..Default::default()
    };
    pb::TxnRequest { compare: vec![same], ..always(op) }
}

/// Deletes the key only while an older one is there. Once it is first, its caller may have asked
/// again at another member and got the lock, which would then have two holders.
fn give_up(place: &Place) -> pb::TxnRequest {
    let pb::RangeRequest { key, range_end, .. } = end(&place.name, SortOrder::None);
    let none_is_older = pb::Compare {
        key,
        range_end,
        target: CompareTarget::Create.into(),
        result: CompareResult::Greater.into(),
        target_union: Some(TargetUnion::CreateRevision(place.rev - 1)),
    };
    let failure = steps(Op::RequestTxn(if_held(place, delete(place.key.clone()))));
    pb::TxnRequest { compare: vec![none_is_older], success: Vec::new(), failure }
}

fn found(answer: &pb::TxnResponse) -> Option<&KeyValue> {
    match answer.responses.first()?.response.as_ref()? {
        Answered::ResponseRange(range) => range.kvs.first(),
        _ => None,
    }
}

fn revision(answer: &pb::TxnResponse) -> KeyRevision {
    KeyRevision(answer.header.unwrap_or_default().revision)
}
