//! The least role for every call. A call that is not here is not served, so that a new one cannot
//! be left open by mistake. docs/roles.md has the same for people, and a test holds us to it.

use std::collections::HashMap;
use std::sync::LazyLock;

use state::access::UserRole::{self, Administer, Operate, Read, Worker};

/// Who may make a call.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Needs {
    Nothing,
    Role(UserRole),
    /// The role `read`, unless `auth.public_paths` lists this.
    Listed(&'static str),
    /// An address in `milvus.allow`.
    Network,
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct Rule {
    /// For messages and the audit; never a caller's own text.
    pub(crate) call: &'static str,
    pub(crate) needs: Needs,
    /// It stays open, so its caller is checked again with every message.
    pub(crate) is_stream: bool,
    /// It changes the group or hands out all its data, and leaves no event that would say who.
    pub(crate) is_audited: bool,
}

impl Rule {
    pub(crate) const fn new(call: &'static str, needs: Needs) -> Self {
        Self { call, needs, is_stream: false, is_audited: false }
    }
}

const READ: Needs = Needs::Role(Read);
const WORKER: Needs = Needs::Role(Worker);
const OPERATE: Needs = Needs::Role(Operate);
const ADMINISTER: Needs = Needs::Role(Administer);

#[rustfmt::skip]
const TABLE: &[(&str, &[(Needs, &str)])] = &[
    ("quorate.v1.AdminService", &[
        (READ, "GetStatus ListMembers GetWitness GetSettings GetVersion"),
        (OPERATE, "TransferLeader TakeSnapshot SaveSnapshot"),
        (ADMINISTER, "Bootstrap SetSettings RaiseLevel"),
    ]),
    ("quorate.v1.ChannelService", &[
        (READ, "ListChannels DescribeChannel FindOwner ExplainChannel CheckOwner ListCleaners"),
        (WORKER, "CommitMeta DropChannel RegisterCleaner WatchCleanups CompleteCleanup"),
        (OPERATE, "WatchChannels ReleaseChannel RemoveChannel DeregisterCleaner"),
    ]),
    ("quorate.v1.CollectionService", &[
        (READ, "ListCollections ListDatabases DescribeCollection ListSegments GetLoadProgress
            GetPartitionStates GetShardLeaders WatchShardLeaders GetShardView ListReplicas"),
        (OPERATE, "PutCatalog LoadCollection ReleaseCollection UpdateLoad SyncPartition
            RefreshTarget"),
    ]),
    ("quorate.v1.EventService", &[(READ, "Watch ListEvents")]),
    ("quorate.v1.MaintenanceService", &[
        // Has to answer where the caller's token is unknown: in another group, or in none.
        (Needs::Nothing, "Identify"),
        (OPERATE, "Backup"),
        (ADMINISTER, "ChangeMembers Restore"),
    ]),
    ("quorate.v1.NodeService", &[
        (READ, "ListNodes DescribeNode ForecastDrain"),
        (WORKER, "Session"),
        (OPERATE, "DrainNode UndrainNode FreezeNode ThawNode RevokeNode"),
    ]),
    ("quorate.v1.PlacementService", &[
        (READ, "ListCheckers GetBalanceStatus GetDistribution CheckDistribution ListPins Explain
            ListTasks GetMetrics CheckHealth ListFindings"),
        (OPERATE, "SetChecker SetBalance TransferSegments TransferChannels PinItems UnpinItems
            PlanBalance FollowPlan"),
    ]),
    ("quorate.v1.ResourceGroupService", &[
        (READ, "ListResourceGroups DescribeResourceGroup"),
        (OPERATE, "CreateResourceGroup UpdateResourceGroups DropResourceGroup TransferNode
            TransferReplica"),
    ]),
    ("quorate.v1.UserService", &[
        (READ, "GetCaller"),
        (ADMINISTER, "PutUser RemoveUser ListUsers"),
    ]),
    ("grpc.health.v1.Health", &[(Needs::Listed("grpc.health"), "Check Watch")]),
    ("grpc.reflection.v1.ServerReflection", &[(READ, "ServerReflectionInfo")]),
    ("grpc.reflection.v1alpha.ServerReflection", &[(READ, "ServerReflectionInfo")]),
    ("etcdserverpb.Auth", &[(Needs::Nothing, "Authenticate")]),
    ("etcdserverpb.Cluster", &[(READ, "MemberList")]),
    ("etcdserverpb.KV", &[(READ, "Range"), (WORKER, "Put DeleteRange Txn Compact")]),
    ("etcdserverpb.Lease", &[
        (READ, "LeaseTimeToLive LeaseLeases"),
        (WORKER, "LeaseGrant LeaseRevoke LeaseKeepAlive"),
    ]),
    ("etcdserverpb.Maintenance", &[(READ, "Alarm Status"), (OPERATE, "Defragment")]),
    ("etcdserverpb.Watch", &[(READ, "Watch")]),
];

const STREAMS: &str = "Session Watch WatchCleanups WatchShardLeaders SaveSnapshot Backup Restore
    LeaseKeepAlive ServerReflectionInfo";
const AUDITED: &str = "ChangeMembers TransferLeader SaveSnapshot Backup";

static BY_PATH: LazyLock<HashMap<String, Rule>> = LazyLock::new(|| {
    let mut rules = HashMap::new();
    for &(service, rows) in TABLE {
        for &(needs, calls) in rows {
            for call in calls.split_whitespace() {
                let [is_stream, is_audited] =
                    [STREAMS, AUDITED].map(|list| list.split_whitespace().any(|one| one == call));
                let rule = Rule { call, needs, is_stream, is_audited };
                rules.insert(format!("/{service}/{call}"), rule);
            }
        }
    }
    rules
});

/// The rule of the gRPC call with this path.
pub(super) fn of(path: &str) -> Option<Rule> {
    BY_PATH.get(path).copied()
}
