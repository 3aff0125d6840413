//! What openraft sends to another member, over the connections of `peers.rs`. Appends go over one
//! stream, everything that must not wait goes over calls of its own, snapshots over a third.

use std::sync::Arc;
use std::time::Duration;

use futures::stream::{self, BoxStream, StreamExt};
use futures::{Stream, future::BoxFuture};
use openraft::error::{NetworkError, ReplicationClosed, StreamingError, Timeout, Unreachable};
use openraft::network::{RPCOption, RPCTypes, RaftNetworkFactory};
use openraft::raft::{AppendError, SnapshotResponse, TransferLeaderResponse};
use openraft::{OptionalSend, RaftNetworkV2};
use parking_lot::Mutex;
use proto::raft::v1 as pb;
use tokio::time::{Instant, timeout};
use tokio_util::sync::CancellationToken;
use tonic::{Code, Status};

use crate::log::record::{Ballot, Position, entry_bytes};
use crate::log::store::LogStore;
use crate::member::Member;
use crate::member_status::MemberStatus;
use crate::membership::incarnation::Node;
use crate::options::Timers;
use crate::simulation::{self, Defect};
use crate::snapshot::send::chunks;
use crate::snapshot::snapshot_file::SnapshotFile;
use crate::state_machine::RaftSnapshot;
use crate::transport::pace::{Pace, STALL};
use crate::transport::peers::{Client, Peers, Purpose};
use crate::transport::spare::Spare;
use crate::transport::wire;
use crate::transport::{piggyback, revocable_stream};
use crate::types::{
    AppendRequest, AppendResult, RpcError, TransferRequest, TypeConfig, Vote, VoteRequest,
    VoteResponse, vote,
};

/// A vote waits for the voter's disk, and counts whenever it comes within its term.
const VOTE_DEADLINE: Duration = Duration::from_secs(30);
/// A snapshot that makes no progress for that long has failed.
const SNAPSHOT_STALL: Duration = Duration::from_secs(60);

/// Makes links to members.
pub(crate) struct Network {
    pub(crate) peers: Arc<Peers>,
    pub(crate) status: Arc<MemberStatus>,
    pub(crate) log: LogStore,
    pub(crate) timers: Timers,
}

impl RaftNetworkFactory<TypeConfig> for Network {
    type Network = Link;

    async fn new_client(&mut self, target: u64, node: &Node) -> Link {
        Link::new(self, target, node, Purpose::Append)
    }

    async fn new_heartbeat_client(&mut self, target: u64, node: &Node) -> Link {
        Link::new(self, target, node, Purpose::Control)
    }

    async fn new_snapshot_client(&mut self, target: u64, node: &Node) -> Link {
        Link::new(self, target, node, Purpose::Snapshot)
    }
}

/// What one task of openraft uses to reach one member.
pub(crate) struct Link {
    peers: Arc<Peers>,
    status: Arc<MemberStatus>,
    log: LogStore,
    timers: Timers,
    to: Member,
    purpose: Purpose,
    stall_warnings: net::LogThrottle,
}

type ResponseStream<'s> = BoxStream<'s, Result<AppendResult, RpcError>>;

impl Link {
    fn new(network: &Network, target: u64, node: &Node, purpose: Purpose) -> Self {
        let to = Member { member: target, ..node.member.clone() };
        let (peers, status) = (Arc::clone(&network.peers), Arc::clone(&network.status));
        Self {
            peers,
            status,
            log: network.log.clone(),
            timers: network.timers,
            to,
            purpose,
            stall_warnings: net::LogThrottle::default(),
        }
    }

    /// Where the member is by the newest membership. After a change of addresses openraft replaces
    /// this link, which until then must not reopen a connection to the old one.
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
        deadline: Duration,
        kind: RPCTypes,
        call: impl Future<Output = Result<tonic::Response<T>, Status>>,
    ) -> Result<T, RpcError> {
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

    /// For what only a leader sends.
    fn leader_client(&self, request: &AppendRequest, purpose: Purpose) -> Result<Client, RpcError> {
        if !self.peers.speaks_to(self.to.member, Ballot::of(&request.vote).term) {
            return Err(rpc_error(&Status::aborted("not sent: this leader makes way for another")));
        }
        self.client(purpose)
    }

    /// Tells a follower on an older copy what it had acknowledged, before it gets anything else.
    /// It learns that from a heartbeat that names the entry, as every release does.
    async fn remind(&self, vote: Vote) -> Result<(), RpcError> {
        let lost = self.peers.followers.lost(self.to.member, Ballot::of(&vote).term);
        let Some(lost) = lost else { return Ok(()) };
        let (prev_log_id, entries) = (Some(lost.log_id()), Vec::new());
        let request = AppendRequest { vote, prev_log_id, entries, leader_commit: None };
        self.heartbeat(&request).await.map(drop)
    }

    async fn heartbeat(&self, request: &AppendRequest) -> Result<AppendResult, RpcError> {
        let mut client = self.leader_client(request, Purpose::Control)?;
        let header = Some(self.peers.header(self.to.member));
        let message =
            pb::AppendRequest { header, record: wire::encode_append(request), is_news: false };
        let deadline = if simulation::has(Defect::IgnoresLateHeartbeats) {
            Duration::from_millis(self.timers.heartbeat_ms)
        } else {
            STALL.max(self.timers.lease())
        };
        let answer =
            self.call(deadline, RPCTypes::AppendEntries, client.heartbeat(message)).await?;
        let result = self.read(&answer, Ballot::of(&request.vote).term)?;
        if let Err(AppendError::Conflict { .. }) = &result {
            // A heartbeat names what that member is known to hold.
            // openraft would panic if that were nothing.
            request.prev_log_id.ok_or_else(|| network_error(&"a conflict with no entry"))?;
        }
        Ok(result)
    }

    fn read(&self, answer: &pb::AppendResponse, term: u64) -> Result<AppendResult, RpcError> {
        if answer.is_watched {
            self.peers.askers.note(self.to.member);
        }
        self.peers.followers.has_headroom(self.to.member, answer.headroom_bytes);
        let result = wire::decode_append_result(&answer.record).map_err(|it| network_error(&it))?;
        Ok(result.map_err(|error| match error {
            AppendError::HigherVote(vote) => AppendError::HigherVote(self.refusal(vote)),
            AppendError::Conflict { log_id, .. } => {
                if self.peers.followers.lacks(self.to.member, term, log_id.index) {
                    let member = &self.to;
                    tracing::error!(%member, "follower lost acknowledged entries; resending");
                }
                AppendError::Conflict { log_id, hint: wire::decode_hint(&answer.log_samples) }
            }
        }))
    }

    /// The vote with which the other member has refused this one, as raft may see it. A vote for
    /// this member becomes one for the other, who cannot be elected in that term either.
    ///
    /// 1. Member 1 is a candidate in term 5, times out, and asks for pre-votes in term 6.
    /// 2. Member 2 stores its vote early. Meanwhile member 1 wins term 5 after all.
    /// 3. Member 2 refuses it with that vote. openraft takes it for its own and never steps down.
    fn refusal(&self, refusal: Vote) -> Vote {
        let Ballot { term, member, committed } = Ballot::of(&refusal);
        let is_early = member == self.peers.me() && !committed;
        if is_early { vote(term, self.to.member, false) } else { refusal }
    }

    async fn ask_vote(
        &self,
        request: &VoteRequest,
        only_ask: bool,
    ) -> Result<VoteResponse, RpcError> {
        let mut client = self.client(Purpose::Control)?;
        let header = Some(self.peers.header(self.to.member));
        let message = pb::VoteRequest { header, record: wire::encode_vote(request) };
        let answer = if only_ask {
            self.call(self.timers.lease(), RPCTypes::PreVote, client.pre_vote(message)).await?
        } else {
            self.call(VOTE_DEADLINE, RPCTypes::Vote, client.vote(message)).await?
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
        // openraft ends a session before it has sent anything when its plan has changed.
        let Some(first) = input.next().await else { return Ok(stream::empty().boxed()) };
        self.remind(first.vote).await?;
        let mut client = self.leader_client(&first, Purpose::Append)?;
        let term = Ballot::of(&first.vote).term;
        let (me, to, pace) = (self.peers.me(), self.to.member, Arc::default());
        let broken = self.peers.followers.streams(to);
        let ((input, revoker), spare) = (revocable_stream::wrap(input), Arc::default());
        let input = Box::pin(self.batched(input, Arc::clone(&spare)));
        let opening = client.append(self.messages(first, input, Arc::clone(&pace)));
        let opened = self.answered(self.unless_stalled(&pace, &broken, opening).await)?;
        let open = Some((opened.into_inner(), revoker, broken, pace, spare));
        let responses = stream::unfold(open, move |open| async move {
            let (mut open, revoker, broken, pace, spare) = open?;
            let answer = self.unless_stalled(&pace, &broken, open.message()).await.transpose()?;
            let took = pace.lock().answered();
            let answer = answer.map_err(|it| rpc_error(&it)).and_then(|it| self.read(&it, term));
            if let Ok(Ok(Some(held))) = &answer {
                self.peers.followers.holds(to, held.index);
                self.peers.followers.acknowledges(to, term, Position::of(held));
                spare.acknowledged(held.index, self.log.committed(), took);
            }
            let open = answer.is_ok().then_some((open, revoker, broken, pace, spare));
            Some((answer, open))
        });
        Ok(responses.take_until(self.peers.faults.cut_of(to, me)).boxed())
    }

    /// Makes fewer messages of these, unless the follower's own clients wait for them.
    fn batched<S: Stream<Item = AppendRequest> + Unpin>(
        &self,
        requests: S,
        spare: Arc<Spare>,
    ) -> impl Stream<Item = AppendRequest> + use<S> {
        let (askers, to) = (Arc::clone(&self.peers.askers), self.to.member);
        let may_wait = move |it: &AppendRequest| it.entries.is_empty() && !askers.is_waiting(to);
        let merged = Box::pin(piggyback::merged(requests, may_wait));
        let bytes = |it: &AppendRequest| it.entries.iter().map(entry_bytes).sum();
        spare.batched(merged, bytes, (Arc::clone(&self.peers.askers), to))
    }

    /// What goes out on one stream.
    fn messages<S>(
        &self,
        first: AppendRequest,
        rest: S,
        pace: Arc<Mutex<Pace>>,
    ) -> impl Stream<Item = pb::AppendRequest> + Send + use<S>
    where
        S: Stream<Item = AppendRequest> + Send + Unpin + 'static,
    {
        let (me, to, term) = (self.peers.me(), self.to.member, Ballot::of(&first.vote).term);
        let (mut header, faults) = (Some(self.peers.header(to)), self.peers.faults.clone());
        let [speaking, counting] = [(); 2].map(|()| Arc::clone(&self.peers));
        let (cutting, mut sent) = (Arc::clone(&pace), None);
        stream::iter([first])
            .chain(rest)
            .flat_map(move |request| {
                let (pace, mut left) = (Arc::clone(&cutting), Some(request));
                stream::iter(std::iter::from_fn(move || pace.lock().cut(&mut left)))
            })
            .take_while(move |_| std::future::ready(speaking.speaks_to(to, term)))
            .map(move |request| {
                let end = request.last_log_id();
                let is_news = sent.replace(end) == Some(end);
                let record = wire::encode_append(&request);
                if !is_news {
                    pace.lock().sent(record.len());
                }
                counting.link(to).sent_bytes += record.len();
                pb::AppendRequest { header: header.take(), record, is_news }
            })
            .take_until(async move { faults.cut_of(me, to).await })
    }

    /// A stream fails if it owes an answer for too long, not if it is idle.
    async fn unless_stalled<T>(
        &self,
        pace: &Mutex<Pace>,
        broken: &CancellationToken,
        answer: impl Future<Output = Result<T, Status>>,
    ) -> Result<T, Status> {
        let mut answer = std::pin::pin!(answer);
        while !broken.is_cancelled() {
            if let Ok(answer) = timeout(STALL / 6, &mut answer).await {
                return answer;
            }
            if pace.lock().is_overdue() {
                if self.stall_warnings.allows() {
                    tracing::warn!(member = %self.to, "entries are not acknowledged; resending");
                }
                // What the old connection has yet to send would come first.
                self.peers.reconnect(&self.target(), Purpose::Append);
                return Err(Status::deadline_exceeded("the stream stalled"));
            }
        }
        Err(Status::aborted("the follower is too far behind"))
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
    ) -> Result<AppendResult, RpcError> {
        self.remind(rpc.vote).await?;
        self.heartbeat(&rpc).await
    }

    fn stream_append<'s, S>(
        &'s mut self,
        mut input: S,
        option: RPCOption,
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
            let answer = self.append_entries(request, option).await?;
            Ok(stream::once(async { Ok(answer) }).boxed())
        })
    }

    async fn vote(
        &mut self,
        rpc: VoteRequest,
        _option: RPCOption,
    ) -> Result<VoteResponse, RpcError> {
        self.ask_vote(&rpc, false).await
    }

    async fn pre_vote(
        &mut self,
        rpc: VoteRequest,
        _option: RPCOption,
    ) -> Result<VoteResponse, RpcError> {
        let begun = Instant::now();
        let reply = self.ask_vote(&rpc, true).await?;
        // After a pause of this process the voter may long have a leader again.
        if begun.elapsed() > self.timers.lease() {
            return Err(network_error(&"the answer is out of date"));
        }
        Ok(reply)
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: RaftSnapshot,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        self.remind(vote).await?;
        let mut client = self.client(Purpose::Snapshot)?;
        let (term, last) = (Ballot::of(&vote).term, snapshot.meta.last_log_id);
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
                moved = timeout(SNAPSHOT_STALL, progress.changed()) => match moved {
                    Ok(Ok(())) => {}
                    // All is sent: the other side restores, within the same patience.
                    Ok(Err(_)) => {
                        let answer = timeout(SNAPSHOT_STALL, &mut call).await;
                        break self.answered(answer.unwrap_or_else(|_| Err(stalled())))?;
                    }
                    Err(_) => return Err(rpc_error(&stalled()).into()),
                },
            }
        };
        let vote = wire::decode_ballot(&answer.into_inner().record)
            .map_err(|error| network_error(&error))?;
        self.peers.followers.holds(self.to.member, index);
        if let Some(last) = last.filter(|_| Ballot::of(&vote).term == term) {
            self.peers.followers.acknowledges(self.to.member, term, Position::of(&last));
        }
        Ok(SnapshotResponse::new(self.refusal(vote)))
    }

    async fn transfer_leader(
        &mut self,
        req: TransferRequest,
        _option: RPCOption,
    ) -> Result<TransferLeaderResponse<TypeConfig>, RpcError> {
        let mut client = self.client(Purpose::Control)?;
        let header = Some(self.peers.header(self.to.member));
        let message = pb::TransferLeaderRequest { header, record: wire::encode_transfer(&req) };
        let call = client.transfer_leader(message);
        self.call(STALL, RPCTypes::TransferLeader, call).await?;
        Ok(Ok(()))
    }
}

fn stalled() -> Status {
    Status::deadline_exceeded("the snapshot makes no progress")
}
