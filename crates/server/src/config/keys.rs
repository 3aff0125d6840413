//! Every key a coordinator's configuration may have: default, what is allowed, what it is for.
//! Environment variables and flags are derived from the names. Read by `layers` and `config show`.

use std::net::SocketAddr;

use tracing_subscriber::EnvFilter;

use super::access::{PUBLIC_PATHS, items, network};

/// What values a key takes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Number { min: u64, max: u64 },
    Socket,
    Address,
    Path,
    Switch,
    Choice(&'static [&'static str]),
    Filter,
    Names,
    Hosts,
    Networks,
    Paths,
}

/// One key.
#[derive(Debug, Clone, Copy)]
pub struct Key {
    /// Name with its section, such as `raft.heartbeat_ms`.
    pub name: &'static str,
    /// The default; empty: none.
    pub default: &'static str,
    /// Whether a coordinator can start without a value.
    pub optional: bool,
    /// What it is for, in one line.
    pub about: &'static str,
    pub(super) kind: Kind,
}

const fn key(name: &'static str, kind: Kind, default: &'static str, about: &'static str) -> Key {
    Key { name, default, optional: false, about, kind }
}

const fn optional(name: &'static str, kind: Kind, about: &'static str) -> Key {
    Key { name, default: "", optional: true, about, kind }
}

const MEMBER_MAX: u64 = 4_294_967_295;
const LIMIT: Kind = Kind::Number { min: 1, max: 1 << 40 };
const HOURS: Kind = Kind::Number { min: 1, max: 87_600 };
const MS: Kind = Kind::Number { min: 10, max: 60_000 };

/// All keys, in the order in which they are shown.
pub const KEYS: &[Key] = &[
    key("member", Kind::Number { min: 1, max: MEMBER_MAX }, "", "number of this member"),
    key("data_dir", Kind::Path, "", "directory of log, snapshots and history"),
    key("auto_rejoin", Kind::Switch, "false", "rejoin the group by itself after a loss of data"),
    optional(
        "memory_bytes",
        Kind::Number { min: 1 << 26, max: 1 << 50 },
        "memory that it may use; unset: its cgroup's or the machine's",
    ),
    optional("helm_release", Kind::Names, "the Helm release that remedies name; set by the chart"),
    key("client_listen", Kind::Socket, "127.0.0.1:7420", "where clients and workers connect"),
    key("peer_listen", Kind::Socket, "127.0.0.1:7421", "where the other members connect"),
    key("http_listen", Kind::Socket, "127.0.0.1:7422", "metrics, health and the web page"),
    key("page", Kind::Choice(&["local", "open", "off"]), "local", "who sees it without a token"),
    optional("page_hosts", Kind::Hosts, "names of this member besides the advertised ones"),
    optional("etcd_listen", Kind::Socket, "where etcd clients connect; unset: nowhere"),
    optional("advertise_client", Kind::Address, "address told to clients; unset: the bound one"),
    optional("advertise_peer", Kind::Address, "address told to members; unset: the bound one"),
    optional("advertise_etcd", Kind::Address, "address told to etcd clients; unset: the bound one"),
    optional(
        "milvus.listen",
        Kind::Socket,
        "where Milvus finds its query coordinator; unset: nowhere",
    ),
    optional("milvus.advertise", Kind::Address, "address told to Milvus; unset: the bound one"),
    key("milvus.root", Kind::Path, "by-dev/meta", "where the Milvus cluster has its keys"),
    key("milvus.allow", Kind::Networks, "127.0.0.0/8,::1", "networks that may call milvus.listen"),
    key("milvus.require_consent", Kind::Switch, "true", "a new Milvus needs `quorate milvus new`"),
    key("milvus.revoke_dead_nodes", Kind::Switch, "false", "end a dead query node's lease at once"),
    key(
        "milvus.revoke_dead_processes",
        Kind::Switch,
        "false",
        "end a dead process' leases at once",
    ),
    optional("milvus.storage", Kind::Path, "directory or s3://BUCKET/PREFIX of Milvus' files"),
    optional("backup.to", Kind::Path, "directory or s3://BUCKET/PREFIX of the continuous backup"),
    key("backup.interval_ms", MS, "750", "least time between two uploads of the log"),
    key("backup.keep_hours", HOURS, "72", "how far back the continuous backup reaches"),
    key("backup.keep_bytes", LIMIT, "4294967296", "size from which its oldest part is deleted"),
    optional("tls.ca", Kind::Path, "file of the authorities that are trusted (PEM)"),
    optional("tls.cert", Kind::Path, "file of this member's certificate (PEM)"),
    optional("tls.key", Kind::Path, "file of this member's private key (PEM)"),
    key(
        "tls.member_names",
        Kind::Names,
        net::tls::MEMBER_NAME,
        "names that make a certificate a member's",
    ),
    key(
        "tls.require_client_cert",
        Kind::Switch,
        "false",
        "callers need a certificate, even with a token",
    ),
    key(
        "tls.warn_days",
        Kind::Number { min: 0, max: 3_650 },
        "21",
        "days of warning before a certificate expires",
    ),
    key(
        "auth.public_paths",
        Kind::Paths,
        "/livez,/readyz,grpc.health",
        "what may be read without a token",
    ),
    key("auth.hide_users", Kind::Switch, "false", "only administrators see events about users"),
    key("auth.bind_sessions", Kind::Switch, "false", "a worker's session belongs to its user"),
    key("auth.require_login", Kind::Switch, "false", "callers need a user, even without TLS"),
    key("auth.ignore_auth_enable", Kind::Switch, "false", "`etcdctl auth enable` has no effect"),
    key("auth.restrict_compaction", Kind::Switch, "false", "only administrators compact keys"),
    key("limits.requests_per_second", LIMIT, "50000", "calls of one caller in a second"),
    key("limits.streams", LIMIT, "12288", "open calls of one caller"),
    key("limits.connections", LIMIT, "12288", "open connections from one IP address"),
    key("limits.bytes_per_second", LIMIT, "134217728", "bytes from and to one caller in a second"),
    key("insecure", Kind::Switch, "false", "also serve callers without TLS or a token"),
    optional("port_file", Kind::Path, "file that gets the bound addresses as JSON"),
    key("log.format", Kind::Choice(&["text", "json"]), "text", "how log lines are written"),
    key("log.filter", Kind::Filter, "info,openraft=error", "which log lines are written"),
    key("raft.heartbeat_ms", MS, "100", "time between heartbeats of a leader"),
    key("raft.election_min_ms", MS, "400", "shortest silence before an election"),
    key("raft.election_max_ms", MS, "800", "longest silence before an election"),
    key(
        "raft.snapshot_every_entries",
        Kind::Number { min: 100, max: 100_000_000 },
        "100000",
        "entries between two snapshots",
    ),
    key(
        "raft.snapshot_every_bytes",
        Kind::Number { min: 65_536, max: 1_099_511_627_776 },
        "33554432",
        "bytes of log between two snapshots",
    ),
    key("raft.backend", Kind::Choice(&["journal", "sled"]), "journal", "where the log is kept"),
];

impl Key {
    /// The key of that name.
    #[must_use]
    pub fn named(name: &str) -> Option<&'static Key> {
        KEYS.iter().find(|key| key.name == name)
    }

    /// Its environment variable, such as `QUORATE_RAFT__HEARTBEAT_MS`.
    #[must_use]
    pub fn env(&self) -> String {
        format!("QUORATE_{}", self.name.replace('.', "__").to_uppercase())
    }

    /// Its flag, such as `--raft-heartbeat-ms`.
    #[must_use]
    pub fn flag(&self) -> String {
        format!("--{}", self.name.replace(['.', '_'], "-"))
    }

    /// What is allowed, in words.
    #[must_use]
    pub fn allowed(&self) -> String {
        match self.kind {
            Kind::Number { min, max } => format!("a whole number from {min} to {max}"),
            Kind::Socket => "an IP address and port, such as 127.0.0.1:7420".to_owned(),
            Kind::Address => "host:port, at most 256 bytes".to_owned(),
            Kind::Path => "a path".to_owned(),
            Kind::Switch => "true or false".to_owned(),
            Kind::Choice(choices) => {
                let listed = choices.join(", ");
                let last = listed.rsplit_once(", ");
                last.map_or(listed.clone(), |(others, last)| format!("{others} or {last}"))
            }
            Kind::Names => "one or more names, separated by commas".to_owned(),
            Kind::Hosts => "host names or IP addresses without a port, such as db1,::1".to_owned(),
            Kind::Networks => "networks or IP addresses, such as 10.0.0.0/8,::1".to_owned(),
            Kind::Paths => format!("none, or some of {}", PUBLIC_PATHS.join(",")),
            Kind::Filter => "a log filter, such as info or info,raft=debug".to_owned(),
        }
    }

    pub(super) fn accepts(&self, value: &str) -> bool {
        match self.kind {
            Kind::Number { min, max } => {
                value.parse::<u64>().is_ok_and(|number| (min..=max).contains(&number))
            }
            Kind::Socket => value.parse::<SocketAddr>().is_ok(),
            Kind::Address => is_address(value),
            Kind::Path => !value.is_empty(),
            Kind::Switch => matches!(value, "true" | "false"),
            Kind::Choice(choices) => choices.contains(&value),
            Kind::Names => items(value).next().is_some(),
            Kind::Hosts => {
                items(value).next().is_some()
                    && items(value).all(|item| page::Host::parse(item).is_some())
            }
            Kind::Networks => items(value).all(|item| network(item).is_some()),
            Kind::Paths => {
                let value = value.to_lowercase();
                value == "none" || items(&value).all(|item| PUBLIC_PATHS.contains(&item))
            }
            Kind::Filter => !value.is_empty() && EnvFilter::try_new(value).is_ok(),
        }
    }
}

fn is_address(value: &str) -> bool {
    let Some((host, port)) = value.rsplit_once(':') else { return false };
    let host_fits = !host.is_empty()
        && host.chars().all(|char| char.is_ascii_graphic() && !matches!(char, '/' | '@' | ','));
    value.len() <= 256 && host_fits && port.parse::<u16>().is_ok_and(|port| port != 0)
}
