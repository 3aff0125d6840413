//! The errors about the leader, requests in general, and who may call.

errors! {
    LEADER_AND_AVAILABILITY "Leader and availability"
    "The command line and our clients retry most of these by themselves, until their timeout.";

    "NOT_LEADER" Unavailable ["leader_address" "leader_member"]:
        "Only the leader handles this call, and the member that you asked is not the leader. \
         Nothing was done.",
        "Repeat the call at the address in `leader_address`.";

    "NO_LEADER" Unavailable:
        "The member knows no leader. An election may be under way, or the member is cut off from \
         its group.",
        "Try again shortly, or ask another member. If it lasts for more than a few seconds, run \
         `quorate health`.";

    "NO_QUORUM" Unavailable:
        "A majority of the members did not confirm the read in time, so the answer could have \
         been out of date.",
        "Try again, and run `quorate health` if it lasts. If older data will do, read with \
         `--consistency stale`.";

    "NOT_REACHED" Unavailable:
        "The member did not apply the revision that the call waits for in time, such as the \
         `min_revision` of a read. It is behind the leader.",
        "Try again, or ask another member.";

    "ROUTERS_BEHIND" Unavailable:
        "A change of a name, or a drop, is stored, but a router has not \
         [confirmed it](catalogue.md#when-searches-see-a-change) and may still search by the old \
         name. The message names the router.",
        "Repeat the call with the same request id. The router's lease ends within 5 s.";

    "STOPPING" Unavailable:
        "The member is shutting down.",
        "Ask another member.";

    "UNKNOWN_OUTCOME" Unavailable:
        "The write was proposed, but no confirmation came, as when the leader changes. It may or \
         may not take effect.",
        "Repeat the call with the same request id, which makes sure that it is applied only once. \
         On the command line, look at the result before you repeat a command that must not run \
         twice.";

    "NOT_BOOTSTRAPPED" Unavailable:
        "The coordinator belongs to no group yet.",
        "Ask another member. To take this one into a group, run `quorate member add \
         N=PEER,CLIENT`; to form a new group, run `quorate member bootstrap` with all its \
         members.";

    "OVERLOADED" ResourceExhausted ["limit" "max"]:
        "Too many writes are waiting, or snapshots have fallen far behind. If the metadata names \
         a `limit`, this caller has exceeded that limit instead.",
        "Wait, and try again at a lower rate. If it lasts, check the members' disks, or raise the \
         [limit](security.md#limits-of-callers) that is named.";

    "DISK_LOW" ResourceExhausted:
        "The leader's disk has no room for new data.",
        "Free space on that disk, or enlarge it, and repeat the call. See [the disk is \
         full](repair.md#the-disk-is-full).";

    "INTERNAL" Internal:
        "Something failed inside the coordinator.",
        "Read the log of the member that answered. If it shows no cause on that machine, such as \
         a failing disk, report it as a bug.";
}

errors! {
    REQUESTS_AND_LEVELS "Requests and levels"
    "These can be the answer to many kinds of call.";

    "INVALID_ARGUMENT" InvalidArgument:
        "A field of the request has a value that is not allowed, or the request is too large for \
         one log entry.",
        "Correct the request. The message and the `BadRequest` detail name the field and say what \
         is allowed.";

    "LIMIT" ResourceExhausted ["limit" "value" "max"]:
        "The request would exceed a fixed limit of Quorate. The metadata names the limit and its \
         maximum.",
        "Split the request, or remove things that you no longer need. These \
         [limits](run.md#limits) cannot be configured.";

    "STATE_FULL" FailedPrecondition:
        "The state has used up its room in the [memory](etcd-space.md#memory) of the smallest \
         member. The message names what takes the most.",
        "Remove what you no longer need, or give every member more memory. Then repeat the \
         request.";

    "REQUEST_TOO_OLD" InvalidArgument:
        "The request id is more than ten minutes old, so the group no longer knows whether it has \
         applied this request.",
        "Check whether the change has happened. If not, send it again with a new request id. If \
         fresh requests get this error, compare the caller's clock with the members'.";

    "LEVEL_TOO_LOW" FailedPrecondition ["needed_level" "level"]:
        "The call needs a newer feature than the group has switched on. Upgrading the members \
         does not raise the group's level (its cluster version); you do that yourself. If a worker \
         gets this error when it registers, the worker itself is too old for the group.",
        "Upgrade all members first. `quorate member raise-level` without an argument only \
         lists the levels. Then run `quorate member raise-level LEVEL` \
         with at least the level that the error asks for. \
         Raising it cannot be undone, and rules out going back to an older release; see \
         [upgrade](upgrade.md). If a worker was refused, upgrade that worker instead.";

    "LEVEL" FailedPrecondition:
        "The level that you asked to raise the group to is not above its present one, or this \
         release does not know it.",
        "Run `quorate member raise-level` without a number, to see the level of the group and the \
         highest that each member knows. A level can never be lowered.";

    "MEMORY_SHORT" ResourceExhausted:
        "A member has too little free memory for a past state, a backup or an undo, or needed the \
         memory of an old state that the call was reading. No key was changed.",
        "The message has the figures. Repeat the command when the group is less busy, or give the \
         members more memory. See [what the past costs](history.md#what-it-costs) and [the limits \
         of an undo](undo.md#limits).";

    "TIME_AMBIGUOUS" FailedPrecondition:
        "The leader's clock was set, and has shown that time twice, or has skipped it.",
        "Give a revision instead. `quorate diff` shows what differs between those that the message \
         lists. See [after a clock was set](history.md#after-a-clock-was-set).";

    "PAST_GONE" OutOfRange:
        "You asked about a moment that is older than the history that this member keeps.",
        "Choose a later moment, or ask another member, which may [reach further \
         back](history.md#how-far-back). `quorate diff` and `quorate undo` can also read a \
         continuous backup, with `--backup`.";
}

errors! {
    USERS_AND_CERTIFICATES "Users and certificates"
    "[Secure a group](security.md) explains users, tokens and certificates.";

    "UNAUTHENTICATED" Unauthenticated:
        "The group does not know who you are. The call came without TLS or credentials, or its \
         token or certificate is wrong or revoked.",
        "Pass the group's CA with `--ca-file`, and your token with `--token-file` or your \
         certificate with `--cert-file` and `--key-file`. The message says which is missing, and \
         `quorate user whoami` tests them.";

    "LOGIN_AFTER_IMPORT" Unauthenticated:
        "The group was imported from an etcd that demanded a login, and now demands one too.",
        "Get a token with `quorate user login root --password-file FILE --token-out TOKEN`, and \
         pass it with `--token-file`.";

    "PERMISSION_DENIED" PermissionDenied:
        "The group knows you, but your role does not allow this call. Or the call names another \
         user as its actor, or uses another user's worker session.",
        "The message names the [role](roles.md) that is needed. Use a user who has it, or have an \
         administrator run `quorate user update NAME --role ROLE`.";

    "UNKNOWN_USER" NotFound:
        "No user has this name.",
        "Look up the name with `quorate user list`.";

    "USER_EXISTS" AlreadyExists:
        "A user of this name exists already.",
        "Choose another name, or change that user with `quorate user update NAME`.";

    "AUTH_REFUSED" FailedPrecondition:
        "The change conflicts with etcd's users and roles. For example, it would remove `root` \
         while etcd's login is enabled, or an imported role differs from the group's role of that \
         name.",
        "Resolve the conflict that the message names, and repeat the call. An import can leave \
         the users behind, with `--without-users`. See [etcd's users and roles](etcd-users.md).";

    "CERTIFICATE_UNTRUSTED" Unavailable:
        "The client does not accept the member's certificate: it has expired, comes from another \
         CA, or lacks the host name that you called. The Rust client and the command line report \
         this themselves; no member sends it.",
        "Check that `--ca-file` is the CA of this group. Call the member by a name in its \
         certificate, or give that name with `--tls-server-name`.";

    "CERTIFICATE_REFUSED" Unauthenticated:
        "The member refused the client's certificate in the TLS handshake. The Rust client and \
         the command line report this themselves; no member sends it.",
        "Use a certificate that is still valid and comes from a CA in the member's `tls.ca`. \
         `quorate events --audit` shows why the member refused it.";
}
