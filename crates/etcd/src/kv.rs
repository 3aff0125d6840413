//! The service KV: which call is which, and reads of ranges. A put and a delete are transactions of
//! one step.

use proto::etcdserverpb as pb;
use proto::etcdserverpb::request_op::Request as Op;
use proto::members::answered::Answer;
use proto::members::asked::Call;
use state::keys::command::{Field, Order};
use state::keys::record::LeaseId;
use state::keys::{Pair, Scan};
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::http::Request;

use crate::forwarded::ask;
use crate::response::Header;
use crate::wire::{Incoming, Message, Methods, Outgoing, Piece, Record, Served, decode};
use crate::{Etcd, errors, request, response};

/// What etcd reads beyond the largest write.
const OVERHEAD_BYTES: usize = 512 << 10;
/// Released versions answer a read of this size.
const READ_BYTES_MAX: usize = 8 << 20;
/// A message of `RangeStream` is sent once it has so many bytes.
const PIECE_BYTES_AIM: usize = 256 << 10;

#[derive(Clone)]
pub(crate) struct Kv;

impl Methods for Kv {
    const NAME: &str = pb::kv_server::SERVICE_NAME;

    async fn call(etcd: Etcd, method: &str, request: Request<Body>) -> Served {
        let mut out = etcd.outgoing(request.extensions());
        let least = if method == "Range" { READ_BYTES_MAX } else { 0 };
        let max_bytes = least.max(etcd.request_bytes_max() + OVERHEAD_BYTES);
        let mut incoming = Incoming::new(request.into_body(), max_bytes);
        let (asked, pace) = (incoming.only().await?, &mut out.pace);
        let answer = match method {
            "Range" => {
                let (header, scan) = etcd.scan(&decode(asked, pace).await?).await?;
                let mut answer = Message::of(&pb::RangeResponse { header, ..Default::default() });
                answer.push(Piece::Scan(scan.into()));
                answer
            }
            "RangeStream" => {
                let (header, scan) = etcd.scan(&decode(asked, pace).await?).await?;
                return Ok(out.stream(&etcd, |out| stream(out, header, scan)));
            }
            "Put" => etcd.put(decode(asked, pace).await?).await?,
            "DeleteRange" => etcd.step(Op::RequestDeleteRange(decode(asked, pace).await?)).await?,
            "Txn" => {
                pace.step(asked.len() / 64).await;
                request::check_encoded(&asked)?;
                etcd.transaction(decode(asked, pace).await?).await?
            }
            "Compact" => match ask(&etcd.core, Call::Compaction(decode(asked, pace).await?)).await?
            {
                Answer::Compaction(done) => {
                    Message::of(&pb::CompactionResponse { header: etcd.header(done.header) })
                }
                _ => return Err(errors::timed_out()),
            },
            _ => return Err(Status::unimplemented("")),
        };
        out.reply(&etcd, answer).await
    }
}

impl Etcd {
    async fn scan(&self, asked: &pb::RangeRequest) -> Result<(Header, Scan), Status> {
        let query = request::query(asked)?;
        let view = if asked.serializable { self.present()? } else { self.fresh().await? };
        let scan = view.state.keys().scan(&query).map_err(|error| errors::keys(&error))?;
        Ok((self.header(response::header(scan.revision())), scan))
    }

    async fn put(&self, asked: pb::PutRequest) -> Result<Message, Status> {
        let lease = LeaseId(asked.lease);
        match self.step(Op::RequestPut(asked)).await {
            // Outside a transaction etcd looks for the lease before the key.
            Err(error) if lease.0 != 0 && error.message() == errors::key_not_found().message() => {
                let has_lease = self.fresh().await?.state.keys().lease(lease).is_some();
                Err(if has_lease { error } else { errors::lease_not_found() })
            }
            answer => answer,
        }
    }
}

async fn stream(mut out: Outgoing, header: Header, mut scan: Scan) -> Result<(), Status> {
    scan.narrow();
    let query = scan.query();
    if query.sort_by != Field::Key || query.order == Some(Order::Descending) {
        return Err(Status::unimplemented("RangeStream does not support custom sort orders"));
    }
    if (query.modified, query.created) != Default::default() {
        return Err(Status::unimplemented("RangeStream does not support revision filters"));
    }
    let message = |pairs: Vec<Pair>, rest: pb::RangeResponse| {
        let mut message = Message::default();
        message.nest(1, |range| {
            range.add(&rest);
            range.push(Piece::Pairs { field: 2, pairs: pairs.into(), keys_only: query.keys_only });
        });
        message
    };
    let (mut pairs, mut bytes, mut sent) = (Vec::new(), 0, 0);
    for found in scan.steps() {
        out.pace.step(1).await;
        if sent == scan.limit() {
            break;
        }
        let Some(found) = found else { continue };
        if bytes >= PIECE_BYTES_AIM {
            bytes = 0;
            out.send(message(std::mem::take(&mut pairs), pb::RangeResponse::default())).await?;
        }
        (bytes, sent) = (bytes + Record::new(found.0, found.1).len() + size_of::<Pair>(), sent + 1);
        pairs.push(found.into());
    }
    let count = scan.count();
    let (more, count) = (count > sent && !query.count_only, response::count(count));
    out.send(message(pairs, pb::RangeResponse { header, more, count, kvs: Vec::new() })).await?;
    out.flush().await
}
