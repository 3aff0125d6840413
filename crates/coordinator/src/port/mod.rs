//! The one way in which a door opens a gRPC port: behind the gate, with the same flow control.
//! The server is compiled here once, not for each door.

mod authority;
mod connections;
mod deadline;
mod guard;
pub mod schema;
mod times;
mod unserved;

use std::sync::Arc;

use futures::future::BoxFuture;
use net::Remote;
use net::host::Listener;
use net::tls::Protocol;
use tokio_util::sync::CancellationToken;
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::http::{Request, Response};
use tonic::service::Routes;

#[doc(hidden)]
pub use self::authority::rewrite_authority;
pub use self::guard::{Admitted, GrpcBody, Guard, PUBLIC_BYTES_MAX};
pub use self::times::CallTimes;
use crate::Core;
use crate::access::refusal::Refusal;
use crate::access::rules::Rules;

pub type Answering = BoxFuture<'static, Response<Body>>;

/// Gets every request of a port first, and reaches the services through the guard.
pub trait Front: Send + Sync {
    /// The request has its [`Remote`] as an extension.
    fn answer(self: Arc<Self>, guard: Arc<Guard>, request: Request<Body>) -> Answering;

    /// Is asked first, to spare the busiest calls that extension. None: the request is untouched.
    fn shortcut(self: Arc<Self>, _: &Arc<Link>, _: &mut Request<Body>) -> Option<Answering> {
        None
    }
}

impl<F: Fn(Arc<Guard>, Request<Body>) -> Answering + Send + Sync> Front for F {
    fn answer(self: Arc<Self>, guard: Arc<Guard>, request: Request<Body>) -> Answering {
        self(guard, request)
    }
}

/// What the calls of one connection share.
#[derive(Debug)]
pub struct Link {
    pub guard: Arc<Guard>,
    pub remote: Remote,
}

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
    /// The same below the lowest level that is served.
    pub below_level: fn(&str) -> Option<Status>,
    /// False: it stays unencrypted on a member with TLS.
    pub has_tls: bool,
    /// It also takes HTTP/1.1 and any `:authority`, and keeps clients that stand still.
    pub is_lenient: bool,
    /// Its services hold whole messages, so the guard takes the memory for them.
    pub holds_messages: bool,
}

/// Serves these services until `stop`.
pub async fn serve(
    core: &Core,
    port: Port,
    listener: Listener,
    routes: Routes,
    front: Arc<dyn Front>,
    stop: CancellationToken,
) {
    let (gate, is_lenient) = (Arc::clone(&core.gate), port.is_lenient);
    let tls = gate.tls.clone().filter(|_| port.has_tls);
    let protocol = if is_lenient { Protocol::Both } else { Protocol::Grpc };
    let incoming = listener.incoming(tls, protocol, gate.connections.clone());
    let (raft, times) = (core.raft.clone(), Arc::clone(&core.call_times));
    let guard = Arc::new(Guard { routes: routes.prepare(), gate, port, raft, times });
    connections::serve(incoming, guard, front, stop.child_token()).await;
}
