//! The network of members and clients: listeners, connections and their limits, and [`tls`].
//! Knows whose certificate a connection has, not what its owner may do.

mod arrivals;
pub mod aside;
pub mod background;
mod batching;
mod coalesce;
mod connection_limit;
mod dialer;
mod ending;
pub mod fair;
pub mod host;
mod names;
mod remote;
mod shared;
mod throttle;
pub mod tls;

pub use batching::Batching;
pub use coalesce::Coalescing;
pub use ending::Ending;
pub use names::Names;
pub use remote::{Remote, Stream};
pub use throttle::LogThrottle;
