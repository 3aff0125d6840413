//! The errors about the members of the group.

errors! {
    MEMBERS "Members"
    "These answer the commands that form a group, restore one, or [change its \
     members](members.md).";

    "ALREADY_BOOTSTRAPPED" FailedPrecondition:
        "A coordinator that you listed for a new group holds data, or a group still counts it as \
         a member.",
        "Check the addresses. If a member of a working group has lost its data, use `quorate \
         member replace N` instead. For a restore, start every listed member on an empty \
         directory, and keep the old directories.";

    "BACKUP_FOUND" FailedPrecondition:
        "A bootstrap was refused, because the members' `backup.to` holds a backup or cannot be \
         read. A Milvus that has data would delete its files on an empty group.",
        "If the old group has lost all its data, [restore the backup](restore.md) with the command \
         in the error. If `backup.to` cannot be read, correct that. To begin an empty group all \
         the same, add `--ignore-backup`.";

    "GROUP_RUNNING" FailedPrecondition:
        "A restore or `quorate member unfence` would leave two groups serving the same clients, \
         because the other group still answers.",
        "Decide which group is to live, and stop all members of the other one first. If only one \
         member has lost its data, you need `quorate member replace N`, not a restore. See [old \
         members](fence.md).";

    "MEMBER_UNREACHABLE" FailedPrecondition:
        "A member that this change needs does not answer at its peer address.",
        "Start it, check its address, the firewall and its certificate, and repeat the command.";

    "OTHER_MEMBER" FailedPrecondition:
        "The coordinator at one of the listed addresses has another member number than you gave \
         for it.",
        "Correct the list, or the key `member` of that coordinator.";

    "UNKNOWN_MEMBER" NotFound:
        "The group has no member with this number.",
        "Look up the number with `quorate member list`.";

    "MEMBER_REFUSED" FailedPrecondition:
        "This change of the members is not possible as asked, or another change is still under \
         way. The message says which.",
        "Compare your command with `quorate member list`. If another change is under way, wait \
         for it to end, and repeat yours.";

    "MEMBER_LAGGING" FailedPrecondition:
        "The new member did not catch up with the log in time. It stays in the group as a \
         learner, without a vote.",
        "Check its disk and its network, and run `quorate member add N=PEER,CLIENT` again, if \
         need be with a longer `--catch-up`.";

    "QUORUM_AT_RISK" FailedPrecondition:
        "After this change, too few of the voting members would be up and current to form a \
         majority, so the group would stop.",
        "First bring back or replace the members that `quorate health` reports as away or \
         lagging. Then repeat the change.";

    "NO_TARGET" FailedPrecondition:
        "The leadership cannot be handed over, because no suitable member can take it now.",
        "Check with `quorate status` that another voting member is up and has caught up, and that \
         no disk is stalled. Then try again.";

    "NOT_TRANSFERRED" FailedPrecondition:
        "The leadership did not pass to the other member in time, or a third one has won it.",
        "See who leads now with `quorate status`. Repeat the command if need be, or choose \
         another member with `--to`.";

    "NOTHING_APPLIED" FailedPrecondition:
        "The member has no data yet, so there is nothing to make a snapshot or a backup of.",
        "Ask a member that belongs to a group and has caught up.";
}
