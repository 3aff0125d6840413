//! What `health` can find about the members and their quorum, and what each finding means.

crate::reasons! {
    Group:

    MembersDiffer "members_differ" Damaged {
        meaning: "Two members have different data at the same position of the log. That should \
            never happen: the cause is a bug or faulty hardware.",
        advice: "Restart nothing yet. Run `quorate member witness` to see which member differs \
            from the majority. Stop that one, move its data directory aside, start it on an empty \
            directory and run `quorate member replace N` with its number. Keep the old directory, \
            and report the case. See [members differ](repair.md#members-differ).",
    }

    InvariantBroken "invariant_broken" Damaged {
        meaning: "The state contradicts one of Quorate's own consistency rules, which points to a \
            bug. The check runs only while the state has at most 50,000 records.",
        advice: "Keep copies of the data directories, and report the text of the finding. To get \
            a sound group again, stop Milvus and [restore a backup](restore.md) from before the \
            finding first appeared.",
    }

    MemberShutOut "member_shut_out" Unwell {
        meaning: "A member runs but cannot take part in its group. It has lost its data, was \
            removed, runs on a volume that was replaced, or now has other addresses than the \
            group knows. Or it is fenced, because a restore or recovery has replaced its group. A \
            removed member, or one on a replaced volume, sends callers to the others. If you ask \
            it alone, `quorate health` gives its cause and remedy as an error, and exits with \
            5.",
        advice: "The finding says which case it is. For lost data, run `quorate member replace \
            N`. For new addresses, run `quorate member update N=PEER,CLIENT`. Stop a member that \
            was removed. If it is [fenced](fence.md), stop all members of the old group.",
    }

    OldMemberRunning "old_member_running" Unwell {
        meaning: "This group came from a restore or recovery, and a member of the group that it \
            replaced is still running. Clients that reach the old group could read and write \
            there without noticing.",
        advice: "Stop the member that the finding names. To use its machine in this group, start \
            it on an empty directory and run `quorate member add N=PEER,CLIENT`. See [old \
            members](fence.md).",
    }

    LevelTooLow "level_too_low" Unwell {
        meaning: "The group's level is below the lowest that this release serves. Its leader \
            raises it as soon as a majority runs this release and no member of an older one \
            answers. Until then this member serves only `health`, `member` and `backup save`.",
        advice: "The finding names the member that runs an older release. If that is the last \
            release, run the `quorate member raise-level` that it prints. Otherwise stop that \
            member, and start it on this release. See [upgrade](upgrade.md).",
    }

    NoGroup "no_group" Unwell {
        meaning: "The coordinator that you asked has no data and belongs to no group yet. That is \
            normal right after its first start.",
        advice: "To take it into a group that exists, run `quorate member add N=PEER,CLIENT` \
            against that group. To form a new group, run `quorate member bootstrap` with all its \
            members. If it should have data, check its `data_dir` and the mount instead. If the \
            finding names a backup and no member has data any more, [restore it](restore.md) as \
            the remedy says.",
    }

    DiskStalled "disk_stalled" Unwell {
        meaning: "A member has waited at least 2 s for its disk to finish a sync, and either \
            writes are blocked or the member that you asked cannot serve. The finding names the \
            member and its directory.",
        advice: "Check that device with `iostat -x 1` and `dmesg`, and look at its I/O limits and \
            at what else writes to it. Do not restart members: a start needs the disk too, and \
            they resume by themselves. See [a disk hangs](repair.md#a-disk-hangs).",
    }

    NoQuorum "no_quorum" Unwell {
        meaning: "No member that you asked reaches a leader that has a majority, so none of them \
            can serve writes or up-to-date reads. Either most members are down or have lost their \
            data, or these are cut off from the others.",
        advice: "Run `quorate health --links` with the addresses of all members, to see who \
            reaches whom. Start the members that are down, or repair the network. Only if the \
            finding says that no quorum can form, or half of the members or more are lost for \
            good, [recover from a survivor](repair.md#the-quorum-is-lost).",
    }

    CommitStalled "commit_stalled" Unwell {
        meaning: "The group has a leader, but writes have waited at least 3 s for a majority of \
            the members to store them. Clients see their writes time out; such a write may still \
            take effect later.",
        advice: "Read the text of the finding. If the writes have not reached the other members, \
            check the network from the leader to them for low bandwidth, packet loss and a wrong \
            MTU; `quorate health --links` shows the round trips. If the members received the \
            writes but have not confirmed them, check the speed and the free space of their \
            disks. Writes resume by themselves once the cause is fixed. See [a link is down or \
            slow](repair.md#a-link-is-down-or-slow).",
    }

    NotCaughtUp "not_caught_up" Unwell {
        meaning: "The member that you asked is behind its leader, or has not heard from one since \
            it started. That is normal for a short time after a restart.",
        advice: "Wait, or ask another member. If it lasts, check this member's disk and its link \
            to the leader; `quorate status` shows how far it has come.",
    }

    DiskLow "disk_low" Unwell {
        meaning: "Less than 256 MiB are free on the disk of a member. Writes go on at first, but \
            a leader that has no room for another snapshot refuses new data.",
        advice: "Free space on that disk, or enlarge it. Do not delete files in the data \
            directory. The member goes on by itself. See [the disk is \
            full](repair.md#the-disk-is-full).",
    }

    MemberDiskStalled "member_disk_stalled" Warning {
        meaning: "A member has waited at least 2 s for its disk to finish a sync. A majority of \
            the disks still works, so writes go on.",
        advice: "Check that device with `iostat -x 1` and `dmesg`, and look at its I/O limits and \
            at what else writes to it. Do not restart members; this one resumes by itself. See [a \
            disk hangs](repair.md#a-disk-hangs).",
    }

    MemberAway "member_away" Warning {
        meaning: "A member does not answer, has lost its data, or something else answers at its \
            address. The group works while a majority is left, but has less in reserve. `quorate \
            status` exits with 6 for this warning.",
        advice: "Start the member, or repair its network or its certificate. If its data is lost, \
            start it on an empty directory and run `quorate member replace N`, unless the finding \
            says that the leader does that. If it runs at new addresses, run `quorate member \
            update N=PEER,CLIENT`. See [change the members](members.md).",
    }

    NameUnresolved "name_unresolved" Warning {
        meaning: "The member that you asked cannot resolve the host name of another member, and \
            reaches it at the last address that it knows. After a restart it would not find it.",
        advice: "Repair the name server, or the record that the finding names. Restart no member \
            before that.",
    }

    LinkDown "link_down" Warning {
        meaning: "The group cannot write, and one member does not reach another that is running. \
            While the group can write, a broken link is not reported.",
        advice: "Check the routes, firewalls and DNS names between the peer addresses of those \
            two members, in both directions. `quorate health --links` shows every link.",
    }

    LinkSlow "link_slow" Warning {
        meaning: "The group cannot write, and a round trip between two members takes more than \
            250 ms.",
        advice: "Look for congestion on that link, or move the members closer together. Longer \
            election timeouts are not enough, because several deadlines between members are \
            fixed.",
    }

    MemberLags "member_lags" Warning {
        meaning: "A member has applied over 1,000 log entries fewer than the most advanced one. \
            That is normal while it catches up after a restart.",
        advice: "Run `quorate health` again. If the number falls, wait. Otherwise check the disk, \
            the CPU load and the network of that member.",
    }

    ClockSkew "clock_skew" Warning {
        meaning: "The clock of a member differs by more than 10 s from that of the member that \
            you asked. Events and backups have the times of whichever member leads, so \
            each election looks like a step of the clock.",
        advice: "Synchronise the clocks of all members, for example with NTP.",
    }

    LogTimeOff "log_time_off" Warning {
        meaning: "The group's [log time](design/time.md) differs from the clock by more than 10 s, \
            because a clock was set. Below level 11 that passes for the time of day, so `--at`, \
            `--to` and `--since` go to the wrong moment, and ages in `health` are wrong.",
        advice: "Check the clock, and name moments by their revision. Once all members run this \
            release, `quorate member raise-level 11` makes the times right.",
    }

    UpgradeUnfinished "upgrade_unfinished" Note {
        meaning: "A member runs an older release than the one that you asked. That is normal \
            during an [upgrade](upgrade.md).",
        advice: "Finish the upgrade, one member at a time.",
    }

    LogLinesDropped "log_lines_dropped" Warning {
        meaning: "Within the last five minutes, a member has dropped log lines, because its \
            standard error is closed, full, or 1 MiB behind. It goes on serving.",
        advice: "Repair what reads the member's standard error, such as the container's log \
            driver or journald. The log then says how many lines are missing.",
    }

    Learner "learner" Warning {
        meaning: "A member receives the log but has no vote yet, so it does not count towards the \
            majority. That is normal while it is being added or replaced.",
        advice: "If nobody is adding it right now, finish the job with `quorate member add \
            N=PEER,CLIENT`, or take it out with `quorate member remove N`.",
    }

    TwoVoters "two_voters" Warning {
        meaning: "Exactly two members have a vote. Every write needs both, so the loss of either \
            stops the group.",
        advice: "Start a third member on an empty directory, and run `quorate member add \
            N=PEER,CLIENT`.",
    }

    LevelCanRise "level_can_rise" Note {
        meaning: "All members run a version that knows a higher level than the group has. The \
            features of that level are off until a person raises it, because that ends the way \
            back to the previous version.",
        advice: "Once you are sure that you will not roll back, take a backup and run the command \
            that the finding names. See [upgrade](upgrade.md).",
    }

    DiskWasStalled "disk_was_stalled" Note {
        meaning: "Within the last ten minutes, the disk of a member came back from a stall of 5 s \
            or more. This may explain timeouts that clients saw.",
        advice: "Nothing is urgent. To keep it from happening again, check `dmesg`, the I/O \
            limits of that device, and what else wrote to it at the time.",
    }
}
