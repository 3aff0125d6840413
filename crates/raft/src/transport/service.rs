//! What the other members may ask of this one. Every call is checked for group and target first;
//! bytes that are no record of ours get an error and change nothing.

use std::future::ready;
use std::net::IpAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use futures::stream::{self, Stream, StreamExt};
use openraft::raft::AppendError;
use parking_lot::Mutex;
use proto::raft::v1 as pb;
use tonic::{Request, Response, Status, Streaming};

use crate::election::driver::voting;
use crate::election::{lost_entries, quorum_test};
use crate::error::AnswerError;
use crate::log::data_dir::Admission;
use crate::log::record::{Ballot, Position, RecordError};
use crate::member::ClusterId;
use crate::membership::probing;
use crate::membership::trouble::Trouble;
use crate::replica::Replica;
use crate::snapshot::receive;
use crate::status::Leadership;
use crate::transport::unanswered::Unanswered;
use crate::transport::{exchange, piggyback, wire};
use crate::types::{AppendRequest, Raft};
use net::host;

/// The service of one member.
#[derive(Clone)]
pub(crate) struct Service {
    pub(crate) replica: Arc<Replica>,
}

const NO_GROUP: &str = "this member has no data: if it lost them, run `quorate member replace`";
const OLD_VOLUME: &str = "this member runs on a directory that its group has replaced";

impl Service {
    /// Refuses calls that are not meant for this member of this group.
    fn check(&self, header: Option<pb::PeerHeader>) -> Result<u64, Status> {
        self.check_header(&header.ok_or_else(no_header)?)
    }

    pub(super) fn check_header(&self, header: &pb::PeerHeader) -> Result<u64, Status> {
        let Some(cluster) = self.replica.dir.cluster() else {
            self.replica.note_wanted(header);
            return Err(Status::failed_precondition(NO_GROUP));
        };
        if header.cluster_id != cluster.as_str() {
            self.replica.tell_stranger(header);
            return Err(Status::failed_precondition(format!("this is group {cluster}")));
        }
        let me = self.replica.me.member;
        if header.to_member != me {
            self.replica.tell_stranger(header);
            return Err(Status::failed_precondition(format!("this is member {me}")));
        }
        if header.to_incarnation > self.replica.dir.incarnation() {
            return Err(Status::failed_precondition(OLD_VOLUME));
        }
        if self.replica.peers.faults.is_cut(header.from_member, me) {
            return Err(Status::unavailable("the link is cut"));
        }
        self.replica.peers.refuse_if_fenced()?;
        Ok(header.from_member)
    }

    pub(super) fn note_asker(&self, from: u64) {
        if self.replica.status.has_member(from) {
            self.replica.peers.askers.note(from);
        }
    }

    fn raft(&self) -> Result<&Raft, Status> {
        if self.replica.stopping.load(Ordering::Relaxed) {
            return Err(Status::unavailable("this member is stopping"));
        }
        self.replica.raft().ok_or_else(|| Status::unavailable("this member is starting"))
    }
}

fn no_header() -> Status {
    Status::invalid_argument("no header")
}

fn bad(error: RecordError) -> Status {
    Status::invalid_argument(error.to_string())
}

fn stopped(error: &impl ToString) -> Status {
    Status::unavailable(error.to_string())
}

type AppendStream = Pin<Box<dyn Stream<Item = Result<pb::AppendResponse, Status>> + Send>>;

#[tonic::async_trait]
impl pb::raft_service_server::RaftService for Service {
    type AppendStream = AppendStream;
    type ExchangeStream = exchange::server::Replies;

    async fn append(
        &self,
        request: Request<Streaming<pb::AppendRequest>>,
    ) -> Result<Response<AppendStream>, Status> {
        let mut inbound = request.into_inner();
        let first = inbound.message().await?.ok_or_else(|| Status::invalid_argument("empty"))?;
        let from = self.check(first.header)?;
        self.replica.peers.link(from).received_bytes += first.record.len();
        let unanswered = Arc::new(Unanswered::new(self.replica.options.budget.buffer_bytes() / 4));
        let noted = Arc::clone(&unanswered);
        noted.push(false, first.record.len()).await;
        let first = wire::decode_append(&first.record).map_err(bad)?;
        let heard = Arc::clone(&self.replica);
        let raft = self.raft()?;
        // An item that cannot be read ends the stream: skipping it would leave a hole.
        let broken = Arc::new(Mutex::new(None));
        let breaking = Arc::clone(&broken);
        let faults = self.replica.peers.faults.clone();
        let me = self.replica.me.member;
        let peers = Arc::clone(&self.replica.peers);
        let inbound = inbound.then(move |message| {
            let noted = Arc::clone(&noted);
            async move {
                if let Ok(message) = &message {
                    noted.push(message.is_news, message.record.len()).await;
                }
                message
            }
        });
        let requests = stream::once(async { first })
            .chain(inbound.scan(breaking, move |breaking, message| {
                peers.link(from).received_bytes += message.as_ref().map_or(0, |it| it.record.len());
                let request = peers.refuse_if_fenced().and_then(|()| read_append(message));
                ready(match request {
                    Ok(request) => Some(request),
                    Err(status) => {
                        *breaking.lock() = Some(status);
                        None
                    }
                })
            }))
            .inspect(move |request| heard.election.heard.message(Ballot::of(&request.vote).term))
            .take_until(async move { faults.cut_of(from, me).await });
        // A member that stops must not wait for the leader to end an idle stream: until then its
        // directory would stay locked.
        let end = self.replica.service_end.clone();
        let replica = Arc::clone(&self.replica);
        let answers = raft
            .stream_append(requests.take_until(end.clone().cancelled_owned()))
            .filter(move |answer| ready(unanswered.is_expected(matches!(answer, Ok(Ok(_))))))
            .map(move |answer| match answer {
                Ok(result) => Ok(piggyback::response(&replica, &result)),
                Err(fatal) => Err(stopped(&fatal)),
            })
            .take_until(end.cancelled_owned());
        let last = stream::once(async move { broken.lock().take() });
        let ended = last.filter_map(|status| ready(status.map(Err)));
        Ok(Response::new(Box::pin(answers.chain(ended))))
    }

    async fn heartbeat(
        &self,
        request: Request<pb::AppendRequest>,
    ) -> Result<Response<pb::AppendResponse>, Status> {
        let message = request.into_inner();
        self.check(message.header)?;
        let request = wire::decode_append(&message.record).map_err(bad)?;
        self.replica.election.heard.message(Ballot::of(&request.vote).term);
        let prev = request.prev_log_id;
        let result = self.raft()?.append_entries(request).await.map_err(|it| stopped(&it))?;
        if let (Err(AppendError::Conflict { .. }), Some(acknowledged)) = (&result, &prev) {
            // A heartbeat names what the leader knows this member to hold.
            lost_entries::found(&self.replica, Position::of(acknowledged)).await;
        }
        Ok(Response::new(piggyback::response(&self.replica, &result)))
    }

    async fn vote(
        &self,
        request: Request<pb::VoteRequest>,
    ) -> Result<Response<pb::VoteResponse>, Status> {
        let message = request.into_inner();
        self.check(message.header)?;
        let request = wire::decode_vote(&message.record).map_err(bad)?;
        let answer = voting::vote(&self.replica, self.raft()?, request).await?;
        Ok(Response::new(pb::VoteResponse { record: wire::encode_vote_reply(&answer) }))
    }

    async fn pre_vote(
        &self,
        request: Request<pb::VoteRequest>,
    ) -> Result<Response<pb::VoteResponse>, Status> {
        let message = request.into_inner();
        self.check(message.header)?;
        let request = wire::decode_vote(&message.record).map_err(bad)?;
        let answer = voting::pre_vote(&self.replica, self.raft()?, request).await?;
        Ok(Response::new(pb::VoteResponse { record: wire::encode_vote_reply(&answer) }))
    }

    async fn transfer_leader(
        &self,
        request: Request<pb::TransferLeaderRequest>,
    ) -> Result<Response<pb::TransferLeaderResponse>, Status> {
        let message = request.into_inner();
        let from = self.check(message.header)?;
        let request = wire::decode_transfer(&message.record).map_err(bad)?;
        let leader = request.from_leader().leader_id;
        if leader.voted_for != from {
            return Err(Status::aborted("only a leader hands over"));
        }
        self.replica.election.heard.resignation(leader.term);
        let answer = self.raft()?.handle_transfer_leader(request).await;
        answer
            .map_err(|error| stopped(&error))?
            .map_err(|error| Status::aborted(error.to_string()))?;
        Ok(Response::new(pb::TransferLeaderResponse {}))
    }

    async fn install_snapshot(
        &self,
        request: Request<Streaming<pb::InstallSnapshotRequest>>,
    ) -> Result<Response<pb::InstallSnapshotResponse>, Status> {
        let mut inbound = request.into_inner();
        let first = inbound.message().await?.ok_or_else(|| Status::invalid_argument("empty"))?;
        self.check(first.header.clone())?;
        let raft = self.raft()?;
        let answer = receive::receive(&self.replica, raft, first, inbound).await?;
        Ok(Response::new(pb::InstallSnapshotResponse { record: wire::encode_ballot(&answer) }))
    }

    async fn read_index(
        &self,
        request: Request<pb::ReadIndexRequest>,
    ) -> Result<Response<pb::ReadIndexResponse>, Status> {
        self.note_asker(self.check(request.into_inner().header)?);
        let index = crate::reads::leader_index(&self.replica)
            .await
            .map_err(|error| Status::unavailable(error.to_string()))?;
        let term = match &*self.replica.leadership.borrow() {
            Leadership::Leader { term } | Leadership::Unknown { term } => *term,
            Leadership::Follower { term, .. } => *term,
        };
        Ok(Response::new(pb::ReadIndexResponse { index, term }))
    }

    async fn ask(
        &self,
        request: Request<Streaming<pb::AskRequest>>,
    ) -> Result<Response<pb::AskResponse>, Status> {
        let message = request.into_inner().message().await?;
        let message = message.ok_or_else(|| Status::invalid_argument("empty"))?;
        let answered = match self.check(message.header) {
            Ok(_) if message.as_member => {
                crate::transport::ask::answer_as_member(&self.replica, message.request).await
            }
            Ok(from) => {
                self.note_asker(from);
                crate::transport::ask::answer(&self.replica, message.request).await
            }
            Err(status) => Err(AnswerError::NotReady(status.message().to_owned())),
        };
        crate::transport::ask::response(answered).map(Response::new)
    }

    async fn exchange(
        &self,
        request: Request<Streaming<pb::ExchangeRequest>>,
    ) -> Result<Response<Self::ExchangeStream>, Status> {
        let mut questions = request.into_inner();
        let header = questions.message().await?.and_then(|it| it.header).ok_or_else(no_header)?;
        self.check_header(&header)?;
        Ok(Response::new(exchange::server::serve(self.clone(), header, questions)))
    }

    async fn witness(
        &self,
        request: Request<pb::WitnessRequest>,
    ) -> Result<Response<pb::WitnessResponse>, Status> {
        let message = request.into_inner();
        self.check(message.header)?;
        let status = &self.replica.status;
        let applied_index = status.applied().map_or(0, |at| at.index);
        let seen = {
            let ring = status.ring();
            if message.index == 0 { ring.newest() } else { ring.at(message.index) }
        };
        let Some(seen) = seen else {
            return Ok(Response::new(pb::WitnessResponse {
                applied_index,
                ..pb::WitnessResponse::default()
            }));
        };
        self.compare(&message.witness, seen);
        Ok(Response::new(pb::WitnessResponse {
            known: true,
            index: seen.index,
            witness: seen.witness.to_vec().into(),
            digest: seen.digest.to_vec().into(),
            applied_index,
        }))
    }

    async fn probe(
        &self,
        request: Request<pb::ProbeRequest>,
    ) -> Result<Response<pb::ProbeResponse>, Status> {
        let from = request.extensions().get::<net::Remote>().map(|remote| remote.address);
        let message = request.into_inner();
        let header = message.header.unwrap_or_default();
        if self.replica.peers.faults.is_cut(header.from_member, self.replica.me.member) {
            return Err(Status::unavailable("the link is cut"));
        }
        if message.found {
            self.found(&header, message.joins_at).await?;
        } else if self.replica.dir.cluster().is_none() {
            self.replica.note_wanted(&header);
        }
        if let Some(prober) = &message.prober {
            self.replica.note_visitor(&prober.cluster_id, header.from_member, Some(prober));
            from.inspect(|from| self.note_caller(header.from_member, prober, *from));
        }
        if message.supersedes
            && self.replica.has_data().await
            && self.check_header(&header).is_err_and(|refusal| refusal.message() == OLD_VOLUME)
        {
            self.replica.note_superseded().await;
        }
        if message.removed && self.replica.has_data().await {
            self.check(Some(header.clone()))?;
            self.replica.note_trouble(Some(Trouble::Removed { member: header.to_member }));
        }
        if message.after_sync {
            self.check(Some(header.clone()))?;
            self.replica.log.sync().await.map_err(|error| stopped(&error))?;
        }
        let mut quorum_sync_ms = None;
        if message.test_quorum {
            self.check(Some(header.clone()))?;
            self.raft()?;
            let took = quorum_test::own(&self.replica).await;
            quorum_sync_ms = took.and_then(|took| took.as_millis().try_into().ok());
        }
        let sighting = match message.doubt {
            Some(doubt) => Some(voting::sighting(&self.replica, doubt).await),
            None => None,
        };
        let told = self.report(header.from_member).await;
        Ok(Response::new(pb::ProbeResponse { sighting, quorum_sync_ms, ..told }))
    }
}

impl Service {
    /// What this member says of itself in the answer to every probe.
    async fn report(&self, caller: u64) -> pb::ProbeResponse {
        let caller_incarnation = self.replica.status.applied_incarnation(caller);
        let caller = self.replica.status.member(caller);
        let seats = self.replica.status.seats().into_iter();
        let mut told = pb::ProbeResponse {
            member_addresses: seats.map(|seat| seat.member.peer_address).collect(),
            committed: Some(self.replica.log.committed()),
            has_room: !self.replica.disk.is_full(),
            disk_stall: probing::disk_stall(&self.replica),
            wall_ms: (self.replica.options.wall_ms)(),
            links: probing::links(&self.replica),
            memory_bytes: self.replica.options.budget.limit().unwrap_or_default(),
            caller_incarnation,
            cluster_id: self.replica.dir.cluster().map(|id| id.to_string()).unwrap_or_default(),
            member: self.replica.me.member,
            has_data: self.replica.has_data().await,
            client_address: self.replica.me.client_address.clone(),
            log_end: Some(self.replica.log.end()),
            services: self.services(),
            known_level: self.replica.options.known_level,
            disk_low: self.replica.disk.is_low(),
            tls: crate::transport::tls_report::own(&self.replica),
            wanted_by: self.replica.wanted_by().map(|id| id.to_string()).unwrap_or_default(),
            leader: self.replica.place().leader.unwrap_or_default(),
            caller_address: caller.map(|caller| caller.peer_address).unwrap_or_default(),
            lineage: self.replica.lineage_record(),
            claimed_by: self.replica.claimed_by(),
            fenced: self.replica.peers.is_fenced(),
            old_members: self.replica.old_members(),
            incarnation: self.replica.dir.incarnation(),
            ..pb::ProbeResponse::default()
        };
        let options = &self.replica.options;
        if options.level.load(std::sync::atomic::Ordering::Relaxed) >= options.dropped_lines_level {
            told.dropped_lines = (options.dropped_lines)();
        }
        if self.replica.options.auto_rejoin && !told.has_data {
            told.rejoins_for_ms = self.replica.started.elapsed().as_millis().try_into().ok();
        }
        told
    }

    fn note_caller(&self, member: u64, prober: &pb::Prober, from: IpAddr) {
        let is_ours = self.replica.dir.cluster().is_some_and(|it| it.as_str() == prober.cluster_id);
        let known = self.replica.status.member(member).filter(|_| is_ours);
        if let Some(known) = known.filter(|it| it.peer_address == prober.peer_address) {
            self.replica.peers.names.note_caller(&known.peer_address, from);
        }
    }

    fn services(&self) -> Vec<pb::ServiceAddress> {
        let told = self.replica.options.service_addresses.iter();
        told.map(|(name, address)| pb::ServiceAddress {
            name: name.clone(),
            address: address.clone(),
        })
        .collect()
    }

    /// An empty member becomes one of a group. One that holds data, or belongs elsewhere, refuses.
    async fn found(
        &self,
        header: &pb::PeerHeader,
        joins_at: Option<pb::LogEnd>,
    ) -> Result<(), Status> {
        if header.to_member != self.replica.me.member {
            let me = self.replica.me.member;
            return Err(Status::failed_precondition(format!("this is member {me}")));
        }
        let cluster = ClusterId::parse(&header.cluster_id)
            .ok_or_else(|| Status::invalid_argument("not the id of a group"))?;
        if self.replica.has_data().await {
            return Err(Status::failed_precondition("this member holds data"));
        }
        let dir = Arc::clone(&self.replica.dir);
        let joins_at = joins_at.map(|end| Position { index: end.index, term: end.term });
        let joins = joins_at.map(|at| Admission { at, incarnation: header.to_incarnation });
        host::spawn_blocking(move || dir.found(&cluster, joins))
            .await
            .map_err(|error| Status::internal(error.to_string()))?
            .map_err(|error| Status::failed_precondition(error.to_string()))?;
        if let Some(required) = joins_at {
            self.replica.election.lost_entries.expect_up_to(required);
        }
        Ok(())
    }

    /// Another member had something else at an entry: checks whether the fault is here.
    fn compare(&self, told: &[u8], seen: crate::divergence::witness::Seen) {
        let Some((witness, digest)) = told.split_at_checked(16) else { return };
        let Ok(witness) = <[u8; 16]>::try_from(witness) else { return };
        let digest = <[u8; 16]>::try_from(digest).ok();
        let differs = if witness != seen.witness {
            Some((witness, false))
        } else {
            digest.filter(|digest| seen.digest != *digest).map(|digest| (digest, true))
        };
        if let Some((theirs, by_digest)) = differs {
            let divergence = Arc::clone(&self.replica.divergence);
            host::spawn(async move { divergence.examine(seen.index, theirs, by_digest).await });
        }
    }
}

fn read_append(message: Result<pb::AppendRequest, Status>) -> Result<AppendRequest, Status> {
    wire::decode_append(&message?.record).map_err(bad)
}
