//! What one member is started with. Everything here is local to the machine and never replicated.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::AtomicU32;
use std::time::Duration;

use net::tls::MemberTls;

use crate::log::memory::MemoryDisk;
use crate::simulation::Disk;
use crate::transport::faults::Faults;

/// Where the log lives.
#[derive(Clone, Debug, Default)]
pub enum BackendKind {
    /// Files that are only appended to, under the data directory: the default.
    #[default]
    Journal,
    /// sled under the data directory.
    Sled,
    /// Memory that outlives the member, for tests; loses what was not synced on a crash.
    Memory(MemoryDisk),
    /// The journal, with a simulation between it and its files.
    Simulated(Arc<dyn Disk>),
}

/// Timers of the election, in milliseconds.
///
/// They are long on purpose: a slow sync or a busy machine must not cost a healthy leader its
/// place. Failover does not wait for them when the leader's process died, since a follower whose
/// connection is refused calls an election at once (`election`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timers {
    /// Interval of the leader's heartbeats.
    pub heartbeat_ms: u64,
    /// Shortest election timeout.
    pub election_min_ms: u64,
    /// Longest election timeout; also the leader's lease.
    pub election_max_ms: u64,
}

impl Timers {
    /// How long a leader may count on those who heard it, and they on the leader.
    pub(crate) const fn lease(&self) -> Duration {
        Duration::from_millis(self.election_max_ms)
    }

    pub(crate) const fn election_min(&self) -> Duration {
        Duration::from_millis(self.election_min_ms)
    }
}

impl Default for Timers {
    fn default() -> Self {
        Self { heartbeat_ms: 100, election_min_ms: 400, election_max_ms: 800 }
    }
}

/// Options of [`crate::start`].
#[derive(Clone, Debug)]
pub struct Options {
    /// Directory of this member alone.
    pub data_dir: PathBuf,
    /// Number of this member.
    pub member: u64,
    /// Where to listen for the other members; port 0 picks one.
    pub peer_listen: SocketAddr,
    /// Address told to the other members; empty: the address listened on.
    pub peer_address: String,
    /// Address told to clients.
    pub client_address: String,
    /// Addresses of other services of this member, by name, for the other members to tell.
    pub service_addresses: BTreeMap<String, String>,
    /// The newest behaviour level that this program knows, for the other members to ask.
    pub known_level: u32,
    /// It does not start beside a member that knows only levels below this one.
    pub oldest_level: u32,
    /// Whether, as a leader on loopback, it refuses members on other machines, or only warns.
    pub refuses_unreachable_growth: bool,
    /// Whether, if it has no data, it asks the leader of a group that counts it for a replacement.
    pub auto_rejoin: bool,
    /// The behaviour level of the group, as far as the machine has applied.
    pub level: Arc<AtomicU32>,
    /// Reads the wall clock in milliseconds since 1970, only to compare it with the others'.
    pub wall_ms: fn() -> u64,
    /// Reads how many log lines the process has dropped; 0: none lately.
    pub dropped_lines: fn() -> u64,
    /// From this level on, the other members are told of that.
    pub dropped_lines_level: u32,
    /// None: members speak plain TCP.
    pub tls: Option<Arc<MemberTls>>,
    /// Where the log lives.
    pub backend: BackendKind,
    /// Timers of the election.
    pub timers: Timers,
    /// A snapshot is taken after that many entries.
    pub snapshot_every_entries: u64,
    /// A snapshot is taken after that many bytes of entries.
    pub snapshot_every_bytes: u64,
    /// A snapshot is taken once nothing was applied for so long, so that a restart of a group at
    /// rest replays next to nothing...
    pub snapshot_quiet: Duration,
    /// ... if at least so many bytes were applied since the last one.
    pub snapshot_quiet_bytes: u64,
    /// Entries kept in the log after a snapshot, for followers that lag.
    pub keep_log_entries: u64,
    /// Bytes of entries kept for them at most, whatever their number.
    pub keep_log_bytes: u64,
    /// Within those bytes, the log stays back to the older snapshot, so the past can be replayed.
    pub keeps_past: bool,
    /// Bytes of entries kept for a follower that is catching up, or four snapshots if that is more.
    pub catch_up_log_bytes: u64,
    /// Bytes of entries that no snapshot has at which writes wait. Large snapshots raise it.
    pub log_bound_bytes: u64,
    /// Free space in bytes below which the member keeps as little as it can, and avoids leading.
    pub disk_low_bytes: u64,
    /// The memory of this member.
    pub budget: memory::Budget,
    /// How much a member needs that is to get the machine's state.
    pub needed_memory: NeededMemory,
    /// Bytes of entries kept in memory.
    pub cache_bytes: usize,
    /// Proposals that may be under way at once on this member.
    pub proposals_max: usize,
    /// Largest body of one proposal in bytes.
    pub body_max_bytes: usize,
    /// How long a proposal may take before its outcome is called unknown.
    pub propose_timeout: Duration,
    /// How long a member whose state was called wrong waits for others to ask.
    pub suspect_timeout: Duration,
    /// Cuts links on purpose, for tests.
    pub faults: Faults,
}

/// Tells a number of bytes.
#[derive(Clone)]
pub struct NeededMemory(pub Arc<dyn Fn() -> u64 + Send + Sync>);

impl std::fmt::Debug for NeededMemory {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("NeededMemory")
    }
}

impl Options {
    /// The bytes that a member with so many would need, if it has too few. One that has as many as
    /// this member can always take a place, however full the group is.
    pub(crate) fn lacks_memory(&self, told_bytes: u64) -> Option<u64> {
        let needed = (self.needed_memory.0)();
        let enough = needed.min(self.budget.limit().unwrap_or(u64::MAX));
        (told_bytes > 0 && told_bytes.div_ceil(1 << 20) < enough >> 20).then_some(needed)
    }

    /// Options with the defaults of the product.
    pub fn new(data_dir: impl Into<PathBuf>, member: u64, peer_listen: SocketAddr) -> Self {
        Self {
            data_dir: data_dir.into(),
            member,
            peer_listen,
            peer_address: String::new(),
            client_address: String::new(),
            service_addresses: BTreeMap::new(),
            known_level: 0,
            oldest_level: 0,
            dropped_lines: || 0,
            dropped_lines_level: 0,
            refuses_unreachable_growth: false,
            auto_rejoin: false,
            level: Arc::new(u32::MAX.into()),
            wall_ms: || 0,
            tls: None,
            backend: BackendKind::default(),
            timers: Timers::default(),
            snapshot_every_entries: 50_000,
            snapshot_every_bytes: 32 << 20,
            snapshot_quiet: Duration::from_secs(2),
            snapshot_quiet_bytes: 4 << 20,
            keep_log_entries: 10_000,
            keep_log_bytes: 64 << 20,
            keeps_past: false,
            catch_up_log_bytes: 1 << 30,
            log_bound_bytes: 256 << 20,
            disk_low_bytes: 256 << 20,
            budget: memory::Budget::default(),
            needed_memory: NeededMemory(Arc::new(|| 0)),
            cache_bytes: 16 << 20,
            proposals_max: 8192,
            body_max_bytes: 16 << 20,
            propose_timeout: Duration::from_secs(10),
            suspect_timeout: Duration::from_secs(10),
            faults: Faults::default(),
        }
    }
}
