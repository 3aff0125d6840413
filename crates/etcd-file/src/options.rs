//! etcd's options, and what takes their place here. None of them is in etcd's files, so a take-over
//! knows only those that are left in its environment.

/// What no way in copies.
pub const NOT_MOVED: &str = "etcd's history and any keys of its v2 API are not copied, and neither \
    are its flags and configuration file: docs/migrate.md lists ours beside them";

/// Each limit with the setting that it becomes, and the highest value of that.
pub const LIMITS: [(&str, &str, u64); 3] = [
    ("quota-backend-bytes", "etcd_quota_bytes", 1 << 40),
    ("max-request-bytes", "etcd_request_max_bytes", crate::Sizes::REQUEST_BYTES_MAX),
    ("max-txn-ops", "etcd_txn_max_ops", 16_384),
];

/// Options that do not carry over.
#[derive(Debug, Clone, Copy)]
pub struct Counterpart {
    /// Separated by spaces; `*` stands for any ending.
    pub flags: &'static str,
    pub here: &'static str,
}

/// All others have no counterpart.
pub const OPTIONS: &[Counterpart] = &[
    row("auto-compaction-*", "set etcd_history_min_age_ms and etcd_history_max_bytes instead"),
    row("snapshot-count", "use --raft-snapshot-every-entries"),
    row("heartbeat-interval", "use --raft-heartbeat-ms"),
    row("election-timeout", "use --raft-election-min-ms and --raft-election-max-ms"),
    row("data-dir", "use --data-dir"),
    row("listen-client-* advertise-client-urls", "use --etcd-listen and --advertise-etcd"),
    row("listen-peer-urls initial-advertise-peer-urls", "use --peer-listen and --advertise-peer"),
    row("listen-metrics-urls metrics", "metrics are served at --http-listen"),
    row("name initial-cluster* discovery*", "members have numbers, see `quorate member add`"),
    row(
        "cert-file key-file trusted-ca-file auto-tls peer-*",
        "there is no TLS without --tls-ca, --tls-cert and --tls-key",
    ),
    row("client-cert-auth", "clients need no certificate without --tls-require-client-cert"),
    row("client-crl-file client-cert-allowed-*", "a certificate has the rights of its user"),
    row("auth-token*", "a token is valid until the password changes"),
    row("root-password*", "users and passwords come from etcd's data, or from `etcdctl user`"),
    row("max-concurrent-streams", "use --limits-streams"),
    row("log* debug", "use --log-filter and --log-format"),
    row("enable-v2 proxy*", "the v2 API is not served"),
    row("config-file config-path", "that file is not read, so look in it for raised limits"),
    row("use-embed", "it is for Milvus, where it must now be false"),
];

const fn row(flags: &'static str, here: &'static str) -> Counterpart {
    Counterpart { flags, here }
}

/// The flag that an environment variable stands for; none: it is not etcd's.
#[must_use]
pub fn flag_of(variable: &str) -> Option<String> {
    let flag = variable.strip_prefix("ETCD_")?.to_ascii_lowercase().replace('_', "-");
    // Kubernetes sets these in every pod beside a Service whose name begins with `etcd`.
    let is_link = flag.ends_with("service-host") || flag.split('-').any(|word| word == "port");
    (!is_link).then_some(flag)
}

/// What to do instead of giving this flag.
#[must_use]
pub fn counterpart(flag: &str) -> &'static str {
    let is_it = |it: &str| it.strip_suffix('*').map_or(it == flag, |stem| flag.starts_with(stem));
    let found = OPTIONS.iter().find(|it| it.flags.split(' ').any(is_it));
    found.map_or("Quorate has no such option", |it| it.here)
}

/// A limit as Go reads it, which takes other bases too. A negative quota means none at all.
#[must_use]
pub fn limit(value: &str) -> Option<u64> {
    let value = value.trim().to_ascii_lowercase().replace('_', "");
    let bases = [("0x", 16), ("0o", 8), ("0b", 2), ("0", 8), ("", 10)];
    let read = |(prefix, base)| i64::from_str_radix(value.strip_prefix(prefix)?, base).ok();
    bases.into_iter().find_map(read).map(|number| number.try_into().unwrap_or(u64::MAX))
}
