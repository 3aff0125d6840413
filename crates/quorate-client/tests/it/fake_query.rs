//! The query side of the scripted coordinator: views and leaders as a test sets them, items told
//! and acknowledgements taken.
//! Used by query.rs, query_faults.rs and leaders.rs.

use std::sync::Mutex;

use quorate_client::proto::collection_service_server::CollectionService;
use quorate_client::proto::item_key::Item as Named;
use quorate_client::proto::session_response::Body as Down;
use quorate_client::proto::*;
use tokio::sync::{Semaphore, mpsc};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Code, Request, Response, Status};

use crate::fake::{Fake, FakeSession, Service, answers, status};

/// What every answer with leaders allows.
pub(crate) const STALE_READ_MS: u64 = 60_000;

/// What a fake says of views and leaders.
#[derive(Debug)]
pub(crate) struct Query {
    /// Revision of each view, unless a younger one is asked for.
    view: Mutex<u64>,
    /// Each answer with a view takes one.
    pub(crate) gate: Semaphore,
    asked: Mutex<Vec<GetShardViewRequest>>,
    leaders: Mutex<(u64, u64)>,
    leaders_asked: Mutex<Vec<u64>>,
    watched_from: Mutex<Vec<u64>>,
    pub(crate) published: Mutex<Vec<PublishSegmentsRequest>>,
}

impl Default for Query {
    fn default() -> Self {
        Self {
            view: Mutex::default(),
            gate: Semaphore::new(10_000),
            asked: Mutex::default(),
            leaders: Mutex::default(),
            leaders_asked: Mutex::default(),
            watched_from: Mutex::default(),
            published: Mutex::default(),
        }
    }
}

impl Query {
    pub(crate) fn set_view(&self, revision: u64) {
        *self.view.lock().expect("no panic") = revision;
    }

    /// At which revisions views were asked for.
    pub(crate) fn views_asked(&self) -> Vec<u64> {
        let asked = self.asked.lock().expect("no panic");
        asked.iter().filter_map(|request| request.read).map(|read| read.min_revision).collect()
    }

    /// That node leads every shard, as of that revision.
    pub(crate) fn set_leader(&self, node_id: u64, revision: u64) {
        *self.leaders.lock().expect("no panic") = (node_id, revision);
    }

    /// At which revisions leaders were asked for.
    pub(crate) fn leaders_asked(&self) -> Vec<u64> {
        self.leaders_asked.lock().expect("no panic").clone()
    }

    pub(crate) fn watched_from(&self) -> Vec<u64> {
        self.watched_from.lock().expect("no panic").clone()
    }
}

impl Fake {
    pub(crate) fn query(&self) -> &Query {
        &self.script.query
    }
}

pub(crate) fn segment(replica_id: u64, segment_id: u64, epoch: u64) -> ItemDirective {
    let key = ItemKey { replica_id, item: Some(Named::SegmentId(segment_id)) };
    ItemDirective { key: Some(key), epoch, bytes: 100, ..ItemDirective::default() }
}

pub(crate) fn channel(replica_id: u64, name: &str, epoch: u64) -> ItemDirective {
    let key = ItemKey { replica_id, item: Some(Named::Channel(name.to_owned())) };
    ItemDirective { key: Some(key), epoch, ..ItemDirective::default() }
}

pub(crate) fn released(directive: ItemDirective) -> ItemDirective {
    ItemDirective { release: true, ..directive }
}

pub(crate) fn notice(replica_id: u64, channel: &str, revision: u64) -> ViewNotice {
    ViewNotice { replica_id, channel: channel.to_owned(), revision }
}

/// The same acknowledgement without its words.
pub(crate) fn facts(ack: &ItemAck) -> (String, u64, ItemResult) {
    let key = ack.key.clone().unwrap_or_default();
    let name = match key.item {
        Some(Named::Channel(name)) => name,
        Some(Named::SegmentId(segment)) => segment.to_string(),
        None => String::new(),
    };
    (name, ack.epoch, ack.result())
}

impl FakeSession {
    pub(crate) async fn all_items(&self, items: Vec<ItemDirective>, revision: u64) {
        let to_revision = revision;
        let directives = Directives {
            full: true,
            last_chunk: true,
            items,
            to_revision,
            ..Directives::default()
        };
        self.send(0, Down::Directives(directives)).await;
    }

    pub(crate) async fn items(&self, items: Vec<ItemDirective>, gone: &[ItemDirective]) {
        let items_gone = gone.iter().filter_map(|directive| directive.key.clone()).collect();
        let directives =
            Directives { last_chunk: true, items, items_gone, ..Directives::default() };
        self.send(0, Down::Directives(directives)).await;
    }

    pub(crate) async fn notices(&self, views: Vec<ViewNotice>) {
        let directives = Directives { last_chunk: true, views, ..Directives::default() };
        self.send(0, Down::Directives(directives)).await;
    }

    /// Registers the query worker and takes its first report.
    pub(crate) async fn begin_query(&mut self, node: (u64, u64), ttl_ms: u64) -> Register {
        let (seq, register) = self.register().await;
        self.registered(seq, node, ttl_ms).await;
        let (seq, _) = self.report().await;
        self.judged(seq, &[], Verdict::Recorded).await;
        register
    }

    /// Answers a report with the same verdict on each of these.
    pub(crate) async fn judged(&self, seq: u64, acks: &[ItemAck], verdict: Verdict) {
        let one = |ack: &ItemAck| ItemVerdict {
            key: ack.key.clone(),
            epoch: ack.epoch,
            verdict: verdict.into(),
        };
        let items = acks.iter().map(one).collect();
        let Registered { stale_read_ms, restart_wait_max_ms, .. } = self.grants;
        let renewed = Renewed { items, stale_read_ms, restart_wait_max_ms, ..Renewed::default() };
        self.send(seq, Down::Renewed(renewed)).await;
    }

    /// The next report that `pick` finds something in; those before are confirmed and recorded.
    pub(crate) async fn report_where<T>(
        &mut self,
        pick: impl Fn(&Report) -> Option<T>,
    ) -> (u64, T) {
        loop {
            let (seq, report) = self.report().await;
            if let Some(found) = pick(&report) {
                return (seq, found);
            }
            self.judged(seq, &report.item_acks, Verdict::Recorded).await;
        }
    }

    /// Acknowledgements until there are that many, each recorded, in the order of their arrival.
    pub(crate) async fn record(&mut self, count: usize) -> Vec<ItemAck> {
        let mut acks: Vec<ItemAck> = Vec::new();
        while acks.len() < count {
            let (seq, report) = self.report().await;
            self.judged(seq, &report.item_acks, Verdict::Recorded).await;
            acks.extend(report.item_acks);
        }
        acks
    }

    /// The next view acknowledgement.
    pub(crate) async fn view_ack(&mut self) -> ViewAck {
        let first = |report: &Report| report.view_acks.first().cloned();
        let (seq, ack) = self.report_where(first).await;
        self.judged(seq, &[], Verdict::Recorded).await;
        ack
    }
}

#[tonic::async_trait]
impl CollectionService for Service {
    type WatchShardLeadersStream = ReceiverStream<Result<WatchShardLeadersResponse, Status>>;

    async fn watch_shard_leaders(
        &self,
        request: Request<WatchShardLeadersRequest>,
    ) -> Result<Response<Self::WatchShardLeadersStream>, Status> {
        let from = request.into_inner().from_revision;
        self.script.query.watched_from.lock().expect("no panic").push(from);
        self.judge().await?;
        let (sender, stream) = mpsc::channel(64);
        self.leaders.send(sender).await.map_err(|_| Status::internal("test is over"))?;
        Ok(Response::new(ReceiverStream::new(stream)))
    }

    async fn get_shard_view(
        &self,
        request: Request<GetShardViewRequest>,
    ) -> Result<Response<GetShardViewResponse>, Status> {
        let request = request.into_inner();
        let query = &self.script.query;
        let at_least = request.read.map_or(0, |read| read.min_revision);
        query.asked.lock().expect("no panic").push(request);
        // Closed: no such shard.
        let Ok(permit) = query.gate.acquire().await else {
            return Err(status(Code::NotFound, "UNKNOWN_REPLICA", &[]));
        };
        permit.forget();
        let revision = at_least.max(*query.view.lock().expect("no panic"));
        Ok(Response::new(GetShardViewResponse { revision, ..GetShardViewResponse::default() }))
    }

    async fn get_shard_leaders(
        &self,
        request: Request<GetShardLeadersRequest>,
    ) -> Result<Response<GetShardLeadersResponse>, Status> {
        let request = request.into_inner();
        let query = &self.script.query;
        let at_least = request.read.map_or(0, |read| read.min_revision);
        query.leaders_asked.lock().expect("no panic").push(at_least);
        self.judge().await?;
        let (node_id, revision) = *query.leaders.lock().expect("no panic");
        let header = Some(ReadHeader { revision, ..ReadHeader::default() });
        let leader = ShardLeader { node_id, ..ShardLeader::default() };
        let shards = vec![ShardLeaders { channel: "c".to_owned(), leaders: vec![leader] }];
        let collection_id = request.collection.unwrap_or_default().collection_id;
        let answer = GetShardLeadersResponse {
            header,
            collection_id,
            shards,
            target_version: 1,
            stale_read_ms: STALE_READ_MS,
            report_use_ms: 0,
        };
        Ok(Response::new(answer))
    }

    async fn load_on_demand(
        &self,
        _: Request<LoadOnDemandRequest>,
    ) -> Result<Response<LoadOnDemandResponse>, Status> {
        Err(Status::unimplemented("nothing here is marked"))
    }

    async fn await_served(
        &self,
        _: Request<AwaitServedRequest>,
    ) -> Result<Response<AwaitServedResponse>, Status> {
        Err(Status::unimplemented("as in the last release"))
    }

    async fn renew_router_lease(
        &self,
        _: Request<RenewRouterLeaseRequest>,
    ) -> Result<Response<RenewRouterLeaseResponse>, Status> {
        Err(Status::unimplemented("as in the last release"))
    }

    async fn report_use(
        &self,
        _: Request<ReportUseRequest>,
    ) -> Result<Response<ReportUseResponse>, Status> {
        Err(Status::unimplemented("nothing here is marked"))
    }

    async fn publish_segments(
        &self,
        request: Request<PublishSegmentsRequest>,
    ) -> Result<Response<PublishSegmentsResponse>, Status> {
        let mut request = request.into_inner();
        let write = request.write.take();
        self.script.query.published.lock().expect("no panic").push(request);
        self.write(write).await
    }

    answers! {
        write allocate_ids(AllocateIdsRequest) -> AllocateIdsResponse from write;
        write put_catalog(PutCatalogRequest) -> PutCatalogResponse from write;
        read list_collections(ListCollectionsRequest) -> ListCollectionsResponse from read;
        read list_databases(ListDatabasesRequest) -> ListDatabasesResponse from read;
        read describe_collection(DescribeCollectionRequest) -> DescribeCollectionResponse from read;
        read list_segments(ListSegmentsRequest) -> ListSegmentsResponse from read;
        write load_collection(LoadCollectionRequest) -> LoadCollectionResponse from write;
        write release_collection(ReleaseCollectionRequest) -> ReleaseCollectionResponse from write;
        write update_load(UpdateLoadRequest) -> UpdateLoadResponse from write;
        write sync_partition(SyncPartitionRequest) -> SyncPartitionResponse from write;
        write refresh_target(RefreshTargetRequest) -> RefreshTargetResponse from write;
        read get_load_progress(GetLoadProgressRequest) -> GetLoadProgressResponse from read;
        read get_partition_states(GetPartitionStatesRequest)
            -> GetPartitionStatesResponse from read;
        read list_replicas(ListReplicasRequest) -> ListReplicasResponse from read;
        read list_suspects(ListSuspectsRequest) -> ListSuspectsResponse from read;
        write set_on_demand(SetOnDemandRequest) -> SetOnDemandResponse from write;
        write retry_quarantined(RetryQuarantinedRequest) -> RetryQuarantinedResponse from write;
        write create_collection(CreateCollectionRequest) -> CreateCollectionResponse from write;
        write rename_collection(RenameCollectionRequest) -> RenameCollectionResponse from write;
        write set_alias(SetAliasRequest) -> SetAliasResponse from write;
        write drop_collection(DropCollectionRequest) -> DropCollectionResponse from write;
    }
}
