//! The least role for every call. docs/roles.md has the same for people, and a test holds us to it.

use coordinator::access::rules::{
    ADMINISTER, Granted, Needs, OPERATE, READ, Rule, Rules, Table, WORKER,
};
use state::State;
use state::access::UserRole;
use state::auth::Rights;
use tonic::Status;

use crate::{Etcd, errors};

#[rustfmt::skip]
const TABLE: Table = &[
    ("etcdserverpb.Auth", &[
        (Needs::Nothing, "Authenticate"),
        (READ, "AuthStatus"),
        (ADMINISTER, "AuthEnable AuthDisable UserAdd UserGet UserList UserDelete UserChangePassword
            UserGrantRole UserRevokeRole RoleAdd RoleGet RoleList RoleDelete RoleGrantPermission
            RoleRevokePermission"),
    ]),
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

/// Open to every user of etcd, within its ranges. All others are for the etcd role `root`.
const BY_RANGE: &str = "UserGet RoleGet MemberList Range RangeStream Txn Put DeleteRange
    LeaseTimeToLive LeaseLeases LeaseGrant LeaseRevoke LeaseKeepAlive Alarm Status Watch Leader
    Observe Campaign Proclaim Resign Lock Unlock";

pub(crate) fn rules() -> Rules {
    Rules::by_path(TABLE, STREAMS, "MoveLeader Snapshot", |rule| Rule {
        granted: if BY_RANGE.split_whitespace().any(|call| call == rule.call) {
            Granted::ByRange
        } else {
            Granted::ToRoot
        },
        // The Go client logs in before it opens any stream.
        is_renewal: matches!(rule.call, "LeaseKeepAlive" | "Authenticate"),
        // It does not try again after "too many requests".
        waits: true,
        token_headers: ["token", "authorization"],
        ..rule
    })
}

/// The gate's checks of the current caller, with the errors of etcd.
impl Etcd {
    pub(crate) fn require(&self, role: UserRole) -> Result<(), Status> {
        self.core.gate.require(role).map_err(|refusal| errors::not_admitted(&refusal))
    }

    pub(crate) fn confirm(&self) -> Result<(), Status> {
        self.core.gate.confirm().map_err(|refusal| errors::not_admitted(&refusal))
    }

    pub(crate) fn check(
        &self,
        state: &State,
        enough: impl Fn(Rights<'_>) -> bool,
    ) -> Result<(), Status> {
        self.core.gate.check(state, enough).map_err(|refusal| errors::not_admitted(&refusal))
    }

    pub(crate) async fn permit(&self, enough: impl Fn(Rights<'_>) -> bool) -> Result<(), Status> {
        self.core.gate.permit(enough).await.map_err(|refusal| errors::not_admitted(&refusal))
    }

    pub(crate) fn may_compact(&self) -> Result<(), Status> {
        let is_restricted = self.core.gate.config().restricts_compaction;
        self.require(if is_restricted { UserRole::Administer } else { UserRole::Worker })
    }
}
