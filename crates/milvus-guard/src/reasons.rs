//! What `health` can find about a Milvus, and what each finding means.

coordinator::reasons! {
    Milvus:

    SegmentsLost "milvus_segments_lost" Warning Fails {
        meaning: "A client has deleted keys of a collection that was not dropped, or keys of \
            Woodpecker, Milvus' write-ahead log. From its next start on, Milvus lacks those rows, \
            or overwrites its log. Quorate [guards the files](milvus-files.md#after-a-delete) \
            meanwhile.",
        advice: "Follow the remedy in the finding, which has the whole command. Before Milvus 2.6 \
            that is an [undo](undo.md#under-a-milvus) of the delete. With a streaming node, as \
            from 2.6 on, you stop Milvus and take its whole root back. For Woodpecker's keys, \
            or after a truncation of its log, it is a restore. Only if you meant \
            to lose those rows, run `quorate milvus accept-loss`.",
    }

    KeysOutdated "milvus_keys_outdated" Warning MayFail {
        meaning: "The continuous backup, or Milvus' files in `milvus.storage`, have writes that \
            this group lacks: it runs on old disks, or a copy of its disks has run. A Milvus that \
            has not written here since cannot start. Any other starts with garbage collection off.",
        advice: "If these disks are old, run the restore that the finding prints. If you have gone \
            back on purpose, or the other timeline is that of a copy, run the `quorate milvus \
            accept-loss` that it prints. See [on old disks](milvus-files.md#on-old-disks).",
    }

    ReserveUnchecked "milvus_reserve_unchecked" Warning Fails {
        meaning: "The restored keys are so old that Woodpecker, the write-ahead log of Milvus 2.6, \
            may have more segments than the restore has reserved. It would overwrite them, so \
            Milvus cannot start.",
        advice: "Run the `quorate milvus reserve` that the finding prints. Members that have \
            `milvus.storage` do that by themselves. See \
            [without the files](woodpecker.md#a-restore-that-does-not-see-the-files).",
    }

    StorageUnseen "milvus_storage_unseen" Warning {
        meaning: "The leader cannot list `milvus.storage`, or finds no file of this Milvus there, \
            so it cannot tell whether the group runs on old disks. Milvus may start, but with \
            garbage collection off.",
        advice: "Mend what the finding names: the address, the credentials or the mount. The \
            leader tries again at growing intervals of up to ten minutes. See \
            [the guards](milvus-verify.md#in-the-guards).",
    }

    CleanupOff "milvus_cleanup_off" Warning {
        meaning: "After a restore, an undo or a suspicious delete, and while the continuous backup \
            has not been seen or has a fork, Quorate tells Milvus to start with garbage collection \
            off. Milvus would otherwise delete every file that its metadata does not name. \
            Meanwhile no space is freed in the object store.",
        advice: "The pause for a silent backup ends once that answers. Otherwise, first check \
            the files with `quorate milvus verify`. When you are sure \
            that you need no other file, run `quorate milvus allow-cleanup` and restart Milvus. \
            See [after a restore](milvus-files.md#after-a-restore).",
    }

    ProcessUnregistered "milvus_process_unregistered" Note Fails {
        meaning: "A client has deleted the session keys of Milvus processes that still renew \
            their leases. From Milvus 2.6 on they go on serving and never register again, so new \
            processes do not see them. No other coordinator can become active meanwhile.",
        advice: "Stop every process of that Milvus before you start any. `quorate milvus \
            processes` lists these as `unregistered`. If other keys were deleted too, bring them \
            back while Milvus is stopped.",
    }

    StartInterrupted "milvus_start_interrupted" Note Fails {
        meaning: "A streaming node ended while Woodpecker was closing the segments that a restore \
            had reserved. On a local disk it can then crash at every start, with `invalid footer \
            record` in its log. No message is lost.",
        advice: "Stop Milvus, run the `quorate milvus reserve` that the finding prints, and start \
            Milvus. The note ends with that start. See \
            [an interrupted start](woodpecker.md#an-interrupted-start).",
    }

    ChannelSegmentStale "milvus_channel_segment_stale" Note Fails {
        meaning: "A streaming node has a key by which it takes a flushed segment for a growing \
            one, usually because an undo brought that key back. After its next restart it \
            acknowledges rows for that segment, and discards them.",
        advice: "Stop Milvus, delete the key with the command in the finding, and start Milvus \
            again. If the node has restarted since the undo, check the rows that were inserted \
            since.",
    }

    ConnectionStuck "milvus_connection_stuck" Note MayFail {
        meaning: "Sessions of Milvus fell silent at the same time as a member, whose machine has \
            probably lost power. Before 2.6.6, Milvus' etcd client has no keepalive, and waits on \
            such a connection for up to 15 minutes. Only the members that saw the silence report \
            this.",
        advice: "Restart Milvus. On Kubernetes, \
            [two sysctls](kubernetes-milvus.md#a-members-node-loses-power) make it give up on a \
            dead connection sooner.",
    }

    ProcessDown "milvus_process_down" Note MayFail {
        meaning: "A Milvus process has disconnected or stopped renewing its session, and no new \
            process has replaced it. The note ends with a replacement, or at most 15 minutes \
            after the session has ended.",
        advice: "Unless you stopped it yourself, read its log and restart it. `quorate milvus \
            processes --ended` shows when and how it ended.",
    }

    SessionStale "milvus_session_stale" Note Fails {
        meaning: "A dead Milvus process has been replaced, but its session still exists. Milvus \
            waits for that session to expire, and calls can hang until then.",
        advice: "Wait for its lease to run out, which takes up to a minute with Milvus' defaults. \
            To avoid the wait in future, see whether you can turn on \
            [`milvus.revoke_dead_processes`](milvus-dead-nodes.md).",
    }

    SessionUnheard "milvus_session_unheard" Note MayFail {
        meaning: "Some of Milvus' sessions have not been renewed since the group was started, \
            restored or imported. Quorate cannot tell yet whether their processes are alive.",
        advice: "Wait for a third of the lease time, within which a running process renews. If \
            the note stays, check that Milvus runs and that its `etcd.endpoints` lead to this \
            group.",
    }

    OnlyStandby "milvus_only_standby" Note Fails {
        meaning: "A Milvus coordinator runs as a standby, but none of its role is active.",
        advice: "Read the standby's log. From Milvus 2.6 on, it waits while any older coordinator \
            still has a session; `quorate milvus processes` lists those.",
    }

    RoleMissing "milvus_role_missing" Note Fails {
        meaning: "Milvus has no running process of a role that it needs, such as a coordinator, \
            proxy, query node, data node or streaming node. A Milvus that is stopped altogether \
            has this note too.",
        advice: "Start the process that the finding names, unless you stopped it on purpose. \
            `quorate milvus processes --ended` shows what ran before, and how it ended.",
    }

    ChannelOrphaned "milvus_channel_orphaned" Note Fails {
        meaning: "A data channel of Milvus has no living owner, so its new rows are not \
            flushed.",
        advice: "Check that Milvus' coordinator and at least one data or streaming node are \
            running. Milvus reassigns the channel once the dead node's session has ended; \
            `quorate milvus channels` shows the owners.",
    }

    ChannelStuck "milvus_channel_stuck" Note Fails {
        meaning: "A channel of Milvus does not open on its node. It has taken over 12 s (a minute \
            for a new channel, and from Milvus 2.6 on), keeps failing, or was removed although \
            its collection exists. Flushes wait meanwhile.",
        advice: "After a restore, the finding says whether to wait for Woodpecker, or to drop a \
            collection again. Otherwise read the log of that node, and check the message queue \
            and the object store. `quorate milvus channels NAME` shows what has happened to the \
            channel.",
    }

    BroadcastStuck "milvus_broadcast_stuck" Note Fails {
        meaning: "A DDL operation of Milvus 2.6 or later, such as creating or dropping a \
            collection, has been pending for over a minute. Further DDL on that collection or \
            database waits for it.",
        advice: "Run `quorate milvus channels`, and look for a channel whose state is not \
            Assigned. Also search the log of Milvus' coordinator for the broadcast id in the \
            finding.",
    }

    CheckpointHeld "milvus_checkpoint_held" Note MayFail {
        meaning: "A channel of a dropped collection still holds a checkpoint that is over 30 \
            minutes old. At its next restart, Milvus replays its message log from that point.",
        advice: "Search the logs of Milvus' coordinator and of the channel's node for its name, \
            to see why the drop did not finish. `quorate milvus space` lists what dropped \
            collections have left behind.",
    }

    CheckpointStalled "milvus_checkpoint_stalled" Note MayFail {
        meaning: "The checkpoint of a channel has not advanced for over 30 minutes, although its \
            node is alive. Most likely its rows are not being flushed.",
        advice: "Look for failing flushes in the log of that node, and check the object store and \
            the message queue. If you have raised `dataNode.segment.syncPeriod` in Milvus, an old \
            checkpoint can be normal.",
    }

    ClockAhead "milvus_clock_ahead" Note MayFail {
        meaning: "The time that Milvus has stored for its timestamps is over five minutes ahead of \
            the group's clock. One start with a wrong clock is enough, since Milvus never takes \
            that time back. Flushes can hang until the clock has caught up.",
        advice: "Correct the clock that is wrong. Do not change the key: rows that are written \
            afterwards would count as older than earlier ones.",
    }

    ValueUnreadable "milvus_value_unreadable" Note {
        meaning: "The assignment or the checkpoint of a channel cannot be decoded, or has a time \
            that Milvus' own clock has not reached. Quorate cannot tell whether it is flushed.",
        advice: "Check with a flush of your own. `quorate events --notable` shows whether a client \
            other than Milvus has changed keys.",
    }

    VersionsMixed "milvus_versions_mixed" Note {
        meaning: "The running processes of one Milvus have different versions. That is normal \
            during an upgrade. If it lasts, a newer process may wait for a newer coordinator.",
        advice: "Finish the upgrade, or take it back. `quorate milvus processes` has the version \
            of each process.",
    }

    Recovering "milvus_recovering" Note MayFail {
        meaning: "A Milvus process was replaced or came back less than a minute ago. Its keys \
            look right, but searches may still fail or miss rows while it loads.",
        advice: "Try a search of your own to see whether Milvus is back. The note ends by itself \
            within a minute.",
    }

    RestartDue "milvus_restart_due" Note {
        meaning: "Milvus started while the continuous backup did not answer, and so with garbage \
            collection off. The backup has agreed since, but Milvus reads that setting only at its \
            start.",
        advice: "Restart Milvus' active coordinator when it suits you. Until then no space is \
            freed in the object store, and nothing else is affected.",
    }

    NeedsConsent "milvus_needs_consent" Note {
        meaning: "The group has no Milvus metadata, and refuses to let a Milvus start. A Milvus \
            that has data but finds no metadata would delete its files.",
        advice: "If your Milvus has its metadata in an etcd, [import that](migrate.md). If the \
            metadata was here and is lost, [restore a backup](restore.md). If somebody deleted \
            it, keep the group running and see [after a delete](milvus-files.md#after-a-delete). \
            Only if this Milvus is new and has no data, run `quorate milvus new`.",
    }

    BeganEmpty "milvus_began_empty" Note {
        meaning: "In the last eight days, a Milvus started here without metadata and without your \
            consent. If it had data, it is going to delete those files: Milvus 2.3 within an \
            hour, later versions within a week, and 3.0 some after 30 minutes.",
        advice: "If that Milvus had data, stop it now. Then [import its etcd](migrate.md) into a \
            new group, or [restore a backup](restore.md). If it is really new, nothing is wrong, \
            and `quorate milvus new` removes the note.",
    }
}
