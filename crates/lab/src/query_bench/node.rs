//! Query nodes of the benchmark, a thousand in one process: each a bare session that has loaded
//! whatever it is told the moment it is told, and comes back to the next leader with what it has.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use client::AuthorizedChannel as Channel;
use client::CancellationToken;
use client::proto::item_key::Item;
use client::proto::node_service_client::NodeServiceClient;
use client::proto::session_request::Body as Ask;
use client::proto::session_response::Body as Answer;
use client::proto::{
    Directives, ItemAck, ItemKey, ItemResult, Register, Registered, Report, Role, SessionRequest,
    ViewAck,
};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::Endpoint;

/// Acknowledgements in one report.
const ACKS_MAX: usize = 2_000;
const MESSAGE_BYTES_MAX: usize = 16 << 20;
const PATIENCE: Duration = Duration::from_secs(10);
const RETRY: Duration = Duration::from_millis(20);
/// Longest pause between two attempts: a round over three coordinators takes as long as with the
/// client library. A thousand nodes that never rest would be measured instead of the group.
const RETRY_MAX: Duration = Duration::from_millis(160);
const MEMORY_BYTES: u64 = 1 << 40;
/// A node that was told nothing for so long makes its digest. A real one has a machine for that
/// when the leader dies; a thousand at once would take the processors from the new leader.
const REST: Duration = Duration::from_secs(1);

/// What all nodes did, counted together.
#[derive(Debug, Default)]
pub(super) struct Counters {
    /// Sessions that are registered now.
    pub(super) registered: AtomicU64,
    /// Items told to be loaded.
    pub(super) loads: AtomicU64,
    /// Items told to be released.
    pub(super) releases: AtomicU64,
}

/// The order of the digest: replica, channels before segments, names and ids ascending.
type Key = (u64, bool, String, u64);

fn key_of(key: &ItemKey) -> Key {
    match &key.item {
        Some(Item::Channel(name)) => (key.replica_id, false, name.clone(), 0),
        Some(Item::SegmentId(id)) => (key.replica_id, true, String::new(), *id),
        None => (key.replica_id, true, String::new(), 0),
    }
}

/// One node.
pub(super) struct Node {
    name: String,
    channels: Arc<Vec<Channel>>,
    counters: Arc<Counters>,
    stop: CancellationToken,
    held: BTreeMap<Key, (u64, bool)>,
    /// Of what is held; none: it changed since.
    digest: Option<Vec<u8>>,
    /// A session began since the last pause.
    served: bool,
    waiting: Vec<ItemAck>,
    views: BTreeMap<(u64, String), u64>,
}

/// One connection to each coordinator that many nodes share.
pub(super) fn channels(
    endpoints: &client::Endpoints,
) -> Result<Vec<Channel>, Box<dyn std::error::Error>> {
    let connect = |address: &String| {
        let endpoint = Endpoint::from_shared(format!("http://{address}"))?;
        let endpoint = endpoint.connect_timeout(Duration::from_secs(1)).tcp_nodelay(true);
        let endpoint = endpoint.initial_stream_window_size(1 << 20);
        Ok(endpoints.credentials().channel(&endpoint.initial_connection_window_size(64 << 20))?)
    };
    endpoints.addresses().iter().map(connect).collect()
}

impl Node {
    pub(super) fn new(
        name: String,
        channels: Arc<Vec<Channel>>,
        counters: Arc<Counters>,
        stop: CancellationToken,
    ) -> Self {
        let (held, waiting, views) = (BTreeMap::new(), Vec::new(), BTreeMap::new());
        let (digest, served) = (None, false);
        Self { name, channels, counters, stop, held, digest, served, waiting, views }
    }

    /// Keeps a session to whoever leads until it is stopped.
    pub(super) async fn run(mut self, first: usize) {
        let (mut at, mut pause) = (first, RETRY);
        while !self.stop.is_cancelled() {
            let Some(channel) = self.channels.get(at % self.channels.len().max(1)).cloned() else {
                return;
            };
            let stop = self.stop.clone();
            tokio::select! {
                () = stop.cancelled() => return,
                // Whoever does not lead ends the stream at once; the next one is asked.
                _ended = self.session(channel) => {}
            }
            at += 1;
            let served = std::mem::take(&mut self.served);
            pause = if served { RETRY } else { (pause * 2).min(RETRY_MAX) };
            sleep(pause).await;
        }
    }

    async fn session(&mut self, channel: Channel) -> Result<(), tonic::Status> {
        let (sender, receiver) = mpsc::channel(64);
        let register = Register {
            name: self.name.clone(),
            address: self.name.clone(),
            role: Role::Query.into(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            incarnation: self.name.clone(),
            items_digest: self.digest().into(),
            ..Register::default()
        };
        send(&sender, 1, Ask::Register(register)).await?;
        let mut client =
            NodeServiceClient::new(channel).max_decoding_message_size(MESSAGE_BYTES_MAX);
        let opened = timeout(PATIENCE, client.session(ReceiverStream::new(receiver))).await;
        let mut answers = opened.map_err(|_| lost())??.into_inner();
        let first = timeout(PATIENCE, answers.message()).await.map_err(|_| lost())??;
        let Some(Answer::Registered(registered)) = first.and_then(|message| message.body) else {
            return Err(lost());
        };
        self.served = true;
        self.counters.registered.fetch_add(1, Ordering::Relaxed);
        let ended = self.serve(&sender, &mut answers, registered).await;
        self.counters.registered.fetch_sub(1, Ordering::Relaxed);
        ended
    }

    async fn serve(
        &mut self,
        sender: &mpsc::Sender<SessionRequest>,
        answers: &mut tonic::Streaming<client::proto::SessionResponse>,
        registered: Registered,
    ) -> Result<(), tonic::Status> {
        let every = Duration::from_millis(registered.renew_every_ms.max(100));
        let (mut seq, mut renew_at) = (1, Instant::now());
        loop {
            if !self.waiting.is_empty() || Instant::now() >= renew_at {
                seq += 1;
                let count = self.waiting.len().min(ACKS_MAX);
                let views = std::mem::take(&mut self.views).into_iter();
                let report = Report {
                    node_id: registered.node_id,
                    node_epoch: registered.node_epoch,
                    item_acks: self.waiting.drain(..count).collect(),
                    view_acks: views
                        .map(|((replica_id, channel), revision)| ViewAck {
                            replica_id,
                            channel,
                            revision,
                        })
                        .collect(),
                    memory_bytes: MEMORY_BYTES,
                    cpus: 64,
                    ..Report::default()
                };
                send(sender, seq, Ask::Report(report)).await?;
                renew_at = Instant::now() + every;
            }
            let message = tokio::select! {
                message = answers.message() => message?.ok_or_else(lost)?,
                () = sleep_until(renew_at) => continue,
                () = sleep(REST), if self.digest.is_none() => {
                    self.digest();
                    continue;
                }
            };
            match message.body {
                Some(Answer::Directives(directives)) => self.told(directives, message.revision),
                Some(Answer::Fence(_)) => {
                    self.held.clear();
                    self.digest = None;
                    return Err(lost());
                }
                _ => {}
            }
            if !self.views.is_empty() && self.waiting.is_empty() {
                renew_at = Instant::now();
            }
        }
    }

    fn told(&mut self, directives: Directives, revision: u64) {
        self.digest = None;
        for key in &directives.items_gone {
            self.held.remove(&key_of(key));
        }
        for directive in directives.items {
            let Some(key) = directive.key else { continue };
            let held = self.held.insert(key_of(&key), (directive.epoch, directive.release));
            if held == Some((directive.epoch, directive.release)) {
                continue;
            }
            let (counter, result) = if directive.release {
                (&self.counters.releases, ItemResult::Released)
            } else {
                (&self.counters.loads, ItemResult::Loaded)
            };
            counter.fetch_add(1, Ordering::Relaxed);
            self.waiting.push(ItemAck {
                key: Some(key),
                epoch: directive.epoch,
                result: result.into(),
                reason: String::new(),
                view_revision: revision,
            });
        }
        for view in directives.views {
            self.views.insert((view.replica_id, view.channel), view.revision);
        }
    }

    fn digest(&mut self) -> Vec<u8> {
        self.digest.get_or_insert_with(|| digest(&self.held)).clone()
    }
}

fn digest(held: &BTreeMap<Key, (u64, bool)>) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(held.len() * 32);
    for ((replica, segment, channel, id), (epoch, release)) in held {
        bytes.extend_from_slice(&replica.to_le_bytes());
        if *segment {
            bytes.push(2);
            bytes.extend_from_slice(&id.to_le_bytes());
        } else {
            bytes.push(1);
            let length = u32::try_from(channel.len()).unwrap_or(u32::MAX);
            bytes.extend_from_slice(&length.to_le_bytes());
            bytes.extend_from_slice(channel.as_bytes());
        }
        bytes.extend_from_slice(&epoch.to_le_bytes());
        bytes.push(u8::from(*release));
    }
    let mut digest = [0; 16];
    blake3::Hasher::new().update(&bytes).finalize_xof().fill(&mut digest);
    digest.to_vec()
}

fn lost() -> tonic::Status {
    tonic::Status::unavailable("the session ended")
}

async fn send(
    sender: &mpsc::Sender<SessionRequest>,
    seq: u64,
    body: Ask,
) -> Result<(), tonic::Status> {
    sender.send(SessionRequest { seq, body: Some(body) }).await.map_err(|_| lost())
}
