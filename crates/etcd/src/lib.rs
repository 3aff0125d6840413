//! The service that clients of etcd use. Any member answers all of it: what must be written goes to
//! the leader inside the group. Nothing is decided here: the state keeps keys, leases and history.

mod alarms;
mod auth;
mod cluster;
mod errors;
mod forwarded;
#[doc(hidden)]
pub mod fuzz;
mod hash;
mod importing;
mod kv;
mod lease;
mod lease_ration;
mod members;
mod memory;
mod port;
mod queue;
pub mod reasons;
mod request;
mod response;
mod roles;
mod sizes;
mod snapshot;
mod space;
mod transaction;
mod unserved;
mod watch;
mod wire;

use std::sync::Arc;

use coordinator::view::View;
use coordinator::{Core, limits};
use milvus_guard::Guard;
use net::Remote;
use net::host::Listener;
use proto::etcdserverpb as pb;
use state::auth::Rights;
use state::{State, level};
use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;
use tonic::Status;
use tonic::service::Routes;
use tracing::info;

pub use self::forwarded::EtcdDoor;
pub use self::memory::warn_unless_quota_fits;
pub use self::port::Metrics;
pub use self::port::traffic::{Calls, Traffic};

/// Under this name the members tell each other where their clients of etcd connect.
pub const SERVICE: &str = "etcd";

/// What every call of this service needs.
#[derive(Debug, Clone)]
struct Etcd(Arc<Parts>);

impl std::ops::Deref for Etcd {
    type Target = Parts;

    fn deref(&self) -> &Parts {
        &self.0
    }
}

#[derive(Debug)]
struct Parts {
    core: Arc<Core>,
    /// Cancelled when the port closes.
    stop: CancellationToken,
    hub: Arc<watch::Hub>,
    turns: Arc<wire::Turns>,
    snapshots: Arc<Semaphore>,
    guard: Arc<Guard>,
    lease_ration: lease_ration::LeaseRation,
}

impl Etcd {
    fn new(core: Arc<Core>, door: &EtcdDoor, stop: CancellationToken) -> Self {
        let hub = watch::Hub::start(&core.views, core.budget.clone(), stop.clone());
        let (turns, guard) = (wire::Turns::new(&core.budget), Arc::clone(&door.guard));
        let snapshots = Arc::new(Semaphore::new(snapshot::AT_ONCE));
        let lease_ration = lease_ration::LeaseRation::default();
        Self(Arc::new(Parts { core, stop, hub, turns, snapshots, guard, lease_ration }))
    }

    /// The current caller's request does not fit into the memory.
    fn lacks_memory(&self, shortage: ::memory::Shortage) -> Status {
        errors::not_admitted(&self.core.gate.lacks_memory(shortage))
    }

    /// For the answer to a request of the current caller.
    fn outgoing(&self, request: &tonic::Extensions) -> wire::Outgoing {
        self.outgoing_to(request.get().unwrap_or(&Remote::UNKNOWN))
    }

    fn outgoing_to(&self, remote: &Remote) -> wire::Outgoing {
        wire::Outgoing::new(self.turns.pace(), remote.account.clone())
    }

    /// The head of an answer: who gives it, and where the key space was.
    fn header(&self, of_answer: Option<pb::ResponseHeader>) -> Option<pb::ResponseHeader> {
        let (cluster, member_id, raft_term) = self.core.raft.identity();
        Some(pb::ResponseHeader {
            cluster_id: cluster.as_ref().map_or(0, number),
            member_id,
            revision: of_answer.unwrap_or_default().revision,
            raft_term,
        })
    }

    /// A view in which everything is that was acknowledged before this call.
    async fn fresh(&self) -> Result<View, Status> {
        self.opened().await?;
        importing::check(self.confirmed().await?)
    }

    /// The same, also during an import: for what is not about keys.
    async fn confirmed(&self) -> Result<View, Status> {
        let view = fresh(&self.core).await?;
        self.confirm().map(|()| view)
    }

    /// The view for a read, if the caller's rights in it are enough.
    async fn view(
        &self,
        serializable: bool,
        enough: impl Fn(Rights<'_>) -> bool + Copy,
    ) -> Result<View, Status> {
        let view = if serializable {
            self.permit(enough).await?;
            self.present()?
        } else {
            self.fresh().await?
        };
        self.check(&view.state, enough).map(|()| view)
    }

    /// What this member has.
    fn present(&self) -> Result<View, Status> {
        importing::check(self.applied()?)
    }

    /// The same, also during an import.
    fn applied(&self) -> Result<View, Status> {
        let view = self.core.views.now();
        check_level(&view.state)?;
        Ok(view)
    }
}

#[tonic::async_trait]
impl milvus_guard::Port for Etcd {
    fn core(&self) -> &Core {
        &self.core
    }

    async fn fresh(&self) -> Result<View, Status> {
        Self::fresh(self).await
    }
}

async fn fresh(core: &Core) -> Result<View, Status> {
    let index = Box::pin(core.raft.read_index()).await.map_err(|error| errors::read(&error))?;
    let view = core.views.at_index(index, limits::READ_WAIT_MAX).await;
    let view = view.map_err(|_| errors::timed_out())?;
    check_level(&view.state)?;
    Ok(view)
}

/// Half of the random bytes that name a group: clients only compare it.
fn number(cluster: &raft::ClusterId) -> u64 {
    cluster.as_str().get(..16).and_then(|half| u64::from_str_radix(half, 16).ok()).unwrap_or(0)
}

fn check_level(state: &State) -> Result<(), Status> {
    // A member that has applied nothing yet does not know the level of its group.
    if state.leader().term.0 == 0 || state.level() < level::SERVED {
        return Err(errors::no_leader());
    }
    Ok(())
}

/// Serves the etcd port until `stop`.
pub async fn serve(
    listener: Listener,
    core: Arc<Core>,
    door: &EtcdDoor,
    metrics: Metrics,
    stop: CancellationToken,
) {
    let told = net::host::spawn(log_opening(Arc::clone(&core)));
    core.lease_connections.count_until(stop.clone());
    let etcd = Etcd::new(Arc::clone(&core), door, stop.clone());
    let services = Routes::new(wire::Server::<auth::Auth>::new(&etcd))
        .add_service(wire::Server::<watch::Watch>::new(&etcd))
        .add_service(wire::Server::<lease::Lease>::new(&etcd))
        .add_service(pb::cluster_server::ClusterServer::new(etcd.clone()))
        .add_service(pb::maintenance_server::MaintenanceServer::new(etcd.clone()));
    port::serve(etcd, listener, services, metrics).await;
    told.abort();
}

async fn log_opening(core: Arc<Core>) {
    let mut views = core.views.subscribe();
    if views.wait_for(|view| view.state.level() >= level::SERVED).await.is_ok() {
        info!("etcd clients are served");
    }
}
