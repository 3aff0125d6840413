//! What others link to talk to Quorate: the operator client, the worker agent, the cleaner agent.
//! No rule of the state lives here; the coordinator judges, this crate asks, follows and retries.
//! Used by the command line, by the tests, and by programs of their own.

mod admin;
pub mod agent;
mod browse;
mod call;
mod channel;
mod channels;
pub mod cleaner;
mod collections;
mod credentials;
mod delay;
pub mod demo;
mod endpoints;
mod error;
mod events;
mod garbage;
mod groups;
mod history;
mod key_space;
mod leaders;
mod listener;
mod maintenance;
mod milvus;
mod nodes;
mod operator;
mod pace;
mod placement;
pub mod query;
mod request_id;
mod route;
mod search;
mod survey;
mod told;
mod users;
mod worker;

pub use admin::SnapshotStream;
pub use channel::TransportOptions;
pub use collections::{collection_named, collection_numbered};
pub use credentials::{AuthorizedChannel, Credentials};
pub use delay::Delay;
pub use endpoints::{EndpointError, Endpoints};
pub use error::{Error, ErrorKind, FieldViolation, Refused};
pub use events::{EventWatch, WatchItem, WatchOptions};
pub use leaders::{LeaderChange, LeaderWatch, Leaders, ShardLeaderCache};
pub use listener::Listener;
pub use net::tls::{FileError, KeyPairFiles};
pub use nodes::{node_named, node_numbered};
pub use operator::{Operator, Options};
pub use proto::v1 as proto;
pub use request_id::RequestId;
pub use survey::{Group, MixedGroups};
pub use tokio_util::sync::CancellationToken;
pub use users::new_token;
pub use worker::{Assignment, ReleaseFailure, WatchFailure, Worker};
