//! The errors about keys, their import and their undo.

errors! {
    KEYS_IMPORTS_AND_UNDO "Keys, imports and undo"
    "etcd clients do not see these reasons: they get [etcd's own errors](etcd.md).";

    "KEYS_FULL" FailedPrecondition:
        "The keys would exceed their quota.",
        "If all members have enough memory, raise the [quota](etcd-space.md#quota), as in \
         `quorate settings set etcd_quota_bytes=8GiB`, and repeat the command.";

    "ALARM" FailedPrecondition:
        "An etcd alarm or a freeze is in force, and forbids this write of keys.",
        "`quorate health` names the alarm. Once it is no longer needed, end a freeze with \
         `quorate etcd unfreeze`, or clear another [alarm](etcd-space.md#alarms) with `etcdctl \
         alarm disarm`.";

    "IMPORTING" FailedPrecondition:
        "An import from etcd is under way, and no other write of keys is accepted until it ends.",
        "See how far it is with `quorate etcd status`. Finish the [migration](migrate.md), or \
         give it up with `quorate etcd import --abort`.";

    "IMPORT_REFUSED" FailedPrecondition:
        "This step of an import cannot be taken. For example, the group has keys already, holds a \
         part of another etcd, or runs with `milvus.listen`.",
        "The message names the cause and the next step. An import needs a group without keys. See \
         [if something fails](migrate.md#if-something-fails).";

    "MILVUS_HAS_FILES" FailedPrecondition:
        "A new Milvus was to be allowed, but `milvus.storage` has files that it would delete, or \
         cannot be read.",
        "Restore or import the metadata of those files. To give them up, add `--accept-loss`. See \
         [a new Milvus](milvus-files.md#a-new-milvus).";

    "IMPORT_SUPERSEDED" FailedPrecondition:
        "Another command has taken over this import, or has aborted it.",
        "Check with `quorate etcd status`, and make sure that only one import runs at a time.";

    "UNDO_REFUSED" FailedPrecondition:
        "The undo was not written, not even in part. For example, a key changed after the undo \
         was planned, it would overwrite the keys of a running Milvus, or it would take back only \
         a part of a Milvus that has a streaming node.",
        "The message says why, and what to do instead. If something changed meanwhile, repeat the \
         command. For `--overwrite`, stop Milvus and wait until its sessions have ended. See \
         [undo a mistake](undo.md).";

    "KEYS_LOST" FailedPrecondition:
        "Milvus' garbage collection cannot be turned on, because keys that it needs were deleted. \
         Milvus would delete the files that they name.",
        "[Bring the keys back](undo.md#under-a-milvus) with the command that `quorate health` \
         prints. Only if you meant to lose the data, run `quorate milvus accept-loss`.";

    "UNKNOWN_ROOT" NotFound:
        "No Milvus has its keys under the root path that you gave.",
        "Leave out `--root` to see every Milvus, or give the `etcd.rootPath` from your \
         milvus.yaml.";
}
