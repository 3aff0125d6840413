//! TLS for members and clients, from files that may be replaced while the process runs.

mod algorithms;
pub(crate) mod certificate;
mod connector;
mod distrust;
mod expiring;
mod files;
mod member;
mod token;
mod watched;

pub use certificate::{Identity, KeyPairFiles, date};
pub use connector::{Connector, client_channel, speaks_tls};
pub use distrust::{Distrust, is_out_of_date};
pub use expiring::Expiring;
pub use files::{FileError, read_text};
pub use member::{MEMBER_NAME, MemberOptions, MemberTls, Protocol};
pub use token::{is_secret, token_user};
pub use watched::Watched;
