//! TLS for members and clients, from files that may be replaced while the process runs.
//! Knows whose certificate a connection has, not what its owner may do.

mod certificate;
mod coalesce;
mod connector;
mod dialer;
mod distrust;
mod expiring;
mod files;
mod member;
mod remote;
mod token;
mod watched;

pub use certificate::{Identity, KeyPairFiles, date};
pub use coalesce::Coalescing;
pub use connector::{Connector, client_channel, speaks_tls};
pub use distrust::Distrust;
pub use expiring::Expiring;
pub use files::{FileError, read_text};
pub use member::{MEMBER_NAME, MemberOptions, MemberTls, Protocol};
pub use remote::{Remote, Stream};
pub use token::{is_secret, token_user};
pub use watched::Watched;
