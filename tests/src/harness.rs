//! A group of real coordinators in one process: real Raft, real sled, real gRPC, on loopback, in
//! temporary directories. Every test ends with `Group::check`.

use std::net::{IpAddr, SocketAddr};
use std::path::Path;
use std::sync::atomic::{AtomicU8, Ordering};
use std::time::Duration;

use bytes::Bytes;
use client::proto as v1;
use client::{Endpoints, Operator, Options};
use raft::{BackendKind, MemoryDisk};
use server::Coordinator;
use server::config::{Backend, Config, LogConfig, LogFormat, MilvusConfig, RaftConfig};
use tempfile::TempDir;
use tokio::time::{Instant, sleep, timeout};

/// Longest time any single condition may take.
pub const PATIENCE: Duration = Duration::from_secs(30);
/// Between two looks at a condition.
const LOOK: Duration = Duration::from_millis(10);

struct Seat {
    config: Config,
    /// Where its log is; without it where the configuration says.
    disk: Option<MemoryDisk>,
    _dir: Option<TempDir>,
    running: Option<Coordinator>,
}

/// Coordinators that belong together.
pub struct Group {
    seats: Vec<Seat>,
    operator: Operator,
}

/// A configuration on free loopback ports.
pub fn config(member: u64, dir: &Path) -> Config {
    let free: SocketAddr = ([127, 0, 0, 1], 0).into();
    Config {
        member,
        data_dir: dir.to_owned(),
        client_listen: free,
        peer_listen: free,
        http_listen: free,
        page: None,
        own_hosts: std::iter::empty().collect(),
        commit: None,
        etcd_listen: None,
        advertise_client: None,
        advertise_peer: None,
        advertise_etcd: None,
        auto_rejoin: false,
        memory_bytes: None,
        follows_memory_limit: false,
        helm_release: None,
        insecure: false,
        tls: None,
        access: server::config::Layers::default().access().expect("the defaults"),
        backup: server::config::Layers::default().backup().expect("the defaults"),
        port_file: None,
        milvus: MilvusConfig {
            storage: None,
            require_consent: false,
            revoke_dead_nodes: false,
            revoke_dead_processes: false,
            listen: None,
            advertise: None,
            root: String::from("by-dev/meta"),
        },
        log: LogConfig { format: LogFormat::Text, filter: String::from("warn") },
        raft: RaftConfig {
            heartbeat_ms: 100,
            election_min_ms: 400,
            election_max_ms: 800,
            snapshot_every_entries: 50_000,
            snapshot_every_bytes: 64 << 20,
            backend: Backend::Journal,
        },
    }
}

/// A loopback address that nothing else uses. On 127.0.0.1, other tests and outgoing connections
/// would take the ports of a stopped member.
pub fn own_host() -> IpAddr {
    static TAKEN: AtomicU8 = AtomicU8::new(0);
    let [low, high, ..] = std::process::id().to_le_bytes();
    [127, high % 254 + 1, low, TAKEN.fetch_add(1, Ordering::Relaxed) % 254 + 1].into()
}

fn move_to_own_host(config: &mut Config) {
    let host = own_host();
    let always = [&mut config.client_listen, &mut config.peer_listen, &mut config.http_listen];
    let all = always.into_iter().chain(&mut config.etcd_listen).chain(&mut config.milvus.listen);
    all.for_each(|address| address.set_ip(host));
}

/// Waits until `condition` gives something; panics with `what` after [`PATIENCE`].
pub async fn wait_for<T, F>(what: &str, mut condition: impl FnMut() -> F) -> T
where
    F: Future<Output = Option<T>>,
{
    let until = Instant::now() + PATIENCE;
    loop {
        if let Some(found) = condition().await {
            return found;
        }
        assert!(Instant::now() < until, "not within {PATIENCE:?}: {what}");
        sleep(LOOK).await;
    }
}

async fn started(config: &Config, disk: Option<&MemoryDisk>) -> Coordinator {
    let started = async {
        match disk {
            Some(disk) => Coordinator::start_on(config, BackendKind::Memory(disk.clone())).await,
            None => Coordinator::start(config).await,
        }
    };
    timeout(PATIENCE, started).await.unwrap().unwrap()
}

impl Group {
    /// Starts and bootstraps a group of this many members.
    pub async fn start(members: u64) -> Self {
        Self::start_with(members, |_| {}).await
    }

    /// The same, with changes to every configuration.
    pub async fn start_with(members: u64, change: impl Fn(&mut Config)) -> Self {
        Self::waiting(members, change).await.bootstrapped().await
    }

    /// Bootstraps members that wait.
    pub async fn bootstrapped(self) -> Self {
        let members = self.addresses();
        self.operator.bootstrap(v1::BootstrapRequest { members }).await.unwrap();
        self.leader().await;
        // A new group raises its level by itself: what a test counts begins after that.
        wait_for("the newest level", || async {
            let status = self.operator.get_status(v1::GetStatusRequest::default()).await.ok()?;
            (status.level == state::level::KNOWN).then_some(())
        })
        .await;
        self
    }

    /// A group that was founded elsewhere: nobody runs yet, see [`Self::restart`]. The addresses of
    /// these configurations must be those that its data names.
    pub fn resting(configs: Vec<Config>) -> Self {
        let seat = |config| Seat { config, disk: None, _dir: None, running: None };
        Self::of(configs.into_iter().map(seat).collect())
    }

    /// The same with logs on these disks, one member each.
    pub async fn start_on(disks: &[MemoryDisk]) -> Self {
        let disks = disks.iter().cloned().map(Some).collect();
        Self::waiting_on(disks, |_| {}).await.bootstrapped().await
    }

    /// Members that are up and not bootstrapped.
    pub async fn waiting(members: u64, change: impl Fn(&mut Config)) -> Self {
        Self::waiting_on((0..members).map(|_| None).collect(), change).await
    }

    /// The same on these disks; none: in a directory.
    pub async fn waiting_on(disks: Vec<Option<MemoryDisk>>, change: impl Fn(&mut Config)) -> Self {
        // As `quorate serve` does: several groups share this process.
        server::raise_open_files();
        let mut seats = Vec::new();
        for (member, disk) in (1..).zip(disks) {
            let dir = tempfile::tempdir().unwrap();
            let mut config = config(member, dir.path());
            change(&mut config);
            move_to_own_host(&mut config);
            let running = started(&config, disk.as_ref()).await;
            // Fixed from now on: a member comes back under the addresses the others know.
            let bound = running.bound();
            config.client_listen = bound.client;
            config.peer_listen = bound.peer;
            config.http_listen = bound.http;
            config.etcd_listen = bound.etcd;
            config.milvus.listen = bound.milvus;
            seats.push(Seat { config, disk, _dir: Some(dir), running: Some(running) });
        }
        Self::of(seats)
    }

    fn of(seats: Vec<Seat>) -> Self {
        let clients: Vec<String> =
            seats.iter().map(|seat| seat.config.client_listen.to_string()).collect();
        let endpoints: Endpoints = clients.join(",").parse().unwrap();
        let options = Options { actor: String::from("test"), ..Options::default() };
        Self { operator: Operator::connect(&endpoints, options), seats }
    }

    fn addresses(&self) -> Vec<v1::MemberAddress> {
        self.seats
            .iter()
            .map(|seat| v1::MemberAddress {
                member: seat.config.member,
                peer_address: seat.config.peer_listen.to_string(),
                client_address: seat.config.client_listen.to_string(),
            })
            .collect()
    }

    /// A client of the whole group.
    pub fn operator(&self) -> &Operator {
        &self.operator
    }

    /// A client of one member, by its place from 0.
    pub fn pinned(&self, at: usize) -> Operator {
        self.operator.pinned(&self.client_address(at)).unwrap()
    }

    /// Where clients reach this member.
    pub fn client_address(&self, at: usize) -> String {
        self.seats[at].config.client_listen.to_string()
    }

    /// Where the HTTP port of this member is.
    pub fn http_address(&self, at: usize) -> SocketAddr {
        self.seats[at].config.http_listen
    }

    /// Where clients of etcd reach this member, if the configuration says so.
    pub fn etcd_address(&self, at: usize) -> SocketAddr {
        self.seats[at].config.etcd_listen.unwrap()
    }

    /// Where a member answers Milvus.
    pub fn milvus_address(&self, at: usize) -> SocketAddr {
        self.seats[at].config.milvus.listen.unwrap()
    }

    /// All client addresses.
    pub fn endpoints(&self) -> Endpoints {
        let all: Vec<String> = (0..self.seats.len()).map(|at| self.client_address(at)).collect();
        all.join(",").parse().unwrap()
    }

    /// The data directory of this member.
    pub fn data_dir(&self, at: usize) -> &Path {
        &self.seats[at].config.data_dir
    }

    /// The Raft handle of a running member.
    pub fn raft(&self, at: usize) -> &raft::Handle {
        self.seats[at].running.as_ref().unwrap().raft()
    }

    /// Where a member listens.
    pub fn bound(&self, at: usize) -> server::Bound {
        self.seats[at].running.as_ref().unwrap().bound()
    }

    /// The log of a member, past its proposer.
    pub fn unchecked_log(&self, at: usize) -> &raft::ProposeHandle {
        self.seats[at].running.as_ref().unwrap().unchecked_log()
    }

    /// Places of the members that run.
    pub fn running(&self) -> Vec<usize> {
        (0..self.seats.len()).filter(|at| self.seats[*at].running.is_some()).collect()
    }

    /// The place of the member that leads and takes writes.
    pub async fn leader(&self) -> usize {
        wait_for("a leader that takes writes", || async {
            for at in self.running() {
                let status = self.pinned(at).get_status(v1::GetStatusRequest::default()).await;
                let leads = status.is_ok_and(|status| {
                    status.state() == v1::MemberState::Leader && status.has_quorum
                });
                if leads {
                    return Some(at);
                }
            }
            None
        })
        .await
    }

    /// Has the leader hand over to the member after it.
    pub async fn next_leader(&self) {
        let leader = self.leader().await;
        let to = u64::try_from((leader + 1) % 3 + 1).unwrap();
        self.pinned(leader).transfer_leader(v1::TransferLeaderRequest { to }).await.unwrap();
        self.leader().await;
    }

    /// Stops a member in order; returns the fault if its log has failed.
    pub async fn stop(&mut self, at: usize) -> Option<raft::Fault> {
        self.seats[at].running.take()?.stop().await
    }

    /// Starts a member that was stopped, on the data it left.
    pub async fn restart(&mut self, at: usize) {
        assert!(self.seats[at].running.is_none(), "member {at} runs already");
        let Seat { config, disk, .. } = &self.seats[at];
        self.seats[at].running = Some(started(config, disk.as_ref()).await);
    }

    /// The same for one that may refuse its data.
    ///
    /// # Errors
    /// What it says.
    pub async fn try_restart(&mut self, at: usize) -> Result<(), server::Error> {
        let started = timeout(PATIENCE, Coordinator::start(&self.seats[at].config)).await;
        self.seats[at].running = Some(started.unwrap()?);
        Ok(())
    }

    /// The configuration of this member, with the addresses that the others know.
    pub fn config(&self, at: usize) -> &Config {
        &self.seats[at].config
    }

    /// Announces channels of these names.
    pub async fn watch(&self, names: &[&str]) -> u64 {
        let channels = names
            .iter()
            .map(|name| v1::ChannelSpec {
                name: (*name).to_owned(),
                collection: 1,
                ..Default::default()
            })
            .collect();
        let request = v1::WatchChannelsRequest { write: None, channels };
        let response = self.operator.watch_channels(request).await.unwrap();
        response.receipt.unwrap().revision
    }

    /// All channels, linearizable.
    pub async fn channels(&self) -> Vec<v1::Channel> {
        self.operator.all_channels(v1::ListChannelsRequest::default()).await.unwrap()
    }

    /// What changes with every accepted command, whoever gave it, and with nothing else.
    pub async fn witness(&self) -> Bytes {
        // Index 0 asks for what the slowest member has applied, which may lack acknowledged writes.
        let leader = self.pinned(self.leader().await);
        let linearizable = leader.get_settings(v1::GetSettingsRequest::default()).await.unwrap();
        let v1::ReadHeader { member, index, .. } = linearizable.header.unwrap();
        let asked = leader.get_witness(v1::GetWitnessRequest { index }).await.unwrap();
        let own = asked.witnesses.into_iter().find(|each| each.member == member).unwrap();
        assert!(!own.witness.is_empty(), "member {member} has no witness at index {index}");
        own.witness
    }

    /// Waits until every running member has applied the same entries, then checks that witnesses
    /// and digests are equal and that no invariant is broken.
    pub async fn check(&self) {
        let mut statuses = Vec::new();
        for at in self.running() {
            let address = self.client_address(at);
            let same = wait_for(&format!("member at {address} catches up"), || async {
                let mine =
                    self.pinned(at).get_status(v1::GetStatusRequest::default()).await.ok()?;
                let leader = self.leader().await;
                let lead =
                    self.pinned(leader).get_status(v1::GetStatusRequest::default()).await.ok()?;
                let (mine_at, lead_at) = (mine.header.clone()?, lead.header?);
                (mine_at.index >= lead_at.index && mine_at.revision == lead_at.revision)
                    .then_some(mine)
            })
            .await;
            statuses.push(same);
        }
        for status in &statuses {
            assert!(status.violations.is_empty(), "{:?}", status.violations);
        }
        let running = self.running();
        wait_for("equal witnesses of all that run", || async {
            let asked = self.operator.get_witness(v1::GetWitnessRequest { index: 0 }).await.ok()?;
            let known: Vec<_> = asked.witnesses.iter().filter(|each| each.reachable).collect();
            let first = known.first()?;
            let equal = known.iter().all(|each| each.witness == first.witness);
            (equal && known.len() >= running.len()).then_some(())
        })
        .await;
    }

    /// Stops everything.
    pub async fn end(mut self) {
        for at in self.running() {
            self.stop(at).await;
        }
    }
}
