//! The one way in which a door opens a gRPC port: behind the gate, with the same keep-alive and
//! flow control. The server is compiled here once, not for each door.

mod guard;
mod times;
mod unserved;

use std::sync::Arc;
use std::time::Duration;

use net::host::Listener;
use net::tls::Protocol;
use tokio_util::sync::CancellationToken;
use tonic::Status;
use tonic::service::Routes;
use tonic::transport::Server;
use tracing::warn;

use self::guard::Guard;
pub use self::times::CallTimes;
use crate::access::refusal::Refusal;
use crate::access::rules::Rules;
use crate::{Core, limits};

const KEEP_ALIVE: Duration = Duration::from_secs(5);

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
}

/// Serves these services until `stop`.
pub async fn serve(
    core: &Core,
    port: Port,
    listener: Listener,
    services: Routes,
    stop: CancellationToken,
) {
    let (name, gate) = (port.name, Arc::clone(&core.gate));
    let tls = gate.tls.clone().filter(|_| port.has_tls);
    let incoming = listener.incoming(tls, Protocol::Grpc, gate.connections.clone());
    let (raft, times) = (core.raft.clone(), Arc::clone(&core.call_times));
    let served = Server::builder()
        .layer(unserved::plainly())
        .layer(Guard { gate, port: Arc::new(port), raft, times })
        .http2_keepalive_interval(Some(KEEP_ALIVE))
        .http2_keepalive_timeout(Some(KEEP_ALIVE))
        .initial_stream_window_size(limits::STREAM_WINDOW_BYTES)
        .initial_connection_window_size(limits::CONNECTION_WINDOW_BYTES)
        .max_concurrent_streams(Some(limits::STREAMS_MAX))
        .add_routes(services)
        .serve_with_incoming_shutdown(incoming, stop.cancelled_owned())
        .await;
    if let Err(error) = served {
        warn!(%error, "the {name} port failed");
    }
}
