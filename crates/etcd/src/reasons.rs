//! What `health` can find about the key space, and what each finding means.

coordinator::reasons! {
    Keys:

    QuotaFull "quota_full" Unwell {
        meaning: "The keys have used up their quota, or what fits into the \
            [memory](etcd-space.md#memory) of the smallest member; the finding says if something \
            else has filled that. Writes that add data fail with `mvcc: database space exceeded` \
            or `STATE_FULL`, while reads, deletes, overwrites and sessions go on.",
        advice: "See what takes the room with `quorate milvus space` or `quorate keys list \
            --by-size`. If all members have enough memory, raise the quota, as in `quorate \
            settings set etcd_quota_bytes=8GiB`. Otherwise delete keys that you do not need, but \
            never Milvus' own by hand. Writes resume by themselves. See \
            [quota](etcd-space.md#quota).",
    }

    MemoryFull "memory_full" Unwell {
        meaning: "A member uses nearly all of its [memory](memory.md#when-memory-runs-short), \
            although it has ended what its clients hold. So that the kernel does not kill it, \
            writes that add data are refused, while reads, deletes and renewals go on.",
        advice: "The metric `quorate_memory_bytes` shows which member it is. Give it more memory \
            if its limit was lowered. Otherwise restart it.",
    }

    SessionsRefused "sessions_refused" Unwell {
        meaning: "Leases or sessions have used up even the reserve that is kept for them, so a \
            Milvus process or a worker that starts now may be unable to register.",
        advice: "Stop the client that makes so many, and let them expire or revoke them. If the \
            finding names the memory, you can also give the members more of it.",
    }

    AlarmRaised "alarm_raised" Unwell {
        meaning: "Somebody has raised an etcd alarm, or has run `quorate etcd freeze`. NOSPACE \
            refuses puts and new leases. CORRUPT and a freeze refuse all writes of keys, and no \
            lease expires meanwhile.",
        advice: "Find out who did it with `quorate events --audit`. If a move back to etcd is \
            under way, finish it; to call it off, run `quorate etcd unfreeze`. Clear any other \
            alarm with `etcdctl alarm disarm` once its cause is gone. See \
            [alarms](etcd-space.md#alarms).",
    }

    Switching "switching" Unwell {
        meaning: "`quorate etcd switch` has frozen the old etcd and has not finished, so clients \
            can write neither there nor here. A switch passes through this state for a few \
            seconds.",
        advice: "If the command is no longer running, act at once, because Milvus does not bear \
            this for long. Repeat `quorate etcd switch --from ADDRESSES`. To stay with etcd \
            instead, point clients back at it and run `quorate etcd import --abort --from \
            ADDRESSES`. If etcd is already stopped, see [if something \
            fails](migrate.md#if-something-fails).",
    }

    QuotaLow "quota_low" Warning {
        meaning: "The keys take 80 % of their quota or more, or of what fits into the \
            [memory](etcd-space.md#memory) of the smallest member. When it is used up, writes \
            that add data fail.",
        advice: "See what takes the room with `quorate milvus space` or `quorate keys list \
            --by-size`. If the growth is expected and all members have enough memory, raise the \
            quota, as in `quorate settings set etcd_quota_bytes=8GiB`.",
    }

    MemoryLow "memory_low" Warning {
        meaning: "The state takes 80 % or more of its room in the [memory](etcd-space.md#memory) \
            of a member, or a member that is to rejoin has too little memory for it. The finding \
            names the member, and what takes the most.",
        advice: "Give the members more memory, or remove what you do not need.",
    }

    LeasesLow "leases_low" Warning {
        meaning: "The group has 80 % or more of the 200,000 leases that it can hold. Beyond \
            those it grants only 20,000 more of at most ten minutes, so that sessions can begin.",
        advice: "Find the client that grants leases and leaves them behind, and mend it. Let its \
            leases expire, or revoke them.",
    }

    Importing "importing" Warning {
        meaning: "An import from etcd has begun and is not finished. Until it is, the group \
            serves no etcd client. That is normal between `quorate etcd import` and `quorate etcd \
            switch`.",
        advice: "See how far it is with `quorate etcd status`. Go on with the switch, or repeat \
            the import if it was interrupted. To give it up, point clients back at etcd and run \
            `quorate etcd import --abort`. See [migrate from etcd](migrate.md).",
    }
}
