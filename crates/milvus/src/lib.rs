//! Takes the place of the query coordinator of an unmodified Milvus cluster: serves what its
//! proxies and coordinators ask ([`Service`], on every member), and drives its query nodes by what
//! the replicated state wants of them ([`Leader`], on the member that leads).
//!
//! What a node has is asked of the node, what it is to have is in the state, and [`decide`]
//! compares the two. No decision about where something goes is made here: that is the planner's.

mod answers;
mod calls;
mod catalogue;
mod changes;
mod cluster;
mod database;
pub mod decide;
mod driver;
mod error;
mod failures;
pub mod found;
#[doc(hidden)]
pub mod fuzz;
pub mod host;
mod leader;
mod metrics;
mod peers;
mod place;
mod service;
pub mod session;
mod status;
pub mod version;
mod watching;
mod write;

pub use host::{Host, Unavailable};
pub use leader::Leader;
pub use place::Place;
pub use service::Service;
