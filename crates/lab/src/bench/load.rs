//! Loads in Quorate's own protocol. Who owns the channels is owner.rs's business; acknowledgements
//! are measured in acks.rs.

use client::proto::{
    ChannelSpec, CommitMetaRequest, CommitMetaResponse, FindOwnerRequest, GetStatusRequest,
    OwnerClaim, WatchChannelsRequest,
};
use client::{Endpoints, Operator};
use console::{Code, Failure};

use super::closed_loop::{self, Client, Shape};
use super::connection::{Connection, Method};
use super::owner::Owner;
use super::report::Measured;

/// What one request does.
#[derive(Debug, Clone, Copy)]
pub(super) enum Work {
    /// Commits a position under the owner's claim.
    Commit { position_bytes: u32 },
    /// Announces that many new channels.
    Announce { batch: u32 },
    /// Asks for the owner of a channel, linearizably.
    Find,
}

/// A channel with the claim of its owner.
#[derive(Debug, Clone)]
pub(super) struct Claim {
    pub(super) name: String,
    pub(super) claim: OwnerClaim,
}

impl Claim {
    /// A position that differs from the last one, or nothing would be written.
    fn commit(&self, count: u64, bytes: u32) -> CommitMetaRequest {
        let mut positions = count.to_be_bytes().to_vec();
        positions.resize(usize::try_from(bytes).unwrap_or(0).max(positions.len()), 7);
        let (name, claim) = (self.name.clone(), Some(self.claim));
        CommitMetaRequest { write: None, name, claim, positions: positions.into() }
    }
}

struct Committer {
    connection: Connection,
    claim: Claim,
    position_bytes: u32,
}

struct ChannelClient {
    work: Work,
    operator: Operator,
    claim: Claim,
    /// Begins the names of the channels that this client announces.
    prefix: String,
}

/// Measures one load over these connections, on channels that it makes and removes.
pub(super) async fn run(
    work: Work,
    shape: Shape,
    addresses: &Endpoints,
    operators: &[Operator],
) -> Result<Measured, Failure> {
    let (owner, clients) = prepare(work, shape, addresses, operators).await?;
    let (kind, batch) = match work {
        Work::Commit { .. } => ("writes", 1),
        Work::Announce { batch } => ("writes", batch),
        Work::Find => ("reads", 1),
    };
    let measured = closed_loop::run(kind, Shape { batch, ..shape }, clients.into_iter()).await;
    owner.stop().await;
    measured
}

/// The clients of a load, and the owner of their channels, which is to be stopped afterwards.
pub(super) async fn prepare(
    work: Work,
    shape: Shape,
    addresses: &Endpoints,
    operators: &[Operator],
) -> Result<(Owner, Vec<impl Client + use<>>), Failure> {
    let owner = Owner::start(first(operators)?, addresses, shape.clients).await?;
    let claims = owner.claims();
    if claims.is_empty() {
        owner.stop().await;
        return Err(Failure::new(
            Code::Conflict,
            "other workers got all its channels: use more --clients, or --spawn",
        ));
    }
    let shared = operators.iter().cloned().cycle().zip(claims.into_iter().cycle());
    let clients = (0..shape.clients).zip(shared).map(|(number, (operator, claim))| ChannelClient {
        work,
        operator,
        claim,
        prefix: format!("bench-{}-{number}", owner.run()),
    });
    let clients = clients.collect();
    Ok((owner, clients))
}

/// Measures commits the way that puts are measured: straight to the leader, without the client
/// library and its retries.
pub(super) async fn bare_commits(
    position_bytes: u32,
    shape: Shape,
    addresses: &Endpoints,
    operator: &Operator,
) -> Result<Measured, Failure> {
    let leader = operator.get_status(GetStatusRequest::default()).await?.leader_client_address;
    let connections =
        (0..shape.connections).map(|_| Connection::open(&leader, addresses.credentials()));
    let connections = futures::future::try_join_all(connections).await?;
    let owner = Owner::start(operator, addresses, shape.clients).await?;
    let shared = connections.into_iter().cycle().zip(owner.claims().into_iter().cycle());
    let clients = (0..shape.clients).zip(shared).map(|(_, (connection, claim))| Committer {
        connection,
        claim,
        position_bytes,
    });
    let measured = closed_loop::run("writes", shape, clients).await;
    owner.stop().await;
    measured
}

/// The connection for everything but the load itself.
pub(super) fn first(operators: &[Operator]) -> Result<&Operator, Failure> {
    operators.first().ok_or_else(|| Failure::usage("--connections: at least 1 is needed"))
}

impl Client for Committer {
    async fn request(&mut self, count: u64) -> Result<(), Failure> {
        let commit = self.claim.commit(count, self.position_bytes);
        self.connection.call::<CommitMetaResponse>(Method::CommitMeta, &commit).await.map(drop)
    }
}

impl Client for ChannelClient {
    async fn request(&mut self, count: u64) -> Result<(), Failure> {
        match self.work {
            Work::Commit { position_bytes } => {
                self.operator.commit_meta(self.claim.commit(count, position_bytes)).await?;
            }
            Work::Announce { batch } => {
                let name = |item| format!("{}-{count}-{item}", self.prefix);
                let channels = (0..batch).map(|item| spec(name(item))).collect();
                let request = WatchChannelsRequest { write: None, channels };
                self.operator.watch_channels(request).await?;
            }
            Work::Find => {
                let name = self.claim.name.clone();
                self.operator.find_owner(FindOwnerRequest { read: None, name }).await?;
            }
        }
        Ok(())
    }
}

/// A channel of a benchmark.
pub(super) fn spec(name: String) -> ChannelSpec {
    ChannelSpec { name, collection: 1, pchannel: "bench".to_owned(), ..ChannelSpec::default() }
}
