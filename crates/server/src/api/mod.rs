//! The gRPC API: one file a service, shared ways to read, to write and to fail beside them.
//! Handlers check shape and call inwards; rules are in the state, leader work in `leader`.

use std::collections::BTreeMap;
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use state::epoch::Timestamp;
use state::ids::NodeId;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio_util::sync::CancellationToken;
use tonic::Status;

use crate::clock::Clock;
use crate::history::History;
use crate::history_files::HistoryFiles;
use crate::leader::effects::Counters;
use crate::view::{View, Views};

pub mod admin;
pub mod channels;
pub mod collections;
pub mod convert;
pub mod events;
pub mod issued;
pub mod leader_stream;
pub mod maintenance;
pub mod nodes;
pub mod pages;
pub mod placement;
pub(crate) mod port;
pub mod read;
mod reason;
pub mod status;
pub(crate) mod unserved;
mod users;
pub mod why;
pub mod write;

/// What every service reaches.
#[derive(Debug)]
pub struct ApiContext {
    /// Reads.
    pub reads: read::Reads,
    /// Writes.
    pub writes: write::Writes,
    /// Who is let in.
    pub(crate) gate: Arc<crate::access::Gate>,
    /// The group.
    pub raft: raft::Handle,
    /// What is applied.
    pub views: Views,
    /// Recent events.
    pub history: Arc<History>,
    /// Older events.
    pub files: Arc<HistoryFiles>,
    /// Time.
    pub clock: Arc<Clock>,
    /// Clean-ups completed here.
    pub cleanups: Arc<Counters>,
    /// Renewals are acknowledged only while a quorum answered within this time.
    pub quorum_fresh: Duration,
    /// How often workers said that they run what they are not told to.
    pub strays: AtomicU64,
    /// How often query nodes said that they serve what they are not told to.
    pub stray_items: AtomicU64,
    /// Proxies that watch shard leaders here.
    pub proxies: Arc<AtomicU64>,
    /// How often query nodes named figures that cannot be.
    pub impossible_capacity_reports: AtomicU64,
    /// What query nodes that are served here say they have and that cannot be, in words.
    pub ignored: Mutex<BTreeMap<NodeId, String>>,
    /// Outlooks and replays, which may take as much memory as the state: one at a time.
    pub forecast_permit: Arc<Semaphore>,
    /// Nodes whose sets are compared at a time. After a failover all come at once; whoever waits
    /// for the new leader would queue behind all of them.
    pub arrivals: Semaphore,
    /// Sessions ended because another process registered under their name or address.
    pub replaced: AtomicU64,
    /// The last check of the invariants.
    pub(crate) invariants: crate::verdict::invariants::Invariants,
    /// The place of a Milvus query coordinator.
    pub(crate) milvus: crate::querycoord::Place,
    /// Cancelled when this coordinator stops.
    pub stop: CancellationToken,
    /// Wall clock at the start of this process, in milliseconds.
    pub started_ms: u64,
}

impl ApiContext {
    /// The present time, never before that of this view.
    #[must_use]
    pub fn time(&self, view: &View) -> Timestamp {
        self.clock.stamp().max(view.state.now())
    }

    /// Waits for the turn of an outlook or a replay; to be held by whatever thread works on it.
    ///
    /// # Errors
    /// STOPPING.
    pub async fn forecast_turn(&self) -> Result<OwnedSemaphorePermit, Status> {
        let turn = Arc::clone(&self.forecast_permit).acquire_owned().await;
        turn.map_err(|_| status::stopping())
    }
}
