//! The least role for every call. docs/roles.md has the same for people, and a test holds us to it.

use coordinator::access::rules::{Needs, OPERATE, READ, Rule, Rules, Table, WORKER};

#[rustfmt::skip]
const TABLE: Table = &[
    ("etcdserverpb.Auth", &[(Needs::Nothing, "Authenticate")]),
    ("etcdserverpb.Cluster", &[(READ, "MemberList")]),
    ("etcdserverpb.KV", &[(READ, "Range RangeStream"), (WORKER, "Put DeleteRange Txn Compact")]),
    ("etcdserverpb.Lease", &[
        (READ, "LeaseTimeToLive LeaseLeases"),
        (WORKER, "LeaseGrant LeaseRevoke LeaseKeepAlive"),
    ]),
    ("etcdserverpb.Maintenance", &[(READ, "Alarm Status Hash HashKV"), (OPERATE, "Defragment")]),
    ("etcdserverpb.Watch", &[(READ, "Watch")]),
];

const STREAMS: &str = "Watch LeaseKeepAlive RangeStream";

pub(crate) fn rules() -> Rules {
    Rules::by_path(TABLE, STREAMS, "", |rule| Rule {
        // The Go client logs in before it opens any stream.
        is_renewal: matches!(rule.call, "LeaseKeepAlive" | "Authenticate"),
        token_headers: ["token", "authorization"],
        ..rule
    })
}
