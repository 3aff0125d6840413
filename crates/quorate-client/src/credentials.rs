//! Whom a client trusts, and how it proves who it is. All of it comes from files, which are read
//! again when they change.

use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;

use net::tls::{Connector, FileError, KeyPairFiles, Watched};
use tonic::metadata::AsciiMetadataValue;
use tonic::service::Interceptor;
use tonic::service::interceptor::InterceptedService;
use tonic::transport::{Channel, Endpoint};
use tonic::{Request, Status};

use crate::endpoints::EndpointError;

/// A channel that sends the token with each call; the generated clients take it.
pub type AuthorizedChannel = InterceptedService<Channel, Credentials>;

/// The default is neither TLS nor a token. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub struct Credentials {
    allows_plain_token: bool,
    connector: Option<Connector>,
    token: Option<Arc<Watched<AsciiMetadataValue>>>,
}

impl Credentials {
    /// TLS that trusts the authorities in this PEM file, with a client certificate if one is given.
    pub fn tls(ca_file: &Path, own: Option<KeyPairFiles>) -> Result<Self, FileError> {
        Ok(Self { connector: Some(Connector::open(ca_file, own)?), ..Self::default() })
    }

    /// The same with the token in this file. Without TLS it is sent to loopback only.
    pub fn with_token_file(self, path: &Path) -> Result<Self, FileError> {
        let path = path.to_owned();
        let token = Watched::open(vec![path.clone()], move || header(&path))?;
        Ok(Self { token: Some(Arc::new(token)), ..self })
    }

    /// The same with a token that a login has returned. None if it is no token.
    pub fn with_token(self, token: &str) -> Option<Self> {
        net::tls::token_user(token)?;
        let value: AsciiMetadataValue = format!("Bearer {token}").parse().ok()?;
        let token = Watched::open(Vec::new(), move || Ok(value.clone())).ok()?;
        Some(Self { token: Some(Arc::new(token)), ..self })
    }

    /// The same, sending the token without TLS to any address, as etcd's clients do.
    pub fn allowing_token_without_tls(self) -> Self {
        Self { allows_plain_token: true, ..self }
    }

    /// The same, expecting this name in the certificates of all coordinators, as behind a forwarded
    /// port. None without TLS, or if it is neither a DNS name nor an IP address.
    pub fn with_server_name(self, name: &str) -> Option<Self> {
        Some(Self { connector: Some(self.connector?.with_server_name(name)?), ..self })
    }

    /// A channel that connects when it is used. The scheme of the endpoint is `http`, with TLS too.
    pub fn channel(&self, endpoint: &Endpoint) -> Result<AuthorizedChannel, EndpointError> {
        self.check(endpoint.uri().authority().map_or("", |authority| authority.as_str()))?;
        let channel = net::tls::client_channel(endpoint, self.connector.clone());
        Ok(InterceptedService::new(channel, self.clone()))
    }

    /// Refuses an address to which the token would travel in the clear.
    pub fn check(&self, address: &str) -> Result<(), EndpointError> {
        self.token.as_ref().map_or(Ok(()), |_| self.check_secret(address))
    }

    /// The same for a login, which has no token yet.
    pub fn check_secret(&self, address: &str) -> Result<(), EndpointError> {
        let is_local = address.starts_with("localhost:")
            || address.parse().is_ok_and(|address: SocketAddr| address.ip().is_loopback());
        if self.connector.is_some() || is_local || self.allows_plain_token {
            return Ok(());
        }
        let problem =
            "a token needs TLS outside loopback, so give a CA file or --token-without-tls";
        Err(EndpointError::Malformed { value: address.to_owned(), problem })
    }

    /// For those who open connections themselves; none: no TLS.
    pub fn connector(&self) -> Option<&Connector> {
        self.connector.as_ref()
    }

    /// The value of the header `authorization`; none: no token.
    pub fn authorization(&self) -> Option<AsciiMetadataValue> {
        self.token.as_ref().map(|token| AsciiMetadataValue::clone(&token.get()))
    }
}

impl Interceptor for Credentials {
    fn call(&mut self, mut request: Request<()>) -> Result<Request<()>, Status> {
        if let Some(value) = self.authorization() {
            request.metadata_mut().insert("authorization", value);
        }
        Ok(request)
    }
}

/// Checks the form, so that a key or a password in the wrong place is never sent.
fn header(path: &Path) -> Result<AsciiMetadataValue, FileError> {
    let token = net::tls::read_text(path)?;
    let fits = net::tls::token_user(&token).is_some();
    format!("Bearer {token}").parse().ok().filter(|_| fits).ok_or_else(|| {
        FileError::new(path, "holds no token: that is a user's name, a dot and 64 hex digits")
    })
}
