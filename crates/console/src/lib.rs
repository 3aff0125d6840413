//! What all commands of the binary share: global flags, output, exit codes, the operator client,
//! catalogue files, a small CA. Used by cli for operators, and by lab for drills and measurements.

pub mod authority;
pub mod catalog;
mod conflict;
mod connect;
mod credentials;
mod exit;
mod flags;
mod output;
pub mod parse;
mod progress;
mod record;
pub mod render;
pub mod roll;
pub mod stop;
pub mod stream;
mod text_ids;
pub mod waiting;

pub use connect::{connect, connect_to, endpoints};
pub use credentials::CredentialFiles;
pub use exit::{EXIT_CODES, Failure};
pub use flags::{Consistency, Format, Global, url};
pub use input::Moment;
pub use output::{Output, columns, pairs, plain, table};
pub use progress::Progress;
pub use record::EventRecord;
pub use remedy::Code;
