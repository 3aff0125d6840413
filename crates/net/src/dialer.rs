//! Makes the TCP connections of a channel as tonic would, so that more can be put on top of them.

use std::io;
use std::time::Duration;

use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tonic::transport::{Channel, Endpoint, Uri};
use tower::ServiceExt;

/// Connects to one endpoint, at whichever address of its host answers.
#[derive(Debug, Clone)]
pub(crate) struct Dialer {
    connector: HttpConnector,
    uri: Uri,
}

impl Dialer {
    pub(crate) fn new(endpoint: &Endpoint) -> Self {
        let mut connector = HttpConnector::new();
        connector.set_nodelay(true);
        connector.set_keepalive(endpoint.get_tcp_keepalive());
        connector.set_connect_timeout(endpoint.get_connect_timeout());
        Self { connector, uri: endpoint.uri().clone() }
    }

    /// `host:port`.
    pub(crate) fn address(&self) -> &str {
        self.uri.authority().map_or("", |authority| authority.as_str())
    }

    pub(crate) async fn dial(&self) -> io::Result<TcpStream> {
        let connected = self.connector.clone().oneshot(self.uri.clone()).await;
        connected.map(TokioIo::into_inner).map_err(io::Error::other)
    }
}

/// A channel that calls `connect` when it is used, and again after a break.
pub(crate) fn channel<S, F>(
    endpoint: &Endpoint,
    connect: impl Fn(Dialer) -> F + Send + 'static,
) -> Channel
where
    S: AsyncRead + AsyncWrite + Send + Unpin + 'static,
    F: Future<Output = io::Result<S>> + Send + 'static,
{
    if crate::host::is_simulated() {
        return crate::host::channel(endpoint);
    }
    let dialer = Dialer::new(endpoint);
    let connector = tower::service_fn(move |_: Uri| {
        let connecting = connect(dialer.clone());
        async move { connecting.await.map(TokioIo::new) }
    });
    // Each step has its own timeout. Tonic's would not tell a caller that nothing was sent.
    endpoint.clone().connect_timeout(Duration::MAX).connect_with_connector_lazy(connector)
}
