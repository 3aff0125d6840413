//! What the reasons about the keys of etcd clients, their import and their backup mean, and what to
//! do about each.

use crate::manual::Explanation;

pub(crate) const QUOTA_FULL: Explanation = Explanation {
    meaning: "The keys have used up their quota, or what fits into the \
        [memory](etcd-space.md#memory) of the smallest member. Writes that add data fail with \
        `mvcc: database space exceeded`, while reads, deletes and lease renewals go on.",
    advice: "See what takes the room with `quorate milvus space` or `quorate keys list \
        --by-size`. If all members have enough memory, raise the quota, as in `quorate settings \
        set etcd_quota_bytes=8GiB`. Otherwise delete keys that you do not need, but never Milvus' \
        own by hand. Writes resume by themselves. See [quota](etcd-space.md#quota).",
};

pub(crate) const ALARM_RAISED: Explanation = Explanation {
    meaning: "Somebody has raised an etcd alarm, or has run `quorate etcd freeze`. NOSPACE \
        refuses puts and new leases. CORRUPT and a freeze refuse all writes of keys, and no lease \
        expires meanwhile.",
    advice: "Find out who did it with `quorate events --audit`. If a move back to etcd is under \
        way, finish it; to call it off, run `quorate etcd unfreeze`. Clear any other alarm with \
        `etcdctl alarm disarm` once its cause is gone. See [alarms](etcd-space.md#alarms).",
};

pub(crate) const SWITCHING: Explanation = Explanation {
    meaning: "`quorate etcd switch` has frozen the old etcd and has not finished, so clients can \
        write neither there nor here. A switch passes through this state for a few seconds.",
    advice: "If the command is no longer running, act at once, because Milvus does not bear this \
        for long. Repeat `quorate etcd switch --from ADDRESSES`. To stay with etcd instead, point \
        clients back at it and run `quorate etcd import --abort --from ADDRESSES`. If etcd is \
        already stopped, see [if something fails](migrate.md#if-something-fails).",
};

pub(crate) const ETCD_DATA_NEARBY: Explanation = Explanation {
    meaning: "`quorate standalone` has no keys, but a folder near its data directory holds an \
        etcd's data, or cannot be read. Probably `--data-dir` names the wrong folder.",
    advice: "Do not start Milvus yet. Restart Quorate with `--data-dir` set to the folder that \
        the finding names, as a user who may read and write it. If you do want to begin without \
        keys, move that folder away. See [one machine](standalone.md).",
};

pub(crate) const BACKUP_FAILING: Explanation = Explanation {
    meaning: "`quorate standalone` could not save its last scheduled backup file. Only the member \
        that saves the files reports this.",
    advice: "Check that `--backup-dir` is mounted, has free space, and may be written by \
        Quorate's user. The backup is tried again within a minute.",
};

pub(crate) const BACKUP_FORKED: Explanation = Explanation {
    meaning: "The continuous backup holds writes of this group that the running group does not \
        have. Either a copy of its disks has run somewhere else, or the group itself was started \
        on an old copy.",
    advice: "If the group runs on old disks, stop Milvus at once, because it would delete newer \
        files, and restore the other timeline. Otherwise stop the copy, and move the folder of \
        its timeline out of the backup. `quorate backup list LOCATION` shows both. See \
        [timelines](restore.md#timelines).",
};

pub(crate) const BACKUP_LATE: Explanation = Explanation {
    meaning: "The continuous backup cannot be written, read or pruned, or it is behind: by more \
        than 5 s, at the default interval. Writes go on, but those that are not backed up would \
        be lost with the members' disks.",
    advice: "The finding quotes the error, and its remedy names the setting to change if the \
        store's answer shows which. Otherwise check that the leader can reach and write \
        `backup.to`, and that there is room for `backup.keep_bytes`. The backup then catches up \
        by itself. See [stores for the backup](backup-stores.md).",
};

pub(crate) const BACKUP_VANISHED: Explanation = Explanation {
    meaning: "The group had saved backups in this place, and then found none of them. It has \
        begun anew there. If the place is the mount point of a share that is not mounted, the new \
        backups are on the machine's own disk, and would be lost with it.",
    advice: "Mount the share on every member's machine; the warning then ends within a minute. If \
        you removed or moved the backups yourself, delete the file `earlier-backups-missing.txt` \
        in that directory or below that prefix.",
};

pub(crate) const BACKUP_SHARED: Explanation = Explanation {
    meaning: "`backup.to` also holds the backup of another group: an unrelated one, or one that \
        was restored from the same data, as in a rehearsal. Neither backup is harmed, but a \
        restore without `--timeline` refuses to choose, or takes the other group for the \
        successor of this one.",
    advice: "If this group was started empty in place of a lost one, stop Milvus and restore the \
        other timeline. Otherwise give each group a `backup.to` of its own, and move the other \
        timeline's folder out of `continuous`. `quorate backup list LOCATION` shows both.",
};

pub(crate) const QUOTA_LOW: Explanation = Explanation {
    meaning: "The keys take 80 % of their quota or more, or of what fits into the \
        [memory](etcd-space.md#memory) of the smallest member. When it is used up, writes that add \
        data fail.",
    advice: "See what takes the room with `quorate milvus space` or `quorate keys list \
        --by-size`. If the growth is expected and all members have enough memory, raise the \
        quota, as in `quorate settings set etcd_quota_bytes=8GiB`.",
};

pub(crate) const MEMORY_LOW: Explanation = Explanation {
    meaning: "The keys and their history could need 80 % or more of the memory of the smallest \
        member. They count twice, because a member that receives a snapshot holds two copies \
        for a moment.",
    advice: "Give the members more memory, delete keys that you do not need, or lower the setting \
        `etcd_history_max_bytes`.",
};

pub(crate) const IMPORTING: Explanation = Explanation {
    meaning: "An import from etcd has begun and is not finished. Until it is, the group serves no \
        etcd client. That is normal between `quorate etcd import` and `quorate etcd switch`.",
    advice: "See how far it is with `quorate etcd status`. Go on with the switch, or repeat the \
        import if it was interrupted. To give it up, point clients back at etcd and run `quorate \
        etcd import --abort`. See [migrate from etcd](migrate.md).",
};
