//! The side that opens a connection.

use std::io::{self, ErrorKind};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use tokio::io::AsyncBufReadExt;
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::pki_types::ServerName;
use tokio_rustls::rustls::sign::{CertifiedKey, SingleCertAndKey};
use tokio_rustls::rustls::{ClientConfig, Error, RootCertStore};
use tonic::transport::{Channel, Endpoint};

use crate::coalesce::Coalescing;
use crate::dialer::channel;
use crate::remote::Stream;
use crate::tls::certificate::{Authorities, KeyPairFiles, provider};
use crate::tls::distrust::Distrust;
use crate::tls::files::FileError;
use crate::tls::watched::Watched;

/// Long enough for a new leader that all workers call at once.
const HANDSHAKE_WAIT: Duration = Duration::from_secs(3);

/// A gRPC server greets at once; other servers are not waited for any longer.
const GREETING_WAIT: Duration = Duration::from_millis(250);

const NO_TLS: &str = "no answer in TLS; is it the right port, and its tls.cert set?";
const HUNG_UP: &str = "it hung up after the handshake; is it the port for clients?";

/// Opens TLS connections for a client. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Connector {
    config: Arc<Watched<ClientConfig>>,
    server_name: Option<ServerName<'static>>,
}

impl Connector {
    /// Trusts the authorities in `ca`, and shows this certificate if there is one.
    ///
    /// # Errors
    /// Names the file that cannot be used.
    pub fn open(ca: &Path, own: Option<KeyPairFiles>) -> Result<Self, FileError> {
        let ca = ca.to_owned();
        let paths = own.iter().flat_map(|own| [&own.cert, &own.key]).chain([&ca]).cloned();
        let watched = Watched::open(paths.collect(), move || {
            let own = own.as_ref().map(KeyPairFiles::read).transpose()?;
            client_config(&Authorities::read(&ca)?, own).map_err(|error| FileError::new(&ca, error))
        });
        Ok(Self { config: Arc::new(watched?), server_name: None })
    }

    /// Expects this name in certificates, whichever host is called. None: it is not a host's name.
    pub fn with_server_name(self, name: &str) -> Option<Self> {
        Some(Self { server_name: Some(name.to_owned().try_into().ok()?), ..self })
    }

    /// Secures a socket that is connected to `address`.
    ///
    /// # Errors
    /// When the other end has no certificate that is good for that host.
    pub async fn handshake(&self, address: &str, socket: TcpStream) -> io::Result<Stream> {
        let named = self.server_name.as_ref().map(|name| format!("{}:0", name.to_str()));
        handshake(self.config.get(), named.as_deref().unwrap_or(address), socket).await
    }
}

/// A client's channel, plain if there is no connector. It connects when it is used, and again after
/// a break. Requests that are ready at the same time are sent together.
pub fn client_channel(endpoint: &Endpoint, connector: Option<Connector>) -> Channel {
    channel(endpoint, None, move |dialer| {
        let connector = connector.clone();
        async move {
            let socket = dialer.dial().await?;
            Ok(Coalescing::new(match connector {
                Some(connector) => {
                    greeted(connector.handshake(dialer.address(), socket).await?).await?
                }
                None => Stream::Left(socket),
            }))
        }
    })
}

/// The port of the members hangs up on clients without a word.
async fn greeted(mut stream: Stream) -> io::Result<Stream> {
    let Stream::Right(secured) = &mut stream else { return Ok(stream) };
    match timeout(GREETING_WAIT, secured.fill_buf()).await {
        Ok(Ok([_, ..])) | Err(_) => Ok(stream),
        Ok(Err(error)) if error.kind() == ErrorKind::InvalidData => Err(error),
        Ok(_) => Err(io::Error::new(ErrorKind::ConnectionAborted, HUNG_UP)),
    }
}

pub(crate) fn client_config(
    authorities: &Authorities,
    own: Option<Arc<CertifiedKey>>,
) -> Result<ClientConfig, Error> {
    let builder = ClientConfig::builder_with_provider(provider())
        .with_safe_default_protocol_versions()?
        .with_root_certificates(Arc::clone(&authorities.roots));
    let mut config = match own {
        Some(own) => builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(own))),
        None => builder.with_no_client_auth(),
    };
    config.alpn_protocols = vec![b"h2".to_vec()];
    Ok(config)
}

pub(crate) fn server_name(address: &str) -> io::Result<ServerName<'static>> {
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host).trim_matches(['[', ']']);
    ServerName::try_from(host.to_owned()).map_err(io::Error::other)
}

/// Fails with `Unsupported` where the other end seems to have no TLS, and with `InvalidData` where
/// it has and the two do not agree.
pub(crate) async fn handshake(
    config: Arc<ClientConfig>,
    address: &str,
    socket: TcpStream,
) -> io::Result<Stream> {
    let (name, has_certificate) =
        (server_name(address)?, config.client_auth_cert_resolver.has_certs());
    let connecting = async {
        let mut stream = TlsConnector::from(config).connect(name, socket).await?;
        // TLS 1.3 judges our certificate after the handshake. Who writes first never reads why.
        if has_certificate
            && let Ok(Err(error)) = timeout(GREETING_WAIT, stream.fill_buf()).await
            && error.kind() == ErrorKind::InvalidData
        {
            return Err(error);
        }
        Ok::<_, io::Error>(stream)
    };
    let error = match timeout(HANDSHAKE_WAIT, connecting).await? {
        Ok(stream) => return Ok(Stream::Right(Box::new(stream.into()))),
        Err(error) => error,
    };
    if let Some(distrust) = Distrust::behind(&error) {
        return Err(io::Error::new(ErrorKind::InvalidData, distrust));
    }
    Err(match error.get_ref().and_then(|inner| inner.downcast_ref::<Error>()) {
        Some(Error::InvalidMessage(_)) | None => io::Error::new(ErrorKind::Unsupported, NO_TLS),
        Some(error) => io::Error::new(ErrorKind::InvalidData, format!("TLS: {error}")),
    })
}

/// Whether a server with TLS runs at this address, whoever it is.
pub async fn speaks_tls(address: &str) -> bool {
    let nobody = Authorities { roots: Arc::new(RootCertStore::empty()), ends_s: Vec::new() };
    let Ok(config) = client_config(&nobody, None) else { return false };
    let connected = timeout(Duration::from_secs(1), TcpStream::connect(address)).await;
    let Ok(Ok(socket)) = connected else { return false };
    let secured = handshake(Arc::new(config), address, socket).await;
    secured.is_err_and(|error| error.kind() == ErrorKind::InvalidData)
}
