//! From where callers without a name get data, in a group that lets them in at all.

use std::net::IpAddr;

use axum::http::request::Parts;
use axum::http::uri::Authority;
use axum::http::{HeaderName, header};
use net::Remote;
use tonic::Status;

const NAME_BYTES_MAX: usize = 253;
/// What proxies add, besides the headers with `forwarded` in their name.
const PROXY_HEADERS: [&str; 5] =
    ["via", "x-real-ip", "x-client-ip", "true-client-ip", "cf-connecting-ip"];

/// Who needs no token. The name in a request counts too, since any site can point one of its own
/// at this machine.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Audience {
    /// This machine: whoever opened the port for monitoring did not mean to hand out the keys.
    Local,
    /// Also whoever asks for one of these hosts.
    Hosts(Vec<Host>),
    /// Everybody.
    Open,
}

/// A host in the form in which it is compared.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Host {
    Address(IpAddr),
    Name(String),
}

impl Host {
    /// None: it has a port, a scheme, a wildcard or anything else that no host has.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        if let Ok(address) = text.trim_matches(['[', ']']).parse() {
            return Some(Self::Address(address));
        }
        let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b".-_".contains(&byte);
        let is_name = (1..=NAME_BYTES_MAX).contains(&text.len()) && text.bytes().all(is_plain);
        is_name.then(|| Self::Name(text.to_ascii_lowercase()))
    }

    fn of(request: &Parts) -> Option<Self> {
        match request.headers.get(header::HOST) {
            Some(named) => Self::parse(Authority::try_from(named.as_bytes()).ok()?.host()),
            // HTTP/2 has no such header.
            None => Self::parse(request.uri.host()?),
        }
    }

    fn is_loopback(&self) -> bool {
        match self {
            Self::Address(address) => address.is_loopback(),
            Self::Name(name) => name == "localhost",
        }
    }
}

impl Audience {
    pub(crate) fn admit(&self, remote: &Remote, request: &Parts) -> Result<(), Status> {
        let (host, is_forwarded) = (Host::of(request), request.headers.keys().any(is_from_proxy));
        let is_near = remote.address.is_loopback() && host.as_ref().is_some_and(Host::is_loopback);
        Err(Status::unauthenticated(match self {
            _ if is_near && !is_forwarded => return Ok(()),
            Self::Open => return Ok(()),
            Self::Hosts(hosts) if host.is_some_and(|it| hosts.contains(&it)) => return Ok(()),
            Self::Hosts(_) => {
                "without a token this page is not served under this host name: log in, or add the \
                 name to `--page-hosts`"
            }
            Self::Local if is_forwarded => {
                "without a token this page is not served through a proxy: log in, or, if the proxy \
                 checks who may see all keys, start the member with `--page open --page-hosts NAME`"
            }
            Self::Local => {
                "without a token this page is served only on localhost: forward the port, log in, \
                 or start the member with `--page open --page-hosts NAME`"
            }
        }))
    }
}

fn is_from_proxy(name: &HeaderName) -> bool {
    name.as_str().contains("forwarded") || PROXY_HEADERS.contains(&name.as_str())
}
