//! The configuration of one coordinator, as a plain validated struct. What apply or the planner
//! reads is replicated policy and not here; bounds are in `limits`. Built by `cli` from file,
//! environment and flags through `Layers`.

mod access;
mod backup;
mod error;
pub(crate) mod explanations;
mod keys;
mod layers;
mod variables;
mod written;

use std::net::SocketAddr;
use std::path::PathBuf;

pub use self::backup::BackupConfig;
pub use access::TlsConfig;
pub use coordinator::access::config::{AccessConfig, CallerLimits};
pub use error::ConfigError;
pub use keys::{KEYS, Key};
pub use layers::{Layers, Origin, Setting, is_quoted};

/// How log lines are written.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LogFormat {
    /// One line of text for people.
    Text,
    /// One JSON object a line.
    Json,
}

/// Where the Raft log is kept.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Backend {
    /// On disk, in files that are only appended to, synced before it is acknowledged.
    Journal,
    /// On disk, in sled, synced before it is acknowledged.
    Sled,
}

/// Timers and snapshot cadence of this member. The timers must be alike on all members.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RaftConfig {
    /// Time between two heartbeats of a leader, in milliseconds.
    pub heartbeat_ms: u64,
    /// Shortest silence of the leader before an election, in milliseconds.
    pub election_min_ms: u64,
    /// Longest silence of the leader before an election, in milliseconds.
    pub election_max_ms: u64,
    /// A snapshot is built after this many entries.
    pub snapshot_every_entries: u64,
    /// A snapshot is built after this many bytes of log.
    pub snapshot_every_bytes: u64,
    /// Where the log is kept.
    pub backend: Backend,
}

/// The place of a Milvus query coordinator.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MilvusConfig {
    /// Where proxies and coordinators of Milvus connect; port 0 takes a free one. Unset: there is
    /// no such service.
    pub listen: Option<SocketAddr>,
    /// `host:port` told to Milvus; unset: the bound address.
    pub advertise: Option<String>,
    /// Where the cluster has its keys: `etcd.rootPath` and `etcd.metaSubPath` of Milvus.
    pub root: String,
    /// Whether a Milvus without keys here, of any root, needs `quorate milvus new`.
    pub require_consent: bool,
    /// Whether the lease of a dead query node, of any root, is revoked at once.
    pub revoke_dead_nodes: bool,
    /// The same for every role.
    pub revoke_dead_processes: bool,
    /// Where Milvus has its files; unset: the guards do not see them.
    pub storage: Option<::backup::Location>,
}

/// Logging of this process.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogConfig {
    /// How lines are written.
    pub format: LogFormat,
    /// Which lines are written, such as `info,raft=debug`.
    pub filter: String,
}

/// The configuration of one coordinator.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Config {
    /// Number of this member in its group, at least 1.
    pub member: u64,
    /// Directory of log, snapshots and history. Used by one process at a time.
    pub data_dir: PathBuf,
    /// Where clients and workers connect; port 0 takes a free one.
    pub client_listen: SocketAddr,
    /// Where the other members connect; port 0 takes a free one.
    pub peer_listen: SocketAddr,
    /// Metrics and health; port 0 takes a free one.
    pub http_listen: SocketAddr,
    /// None: that port has no web page.
    pub page: Option<page::Audience>,
    /// Under other names, that port tells a caller without a login no more than a probe needs.
    pub own_hosts: page::OwnHosts,
    /// Where etcd clients connect; port 0 takes a free one. Unset: there is no such service.
    pub etcd_listen: Option<SocketAddr>,
    /// `host:port` told to clients; unset: the bound address.
    pub advertise_client: Option<String>,
    /// `host:port` told to the other members; unset: the bound address.
    pub advertise_peer: Option<String>,
    /// `host:port` told to etcd clients; unset: the bound address.
    pub advertise_etcd: Option<String>,
    /// Whether this member, if it has lost its data, asks its group to replace it.
    pub auto_rejoin: bool,
    /// How much memory this member may use; none: neither a key nor the system tells.
    pub memory_bytes: Option<u64>,
    /// No key sets that, so it follows the system's limit while the member runs.
    pub follows_memory_limit: bool,
    /// The release of the Helm chart that runs this member, with its jobs.
    pub helm_release: Option<String>,
    /// Whether callers without TLS or a name are served, outside loopback too.
    pub insecure: bool,
    /// Unset: no port has TLS.
    pub tls: Option<TlsConfig>,
    /// Who is let in, and how much each may ask.
    pub access: AccessConfig,
    /// The bound addresses are written here as JSON once all listeners are up; unset: nowhere.
    pub port_file: Option<PathBuf>,
    /// The place of a Milvus query coordinator.
    pub milvus: MilvusConfig,
    /// The continuous backup.
    pub backup: BackupConfig,
    /// Logging.
    pub log: LogConfig,
    /// Raft.
    pub raft: RaftConfig,
    /// What the program was built from; it is no key, and set by the program.
    pub commit: Option<&'static str>,
}

impl Config {
    /// As this member reports it: the commit is the build metadata of a semantic version.
    #[must_use]
    pub fn version(&self) -> String {
        let version = env!("CARGO_PKG_VERSION");
        self.commit.map_or_else(|| version.to_owned(), |commit| format!("{version}+{commit}"))
    }

    /// Builds the configuration out of `layers`.
    ///
    /// # Errors
    /// The first value that is missing, malformed or does not fit another one.
    pub fn from_layers(layers: &Layers) -> Result<Self, ConfigError> {
        let config = Self {
            commit: None,
            member: layers.number("member")?,
            data_dir: PathBuf::from(layers.text("data_dir")?),
            client_listen: layers.socket("client_listen")?,
            peer_listen: layers.socket("peer_listen")?,
            http_listen: layers.socket("http_listen")?,
            page: layers.audience()?,
            own_hosts: layers.own_hosts()?,
            etcd_listen: layers.optional_socket("etcd_listen")?,
            advertise_client: layers.optional("advertise_client")?,
            advertise_peer: layers.optional("advertise_peer")?,
            advertise_etcd: layers.optional("advertise_etcd")?,
            auto_rejoin: layers.switch("auto_rejoin")?,
            memory_bytes: layers
                .optional_number("memory_bytes")?
                .or_else(memory::system::limit_bytes),
            follows_memory_limit: layers.optional("memory_bytes")?.is_none(),
            helm_release: layers.optional("helm_release")?,
            insecure: layers.switch("insecure")?,
            tls: TlsConfig::from_layers(layers)?,
            access: layers.access()?,
            port_file: layers.optional("port_file")?.map(PathBuf::from),
            milvus: MilvusConfig {
                listen: layers.optional_socket("milvus.listen")?,
                advertise: layers.optional("milvus.advertise")?,
                // Keys are made with one slash after it, whether it ends with one or not.
                root: layers.text("milvus.root")?.trim_end_matches('/').to_owned(),
                require_consent: layers.switch("milvus.require_consent")?,
                revoke_dead_nodes: layers.switch("milvus.revoke_dead_nodes")?,
                revoke_dead_processes: layers.switch("milvus.revoke_dead_processes")?,
                storage: layers.milvus_storage()?,
            },
            backup: layers.backup()?,
            log: LogConfig {
                format: match layers.text("log.format")?.as_str() {
                    "json" => LogFormat::Json,
                    _ => LogFormat::Text,
                },
                filter: layers.text("log.filter")?,
            },
            raft: RaftConfig {
                heartbeat_ms: layers.number("raft.heartbeat_ms")?,
                election_min_ms: layers.number("raft.election_min_ms")?,
                election_max_ms: layers.number("raft.election_max_ms")?,
                snapshot_every_entries: layers.number("raft.snapshot_every_entries")?,
                snapshot_every_bytes: layers.number("raft.snapshot_every_bytes")?,
                backend: match layers.text("raft.backend")?.as_str() {
                    "sled" => Backend::Sled,
                    _ => Backend::Journal,
                },
            },
        };
        config.check_timers(layers)?;
        config.check_listeners(layers)?;
        Ok(config)
    }

    fn check_timers(&self, layers: &Layers) -> Result<(), ConfigError> {
        let raft = &self.raft;
        let twice = raft.heartbeat_ms.saturating_mul(2);
        if raft.election_min_ms <= twice {
            let allowed = format!("more than twice raft.heartbeat_ms, here {twice}");
            return Err(layers.bad("raft.election_min_ms", allowed));
        }
        if raft.election_max_ms <= raft.election_min_ms {
            let allowed = format!("more than raft.election_min_ms, here {}", raft.election_min_ms);
            return Err(layers.bad("raft.election_max_ms", allowed));
        }
        Ok(())
    }

    fn check_listeners(&self, layers: &Layers) -> Result<(), ConfigError> {
        if self.milvus.listen.is_some() && self.etcd_listen.is_none() {
            let allowed = "an address together with etcd_listen: a query coordinator is found by a \
                           key there";
            return Err(layers.bad("milvus.listen", allowed.to_owned()));
        }
        let listeners = [
            (
                "client_listen",
                self.client_listen,
                Some(("advertise_client", &self.advertise_client)),
            ),
            ("peer_listen", self.peer_listen, Some(("advertise_peer", &self.advertise_peer))),
            ("http_listen", self.http_listen, None),
        ];
        let etcd = self.etcd_listen.map(|address| {
            ("etcd_listen", address, Some(("advertise_etcd", &self.advertise_etcd)))
        });
        let milvus = self.milvus.listen.map(|address| {
            ("milvus.listen", address, Some(("milvus.advertise", &self.milvus.advertise)))
        });
        let mut seen: Vec<(&str, SocketAddr)> = Vec::new();
        for (key, address, advertised) in listeners.into_iter().chain(etcd).chain(milvus) {
            if !self.insecure && self.tls.is_none() && !address.ip().is_loopback() {
                let allowed = "a loopback address, or any with tls.ca, tls.cert and tls.key \
                               (`quorate cert` makes them), or with insecure = true (--insecure)";
                return Err(layers.bad(key, allowed.to_owned()));
            }
            if let Some((name, None)) = advertised
                && address.ip().is_unspecified()
            {
                let allowed =
                    format!("one address that others can reach, or any together with {name}");
                return Err(layers.bad(key, allowed));
            }
            if address.port() != 0
                && let Some((other, _)) = seen.iter().find(|(_, taken)| *taken == address)
            {
                return Err(layers.bad(key, format!("an address other than that of {other}")));
            }
            seen.push((key, address));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests;
