//! The TLS of a member: one certificate with which it serves all ports and calls the other members.

use std::io::{self, ErrorKind};
use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use tokio::net::TcpStream;
use tokio::sync::broadcast;
use tokio::time::timeout;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use tokio_rustls::rustls::pki_types::UnixTime;
use tokio_rustls::rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use tokio_rustls::rustls::sign::SingleCertAndKey;
use tokio_rustls::rustls::{ClientConfig, Error, ServerConfig};
use tonic::transport::{Channel, Endpoint};
use tracing::warn;

use crate::dialer::{Dialer, channel};
use crate::remote::{Remote, Stream};
use crate::tls::certificate::{Authorities, Identity, KeyPairFiles, provider};
use crate::tls::connector::{client_config, handshake, server_name};
use crate::tls::distrust::{Distrust, explain};
use crate::tls::expiring::Expiring;
use crate::tls::files::FileError;
use crate::tls::watched::Watched;
use crate::{LogThrottle, Names};

/// The common name of members, unless others are configured.
pub const MEMBER_NAME: &str = "quorate-member";
/// Begins a TLS handshake, and no request of HTTP.
const HANDSHAKE_BYTE: u8 = 0x16;
/// Failed handshakes that wait to be recorded; older ones are dropped.
const FAILURES_MAX: usize = 64;
const ACCEPT_WAIT: Duration = Duration::from_secs(10);

/// What a port speaks inside TLS.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Protocol {
    /// gRPC among members: anybody else is disconnected.
    Raft,
    /// Plain connections get through as well, so that the service can say why it refuses.
    Grpc,
    /// The same for HTTP/1.1.
    Http,
    /// The same for whichever of the two the client offers.
    Both,
}

/// What a member's TLS is made from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MemberOptions {
    pub ca: PathBuf,
    pub own: KeyPairFiles,
    /// Common names or DNS names that make a certificate a member's.
    pub member_names: Vec<String>,
    /// `host:port` under which others call this member: its certificate must be good for each.
    pub addresses: Vec<String>,
    /// Members without TLS are served and called, too.
    pub allows_plain: bool,
}

/// Shared by all listeners and connections of a member.
#[derive(Debug)]
pub struct MemberTls {
    /// Filled by whoever serves callers.
    pub expiring: Expiring,
    options: MemberOptions,
    configs: Watched<Configs>,
    warning: LogThrottle,
    failures: broadcast::Sender<(IpAddr, String)>,
}

struct Configs {
    grpc: Arc<ServerConfig>,
    both: Arc<ServerConfig>,
    http: Arc<ServerConfig>,
    client: Arc<ClientConfig>,
    ends_s: u64,
    overdue_s: u64,
}

impl MemberTls {
    /// Reads the files.
    ///
    /// # Errors
    /// When they cannot be used, or the other members would refuse the certificate.
    pub fn open(options: MemberOptions) -> Result<Arc<Self>, FileError> {
        let paths = [&options.ca, &options.own.cert, &options.own.key].map(PathBuf::clone);
        let files = options.clone();
        let configs = Watched::open(paths.into(), move || Configs::load(&files))?;
        Ok(Arc::new(Self {
            expiring: Expiring::default(),
            options,
            configs,
            warning: LogThrottle::default(),
            failures: broadcast::Sender::new(FAILURES_MAX),
        }))
    }

    /// Why older files stay in use, if they do.
    pub fn problem(&self) -> Option<FileError> {
        self.configs.problem()
    }

    /// Clients whose handshake fails from now on, with the cause.
    pub fn failures(&self) -> broadcast::Receiver<(IpAddr, String)> {
        self.failures.subscribe()
    }

    /// Looks at the files now.
    pub fn refresh(&self) {
        self.configs.refresh();
    }

    /// When the certificate in use or its chain expires, in seconds since 1970.
    pub fn ends_s(&self) -> u64 {
        self.configs.get().ends_s
    }

    /// From when on its renewal is overdue, in seconds since 1970.
    pub fn renewal_overdue_s(&self) -> u64 {
        self.configs.get().overdue_s
    }

    /// Whether connections without TLS count, too.
    pub fn allows_plain(&self) -> bool {
        self.options.allows_plain
    }

    /// Whether it has shown the certificate of a member.
    pub fn is_member(&self, remote: &Remote) -> bool {
        remote.identity.as_ref().is_some_and(|shown| shown.is_among(&self.options.member_names))
    }

    /// The connection once it is ready for requests; none if it was refused or given up.
    pub async fn accept(&self, socket: TcpStream, protocol: Protocol) -> Option<Stream> {
        let from = socket.peer_addr().ok()?;
        let accepted = timeout(ACCEPT_WAIT, self.greet(socket, protocol)).await.ok()?;
        if let Err(error) = &accepted {
            self.warn(&from.to_string(), error);
            if let Some(cause) = cause(error).filter(|_| protocol != Protocol::Raft) {
                let _unheard = self.failures.send((from.ip().to_canonical(), cause));
            }
        }
        accepted.ok()
    }

    /// A channel to another member that connects when it is used.
    pub fn channel(self: &Arc<Self>, endpoint: &Endpoint, names: &Names) -> Channel {
        let tls = Arc::clone(self);
        channel(endpoint, Some(names.clone()), move |dialer| {
            let tls = Arc::clone(&tls);
            async move {
                tls.connect(&dialer).await.inspect_err(|error| tls.warn(dialer.address(), error))
            }
        })
    }

    async fn greet(&self, socket: TcpStream, protocol: Protocol) -> io::Result<Stream> {
        let mut first = [0];
        if socket.peek(&mut first).await? == 0 {
            return Err(ErrorKind::UnexpectedEof.into());
        }
        let stream = if first == [HANDSHAKE_BYTE] {
            let configs = self.configs.get();
            let config = match protocol {
                Protocol::Raft | Protocol::Grpc => &configs.grpc,
                Protocol::Http => &configs.http,
                Protocol::Both => &configs.both,
            };
            let accepted = TlsAcceptor::from(Arc::clone(config)).accept(socket).await?;
            Stream::Right(Box::new(accepted.into()))
        } else {
            Stream::Left(socket)
        };
        if protocol == Protocol::Raft { self.of_member(stream) } else { Ok(stream) }
    }

    async fn connect(&self, dialer: &Dialer) -> io::Result<Stream> {
        let config = Arc::clone(&self.configs.get().client);
        match handshake(config, dialer.address(), dialer.dial().await?).await {
            // Not after a bad certificate: that would come to light only once `insecure` is gone.
            Err(error) if self.options.allows_plain && error.kind() == ErrorKind::Unsupported => {
                dialer.dial().await.map(Stream::Left)
            }
            secured => self.of_member(secured?),
        }
    }

    fn of_member(&self, stream: Stream) -> io::Result<Stream> {
        let remote = Remote::of(&stream);
        let why = match (remote.is_encrypted, self.options.allows_plain) {
            (true, _) if self.is_member(&remote) => return Ok(stream),
            (false, true) => return Ok(stream),
            (true, _) => "it has no certificate with a name in tls.member_names",
            (false, false) => "it does not speak TLS, and insecure is not set",
        };
        Err(io::Error::new(ErrorKind::InvalidData, why))
    }

    fn warn(&self, other: &str, error: &io::Error) {
        if let Some(error) = cause(error).filter(|_| self.warning.allows()) {
            warn!(other, %error, "a connection could not be secured");
        }
    }
}

/// Why the two ends do not agree; none if the connection merely broke.
fn cause(error: &io::Error) -> Option<String> {
    matches!(error.kind(), ErrorKind::InvalidData | ErrorKind::Unsupported)
        .then(|| Distrust::behind(error).map_or(error.to_string(), |why| why.to_string()))
}

impl Configs {
    /// Judges the certificate as the others will, so that a wrong one never replaces a good one.
    fn load(options: &MemberOptions) -> Result<Self, FileError> {
        let (authorities, own) = (Authorities::read(&options.ca)?, options.own.read()?);
        let refused = |why: String| FileError::new(&options.own.cert, why);
        let unfit = |error: Error| refused(explain(&error));
        let roots = &authorities.roots;
        let verifier = WebPkiClientVerifier::builder_with_provider(Arc::clone(roots), provider());
        let verifier = verifier.allow_unauthenticated().build();
        let verifier = verifier.map_err(|error| FileError::new(&options.ca, error))?;
        let leaf = own.end_entity_cert().map_err(unfit)?;
        let (between, now) = (own.cert.get(1..).unwrap_or_default(), UnixTime::now());
        verifier.verify_client_cert(leaf, between, now).map_err(unfit)?;
        if let Some(shown) = Identity::of(leaf).filter(|one| !one.is_among(&options.member_names)) {
            let (name, known) = (shown.common_name, options.member_names.join(","));
            return Err(refused(format!("its name {name:?} is not in tls.member_names = {known}")));
        }
        let parsed = ParsedCertificate::try_from(leaf).map_err(unfit)?;
        let algorithms = provider().signature_verification_algorithms.all;
        verify_server_cert_signed_by_trust_anchor(&parsed, roots, between, now, algorithms)
            .map_err(unfit)?;
        for address in &options.addresses {
            let name = server_name(address).map_err(|why| refused(format!("{address}: {why}")))?;
            verify_server_name(&parsed, &name).map_err(unfit)?;
        }
        let ends_s = authorities.chain_ends_s(&parsed, &own.cert, now);
        let overdue_s = Identity::of(leaf).map_or(ends_s, |own| own.renewal_overdue_s(ends_s));
        let server = ServerConfig::builder_with_provider(provider())
            .with_safe_default_protocol_versions()
            .map_err(unfit)?
            .with_client_cert_verifier(verifier)
            .with_cert_resolver(Arc::new(SingleCertAndKey::from(Arc::clone(&own))));
        // Without any protocol on offer, clients speak HTTP/1.1.
        let (http, mut grpc) = (Arc::new(server.clone()), server);
        grpc.alpn_protocols = vec![b"h2".to_vec()];
        let mut both = grpc.clone();
        both.alpn_protocols.push(b"http/1.1".to_vec());
        let client = Arc::new(client_config(&authorities, Some(own)).map_err(unfit)?);
        Ok(Self { grpc: Arc::new(grpc), both: Arc::new(both), http, client, ends_s, overdue_s })
    }
}
