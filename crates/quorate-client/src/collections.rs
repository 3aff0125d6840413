//! Calls of CollectionService: the catalogue, loads, where collections are served.
//! Retries are in call.rs, puts in served.rs, and the watch of shard leaders in leaders.rs.
//! Called by the command line, the tests, query nodes and proxies.

use crate::call::{pages, reads, writes};
use crate::proto;
use crate::proto::collection_service_client::CollectionServiceClient;

reads! { CollectionServiceClient:
    /// One page of the collections.
    list_collections(ListCollectionsRequest) -> ListCollectionsResponse;
    /// One page of the databases.
    list_databases(ListDatabasesRequest) -> ListDatabasesResponse;
    /// One collection with partitions, channels, targets, replicas and progress.
    describe_collection(DescribeCollectionRequest) -> DescribeCollectionResponse;
    /// One page of the segments of a collection.
    list_segments(ListSegmentsRequest) -> ListSegmentsResponse;
    /// How far loads are, and why one does not go on.
    get_load_progress(GetLoadProgressRequest) -> GetLoadProgressResponse;
    /// How far the partitions of a collection are.
    get_partition_states(GetPartitionStatesRequest) -> GetPartitionStatesResponse;
    /// Which nodes lead the shards of a collection; `shard_leaders` keeps the answers.
    get_shard_leaders(GetShardLeadersRequest) -> GetShardLeadersResponse;
    /// What the leader of a shard has to know; the agent of a query node fetches it by itself.
    get_shard_view(GetShardViewRequest) -> GetShardViewResponse;
    /// One page of the replicas.
    list_replicas(ListReplicasRequest) -> ListReplicasResponse;
    /// Items that were being loaded when a node died.
    list_suspects(ListSuspectsRequest) -> ListSuspectsResponse;
}

writes! { CollectionServiceClient:
    /// Creates a collection, changes nothing if it is there already, or refuses.
    create_collection(CreateCollectionRequest) -> CreateCollectionResponse;
    /// Changes the name of a collection, and nothing else.
    rename_collection(RenameCollectionRequest) -> RenameCollectionResponse;
    /// Points an alias at a collection, or removes it.
    set_alias(SetAliasRequest) -> SetAliasResponse;
    /// Releases and drops a collection, if asked with its data channels.
    drop_collection(DropCollectionRequest) -> DropCollectionResponse;
    /// Marks a collection or a database as loaded on demand, or removes the mark.
    set_on_demand(SetOnDemandRequest) -> SetOnDemandResponse;
    /// Has the quarantined items of a collection tried again now.
    retry_quarantined(RetryQuarantinedRequest) -> RetryQuarantinedResponse;
    /// Changes the segments and the position of a channel, if the claim names its owner. Workers
    /// use [`crate::agent::SessionHandle::publish`], which keeps the sequence.
    publish_segments(PublishSegmentsRequest) -> PublishSegmentsResponse;
    /// Hands out ids that nobody else gets.
    allocate_ids(AllocateIdsRequest) -> AllocateIdsResponse;
    /// Asks for a collection, or partitions of it, to be served.
    load_collection(LoadCollectionRequest) -> LoadCollectionResponse;
    /// Ends that.
    release_collection(ReleaseCollectionRequest) -> ReleaseCollectionResponse;
    /// Another number of replicas or other groups for loaded collections.
    update_load(UpdateLoadRequest) -> UpdateLoadResponse;
    /// Loads a partition that was created after its collection was loaded.
    sync_partition(SyncPartitionRequest) -> SyncPartitionResponse;
    /// Makes the next target anew.
    refresh_target(RefreshTargetRequest) -> RefreshTargetResponse;
}

/// Names a collection by its id.
pub fn collection_numbered(collection_id: u64) -> proto::CollectionRef {
    proto::CollectionRef { collection_id, ..proto::CollectionRef::default() }
}

/// Names a collection of the default database by its name or alias.
pub fn collection_named(name: impl Into<String>) -> proto::CollectionRef {
    proto::CollectionRef { name: name.into(), ..proto::CollectionRef::default() }
}

pages! {
    /// All collections, page by page.
    pub async fn all_collections = list_collections(ListCollectionsRequest)
        -> CollectionSummary in collections;
    /// All databases, page by page.
    pub async fn all_databases = list_databases(ListDatabasesRequest)
        -> DatabaseSummary in databases;
    /// All segments that match, page by page.
    pub async fn all_segments = list_segments(ListSegmentsRequest) -> Segment in segments;
    /// All replicas that match, page by page.
    pub async fn all_replicas = list_replicas(ListReplicasRequest) -> Replica in replicas;
}
