//! The port where Milvus finds its query coordinator. The service is that of the crate milvus; here
//! it gets what it needs of this member. The part that drives nodes is in `leader::milvus`.

mod member;

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use milvus::inspection;
use proto::milvus::query::query_coord_server::QueryCoordServer;
use raft::host::Listener;
use state::keys::record::LeaseId;
use state::{State, level};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tonic::transport::Server;
use tracing::warn;

use crate::access::layer::{Guard, Port};
use crate::api::{ApiContext, unserved};
use crate::leader::lock;
use crate::limits;
pub(crate) use member::Member;

const KEEP_ALIVE: Duration = Duration::from_secs(5);

/// What a member knows of the cluster that it coordinates.
#[derive(Debug)]
pub(crate) struct Place {
    /// Set while this member leads.
    pub(crate) leader: watch::Sender<Option<Arc<milvus::Leader<Member>>>>,
    /// Leases whose clients closed their connection, as the leader was told.
    unattended: Mutex<BTreeSet<i64>>,
}

impl Place {
    /// A leadership begins or ends; nothing is known of what clients did before.
    pub(crate) fn seat(&self, leader: Option<Arc<milvus::Leader<Member>>>) {
        lock(&self.unattended).clear();
        self.leader.send_replace(leader);
    }

    /// The clients of these leases were heard.
    pub(crate) fn renewed(&self, state: &Arc<State>, leases: &[i64]) {
        let Some(leader) = self.leader.borrow().clone() else { return };
        lock(&self.unattended).retain(|lease| !leases.contains(lease));
        let (state, leases) = (Arc::clone(state), leases.to_vec());
        // A node that comes back from silence waits for the log; renewals don't.
        tokio::spawn(async move {
            for lease in leases {
                for key in state.keys().keys_of(LeaseId(lease)) {
                    leader.renewed(key).await;
                }
            }
        });
    }

    /// The clients of these leases closed the connection by which they renewed them.
    pub(crate) fn left(&self, leases: Vec<i64>) {
        if self.leader.borrow().is_some() {
            lock(&self.unattended).extend(leases);
        }
    }

    /// Whether that is the last that was heard of a lease.
    fn is_left(&self, lease: LeaseId) -> bool {
        lock(&self.unattended).contains(&lease.0)
    }
}

impl Default for Place {
    fn default() -> Self {
        Self { leader: watch::Sender::new(None), unattended: Mutex::default() }
    }
}

/// Why the catalogue does not follow Milvus, as the leader knows it; none: it does, or the leader
/// has not said so in time.
pub(crate) async fn staleness(api: &ApiContext, state: &State, within: Duration) -> Option<String> {
    let leader = api.milvus.leader.borrow().clone();
    if let Some(leader) = leader {
        return leader.staleness();
    }
    if state.level() < level::MILVUS_LOADS || state.load_count() == 0 {
        return None;
    }
    let answer = tokio::time::timeout(within, member::ask(api, inspection::staleness_request()));
    inspection::staleness(answer.await.ok()?.ok()?)
}

/// Serves processes of Milvus until `stop`.
pub(crate) async fn serve(
    listener: Listener,
    api: Arc<ApiContext>,
    root: String,
    stop: CancellationToken,
) {
    let guard = Guard(Arc::clone(&api.gate), Port::Milvus);
    let incoming = listener.incoming(None, tls::Protocol::Grpc, api.gate.connections.clone());
    let service = milvus::Service::new(Arc::new(Member { api }), root);
    let served = Server::builder()
        .layer(unserved::plainly())
        .layer(guard)
        .http2_keepalive_interval(Some(KEEP_ALIVE))
        .http2_keepalive_timeout(Some(KEEP_ALIVE))
        .max_concurrent_streams(Some(limits::STREAMS_MAX))
        .add_service(QueryCoordServer::new(service))
        .serve_with_incoming_shutdown(incoming, stop.cancelled_owned())
        .await;
    if let Err(error) = served {
        warn!(%error, "the port for Milvus failed");
    }
}
