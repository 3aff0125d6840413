//! The port for clients and workers: which services it has, behind the gate.

use std::sync::Arc;

use coordinator::port::{self, Guard, Port};
use net::host::Listener;
use proto::v1::admin_service_server::AdminServiceServer;
use proto::v1::browse_service_server::BrowseServiceServer;
use proto::v1::channel_service_server::ChannelServiceServer;
use proto::v1::collection_service_server::CollectionServiceServer;
use proto::v1::event_service_server::EventServiceServer;
use proto::v1::garbage_service_server::GarbageServiceServer;
use proto::v1::history_service_server::HistoryServiceServer;
use proto::v1::key_space_service_server::KeySpaceServiceServer;
use proto::v1::milvus_service_server::MilvusServiceServer;
use proto::v1::node_service_server::NodeServiceServer;
use proto::v1::placement_service_server::PlacementServiceServer;
use proto::v1::resource_group_service_server::ResourceGroupServiceServer;
use proto::v1::user_service_server::UserServiceServer;
use tonic::service::Routes;
use tracing::warn;

use super::placement::{self, resource_groups};
use super::{
    ApiContext, admin, channels, collections, events, maintenance, nodes, roles, status, users,
};
use crate::{elements, garbage, health, key_space, limits, milvus, past};

/// What an operator needs to look at a fenced member, save its data and lift the fence.
const WHILE_FENCED: &str = "Identify GetVersion GetCaller GetStatus ListMembers GetWitness
    CheckHealth ListFindings DescribeMilvus Backup SaveSnapshot Unfence";

/// What `member` and a restore need besides, while the group waits for the raise of its level.
const BELOW_LEVEL: &str = "GetSettings ChangeMembers TransferLeader RaiseLevel GetOrigin LogIn
    Bootstrap BootstrapBesideBackup FindBackups Restore LocateMembers";

/// Serves the client port until the core stops.
pub async fn serve(listener: Listener, api: Arc<ApiContext>) {
    let (core, stop) = (Arc::clone(&api.core), api.core.stop.clone());
    let (health_reporter, health_service) = tonic_health::server::health_reporter();
    let described = || {
        tonic_reflection::server::Builder::configure()
            .register_encoded_file_descriptor_set(proto::FILE_DESCRIPTOR_SET)
            .register_encoded_file_descriptor_set(tonic_health::pb::FILE_DESCRIPTOR_SET)
    };
    // Older tools know only the first version of reflection.
    let (reflection, former) = match (described().build_v1(), described().build_v1alpha()) {
        (Ok(present), Ok(former)) => (present, former),
        (Err(error), _) | (_, Err(error)) => {
            warn!(%error, "the descriptor set is not readable; the client port stays closed");
            return;
        }
    };
    let follow = net::host::spawn(health::follow(health_reporter, Arc::clone(&api), stop.clone()));
    let services =
        services(&api).add_service(health_service).add_service(reflection).add_service(former);
    let (rules, not_admitted) = (roles::rules(), status::not_admitted);
    let port = Port {
        name: "client",
        rules,
        not_admitted,
        fenced,
        below_level,
        has_tls: true,
        is_lenient: false,
        holds_messages: true,
    };
    let front = Arc::new(|guard: Arc<Guard>, request| {
        past::within(elements::counted(request), |it| guard.call(it))
    });
    let rates = net::host::spawn(async move { api.rates.sample(&api.core).await });
    port::serve(&core, port, listener, services, front, stop).await;
    follow.abort();
    rates.abort();
}

/// Those of `quorate.v1`.
pub(crate) fn services(api: &Arc<ApiContext>) -> Routes {
    let max = limits::CLIENT_MESSAGE_BYTES_MAX;
    let nodes = NodeServiceServer::new(nodes::Nodes(Arc::clone(api)));
    let channels = ChannelServiceServer::new(channels::Channels(Arc::clone(api)));
    let events = EventServiceServer::new(events::Events::new(Arc::clone(api)));
    let collections = CollectionServiceServer::new(collections::Collections(Arc::clone(api)));
    let groups = ResourceGroupServiceServer::new(resource_groups::ResourceGroups(Arc::clone(api)));
    let placement = PlacementServiceServer::new(placement::Placement(Arc::clone(api)));
    let keys = KeySpaceServiceServer::new(key_space::KeySpace(Arc::clone(api)));
    Routes::new(nodes.max_decoding_message_size(max))
        .add_service(channels.max_decoding_message_size(max))
        .add_service(events.max_decoding_message_size(max))
        .add_service(collections.max_decoding_message_size(max))
        .add_service(groups.max_decoding_message_size(max))
        .add_service(placement.max_decoding_message_size(max))
        .add_service(keys.max_decoding_message_size(limits::IMPORT_MESSAGE_BYTES_MAX))
        .add_service(MilvusServiceServer::new(milvus::Inspector::new(Arc::clone(api))))
        .add_service(
            GarbageServiceServer::new(garbage::Garbage(Arc::clone(api)))
                .max_decoding_message_size(max),
        )
        .add_service(UserServiceServer::new(users::Users(Arc::clone(api))))
        .add_service(HistoryServiceServer::new(past::History(Arc::clone(api))))
        .add_service(maintenance::service(Arc::clone(api)))
        .add_service(
            AdminServiceServer::new(admin::Admin(Arc::clone(api))).max_decoding_message_size(max),
        )
        .add_service(BrowseServiceServer::new(crate::browse::Browse(Arc::clone(api))))
}

pub(crate) fn fenced(raft: &raft::Handle, path: &str) -> Option<tonic::Status> {
    (!is_listed(WHILE_FENCED, path)).then(|| status::no_leader(raft))
}

pub(crate) fn below_level(path: &str) -> Option<tonic::Status> {
    (!is_listed(WHILE_FENCED, path) && !is_listed(BELOW_LEVEL, path)).then(status::level_not_served)
}

fn is_listed(calls: &str, path: &str) -> bool {
    let call = path.rsplit('/').next();
    path.starts_with("/grpc.") || calls.split_whitespace().any(|listed| Some(listed) == call)
}
