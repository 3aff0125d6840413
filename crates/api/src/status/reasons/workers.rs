//! The errors about workers, data channels, moves and pauses.

errors! {
    WORKERS_AND_DATA_CHANNELS "Workers and data channels"
    "The [worker protocol](worker-protocol.md) explains sessions, terms and claims.";

    "UNKNOWN_NODE" NotFound:
        "No node has this id, or no worker of this name is up. A worker gets a new node id with \
         each session.",
        "Look it up with `quorate node list`.";

    "UNKNOWN_NAME" NotFound:
        "No worker of this name is registered or frozen.",
        "Look up the name with `quorate node list`.";

    "STALE_NODE" FailedPrecondition:
        "The worker's session has ended, or another process has taken it over.",
        "The worker must stop everything that it runs, and only then register again.";

    "ADDRESS_IN_USE" Unavailable:
        "A worker with another name has taken this worker's address, and is still connected.",
        "Give each worker an address of its own, or stop the other one.";

    "OTHER_GROUP" Unavailable:
        "The worker has a session with another group than the one that it reached.",
        "Give the worker the addresses of one group only. To move it to this group, restart it.";

    "GENERATION_TOO_LOW" Unavailable:
        "The worker has served another group whose [generation](restore.md#generations) is as high \
         as this one's, or higher. That happens after repeated restores.",
        "If this group is to replace the other, restore it again with the `--generation` that the \
         message names. If the other group was a mistake, restart the worker.";

    "UNKNOWN_CHANNEL" NotFound:
        "There is no data channel of this name.",
        "Look up the name with `quorate channel list`, or add the channel with `quorate channel \
         add NAME --collection COLLECTION`. A worker that gets this error must stop writing to \
         the channel.";

    "DROPPED" NotFound ["term"]:
        "The channel has been removed.",
        "Stop working on the channel, and do not retry.";

    "CHANNEL_DROPPING" FailedPrecondition ["channel"]:
        "The channel is being dropped, and only waits for its owner to release it.",
        "Wait until `quorate channel list` no longer shows it before you use the name again.";

    "CONFLICT" AlreadyExists ["channel" "field"]:
        "A channel of this name exists already, with other content. The metadata names the first \
         field that differs.",
        "Send the same content as before, or choose another name. `quorate channel describe NAME` \
         shows what exists.";

    "NOT_OWNER" FailedPrecondition
        ["term" "owner_node" "owner_epoch" "owner_name" "owner_address"]:
        "The caller does not own the channel under the term that it named. The metadata names the \
         present owner, if there is one.",
        "Stop writing to the channel at once, and do not retry.";

    "NOT_OWNED" FailedPrecondition:
        "The channel has no owner, so it cannot be taken from one.",
        "Nothing needs to be released. `quorate explain channel NAME` says why it has no owner.";

    "TERM_CHANGED" Aborted ["term"]:
        "The call was meant for one term of the channel, and the channel has been assigned again \
         since.",
        "Look at it with `quorate channel describe NAME`. If you still want the change, repeat \
         the call with the present term.";

    "STALE" Aborted:
        "An acknowledgement refers to a directive that is no longer in force.",
        "Do not retry. Follow the newest directive for that channel.";

    "STALE_TERM" Aborted:
        "The decision was made by a leader that has since been replaced, so it was not applied.",
        "Nothing is needed: the new leader decides again. If it was your own call, repeat it.";

    "FUTURE_BASIS" Aborted:
        "The decision or plan was computed from a revision that this group has not reached.",
        "Make a new plan against this group, and apply that.";

    "NOT_DUE" FailedPrecondition:
        "A timeout was to be enforced before its deadline had passed. The leader's own commands \
         can meet this.",
        "Nothing is needed: the leader acts when the deadline has passed.";

    "NOT_SILENT" FailedPrecondition:
        "A session was to be expired, but its worker has not been silent for long enough. The \
         leader's own commands can meet this.",
        "Nothing is needed. To end a session at once, run `quorate node revoke NODE`.";

    "UNKNOWN_CLEANER" NotFound:
        "No cleaner of this name is registered.",
        "Look up the name with `quorate cleaner list`, or register it with `quorate cleaner \
         register NAME`.";

    "NOT_FORMER_OWNER" FailedPrecondition:
        "No clean-up is waiting for this former owner of the channel. Usually another cleaner has \
         completed it.",
        "Treat the clean-up as done. `quorate cleaner list` shows what still waits.";
}

errors! {
    MOVES_AND_PAUSES "Moves and pauses"
    "These answer the commands that [move work between workers](moving.md).";

    "NO_OTHER_NODE" FailedPrecondition:
        "The node cannot be emptied, because no other query node of its resource group could take \
         what it serves.",
        "Start another node, undrain or thaw one, or release the collections. `--force` goes \
         ahead without one.";

    "PAUSED_LONGER" FailedPrecondition:
        "Somebody else has paused the same thing for longer, and your pause would cut theirs \
         short.",
        "Leave their pause in place, or pause for at least as long. The message says who paused \
         it, and why.";

    "NOT_PAUSABLE" FailedPrecondition:
        "The leader checker cannot be turned off, because searches would then miss rows.",
        "To keep segments where they are, run `quorate balance pause --reason REASON` instead.";

    "PINNED_ELSEWHERE" FailedPrecondition:
        "Somebody else has pinned the segment or channel to another worker.",
        "See who and why with `quorate pin list`. If they agree, remove the pin with `quorate pin \
         remove`, and repeat the move.";

    "ALREADY_THERE" FailedPrecondition:
        "Everything that you asked to move is on that worker already.",
        "Nothing is needed. To keep it there, repeat the move with `--stay`.";
}
