//! What each key of `keys` means and when to change it, at the length of docs/configuration.md. The
//! test that makes that page fails for a key without an entry.

use coordinator::manual::{Explanation, Section};

/// The name of a key, with its texts.
type Entry = (&'static str, Explanation);

const fn key(name: &'static str, meaning: &'static str, advice: &'static str) -> Entry {
    (name, Explanation { meaning, advice })
}

/// In the order of the page.
pub const SECTIONS: &[Section<Entry>] = &[MEMBER, MILVUS, BACKUP, SECURITY, LOG];

const MEMBER: Section<Entry> = Section {
    title: "Member, ports and Raft",
    introduction: "A port listens beyond loopback only with [TLS](security.md), or with \
        `insecure`. The Raft timers must be the same on all members.",
    entries: &[
        key(
            "member",
            "The number of this member in its group. A data directory refuses any other number.",
            "Give each member its own number, such as 1, 2 and 3.",
        ),
        key(
            "data_dir",
            "The directory that holds this member's log, snapshots and history. Only one process \
             can use it at a time.",
            "Put it on a fast local disk that survives a restart, since every write waits for \
             that disk. Never start a member on an old copy of it.",
        ),
        key(
            "auto_rejoin",
            "If this member starts on an empty directory while its group still counts it, the \
             leader [replaces it](members.md#rejoin-after-a-lost-volume) without a command.",
            "Turn it on wherever a lost volume is replaced by an empty one, as on Kubernetes. \
             Leave it off if a person should first find out why the data is gone.",
        ),
        key(
            "memory_bytes",
            "How much memory this member may use. If it is not set, that is the limit of its \
             cgroup, or else the memory of the machine. The group [keeps its keys \
             within](etcd-space.md#memory) the least memory of any member.",
            "Lower it if the member shares its machine or container with other programs. Raise \
             it only to get past NOSPACE for a while, at the risk that the kernel kills members.",
        ),
        key(
            "helm_release",
            "The Helm release that this member belongs to. With it, the remedies of `quorate \
             health` are `helm upgrade` commands where the chart can do the work.",
            "Leave it to the chart.",
        ),
        key(
            "client_listen",
            "The address at which the command line, workers and other clients of Quorate's own \
             API connect.",
            "Change it when clients run on other machines, or when several members share one. Here \
             and for the other ports, `[::]:PORT` is every address of both IPv4 and IPv6, also on \
             a system without IPv6; `0.0.0.0:PORT` is IPv4 alone.",
        ),
        key(
            "peer_listen",
            "The address at which the other members connect.",
            "Change it when the members run on different machines, or when several share one. \
             Only members need to reach it.",
        ),
        key(
            "http_listen",
            "The address that serves metrics, health probes and the web page.",
            "Change it when Prometheus or a probe connects from another machine.",
        ),
        key(
            "etcd_listen",
            "The address at which etcd clients, such as Milvus, connect. If it is not set, \
             `quorate serve` serves no etcd clients.",
            "Set it on every member to replace an etcd; the usual port is 2379.",
        ),
        key(
            "advertise_client",
            "The address that clients are told to use for this member. By default it is that of \
             `client_listen`.",
            "Set it if `client_listen` is 0.0.0.0, or if clients reach the member through a host \
             name or NAT. If it changes later, tell the group with `quorate member update \
             N=PEER,CLIENT`.",
        ),
        key(
            "advertise_peer",
            "The address that the other members use for this one. By default it is that of \
             `peer_listen`.",
            "Set it if `peer_listen` is 0.0.0.0, or if the members reach each other through host \
             names or NAT. If it changes later, tell the group with `quorate member update \
             N=PEER,CLIENT`.",
        ),
        key(
            "advertise_etcd",
            "The address that etcd clients find in the list of members. By default it is that of \
             `etcd_listen`; with TLS, the host is taken from `advertise_client`.",
            "Set it if `etcd_listen` is 0.0.0.0, or if clients reach the member through a host \
             name or NAT.",
        ),
        key(
            "page",
            "Who may see the web page in a group without logins. `local` allows only this \
             machine, `open` allows everybody who reaches the port, and `off` removes the page \
             altogether.",
            "Choose `open` to reach the page through a container's published port, and only on a \
             network that you trust: the page shows keys and values. See \
             [access](page.md#access).",
        ),
        key(
            "page_hosts",
            "Further host names, without ports, under which an open page and `/readyz?verbose` \
             answer a caller without a login. IP addresses, `localhost` and the advertised names \
             always count. Other names are refused, so that no web site can read the answers \
             through DNS rebinding.",
            "Add the name of a proxy, load balancer or Service through which you reach the HTTP \
             port.",
        ),
        key(
            "port_file",
            "A file into which the member writes the addresses that it has bound, as JSON, once \
             it listens.",
            "Set it in scripts and tests that ask for port 0 and need to learn the real ports.",
        ),
        key(
            "raft.heartbeat_ms",
            "The time between two heartbeats of the leader.",
            "Raise it together with the election timeouts if the round trip between members comes \
             near it.",
        ),
        key(
            "raft.election_min_ms",
            "The shortest time without word from the leader after which a member may call an \
             election. It must be more than twice `raft.heartbeat_ms`.",
            "Raise it if a slow network or busy machines cause needless elections. Replacing a \
             leader that hangs then takes longer.",
        ),
        key(
            "raft.election_max_ms",
            "The longest time that a member waits for a silent leader before it calls an \
             election. It must be more than `raft.election_min_ms`.",
            "Raise it together with that key. Keep it below the sum of the settings \
             `expiry_grace_ms` and `margin_ms`, by default 3,000, or a new leader may expire a \
             worker that the old one had just confirmed.",
        ),
        key(
            "raft.snapshot_every_entries",
            "The number of log entries after which a member writes a snapshot and can shorten its \
             log. With a large state, it waits longer.",
            "Raise it, along with `raft.snapshot_every_bytes`, if snapshots load the disk, or to \
             let `--at` and undo [reach further back](history.md#how-far-back). A restart then \
             has more log to replay.",
        ),
        key(
            "raft.snapshot_every_bytes",
            "The amount of log after which a member writes a snapshot, even if it has fewer \
             entries than `raft.snapshot_every_entries`.",
            "Change it together with that key. This is the one that counts when values are large.",
        ),
        key(
            "raft.backend",
            "How the log is stored. `journal` is Quorate's own format, and `sled` is an embedded \
             database. At a start, an existing log is moved to the store that is set.",
            "Leave it at `journal`. Choose `sled` only for experiments.",
        ),
    ],
};

const MILVUS: Section<Entry> = Section {
    title: "Milvus",
    introduction: "The first three apply to any Milvus that keeps its keys here. The others \
        matter only if Quorate also [replaces Milvus' query coordinator](milvus-coordinator.md).",
    entries: &[
        key(
            "milvus.require_consent",
            "Refuses to let a Milvus start that has no metadata here, until you run `quorate \
             milvus new`. Such a Milvus would [delete its files](milvus-files.md).",
            "Turn it off only for a group whose Milvus are thrown away, as in tests.",
        ),
        key(
            "milvus.storage",
            "Where Milvus has its files: `s3://BUCKET/ROOTPATH?endpoint=URL` with its \
             `minio.bucketName` and `minio.rootPath`, or the directory `localStorage.path`. \
             Quorate only lists and reads there, with the same [credentials](backup-stores.md) as \
             for a backup.",
            "Set it on every member, so that \
             [the guards see the files](milvus-verify.md#in-the-guards).",
        ),
        key(
            "milvus.revoke_dead_processes",
            "Ends the session of a Milvus process as soon as the leader can prove that it has \
             exited, so that Milvus does not wait for its lease to expire.",
            "Turn it on for every member, for [faster failover](milvus-dead-nodes.md). Leave it \
             off [behind a service mesh](milvus-dead-nodes.md#behind-a-service-mesh).",
        ),
        key(
            "milvus.revoke_dead_nodes",
            "Does the same for query nodes only, and on [weaker \
             evidence](milvus-dead-nodes.md#query-nodes-only).",
            "Prefer `milvus.revoke_dead_processes`, which covers query nodes too. Leave this off \
             behind a service mesh as well.",
        ),
        key(
            "milvus.listen",
            "The address at which Quorate serves as the query coordinator of Milvus 2.3. It needs \
             `etcd_listen`, and has neither TLS nor logins.",
            "Leave it unset if Quorate only replaces etcd. Otherwise set it on every member, and \
             do not use port 19531 on a host that runs Milvus.",
        ),
        key(
            "milvus.advertise",
            "The address that Milvus is told to use for its query coordinator. By default it is \
             that of `milvus.listen`.",
            "Set it if `milvus.listen` is 0.0.0.0, or if Milvus reaches the member through a host \
             name or NAT.",
        ),
        key(
            "milvus.root",
            "The prefix of the keys of the Milvus whose query coordinator this group is: its \
             `etcd.rootPath` and `etcd.metaSubPath`, joined by a slash.",
            "Change it if you have changed either of those in milvus.yaml.",
        ),
        key(
            "milvus.allow",
            "The networks from which `milvus.listen` may be called. This is the only protection \
             of that port, and applies with `insecure` too.",
            "Set it to the networks that Milvus runs in, and no wider.",
        ),
    ],
};

const BACKUP: Section<Entry> = Section {
    title: "Backup",
    introduction: "These control the [continuous backup](backup.md#the-continuous-backup). Give \
        all members the same values.",
    entries: &[
        key(
            "backup.to",
            "Where the continuous backup goes: a directory, `s3://BUCKET/PREFIX?endpoint=URL`, or \
             `off`. If it is not set, `quorate serve` makes none, and `quorate standalone` uses \
             its `--backup-dir`.",
            "Set it for any group whose data matters. A directory must be on another disk than \
             the data, and shared by all members.",
        ),
        key(
            "backup.interval_ms",
            "The shortest time between two uploads. If all disks are lost, you lose the writes of \
             this interval plus the time of one upload.",
            "Raise it to make fewer requests to a bucket, if you can afford to lose more.",
        ),
        key(
            "backup.keep_hours",
            "How far back in time you can restore, counted from the last write.",
            "Raise it if a mistake could go unnoticed for longer, and check that \
             `backup.keep_bytes` leaves room for that.",
        ),
        key(
            "backup.keep_bytes",
            "The size above which the oldest part of the backup is deleted, even if it is younger \
             than `backup.keep_hours`. The newest snapshot and its log always stay.",
            "Raise it if `quorate backup list LOCATION` reaches less far back than you want.",
        ),
    ],
};

const SECURITY: Section<Entry> = Section {
    title: "Security",
    introduction: "[Secure a group](security.md) shows how these work together.",
    entries: &[
        key(
            "insecure",
            "Also serves callers that use no TLS or have no credentials, and lets ports listen \
             beyond loopback without TLS. Unless logins are demanded, anyone who can connect then \
             controls the group.",
            "Turn it on only in a network that you trust completely, or while you [enable TLS on \
             a running group](security.md#enable-tls-on-a-running-group).",
        ),
        key(
            "tls.ca",
            "The PEM file with the certificate authorities that this member trusts.",
            "Set it together with `tls.cert` and `tls.key` to turn on TLS. To rotate the CA, \
             first add the new one to this file on every member.",
        ),
        key(
            "tls.cert",
            "The PEM file with this member's certificate and its chain. The certificate must name \
             the hosts of the advertised addresses.",
            "Set it to turn on TLS; `quorate cert member --host HOSTS` makes one. To renew it, \
             replace the file: no restart is needed.",
        ),
        key(
            "tls.key",
            "The PEM file with the private key of that certificate. Whoever has this key may do \
             everything in the group.",
            "Set it together with `tls.cert`, and let only Quorate's user read the file.",
        ),
        key(
            "tls.member_names",
            "The common names or DNS names that mark a certificate as a member's, with all \
             rights.",
            "Change it if your own CA issues the members' certificates. That CA must give these \
             names to nobody else.",
        ),
        key(
            "tls.require_client_cert",
            "Demands a certificate from a trusted CA of every caller, even of one that has a \
             token.",
            "Turn it on if a stolen token alone must not be enough. Give all clients certificates \
             first.",
        ),
        key(
            "tls.warn_days",
            "How many days before a certificate expires the health check begins to warn.",
            "Raise it if renewing takes you longer. Lower it if your certificates are short-lived \
             and renewed automatically.",
        ),
        key(
            "auth.public_paths",
            "The probes that anyone may call without credentials. If the member has a \
             certificate, they still need TLS.",
            "Add `/metrics` if Prometheus cannot send a token; that also opens `/readyz?verbose`. \
             Set it to `none` to demand credentials for everything.",
        ),
        key(
            "auth.require_login",
            "Refuses anonymous callers even without TLS, as soon as the group has a user. \
             Passwords and tokens then travel unencrypted.",
            "Turn it on for all members if you need [logins but cannot use \
             TLS](security.md#demand-passwords-without-tls). Add an administrator first.",
        ),
        key(
            "auth.hide_users",
            "Shows the details of events about users and their calls only to administrators. \
             Other events still name who caused them.",
            "Turn it on if those who may read the history should not learn which users exist.",
        ),
        key(
            "auth.bind_sessions",
            "Lets only the user who registered a worker, and operators, act in that worker's \
             name.",
            "Turn it on for all members if [workers of several \
             users](roles.md#workers-of-several-users) share the group and do not trust each \
             other.",
        ),
        key(
            "auth.ignore_auth_enable",
            "Makes this member ignore `etcdctl auth enable`. If nothing else demands a login, it \
             lets everybody in.",
            "Turn it on only for a moment, on one member, to [reset a lost root \
             password](etcd-users.md#root).",
        ),
        key(
            "auth.restrict_compaction",
            "Lets only the role `administer` compact the history of keys. Otherwise the role \
             `worker` may do so too.",
            "Turn it on if no client should be able to discard history that others may still \
             need.",
        ),
        key(
            "limits.requests_per_second",
            "The calls and stream messages that [one caller](security.md#limits-of-callers) may \
             send to this member in a second. A caller is one user at one IP address.",
            "Raise it if many clients share a user and an address, as behind NAT, and get \
             throttled. Lower it to contain a runaway client.",
        ),
        key(
            "limits.streams",
            "The calls and streams that one caller may have open at once.",
            "Raise it if `quorate health` reports that this limit turned away a legitimate \
             caller.",
        ),
        key(
            "limits.connections",
            "The connections that one IP address may have open, to all ports except that of the \
             members.",
            "Raise it if very many clients come through one proxy, and raise the process' limit \
             of open files with it.",
        ),
        key(
            "limits.bytes_per_second",
            "The bytes that one caller may send and receive in a second.",
            "Raise it if large reads or writes are throttled. Lower it to keep one client from \
             filling the network.",
        ),
    ],
};

const LOG: Section<Entry> = Section {
    title: "Log",
    introduction: "A member writes its log to standard error.",
    entries: &[
        key(
            "log.format",
            "Whether each log line is plain text or a JSON object.",
            "Choose `json` if a log collector reads the lines.",
        ),
        key(
            "log.filter",
            "Which [log lines](monitoring.md#log-and-history) are written, by level and by \
             module.",
            "Change it while you investigate a problem, for example to `info,raft=debug`.",
        ),
    ],
};
