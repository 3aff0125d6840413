//! Transport settings, and one lazily connected channel per coordinator.
//! Which coordinator to ask is decided in route.rs; retries in call.rs.
//! Called by call.rs, events.rs and the agent.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use tonic::transport::Endpoint;

use crate::credentials::{AuthorizedChannel as Channel, Credentials};
use crate::endpoints;
use crate::error::{Error, Refused};

/// Largest message accepted from a coordinator, in bytes. Lists come in pages, but what one node
/// serves and the routes of one shard must be of one moment, and may name millions of segments.
pub(crate) const DECODE_BYTES_MAX: usize = 1 << 30;
/// Channels kept at once; more are only met when a group changes its addresses again and again.
const POOLED_MAX: usize = 64;

/// How connections are made and kept.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TransportOptions {
    /// Longest time to wait for a connection.
    pub connect_timeout: Duration,
    /// A connection without traffic is probed this often.
    pub keepalive_interval: Duration,
    /// A probe without answer for this long ends the connection.
    pub keepalive_timeout: Duration,
}

impl Default for TransportOptions {
    fn default() -> Self {
        Self {
            connect_timeout: Duration::from_millis(500),
            // Longer than between two renewals of a session, so that a healthy one needs no probe.
            keepalive_interval: Duration::from_secs(3),
            keepalive_timeout: Duration::from_secs(2),
        }
    }
}

/// One channel for each address asked so far.
#[derive(Debug)]
pub(crate) struct ChannelPool {
    options: TransportOptions,
    pub(crate) credentials: Credentials,
    channels: Mutex<BTreeMap<String, Channel>>,
}

impl ChannelPool {
    pub(crate) fn new(options: TransportOptions, credentials: &Credentials) -> Self {
        Self { options, credentials: credentials.clone(), channels: Mutex::default() }
    }

    /// The channel to this address; it connects with its first call, and again after a break.
    pub(crate) fn channel(&self, address: &str) -> Result<Channel, Error> {
        let mut channels = self.channels.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(channel) = channels.get(address) {
            return Ok(channel.clone());
        }
        let channel = self.credentials.channel(&endpoint(address, &self.options)?)?;
        if channels.len() >= POOLED_MAX {
            channels.clear();
        }
        channels.insert(address.to_owned(), channel.clone());
        Ok(channel)
    }

    /// A follower that names the very address at which it was asked as the leader's has that name
    /// no more. Only a new connection resolves it again.
    pub(crate) fn failed(&self, address: &str, error: &Error) {
        if error.refused().and_then(Refused::leader_address) == Some(address) {
            self.channels.lock().unwrap_or_else(PoisonError::into_inner).remove(address);
        }
    }
}

fn endpoint(address: &str, options: &TransportOptions) -> Result<Endpoint, Error> {
    endpoints::check(address)?;
    let endpoint = Endpoint::from_shared(format!("http://{address}"))
        .map_err(|error| Error::unreachable(address, error.to_string()))?
        .connect_timeout(options.connect_timeout)
        .tcp_nodelay(true)
        .tcp_keepalive(Some(options.keepalive_interval))
        .http2_keep_alive_interval(options.keepalive_interval)
        .keep_alive_timeout(options.keepalive_timeout)
        .keep_alive_while_idle(true)
        .initial_stream_window_size(4 << 20)
        .initial_connection_window_size(8 << 20);
    Ok(endpoint)
}
