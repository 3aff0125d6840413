//! The service that clients of etcd use. Any member answers all of it: what must be written goes to
//! the leader inside the group. Nothing is decided here: the state keeps keys, leases and history.

mod auth;
mod cluster;
pub(crate) mod errors;
mod kv;
mod lease;
pub(crate) mod request;
pub(crate) mod response;
mod watch;

use std::sync::Arc;
use std::time::Duration;

use proto::etcdserverpb as pb;
use raft::host::Listener;
use state::State;
use state::level;
use tokio_util::sync::CancellationToken;
use tonic::Status;
use tonic::transport::Server;
use tracing::{info, warn};

use crate::access::layer::{Guard, Port};
use crate::api::{ApiContext, unserved};
use crate::limits;
use crate::view::View;

/// Largest message that is read at all: well above the largest write, so that one which is too
/// large is refused with the words that clients know.
const REQUEST_BYTES_MAX: usize = 8 * 1024 * 1024;
/// Under this name the members tell each other where their clients of etcd connect.
pub(crate) const SERVICE: &str = "etcd";
const KEEP_ALIVE: Duration = Duration::from_secs(5);

/// What every call of this service needs.
#[derive(Debug, Clone)]
struct Etcd {
    api: Arc<ApiContext>,
    /// Cancelled when the port closes.
    stop: CancellationToken,
}

impl Etcd {
    /// The head of an answer: who gives it, and where the key space was.
    fn header(&self, of_answer: Option<pb::ResponseHeader>) -> Option<pb::ResponseHeader> {
        let place = self.api.raft.place();
        Some(pb::ResponseHeader {
            cluster_id: place.cluster_id.as_ref().map_or(0, number),
            member_id: place.member,
            revision: of_answer.unwrap_or_default().revision,
            raft_term: place.term,
        })
    }

    /// A view in which everything is that was acknowledged before this call.
    async fn fresh(&self) -> Result<View, Status> {
        let index = self.api.raft.read_index().await.map_err(|error| errors::read(&error))?;
        let view = self.api.views.at_index(index, limits::READ_WAIT_MAX).await;
        let view = view.map_err(|_| errors::timed_out())?;
        check_level(&view.state)?;
        Ok(view)
    }

    /// What this member has.
    fn present(&self) -> Result<View, Status> {
        let view = self.api.views.now();
        check_level(&view.state)?;
        Ok(view)
    }
}

/// Half of the random bytes that name a group: clients only compare it.
fn number(cluster: &raft::ClusterId) -> u64 {
    cluster.as_str().get(..16).and_then(|half| u64::from_str_radix(half, 16).ok()).unwrap_or(0)
}

fn check_level(state: &State) -> Result<(), Status> {
    // A member that has applied nothing yet does not know the level of its group.
    if state.leader().term.0 == 0 {
        return Err(errors::no_leader());
    }
    if state.level() < level::KEYS { Err(errors::level_too_low(state.level())) } else { Ok(()) }
}

/// Serves the port for clients of etcd until `stop`.
pub(crate) async fn serve(listener: Listener, api: Arc<ApiContext>, stop: CancellationToken) {
    let told = tokio::spawn(tell_level(Arc::clone(&api)));
    let guard = Guard(Arc::clone(&api.gate), Port::Etcd);
    let incoming = api.gate.incoming(listener, tls::Protocol::Grpc);
    let etcd = Etcd { api, stop: stop.clone() };
    let auth = pb::auth_server::AuthServer::new(etcd.clone());
    let kv = pb::kv_server::KvServer::new(etcd.clone());
    let watch = pb::watch_server::WatchServer::new(etcd.clone());
    let lease = pb::lease_server::LeaseServer::new(etcd.clone());
    let cluster = pb::cluster_server::ClusterServer::new(etcd.clone());
    let maintenance = pb::maintenance_server::MaintenanceServer::new(etcd);
    let served = Server::builder()
        .layer(unserved::plainly())
        .layer(guard)
        .http2_keepalive_interval(Some(KEEP_ALIVE))
        .http2_keepalive_timeout(Some(KEEP_ALIVE))
        .initial_stream_window_size(limits::STREAM_WINDOW_BYTES)
        .initial_connection_window_size(limits::CONNECTION_WINDOW_BYTES)
        .max_concurrent_streams(Some(limits::STREAMS_MAX))
        .add_service(kv.max_decoding_message_size(REQUEST_BYTES_MAX))
        .add_service(auth)
        .add_service(watch)
        .add_service(lease)
        .add_service(cluster)
        .add_service(maintenance)
        .serve_with_incoming_shutdown(incoming, stop.cancelled_owned())
        .await;
    if let Err(error) = served {
        warn!(%error, "the port for clients of etcd failed");
    }
    told.abort();
}

/// A group of an older level refuses every call; whoever set the port learns here what to do.
async fn tell_level(api: Arc<ApiContext>) {
    let mut views = api.views.subscribe();
    let in_group = |view: &View| view.state.leader().term.0 > 0;
    let Ok(level) = views.wait_for(in_group).await.map(|view| view.state.level()) else { return };
    if level < level::KEYS && views.wait_for(|view| view.state.revision().count() > 1).await.is_ok()
    {
        let present = api.views.now().state.level();
        if present < level::KEYS {
            warn!("etcd_listen is set, but {}", errors::level_too_low(present).message());
        }
    }
    if views.wait_for(|view| view.state.level() >= level::KEYS).await.is_ok() {
        info!("clients of etcd are served");
    }
}
