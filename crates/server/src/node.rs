//! The composition root: builds one coordinator, owns its tasks, stops them in order.
//! No rule lives here. Called by `run`, by the tests and by nothing else.

use std::fs::DirBuilder;
use std::net::SocketAddr;
use std::os::unix::fs::DirBuilderExt;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use futures::FutureExt as _;
use raft::host::{self, Listener};
use raft::{BackendKind, Fault, MemoryDisk, Options, StartError, Timers};
use state::State;
use state::ids::MemberId;
use tls::MemberTls;
use tokio::sync::{Semaphore, watch};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use crate::access::{Gate, expiry};
use crate::api::issued::Past;
use crate::api::{ApiContext, port, read, write};
use crate::clock::{self, Clock};
use crate::config::{AccessConfig, Backend, Config};
use crate::error::Error;
use crate::history::History;
use crate::history_files::HistoryFiles;
use crate::http::{self, Pages};
use crate::leader::{self, Parts, Phase, effects, planning};
use crate::machine::StateMachine;
use crate::proposer::Proposer;
use crate::verdict::invariants::Invariants;
use crate::view::{Publisher, Views};
use crate::{asked, descriptors, etcd, limits, querycoord, records, shutdown};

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
    gate: Arc<Gate>,
    stop: CancellationToken,
    tasks: JoinSet<()>,
}

fn options(config: &Config, client: SocketAddr, backend: BackendKind) -> Options {
    let mut options = Options::new(config.data_dir.clone(), config.member, config.peer_listen);
    options.client_address = config.advertise_client.clone().unwrap_or_else(|| client.to_string());
    options.peer_address = config.advertise_peer.clone().unwrap_or_default();
    options.known_level = state::level::KNOWN;
    options.backend = backend;
    options.timers = Timers {
        heartbeat_ms: config.raft.heartbeat_ms,
        election_min_ms: config.raft.election_min_ms,
        election_max_ms: config.raft.election_max_ms,
    };
    options.snapshot_every_entries = config.raft.snapshot_every_entries;
    options.snapshot_every_bytes = config.raft.snapshot_every_bytes;
    options
}

/// With TLS the data has users in it, so a new directory is made for its owner alone.
fn secure(config: &Config) -> Result<Option<Arc<MemberTls>>, Error> {
    let Some(tls) = config.open_tls()? else { return Ok(None) };
    if config.insecure {
        warn!("insecure is set: callers without TLS or a token may still do everything");
    }
    // Opening the directory names the cause of a failure.
    let _told_later = DirBuilder::new().recursive(true).mode(0o700).create(&config.data_dir);
    Ok(Some(tls))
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

impl Coordinator {
    /// Opens the data, starts every task, and returns once all listeners are up.
    ///
    /// # Errors
    /// [`Error`] names the address, file or directory; nothing keeps running.
    pub async fn start(config: &Config) -> Result<Self, Error> {
        let backend = match config.raft.backend {
            Backend::Journal => BackendKind::Journal,
            Backend::Sled => BackendKind::Sled,
            Backend::Memory => BackendKind::Memory(MemoryDisk::default()),
        };
        Self::start_on(config, backend).await
    }

    /// Starts with its log on `backend`, whatever the configuration says, so that a test can
    /// control the disk.
    ///
    /// # Errors
    /// As [`Self::start`].
    pub async fn start_on(config: &Config, backend: BackendKind) -> Result<Self, Error> {
        let client = Taken::take("client_listen", config.client_listen)?;
        let http = Taken::take("http_listen", config.http_listen)?;
        let etcd =
            config.etcd_listen.map(|wanted| Taken::take("etcd_listen", wanted)).transpose()?;
        let wanted = config.milvus.listen;
        let milvus = wanted.map(|wanted| Taken::take("milvus.listen", wanted)).transpose()?;
        let history = Arc::new(History::default());
        let (publisher, views) = Publisher::new(State::new(0));
        let machine = StateMachine::new(State::new(0), publisher, Arc::clone(&history));
        let mut options = options(config, client.address, backend);
        if let Some(etcd) = &etcd {
            let told = config.told_etcd(etcd.address);
            options.service_addresses.insert(etcd::SERVICE.to_owned(), told);
        }
        let tls = secure(config)?;
        options.tls.clone_from(&tls);
        let raft = raft::start(options, Box::new(machine)).await?;
        let gate = Arc::new(Gate::new(config, tls, raft.clone(), views.clone()));
        let events = config.data_dir.join("events");
        let files = HistoryFiles::open(events.clone())
            .map_err(|source| Error::Io { path: events, source })?;
        let bound = Bound {
            client: client.address,
            peer: raft.peer_address(),
            http: http.address,
            etcd: etcd.as_ref().map(|etcd| etcd.address),
            milvus: milvus.as_ref().map(|milvus| milvus.address),
        };
        let listeners = Listeners {
            client: client.listen()?,
            http: http.listen()?,
            etcd,
            milvus: milvus
                .map(|taken| Ok::<_, Error>((taken.address, taken.listen()?)))
                .transpose()?,
        };
        let stop = CancellationToken::new();
        let mut started =
            Started { config, raft: &raft, gate: &gate, views, history, files: Arc::new(files) };
        let tasks = started.spawn(listeners, &stop);
        let Bound { client, peer, http, .. } = bound;
        let (_, open_files) = descriptors::count();
        info!(member = config.member, %client, %peer, %http, open_files, "coordinator started");
        for (service, address) in [("etcd", bound.etcd), ("milvus", bound.milvus)] {
            if let Some(address) = address {
                info!(service, %address, "also serves");
            }
        }
        Ok(Self { bound, raft, gate, stop, tasks })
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

    /// Hands leadership over, stops accepting, flushes. Bounded by [`shutdown::PATIENCE`].
    pub async fn stop(mut self) {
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
        self.raft.shutdown().await;
    }
}

struct Listeners {
    client: Listener,
    http: Listener,
    etcd: Option<Taken>,
    milvus: Option<(SocketAddr, Listener)>,
}

struct Started<'a> {
    config: &'a Config,
    raft: &'a raft::Handle,
    gate: &'a Arc<Gate>,
    views: Views,
    history: Arc<History>,
    files: Arc<HistoryFiles>,
}

impl Started<'_> {
    fn spawn(&mut self, listeners: Listeners, stop: &CancellationToken) -> JoinSet<()> {
        let clock = Arc::new(Clock::new());
        let proposer = Proposer::start(self.raft.clone(), Arc::clone(&clock), self.views.clone());
        let totals = Arc::new(planning::Totals::default());
        let cleanups = Arc::new(effects::Counters::default());
        let parts = Parts {
            member: MemberId(self.config.member),
            raft: self.raft.clone(),
            proposer: proposer.clone(),
            views: self.views.clone(),
            history: Arc::clone(&self.history),
            clock: Arc::clone(&clock),
            totals: Arc::clone(&totals),
            cleanups: Arc::clone(&cleanups),
        };
        let memory = leader::memory::answerer(Arc::clone(&clock), self.raft.clone());
        self.raft.answer_as_member_with(memory);
        let (phase, mut tasks) = leader::start(parts, stop.child_token());
        let api = Arc::new(self.api(&proposer, &phase, &clock, cleanups, stop));
        tasks.spawn(records::keep(
            Arc::clone(&self.history),
            Arc::clone(&self.files),
            self.views.clone(),
            stop.clone(),
        ));
        self.raft.answer_with(asked::answerer(Arc::clone(&api)));
        let audited = Arc::clone(&api);
        let record = async move { audited.gate.attempts.record(&audited).await };
        tasks.spawn(stop.clone().run_until_cancelled_owned(record).map(drop));
        let expiry = expiry::log(Arc::clone(self.gate));
        tasks.spawn(stop.clone().run_until_cancelled_owned(expiry).map(drop));
        tasks.spawn(port::serve(listeners.client, Arc::clone(&api), stop.clone()));
        if let Some(taken) = listeners.etcd {
            tasks.spawn(serve_etcd(taken, Arc::clone(&api), stop.child_token()));
        }
        if let Some((address, listener)) = listeners.milvus {
            let root = self.config.milvus.root.clone();
            let told = self.config.milvus.advertise.clone().unwrap_or_else(|| address.to_string());
            let lead =
                leader::milvus::follow(Arc::clone(&api), phase.clone(), (root.clone(), told));
            tasks.spawn(stop.clone().run_until_cancelled_owned(lead).map(drop));
            tasks.spawn(querycoord::serve(listener, Arc::clone(&api), root, stop.clone()));
        }
        let pages = Pages { api, proposer, totals, phase };
        let stop = stop.clone();
        tasks.spawn(async move {
            if let Err(error) = http::serve(listeners.http, pages, stop).await {
                warn!(%error, "the HTTP port failed");
            }
        });
        tasks
    }

    fn api(
        &self,
        proposer: &Proposer,
        phase: &watch::Receiver<Phase>,
        clock: &Arc<Clock>,
        cleanups: Arc<effects::Counters>,
        stop: &CancellationToken,
    ) -> ApiContext {
        ApiContext {
            reads: read::Reads::new(self.raft.clone(), self.views.clone()),
            writes: write::Writes::new(
                self.raft.clone(),
                proposer.clone(),
                phase.clone(),
                self.views.clone(),
                Arc::clone(clock),
                Past { history: Arc::clone(&self.history), files: Arc::clone(&self.files) },
                Arc::clone(self.gate),
            ),
            gate: Arc::clone(self.gate),
            raft: self.raft.clone(),
            views: self.views.clone(),
            history: Arc::clone(&self.history),
            files: Arc::clone(&self.files),
            clock: Arc::clone(clock),
            cleanups,
            quorum_fresh: Duration::from_millis(self.config.raft.election_max_ms),
            strays: AtomicU64::new(0),
            stray_items: AtomicU64::new(0),
            impossible_capacity_reports: AtomicU64::new(0),
            forecast_permit: Arc::new(Semaphore::new(1)),
            arrivals: Semaphore::new(limits::ARRIVALS_AT_ONCE),
            proxies: Arc::default(),
            ignored: std::sync::Mutex::default(),
            replaced: AtomicU64::new(0),
            invariants: Invariants::default(),
            milvus: querycoord::Place::default(),
            stop: stop.clone(),
            started_ms: clock::wall_ms(),
        }
    }
}

/// Clients of etcd spread their calls over all members that take a connection, and repeat no write.
/// So the port is open only while this member is part of a group.
async fn serve_etcd(taken: Taken, api: Arc<ApiContext>, stop: CancellationToken) {
    if stop.run_until_cancelled(api.raft.joined()).await.is_none() {
        return;
    }
    let close = async {
        stop.run_until_cancelled(api.raft.removed()).await;
        stop.cancel();
    };
    match taken.listen() {
        Ok(listener) => {
            _ = tokio::join!(etcd::serve(listener, Arc::clone(&api), stop.clone()), close)
        }
        Err(error) => tracing::error!(%error, "the port for clients of etcd stays closed"),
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
