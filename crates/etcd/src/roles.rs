//! The least role for every call. docs/roles.md has the same for people, and a test holds us to it.

use coordinator::access::rules::{Needs, OPERATE, READ, Rule, Rules, Table, WORKER};
use state::access::UserRole;
use tonic::Status;

use crate::{Etcd, errors};

#[rustfmt::skip]
const TABLE: Table = &[
    ("etcdserverpb.Auth", &[(Needs::Nothing, "Authenticate"), (READ, "AuthStatus")]),
    ("etcdserverpb.Cluster", &[(READ, "MemberList")]),
    ("etcdserverpb.KV", &[(READ, "Range RangeStream Txn"), (WORKER, "Put DeleteRange Compact")]),
    ("etcdserverpb.Lease", &[
        (READ, "LeaseTimeToLive LeaseLeases"),
        (WORKER, "LeaseGrant LeaseRevoke LeaseKeepAlive"),
    ]),
    ("etcdserverpb.Maintenance", &[
        (READ, "Alarm Status Hash HashKV"),
        (OPERATE, "Defragment MoveLeader Snapshot"),
    ]),
    ("etcdserverpb.Watch", &[(READ, "Watch")]),
    ("grpc.health.v1.Health", &[(Needs::Listed("grpc.health"), "Check Watch")]),
    ("v3electionpb.Election", &[(READ, "Leader Observe"), (WORKER, "Campaign Proclaim Resign")]),
    ("v3lockpb.Lock", &[(WORKER, "Lock Unlock")]),
];

/// Lock and Campaign have one answer, but stay open as long as a stream.
const STREAMS: &str = "Watch LeaseKeepAlive RangeStream Observe Lock Campaign Snapshot";

pub(crate) fn rules() -> Rules {
    Rules::by_path(TABLE, STREAMS, "MoveLeader Snapshot", |rule| Rule {
        // The Go client logs in before it opens any stream.
        is_renewal: matches!(rule.call, "LeaseKeepAlive" | "Authenticate"),
        // It does not try again after "too many requests".
        waits: true,
        token_headers: ["token", "authorization"],
        ..rule
    })
}

impl Etcd {
    /// For a call whose arguments decide its role. It knows the caller only in the future of the
    /// call, or under `caller::carry`; elsewhere it allows everything.
    pub(crate) fn require(&self, role: UserRole) -> Result<(), Status> {
        self.core.gate.require(role).map_err(|refusal| errors::not_admitted(&refusal))
    }

    pub(crate) fn may_compact(&self) -> Result<(), Status> {
        let is_restricted = self.core.gate.config().restricts_compaction;
        self.require(if is_restricted { UserRole::Administer } else { UserRole::Worker })
    }
}
