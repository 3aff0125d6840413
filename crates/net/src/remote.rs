//! A connection with or without TLS, and who is at its other end.

use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;

use memory::Account;
use tokio::net::TcpStream;
use tokio_rustls::TlsStream;
use tokio_util::either::Either;

use crate::Ending;
use crate::host::Excess;
use crate::tls::certificate::Identity;

/// Left: plain. Right: encrypted.
pub type Stream = Either<TcpStream, Box<TlsStream<TcpStream>>>;

/// The other end of a connection.
#[derive(Debug, Clone)]
pub struct Remote {
    /// Unspecified if it is not known.
    pub address: IpAddr,
    /// Tells the connections of one address apart.
    pub port: u16,
    pub is_encrypted: bool,
    /// Why its calls are not to be served; set by whoever counts connections.
    pub excess: Option<Excess>,
    /// What its calls take their memory from.
    pub account: Account,
    /// Only of a certificate that a trusted authority issued.
    pub identity: Option<Arc<Identity>>,
    /// Only of a connection that a listener has counted.
    pub ending: Option<Arc<Ending>>,
}

impl Remote {
    /// Nothing is known of it.
    pub const UNKNOWN: Self = Self {
        address: IpAddr::V4(Ipv4Addr::UNSPECIFIED),
        port: 0,
        is_encrypted: false,
        excess: None,
        account: Account::UNLIMITED,
        identity: None,
        ending: None,
    };

    pub fn of(stream: &Stream) -> Self {
        let (socket, session) = match stream {
            Either::Left(socket) => (socket, None),
            Either::Right(tls) => (tls.get_ref().0, Some(tls.get_ref().1)),
        };
        let certificate = session.and_then(|session| session.peer_certificates()?.first());
        Self {
            address: socket.peer_addr().map_or(Self::UNKNOWN.address, |at| at.ip().to_canonical()),
            port: socket.peer_addr().map_or(0, |at| at.port()),
            is_encrypted: session.is_some(),
            excess: None,
            account: Account::UNLIMITED,
            identity: certificate.and_then(Identity::of).map(Arc::new),
            ending: None,
        }
    }
}
