//! Serves the connections of a port with hyper. tonic's server would put layers on top that we do
//! not use, and that allocate for every call.

use std::convert::Infallible;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures::{FutureExt, StreamExt};
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::server::conn::auto::Builder;
use net::fair::{self, Scheduler};
use net::host::{Connection, Incoming};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tonic::body::Body;
use tonic::codegen::http::Request;
use tonic::transport::server::Connected;
use tracing::debug;

use super::authority::AnyAuthority;
use super::{Answering, Front, Guard, Link, deadline};
use crate::limits;

const KEEP_ALIVE: Duration = Duration::from_secs(5);
/// How long a ping may go unanswered on a lenient port. It is still sent as often: TCP then finds
/// a machine that is gone or has restarted, and the connection of a dead process closes at once.
const STANDSTILL_MAX: Duration = Duration::from_secs(2 * 3_600);

/// After `stop` it closes the listener, and waits for the calls that are open.
pub(super) async fn serve(
    mut incoming: Incoming,
    guard: Arc<Guard>,
    front: Arc<dyn Front>,
    stop: CancellationToken,
) {
    let (open, stops) = (TaskTracker::new(), stop.drop_guard_ref());
    let scheduler = Arc::<Scheduler>::default();
    while let Some(accepted) = stop.run_until_cancelled(incoming.next()).await.flatten() {
        let Ok(connection) = accepted else { continue };
        let link = Arc::new(Link { guard: Arc::clone(&guard), remote: connection.connect_info() });
        let address = link.remote.address;
        let served = serve_one(connection, link, Arc::clone(&front), stop.child_token());
        scheduler.spawn(address, open.track_future(served));
    }
    drop((incoming, stops));
    open.close();
    open.wait().await;
}

async fn serve_one(
    connection: Connection,
    link: Arc<Link>,
    front: Arc<dyn Front>,
    stop: CancellationToken,
) {
    let (port, is_lenient) = (link.guard.port.name, link.guard.port.is_lenient);
    let service = service_fn(move |request: Request<hyper::body::Incoming>| {
        answer(&front, &link, request.map(Body::new)).map(Ok::<_, Infallible>)
    });
    let (io, builder) =
        (TokioIo::new(AnyAuthority::new(connection, is_lenient)), builder(is_lenient));
    let mut served = pin!(builder.serve_connection(io, service));
    let ended = tokio::select! {
        biased;
        ended = &mut served => ended,
        () = stop.cancelled() => {
            served.as_mut().graceful_shutdown();
            served.await
        }
    };
    if let Err(error) = ended {
        debug!(%error, port, "a connection failed");
    }
}

fn answer(front: &Arc<dyn Front>, link: &Arc<Link>, mut request: Request<Body>) -> Answering {
    let timeout = deadline::timeout_of(request.headers());
    let answering = Arc::clone(front).shortcut(link, &mut request).unwrap_or_else(|| {
        request.extensions_mut().insert(link.remote.clone());
        Arc::clone(front).answer(Arc::clone(&link.guard), request)
    });
    deadline::within(timeout, answering)
}

/// Runs the calls of a connection in the turns of its caller.
#[derive(Clone)]
struct Calls;

impl<F: Future<Output = ()> + Send + 'static> hyper::rt::Executor<F> for Calls {
    fn execute(&self, call: F) {
        fair::spawn(call);
    }
}

fn builder(is_lenient: bool) -> Builder<Calls> {
    let mut builder = Builder::new(Calls);
    builder.http1().timer(TokioTimer::new());
    builder
        .http2()
        .timer(TokioTimer::new())
        .auto_date_header(false)
        .keep_alive_interval(KEEP_ALIVE)
        .keep_alive_timeout(if is_lenient { STANDSTILL_MAX } else { KEEP_ALIVE })
        .initial_stream_window_size(limits::STREAM_WINDOW_BYTES)
        .initial_connection_window_size(limits::CONNECTION_WINDOW_BYTES)
        // A member that wakes from a pause finds all the calls that have timed out meanwhile.
        .max_pending_accept_reset_streams(1_024)
        // They are counted over the life of a connection, which can be months.
        .max_local_error_reset_streams(None)
        .max_concurrent_streams(limits::STREAMS_MAX);
    if is_lenient { builder } else { builder.http2_only() }
}
