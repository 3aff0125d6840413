//! The metrics of the group's health, disks, latency and log.

metrics! {
    HEALTH_AND_BACKUP "Health and backup"
    "Start here: these sum up everything that `quorate health` checks.";

    HEALTHY = Gauge "quorate_healthy":
        "1 while the health check finds nothing worse than a warning, and 0 otherwise.",
        "If it stays 0 on the leader, run `quorate health`, which names the cause and the remedy. \
         Notes about Milvus do not change it.";

    HEALTH_FINDINGS = Gauge "quorate_health_findings" ["reason" "severity"]:
        "The number of findings of the health check, for each reason. Every reason always has a \
         series.",
        "Look up a reason that is above 0 in [health reasons](health-reasons.md). Alert at once \
         on the severity `damaged`, and after some minutes on `unwell` and `warning`.";

    BACKUP_LAG_SECONDS = Gauge "quorate_backup_lag_seconds":
        "The age of the oldest write that is not in the continuous backup yet. It is absent \
         without such a backup.",
        "About a second is normal. If it keeps rising, check that the leader can write to \
         `backup.to`.";

    BACKUP_FAILING = Gauge "quorate_backup_failing":
        "1 while uploads of the continuous backup fail. It is absent without such a backup.",
        "Run `quorate health`, which quotes the error.";
}

metrics! {
    DISK "Disk"
    "Every write waits until a majority of the members have synced it to their disks.";

    RAFT_LOG_SYNC_DURATION_SECONDS = Histogram "quorate_raft_log_sync_duration_seconds":
        "How long each sync of the log to disk took. This is the metric that shows a slow disk.",
        "Watch the 99th percentile on every member. An SSD stays below about 10 ms. If it rises, \
         check the device with `iostat -x 1`, and move other writers off it.";

    RAFT_DISK_STALLED_MILLISECONDS = Gauge "quorate_raft_disk_stalled_milliseconds":
        "How long the log has been waiting for a disk that hangs. It is 0 until the wait reaches \
         2 s.",
        "Any value above 0 is a fault, and one that the histogram of syncs does not show until \
         the sync returns. See [a disk hangs](repair.md#a-disk-hangs), and do not restart the \
         member.";

    RAFT_LOG_SYNC_MAX_MICROSECONDS = Gauge "quorate_raft_log_sync_max_microseconds":
        "The longest sync of the log since this process started.",
        "Use it to see whether the disk ever stalled. It never falls, so alert on \
         `quorate_raft_log_sync_duration_seconds` instead.";

    RAFT_DISK_LOW = Gauge "quorate_raft_disk_low":
        "1 while less than 256 MiB are free on the disk of the data directory.",
        "Free space or enlarge the disk now, before writes are refused. See [the disk is \
         full](repair.md#the-disk-is-full).";

    RAFT_LOG_BYTES = Gauge "quorate_raft_log_bytes":
        "The size of the Raft log on disk.",
        "It should rise and fall as snapshots are taken. If it grows for days, check that \
         `quorate_raft_snapshot_index` advances and that no member lags.";

    RAFT_LOG_SYNCS = Counter "quorate_raft_log_syncs_total":
        "Syncs of the log to disk.",
        "Compare its rate with the IOPS that your disk allows. Under load, many writes share one \
         sync.";

    RAFT_LOG_WRITTEN_BYTES = Counter "quorate_raft_log_written_bytes_total":
        "Bytes written to the log.",
        "Compare its rate with the throughput that your disk allows. If it jumps, look for a \
         client that writes large values.";
}

metrics! {
    LATENCY_AND_LOAD "Latency and load"
    "The leader commits all writes, so look there first.";

    CALL_DURATION_SECONDS = Histogram "quorate_call_duration_seconds" ["port" "method"]:
        "How long gRPC calls took to answer, by port (`client`, `etcd` or `milvus`) and method. \
         Streams are not timed, and a method appears with its first call.",
        "This is closest to what clients feel. If writes are slow, look at \
         `quorate_commit_duration_seconds` next.";

    COMMIT_DURATION_SECONDS = Histogram "quorate_commit_duration_seconds":
        "How long a log entry took from being proposed to being applied on this member. It \
         advances only on the leader.",
        "It should be about one disk sync plus one round trip. If it rises, see which of \
         `quorate_raft_log_sync_duration_seconds` and `quorate_raft_round_trip_microseconds` rose \
         with it; if neither did, check the CPU.";

    RAFT_COMMIT_WAIT_MILLISECONDS = Gauge "quorate_raft_commit_wait_milliseconds":
        "How long the leader's entries have been waiting for a majority to store them.",
        "It is normally near 0. From 3,000 on, writes are stuck: see \
         [`commit_stalled`](health-reasons.md#commit_stalled).";

    RAFT_ROUND_TRIP_MICROSECONDS = Gauge "quorate_raft_round_trip_microseconds" ["member"]:
        "The network round trip from this member to each other member that answers.",
        "Each write takes at least one round trip. Keep it well below 250 ms. A missing series \
         means that the other member does not answer.";

    PROPOSER_COMMANDS = Counter "quorate_proposer_commands_total":
        "Commands that this member has proposed as the leader. Each write is one command.",
        "Its rate is the write load of the group. If it is unexpectedly high, `quorate events \
         --keys --last 20` shows what is being written.";

    PROPOSER_ENTRIES = Counter "quorate_proposer_entries_total":
        "Log entries that this member has proposed as the leader. One entry holds all commands \
         that were waiting.",
        "Divide the rate of commands by this rate to see how many writes share an entry. It needs \
         no alert.";

    PROPOSER_FAILED_ENTRIES = Counter "quorate_proposer_failed_entries_total":
        "Log entries that were proposed here and got no outcome, because they were refused or the \
         leader changed.",
        "A few at a change of leader are normal. If it keeps rising, run `quorate health`.";

    RAFT_PROPOSALS = Counter "quorate_raft_proposals_total":
        "Proposals that this member has handed to Raft.",
        "Use it as the base for the share of refused proposals. It needs no alert.";

    RAFT_PROPOSALS_REFUSED = Counter "quorate_raft_proposals_refused_total":
        "Proposals that were refused because the member was overloaded or its disk was nearly \
         full.",
        "It should not rise. If it does, check the free space and the speed of the leader's disk.";

    RAFT_READS = Counter "quorate_raft_reads_total":
        "Linearizable reads, which see every write that was acknowledged before them.",
        "Its rate is the read load on this member. It needs no alert.";

    RAFT_READ_ROUNDS = Counter "quorate_raft_read_rounds_total":
        "Rounds in which the leadership was confirmed for such reads. Concurrent reads share a \
         round.",
        "Compare it with `quorate_raft_reads_total` to see how many reads share a round. It needs \
         no alert.";
}

metrics! {
    LEADER_AND_LOG "Leader and log"
    "An index is the position of an entry in the Raft log.";

    RAFT_HAS_LEADER = Gauge "quorate_raft_has_leader":
        "1 while this member knows a leader that a majority follows.",
        "If it is 0 on all members, the group takes no writes: see \
         [`no_quorum`](health-reasons.md#no_quorum). If it is 0 on one, that member is cut off.";

    RAFT_IS_LEADER = Gauge "quorate_raft_is_leader":
        "1 while this member is the leader.",
        "Use it to pick the leader's series in queries. The sum over a group should be 1.";

    RAFT_TERM = Gauge "quorate_raft_term":
        "The newest Raft term that this member has seen. It rises with each election.",
        "A restart of the leader raises it. If it keeps rising without restarts, check the disks, \
         the CPU load and the network of the members.";

    RAFT_LEADER_AGE_MILLISECONDS = Gauge "quorate_raft_leader_age_milliseconds":
        "The time since this member last heard from the leader. It is 0 if that is not known.",
        "It should stay around `raft.heartbeat_ms` or below. Values near `raft.election_min_ms` \
         point to a slow network or an overloaded leader.";

    RAFT_FAST_ELECTIONS = Counter "quorate_raft_fast_elections_total":
        "Elections that were called early, because a majority found that the leader's process was \
         gone.",
        "If it rises when you restarted nothing, read the former leader's log to see why it \
         ended.";

    RAFT_LAST_LOG_INDEX = Gauge "quorate_raft_last_log_index":
        "The index of the newest entry in this member's log.",
        "If it stays behind the leader's, entries do not reach this member: check the network \
         between them.";

    RAFT_COMMITTED_INDEX = Gauge "quorate_raft_committed_index":
        "The index of the newest entry that this member knows to be stored by a majority.",
        "If it stands still while `quorate_raft_last_log_index` is higher, run `quorate health`. \
         In an idle group both stand still.";

    RAFT_APPLIED_INDEX = Gauge "quorate_raft_applied_index":
        "The index of the newest entry that this member has applied to its state.",
        "It should follow `quorate_raft_committed_index` closely. If the gap grows, check this \
         member's CPU load.";

    RAFT_APPLIED_ENTRIES = Counter "quorate_raft_applied_entries_total":
        "Log entries that this member has applied since it started.",
        "Its rate should be the same on all members, except on one that is catching up.";

    RAFT_SNAPSHOT_INDEX = Gauge "quorate_raft_snapshot_index":
        "The index of the newest entry that is included in a snapshot.",
        "It should advance in steps while there are writes. If it does not and the log grows, \
         look for failed snapshots in the member's log.";

    RAFT_PURGED_INDEX = Gauge "quorate_raft_purged_index":
        "The index up to which entries have been removed from the log.",
        "A member that is further behind than the leader's value needs a whole snapshot to catch \
         up. It needs no alert.";

    RAFT_SNAPSHOTS_WRITTEN = Counter "quorate_raft_snapshots_written_total":
        "Snapshots that this member has written.",
        "If they are frequent enough to slow the disk, raise `raft.snapshot_every_entries` and \
         `raft.snapshot_every_bytes`.";

    RAFT_SNAPSHOTS_INSTALLED = Counter "quorate_raft_snapshots_installed_total":
        "Snapshots that this member has received from the leader because it was too far behind.",
        "One is normal for a new member, or after a long absence. If it keeps rising, the member \
         cannot keep up: check its disk and its network.";

    RAFT_ATTESTATIONS_CHECKED = Counter "quorate_raft_attestations_checked_total":
        "How often this member has compared the checksum of its state with the leader's.",
        "It should rise while there are writes. A difference is reported as \
         [`members_differ`](health-reasons.md#members_differ).";

    RAFT_ATTESTATIONS_SKIPPED = Counter "quorate_raft_attestations_skipped_total":
        "Comparisons of that checksum that were skipped, because they referred to a state that \
         was too old.",
        "If it keeps rising, members are compared less often than they should be. Check their \
         load, and compare them with `quorate member witness`.";

    STATE_REVISION = Gauge "quorate_state_revision":
        "The revision of the group's state, which rises with each accepted command. It is not \
         etcd's revision.",
        "Use it to find a moment of a graph in `quorate events`, or to pass it to `--at`. It \
         jumps after a restore.";
}
