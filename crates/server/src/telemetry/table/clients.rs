//! The metrics of keys, Milvus and connections.

metrics! {
    KEYS_AND_LEASES "Keys and leases"
    "What etcd clients, such as Milvus, keep in the group.";

    KEYS = Gauge "quorate_keys":
        "The number of keys.",
        "If it grows without end, see which keys with `quorate milvus space` or `quorate keys \
         list --by-size`. A sudden fall may be an accidental delete: look at `quorate events \
         --notable`.";

    KEY_BYTES = Gauge "quorate_key_bytes":
        "The bytes of keys and values that count towards the quota, including 128 bytes for each \
         key.",
        "Alert at 80 % of `quorate_key_quota_bytes`. See \
         [`quota_low`](health-reasons.md#quota_low).";

    KEY_QUOTA_BYTES = Gauge "quorate_key_quota_bytes":
        "The quota for keys and values, which is the setting `etcd_quota_bytes`, or less if the \
         smallest member's memory has no room for that.",
        "Raise that setting before `quorate_key_bytes` reaches it, if all members have the \
         memory.";

    KEY_HISTORY_BYTES = Gauge "quorate_key_history_bytes":
        "The memory taken by past versions of keys, which watches and reads of old revisions \
         need. It does not count towards the quota.",
        "It is compacted automatically. To use less memory, lower the setting \
         `etcd_history_max_bytes`.";

    KEY_REVISION = Gauge "quorate_key_revision":
        "The revision that etcd clients see. It rises with each write of keys.",
        "Its rate is the rate of writes to keys. A running Milvus writes every few seconds, so if \
         it stands still, run `quorate health --milvus`.";

    LEASES = Gauge "quorate_leases":
        "The number of etcd leases. Each Milvus process holds one or more.",
        "A sudden fall means that clients have lost their sessions; `quorate milvus processes \
         --ended` says which. Steady growth points to a client that leaks leases.";
}

metrics! {
    MILVUS "Milvus"
    "These are read from Milvus' keys. The label `root` is the prefix of those keys, so each \
     Milvus has its own series.";

    MILVUS_PROCESSES = Gauge "quorate_milvus_processes" ["root" "role" "state"]:
        "Milvus' processes by role. The state is `alive`, or `down` for those that were lost and \
         not replaced.",
        "If any is down, or a role has fewer alive than you run, see `quorate milvus processes \
         --ended`.";

    MILVUS_COLLECTIONS = Gauge "quorate_milvus_collections" ["root"]:
        "The number of Milvus' collections.",
        "If it falls unexpectedly, `quorate events --notable` names the collections that were \
         dropped.";

    MILVUS_CHANNELS = Gauge "quorate_milvus_channels" ["root"]:
        "The number of Milvus' data channels, one for each shard of a collection.",
        "Use it as the base for the share of orphaned or stalled channels. It needs no alert.";

    MILVUS_CHANNELS_ORPHANED = Gauge "quorate_milvus_channels_orphaned" ["root"]:
        "Data channels that have no living owner.",
        "It should return to 0 soon after a node is lost. If not, see \
         [`milvus_channel_orphaned`](health-reasons.md#milvus_channel_orphaned).";

    MILVUS_CHANNELS_STALLED = Gauge "quorate_milvus_channels_stalled" ["root"]:
        "Data channels whose owner is alive, but whose checkpoint is over 30 minutes old.",
        "If it is above 0, see \
         [`milvus_checkpoint_stalled`](health-reasons.md#milvus_checkpoint_stalled).";

    MILVUS_CHECKPOINT_AGE_SECONDS = Gauge "quorate_milvus_checkpoint_age_seconds" ["root"]:
        "The age of the oldest checkpoint of any channel.",
        "Up to Milvus' `dataNode.segment.syncPeriod`, by default 10 minutes, is normal. Alert at \
         three times that, and find the channel with `quorate milvus channels`.";
}

metrics! {
    CONNECTIONS_AND_SECURITY "Connections and security"
    "Each member counts the callers that come to it.";

    OPEN_FILES = Gauge "quorate_open_files":
        "The file descriptors that this process has open. Each connection takes one.",
        "Alert at 80 % of `quorate_open_files_max`. Raise the limit, or find the client that \
         opens so many connections.";

    OPEN_FILES_MAX = Gauge "quorate_open_files_max":
        "The number of file descriptors that this process may open.",
        "Keep it well above the number of clients. Raise it where the process is started, as with \
         `LimitNOFILE` in systemd.";

    REFUSED_CALLS = Counter "quorate_refused_calls_total" ["reason"]:
        "Calls that were refused: `unauthenticated` for an unknown caller, `denied` for a missing \
         permission, and `limit` for a caller or a call that is over a limit.",
        "If it keeps rising, `quorate events --audit` shows who was refused, and `quorate health` \
         names a limit that was hit.";

    MEMORY_BYTES = Gauge "quorate_memory_bytes" ["kind"]:
        "The [memory](etcd-space.md#memory) of this member: its `limit`, what it has `used`, and \
         what is `held` for callers.",
        "If `used` stays above three quarters of the limit while little is held, add memory.";

    MEMORY_SHORTAGES = Counter "quorate_memory_shortages_total" ["how"]:
        "What this member did to stay within its memory: `refused` a call, `ended` a reader of an \
         old state, or `closed` a connection.",
        "If it keeps rising, `quorate health` names a caller that was refused. Fix that caller, or \
         add memory.";

    LOG_LINES_DROPPED = Counter "quorate_log_lines_dropped_total":
        "Log lines that this member has dropped, because its standard error did not take them.",
        "If it rises, check what collects the log. The member goes on serving.";

    INSECURE_CALLS = Counter "quorate_insecure_calls_total":
        "Calls and messages that were served without TLS or without a known caller.",
        "In a group without TLS, it always rises. While you [enable \
         TLS](security.md#enable-tls-on-a-running-group), wait until it stands still on all \
         members before you remove `insecure`.";

    TLS_CERTIFICATE_EXPIRY_SECONDS = Gauge "quorate_tls_certificate_expiry_seconds":
        "The Unix time at which this member's certificate or its CA expires. It is absent without \
         TLS.",
        "Subtract `time()` for what is left. See [renew \
         certificates](security.md#renew-certificates).";

    TLS_RENEWAL_OVERDUE_SECONDS = Gauge "quorate_tls_renewal_overdue_seconds":
        "The Unix time from which that renewal is overdue: three days before the end, or a sixth \
         of the lifetime of a certificate that lasts less than 18 days.",
        "Alert once `time()` has passed it.";
}
