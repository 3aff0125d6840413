//! A network in memory, for tests on the paused clock. That clock jumps ahead whenever no task can
//! run, and so would pass every timeout while bytes are on their way through a socket.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::atomic::{AtomicU16, Ordering};
use std::sync::{Arc, Mutex};

use futures::future::{BoxFuture, ready};
use futures::{FutureExt, StreamExt, TryFutureExt};
use hyper_util::rt::TokioIo;
use net::host::{Connection, Incoming, Simulated};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::{Channel, Endpoint, Uri};

#[derive(Clone, Default)]
struct Network(Arc<Mutex<BTreeMap<String, mpsc::Sender<Connection>>>>);

/// From now on, the clients and fakes of this test meet in memory.
pub(crate) fn connect_in_memory() {
    net::host::simulate(Rc::new(Network::default()));
}

/// One that nobody has had.
pub(crate) fn address() -> SocketAddr {
    static PORT: AtomicU16 = AtomicU16::new(1);
    SocketAddr::from(([127, 0, 0, 1], PORT.fetch_add(1, Ordering::Relaxed)))
}

impl Simulated for Network {
    fn listen(&self, address: SocketAddr) -> io::Result<Incoming> {
        let (sender, accepted) = mpsc::channel(64);
        self.0.lock().expect("no panic").insert(address.to_string(), sender);
        Ok(ReceiverStream::new(accepted).map(Ok).boxed())
    }

    fn connect(&self, address: &str) -> BoxFuture<'static, io::Result<Connection>> {
        let [near, far] = <[_; 2]>::from(tokio::io::duplex(1 << 16))
            .map(|end| Connection::Simulated(Box::new(end)));
        let listeners = self.0.lock().expect("no panic");
        let accepted = listeners.get(address).and_then(|listener| listener.try_send(far).ok());
        ready(accepted.map(|()| near).ok_or_else(|| ErrorKind::ConnectionRefused.into())).boxed()
    }

    fn channel(&self, endpoint: &Endpoint) -> Channel {
        let network = self.clone();
        endpoint.connect_with_connector_lazy(tower::service_fn(move |uri: Uri| {
            network.connect(uri.authority().expect("an address").as_str()).map_ok(TokioIo::new)
        }))
    }

    fn lookup(&self, address: &str) -> BoxFuture<'static, io::Result<Vec<SocketAddr>>> {
        ready(address.parse().map(|it| vec![it]).map_err(io::Error::other)).boxed()
    }
}
