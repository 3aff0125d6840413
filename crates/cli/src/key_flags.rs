//! Flags for every configuration key of a coordinator, and the layering of file, environment and
//! flags. What the keys mean is in `server::config`. Used by `serve` and `config show`.

use std::path::PathBuf;

use clap::Args;
use console::Failure;
use server::config::{ConfigError, Key, Layers};

/// The configuration of a coordinator: defaults < file < environment < flags.
#[derive(Debug, Clone, Default, Args)]
pub(crate) struct KeyFlags {
    /// Where those of the command differ.
    #[arg(skip)]
    pub(crate) defaults: &'static [(&'static str, &'static str)],
    /// Configuration file (TOML).
    #[arg(long, env = "QUORATE_CONFIG", value_name = "FILE")]
    config: Option<PathBuf>,
    /// Number of this member.
    #[arg(long, value_name = "N")]
    member: Option<String>,
    /// Directory of log, snapshots and history.
    #[arg(long, value_name = "DIR")]
    data_dir: Option<String>,
    /// Rejoin the group without a command after a loss of data.
    #[arg(long, num_args = 0..=1, default_missing_value = "true", value_name = "BOOL")]
    auto_rejoin: Option<String>,
    /// Memory that this member may use; default: its cgroup's limit, or the machine's.
    #[arg(long, value_name = "BYTES")]
    memory_bytes: Option<String>,
    /// The Helm release that remedies name; the chart sets it.
    #[arg(long, value_name = "NAME")]
    helm_release: Option<String>,
    /// Where clients and workers connect.
    #[arg(long, value_name = "IP:PORT")]
    client_listen: Option<String>,
    /// Where the other members connect.
    #[arg(long, value_name = "IP:PORT")]
    peer_listen: Option<String>,
    /// Metrics, health and the web page.
    #[arg(long, value_name = "IP:PORT")]
    http_listen: Option<String>,
    /// Who sees the web page of a group without logins: local, open or off.
    #[arg(long, value_name = "WHO")]
    page: Option<String>,
    /// Further host names under which an open page and /readyz?verbose answer.
    #[arg(long, value_name = "HOST,...")]
    page_hosts: Option<String>,
    /// Where etcd clients connect.
    #[arg(long, value_name = "IP:PORT")]
    etcd_listen: Option<String>,
    /// Address told to clients.
    #[arg(long, value_name = "HOST:PORT")]
    advertise_client: Option<String>,
    /// Address told to the other members.
    #[arg(long, value_name = "HOST:PORT")]
    advertise_peer: Option<String>,
    /// Address told to etcd clients.
    #[arg(long, value_name = "HOST:PORT")]
    advertise_etcd: Option<String>,
    /// Where Milvus finds its query coordinator.
    #[arg(long, value_name = "IP:PORT")]
    milvus_listen: Option<String>,
    /// Address told to Milvus.
    #[arg(long, value_name = "HOST:PORT")]
    milvus_advertise: Option<String>,
    /// Where the Milvus cluster has its keys.
    #[arg(long, value_name = "PREFIX")]
    milvus_root: Option<String>,
    /// Networks that may call milvus.listen.
    #[arg(long, value_name = "NETWORK,...")]
    milvus_allow: Option<String>,
    /// A new Milvus needs `quorate milvus new`.
    #[arg(long, num_args = 0..=1, default_missing_value = "true", value_name = "BOOL")]
    milvus_require_consent: Option<String>,
    /// Revoke the lease of a dead query node at once.
    #[arg(long, num_args = 0..=1, default_missing_value = "true", value_name = "BOOL")]
    milvus_revoke_dead_nodes: Option<String>,
    /// Revoke the leases of any dead Milvus process at once.
    #[arg(long, num_args = 0..=1, default_missing_value = "true", value_name = "BOOL")]
    milvus_revoke_dead_processes: Option<String>,
    /// Where Milvus has its files: a directory, or s3://BUCKET/ROOTPATH?endpoint=URL.
    #[arg(long, value_name = "STORAGE")]
    milvus_storage: Option<String>,
    /// Keep a continuous backup in this directory, or in s3://BUCKET/PREFIX?endpoint=URL; or off.
    #[arg(long, value_name = "LOCATION")]
    backup_to: Option<String>,
    /// Least time between two uploads of the log.
    #[arg(long, value_name = "MS")]
    backup_interval_ms: Option<String>,
    /// How far back the continuous backup reaches.
    #[arg(long, value_name = "HOURS")]
    backup_keep_hours: Option<String>,
    /// Size from which the oldest part of the continuous backup is deleted.
    #[arg(long, value_name = "BYTES")]
    backup_keep_bytes: Option<String>,
    /// File of the authorities that are trusted (PEM).
    #[arg(long, value_name = "FILE")]
    tls_ca: Option<String>,
    /// File of this member's certificate (PEM).
    #[arg(long, value_name = "FILE")]
    tls_cert: Option<String>,
    /// File of this member's private key (PEM).
    #[arg(long, value_name = "FILE")]
    tls_key: Option<String>,
    /// Names that make a certificate a member's.
    #[arg(long, value_name = "NAME,...")]
    tls_member_names: Option<String>,
    /// Callers need a certificate, even with a token.
    #[arg(long, num_args = 0..=1, default_missing_value = "true", value_name = "BOOL")]
    tls_require_client_cert: Option<String>,
    /// Days of warning before a certificate expires.
    #[arg(long, value_name = "DAYS")]
    tls_warn_days: Option<String>,
    /// What may be read without a token.
    #[arg(long, value_name = "PATH,...")]
    auth_public_paths: Option<String>,
    /// Only administrators see events about users.
    #[arg(long, num_args = 0..=1, default_missing_value = "true", value_name = "BOOL")]
    auth_hide_users: Option<String>,
    /// A worker's session belongs to its user.
    #[arg(long, num_args = 0..=1, default_missing_value = "true", value_name = "BOOL")]
    auth_bind_sessions: Option<String>,
    /// Callers need a user, even without TLS.
    #[arg(long, num_args = 0..=1, default_missing_value = "true", value_name = "BOOL")]
    auth_require_login: Option<String>,
    /// `etcdctl auth enable` has no effect.
    #[arg(long, num_args = 0..=1, default_missing_value = "true", value_name = "BOOL")]
    auth_ignore_auth_enable: Option<String>,
    /// Only administrators compact keys.
    #[arg(long, num_args = 0..=1, default_missing_value = "true", value_name = "BOOL")]
    auth_restrict_compaction: Option<String>,
    /// Calls of one caller in a second.
    #[arg(long, value_name = "N")]
    limits_requests_per_second: Option<String>,
    /// Open calls of one caller.
    #[arg(long, value_name = "N")]
    limits_streams: Option<String>,
    /// Open connections from one IP address.
    #[arg(long, value_name = "N")]
    limits_connections: Option<String>,
    /// Bytes from and to one caller in a second.
    #[arg(long, value_name = "BYTES")]
    limits_bytes_per_second: Option<String>,
    /// Also serve callers without TLS or a token, outside loopback too.
    #[arg(long, num_args = 0..=1, default_missing_value = "true", value_name = "BOOL")]
    insecure: Option<String>,
    /// File that gets the bound addresses as JSON.
    #[arg(long, value_name = "FILE")]
    port_file: Option<String>,
    /// How log lines are written: text or json.
    #[arg(long, value_name = "FORMAT")]
    log_format: Option<String>,
    /// Which log lines are written, such as info,raft=debug.
    #[arg(long, value_name = "FILTER")]
    log_filter: Option<String>,
    /// Time between heartbeats of a leader.
    #[arg(long, value_name = "MS")]
    raft_heartbeat_ms: Option<String>,
    /// Shortest silence before an election.
    #[arg(long, value_name = "MS")]
    raft_election_min_ms: Option<String>,
    /// Longest silence before an election.
    #[arg(long, value_name = "MS")]
    raft_election_max_ms: Option<String>,
    /// Entries between two snapshots.
    #[arg(long, value_name = "N")]
    raft_snapshot_every_entries: Option<String>,
    /// Bytes of log between two snapshots.
    #[arg(long, value_name = "BYTES")]
    raft_snapshot_every_bytes: Option<String>,
    /// Where the log is kept: journal or sled.
    #[arg(long, value_name = "BACKEND")]
    raft_backend: Option<String>,
}

/// A configuration that no coordinator can run with.
pub(crate) fn refused(error: ConfigError) -> Failure {
    Failure::usage(error.to_string())
}

impl KeyFlags {
    /// For the commands that work on a member's files, and start none.
    pub(crate) fn of_storage(
        config: Option<PathBuf>,
        data_dir: Option<String>,
        backup_to: Option<String>,
        member: Option<String>,
    ) -> Self {
        Self { config, data_dir, backup_to, member, ..Self::default() }
    }

    /// Layers defaults, file, environment and flags.
    pub(crate) fn layers(&self) -> Result<Layers, Failure> {
        self.read().map_err(refused)
    }

    fn read(&self) -> Result<Layers, ConfigError> {
        let mut layers = Layers::with_defaults(self.defaults);
        if let Some(path) = &self.config {
            layers.file(path)?;
        }
        layers.environment(environment())?;
        for (name, value) in self.given() {
            let flag = Key::named(name).map_or_else(|| name.to_owned(), Key::flag);
            layers.flag(name, &flag, value)?;
        }
        Ok(layers)
    }

    fn given(&self) -> impl Iterator<Item = (&'static str, String)> {
        let flags = [
            ("member", &self.member),
            ("data_dir", &self.data_dir),
            ("auto_rejoin", &self.auto_rejoin),
            ("memory_bytes", &self.memory_bytes),
            ("helm_release", &self.helm_release),
            ("client_listen", &self.client_listen),
            ("peer_listen", &self.peer_listen),
            ("http_listen", &self.http_listen),
            ("page", &self.page),
            ("page_hosts", &self.page_hosts),
            ("etcd_listen", &self.etcd_listen),
            ("advertise_client", &self.advertise_client),
            ("advertise_peer", &self.advertise_peer),
            ("advertise_etcd", &self.advertise_etcd),
            ("milvus.listen", &self.milvus_listen),
            ("milvus.advertise", &self.milvus_advertise),
            ("milvus.root", &self.milvus_root),
            ("milvus.allow", &self.milvus_allow),
            ("milvus.require_consent", &self.milvus_require_consent),
            ("milvus.revoke_dead_nodes", &self.milvus_revoke_dead_nodes),
            ("milvus.revoke_dead_processes", &self.milvus_revoke_dead_processes),
            ("milvus.storage", &self.milvus_storage),
            ("backup.to", &self.backup_to),
            ("backup.interval_ms", &self.backup_interval_ms),
            ("backup.keep_hours", &self.backup_keep_hours),
            ("backup.keep_bytes", &self.backup_keep_bytes),
            ("tls.ca", &self.tls_ca),
            ("tls.cert", &self.tls_cert),
            ("tls.key", &self.tls_key),
            ("tls.member_names", &self.tls_member_names),
            ("tls.require_client_cert", &self.tls_require_client_cert),
            ("tls.warn_days", &self.tls_warn_days),
            ("auth.public_paths", &self.auth_public_paths),
            ("auth.hide_users", &self.auth_hide_users),
            ("auth.bind_sessions", &self.auth_bind_sessions),
            ("auth.require_login", &self.auth_require_login),
            ("auth.ignore_auth_enable", &self.auth_ignore_auth_enable),
            ("auth.restrict_compaction", &self.auth_restrict_compaction),
            ("limits.requests_per_second", &self.limits_requests_per_second),
            ("limits.streams", &self.limits_streams),
            ("limits.connections", &self.limits_connections),
            ("limits.bytes_per_second", &self.limits_bytes_per_second),
            ("insecure", &self.insecure),
            ("port_file", &self.port_file),
            ("log.format", &self.log_format),
            ("log.filter", &self.log_filter),
            ("raft.heartbeat_ms", &self.raft_heartbeat_ms),
            ("raft.election_min_ms", &self.raft_election_min_ms),
            ("raft.election_max_ms", &self.raft_election_max_ms),
            ("raft.snapshot_every_entries", &self.raft_snapshot_every_entries),
            ("raft.snapshot_every_bytes", &self.raft_snapshot_every_bytes),
            ("raft.backend", &self.raft_backend),
        ];
        flags.into_iter().filter_map(|(name, value)| Some((name, value.clone()?)))
    }
}

/// Variables that are not text cannot be ours: every key takes text.
pub(crate) fn environment() -> impl Iterator<Item = (String, String)> {
    std::env::vars_os()
        .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)))
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;
    use server::config::KEYS;

    use crate::args::Arguments;

    #[test]
    fn every_key_has_its_flag() {
        let command = Arguments::command();
        let serve = command.find_subcommand("serve").expect("serve is a command");
        for key in KEYS {
            let flag = key.flag();
            let long = flag.trim_start_matches("--");
            let found = serve.get_arguments().any(|argument| argument.get_long() == Some(long));
            assert!(found, "{flag} is missing");
        }
    }
}
