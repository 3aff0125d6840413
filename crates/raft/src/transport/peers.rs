//! Connections to the other members: one for each member and purpose, made when first used.
//! Knows addresses and headers, not what is said; `network.rs` and others speak.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use parking_lot::Mutex;
use proto::raft::v1::exchange_request::Question;
use proto::raft::v1::exchange_response::Reply;
use proto::raft::v1::raft_service_client::RaftServiceClient;
use proto::raft::v1::{
    LeaderDoubt, LogEnd, PeerHeader, ProbeRequest, ProbeResponse, Prober, WitnessRequest,
    WitnessResponse,
};
use tokio::runtime::Handle;
use tokio::sync::watch;
use tonic::transport::{Channel, Endpoint};
use tonic::{Code, Status};

use crate::election::rules::stay::Audience;
use crate::log::data_dir::DataDir;
use crate::member::{ClusterId, Member};
use crate::member_status::MemberStatus;
use crate::membership::relocation::Relocations;
use crate::simulation::{self, Defect};
use crate::space::followers::Followers;
use crate::succession::fence::Successor;
use crate::transport::exchange::client::{Exchange, Pending};
use crate::transport::faults::Faults;
use crate::transport::piggyback::Askers;
use crate::transport::wire::MESSAGE_MAX;
use net::Names;

/// TCP and TLS take a round trip each. Below the deadline of a probe: if its caller has given up,
/// a failure to connect is reported to the next call, which then does not try at all.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(700);
const KEEP_ALIVE: Duration = Duration::from_secs(2);
/// On a thin link a ping waits behind all that the socket has yet to send.
const BULK_PING_TIMEOUT: Duration = Duration::from_secs(8);
/// Several packets, and few enough for TCP to send them at once.
static PADDING: [u8; 8 << 10] = [0; 8 << 10];
const STREAM_WINDOW: u32 = 4 << 20;
const CONNECTION_WINDOW: u32 = 8 << 20;

/// What a connection is for: a full window of one must not hold up another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Purpose {
    Append,
    Control,
    Snapshot,
    /// Calls of the server to the leader, with values of any size.
    Ask,
    /// The stream that small calls share.
    Exchange,
    /// Padded probes, which would hold up heartbeats on a link that drops large packets.
    Test,
}

/// A client of one member.
pub(crate) type Client = RaftServiceClient<Channel>;

/// Makes a channel that connects when it is used.
type Dial = Box<dyn Fn(&Endpoint, &Names) -> Channel + Send + Sync>;

/// All connections of this member.
pub(crate) struct Peers {
    me: u64,
    dir: Arc<DataDir>,
    /// Says which directory is expected at each address.
    status: Arc<MemberStatus>,
    dial: Dial,
    pub(crate) names: Names,
    pub(crate) relocations: Relocations,
    /// Raft's own. A connection stays on the runtime that made it, and callers have another.
    runtime: Option<Handle>,
    /// Of this member as the leader of a term.
    audience: Mutex<(u64, Audience)>,
    pub(crate) faults: Faults,
    pub(crate) askers: Arc<Askers>,
    pub(crate) followers: Followers,
    /// While there is a successor, only probes pass, in either direction.
    pub(crate) fence: watch::Sender<Option<Successor>>,
    channels: Mutex<BTreeMap<(String, Purpose), Channel>>,
    /// By member, with the address that each was opened to.
    exchanges: Mutex<BTreeMap<u64, (String, Exchange)>>,
    /// Members at whose address another one answers, and what that one says.
    strangers: Mutex<BTreeMap<u64, String>>,
    pub(crate) links: Mutex<BTreeMap<u64, crate::Link>>,
}

impl Peers {
    pub(crate) fn new(dir: Arc<DataDir>, faults: Faults) -> Self {
        Self {
            me: dir.member(),
            dir,
            status: Arc::default(),
            dial: Box::new(|endpoint, names| names.channel(endpoint)),
            names: Names::default(),
            relocations: Relocations::default(),
            runtime: Handle::try_current().ok(),
            audience: Mutex::default(),
            faults,
            askers: Arc::default(),
            followers: Followers::default(),
            fence: watch::Sender::new(None),
            channels: Mutex::default(),
            exchanges: Mutex::default(),
            strangers: Mutex::default(),
            links: Mutex::default(),
        }
    }

    /// The same for a running member.
    pub(crate) fn of_member(self, status: Arc<MemberStatus>) -> Self {
        Self { status, ..self }
    }

    /// The same with channels that `tls` makes, if there is any.
    pub(crate) fn secured<T: Send + Sync + 'static>(
        self,
        tls: Option<T>,
        channel: fn(&T, &Endpoint, &Names) -> Channel,
    ) -> Self {
        let Some(tls) = tls else { return self };
        Self { dial: Box::new(move |endpoint, names| channel(&tls, endpoint, names)), ..self }
    }

    pub(crate) fn me(&self) -> u64 {
        self.me
    }

    /// The identity of a call to a member.
    pub(crate) fn header(&self, to: u64) -> PeerHeader {
        let cluster = self.dir.cluster();
        PeerHeader {
            cluster_id: cluster.map(|cluster| cluster.to_string()).unwrap_or_default(),
            from_member: self.me,
            to_member: to,
            to_incarnation: self.incarnation_of(to),
        }
    }

    fn incarnation_of(&self, member: u64) -> u64 {
        let is_known = !simulation::has(Defect::TakesOldVolumes);
        if is_known { self.status.incarnation(member) } else { 0 }
    }

    pub(crate) fn is_fenced(&self) -> bool {
        self.fence.borrow().is_some()
    }

    pub(crate) fn refuse_if_fenced(&self) -> Result<(), Status> {
        if self.is_fenced() {
            return Err(Status::unavailable(format!("member {} is fenced", self.me)));
        }
        Ok(())
    }

    /// Returns the one before.
    pub(crate) fn set_audience(&self, term: u64, audience: Audience) -> Audience {
        let (of, before) = std::mem::replace(&mut *self.audience.lock(), (term, audience));
        if of == term { before } else { Audience::All }
    }

    /// Whether this member, as the leader of that term, does not speak to all.
    pub(crate) fn is_silent(&self, term: u64) -> bool {
        matches!(*self.audience.lock(), (of, Audience::Only(_)) if of == term)
    }

    pub(crate) fn speaks_to(&self, member: u64, term: u64) -> bool {
        match &*self.audience.lock() {
            (of, Audience::Only(members)) => *of != term || members.contains(&member),
            (_, Audience::All) => true,
        }
    }

    /// A client of a member; connects when it is used.
    pub(crate) fn client(&self, to: &Member, purpose: Purpose) -> Result<Client, Status> {
        self.refuse_if_fenced()?;
        self.connect(to, purpose)
    }

    fn connect(&self, to: &Member, purpose: Purpose) -> Result<Client, Status> {
        if self.faults.is_cut(self.me, to.member) {
            return Err(Status::unavailable("the link is cut"));
        }
        let key = (self.relocations.address_of(to), purpose);
        let mut channels = self.channels.lock();
        let channel = match channels.get(&key) {
            Some(channel) => channel.clone(),
            None => {
                let _entered = self.runtime.as_ref().map(Handle::enter);
                if simulation::has(Defect::ForgetsAddresses) {
                    self.names.forget(&to.peer_address);
                }
                let channel = (self.dial)(&endpoint(&key.0, purpose)?, &self.names);
                channels.insert(key, channel.clone());
                channel
            }
        };
        Ok(RaftServiceClient::new(channel)
            .max_decoding_message_size(MESSAGE_MAX)
            .max_encoding_message_size(MESSAGE_MAX))
    }

    /// From now on calls of this purpose fail, while the others arrive.
    #[cfg(test)]
    pub(crate) fn break_connection(&self, to: &Member, purpose: Purpose) {
        let nowhere = (self.dial)(&endpoint("127.0.0.1:0", purpose).unwrap(), &self.names);
        self.channels.lock().insert((to.peer_address.clone(), purpose), nowhere);
    }

    /// Puts a question on the stream to a member. None: it is not open, and is being opened.
    pub(crate) fn exchange(&self, to: &Member, question: Question) -> Option<Pending> {
        if self.is_fenced() || self.faults.is_cut(self.me, to.member) {
            return None;
        }
        let mut exchanges = self.exchanges.lock();
        match exchanges.get(&to.member) {
            Some((address, it)) if *address == to.peer_address && !it.is_spent() => {
                it.send(question)
            }
            Some(_) | None => {
                let client = self.connect(to, Purpose::Exchange).ok()?;
                let _entered = self.runtime.as_ref().map(Handle::enter);
                let opened = Exchange::open(client, self.header(to.member));
                exchanges.insert(to.member, (to.peer_address.clone(), opened));
                None
            }
        }
    }

    /// None: the stream broke, or the link is cut.
    pub(crate) async fn reply(&self, from: u64, pending: &mut Pending) -> Option<Reply> {
        pending.reply().await.filter(|_| !self.faults.is_cut(from, self.me))
    }

    /// Makes a call with a deadline; a cut link answers nothing.
    pub(crate) async fn call<T>(
        &self,
        to: u64,
        deadline: Duration,
        call: impl Future<Output = Result<tonic::Response<T>, Status>>,
    ) -> Result<T, Status> {
        let answer = tokio::time::timeout(deadline, call)
            .await
            .map_err(|_| Status::deadline_exceeded("no answer in time"))??;
        if self.faults.is_cut(to, self.me) {
            return Err(Status::unavailable("the link is cut"));
        }
        Ok(answer.into_inner())
    }

    /// Notes who answered a call that says whom it is for. Anybody else refuses it: names or
    /// addresses are mixed up then, which would look like a member that is down.
    pub(crate) fn answered<T>(&self, by: &Member, answer: Result<T, Status>) -> Result<T, Status> {
        let mut strangers = self.strangers.lock();
        match &answer {
            Err(status) if status.code() == Code::FailedPrecondition => {
                // The name may resolve to another address by now; only a new connection asks.
                self.names.forget(&by.peer_address);
                self.disconnect(|address| address == by.peer_address);
                let says = status.message();
                if strangers.insert(by.member, says.to_owned()).is_none_or(|before| before != says)
                {
                    tracing::error!(member = %by, says, "another member answers at this address");
                }
            }
            // A call that only takes long says nothing of who is there.
            Err(status) if status.code() == Code::DeadlineExceeded => {}
            Ok(_) | Err(_) => {
                if strangers.remove(&by.member).is_some() {
                    // Connections for other purposes may still lead to the stranger.
                    self.disconnect(|address| address == by.peer_address);
                }
            }
        }
        answer
    }

    pub(crate) fn link(&self, member: u64) -> parking_lot::MappedMutexGuard<'_, crate::Link> {
        parking_lot::MutexGuard::map(self.links.lock(), |links| links.entry(member).or_default())
    }

    /// Of the last probe, if it was answered.
    pub(crate) fn round_trip(&self, member: u64) -> Option<Duration> {
        self.links.lock().get(&member)?.recent[0]
    }

    /// The next call of this purpose makes a new connection.
    pub(crate) fn reconnect(&self, to: &Member, purpose: Purpose) {
        self.channels.lock().remove(&(self.relocations.address_of(to), purpose));
    }

    /// Forgets all but these members.
    pub(crate) fn retain(&self, members: &[Member]) {
        self.relocations.retain(members);
        self.disconnect(|address| members.iter().all(|member| member.peer_address != address));
        self.names.retain(|address| members.iter().any(|member| member.peer_address == address));
        let is_member = |number| members.iter().any(|member| member.member == number);
        self.strangers.lock().retain(|number, _| is_member(*number));
        self.links.lock().retain(|number, _| is_member(*number));
        self.followers.retain(is_member);
    }

    fn disconnect(&self, from: impl Fn(&str) -> bool) {
        self.exchanges.lock().retain(|_, (address, _)| !from(address));
        self.channels.lock().retain(|(address, _), _| !from(address));
    }

    /// Members at whose address another one answers, and what that one says.
    pub(crate) fn strangers(&self) -> BTreeMap<u64, String> {
        self.strangers.lock().clone()
    }

    /// Asks who is there. With a group, asks it to belong to that group from now on.
    pub(crate) async fn probe(
        &self,
        to: &Member,
        found: Option<&ClusterId>,
        deadline: Duration,
    ) -> Result<ProbeResponse, Status> {
        let header = PeerHeader {
            cluster_id: found.map(ToString::to_string).unwrap_or_default(),
            from_member: self.me,
            to_member: to.member,
            to_incarnation: 0,
        };
        let found = found.is_some();
        let request = ProbeRequest { header: Some(header), found, ..ProbeRequest::default() };
        self.ask(to, request, deadline).await
    }

    /// Asks who is there, and says who asks.
    pub(crate) async fn introduce(
        &self,
        to: &Member,
        prober: Prober,
        deadline: Duration,
    ) -> Result<ProbeResponse, Status> {
        let mut header = self.header(to.member);
        if !prober.has_leader {
            // With its id, a member without data would wait to be replaced in this group.
            header.cluster_id.clear();
        }
        let (header, prober) = (Some(header), Some(prober));
        self.ask(to, ProbeRequest { header, prober, ..ProbeRequest::default() }, deadline).await
    }

    /// Asks an empty member to belong to this group, which has committed up to `joins_at`.
    pub(crate) async fn admit(
        &self,
        to: &Member,
        joins_at: LogEnd,
        to_incarnation: u64,
        deadline: Duration,
    ) -> Result<(), Status> {
        let header = Some(PeerHeader { to_incarnation, ..self.header(to.member) });
        let joins_at = Some(joins_at);
        let request = ProbeRequest { header, found: true, joins_at, ..ProbeRequest::default() };
        self.ask(to, request, deadline).await.map(drop)
    }

    /// Whether the disk of a member completes a sync that begins now.
    pub(crate) async fn syncs(&self, to: &Member, deadline: Duration) -> bool {
        let header = Some(self.header(to.member));
        let padding = PADDING[..].into();
        let request = ProbeRequest { header, after_sync: true, padding, ..ProbeRequest::default() };
        self.ask(to, request, deadline).await.is_ok()
    }

    /// How long a member takes to have a quorum sync. None: it fails, or does not answer.
    pub(crate) async fn test_quorum(&self, to: &Member, deadline: Duration) -> Option<Duration> {
        let header = Some(self.header(to.member));
        let request = ProbeRequest { header, test_quorum: true, ..ProbeRequest::default() };
        self.ask(to, request, deadline).await.ok()?.quorum_sync_ms.map(Duration::from_millis)
    }

    /// Tells a member that it was removed. One that does not hear it finds out by asking.
    pub(crate) async fn dismiss(&self, to: &Member) {
        let header = Some(self.header(to.member));
        let request = ProbeRequest { header, removed: true, ..ProbeRequest::default() };
        let _unheard = self.ask(to, request, CONNECT_TIMEOUT).await;
    }

    /// Tells a member on an old volume that the group has committed its replacement.
    pub(crate) async fn supersede(&self, to: &Member) {
        let to_incarnation = self.status.applied_incarnation(to.member);
        let header = Some(PeerHeader { to_incarnation, ..self.header(to.member) });
        let request = ProbeRequest { header, supersedes: true, ..ProbeRequest::default() };
        let _unheard = self.ask(to, request, CONNECT_TIMEOUT).await;
    }

    /// Whether an answer is of that very member of this group, and not from an old volume.
    pub(crate) fn is_ours(&self, member: &Member, told: &ProbeResponse) -> bool {
        self.is_of_group(member, told) && told.incarnation >= self.incarnation_of(member.member)
    }

    pub(crate) fn is_of_group(&self, member: &Member, told: &ProbeResponse) -> bool {
        told.member == member.member
            && self.dir.cluster().is_some_and(|ours| ours.as_str() == told.cluster_id)
    }

    /// Those of these members that answer and hold data of this group, with what they say.
    pub(crate) async fn survey(
        &self,
        members: &[Member],
        deadline: Duration,
    ) -> Vec<ProbeResponse> {
        let asked = members.iter().map(|member| async move {
            let told = self.probe(member, None, deadline).await.ok()?;
            (self.is_ours(member, &told) && told.has_data).then_some(told)
        });
        join_all(asked).await.into_iter().flatten().collect()
    }

    /// Asks what a member knows of a leader that seems to be gone; that leader itself may be asked.
    pub(crate) async fn doubt(
        &self,
        to: &Member,
        doubt: LeaderDoubt,
        deadline: Duration,
    ) -> Result<ProbeResponse, Status> {
        let header = Some(self.header(to.member));
        let told = self.ask(
            to,
            ProbeRequest { header, doubt: Some(doubt), ..ProbeRequest::default() },
            deadline,
        );
        told.await.and_then(|told| {
            if self.is_ours(to, &told) {
                Ok(told)
            } else {
                Err(Status::failed_precondition("another member answers there"))
            }
        })
    }

    async fn ask(
        &self,
        to: &Member,
        request: ProbeRequest,
        deadline: Duration,
    ) -> Result<ProbeResponse, Status> {
        let purpose = if request.padding.is_empty() { Purpose::Control } else { Purpose::Test };
        let mut client = self.connect(to, purpose)?;
        let told = self.call(to.member, deadline, client.probe(request)).await?;
        if told.member != to.member {
            self.names.forget(&to.peer_address);
            self.disconnect(|address| address == to.peer_address);
        }
        Ok(told)
    }

    /// Asks what a member had at an index; tells what this member had, when `mine` is not empty.
    pub(crate) async fn witness(
        &self,
        to: &Member,
        index: u64,
        mine: Vec<u8>,
        deadline: Duration,
    ) -> Result<WitnessResponse, Status> {
        let header = Some(self.header(to.member));
        let mut client = self.client(to, Purpose::Control)?;
        let request = WitnessRequest { header, index, witness: mine.into() };
        self.answered(to, self.call(to.member, deadline, client.witness(request)).await)
    }
}

fn endpoint(address: &str, purpose: Purpose) -> Result<Endpoint, Status> {
    let ping_timeout = match purpose {
        Purpose::Append | Purpose::Snapshot => BULK_PING_TIMEOUT,
        Purpose::Control | Purpose::Ask | Purpose::Exchange | Purpose::Test => KEEP_ALIVE,
    };
    let endpoint = Endpoint::from_shared(format!("http://{address}"))
        .map_err(|error| Status::invalid_argument(format!("bad address {address}: {error}")))?;
    Ok(endpoint
        .tcp_nodelay(true)
        .connect_timeout(CONNECT_TIMEOUT)
        .http2_keep_alive_interval(KEEP_ALIVE)
        .keep_alive_timeout(ping_timeout)
        .keep_alive_while_idle(true)
        .initial_stream_window_size(STREAM_WINDOW)
        .initial_connection_window_size(CONNECTION_WINDOW))
}
