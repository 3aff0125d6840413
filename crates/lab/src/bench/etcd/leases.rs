//! What quiet sessions are to etcd: leases that are renewed, each over a connection of its own.

use std::time::Duration;

use console::{Code, Failure};
use proto::etcdserverpb::lease_client::LeaseClient;
use proto::etcdserverpb::{LeaseGrantRequest, LeaseKeepAliveRequest};
use tokio::task::JoinSet;
use tokio_stream::StreamExt;
use tokio_stream::wrappers::IntervalStream;
use tonic::transport::Endpoint;

use super::cluster::Cluster;
use super::leader;
use crate::bench::report::Quiet;
use crate::bench::usage;

/// As the sessions of workers have by default.
const TTL_S: i64 = 10;
const RENEW_EVERY: Duration = Duration::from_millis(2_500);

/// Measures what the cluster does while it keeps so many leases alive.
pub(in crate::bench) async fn quiet(
    sessions: u32,
    length: Duration,
    cluster: &Cluster,
) -> Result<Quiet, Failure> {
    let (address, _) = leader(&cluster.addresses).await?;
    let endpoint = Endpoint::from_shared(format!("http://{address}")).map_err(lost)?;
    let mut renewing = JoinSet::new();
    for _ in 0..sessions {
        let mut leases = LeaseClient::new(endpoint.connect().await.map_err(lost)?);
        let granted = leases.lease_grant(LeaseGrantRequest { ttl: TTL_S, id: 0 }).await;
        let id = granted.map_err(lost)?.into_inner().id;
        let ticks = IntervalStream::new(tokio::time::interval(RENEW_EVERY));
        let renewals = leases.lease_keep_alive(ticks.map(move |_| LeaseKeepAliveRequest { id }));
        let mut answers = renewals.await.map_err(lost)?.into_inner();
        renewing.spawn(async move {
            while matches!(answers.message().await, Ok(Some(answer)) if answer.ttl > 0) {}
        });
    }
    let first = leader(&cluster.addresses).await?.1.raft_index;
    let (seconds, coordinators) = usage::processors(cluster.processes.iter(), length).await;
    let log_entries = leader(&cluster.addresses).await?.1.raft_index.saturating_sub(first);
    if renewing.try_join_next().is_some() {
        return Err(lost("it ended although it was renewed"));
    }
    Ok(Quiet { sessions, seconds, log_entries, coordinators })
}

fn lost(why: impl std::fmt::Display) -> Failure {
    Failure::new(Code::Unavailable, format!("a lease of etcd: {why}"))
}
