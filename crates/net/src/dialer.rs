//! Makes the TCP connections of a channel as tonic would, so that more can be put on top of them.

use std::future::ready;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tonic::transport::{Channel, Endpoint, Uri};
use tower::ServiceExt;

use crate::names::{self, Names};

/// Connects to one endpoint, at whichever address of its host answers.
#[derive(Debug, Clone)]
pub(crate) struct Dialer {
    uri: Uri,
    keepalive: Option<Duration>,
    timeout: Option<Duration>,
    /// None: each connection needs an answer of the name server.
    names: Option<Names>,
}

impl Dialer {
    pub(crate) fn new(endpoint: &Endpoint, names: Option<Names>) -> Self {
        let (keepalive, timeout) = (endpoint.get_tcp_keepalive(), endpoint.get_connect_timeout());
        Self { uri: endpoint.uri().clone(), keepalive, timeout, names }
    }

    /// `host:port`.
    pub(crate) fn address(&self) -> &str {
        self.uri.authority().map_or("", |authority| authority.as_str())
    }

    pub(crate) async fn dial(&self) -> io::Result<TcpStream> {
        let Some(names) = self.names.as_ref().filter(|_| !names::is_numeric(self.address())) else {
            let connected = self.configured(HttpConnector::new()).oneshot(self.uri.clone()).await;
            return connected.map(TokioIo::into_inner).map_err(io::Error::other);
        };
        names.reach(self.address(), |found| self.dial_one_of(found)).await
    }

    async fn dial_one_of(&self, found: Vec<SocketAddr>) -> io::Result<TcpStream> {
        let resolver = tower::service_fn(move |_| ready(io::Result::Ok(found.clone().into_iter())));
        let connector = self.configured(HttpConnector::new_with_resolver(resolver));
        let connected = connector.oneshot(self.uri.clone()).await;
        connected.map(TokioIo::into_inner).map_err(io::Error::other)
    }

    fn configured<R>(&self, mut connector: HttpConnector<R>) -> HttpConnector<R> {
        connector.set_nodelay(true);
        connector.set_keepalive(self.keepalive);
        connector.set_connect_timeout(self.timeout);
        connector
    }
}

/// A channel that calls `connect` when it is used, and again after a break.
pub(crate) fn channel<S, F>(
    endpoint: &Endpoint,
    names: Option<Names>,
    connect: impl Fn(Dialer) -> F + Send + 'static,
) -> Channel
where
    S: AsyncRead + AsyncWrite + Send + Unpin + 'static,
    F: Future<Output = io::Result<S>> + Send + 'static,
{
    if crate::host::is_simulated() {
        return crate::host::channel(endpoint);
    }
    let dialer = Dialer::new(endpoint, names);
    let connector = tower::service_fn(move |_: Uri| {
        let connecting = connect(dialer.clone());
        async move { connecting.await.map(TokioIo::new) }
    });
    // Each step has its own timeout. Tonic's would not tell a caller that nothing was sent.
    endpoint.clone().connect_timeout(Duration::MAX).connect_with_connector_lazy(connector)
}
