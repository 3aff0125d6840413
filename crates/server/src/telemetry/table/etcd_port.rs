//! The metrics of the etcd port, under etcd's names.

metrics! {
    UNDER_ETCDS_NAMES "Under etcd's names"
    "The etcd port has a `/metrics` of its own with these series, so that etcd's dashboards and \
     alerts go on working. There is no `etcd_disk_backend_commit_duration_seconds`, because \
     Quorate has no such backend.";

    SERVER_HAS_LEADER = Gauge "etcd_server_has_leader":
        "1 while this member knows a leader that a majority follows.",
        "If it stays 0, see [`no_quorum`](health-reasons.md#no_quorum).";

    SERVER_IS_LEADER = Gauge "etcd_server_is_leader":
        "1 while this member is the leader.",
        "The sum over a group should be 1.";

    SERVER_IS_LEARNER = Gauge "etcd_server_is_learner":
        "1 while this member has no vote.",
        "If it stays 1, see [`learner`](health-reasons.md#learner).";

    SERVER_LEADER_CHANGES_SEEN = Counter "etcd_server_leader_changes_seen_total":
        "The Raft terms in which this member has seen a leader.",
        "If it keeps rising without restarts, check the disks, the CPU load and the network of \
         the members.";

    SERVER_ID = Gauge "etcd_server_id" ["server_id"]:
        "Always 1. The label has the number of this member, in hexadecimal.",
        "Use it to tell which member a target is. It needs no alert.";

    SERVER_PROPOSALS_COMMITTED = Gauge "etcd_server_proposals_committed_total":
        "The index of the newest committed log entry. One entry can hold many writes.",
        "It should be nearly the same on all members. One that stays behind is cut off or slow.";

    SERVER_PROPOSALS_APPLIED = Gauge "etcd_server_proposals_applied_total":
        "The index of the newest log entry that this member has applied.",
        "If it falls further and further behind the committed index, check this member's CPU \
         load.";

    SERVER_PROPOSALS_PENDING = Gauge "etcd_server_proposals_pending":
        "Entries in this member's log that are not committed yet.",
        "If it stays above 0 while the committed index stands still, run `quorate health`.";

    SERVER_PROPOSALS_FAILED = Counter "etcd_server_proposals_failed_total":
        "Log entries that were proposed here and got no outcome.",
        "A few at a change of leader are normal. If it keeps rising, run `quorate health`.";

    DISK_WAL_FSYNC_DURATION_SECONDS = Histogram "etcd_disk_wal_fsync_duration_seconds":
        "How long each sync of the log to disk took. This is the one that shows a slow disk.",
        "If the 99th percentile stays above about 10 ms on an SSD, check the device and what else \
         writes to it.";

    SERVER_QUOTA_BACKEND_BYTES = Gauge "etcd_server_quota_backend_bytes":
        "The quota for keys and values, which is the setting `etcd_quota_bytes`, or less if the \
         smallest member's memory has no room for that.",
        "Raise that setting before the keys reach it, if all members have the memory.";

    MVCC_DB_TOTAL_SIZE_IN_BYTES = Gauge "etcd_mvcc_db_total_size_in_bytes":
        "The bytes of keys and values that count towards the quota. It is not the size of a file.",
        "Alert at 80 % of `etcd_server_quota_backend_bytes`. See \
         [`quota_low`](health-reasons.md#quota_low).";

    MVCC_DB_TOTAL_SIZE_IN_USE_IN_BYTES = Gauge "etcd_mvcc_db_total_size_in_use_in_bytes":
        "The bytes in use, which here are the same as the total size.",
        "It never differs from `etcd_mvcc_db_total_size_in_bytes`, so there is never a need to \
         defragment.";

    DEBUGGING_MVCC_KEYS = Gauge "etcd_debugging_mvcc_keys_total":
        "The number of keys.",
        "If it grows without end, see which keys with `quorate keys list --by-size`.";

    DEBUGGING_MVCC_CURRENT_REVISION = Gauge "etcd_debugging_mvcc_current_revision":
        "The revision that etcd clients see.",
        "Its rate is the rate of writes to keys. It jumps after a restore.";

    NETWORK_CLIENT_GRPC_RECEIVED_BYTES = Counter "etcd_network_client_grpc_received_bytes_total":
        "Bytes of requests received from etcd clients.",
        "If its rate jumps, look for a client that writes large values.";

    NETWORK_CLIENT_GRPC_SENT_BYTES = Counter "etcd_network_client_grpc_sent_bytes_total":
        "Bytes of answers sent to etcd clients.",
        "If its rate jumps, look for a client that reads or watches large ranges.";

    NETWORK_PEER_SENT_FAILURES = Counter "etcd_network_peer_sent_failures_total" ["To"]:
        "Probes that another member did not answer. The label has its number, in hexadecimal.",
        "If it keeps rising, that member is down or the link to it is broken. Run `quorate health \
         --links`.";

    NETWORK_PEER_SENT_BYTES = Counter "etcd_network_peer_sent_bytes_total" ["To"]:
        "Bytes of log entries sent to each other member. Other traffic is not counted.",
        "Compare its rate on the leader with the bandwidth of the link.";

    NETWORK_PEER_RECEIVED_BYTES = Counter "etcd_network_peer_received_bytes_total" ["From"]:
        "Bytes of log entries received from each other member.",
        "On a follower, its rate should match what the leader sends to it.";

    NETWORK_PEER_ROUND_TRIP_TIME_SECONDS = Histogram "etcd_network_peer_round_trip_time_seconds"
        ["To"]:
        "How long each probe of another member took.",
        "Keep it well below 250 ms. If it rises, look for congestion or an overloaded member.";

    GRPC_SERVER_STARTED = Counter "grpc_server_started_total"
        ["grpc_service" "grpc_method" "grpc_type"]:
        "Calls of etcd clients that have begun.",
        "Its rate is the load by method. Subtract `grpc_server_handled_total` to get the open \
         streams, such as watches.";

    GRPC_SERVER_HANDLED = Counter "grpc_server_handled_total"
        ["grpc_code" "grpc_service" "grpc_method" "grpc_type"]:
        "Calls of etcd clients that have ended, by their gRPC code.",
        "If the share of `Unavailable` or `DeadlineExceeded` rises, run `quorate health`. \
         `ResourceExhausted` points to the quota or to a caller's limit.";

    GRPC_SERVER_HANDLING_SECONDS = Histogram "grpc_server_handling_seconds"
        ["grpc_service" "grpc_method" "grpc_type"]:
        "How long calls of etcd clients took.",
        "Watch the 99th percentile where `grpc_type` is `unary`. If writes are slow, look at \
         `etcd_disk_wal_fsync_duration_seconds` first.";

    PROCESS_OPEN_FDS = Gauge "process_open_fds":
        "The file descriptors that this process has open.",
        "Alert at 80 % of `process_max_fds`.";

    PROCESS_MAX_FDS = Gauge "process_max_fds":
        "The number of file descriptors that this process may open.",
        "Keep it well above the number of clients, as with `LimitNOFILE` in systemd.";

    PROCESS_RESIDENT_MEMORY_BYTES = Gauge "process_resident_memory_bytes":
        "The memory that this process occupies. It is absent where the system does not tell.",
        "Keep it below half of the machine's or container's memory, because receiving a snapshot \
         takes a second copy of the state.";
}
