//! The simulated cluster behind real gRPC on loopback: query nodes, and one process that is root
//! and data coordinator.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};

use prost::Message as _;
use proto::milvus::common::{KeyValuePair, Status};
use proto::milvus::data::data_coord_server::{DataCoord, DataCoordServer};
use proto::milvus::data::{
    GetRecoveryInfoRequestV2, GetRecoveryInfoResponseV2, GetSegmentInfoRequest,
    GetSegmentInfoResponse, SegmentInfo, VchannelInfo,
};
use proto::milvus::index::{
    DescribeIndexRequest, DescribeIndexResponse, GetIndexInfoRequest, GetIndexInfoResponse,
    IndexInfo,
};
use proto::milvus::milvus::{
    DescribeCollectionRequest, DescribeCollectionResponse, GetMetricsRequest, GetMetricsResponse,
    ShowPartitionsRequest, ShowPartitionsResponse,
};
use proto::milvus::query::query_node_server::{QueryNode, QueryNodeServer};
use proto::milvus::query::{
    GetDataDistributionRequest, GetDataDistributionResponse, LoadPartitionsRequest,
    LoadSegmentsRequest, ReleasePartitionsRequest, ReleaseSegmentsRequest, SyncDistributionRequest,
    UnsubDmChannelRequest, WatchDmChannelsRequest,
};
use proto::milvus::rootcoord::root_coord_server::{RootCoord, RootCoordServer};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tokio::net::TcpListener;
use tokio::runtime::{Builder, Runtime};
use tonic::transport::Server;
use tonic::transport::server::TcpIncoming;
use tonic::{Request, Response};

use crate::world::{Outcome, World};

type Answer<T> = Result<Response<T>, tonic::Status>;

pub(crate) const FIRST_PARTITION: i64 = 7;

/// One collection.
#[derive(Debug, Clone, Default)]
pub(crate) struct Stored {
    pub collection: i64,
    /// With their sealed segments, which are all in the first partition.
    pub channels: BTreeMap<String, Vec<i64>>,
    pub partitions: Vec<i64>,
    /// The root coordinator runs one task at a time, questions among them.
    pub task: Arc<tokio::sync::Mutex<()>>,
}

fn refused(code: i32, reason: &str) -> Status {
    Status { error_code: 1, code, reason: reason.to_owned(), ..Status::default() }
}

fn status(outcome: Outcome) -> Answer<Status> {
    Ok(Response::new(outcome.map_or_else(|why| refused(503, &why), |()| Status::default())))
}

/// A query node.
pub(crate) struct Served {
    pub server: i64,
    pub world: Arc<Mutex<World>>,
}

impl Served {
    /// Calls name the node they mean; another one says so.
    fn check(&self, base: Option<&proto::milvus::common::MsgBase>) -> Result<(), tonic::Status> {
        let meant = base.expect("every call has a base").target_id;
        assert_eq!(meant, self.server, "a call for another node");
        Ok(())
    }
}

#[tonic::async_trait]
impl QueryNode for Served {
    async fn watch_dm_channels(&self, request: Request<WatchDmChannelsRequest>) -> Answer<Status> {
        let asked = request.into_inner();
        self.check(asked.base.as_ref())?;
        let meta = asked.load_meta.expect("load_meta is set");
        assert_eq!((meta.metric_type.as_str(), &asked.schema[..]), ("L2", &b"a schema"[..]));
        let info = VchannelInfo::decode(asked.infos[0].clone()).expect("a channel");
        let channel = (asked.collection_id, info.channel_name.as_str());
        let mut world = self.world.lock().unwrap();
        status(world.watch(
            self.server,
            channel,
            &info.unflushed_segment_ids,
            (asked.version, &meta.partition_i_ds),
        ))
    }

    async fn unsub_dm_channel(&self, request: Request<UnsubDmChannelRequest>) -> Answer<Status> {
        let asked = request.into_inner();
        self.check(asked.base.as_ref())?;
        status(self.world.lock().unwrap().unwatch(self.server, &asked.channel_name))
    }

    async fn load_segments(&self, request: Request<LoadSegmentsRequest>) -> Answer<Status> {
        let asked = request.into_inner();
        self.check(asked.base.as_ref())?;
        assert!(asked.need_transfer && asked.infos.len() == 1 && !asked.delta_positions.is_empty());
        let info = &asked.infos[0];
        let segment = (info.insert_channel.as_str(), info.segment_id);
        let mut world = self.world.lock().unwrap();
        let partitions = asked.load_meta.expect("load_meta is set").partition_i_ds;
        status(world.load(
            self.server,
            asked.dst_node_id,
            segment,
            asked.version,
            Some(&partitions),
        ))
    }

    async fn load_partitions(&self, request: Request<LoadPartitionsRequest>) -> Answer<Status> {
        let asked = request.into_inner();
        self.check(asked.base.as_ref())?;
        let mut world = self.world.lock().unwrap();
        let done = world.list(self.server, asked.collection_id, &asked.partition_i_ds, &[]);
        Ok(Response::new(done.map_or_else(|why| refused(101, &why), |()| Status::default())))
    }

    async fn release_partitions(
        &self,
        request: Request<ReleasePartitionsRequest>,
    ) -> Answer<Status> {
        let asked = request.into_inner();
        self.check(asked.base.as_ref())?;
        let mut world = self.world.lock().unwrap();
        let _ = world.list(self.server, asked.collection_id, &[], &asked.partition_i_ds);
        status(Ok(()))
    }

    async fn release_segments(&self, request: Request<ReleaseSegmentsRequest>) -> Answer<Status> {
        let asked = request.into_inner();
        self.check(asked.base.as_ref())?;
        assert_eq!(asked.scope, 3, "nothing grows here");
        let leader = asked.need_transfer.then_some(self.server);
        let mut world = self.world.lock().unwrap();
        for segment in &asked.segment_i_ds {
            let segment = (asked.collection_id, asked.shard.as_str(), *segment);
            if let Err(why) = world.release(leader, asked.node_id, segment) {
                return status(Err(why));
            }
        }
        status(Ok(()))
    }

    async fn get_metrics(&self, _: Request<GetMetricsRequest>) -> Answer<GetMetricsResponse> {
        let response = r#"{"hardware_infos":{"memory":1000000000,"cpu_core_count":2}}"#.to_owned();
        let status = Some(Status::default());
        Ok(Response::new(GetMetricsResponse { status, response, component_name: String::new() }))
    }

    async fn get_data_distribution(
        &self,
        request: Request<GetDataDistributionRequest>,
    ) -> Answer<GetDataDistributionResponse> {
        self.check(request.into_inner().base.as_ref())?;
        let found = self.world.lock().unwrap().distribution(self.server);
        found.map(Response::new).ok_or_else(|| tonic::Status::unavailable("ended"))
    }

    async fn sync_distribution(&self, request: Request<SyncDistributionRequest>) -> Answer<Status> {
        let asked = request.into_inner();
        self.check(asked.base.as_ref())?;
        let mut world = self.world.lock().unwrap();
        for action in &asked.actions {
            let done = match action.r#type {
                0 => world.forget(self.server, &asked.channel, (action.segment_id, action.node_id)),
                1 => {
                    let segment = (asked.channel.as_str(), action.segment_id);
                    world.load(self.server, action.node_id, segment, action.version, None)
                }
                3 => world.show(
                    self.server,
                    &asked.channel,
                    action.target_version,
                    &action.sealed_in_target,
                    &action.growing_in_target,
                    &action.dropped_in_target,
                ),
                other => panic!("action {other}"),
            };
            if let Err(why) = done {
                return status(Err(why));
            }
        }
        status(Ok(()))
    }
}

/// Root and data coordinator.
#[derive(Clone)]
pub(crate) struct Coordinators(pub Arc<Mutex<Stored>>);

impl Coordinators {
    fn segment(&self, id: i64) -> Option<SegmentInfo> {
        let stored = self.0.lock().unwrap();
        let channel = stored.channels.iter().find(|(_, segments)| segments.contains(&id))?.0;
        Some(SegmentInfo {
            id,
            collection_id: stored.collection,
            partition_id: FIRST_PARTITION,
            insert_channel: channel.clone(),
            num_of_rows: 1,
            ..SegmentInfo::default()
        })
    }
}

#[tonic::async_trait]
impl RootCoord for Coordinators {
    async fn describe_collection(
        &self,
        request: Request<DescribeCollectionRequest>,
    ) -> Answer<DescribeCollectionResponse> {
        let asked = request.into_inner();
        assert!(asked.base.is_some(), "the root coordinator would end of a nil pointer");
        let stored = self.0.lock().unwrap().clone();
        drop(stored.task.lock().await);
        if asked.collection_id != stored.collection {
            let status = Some(refused(100, "collection not found"));
            return Ok(Response::new(DescribeCollectionResponse { status, ..Default::default() }));
        }
        Ok(Response::new(DescribeCollectionResponse {
            status: Some(Status::default()),
            schema: b"a schema"[..].into(),
            collection_id: stored.collection,
            virtual_channel_names: stored.channels.into_keys().collect(),
            collection_name: "books".to_owned(),
            ..DescribeCollectionResponse::default()
        }))
    }

    async fn show_partitions(
        &self,
        request: Request<ShowPartitionsRequest>,
    ) -> Answer<ShowPartitionsResponse> {
        assert!(request.into_inner().base.is_some());
        let task = Arc::clone(&self.0.lock().unwrap().task);
        drop(task.lock().await);
        let partition_i_ds = self.0.lock().unwrap().partitions.clone();
        Ok(Response::new(ShowPartitionsResponse {
            status: Some(Status::default()),
            partition_names: partition_i_ds.iter().map(|id| format!("p{id}")).collect(),
            partition_i_ds,
        }))
    }
}

#[tonic::async_trait]
impl DataCoord for Coordinators {
    async fn get_recovery_info_v2(
        &self,
        _: Request<GetRecoveryInfoRequestV2>,
    ) -> Answer<GetRecoveryInfoResponseV2> {
        let stored = self.0.lock().unwrap().clone();
        let ids: Vec<i64> = stored.channels.values().flatten().copied().collect();
        let channels = stored.channels.into_iter().map(|(channel_name, flushed_segment_ids)| {
            VchannelInfo { channel_name, flushed_segment_ids, ..VchannelInfo::default() }
        });
        Ok(Response::new(GetRecoveryInfoResponseV2 {
            status: Some(Status::default()),
            channels: channels.collect(),
            segments: ids.into_iter().filter_map(|id| self.segment(id)).collect(),
        }))
    }

    async fn get_segment_info(
        &self,
        request: Request<GetSegmentInfoRequest>,
    ) -> Answer<GetSegmentInfoResponse> {
        let ids = request.into_inner().segment_i_ds;
        let infos = ids.into_iter().filter_map(|id| self.segment(id));
        Ok(Response::new(GetSegmentInfoResponse {
            status: Some(Status::default()),
            infos: infos.map(|info| info.encode_to_vec().into()).collect(),
            channel_checkpoint: Default::default(),
        }))
    }

    async fn describe_index(
        &self,
        _: Request<DescribeIndexRequest>,
    ) -> Answer<DescribeIndexResponse> {
        let param = KeyValuePair { key: "metric_type".to_owned(), value: "L2".to_owned() };
        let index = IndexInfo { index_params: vec![param], ..IndexInfo::default() };
        let index_infos = vec![index.encode_to_vec().into()];
        Ok(Response::new(DescribeIndexResponse { status: Some(Status::default()), index_infos }))
    }

    async fn get_index_infos(
        &self,
        _: Request<GetIndexInfoRequest>,
    ) -> Answer<GetIndexInfoResponse> {
        let status = Some(refused(700, "index not found"));
        Ok(Response::new(GetIndexInfoResponse { status, ..GetIndexInfoResponse::default() }))
    }
}

async fn listen() -> (TcpListener, SocketAddr) {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let address = listener.local_addr().expect("it is bound");
    (listener, address)
}

/// Starts a query node in a runtime of its own: to end that closes its connections, as a kill does.
pub(crate) fn start_node(node: Served) -> (SocketAddr, Runtime) {
    // Dozens of clusters run side by side, and the usual soft limit is 1,024 open files.
    let maximum = getrlimit(Resource::Nofile).maximum;
    setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum }).expect("within the limit");
    let runtime = Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
    let (told, address) = std::sync::mpsc::sync_channel(1);
    let served = Server::builder().add_service(QueryNodeServer::new(node));
    runtime.spawn(async move {
        let (listener, address) = listen().await;
        told.send(address).unwrap();
        served.serve_with_incoming(TcpIncoming::from(listener)).await.expect("serves");
    });
    (address.recv().unwrap(), runtime)
}

/// Starts root and data coordinator.
pub(crate) async fn start_coordinators(coordinators: Coordinators) -> SocketAddr {
    let (listener, address) = listen().await;
    let served = Server::builder()
        .add_service(RootCoordServer::new(coordinators.clone()))
        .add_service(DataCoordServer::new(coordinators));
    tokio::spawn(async move {
        served.serve_with_incoming(TcpIncoming::from(listener)).await.expect("serves");
    });
    address
}
