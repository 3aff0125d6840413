//! The one way in which a door opens a gRPC port: behind the gate, with the same flow control.
//! The server is compiled here once, not for each door.

mod authority;
mod guard;
pub mod schema;
mod times;
mod unserved;

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use futures::TryStreamExt;
use futures::future::{BoxFuture, FutureExt};
use net::host::Listener;
use net::tls::Protocol;
use tokio_util::sync::CancellationToken;
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::http::{Request, Response};
use tonic::service::Routes;
use tonic::transport::Server;
use tracing::warn;

use self::authority::AnyAuthority;
pub use self::guard::{Guard, PUBLIC_BYTES_MAX};
pub use self::times::CallTimes;
use crate::access::refusal::Refusal;
use crate::access::rules::Rules;
use crate::{Core, limits};

const KEEP_ALIVE: Duration = Duration::from_secs(5);
/// How long a ping may go unanswered on a lenient port. It is still sent as often: TCP then finds
/// a machine that is gone or has restarted, and the connection of a dead process closes at once.
const STANDSTILL_MAX: Duration = Duration::from_secs(2 * 3_600);

/// Gets every request of a port first, and reaches the services through the guard.
pub type Front =
    Arc<dyn Fn(Arc<Guard>, Request<Body>) -> BoxFuture<'static, Response<Body>> + Send + Sync>;

/// What differs between ports.
#[derive(Debug)]
pub struct Port {
    /// In the log and in metrics.
    pub name: &'static str,
    /// Who may make which call.
    pub rules: Rules,
    /// Words a refusal for the clients of this port.
    pub not_admitted: fn(&Refusal) -> Status,
    /// What a fenced member answers to the call with this path; none: it serves it.
    pub fenced: fn(&raft::Handle, &str) -> Option<Status>,
    /// False: it stays unencrypted on a member with TLS.
    pub has_tls: bool,
    /// It also takes HTTP/1.1 and any `:authority`, and keeps clients that stand still.
    pub is_lenient: bool,
}

/// Serves these services until `stop`.
pub async fn serve(
    core: &Core,
    port: Port,
    listener: Listener,
    routes: Routes,
    front: Front,
    stop: CancellationToken,
) {
    let (name, gate) = (port.name, Arc::clone(&core.gate));
    let tls = gate.tls.clone().filter(|_| port.has_tls);
    let is_lenient = port.is_lenient;
    let (protocol, patience) =
        if is_lenient { (Protocol::Both, STANDSTILL_MAX) } else { (Protocol::Grpc, KEEP_ALIVE) };
    let incoming = listener.incoming(tls, protocol, gate.connections.clone());
    let incoming = incoming.map_ok(move |connection| AnyAuthority::new(connection, is_lenient));
    let (raft, times) = (core.raft.clone(), Arc::clone(&core.call_times));
    let guard = Arc::new(Guard { routes: routes.prepare(), gate, port, raft, times });
    let service = tower::service_fn(move |request| {
        front(Arc::clone(&guard), request).map(Ok::<_, Infallible>)
    });
    let served = Server::builder()
        .accept_http1(is_lenient)
        .http2_keepalive_interval(Some(KEEP_ALIVE))
        .http2_keepalive_timeout(Some(patience))
        .initial_stream_window_size(limits::STREAM_WINDOW_BYTES)
        .initial_connection_window_size(limits::CONNECTION_WINDOW_BYTES)
        // A member that wakes from a pause finds all the calls that have timed out meanwhile.
        .http2_max_pending_accept_reset_streams(Some(1_024))
        .max_concurrent_streams(Some(limits::STREAMS_MAX))
        .serve_with_incoming_shutdown(service, incoming, stop.cancelled_owned())
        .await;
    if let Err(error) = served {
        warn!(%error, "the {name} port failed");
    }
}
