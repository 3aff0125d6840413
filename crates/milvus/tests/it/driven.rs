//! Driver and service against a simulated cluster over real gRPC: a collection is loaded, counted,
//! gets and loses a partition, survives the death of a node, and is released.

mod handover;

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use crate::cluster::{
    Coordinators, FIRST_PARTITION, Served, Stored, start_coordinators, start_node,
};
use crate::world::{self, World};
use bytes::Bytes;
use milvus::{Host, Leader, Service, Unavailable};
use planner::{Budget, View, plan_query};
use proto::milvus::common::Status;
use proto::milvus::query::query_coord_server::QueryCoord;
use proto::milvus::query::{
    GetShardLeadersRequest, LoadCollectionRequest, ReleaseCollectionRequest,
    ReleasePartitionsRequest, ShowCollectionsRequest, SyncNewCreatedPartitionRequest,
};
use state::command::{Command, Request};
use state::epoch::{Revision, Term, Timestamp};
use state::ids::{GroupName, MemberId, Text};
use state::keys::command::KeysCommand;
use state::node::NodeRef;
use state::octets::Octets;
use state::outcome::Outcome;
use state::serving::command::QueryCommand;
use state::{Context, State, level};
use tokio::runtime::Runtime;
use tokio::sync::watch;
use tokio::task::AbortHandle;
use tokio::time::{Instant, sleep, timeout};

const ROOT: &str = "by-dev/meta";
const TERM: Term = Term(1);
const COLLECTION: i64 = 449_000_000_000_000_001;
const PATIENCE: Duration = Duration::from_secs(20);

/// One member that always leads.
struct Alone {
    state: watch::Sender<Arc<State>>,
    ended: Mutex<Vec<String>>,
    began: Instant,
    is_replaced: AtomicBool,
    /// How many more entries the leader gets into the log.
    entries_left: AtomicUsize,
    leader: Mutex<Option<Arc<Leader<Alone>>>>,
}

impl Alone {
    fn new() -> Self {
        let alone = Self {
            state: watch::Sender::new(Arc::new(State::new(0))),
            ended: Mutex::default(),
            began: Instant::now(),
            is_replaced: AtomicBool::new(false),
            entries_left: AtomicUsize::new(usize::MAX),
            leader: Mutex::default(),
        };
        alone.apply(vec![
            Command::LeaderStart { term: TERM, member: MemberId(1) },
            Command::SetLevel { level: level::KNOWN },
        ]);
        alone
    }

    fn apply(&self, commands: Vec<Command>) -> Vec<Outcome> {
        let mut outcomes = Vec::new();
        self.state.send_modify(|shared| {
            let mut state = State::clone(shared);
            for command in commands {
                let context = Context { term: TERM, now: self.now() };
                let request = Request { actor: Text::default(), retry: None, command };
                outcomes.push(state.apply(&context, &request));
            }
            *shared = Arc::new(state);
        });
        outcomes
    }

    /// Begins a leadership, without its duties.
    fn seat(self: &Arc<Self>) -> Arc<Leader<Self>> {
        let leader = Arc::new(Leader::new(Arc::clone(self), ROOT.to_owned()));
        *self.leader.lock().unwrap() = Some(Arc::clone(&leader));
        leader
    }

    fn lead(self: &Arc<Self>) -> AbortHandle {
        let (leader, host) = (self.seat(), Arc::clone(self));
        tokio::spawn(async move { tokio::join!(leader.run(), host.plan()) }).abort_handle()
    }

    async fn plan(&self) {
        let mut states = self.state.subscribe();
        loop {
            let state = Arc::clone(&states.borrow_and_update());
            let view = View { state: &state, term: TERM, now: self.now() };
            let plan = plan_query(&view, &Budget { moves_max: 100 });
            let arranged = plan.arrangement.map(QueryCommand::Arrange);
            if let Some(chosen) = arranged.or(plan.decision.map(QueryCommand::Place)) {
                self.apply(vec![Command::Query(chosen)]);
            }
            let _ = timeout(Duration::from_millis(50), states.changed()).await;
        }
    }

    fn put(&self, role: &str, server: i64, address: &str) {
        let value = format!(
            r#"{{"ServerID":{server},"Address":"{address}","Version":"2.3.5","ServerName":"x"}}"#
        );
        let key = format!("by-dev/meta/session/{role}");
        self.apply(vec![Command::Keys(KeysCommand::Hold {
            key: Octets::from(key.as_bytes()),
            value: Octets::from(value.as_bytes()),
            unless_prefix: Octets::default(),
        })]);
    }
}

impl Host for Alone {
    fn state(&self) -> Arc<State> {
        Arc::clone(&self.state.borrow())
    }

    fn now(&self) -> Timestamp {
        let elapsed = self.began.elapsed().as_millis();
        Timestamp(1_000_000 + u64::try_from(elapsed).expect("short"))
    }

    async fn changed(&self, seen: Revision) {
        let mut states = self.state.subscribe();
        let _ = states.wait_for(|state| state.revision() != seen).await;
    }

    async fn submit(&self, commands: Vec<Command>) -> Result<Vec<Outcome>, Unavailable> {
        let take = |left: usize| left.checked_sub(1);
        let taken = self.entries_left.try_update(Ordering::Relaxed, Ordering::Relaxed, take);
        taken.map(|_| self.apply(commands)).map_err(|_| Unavailable("deposed".to_owned()))
    }

    async fn ask(&self, request: Bytes) -> Result<Bytes, Unavailable> {
        let leader = self.leader.lock().unwrap().clone();
        Ok(leader.expect("it leads").answer(request).await)
    }

    async fn leads(&self) -> bool {
        !self.is_replaced.load(Ordering::Relaxed)
    }

    async fn heard(&self, node: NodeRef) {
        assert!(self.state().live(node).is_some() || self.state().node(node.node).is_none());
    }

    fn is_left(&self, key: &[u8]) -> bool {
        self.ended.lock().unwrap().iter().any(|name| name.as_bytes() == key)
    }
}

/// What `count(*)` would say: all shards by their leaders, or the error that a client sees.
async fn count(service: &Service<Alone>, world: &Mutex<World>) -> Result<usize, String> {
    let request = GetShardLeadersRequest { base: None, collection_id: COLLECTION };
    let answer =
        service.get_shard_leaders(tonic::Request::new(request)).await.unwrap().into_inner();
    let status = answer.status.expect("a status is always set");
    if status.code != 0 {
        return Err(status.reason);
    }
    let world = world.lock().unwrap();
    let found = answer.shards.iter().map(|shard| {
        let found = world.search(shard.node_ids[0], &shard.channel_name);
        found.map(|segments| segments.len())
    });
    found.sum()
}

/// Milvus' number of the node that leads the first shard.
async fn leader_of_first(service: &Service<Alone>) -> i64 {
    let request = GetShardLeadersRequest { base: None, collection_id: COLLECTION };
    let found = service.get_shard_leaders(tonic::Request::new(request)).await.unwrap();
    found.into_inner().shards[0].node_ids[0]
}

async fn until(what: &str, mut holds: impl AsyncFnMut() -> bool) {
    let begun = Instant::now();
    while !holds().await {
        assert!(begun.elapsed() < PATIENCE, "{what}: not within {PATIENCE:?}");
        sleep(Duration::from_millis(5)).await;
    }
}

/// Three query nodes that have loaded five segments.
struct Loaded {
    host: Arc<Alone>,
    service: Service<Alone>,
    world: Arc<Mutex<World>>,
    stored: Arc<Mutex<Stored>>,
    nodes: BTreeMap<i64, Runtime>,
    duties: AbortHandle,
}

impl Drop for Loaded {
    fn drop(&mut self) {
        self.duties.abort();
        std::mem::take(&mut self.nodes).into_values().for_each(Runtime::shutdown_background);
    }
}

fn channel(shard: u8) -> String {
    format!("by-dev-rootcoord-dml_{shard}_{COLLECTION}v{shard}")
}

impl Loaded {
    async fn start() -> Self {
        let loaded = Self::empty().await;
        loaded.load(false).await;
        assert_eq!(loaded.count().await, Ok(5));
        loaded
    }

    /// Before the load.
    async fn empty() -> Self {
        let channels = [(channel(0), vec![101, 102, 103]), (channel(1), vec![201, 202])];
        let segments = channels.iter().flat_map(|(_, segments)| segments);
        let partition_of = segments.map(|segment| (*segment, FIRST_PARTITION)).collect();
        let world = Arc::new(Mutex::new(World { partition_of, ..World::default() }));
        let (channels, partitions) = (channels.into(), vec![FIRST_PARTITION]);
        let stored = Stored { collection: COLLECTION, channels, partitions, ..Stored::default() };
        let stored = Arc::new(Mutex::new(stored));
        let coordinators = start_coordinators(Coordinators(Arc::clone(&stored))).await;
        let host = Arc::new(Alone::new());
        host.put("rootcoord", 1, &coordinators.to_string());
        host.put("datacoord", 1, &coordinators.to_string());
        let mut nodes = BTreeMap::new();
        for server in 2..5 {
            world.lock().unwrap().nodes.insert(server, world::Node::default());
            let (address, task) = start_node(Served { server, world: Arc::clone(&world) });
            host.put(&format!("querynode-{server}"), server, &address.to_string());
            nodes.insert(server, task);
        }
        let (service, duties) = (Service::new(Arc::clone(&host), ROOT.to_owned()), host.lead());
        let loaded = Self { host, service, world, stored, nodes, duties };
        let joined = async || loaded.host.state().nodes_in(&GroupName::default_group()).len() == 3;
        until("nodes are registered", joined).await;
        loaded
    }

    /// As pymilvus does it.
    async fn load(&self, refresh: bool) {
        let asked =
            LoadCollectionRequest { collection_id: COLLECTION, refresh, ..Default::default() };
        succeeds(self.service.load_collection(tonic::Request::new(asked)).await);
        until("it is loaded", async || {
            let asked =
                ShowCollectionsRequest { collection_i_ds: vec![COLLECTION], ..Default::default() };
            let found = self.service.show_collections(tonic::Request::new(asked)).await;
            let found = found.unwrap().into_inner();
            [100] == *if refresh { found.refresh_progress } else { found.in_memory_percentages }
        })
        .await;
    }

    async fn count(&self) -> Result<usize, String> {
        count(&self.service, &self.world).await
    }

    fn are_empty(&self) -> bool {
        let world = self.world.lock().unwrap();
        world.nodes.values().all(|node| node.segments.is_empty() && node.channels.is_empty())
    }
}

fn succeeds(answer: Result<tonic::Response<Status>, tonic::Status>) {
    assert_eq!(answer.unwrap().into_inner(), Status::default());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_is_driven_from_load_to_release() {
    let mut loaded = Loaded::start().await;
    let victim = leader_of_first(&loaded.service).await;
    loaded.nodes.remove(&victim).expect("it runs").shutdown_background();
    loaded.world.lock().unwrap().nodes.remove(&victim);
    loaded.host.ended.lock().unwrap().push(format!("by-dev/meta/session/querynode-{victim}"));
    until("it is whole again", async || match loaded.count().await {
        Ok(rows) => {
            assert_eq!(rows, 5, "a part of the rows, and a success");
            true
        }
        Err(_) => false,
    })
    .await;

    // A leader that has a successor, and does not know it yet, must leave nodes alone.
    loaded.host.is_replaced.store(true, Ordering::Relaxed);
    let request = ReleaseCollectionRequest { collection_id: COLLECTION, ..Default::default() };
    let mut release = pin!(loaded.service.release_collection(tonic::Request::new(request)));
    let early = timeout(Duration::from_millis(500), &mut release).await;
    assert!(early.is_err() && !loaded.are_empty(), "nobody confirmed the leader: {early:?}");
    loaded.host.is_replaced.store(false, Ordering::Relaxed);
    succeeds(release.await);
    assert!(loaded.are_empty());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_know_of_a_partition_before_its_creation_or_release_is_answered() {
    let loaded = Loaded::start().await;
    let (collection_id, partition_id) = (COLLECTION, 8);
    let task = Arc::clone(&loaded.stored.lock().unwrap().task);
    let creating = task.lock().await;
    let asked = SyncNewCreatedPartitionRequest { base: None, collection_id, partition_id };
    succeeds(loaded.service.sync_new_created_partition(tonic::Request::new(asked)).await);
    loaded.stored.lock().unwrap().partitions.push(partition_id);
    drop(creating);
    loaded.world.lock().unwrap().partition_of.insert(301, partition_id);
    loaded.world.lock().unwrap().grow(&channel(0), 301);
    assert_eq!(loaded.count().await, Ok(6));

    let partition_i_ds = vec![partition_id];
    let asked = ReleasePartitionsRequest { collection_id, partition_i_ds, ..Default::default() };
    succeeds(loaded.service.release_partitions(tonic::Request::new(asked)).await);
    assert_eq!(loaded.count().await, Ok(5));
    loaded.load(false).await;
    assert_eq!(loaded.count().await, Ok(6));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_refresh_is_done_when_readers_have_what_was_imported() {
    let loaded = Loaded::start().await;
    for (segment, rows) in (104..110).zip(6..) {
        loaded.world.lock().unwrap().partition_of.insert(segment, FIRST_PARTITION);
        loaded.stored.lock().unwrap().channels.get_mut(&channel(0)).unwrap().push(segment);
        loaded.load(true).await;
        assert_eq!(loaded.count().await, Ok(rows));
    }
}
