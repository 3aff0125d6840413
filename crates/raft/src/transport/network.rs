//! What openraft sends to another member, over the connections of `peers.rs`. Appends go over one
//! stream, everything that must not wait goes over calls of its own, snapshots over a third.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures::stream::{self, BoxStream, StreamExt};
use futures::{Stream, future::BoxFuture};
use openraft::error::{NetworkError, ReplicationClosed, StreamingError, Timeout, Unreachable};
use openraft::network::{RPCOption, RPCTypes, RaftNetworkFactory};
use openraft::raft::{
    AppendEntriesResponse, SnapshotResponse, StreamAppendError, TransferLeaderResponse,
};
use openraft::{OptionalSend, RaftNetworkV2};
use proto::raft::v1 as pb;
use tokio::task::JoinHandle;
use tonic::{Code, Status};

use crate::election::slow_votes::{SlowVotes, without_early_vote};
use crate::log::record::Ballot;
use crate::member::Member;
use crate::member_status::MemberStatus;
use crate::membership::probing::EXTENDED_LEVEL;
use crate::snapshot::snapshot_file::SnapshotFile;
use crate::state_machine::RaftSnapshot;
use crate::transport::peers::{Client, Peers, Purpose};
use crate::transport::wire;
use crate::transport::{lent, piggyback};
use crate::types::{
    AppendRequest, AppendResult, RpcError, TransferRequest, TypeConfig, Vote, VoteRequest,
    VoteResponse,
};
use net::host;

/// A stream that owes an answer for that long is broken.
const STREAM_STALL: Duration = Duration::from_secs(3);
/// Bytes of a snapshot in one message.
const CHUNK: usize = 1 << 20;
/// A snapshot that makes no progress for that long has failed.
const SNAPSHOT_STALL: Duration = Duration::from_secs(60);
/// Least time for a call, whatever the heartbeat interval asks for.
const CALL_MIN: Duration = Duration::from_millis(50);

/// Makes links to members.
pub(crate) struct Network {
    pub(crate) peers: Arc<Peers>,
    pub(crate) status: Arc<MemberStatus>,
    pub(crate) level: Arc<AtomicU32>,
    pub(crate) slow_votes: Arc<SlowVotes>,
}

impl RaftNetworkFactory<TypeConfig> for Network {
    type Network = Link;

    async fn new_client(&mut self, target: u64, node: &Member) -> Link {
        Link::new(self, target, node, Purpose::Append)
    }

    async fn new_heartbeat_client(&mut self, target: u64, node: &Member) -> Link {
        Link::new(self, target, node, Purpose::Control)
    }

    async fn new_snapshot_client(&mut self, target: u64, node: &Member) -> Link {
        Link::new(self, target, node, Purpose::Snapshot)
    }
}

/// What one task of openraft uses to reach one member.
pub(crate) struct Link {
    peers: Arc<Peers>,
    status: Arc<MemberStatus>,
    level: Arc<AtomicU32>,
    slow_votes: Arc<SlowVotes>,
    to: Member,
    purpose: Purpose,
    /// A heartbeat that has no answer yet.
    under_way: Option<JoinHandle<Result<pb::AppendResponse, Status>>>,
}

type ResponseStream<'s> = BoxStream<'s, Result<AppendResult, RpcError>>;

impl Link {
    fn new(network: &Network, target: u64, node: &Member, purpose: Purpose) -> Self {
        let to = Member { member: target, ..node.clone() };
        let (peers, status) = (Arc::clone(&network.peers), Arc::clone(&network.status));
        let (level, slow_votes) = (Arc::clone(&network.level), Arc::clone(&network.slow_votes));
        Self { peers, status, level, slow_votes, to, purpose, under_way: None }
    }

    /// Where the member is now: openraft keeps its links when addresses change.
    fn target(&self) -> Member {
        self.status.member(self.to.member).unwrap_or_else(|| self.to.clone())
    }

    /// Each connection resolves the name by itself, so any one of them may lead to a stranger.
    fn answered<T>(&self, answer: Result<T, Status>) -> Result<T, RpcError> {
        self.peers.answered(&self.target(), answer).map_err(|status| rpc_error(&status))
    }

    fn client(&self, purpose: Purpose) -> Result<Client, RpcError> {
        self.peers.client(&self.target(), purpose).map_err(|status| rpc_error(&status))
    }

    async fn call<T>(
        &self,
        option: &RPCOption,
        kind: RPCTypes,
        call: impl Future<Output = Result<tonic::Response<T>, Status>>,
    ) -> Result<T, RpcError> {
        let deadline = option.soft_ttl().max(CALL_MIN);
        let answer = self.peers.call(self.to.member, deadline, call).await;
        let answer = self.peers.answered(&self.target(), answer);
        answer.map_err(|status| match status.code() {
            Code::DeadlineExceeded => RpcError::Timeout(Timeout {
                action: kind,
                id: self.peers.me(),
                target: self.to.member,
                timeout: deadline,
            }),
            _ => rpc_error(&status),
        })
    }

    /// openraft gives each heartbeat a moment, then drops it. A call that is dropped resets its
    /// stream, and a member that stood still would get all of those at once, and end the
    /// connection. So a call is left to end by itself, and the next heartbeat waits for it.
    async fn heartbeat(&mut self, request: &AppendRequest) -> Result<AppendResult, RpcError> {
        if let Some(before) = &mut self.under_way {
            let _ = before.await;
            self.under_way = None;
        }
        let mut client = self.client(Purpose::Control)?;
        let header = Some(self.peers.header(self.to.member));
        let message =
            pb::AppendRequest { header, record: wire::encode_append(request), is_news: false };
        let (peers, to) = (Arc::clone(&self.peers), self.target());
        let (term, ticket) = (Ballot::of(&request.vote).term, peers.heartbeats.ticket());
        let call = self.under_way.insert(host::spawn(async move {
            let answer = peers.call(to.member, STREAM_STALL, client.heartbeat(message)).await;
            let result = answer.as_ref().map(|it| wire::decode_append_result(&it.record));
            if let Ok(Ok(Ok(_) | Err(StreamAppendError::Conflict(_)))) = result {
                peers.heartbeats.note_accepted(to.member, term, ticket);
            }
            peers.answered(&to, answer)
        }));
        let answer = call.await;
        self.under_way = None;
        let answer = answer.unwrap_or_else(|error| Err(Status::internal(error.to_string())));
        let answer = answer.map_err(|status| rpc_error(&status))?;
        let result = self.read(&answer);
        if let Ok(Err(StreamAppendError::Conflict(_))) = &result {
            // A heartbeat names what that member is known to hold.
            let member = &self.to;
            tracing::error!(%member, "follower lost acknowledged entries; resending");
        }
        result
    }

    fn read(&self, answer: &pb::AppendResponse) -> Result<AppendResult, RpcError> {
        if answer.is_watched {
            self.peers.askers.note(self.to.member);
        }
        match wire::decode_append_result(&answer.record).map_err(|error| network_error(&error))? {
            Err(StreamAppendError::HigherVote(vote)) => {
                Ok(Err(StreamAppendError::HigherVote(self.refusal(vote))))
            }
            result @ (Ok(_) | Err(StreamAppendError::Conflict(_))) => Ok(result),
        }
    }

    fn refusal(&self, vote: Vote) -> Vote {
        without_early_vote(vote, self.peers.me(), self.to.member)
    }

    async fn ask_vote(
        &self,
        request: &VoteRequest,
        option: &RPCOption,
        only_ask: bool,
    ) -> Result<VoteResponse, RpcError> {
        let mut client = self.client(Purpose::Control)?;
        let header = Some(self.peers.header(self.to.member));
        let message = pb::VoteRequest { header, record: wire::encode_vote(request) };
        let answer = if only_ask {
            self.call(option, RPCTypes::Vote, client.pre_vote(message)).await?
        } else {
            self.call(option, RPCTypes::Vote, client.vote(message)).await?
        };
        let mut reply = wire::decode_vote_reply(&answer.record).map_err(|it| network_error(&it))?;
        if !reply.vote_granted {
            reply.vote = self.refusal(reply.vote);
        }
        Ok(reply)
    }

    async fn stream<S>(&self, mut input: S) -> Result<ResponseStream<'_>, RpcError>
    where
        S: Stream<Item = AppendRequest> + OptionalSend + Unpin + 'static,
    {
        // The first request is pulled before connecting: openraft backs off only inside it, and
        // a link to a member that is down would otherwise spin.
        let Some(first) = input.next().await else { return Ok(stream::empty().boxed()) };
        let mut client = self.client(Purpose::Append)?;
        let owed = Arc::new(AtomicUsize::new(0));
        let owing = Arc::clone(&owed);
        let mut header = Some(self.peers.header(self.to.member));
        let faults = self.peers.faults.clone();
        let (me, to) = (self.peers.me(), self.to.member);
        let peers = Arc::clone(&self.peers);
        let may_wait = move |request: &AppendRequest| {
            request.entries.is_empty() && !peers.askers.is_waiting(to)
        };
        let broken = self.peers.followers.streams(to);
        let peers = Arc::clone(&self.peers);
        let (level, mut sent) = (Arc::clone(&self.level), None);
        let (input, lent) = lent::lend(input);
        let outbound = stream::once(async { first })
            .chain(piggyback::merged(input, may_wait))
            .map(move |request| {
                let end = request.entries.last().map(|last| last.log_id).or(request.prev_log_id);
                let is_news = sent.replace(end) == Some(end)
                    && level.load(Ordering::Relaxed) >= EXTENDED_LEVEL;
                owing.fetch_add((!is_news).into(), Ordering::Relaxed);
                let record = wire::encode_append(&request);
                peers.link(to).sent_bytes += record.len();
                pb::AppendRequest { header: header.take(), record, is_news }
            })
            .take_until(async move { faults.cut_of(me, to).await });
        let opened = tokio::time::timeout(STREAM_STALL, client.append(outbound))
            .await
            .map_err(|_| rpc_error(&Status::deadline_exceeded("the stream does not open")))?;
        let opened = self.answered(opened)?;
        let faults = self.peers.faults.clone();
        let responses = stream::unfold(Some((opened.into_inner(), lent, broken)), move |open| {
            let owed = Arc::clone(&owed);
            async move {
                let (mut open, lent, broken) = open?;
                if broken.is_cancelled() {
                    let status = Status::aborted("the follower is too far behind");
                    return Some((Err(rpc_error(&status)), None));
                }
                let answer = next_response(&mut open, &owed).await?.and_then(|it| self.read(&it));
                if let Ok(Ok(Some(held))) = &answer {
                    self.peers.followers.holds(to, held.index);
                }
                let open = answer.is_ok().then_some((open, lent, broken));
                Some((answer, open))
            }
        });
        Ok(responses.take_until(async move { faults.cut_of(to, me).await }).boxed())
    }
}

/// The next answer of a stream. One that owes an answer for too long has failed; an idle one not.
async fn next_response(
    open: &mut tonic::Streaming<pb::AppendResponse>,
    owed: &AtomicUsize,
) -> Option<Result<pb::AppendResponse, RpcError>> {
    loop {
        let before = owed.load(Ordering::Relaxed);
        match tokio::time::timeout(STREAM_STALL, open.message()).await {
            Ok(Ok(Some(message))) => {
                owed.fetch_sub(1, Ordering::Relaxed);
                return Some(Ok(message));
            }
            Ok(Ok(None)) => return None,
            Ok(Err(status)) => return Some(Err(rpc_error(&status))),
            Err(_) if before == 0 => {}
            Err(_) => {
                let status = Status::deadline_exceeded("the stream stalled");
                return Some(Err(rpc_error(&status)));
            }
        }
    }
}

/// Everything that ends a connection counts as unreachable, so that openraft backs off.
fn rpc_error(status: &Status) -> RpcError {
    let text = format!("{:?}: {}", status.code(), status.message());
    RpcError::Unreachable(Unreachable::from_string(text))
}

fn network_error(error: &impl ToString) -> RpcError {
    RpcError::Network(NetworkError::from_string(error.to_string()))
}

impl RaftNetworkV2<TypeConfig> for Link {
    type SnapshotData = SnapshotFile;

    async fn append_entries(
        &mut self,
        rpc: AppendRequest,
        _option: RPCOption,
    ) -> Result<AppendEntriesResponse<TypeConfig>, RpcError> {
        self.heartbeat(&rpc).await.map(AppendEntriesResponse::from)
    }

    fn stream_append<'s, S>(
        &'s mut self,
        mut input: S,
        _option: RPCOption,
    ) -> BoxFuture<'s, Result<ResponseStream<'s>, RpcError>>
    where
        S: Stream<Item = AppendRequest> + OptionalSend + Unpin + 'static,
    {
        Box::pin(async move {
            if self.purpose != Purpose::Control {
                return self.stream(input).await;
            }
            // A heartbeat is one request; a stream for each would cost more than the call.
            let Some(request) = input.next().await else { return Ok(stream::empty().boxed()) };
            let answer = self.heartbeat(&request).await?;
            Ok(stream::once(async { Ok(answer) }).boxed())
        })
    }

    async fn vote(
        &mut self,
        rpc: VoteRequest,
        option: RPCOption,
    ) -> Result<VoteResponse, RpcError> {
        self.ask_vote(&rpc, &option, false).await
    }

    async fn pre_vote(
        &mut self,
        rpc: VoteRequest,
        option: RPCOption,
    ) -> Result<VoteResponse, RpcError> {
        if self.slow_votes.awaited().is_some() {
            return Err(network_error(&"not sent: an election on slow disks is under way"));
        }
        self.ask_vote(&rpc, &option, true).await
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: RaftSnapshot,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        let mut client = self.client(Purpose::Snapshot)?;
        let header = self.peers.header(self.to.member);
        let index = snapshot.snapshot.info.index;
        let _sending = self.peers.followers.sends_snapshot(self.to.member, index);
        let messages = chunks(vote, snapshot, header);
        let (sent, mut progress) = tokio::sync::watch::channel(0_u64);
        let counted = messages.inspect(move |_| {
            sent.send_modify(|count| *count = count.wrapping_add(1));
        });
        let call = client.install_snapshot(counted);
        tokio::pin!(call, cancel);
        let answer = loop {
            tokio::select! {
                biased;
                closed = &mut cancel => return Err(StreamingError::Closed(closed)),
                answer = &mut call => break self.answered(answer)?,
                moved = tokio::time::timeout(SNAPSHOT_STALL, progress.changed()) => match moved {
                    Ok(Ok(())) => {}
                    // All is sent: the other side restores, within the same patience.
                    Ok(Err(_)) => {
                        let answer = tokio::time::timeout(SNAPSHOT_STALL, &mut call).await;
                        break self.answered(answer.unwrap_or_else(|_| Err(stalled())))?;
                    }
                    Err(_) => return Err(rpc_error(&stalled()).into()),
                },
            }
        };
        let vote = wire::decode_ballot(&answer.into_inner().record)
            .map_err(|error| network_error(&error))?;
        self.peers.followers.holds(self.to.member, index);
        Ok(SnapshotResponse::new(self.refusal(vote)))
    }

    async fn transfer_leader(
        &mut self,
        req: TransferRequest,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<TypeConfig>, RpcError> {
        let mut client = self.client(Purpose::Control)?;
        let header = Some(self.peers.header(self.to.member));
        let message = pb::TransferLeaderRequest { header, record: wire::encode_transfer(&req) };
        let call = client.transfer_leader(message);
        self.call(&option, RPCTypes::TransferLeader, call).await?;
        Ok(Ok(()))
    }
}

fn stalled() -> Status {
    Status::deadline_exceeded("the snapshot makes no progress")
}

/// The messages of one snapshot; reading stops at the first error of the file.
fn chunks(
    vote: Vote,
    snapshot: RaftSnapshot,
    header: pb::PeerHeader,
) -> impl Stream<Item = pb::InstallSnapshotRequest> + Send + 'static {
    let file = snapshot.snapshot;
    let first = pb::InstallSnapshotRequest {
        header: Some(header),
        vote: wire::encode_ballot(&vote),
        meta: wire::encode_meta(&snapshot.meta),
        total_bytes: file.info.bytes,
        ..pb::InstallSnapshotRequest::default()
    };
    let rest = stream::unfold((file, 0_u64), |(file, offset)| async move {
        let read = host::spawn_blocking(move || {
            let piece = file.piece(offset, CHUNK);
            (file, piece)
        });
        let (file, piece) = read.await.ok()?;
        let chunk: Bytes = piece.ok().filter(|piece| !piece.is_empty())?.into();
        let next = offset.saturating_add(u64::try_from(chunk.len()).unwrap_or(0));
        let chunk_crc32 = crc32fast::hash(&chunk);
        let message = pb::InstallSnapshotRequest {
            offset,
            chunk,
            chunk_crc32,
            ..pb::InstallSnapshotRequest::default()
        };
        Some((message, (file, next)))
    });
    stream::once(async { first }).chain(rest)
}
