//! CollectionService: the catalogue, loads, and where collections are served.

pub mod databases;
pub mod demand;
mod edits;
mod freshness;
pub mod leader_watch;
pub mod leaders;
pub mod loads;
pub mod segments;
mod summaries;
pub mod suspects;

use std::pin::Pin;
use std::sync::Arc;

use prost::Message;
use proto::v1;
use proto::v1::collection_service_server::CollectionService;
use state::State;
use state::command::Command;
use state::event::Event;
use state::ids::{CollectionId, PartitionId, ReplicaId, Text};
use state::limits;
use state::loads::{LoadRequest, LoadUpdate};
use state::outcome::Outcome;
use state::overrides::reason::Deed;
use state::serving::command::QueryCommand;
use state::serving::event::QueryEvent;
use tokio_stream::Stream;
use tonic::{Request, Response, Status};

use self::summaries::describe;
use super::convert::spelling::{self, Spelling};
use super::convert::{self, catalog, replicas};
use super::read::page_rows;
use super::reason::Reason;
use super::status::query::{self, COLLECTION_NOT_FOUND};
use crate::{ApiContext, pages, status};

/// The most collections among which a similar name is looked for.
const HINTED_MAX: usize = 1_000;

/// Serves CollectionService.
#[derive(Debug)]
pub struct Collections(pub Arc<ApiContext>);

/// The id of a collection that is in the catalogue.
///
/// # Errors
/// COLLECTION_NOT_FOUND.
pub fn known(state: &State, collection: CollectionId) -> Result<CollectionId, Status> {
    if state.collection(collection).is_some() {
        return Ok(collection);
    }
    Err(query::refuse(COLLECTION_NOT_FOUND, format!("{collection} is not in the catalogue")))
}

/// The collection that is meant, by id or by database and name.
///
/// # Errors
/// INVALID_ARGUMENT, COLLECTION_NOT_FOUND.
pub fn find(state: &State, meant: Option<&v1::CollectionRef>) -> Result<CollectionId, Status> {
    let meant = meant.cloned().unwrap_or_default();
    if meant.collection_id != 0 {
        return known(state, CollectionId(meant.collection_id));
    }
    let mut name = catalog::name("collection.name", &meant.name)?;
    let mut database = convert::text("collection.database", &meant.database)?;
    let spelling = Spelling::new(state);
    spelling.database(&mut database)?;
    spelling.collection(&database, &mut name)?;
    // The database without a name is what Milvus calls `default`.
    let unnamed = || {
        state.collection_named(&Text::default(), &name).filter(|_| database.as_str() == "default")
    };
    state.collection_named(&database, &name).or_else(unnamed).ok_or_else(|| {
        let (database, name) = (database.as_str(), name.as_str());
        // Among many tenants a hint helps little, and a flood of unknown names must stay cheap.
        let most = if state.collection_count() <= HINTED_MAX { HINTED_MAX } else { 0 };
        let known = state.collections_after(None).take(most).map(|(_, collection)| collection);
        let known = known.filter(|collection| collection.database.as_str() == database);
        let hint = status::did_you_mean(name, known.map(|collection| collection.name.as_str()));
        let message = format!("database {database:?} has no collection {name:?}{hint}");
        query::refuse(COLLECTION_NOT_FOUND, message)
    })
}

impl Collections {
    /// The collection a write is about. Ids are judged by apply; names as a read would find them.
    async fn meant(&self, meant: Option<&v1::CollectionRef>) -> Result<CollectionId, Status> {
        match meant {
            Some(meant) if meant.collection_id != 0 => Ok(CollectionId(meant.collection_id)),
            _ => find(&self.0.reads.view(None).await?.state, meant),
        }
    }

    async fn write(
        &self,
        write: Option<v1::WriteOptions>,
        command: QueryCommand,
    ) -> Result<Option<v1::WriteReceipt>, Status> {
        self.write_for(Reason::default(), write, command).await
    }

    async fn write_for(
        &self,
        reason: Reason,
        write: Option<v1::WriteOptions>,
        command: QueryCommand,
    ) -> Result<Option<v1::WriteReceipt>, Status> {
        let command = spelling::meant(&self.0, command).await?;
        self.0.core.views.until_nodes_count_for(&command).await;
        self.0.writes.write(write, reason.command(Deed::Query(Box::new(command)))).await.map(Some)
    }
}

fn load_request(
    collection: CollectionId,
    request: &v1::LoadCollectionRequest,
) -> Result<LoadRequest, Status> {
    catalog::at_most("field_ids", request.field_ids.len(), limits::FIELDS_MAX)?;
    Ok(LoadRequest {
        collection,
        partitions: catalog::partitions("partition_ids", &request.partition_ids)?,
        replica_number: catalog::replica_number("replica_number", request.replica_number)?,
        groups: catalog::groups("resource_groups", &request.resource_groups)?,
        priority: catalog::priority("priority", request.priority)?,
        fields: request.field_ids.clone(),
    })
}

/// A token that is the id of the last row.
fn after(token: &str) -> Result<Option<u64>, Status> {
    if token.is_empty() {
        return Ok(None);
    }
    token.parse().map(Some).map_err(|_| {
        status::bad_field("page_token", token, "a token of an earlier answer is allowed")
    })
}

/// The first rows of a page, and the token of the next one.
fn page<T: Message>(
    rows: usize,
    found: impl Iterator<Item = T>,
    id: impl Fn(&T) -> u64,
) -> (Vec<T>, String) {
    let (found, more) = pages::page(rows, found);
    let token = found.last().filter(|_| more).map(|last| id(last).to_string());
    (found, token.unwrap_or_default())
}

#[tonic::async_trait]
impl CollectionService for Collections {
    async fn put_catalog(
        &self,
        request: Request<v1::PutCatalogRequest>,
    ) -> Result<Response<v1::PutCatalogResponse>, Status> {
        let receipt = self.put(request.into_inner()).await?;
        Ok(Response::new(v1::PutCatalogResponse { receipt }))
    }

    async fn await_served(
        &self,
        request: Request<v1::AwaitServedRequest>,
    ) -> Result<Response<v1::AwaitServedResponse>, Status> {
        self.served(request.into_inner()).await.map(Response::new)
    }

    async fn renew_router_lease(
        &self,
        request: Request<v1::RenewRouterLeaseRequest>,
    ) -> Result<Response<v1::RenewRouterLeaseResponse>, Status> {
        self.renew_router(request.into_inner()).await.map(Response::new)
    }

    async fn create_collection(
        &self,
        request: Request<v1::CreateCollectionRequest>,
    ) -> Result<Response<v1::CreateCollectionResponse>, Status> {
        let receipt = self.create(request.into_inner()).await?;
        Ok(Response::new(v1::CreateCollectionResponse { receipt }))
    }

    async fn rename_collection(
        &self,
        request: Request<v1::RenameCollectionRequest>,
    ) -> Result<Response<v1::RenameCollectionResponse>, Status> {
        let receipt = self.rename(request.into_inner()).await?;
        Ok(Response::new(v1::RenameCollectionResponse { receipt }))
    }

    async fn set_alias(
        &self,
        request: Request<v1::SetAliasRequest>,
    ) -> Result<Response<v1::SetAliasResponse>, Status> {
        let receipt = self.alias(request.into_inner()).await?;
        Ok(Response::new(v1::SetAliasResponse { receipt }))
    }

    async fn drop_collection(
        &self,
        request: Request<v1::DropCollectionRequest>,
    ) -> Result<Response<v1::DropCollectionResponse>, Status> {
        let receipt = self.remove(request.into_inner()).await?;
        Ok(Response::new(v1::DropCollectionResponse { receipt }))
    }

    async fn publish_segments(
        &self,
        request: Request<v1::PublishSegmentsRequest>,
    ) -> Result<Response<v1::PublishSegmentsResponse>, Status> {
        let receipt = self.publish(request.into_inner()).await?;
        Ok(Response::new(v1::PublishSegmentsResponse { receipt }))
    }

    async fn allocate_ids(
        &self,
        request: Request<v1::AllocateIdsRequest>,
    ) -> Result<Response<v1::AllocateIdsResponse>, Status> {
        let v1::AllocateIdsRequest { write, count } = request.into_inner();
        let is_trial = write.as_ref().is_some_and(|write| write.validate_only);
        let command = Command::Query(QueryCommand::AllocateIds { count });
        let (receipt, outcome) = self.0.writes.write_judged(write, command).await?;
        if let Outcome::Accepted(done) = outcome
            && let Some(Event::Query(QueryEvent::IdsAllocated { first, .. })) =
                done.record.events.first()
        {
            let first = if is_trial { 0 } else { *first };
            return Ok(Response::new(v1::AllocateIdsResponse { receipt: Some(receipt), first }));
        }
        Err(status::internal("an allocation without ids"))
    }

    async fn list_collections(
        &self,
        request: Request<v1::ListCollectionsRequest>,
    ) -> Result<Response<v1::ListCollectionsResponse>, Status> {
        let request = request.into_inner();
        let rows = page_rows(request.page_size)?;
        let after = after(&request.page_token)?.map(CollectionId);
        let (view, header) = self.0.reads.view_with_header(request.read.as_ref()).await?;
        let found = summaries::listed(&view.state, &request, after)?;
        let (collections, next_page_token) = page(rows, found, |row| row.collection_id);
        Ok(Response::new(v1::ListCollectionsResponse { header, collections, next_page_token }))
    }

    async fn list_databases(
        &self,
        request: Request<v1::ListDatabasesRequest>,
    ) -> Result<Response<v1::ListDatabasesResponse>, Status> {
        let request = request.into_inner();
        let rows = page_rows(request.page_size)?;
        let (view, header) = self.0.reads.view_with_header(request.read.as_ref()).await?;
        let (databases, next_page_token) = databases::page(&view.state, rows, &request.page_token)?;
        Ok(Response::new(v1::ListDatabasesResponse { header, databases, next_page_token }))
    }

    async fn describe_collection(
        &self,
        request: Request<v1::DescribeCollectionRequest>,
    ) -> Result<Response<v1::DescribeCollectionResponse>, Status> {
        let request = request.into_inner();
        let (view, header) = self.0.reads.view_with_header(request.read.as_ref()).await?;
        let id = find(&view.state, request.collection.as_ref())?;
        let mut answer = describe(&view.state, id, view.state.load(id).map(AsRef::as_ref));
        answer.load = Some(loads::progress(&view.state, id, self.0.core.time(&view), true));
        answer.header = header;
        Ok(Response::new(answer))
    }

    async fn list_segments(
        &self,
        request: Request<v1::ListSegmentsRequest>,
    ) -> Result<Response<v1::ListSegmentsResponse>, Status> {
        let request = request.into_inner();
        let (view, header) = self.0.reads.view_with_header(request.read.as_ref()).await?;
        let id = find(&view.state, request.collection.as_ref())?;
        let (segments, next_page_token) = segments::page(&view.state, id, &request)?;
        Ok(Response::new(v1::ListSegmentsResponse { header, segments, next_page_token }))
    }

    async fn load_collection(
        &self,
        request: Request<v1::LoadCollectionRequest>,
    ) -> Result<Response<v1::LoadCollectionResponse>, Status> {
        let reason = Reason::of(&request)?;
        let request = request.into_inner();
        let collection = self.meant(request.collection.as_ref()).await?;
        let mut load = load_request(collection, &request)?;
        // In the log, no fields mean all and there is always a priority: what is kept is filled in.
        self.0.writes.leader_term().await?;
        if let Some(old) = self.0.reads.view(None).await?.state.load(collection) {
            if load.fields.is_empty() {
                load.fields.clone_from(&old.fields);
            }
            if request.priority() == v1::LoadPriority::Unspecified {
                load.priority = old.priority;
            }
        }
        let load = QueryCommand::Load(load);
        let _room = self.make_room(request.write.as_ref(), collection, &load).await?;
        let receipt = self.write_for(reason, request.write, load).await?;
        Ok(Response::new(v1::LoadCollectionResponse { receipt }))
    }

    async fn release_collection(
        &self,
        request: Request<v1::ReleaseCollectionRequest>,
    ) -> Result<Response<v1::ReleaseCollectionResponse>, Status> {
        let reason = Reason::of(&request)?;
        let request = request.into_inner();
        let collection = self.meant(request.collection.as_ref()).await?;
        let partitions = catalog::partitions("partition_ids", &request.partition_ids)?;
        let release = QueryCommand::Release { collection, partitions };
        let receipt = self.write_for(reason, request.write, release).await?;
        Ok(Response::new(v1::ReleaseCollectionResponse { receipt }))
    }

    async fn update_load(
        &self,
        request: Request<v1::UpdateLoadRequest>,
    ) -> Result<Response<v1::UpdateLoadResponse>, Status> {
        let reason = Reason::of(&request)?;
        let request = request.into_inner();
        let ids = &request.collection_ids;
        catalog::at_most("collection_ids", ids.len(), limits::UPDATE_LOADS_MAX)?;
        let update = LoadUpdate {
            collections: ids.iter().copied().map(CollectionId).collect(),
            replica_number: catalog::replica_number("replica_number", request.replica_number)?,
            groups: catalog::groups("resource_groups", &request.resource_groups)?,
        };
        let first = update.collections.first().copied().unwrap_or(CollectionId(0));
        let update = QueryCommand::UpdateLoad(update);
        let _room = self.make_room(request.write.as_ref(), first, &update).await?;
        let receipt = self.write_for(reason, request.write, update).await?;
        Ok(Response::new(v1::UpdateLoadResponse { receipt }))
    }

    async fn sync_partition(
        &self,
        request: Request<v1::SyncPartitionRequest>,
    ) -> Result<Response<v1::SyncPartitionResponse>, Status> {
        let request = request.into_inner();
        let sync = QueryCommand::SyncPartition {
            collection: CollectionId(catalog::id("collection_id", request.collection_id)?),
            partition: PartitionId(request.partition_id),
        };
        let receipt = self.write(request.write, sync).await?;
        Ok(Response::new(v1::SyncPartitionResponse { receipt }))
    }

    async fn refresh_target(
        &self,
        request: Request<v1::RefreshTargetRequest>,
    ) -> Result<Response<v1::RefreshTargetResponse>, Status> {
        let request = request.into_inner();
        let collection = self.meant(request.collection.as_ref()).await?;
        let refresh = QueryCommand::RefreshTarget { collection };
        let receipt = self.write(request.write, refresh).await?;
        Ok(Response::new(v1::RefreshTargetResponse { receipt }))
    }

    async fn retry_quarantined(
        &self,
        request: Request<v1::RetryQuarantinedRequest>,
    ) -> Result<Response<v1::RetryQuarantinedResponse>, Status> {
        let request = request.into_inner();
        let collection = self.meant(request.collection.as_ref()).await?;
        let retry = QueryCommand::RetryQuarantined { collection };
        let receipt = self.write(request.write, retry).await?;
        Ok(Response::new(v1::RetryQuarantinedResponse { receipt }))
    }

    async fn list_suspects(
        &self,
        request: Request<v1::ListSuspectsRequest>,
    ) -> Result<Response<v1::ListSuspectsResponse>, Status> {
        let request = request.into_inner();
        let (view, header) = self.0.reads.view_with_header(request.read.as_ref()).await?;
        let id = request.collection.map(|meant| find(&view.state, Some(&meant))).transpose()?;
        let found = suspects::list(&view.state, id, self.0.core.clock.stamp());
        Ok(Response::new(v1::ListSuspectsResponse { header, ..found }))
    }

    async fn get_load_progress(
        &self,
        request: Request<v1::GetLoadProgressRequest>,
    ) -> Result<Response<v1::GetLoadProgressResponse>, Status> {
        let request = request.into_inner();
        let (view, header) = self.0.reads.view_with_header(request.read.as_ref()).await?;
        let loads = loads::named(&view.state, &request.collection_ids, self.0.core.time(&view))?;
        Ok(Response::new(v1::GetLoadProgressResponse { header, loads }))
    }

    async fn get_partition_states(
        &self,
        request: Request<v1::GetPartitionStatesRequest>,
    ) -> Result<Response<v1::GetPartitionStatesResponse>, Status> {
        let request = request.into_inner();
        catalog::at_most("partition_ids", request.partition_ids.len(), limits::PARTITIONS_MAX)?;
        let (view, header) = self.0.reads.view_with_header(request.read.as_ref()).await?;
        let id = CollectionId(request.collection_id);
        let partitions = loads::partitions(&view.state, id, &request.partition_ids)?;
        Ok(Response::new(v1::GetPartitionStatesResponse { header, partitions }))
    }

    async fn get_shard_leaders(
        &self,
        request: Request<v1::GetShardLeadersRequest>,
    ) -> Result<Response<v1::GetShardLeadersResponse>, Status> {
        let request = request.into_inner();
        let (view, header) = self.0.reads.view_with_header(request.read.as_ref()).await?;
        let id = find(&view.state, request.collection.as_ref())?;
        match leaders::response(&view.state, id, request.with_unserviceable) {
            Ok(answer) => Ok(Response::new(v1::GetShardLeadersResponse { header, ..answer })),
            Err(refusal) if view.state.is_on_demand(id) => Err(query::on_demand(&refusal)),
            Err(refusal) => Err(refusal),
        }
    }

    async fn set_on_demand(
        &self,
        request: Request<v1::SetOnDemandRequest>,
    ) -> Result<Response<v1::SetOnDemandResponse>, Status> {
        let receipt = self.mark(request.into_inner()).await?;
        Ok(Response::new(v1::SetOnDemandResponse { receipt }))
    }

    async fn load_on_demand(
        &self,
        request: Request<v1::LoadOnDemandRequest>,
    ) -> Result<Response<v1::LoadOnDemandResponse>, Status> {
        self.demand(request.into_inner()).await.map(Response::new)
    }

    async fn report_use(
        &self,
        request: Request<v1::ReportUseRequest>,
    ) -> Result<Response<v1::ReportUseResponse>, Status> {
        self.note_use(request.into_inner()).await?;
        Ok(Response::new(v1::ReportUseResponse {}))
    }

    type WatchShardLeadersStream =
        Pin<Box<dyn Stream<Item = Result<v1::WatchShardLeadersResponse, Status>> + Send + 'static>>;

    async fn watch_shard_leaders(
        &self,
        request: Request<v1::WatchShardLeadersRequest>,
    ) -> Result<Response<Self::WatchShardLeadersStream>, Status> {
        let request = request.into_inner();
        let proxy = convert::node_name("proxy", &request.proxy)?;
        Ok(Response::new(leader_watch::open(&self.0, &proxy, request.from_revision)))
    }

    async fn get_shard_view(
        &self,
        request: Request<v1::GetShardViewRequest>,
    ) -> Result<Response<v1::GetShardViewResponse>, Status> {
        let request = request.into_inner();
        let channel = convert::channel_name("channel", &request.channel)?;
        let (view, header) = self.0.reads.view_with_header(request.read.as_ref()).await?;
        let mut answer = leaders::view(&view.state, ReplicaId(request.replica_id), &channel)?;
        answer.header = header;
        Ok(Response::new(answer))
    }

    async fn list_replicas(
        &self,
        request: Request<v1::ListReplicasRequest>,
    ) -> Result<Response<v1::ListReplicasResponse>, Status> {
        let request = request.into_inner();
        let rows = page_rows(request.page_size)?;
        let after = after(&request.page_token)?.unwrap_or(0);
        let (view, header) = self.0.reads.view_with_header(request.read.as_ref()).await?;
        let meant = request.collection.as_ref();
        let id = meant.map(|meant| find(&view.state, Some(meant))).transpose()?;
        let wanted = |replica: &&Arc<state::loads::replica::Replica>| {
            replica.replica.0 > after && id.is_none_or(|id| replica.collection == id)
        };
        let found = view.state.replicas().filter(wanted);
        let found = found.map(|replica| replicas::replica(&view.state, replica));
        let (replicas, next_page_token) = page(rows, found, |row| row.replica_id);
        Ok(Response::new(v1::ListReplicasResponse { header, replicas, next_page_token }))
    }
}
