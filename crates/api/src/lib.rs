//! The gRPC API `quorate.v1`: a folder for each service, and shared ways to read, write and fail.
//! Handlers check shape and call inwards; rules are in the state, leader work in the core.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use coordinator::Core;
use parking_lot::Mutex;
use state::ids::NodeId;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tonic::Status;

pub mod admin;
mod browse;
pub mod channels;
pub mod collections;
pub mod convert;
mod dated;
mod elements;
pub mod events;
pub mod garbage;
mod health;
pub mod issued;
pub mod key_space;
mod leader_stream;
pub mod limits;
pub mod local;
pub mod maintenance;
mod milvus;
pub mod nodes;
pub mod pages;
mod past;
pub mod placement;
mod port;
pub mod read;
mod reason;
mod roles;
pub mod status;
mod users;
pub mod why;
pub mod write;

pub use health::{READ_SERVICE, WRITE_SERVICE};
pub use maintenance::bootstrap::BackupFinder;
pub use past::diff::between as differences;
pub use past::undo::obstacle as undo_obstacle;
pub use placement::postponed::ApiDoor;
pub use port::serve;

/// What every service reaches.
#[derive(Debug)]
pub struct ApiContext {
    /// The coordinator.
    pub core: Arc<Core>,
    /// None: this member has no `backup.to`.
    pub backup_finder: Option<Arc<dyn BackupFinder>>,
    /// Reads.
    pub reads: read::Reads,
    /// Writes.
    pub writes: write::Writes,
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
    /// Outlooks, backups and undos, which may read the whole state: one at a time.
    pub forecast_permit: Arc<Semaphore>,
    /// Nodes whose sets are compared at a time. After a failover all come at once; whoever waits
    /// for the new leader would queue behind all of them.
    pub arrivals: Semaphore,
    /// Sessions ended because another process registered under their name or address.
    pub replaced: AtomicU64,
    /// Listings of keys, which read all under their prefix: one at a time.
    key_scans: Arc<Semaphore>,
    rates: browse::Rates,
    /// Of this build.
    pub version: String,
    /// Wall clock at the start of this process, in milliseconds.
    pub started_ms: u64,
}

impl ApiContext {
    /// The API of this coordinator.
    #[must_use]
    pub fn new(core: Arc<Core>, version: String) -> Self {
        Self {
            reads: read::Reads::new(&core),
            writes: write::Writes::new(Arc::clone(&core)),
            core,
            version,
            backup_finder: None,
            strays: AtomicU64::new(0),
            stray_items: AtomicU64::new(0),
            proxies: Arc::default(),
            impossible_capacity_reports: AtomicU64::new(0),
            ignored: Mutex::default(),
            forecast_permit: Arc::new(Semaphore::new(1)),
            arrivals: Semaphore::new(limits::ARRIVALS_AT_ONCE),
            key_scans: Arc::new(Semaphore::new(1)),
            rates: browse::Rates::default(),
            replaced: AtomicU64::new(0),
            started_ms: coordinator::clock::wall_ms(),
        }
    }

    /// Does work that keeps an old state alive, unless this member needs that memory.
    async fn as_reader<T>(
        &self,
        work: impl Future<Output = Result<T, Status>>,
    ) -> Result<T, Status> {
        read::until_ended(&self.core.budget.reader(), work).await
    }

    /// Waits for the turn of such work; to be held by whatever thread works on it.
    ///
    /// # Errors
    /// STOPPING.
    pub async fn forecast_turn(&self) -> Result<OwnedSemaphorePermit, Status> {
        let turn = Arc::clone(&self.forecast_permit).acquire_owned().await;
        turn.map_err(|_| status::stopping())
    }
}
