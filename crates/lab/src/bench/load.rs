//! Loads in Quorate's own protocol. Who owns the channels is owner.rs's business; acknowledgements
//! are measured in acks.rs.

use client::Operator;
use client::proto::{
    ChannelSpec, CommitMetaRequest, FindOwnerRequest, OwnerClaim, WatchChannelsRequest,
};
use console::{Code, Failure};

use super::closed_loop::{self, Client, Shape};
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
    addresses: &[String],
    operators: &[Operator],
) -> Result<Measured, Failure> {
    let owner = Owner::start(first(operators)?, addresses, shape.clients).await?;
    let claims = owner.claims();
    if claims.is_empty() {
        owner.stop().await;
        return Err(Failure::new(Code::Conflict, "the benchmark's worker owns no channel"));
    }
    let (kind, batch) = match work {
        Work::Commit { .. } => ("writes", 1),
        Work::Announce { batch } => ("writes", batch),
        Work::Find => ("reads", 1),
    };
    let shared = operators.iter().cloned().cycle().zip(claims.into_iter().cycle());
    let clients = (0..shape.clients).zip(shared).map(|(number, (operator, claim))| ChannelClient {
        work,
        operator,
        claim,
        prefix: format!("bench-{}-{number}", owner.run()),
    });
    let measured = closed_loop::run(kind, Shape { batch, ..shape }, clients).await;
    owner.stop().await;
    measured
}

/// The connection for everything but the load itself.
pub(super) fn first(operators: &[Operator]) -> Result<&Operator, Failure> {
    operators.first().ok_or_else(|| Failure::usage("--connections: at least 1 is needed"))
}

impl Client for ChannelClient {
    async fn request(&mut self, count: u64) -> Result<(), Failure> {
        let Claim { name, claim } = self.claim.clone();
        match self.work {
            Work::Commit { position_bytes } => {
                let length = usize::try_from(position_bytes).unwrap_or(0);
                // A position that differs from the last one, or nothing would be written.
                let mut positions = count.to_be_bytes().to_vec();
                positions.resize(length.max(positions.len()), 7);
                let (claim, positions) = (Some(claim), positions.into());
                let request = CommitMetaRequest { write: None, name, claim, positions };
                self.operator.commit_meta(request).await?;
            }
            Work::Announce { batch } => {
                let name = |item| format!("{}-{count}-{item}", self.prefix);
                let channels = (0..batch).map(|item| spec(name(item))).collect();
                let request = WatchChannelsRequest { write: None, channels };
                self.operator.watch_channels(request).await?;
            }
            Work::Find => {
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
