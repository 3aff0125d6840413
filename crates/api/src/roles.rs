//! The least role for every call. docs/roles.md has the same for people, and a test holds us to it.

use coordinator::access::rules::{
    ADMINISTER, Granted, KEYS, Needs, OPERATE, READ, ROUTE, Rule, Rules, Table, WORKER,
};

#[rustfmt::skip]
const TABLE: Table = &[
    ("quorate.v1.AdminService", &[
        (READ, "GetStatus ListMembers GetWitness GetSettings GetVersion"),
        (OPERATE, "TransferLeader TakeSnapshot SaveSnapshot"),
        (ADMINISTER, "Bootstrap SetSettings RaiseLevel"),
    ]),
    ("quorate.v1.BrowseService", &[(READ, "ListKeys DescribeKey ScanKeys GetRates ListNodeItems")]),
    ("quorate.v1.ChannelService", &[
        (READ, "ListChannels DescribeChannel FindOwner ExplainChannel CheckOwner ListCleaners"),
        (WORKER, "CommitMeta DropChannel RegisterCleaner WatchCleanups CompleteCleanup"),
        (OPERATE, "WatchChannels ReleaseChannel RemoveChannel DeregisterCleaner"),
    ]),
    ("quorate.v1.CollectionService", &[
        (ROUTE, "ListCollections ListDatabases DescribeCollection ListSegments GetLoadProgress
            GetPartitionStates GetShardLeaders WatchShardLeaders GetShardView ListReplicas
            ListSuspects LoadOnDemand ReportUse AwaitServed RenewRouterLease"),
        (WORKER, "PublishSegments AllocateIds"),
        (OPERATE, "PutCatalog LoadCollection ReleaseCollection UpdateLoad SyncPartition
            RefreshTarget CreateCollection RenameCollection SetAlias DropCollection
            RetryQuarantined SetOnDemand"),
    ]),
    ("quorate.v1.EventService", &[(READ, "Watch ListEvents")]),
    ("quorate.v1.GarbageService", &[
        (READ, "ListGarbage"),
        (WORKER, "ConfirmGarbage ReportStoredSegments"),
    ]),
    ("quorate.v1.HistoryService", &[(READ, "GetTimeline FindMoment CompareMoments")]),
    ("quorate.v1.KeySpaceService", &[
        (READ, "DescribeKeySpace"),
        (ADMINISTER, "ImportKeys FreezeKeys AllowNewMilvus AllowCleanup Undo StageUndo AcceptLoss
            ReserveSegments
            CheckEtcdAccounts OpenWithAccounts"),
    ]),
    ("quorate.v1.MaintenanceService", &[
        // Has to answer where the caller's token is unknown: in another group, or in none.
        (Needs::Nothing, "Identify"),
        (OPERATE, "Backup"),
        (ADMINISTER, "ChangeMembers Restore FindBackups BootstrapBesideBackup GetOrigin Unfence
            LocateMembers"),
    ]),
    ("quorate.v1.MilvusService", &[
        (READ, "DescribeMilvus ListMilvusProcesses ListMilvusChannels ListMilvusCollections
            GetMilvusSpace"),
    ]),
    ("quorate.v1.NodeService", &[
        (READ, "ListNodes DescribeNode ForecastDrain CheckStop"),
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
        (Needs::Nothing, "LogIn"),
        (KEYS, "GetCaller"),
        (ADMINISTER, "PutUser RemoveUser ListUsers"),
    ]),
    ("grpc.health.v1.Health", &[(Needs::Listed("grpc.health"), "Check Watch")]),
    ("grpc.reflection.v1.ServerReflection", &[(READ, "ServerReflectionInfo")]),
    ("grpc.reflection.v1alpha.ServerReflection", &[(READ, "ServerReflectionInfo")]),
];

const STREAMS: &str = "Session Watch WatchCleanups WatchShardLeaders SaveSnapshot Backup Restore
    ServerReflectionInfo";
const AUDITED: &str = "ChangeMembers TransferLeader SaveSnapshot Backup Unfence AllowCleanup";

pub(crate) fn rules() -> Rules {
    Rules::by_path(TABLE, STREAMS, AUDITED, |rule| Rule {
        is_renewal: matches!(rule.call, "Session" | "RenewRouterLease"),
        is_health: matches!(rule.call, "Identify" | "ListFindings" | "CheckHealth" | "Check"),
        granted: if matches!(rule.call, "ListKeys" | "DescribeKey" | "FindMoment") {
            Granted::ByRange
        } else {
            Granted::Never
        },
        replaces_users: rule.call == "Restore",
        ..rule
    })
}
