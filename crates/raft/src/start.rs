//! Starts a member: opens and judges its directory before anything else, then the machine, the
//! listener, the core of raft and the tasks around it. The only place that wires them together.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock, Weak};
use std::time::{Duration, Instant};

use openraft::{Config, SnapshotPolicy};
use parking_lot::Mutex;
use proto::raft::v1::raft_service_server::RaftServiceServer;
use tokio::sync::{Semaphore, mpsc, watch};
use tokio_util::sync::CancellationToken;
use tonic::transport::Server;

use crate::applier::{self, Applier, Task};
use crate::counters::{Counter, Meters};
use crate::divergence::compare;
use crate::divergence::diverge::DivergenceCheck;
use crate::divergence::verdict::{self, Verdicts};
use crate::election::{Election, driver, leadership};
use crate::error::{Fault, StartError};
use crate::handle::Handle;
use crate::handle::propose::ProposeHandle;
use crate::log::anchor::Place;
use crate::log::backend::{LogBackend, MarkStore};
use crate::log::data_dir::{self, DataDir};
use crate::log::high_water::HighWater;
use crate::log::journal::Journal;
use crate::log::open::{open_log, start_error};
use crate::log::record::Position;
use crate::log::store::LogStore;
use crate::log::stores::{self, Store};
use crate::machine::Machine;
use crate::member::Member;
use crate::member_status::MemberStatus;
use crate::membership::probing::{self, Probes};
use crate::membership::trouble;
use crate::options::{BackendKind, Options};
use crate::reads::{Rounds, Scope};
use crate::replica::Replica;
use crate::snapshot::snapshot_file::SnapshotFile;
use crate::snapshot::snapshot_store::SnapshotStore;
use crate::space::disk::DiskWatch;
use crate::space::retention;
use crate::space::throttle::Throttle;
use crate::state_machine::{self, StateMachine};
use crate::status::Leadership;
use crate::succession::fence::Successor;
use crate::succession::lineage::Lineage;
use crate::transport::ask::Asks;
use crate::transport::network::Network;
use crate::transport::peers::Peers;
use crate::transport::service::Service;
use crate::transport::wire::MESSAGE_MAX;
use crate::types::Raft;
use crate::{maintenance, membership, readiness};
use net::host::{self, Listener, Taken};

const INSTALL_TIMEOUT_MS: u64 = 30_000;
const LOCK_DEADLINE: Duration = Duration::from_secs(3);
const LOCK_PAUSE: Duration = Duration::from_millis(20);
const SERVER_KEEP_ALIVE: Duration = Duration::from_secs(2);
const STREAM_WINDOW: u32 = 4 << 20;
const CONNECTION_WINDOW: u32 = 8 << 20;
const STREAMS_MAX: u32 = 4096;

/// Starts a member. It answers the others as soon as this returns; whether it belongs to a group
/// and who leads comes later, see [`Handle::leadership`].
///
/// # Errors
/// See [`StartError`]; each names the file or the address and what to do.
pub async fn start(
    options: Options,
    machine: Box<dyn Machine>,
) -> Result<(Handle, ProposeHandle), StartError> {
    let (options, machine) = crate::simulation::starts(options, machine);
    check(&options)?;
    let (path, member) = (options.data_dir.clone(), options.member);
    let dir = unlocked(move || DataDir::open(&path, member)).await?;
    let dir = Arc::new(dir);
    membership::releases::refuse_older(&options, &dir).await?;
    let joined_at = dir.joined_at()?;
    let (listener, address) = listen(options.peer_listen)?;
    let parts = Parts::open(&options, &dir, machine).await?;
    let replica = Arc::new(parts.replica(options, dir, address));
    serve(&replica, listener);
    let end = replica.log.end();
    if let Some(required) = joined_at.filter(|it| (it.term, it.index) > (end.term, end.index)) {
        replica.election.lost_entries.expect_up_to(required);
    }
    let config = config(&replica.options)?;
    let network = Network {
        peers: Arc::clone(&replica.peers),
        status: Arc::clone(&replica.status),
        log: replica.log.clone(),
        timers: replica.options.timers,
    };
    let log = replica.log.keeping_what_is_applied(&replica.status);
    let raft = Raft::new(member, Arc::new(config), network, log, parts.machine).await;
    let raft = raft.map_err(|fatal| {
        replica.service_end.cancel();
        let fault = replica.status.fault.borrow().clone();
        fault.unwrap_or_else(|| Fault::Log(fatal.to_string()))
    })?;
    membership::releases::note_start(&replica.options, &replica.dir);
    let _ = replica.raft.set(raft.clone());
    let _ = replica.local_reads.set(Rounds::start(&replica, Scope::Local));
    let _ = replica.remote_reads.set(Rounds::start(&replica, Scope::Remote));
    if replica.dir.is_replaced() {
        replica.note_superseded().await;
    }
    host::spawn(leadership::follow(Arc::clone(&replica), raft));
    host::spawn(driver::run(Arc::clone(&replica)));
    host::spawn(trouble::watch(Arc::clone(&replica)));
    host::spawn(membership::finish_changes(Arc::clone(&replica)));
    host::spawn(membership::rejoin::watch(Arc::clone(&replica)));
    host::spawn(compare::watch(Arc::clone(&replica)));
    host::spawn(probing::watch(Arc::clone(&replica)));
    host::spawn(maintenance::catch_up(Arc::clone(&replica)));
    host::spawn(readiness::watch(Arc::clone(&replica)));
    host::spawn(retention::watch(Arc::clone(&replica)));
    host::spawn(maintenance::fault(Arc::clone(&replica)));
    replica.fenced().inspect(|trouble| tracing::error!("{trouble}"));
    let handle = Handle::new(replica, address);
    Ok((handle.clone(), ProposeHandle(handle)))
}

fn check(options: &Options) -> Result<(), StartError> {
    let timers = &options.timers;
    let refuse = |what: &str| Err(StartError::Options(what.to_owned()));
    if options.member == 0 {
        return refuse("a member's number begins at 1");
    }
    if timers.heartbeat_ms == 0 || timers.election_min_ms <= timers.heartbeat_ms * 2 {
        return refuse("the election timeout must be over two heartbeats");
    }
    if timers.election_max_ms <= timers.election_min_ms {
        return refuse("the longest election timeout must be over the shortest");
    }
    if options.body_max_bytes == 0 || options.body_max_bytes > 32 << 20 {
        return refuse("a body may have up to 32 MiB");
    }
    Ok(())
}

async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, StartError> + Send + 'static,
) -> Result<T, StartError> {
    host::spawn_blocking(work)
        .await
        .unwrap_or_else(|error| Err(Fault::Log(error.to_string()).into()))
}

/// Does blocking work, again for as long as the previous owner of a directory is just ending.
async fn unlocked<T: Send + 'static>(
    work: impl Fn() -> Result<T, StartError> + Send + Sync + 'static,
) -> Result<T, StartError> {
    let work = Arc::new(work);
    let deadline = Instant::now() + LOCK_DEADLINE;
    loop {
        let once = Arc::clone(&work);
        match blocking(move || once()).await {
            Err(StartError::Locked { .. }) if Instant::now() < deadline => {
                tokio::time::sleep(LOCK_PAUSE).await;
            }
            done => return done,
        }
    }
}

fn listen(address: SocketAddr) -> Result<(Listener, SocketAddr), StartError> {
    let taken = Taken::take(address).and_then(|taken| {
        let address = taken.address();
        Ok((taken.listen()?, address))
    });
    taken.map_err(|source| match source.kind() {
        std::io::ErrorKind::AddrInUse => StartError::AddressInUse { address },
        _ => StartError::Io { what: format!("cannot listen on {address}"), source },
    })
}

/// What is opened before the network.
struct Parts {
    machine: StateMachine,
    peers: Arc<Peers>,
    restored_from: Option<u64>,
}

impl Parts {
    async fn open(
        options: &Options,
        dir: &Arc<DataDir>,
        machine: Box<dyn Machine>,
    ) -> Result<Self, StartError> {
        let status = Arc::new(MemberStatus::default());
        let meters = Arc::new(Meters::default());
        let verdicts = Verdicts::open(verdict::file(dir.path()), dir.member())
            .map_err(StartError::io("cannot read the verdicts"))?;
        let verdicts = Arc::new(verdicts);
        let snapshots = Arc::new(SnapshotStore::open(data_dir::snapshot_dir(dir.path()))?);
        let (tasks, applier) =
            spawn_applier(machine, &options.budget, &status, &meters, &verdicts)?;
        let restored = restore_newest(dir, &snapshots, &tasks).await?;
        let restored_at =
            restored.as_ref().map(|file| Position { index: file.info.index, term: file.info.term });
        let log = open_store(options, dir, restored_at, &meters, &status).await?;
        let peers =
            Peers::new(Arc::clone(dir), options.faults.clone()).of_member(Arc::clone(&status));
        peers.fence.send_replace(Successor::of_directory(dir.path())?);
        let peers = Arc::new(peers.secured(options.tls.clone(), net::tls::MemberTls::channel));
        let divergence = Arc::new(DivergenceCheck {
            status: Arc::clone(&status),
            peers: Arc::clone(&peers),
            verdicts,
            patience: options.suspect_timeout,
            examining: AtomicBool::new(false),
        });
        let disk = Arc::new(DiskWatch::new(options));
        let (dir, budget) = (Arc::clone(dir), options.budget.clone());
        let machine = StateMachine {
            tasks,
            applier,
            snapshots,
            status,
            divergence,
            meters,
            dir,
            log,
            disk,
            budget,
        };
        Ok(Self { machine, peers, restored_from: restored_at.map(|at| at.index) })
    }

    fn replica(&self, options: Options, dir: Arc<DataDir>, address: SocketAddr) -> Replica {
        let machine = self.machine.clone();
        let advertised = Some(options.peer_address.clone()).filter(|text| !text.is_empty());
        let me = Member {
            member: options.member,
            peer_address: advertised.unwrap_or_else(|| address.to_string()),
            client_address: options.client_address.clone(),
        };
        Replica {
            me,
            lineage: Mutex::new(Lineage::of_directory(dir.path())),
            foreign_members: Mutex::default(),
            probes: Probes::new(self.peers.fence.borrow().clone(), dir.path()),
            throttle: Throttle::default(),
            brake: memory::Brake::default(),
            current_as_of: Mutex::default(),
            dir,
            raft: OnceLock::new(),
            log: machine.log,
            snapshots: machine.snapshots,
            status: machine.status,
            divergence: machine.divergence,
            peers: Arc::clone(&self.peers),
            meters: machine.meters,
            disk: machine.disk,
            leadership: watch::Sender::new(Leadership::Unknown { term: 0 }),
            election: Election::default(),
            stranger: Mutex::default(),
            trouble: Mutex::default(),
            removed: CancellationToken::new(),
            started: tokio::time::Instant::now(),
            caught_up: AtomicBool::new(false),
            local_reads: OnceLock::new(),
            remote_reads: OnceLock::new(),
            proposals: Semaphore::new(options.proposals_max),
            asks: Asks::default(),
            watchers: Arc::default(),
            attested: Counter::default(),
            restored_from: self.restored_from,
            receiving: Semaphore::new(1),
            changing: Semaphore::new(1),
            change_step: tokio::sync::Mutex::default(),
            stopping: AtomicBool::new(false),
            tasks_end: CancellationToken::new(),
            service_end: CancellationToken::new(),
            service_ended: watch::Sender::new(false),
            options,
        }
    }
}

fn spawn_applier(
    machine: Box<dyn Machine>,
    budget: &memory::Budget,
    status: &Arc<MemberStatus>,
    meters: &Arc<Meters>,
    verdicts: &Arc<Verdicts>,
) -> Result<(mpsc::Sender<Task>, Weak<Mutex<Applier>>), StartError> {
    let (tasks, queue) = mpsc::channel(applier::QUEUE);
    let applier = Applier {
        machine,
        budget: budget.clone(),
        status: Arc::clone(status),
        meters: Arc::clone(meters),
        verdicts: Arc::clone(verdicts),
        last: None,
        membership: crate::types::StoredMembership::default(),
    };
    let applier = Arc::new(Mutex::new(applier));
    let shared = Arc::downgrade(&applier);
    host::spawn_thread("raft-apply", Applier::run(applier, queue))
        .map_err(StartError::io("cannot start the machine's thread"))?;
    Ok((tasks, shared))
}

/// Milliseconds since then, for the log.
fn ms(begun: Instant) -> u128 {
    begun.elapsed().as_millis()
}

/// Restores the newest snapshot that is whole and that the machine takes.
async fn restore_newest(
    dir: &Arc<DataDir>,
    snapshots: &Arc<SnapshotStore>,
    tasks: &mpsc::Sender<Task>,
) -> Result<Option<SnapshotFile>, StartError> {
    let place = snapshots.dir().to_owned();
    let shown = place.clone();
    let files = blocking(move || {
        SnapshotStore::paths(&place)
            .map_err(StartError::io(format!("cannot read {}", place.display())))
    })
    .await?;
    let cluster = dir.cluster().map(|id| id.to_string()).unwrap_or_default();
    for path in files {
        let begun = Instant::now();
        let opened = path.clone();
        let file = match blocking(move || Ok(SnapshotFile::open(&opened))).await? {
            Ok(file) => file,
            Err(error) => {
                tracing::error!(path = %path.display(), %error, "a snapshot is not usable");
                continue;
            }
        };
        if file.head.cluster != cluster {
            let found = file.head.cluster;
            return Err(StartError::OtherCluster { file: path, found, wanted: cluster });
        }
        let verified_ms = ms(begun);
        match state_machine::restore(tasks, file.clone()).await {
            Ok(()) => {
                let (index, restored_ms) = (file.info.index, ms(begun) - verified_ms);
                tracing::info!(path = %path.display(), index, verified_ms, restored_ms, "restored");
                snapshots.set_newest(file.clone());
                return Ok(Some(file));
            }
            // An older one would only grow to the same size.
            Err(crate::RestoreError::Memory(why)) => {
                return Err(StartError::Fault(crate::Fault::Memory(why)));
            }
            Err(error) => {
                tracing::error!(path = %path.display(), %error, "a snapshot was not restored");
            }
        }
    }
    tracing::debug!(dir = %shown.display(), "no snapshot to begin with");
    Ok(None)
}

async fn open_store(
    options: &Options,
    dir: &Arc<DataDir>,
    snapshot: Option<Position>,
    meters: &Arc<Meters>,
    status: &Arc<MemberStatus>,
) -> Result<LogStore, StartError> {
    let kind = options.backend.clone();
    let data = Arc::clone(dir);
    let cache_bytes = options.cache_bytes;
    let opened = unlocked(move || {
        let begun = Instant::now();
        let (backend, mut marks, path) = backend(kind.clone(), &data)?;
        let opened_ms = ms(begun);
        let mut opened = open_log(&path, &*backend, &mut *marks, snapshot, cache_bytes)?;
        if matches!(kind, BackendKind::Journal | BackendKind::Sled) && !host::is_simulated() {
            let place =
                Place::of(data.path(), &path).map_err(|it| start_error(&path, it.into()))?;
            place.follow(&*backend).map_err(|it| start_error(&path, it))?;
            opened.place = Some(Arc::new(place));
        }
        let (read_ms, bytes) = (ms(begun) - opened_ms, backend.size_bytes());
        tracing::info!(opened_ms, read_ms, bytes, "opened the log");
        Ok((opened, backend, marks))
    });
    let (opened, backend, marks) = opened.await?;
    let status = Arc::clone(status);
    let data = Arc::clone(dir);
    let place = opened.place.clone();
    let failed = move |error| {
        // The directory that is there now may be another one, whose log has not failed.
        if place.as_ref().is_none_or(|place| place.check().is_ok()) {
            stores::note_failure(data.path());
        }
        status.raise(Fault::Log(error));
    };
    LogStore::start(opened, backend, marks, Arc::clone(meters), failed)
        .map_err(StartError::io("cannot start the log's thread"))
}

type Log = (Arc<dyn LogBackend>, Box<dyn MarkStore>, PathBuf);

fn backend(kind: BackendKind, dir: &DataDir) -> Result<Log, StartError> {
    let wanted = match kind {
        BackendKind::Memory(disk) => {
            return Ok((Arc::new(disk.clone()), Box::new(disk), dir.path().join("memory")));
        }
        BackendKind::Journal | BackendKind::Simulated(_) => Store::Journal,
        BackendKind::Sled => Store::Sled,
    };
    let mark = data_dir::mark_file(dir.path());
    if Store::find(dir.path()).is_some() && !mark.exists() {
        let detail = "it is missing, though there is a log".into();
        return Err(StartError::Damaged { file: mark, detail });
    }
    // The mark is made first: a log without one is a log that lost it.
    let marks = HighWater::open(&mark).map_err(|error| start_error(&mark, error))?;
    if let BackendKind::Simulated(disk) = kind {
        let path = wanted.dir(dir.path());
        let journal = Journal::simulated(&path, &*disk).map_err(|it| start_error(&path, it))?;
        return Ok((Arc::new(journal), Box::new(marks), path));
    }
    let (backend, path) = stores::open(dir, wanted)?;
    Ok((backend, Box::new(marks), path))
}

fn config(options: &Options) -> Result<Config, StartError> {
    let timers = &options.timers;
    let config = Config {
        cluster_name: "quorate".into(),
        heartbeat_interval: timers.heartbeat_ms,
        heartbeat_min_interval: Some(timers.heartbeat_ms / 2),
        election_timeout_min: timers.election_min_ms,
        election_timeout_max: timers.election_max_ms,
        // `election::driver` decides when to stand.
        enable_elect: false,
        enable_pre_vote: Some(true),
        // A member whose directory is an older copy gets what it lost once more, instead of
        // nothing.
        allow_log_reversion: Some(true),
        // A leader that comes back must be elected: it may not know what was committed.
        enable_leader_restore: Some(false),
        install_snapshot_timeout: INSTALL_TIMEOUT_MS,
        max_payload_entries: 1024,
        max_append_entries: Some(4096),
        api_batch_capacity: Some(4096),
        // `retention.rs` asks for them: openraft does not know how large one is.
        snapshot_policy: SnapshotPolicy::Never,
        // `retention.rs` purges: openraft would not keep the log behind a snapshot that it sends.
        max_in_snapshot_log_to_keep: u64::MAX,
        replication_lag_threshold: options
            .snapshot_every_entries
            .saturating_add(options.keep_log_entries)
            .max(1000),
        backoff: Some("50ms 100ms 200ms ...500ms".into()),
        ..Config::default()
    };
    config.validate().map_err(|error| StartError::Options(error.to_string()))
}

fn serve(replica: &Arc<Replica>, listener: Listener) {
    let service = RaftServiceServer::new(Service { replica: Arc::clone(replica) })
        .max_decoding_message_size(MESSAGE_MAX)
        .max_encoding_message_size(MESSAGE_MAX);
    // No client may keep out the member with which it shares an address.
    let unlimited = host::ConnectionLimit::for_members();
    let incoming =
        listener.incoming(replica.options.tls.clone(), net::tls::Protocol::Raft, unlimited);
    let ended = Arc::clone(replica);
    host::spawn(async move {
        let served = Server::builder()
            .http2_keepalive_interval(Some(SERVER_KEEP_ALIVE))
            .http2_keepalive_timeout(Some(SERVER_KEEP_ALIVE))
            .initial_stream_window_size(STREAM_WINDOW)
            .initial_connection_window_size(CONNECTION_WINDOW)
            .max_concurrent_streams(STREAMS_MAX)
            .add_service(service)
            .serve_with_incoming_shutdown(incoming, ended.service_end.cancelled())
            .await;
        if let Err(error) = served {
            tracing::error!(%error, "the listener for members has failed");
        }
        ended.service_ended.send_replace(true);
    });
}

/// The storage of a member without a network, for the storage suite.
#[cfg(test)]
pub(crate) async fn test_parts(
    options: &Options,
    machine: Box<dyn Machine>,
) -> Result<StateMachine, StartError> {
    let dir = Arc::new(DataDir::open(&options.data_dir, options.member)?);
    Parts::open(options, &dir, machine).await.map(|parts| parts.machine)
}
