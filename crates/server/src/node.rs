//! The composition root: builds one coordinator, owns its tasks, stops them in order.
//! No rule lives here. Called by `run`, by the tests and by nothing else.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use api::ApiContext;
use coordinator::access::Gate;
use coordinator::history::History;
use coordinator::history::files::HistoryFiles;
use coordinator::history::records::file_the_rest;
use coordinator::machine::StateMachine;
use coordinator::verdict::pods::Pod;
use coordinator::view::{Publisher, Views};
use coordinator::{Core, Setup};
use etcd::EtcdDoor;
use futures::FutureExt as _;
use memory::{Budget, Keeper};
use net::aside;
use net::host::{self, Listener};
use net::tls::MemberTls;
use raft::{BackendKind, Fault, Options, StartError, Timers};
use state::State;
use state::ids::MemberId;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use crate::config::{AccessConfig, Backend, Config};
use crate::continuous::Continuous;
use crate::empty_member::EmptyMember;
use crate::error::Error;
use crate::parts::Parts;
use crate::standalone::{self, Duties};
use crate::telemetry::etcd_names;
use crate::{descriptors, http, private, shutdown};

/// How long the calls on a port that closes may take to end.
const CLOSE_WAIT: Duration = Duration::from_millis(500);
const REOPEN_AGAIN: Duration = Duration::from_secs(1);

/// The addresses a coordinator listens on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Bound {
    /// Clients and workers.
    pub client: SocketAddr,
    /// Other members.
    pub peer: SocketAddr,
    /// Metrics and health.
    pub http: SocketAddr,
    /// Clients of etcd, if they are served.
    pub etcd: Option<SocketAddr>,
    /// Processes of Milvus, if they are served.
    pub milvus: Option<SocketAddr>,
}

/// One running coordinator.
#[derive(Debug)]
pub struct Coordinator {
    bound: Bound,
    raft: raft::Handle,
    log: raft::ProposeHandle,
    gate: Arc<Gate>,
    events: (Arc<History>, Arc<HistoryFiles>),
    stop: CancellationToken,
    tasks: JoinSet<()>,
    /// With its task, which outlives the others so that it gets their last writes.
    backup: (Arc<Continuous>, JoinSet<()>),
    _keeper: Option<Keeper>,
}

pub(crate) fn backend(config: &Config) -> BackendKind {
    match config.raft.backend {
        Backend::Journal => BackendKind::Journal,
        Backend::Sled => BackendKind::Sled,
    }
}

fn options(config: &Config, client: SocketAddr, backend: BackendKind) -> Options {
    let mut options = Options::new(config.data_dir.clone(), config.member, config.peer_listen);
    options.client_address = config.advertise_client.clone().unwrap_or_else(|| client.to_string());
    options.peer_address = config.advertise_peer.clone().unwrap_or_default();
    options.auto_rejoin = config.auto_rejoin;
    options.budget = Budget::new(config.memory_bytes);
    options.cache_bytes = options.cache_bytes.min(options.budget.buffer_bytes());
    options.dropped_lines = crate::dropped_lines::total_if_recent;
    options.dropped_lines_level = state::level::DROPPED_LINES;
    options.known_level = state::level::KNOWN;
    options.oldest_level = state::level::SERVED;
    options.wall_ms = coordinator::clock::wall_ms;
    options.backend = backend;
    options.keeps_past = true;
    options.timers = Timers {
        heartbeat_ms: config.raft.heartbeat_ms,
        election_min_ms: config.raft.election_min_ms,
        election_max_ms: config.raft.election_max_ms,
    };
    options.snapshot_every_entries = config.raft.snapshot_every_entries;
    options.snapshot_every_bytes = config.raft.snapshot_every_bytes;
    options
}

fn secure(config: &Config) -> Result<Option<Arc<MemberTls>>, Error> {
    let tls = config.open_tls()?;
    if tls.is_some() && config.insecure {
        warn!("insecure is set: callers without TLS or a token may still do everything");
    }
    Ok(tls)
}

/// An address that is taken and not listened on yet. Reading a large state takes seconds: whoever
/// asks meanwhile is refused at once and asks another coordinator, instead of waiting in a queue
/// that nobody serves.
struct Taken {
    field: &'static str,
    address: SocketAddr,
    taken: host::Taken,
}

impl Taken {
    fn take(field: &'static str, wanted: SocketAddr) -> Result<Self, Error> {
        host::Taken::take(wanted)
            .map(|taken| Self { field, address: taken.address(), taken })
            .map_err(|source| Error::Listen { field, address: wanted, source })
    }

    fn listen(self) -> Result<Listener, Error> {
        let Self { field, address, taken } = self;
        taken.listen().map_err(|source| Error::Listen { field, address, source })
    }
}

/// Fails if one of its addresses cannot be had now.
pub(crate) fn check_ports(config: &Config) -> Result<(), Error> {
    let wanted = [
        ("client_listen", Some(config.client_listen)),
        ("peer_listen", Some(config.peer_listen)),
        ("http_listen", Some(config.http_listen)),
        ("etcd_listen", config.etcd_listen),
        ("milvus.listen", config.milvus.listen),
    ];
    wanted.into_iter().filter_map(|(field, at)| Taken::take(field, at?).err()).try_for_each(Err)
}

impl Coordinator {
    /// Opens the data, starts every task, and returns once all listeners are up.
    ///
    /// # Errors
    /// [`Error`] names the address, file or directory; nothing keeps running.
    pub async fn start(config: &Config) -> Result<Self, Error> {
        Self::start_on(config, backend(config)).await
    }

    /// Starts with its log on `backend`, whatever the configuration says, so that a test can
    /// control the disk.
    ///
    /// # Errors
    /// As [`Self::start`].
    pub async fn start_on(config: &Config, backend: BackendKind) -> Result<Self, Error> {
        Self::start_with(config, backend, None).await
    }

    pub(crate) async fn start_with(
        config: &Config,
        backend: BackendKind,
        standalone: Option<Duties>,
    ) -> Result<Self, Error> {
        let client = Taken::take("client_listen", config.client_listen)?;
        let http = Taken::take("http_listen", config.http_listen)?;
        let etcd =
            config.etcd_listen.map(|wanted| Taken::take("etcd_listen", wanted)).transpose()?;
        let milvus = config.milvus.listen.map(|it| Taken::take("milvus.listen", it)).transpose()?;
        let history = Arc::new(History::default());
        let (publisher, views) = Publisher::new(State::new(0));
        let machine = StateMachine::new(State::new(0), publisher, Arc::clone(&history));
        let mut options = options(config, client.address, backend);
        (options.level, options.needed_memory) = (machine.level(), crate::memory::needed(&views));
        options.refuses_unreachable_growth = standalone.is_some();
        if let Some(etcd) = &etcd {
            let told = config.told_etcd(etcd.address);
            options.service_addresses.insert(etcd::SERVICE.to_owned(), told);
        }
        let tls = secure(config)?;
        options.tls.clone_from(&tls);
        private::close_data(&config.data_dir);
        let keeper = keep_memory(config, &options.budget, views.clone())?;
        let machine = machine.within(options.budget.clone());
        let (raft, log) = raft::start(options, Box::new(machine)).await?;
        let gate =
            Arc::new(Gate::new(&config.access, config.insecure, tls, raft.clone(), views.clone()));
        let files = open_events(config)?;
        let bound = Bound {
            client: client.address,
            peer: raft.peer_address(),
            http: http.address,
            etcd: etcd.as_ref().map(|etcd| etcd.address),
            milvus: milvus.as_ref().map(|milvus| milvus.address),
        };
        let parts = Parts::new(config, bound, standalone.as_ref(), raft.budget());
        let listeners = Listeners {
            client: client.listen()?,
            http: http.listen()?,
            etcd: etcd.map(|taken| (taken, Arc::clone(&parts.etcd))),
            milvus: milvus.map(Taken::listen).transpose()?,
        };
        let mut backup = (Arc::clone(&parts.backup), JoinSet::new());
        let setup = Setup {
            member: MemberId(config.member),
            raft: raft.clone(),
            log: log.clone(),
            views,
            history,
            files: Arc::new(files),
            gate: Arc::clone(&gate),
            pod: pod(config),
            quorum_fresh: Duration::from_millis(config.raft.election_max_ms),
            doors: parts.doors(),
            checks: parts.checks(standalone.as_ref()),
        };
        let events = (Arc::clone(&setup.history), Arc::clone(&setup.files));
        let (stop, mut tasks) = (CancellationToken::new(), JoinSet::new());
        let core = Core::start(setup, &stop, &mut tasks);
        listeners.serve(config, &core, standalone.is_some(), parts.empty, &mut tasks);
        let upkeep = parts.guard.keep_up(Arc::clone(&core));
        tasks.spawn(aside::run(stop.clone().run_until_cancelled_owned(upkeep).map(drop)));
        let rolled_back = standalone.as_ref().map(|duties| duties.rolled_back.clone());
        backup.1.spawn(aside::run(Arc::clone(&backup.0).run(Arc::clone(&core), rolled_back)));
        warn_of_memory(config, &core);
        if let Some(duties) = standalone {
            duties.start(config, bound, core, &mut tasks);
        }
        log_start(config, bound);
        Ok(Self { bound, raft, log, gate, events, stop, tasks, backup, _keeper: keeper })
    }

    /// Where it listens.
    #[must_use]
    pub fn bound(&self) -> Bound {
        self.bound
    }

    /// The group, for tests and for the process that hosts this coordinator.
    #[must_use]
    pub fn raft(&self) -> &raft::Handle {
        &self.raft
    }

    /// The log without the check of the level, for tests that forge an entry.
    #[doc(hidden)]
    #[must_use]
    pub fn unchecked_log(&self) -> &raft::ProposeHandle {
        &self.log
    }

    /// Takes this part of the configuration, and reads the certificates again.
    pub fn reload(&self, access: AccessConfig) {
        self.gate.reload(access);
        info!("the configuration was read again");
    }

    /// Set once this member must stop by itself.
    #[must_use]
    pub fn fault(&self) -> watch::Receiver<Option<Fault>> {
        self.raft.fault()
    }

    /// Hands leadership over and stops accepting, each within [`shutdown::PATIENCE`], then waits
    /// for the log to be flushed. Returns the fault if the log has failed.
    pub async fn stop(mut self) -> Option<Fault> {
        shutdown::hand_over(&self.raft).await;
        self.stop.cancel();
        let ended = async { while self.tasks.join_next().await.is_some() {} };
        let ended = async {
            tokio::select! {
                () = ended => {}
                () = shutdown::decline_leadership(&self.raft) => {}
            }
        };
        if tokio::time::timeout(shutdown::PATIENCE, ended).await.is_err() {
            warn!("tasks did not end in time; ending them");
            self.tasks.abort_all();
        }
        self.backup.0.flush().await;
        self.backup.1.shutdown().await;
        self.raft.shutdown().await;
        file_the_rest(&self.events.0, &self.events.1).await;
        self.raft.fault().borrow().clone().filter(|fault| matches!(fault, Fault::Log(_)))
    }
}

fn open_events(config: &Config) -> Result<HistoryFiles, Error> {
    let path = config.data_dir.join("events");
    HistoryFiles::open(path.clone()).map_err(|source| Error::Io { path, source })
}

fn keep_memory(config: &Config, budget: &Budget, views: Views) -> Result<Option<Keeper>, Error> {
    let applied = move || views.now().state.revision().count();
    budget.keep(config.follows_memory_limit, applied).map_err(|source| {
        StartError::Io { what: "cannot start the thread that measures memory".into(), source }
            .into()
    })
}

fn pod(config: &Config) -> Option<Pod> {
    Pod::at(config.advertise_peer.as_ref()?, config.member, config.helm_release.as_deref())
}

fn warn_of_memory(config: &Config, core: &Core) {
    if config.etcd_listen.is_some() {
        etcd::warn_unless_quota_fits(&core.views.now().state, config.memory_bytes);
    }
}

fn log_start(config: &Config, bound: Bound) {
    let Bound { client, peer, http, .. } = bound;
    let (_, open_files) = descriptors::count();
    let (member, version) = (config.member, config.version());
    info!(member, %client, %peer, %http, open_files, version, "coordinator started");
    for (service, address) in [("etcd", bound.etcd), ("milvus", bound.milvus)] {
        if let Some(address) = address {
            info!(service, %address, "also serves");
        }
    }
}

struct Listeners {
    client: Listener,
    http: Listener,
    etcd: Option<(Taken, Arc<EtcdDoor>)>,
    milvus: Option<Listener>,
}

impl Listeners {
    fn serve(
        self,
        config: &Config,
        core: &Arc<Core>,
        is_standalone: bool,
        empty: Option<Arc<EmptyMember>>,
        tasks: &mut JoinSet<()>,
    ) {
        let mut api = ApiContext::new(Arc::clone(core), config.version());
        if let Some(empty) = empty {
            api.backup_finder = Some(empty.clone());
            let looking = core.stop.clone().run_until_cancelled_owned(empty.run(Arc::clone(core)));
            tasks.spawn(aside::run(looking.map(drop)));
        }
        let api = Arc::new(api);
        tasks.spawn(aside::run(api::serve(self.client, Arc::clone(&api))));
        if let Some((taken, door)) = self.etcd {
            tasks.spawn(serve_etcd(taken, Arc::clone(core), door, is_standalone).boxed());
        }
        if let Some(listener) = self.milvus {
            let root = config.milvus.root.clone();
            tasks.spawn(aside::run(milvus::serve(listener, Arc::clone(core), root)));
        }
        let (page, hosts) = (config.page, config.own_hosts.clone());
        tasks.spawn(aside::run(async move {
            if let Err(error) = http::serve(self.http, api, page, hosts).await {
                warn!(%error, "the HTTP port failed");
            }
        }));
    }
}

/// Clients of etcd spread their calls over all members that take a connection, and repeat no write.
/// So the port is open only while this member is part of a group, and not fenced.
async fn serve_etcd(taken: Taken, core: Arc<Core>, door: Arc<EtcdDoor>, is_standalone: bool) {
    let (field, address, mut taken) = (taken.field, taken.address, Some(taken));
    let mut fence = core.raft.fence();
    loop {
        tokio::select! {
            biased;
            () = core.stop.cancelled() => return,
            () = core.raft.removed() => return,
            () = core.raft.joined().then(|()| fence.wait_for(Option::is_none).map(drop)) => {}
        }
        let taken_now = taken.take().map_or_else(|| Taken::take(field, address), Ok);
        let listener = match taken_now.and_then(Taken::listen) {
            Ok(listener) => listener,
            Err(error) => {
                tracing::error!(%error, "cannot open the etcd port; trying again");
                tokio::time::sleep(REOPEN_AGAIN).await;
                continue;
            }
        };
        if is_standalone {
            standalone::first_leader(&core).await;
        }
        let stop = core.stop.child_token();
        let close = async {
            tokio::select! {
                biased;
                () = core.raft.removed() => {}
                _ = fence.wait_for(Option::is_some) => {}
            }
            stop.cancel();
            tokio::time::sleep(CLOSE_WAIT).await;
        };
        let serve =
            etcd::serve(listener, Arc::clone(&core), &door, etcd_names::render, stop.clone());
        tokio::select! {
            biased;
            () = serve => {}
            () = close => {}
        }
    }
}

impl From<StartError> for Error {
    fn from(error: StartError) -> Self {
        Self::Start(error)
    }
}

#[cfg(test)]
mod tests {
    use std::io::ErrorKind;

    use tokio::net::TcpStream;

    use super::{Listener, Taken};

    /// A client that was accepted by a coordinator which restores for 10 s waited for 10 s, with
    /// the leader next to it.
    #[tokio::test]
    async fn an_address_that_is_only_taken_refuses() {
        let taken = Taken::take("client_listen", "127.0.0.1:0".parse().unwrap()).unwrap();
        let address = taken.address;
        let refused = TcpStream::connect(address).await.unwrap_err();
        assert_eq!(refused.kind(), ErrorKind::ConnectionRefused);
        let Listener::Tcp(listener) = taken.listen().unwrap() else { panic!("it is real") };
        let (connected, accepted) = tokio::join!(TcpStream::connect(address), listener.accept());
        assert_eq!(connected.unwrap().local_addr().unwrap(), accepted.unwrap().1);
        let again = Taken::take("client_listen", address).err().unwrap();
        assert!(again.to_string().contains("client_listen"), "{again}");
    }
}
