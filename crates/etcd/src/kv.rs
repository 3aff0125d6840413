//! The service KV: which call is which, and reads of ranges. A put and a delete are transactions of
//! one step.

use bytes::Bytes;
use futures::future::{BoxFuture, FutureExt};
use net::Remote;
use proto::etcdserverpb as pb;
use proto::etcdserverpb::request_op::Request as Op;
use proto::members::answered::Answer;
use proto::members::asked::Call;
use state::keys::command::{Field, KeyRange, Order};
use state::keys::record::LeaseId;
use state::keys::{Pair, Scan};
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::http::Request;

use crate::forwarded::ask;
use crate::response::Header;
use crate::wire::{Incoming, Message, Methods, Outgoing, Piece, Record, Served, decode};
use crate::{Etcd, errors, request, response};

/// What a step of a transaction takes once it is decoded and answered, about.
const ELEMENT_BYTES: usize = 1_024;
/// A message of `RangeStream` is sent once it has so many bytes.
const PIECE_BYTES_AIM: usize = 256 << 10;

#[derive(Clone)]
pub(crate) struct Kv;

impl Methods for Kv {
    const NAME: &str = pb::kv_server::SERVICE_NAME;

    async fn call(etcd: Etcd, method: &str, request: Request<Body>) -> Served {
        let (head, body) = request.into_parts();
        let asked = Incoming(body).only().await?;
        etcd.unary(method, asked, head.extensions.get().unwrap_or(&Remote::UNKNOWN)).await
    }
}

impl Etcd {
    /// Answers the one message that each of these calls has.
    pub(crate) async fn unary(&self, method: &str, asked: Bytes, remote: &Remote) -> Served {
        let (mut out, mut elements) = (self.outgoing_to(remote), 1);
        if method == "Txn" {
            out.pace.step(asked.len() / 64).await;
            elements = request::count_encoded(&asked)?;
        }
        let kept = out.keep(asked.len() + elements * ELEMENT_BYTES).await;
        kept.map_err(|shortage| self.lacks_memory(shortage))?;
        // Boxed, or every call would allocate and copy what the largest needs.
        let answering = match method {
            "Range" => self.range(decode(asked, &mut out.pace).await?, remote).boxed(),
            "RangeStream" => return Box::pin(self.range_stream(asked, out)).await,
            "Put" => self.put(decode(asked, &mut out.pace).await?),
            "DeleteRange" => {
                self.step(Op::RequestDeleteRange(decode(asked, &mut out.pace).await?)).boxed()
            }
            "Txn" => self.transaction(decode(asked, &mut out.pace).await?).boxed(),
            "Compact" => self.compact(decode(asked, &mut out.pace).await?).boxed(),
            _ => return Err(Status::unimplemented("")),
        };
        let answer = answering.await?;
        out.reply(self, answer).await
    }

    async fn range(&self, asked: pb::RangeRequest, remote: &Remote) -> Result<Message, Status> {
        if let Some(delay) = self.guard.delay_of(&self.core, &asked) {
            // The delay would tell that the key is missing.
            self.permit(|rights| rights.may_read(&KeyRange::one(&asked.key))).await?;
            Box::pin(tokio::time::sleep(delay)).await;
        }
        let scanned = self.scan(&asked).await;
        if let Some(root_path) = milvus_guard::settings_of(&asked) {
            let seen = scanned.as_ref().ok().map(|(_, scan)| scan.revision());
            Box::pin(self.guard.note_reader(&self.core, root_path, remote, seen)).await;
        }
        let (header, scan) = scanned?;
        let mut answer = Message::of(&pb::RangeResponse { header, ..Default::default() });
        answer.push(Piece::Scan(scan.into()));
        Ok(answer)
    }

    async fn range_stream(&self, asked: Bytes, mut out: Outgoing) -> Served {
        let (header, scan) = self.scan(&decode(asked, &mut out.pace).await?).await?;
        Ok(out.stream(self, |out| stream(out, header, scan)))
    }

    pub(crate) async fn scan(&self, asked: &pb::RangeRequest) -> Result<(Header, Scan), Status> {
        let query = request::query(asked)?;
        if asked.key.is_empty() {
            return Err(errors::empty_key());
        }
        let view = self.view(asked.serializable, |rights| rights.may_read(&query.keys)).await?;
        let scan = view.state.keys().scan(&query).map_err(|error| errors::keys(&error))?;
        Ok((self.header(response::header(scan.revision())), scan))
    }

    async fn compact(&self, asked: pb::CompactionRequest) -> Result<Message, Status> {
        self.may_compact()?;
        let Answer::Compaction(done) = ask(&self.core, Call::Compaction(asked)).await? else {
            return Err(errors::timed_out());
        };
        Ok(Message::of(&pb::CompactionResponse { header: self.header(done.header) }))
    }

    fn put(&self, asked: pb::PutRequest) -> BoxFuture<'_, Result<Message, Status>> {
        match asked.lease {
            0 => self.step(Op::RequestPut(asked)).boxed(),
            _ => self.put_with_lease(asked).boxed(),
        }
    }

    async fn put_with_lease(&self, asked: pb::PutRequest) -> Result<Message, Status> {
        let lease = LeaseId(asked.lease);
        match self.step(Op::RequestPut(asked)).await {
            // Outside a transaction etcd looks for the lease before the key.
            Err(error) if error.message() == errors::key_not_found().message() => {
                let has_lease = self.fresh().await?.state.keys().lease(lease).is_some();
                Err(if has_lease { error } else { errors::lease_not_found() })
            }
            answer => answer,
        }
    }
}

async fn stream(mut out: Outgoing, header: Header, scan: Scan) -> Result<(), Status> {
    let scan = out.pace.narrow(scan).await?;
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
