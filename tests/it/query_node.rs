//! A query node that is driven by hand over the raw stream: it does what it is told at once, or
//! fails, or says nothing, as a test wants. And calls of the query side that every test needs.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use client::proto as v1;
use client::proto::collection_service_client::CollectionServiceClient;
use client::proto::item_key::Item;
use client::proto::node_service_client::NodeServiceClient;
use client::proto::placement_service_client::PlacementServiceClient;
use client::proto::resource_group_service_client::ResourceGroupServiceClient;
use client::proto::session_request::Body as Up;
use client::proto::session_response::Body as Down;
use tests::harness::{Group, wait_for};
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tokio::time::interval;
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::Channel;
use tonic::{Code, Status};
use tonic_types::StatusExt;

use crate::api::reason;

/// What a node does with what it is told.
#[derive(Debug, Clone, Default)]
pub(crate) struct Behaviour {
    /// Segments and channels are not acknowledged.
    pub(crate) idle: bool,
    /// Does its work, and reports it only once this is off again.
    pub(crate) slow: bool,
    /// Loads fail like this.
    pub(crate) fails: Option<(v1::ItemResult, String)>,
    /// Views are not acknowledged; they are once it sees again.
    pub(crate) blind: bool,
    /// What it says it has.
    pub(crate) memory_bytes: u64,
    pub(crate) cpus: u32,
    /// What it says it uses of that.
    pub(crate) used_bytes: u64,
    pub(crate) stopping: bool,
    /// Acknowledged with the next report although nobody asked for it.
    pub(crate) stray: Vec<v1::ItemAck>,
}

/// What a node saw.
#[derive(Debug, Default)]
pub(crate) struct Seen {
    pub(crate) items: BTreeMap<(u64, String), v1::ItemDirective>,
    pub(crate) loads: u64,
    pub(crate) full_sets: u64,
    pub(crate) stale: u64,
    pub(crate) renewals: u64,
    pub(crate) views: u64,
    pub(crate) ended: Option<Status>,
}

/// A running node.
pub(crate) struct QueryNode {
    pub(crate) id: u64,
    pub(crate) behaviour: Arc<Mutex<Behaviour>>,
    pub(crate) seen: Arc<Mutex<Seen>>,
    task: JoinHandle<()>,
}

impl Drop for QueryNode {
    fn drop(&mut self) {
        self.task.abort();
    }
}

fn name_of(key: &v1::ItemKey) -> (u64, String) {
    let item = match key.item.as_ref().unwrap() {
        Item::Channel(name) => name.clone(),
        Item::SegmentId(id) => id.to_string(),
    };
    (key.replica_id, item)
}

struct Run {
    behaviour: Arc<Mutex<Behaviour>>,
    seen: Arc<Mutex<Seen>>,
    up: mpsc::Sender<v1::SessionRequest>,
    collections: CollectionServiceClient<Channel>,
    me: v1::Registered,
    seq: u64,
    /// Not yet recorded.
    acks: Vec<v1::ItemAck>,
    views: Vec<v1::ViewAck>,
}

impl QueryNode {
    /// Registers a node of the default memory and waits until it is in a group.
    pub(crate) async fn start(group: &Group, name: &str) -> Self {
        let memory_bytes = 1 << 30;
        Self::start_as(group, name, Behaviour { memory_bytes, cpus: 4, ..Behaviour::default() })
            .await
    }

    pub(crate) async fn start_as(group: &Group, name: &str, behaviour: Behaviour) -> Self {
        let register = v1::Register {
            name: name.to_owned(),
            address: format!("{name}:1"),
            role: v1::Role::Query.into(),
            incarnation: String::from("i1"),
            version: String::from("2.6.0"),
            ..Default::default()
        };
        let node = Self::register(group, register, behaviour).await;
        wait_for("the node is in a resource group", || async {
            let nodes = group.operator().all_nodes(None).await.ok()?;
            let me = nodes.into_iter().find(|found| found.node_id == node.id)?;
            (!me.resource_group.is_empty() && me.memory_bytes > 0).then_some(())
        })
        .await;
        node
    }

    pub(crate) async fn register(
        group: &Group,
        register: v1::Register,
        behaviour: Behaviour,
    ) -> Self {
        let at = group.leader().await;
        let uri = format!("http://{}", group.client_address(at));
        let wire = Channel::from_shared(uri).unwrap().connect().await.unwrap();
        let (up, requests) = mpsc::channel(64);
        let body = Some(Up::Register(register));
        up.send(v1::SessionRequest { seq: 1, body }).await.unwrap();
        let mut nodes = NodeServiceClient::new(wire.clone());
        let mut down = nodes.session(ReceiverStream::new(requests)).await.unwrap().into_inner();
        let me = loop {
            if let Some(Down::Registered(me)) = down.message().await.unwrap().unwrap().body {
                break me;
            }
        };
        let (behaviour, seen) = (Arc::new(Mutex::new(behaviour)), Arc::default());
        let mut run = Run {
            behaviour: Arc::clone(&behaviour),
            seen: Arc::clone(&seen),
            up,
            collections: CollectionServiceClient::new(wire),
            me,
            seq: 1,
            acks: Vec::new(),
            views: Vec::new(),
        };
        let id = run.me.node_id;
        let task = tokio::spawn(async move {
            let mut tick = interval(Duration::from_millis(20));
            loop {
                tokio::select! {
                    message = down.message() => match message {
                        Ok(Some(message)) => run.take(message.body.unwrap()).await,
                        Ok(None) => return,
                        Err(status) => {
                            run.seen.lock().unwrap().ended = Some(status);
                            return;
                        }
                    },
                    _ = tick.tick() => if !run.report().await { return },
                }
            }
        });
        Self { id, behaviour, seen, task }
    }

    pub(crate) fn change(&self, change: impl FnOnce(&mut Behaviour)) {
        change(&mut self.behaviour.lock().unwrap());
    }

    /// Reports that were answered.
    pub(crate) fn reports(&self) -> u64 {
        self.seen.lock().unwrap().renewals
    }

    /// Items it was told and not told to release.
    pub(crate) fn told(&self) -> usize {
        self.seen.lock().unwrap().items.values().filter(|told| !told.release).count()
    }
}

impl Run {
    async fn report(&mut self) -> bool {
        let behaviour = self.behaviour.lock().unwrap().clone();
        let stray = std::mem::take(&mut self.behaviour.lock().unwrap().stray);
        self.acks.extend(stray);
        self.seq += 1;
        let report = v1::Report {
            node_id: self.me.node_id,
            node_epoch: self.me.node_epoch,
            item_acks: if behaviour.slow { Vec::new() } else { self.acks.clone() },
            view_acks: if behaviour.blind { Vec::new() } else { std::mem::take(&mut self.views) },
            memory_bytes: behaviour.memory_bytes,
            cpus: behaviour.cpus,
            used_bytes: behaviour.used_bytes,
            stopping: behaviour.stopping,
            ..Default::default()
        };
        let body = Some(Up::Report(report));
        self.up.send(v1::SessionRequest { seq: self.seq, body }).await.is_ok()
    }

    async fn take(&mut self, body: Down) {
        match body {
            Down::Directives(piece) => self.directives(piece).await,
            Down::Renewed(renewed) => {
                self.seen.lock().unwrap().renewals += 1;
                for verdict in renewed.items {
                    let done = verdict.verdict() != v1::Verdict::Unspecified;
                    let stale = verdict.verdict() == v1::Verdict::Stale;
                    self.seen.lock().unwrap().stale += u64::from(stale);
                    let same =
                        |ack: &v1::ItemAck| ack.key == verdict.key && ack.epoch == verdict.epoch;
                    self.acks.retain(|ack| !(done && same(ack)));
                }
            }
            Down::Registered(_) | Down::Heard(_) | Down::Fence(_) => {}
        }
    }

    async fn directives(&mut self, piece: v1::Directives) {
        if piece.full && piece.last_chunk {
            self.seen.lock().unwrap().full_sets += 1;
        }
        for key in &piece.items_gone {
            self.seen.lock().unwrap().items.remove(&name_of(key));
        }
        for told in piece.items {
            let name = name_of(told.key.as_ref().unwrap());
            self.seen.lock().unwrap().items.insert(name, told.clone());
            let ack = self.answer(&told).await;
            self.acks.extend(ack);
        }
        for notice in piece.views {
            self.seen.lock().unwrap().views += 1;
            let revision = self.view(notice.replica_id, &notice.channel, notice.revision).await;
            let (replica_id, channel) = (notice.replica_id, notice.channel);
            self.views.push(v1::ViewAck { replica_id, channel, revision });
        }
    }

    async fn answer(&mut self, told: &v1::ItemDirective) -> Option<v1::ItemAck> {
        let behaviour = self.behaviour.lock().unwrap().clone();
        let key = told.key.clone().unwrap();
        let mut ack =
            v1::ItemAck { key: told.key.clone(), epoch: told.epoch, ..Default::default() };
        if told.release && behaviour.idle {
            return None;
        }
        if told.release {
            ack.set_result(v1::ItemResult::Released);
            return Some(ack);
        }
        self.seen.lock().unwrap().loads += 1;
        if behaviour.idle {
            return None;
        }
        if let Some((result, reason)) = behaviour.fails {
            ack.set_result(result);
            ack.reason = reason;
            return Some(ack);
        }
        ack.set_result(v1::ItemResult::Loaded);
        if let Some(Item::Channel(channel)) = &key.item {
            ack.view_revision = self.view(key.replica_id, channel, 0).await;
        }
        Some(ack)
    }

    async fn view(&mut self, replica_id: u64, channel: &str, least: u64) -> u64 {
        let mut read = v1::ReadOptions { min_revision: least, ..Default::default() };
        read.set_consistency(v1::Consistency::Leader);
        let (read, channel) = (Some(read), channel.to_owned());
        let request = v1::GetShardViewRequest { read, replica_id, channel };
        match self.collections.get_shard_view(request).await {
            Ok(view) => view.into_inner().revision,
            Err(_) => 0,
        }
    }
}

/// Clients of the three services of the query side.
#[derive(Clone)]
pub(crate) struct Query {
    pub(crate) wire: Channel,
    pub(crate) collections: CollectionServiceClient<Channel>,
    pub(crate) groups: ResourceGroupServiceClient<Channel>,
    pub(crate) placement: PlacementServiceClient<Channel>,
}

impl Query {
    pub(crate) async fn connect(group: &Group) -> Self {
        Self::at(group, 0).await
    }

    pub(crate) async fn at(group: &Group, at: usize) -> Self {
        let uri = format!("http://{}", group.client_address(at));
        let wire = Channel::from_shared(uri).unwrap().connect().await.unwrap();
        Self {
            collections: CollectionServiceClient::new(wire.clone()),
            groups: ResourceGroupServiceClient::new(wire.clone()),
            placement: PlacementServiceClient::new(wire.clone()),
            wire,
        }
    }

    pub(crate) async fn put(
        &mut self,
        changes: Vec<v1::catalog_change::Change>,
    ) -> Result<(), Status> {
        let changes = changes.into_iter().map(|change| v1::CatalogChange { change: Some(change) });
        let request = v1::PutCatalogRequest { write: None, changes: changes.collect() };
        self.collections.put_catalog(request).await.map(|_| ())
    }

    /// A collection of one partition with these channels, and segments of 1,000 bytes on the first.
    pub(crate) async fn collection(&mut self, id: u64, channels: &[&str], segments: &[u64]) {
        use v1::catalog_change::Change;
        let mut changes = vec![Change::Collection(spec(id, channels))];
        if !segments.is_empty() {
            let put = segments.iter().map(|id| segment(*id, channels[0])).collect();
            let put = v1::SegmentChange { collection_id: id, put, ..Default::default() };
            changes.push(Change::Segments(put));
        }
        self.put(changes).await.unwrap();
    }

    pub(crate) async fn load(&mut self, id: u64, replicas: u32) -> Result<(), Status> {
        let request = v1::LoadCollectionRequest {
            collection: by_id(id),
            replica_number: replicas,
            ..Default::default()
        };
        self.collections.load_collection(request).await.map(|_| ())
    }

    pub(crate) async fn release(&mut self, id: u64) {
        let request = v1::ReleaseCollectionRequest { collection: by_id(id), ..Default::default() };
        self.collections.release_collection(request).await.unwrap();
    }

    pub(crate) async fn progress(&self, id: u64) -> v1::LoadProgress {
        let request = v1::GetLoadProgressRequest { read: None, collection_ids: vec![id] };
        let answer = self.collections.clone().get_load_progress(request).await.unwrap();
        answer.into_inner().loads.remove(0)
    }

    pub(crate) async fn leaders(
        &self,
        id: u64,
        with_unserviceable: bool,
    ) -> Result<v1::GetShardLeadersResponse, Status> {
        let collection = by_id(id);
        let request = v1::GetShardLeadersRequest { read: None, collection, with_unserviceable };
        self.collections.clone().get_shard_leaders(request).await.map(tonic::Response::into_inner)
    }

    pub(crate) async fn loaded(&self, id: u64) -> v1::LoadProgress {
        wait_for("the collection is loaded", || async {
            let progress = self.progress(id).await;
            let loaded = progress.status() == v1::LoadStatus::Loaded && progress.readable;
            (loaded && progress.percent == 100).then_some(progress)
        })
        .await
    }

    pub(crate) async fn replicas(&self, id: u64) -> Vec<v1::Replica> {
        let request = v1::ListReplicasRequest { collection: by_id(id), ..Default::default() };
        self.collections.clone().list_replicas(request).await.unwrap().into_inner().replicas
    }

    pub(crate) async fn tasks(&self) -> v1::ListTasksResponse {
        let request = v1::ListTasksRequest::default();
        self.placement.clone().list_tasks(request).await.unwrap().into_inner()
    }
}

pub(crate) fn by_id(collection_id: u64) -> Option<v1::CollectionRef> {
    Some(v1::CollectionRef { collection_id, ..Default::default() })
}

pub(crate) fn spec(id: u64, channels: &[&str]) -> v1::CollectionSpec {
    v1::CollectionSpec {
        collection_id: id,
        name: format!("c{id}"),
        partitions: vec![v1::Partition { partition_id: 1, name: String::from("_default") }],
        channels: channels.iter().map(|name| (*name).to_owned()).collect(),
        ..Default::default()
    }
}

pub(crate) fn segment(id: u64, channel: &str) -> v1::SegmentSpec {
    v1::SegmentSpec {
        segment_id: id,
        partition_id: 1,
        channel: channel.to_owned(),
        rows: 100,
        bytes: 1_000,
        ..Default::default()
    }
}

/// Checks the number and name of a refusal (docs/errors.md) and its code of gRPC.
pub(crate) fn expect_code(status: &Status, number: u32, name: &str, code: Code) {
    let info = status.get_details_error_info().unwrap();
    let found = info.metadata.get("code").cloned().unwrap_or_default();
    let found = (found.as_str(), reason(status), status.code());
    assert_eq!(found, (number.to_string().as_str(), name.to_owned(), code), "{status}");
}

/// The digest of a set of directives, as node.proto says it.
pub(crate) fn items_digest(items: &BTreeMap<(u64, String), v1::ItemDirective>) -> Vec<u8> {
    let mut sorted: Vec<&v1::ItemDirective> = items.values().collect();
    sorted.sort_by_key(|told| {
        let key = told.key.as_ref().unwrap();
        match key.item.as_ref().unwrap() {
            Item::Channel(name) => (key.replica_id, 1, name.as_bytes().to_vec(), 0),
            Item::SegmentId(id) => (key.replica_id, 2, Vec::new(), *id),
        }
    });
    let mut bytes = Vec::new();
    for told in sorted {
        let key = told.key.as_ref().unwrap();
        bytes.extend_from_slice(&key.replica_id.to_le_bytes());
        match key.item.as_ref().unwrap() {
            Item::Channel(name) => {
                bytes.push(1);
                bytes.extend_from_slice(&u32::try_from(name.len()).unwrap().to_le_bytes());
                bytes.extend_from_slice(name.as_bytes());
            }
            Item::SegmentId(id) => {
                bytes.push(2);
                bytes.extend_from_slice(&id.to_le_bytes());
            }
        }
        bytes.extend_from_slice(&told.epoch.to_le_bytes());
        bytes.push(u8::from(told.release));
    }
    blake3::hash(&bytes).as_bytes()[..16].to_vec()
}
