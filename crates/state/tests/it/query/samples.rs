//! One command and one event of each kind of the query side, with values that show every field in
//! the bytes.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::fixture::{collection_spec, sealed};
use crate::build::{channel, text};
use state::catalog::{CatalogChange, Database, GrowingSpec};
use state::decision::{Basis, Cause};
use state::epoch::{AssignmentEpoch, NodeEpoch, Revision, Term, Timestamp};
use state::groups::GroupConfig;
use state::ids::{CollectionId, GroupName, NodeId, PartitionId, ReplicaId, SegmentId, Shard};
use state::items::decision::{Arrangement, ItemAction, ItemDecision, ItemMove, Step};
use state::items::{FailureKind, ItemAck, ItemKey, ItemResult, ShardKey, ViewAck};
use state::loads::replica::{Members, Priority, Replica, ReplicaPhase};
use state::loads::timeout::QueryTimeout;
use state::loads::{Load, LoadRequest, LoadStatus, LoadUpdate, Target};
use state::node::NodeRef;
use state::overrides::switch::Checker;
use state::serving::command::QueryCommand;
use state::serving::event::{PlacedItem, QueryEvent};

const NODE: NodeRef = NodeRef { node: NodeId(7), epoch: NodeEpoch(300) };
const ONE: CollectionId = CollectionId(70_000);
const REPLICA: ReplicaId = ReplicaId(300);
const SHARD: ShardKey = ShardKey { replica: REPLICA, shard: Shard(2) };
const EPOCH: AssignmentEpoch = AssignmentEpoch(0x0002_0000_0000_0005);
const CHANNEL: ItemKey = ItemKey::channel(REPLICA, Shard(2));
const SEGMENT: ItemKey = ItemKey::segment(REPLICA, SegmentId(1 << 40));
const BASIS: Basis = Basis { term: Term(3), revision: Revision(299) };

fn rg() -> GroupName {
    GroupName::new("rg1").unwrap()
}

fn config() -> GroupConfig {
    GroupConfig {
        requests: 3,
        limits: 300,
        transfer_from: [GroupName::default_group()].into(),
        transfer_to: [GroupName::new("rg2").unwrap()].into(),
        node_labels: BTreeMap::from([(text("zone"), text("a"))]),
    }
}

/// Each change of the catalogue.
pub(crate) fn changes() -> Vec<CatalogChange> {
    let (collection, partition) = (ONE, PartitionId(300));
    let growing = GrowingSpec { segment: SegmentId(9), partition, channel: channel("a"), rows: 77 };
    let mut spec = collection_spec(ONE.0, &["a", "b"]);
    spec.aliases = Vec::from([text("alias")]);
    spec.replica_number = 2;
    spec.groups = Vec::from([rg()]);
    Vec::from([
        CatalogChange::Database {
            name: text("db"),
            properties: Database { replica_number: 3, groups: Vec::from([rg()]) },
        },
        CatalogChange::Collection(spec),
        CatalogChange::Partition { collection, partition, name: text("p") },
        CatalogChange::DropPartition { collection, partition },
        CatalogChange::Segments {
            collection,
            put: Vec::from([sealed(300, "a")]),
            grow: Vec::from([growing]),
            remove: Vec::from([SegmentId(5), SegmentId(1 << 40)]),
        },
        CatalogChange::DropCollection { collection },
    ])
}

pub(crate) fn actions() -> Vec<ItemAction> {
    let (from, to, on) = (NodeId(7), NodeId(300), NodeId(9));
    Vec::from([
        ItemAction::Assign { to },
        ItemAction::Move { from, to },
        ItemAction::Reload { on },
        ItemAction::Cancel { from },
    ])
}

pub(crate) fn steps() -> Vec<Step> {
    let (node, replica, to) = (NodeId(7), REPLICA, rg());
    let nodes = Vec::from([NodeId(7), NodeId(300)]);
    Vec::from([
        Step::JoinGroup { node, from: Some(GroupName::default_group()), to },
        Step::SetMembers { replica, members: Members::Listed(nodes.clone()) },
        Step::SetStreaming { replica, nodes },
    ])
}

pub(crate) fn results() -> Vec<ItemResult> {
    Vec::from([
        ItemResult::Loaded { view: Revision(298) },
        ItemResult::Released,
        ItemResult::Failed { kind: FailureKind::Exhausted, reason: text("disk full") },
    ])
}

pub(crate) fn timeouts() -> Vec<QueryTimeout> {
    Vec::from([
        QueryTimeout::Load { collection: ONE },
        QueryTimeout::Target { collection: ONE },
        QueryTimeout::Item { key: SEGMENT, epoch: EPOCH },
    ])
}

/// In the order of the variants.
pub(crate) fn commands() -> Vec<QueryCommand> {
    let (collection, partitions) = (ONE, Vec::from([PartitionId(1), PartitionId(300)]));
    let (from, to) = (GroupName::default_group(), rg());
    let moves = actions().into_iter().zip([CHANNEL, SEGMENT].into_iter().cycle());
    let moves =
        moves.map(|(action, key)| ItemMove { key, guard: EPOCH, action, cause: Cause::Manual });
    let acks = results().into_iter().map(|result| ItemAck { key: SEGMENT, epoch: EPOCH, result });
    let mut commands = Vec::from([
        QueryCommand::PutCatalog { changes: changes() },
        QueryCommand::CreateGroup { name: rg(), config: config() },
        QueryCommand::UpdateGroups { configs: BTreeMap::from([(rg(), config())]) },
        QueryCommand::DropGroup { name: rg() },
        QueryCommand::TransferNodes { from: from.clone(), to: to.clone(), count: 2 },
        QueryCommand::TransferReplicas { collection, from, to, count: 2 },
        QueryCommand::Load(LoadRequest {
            collection,
            partitions: partitions.clone(),
            replica_number: 2,
            groups: Vec::from([rg()]),
            priority: Priority::Low,
            fields: Vec::from([100, 300]),
        }),
        QueryCommand::Release { collection, partitions },
        QueryCommand::UpdateLoad(LoadUpdate {
            collections: Vec::from([ONE]),
            replica_number: 2,
            groups: Vec::from([rg()]),
        }),
        QueryCommand::SyncPartition { collection, partition: PartitionId(300) },
        QueryCommand::RefreshTarget { collection },
        QueryCommand::Arrange(Arrangement { basis: BASIS, steps: steps() }),
        QueryCommand::Place(ItemDecision { basis: BASIS, moves: moves.collect() }),
        QueryCommand::Report {
            node: NODE,
            acks: acks.collect(),
            views: Vec::from([ViewAck { shard: SHARD, revision: Revision(297) }]),
        },
        QueryCommand::Capacity { node: NODE, bytes: 1 << 36, cpus: 16 },
    ]);
    commands.extend(timeouts().into_iter().take(1).map(QueryCommand::Timeout));
    let (checker, reason) = (Checker::Balance, text("upgrade"));
    commands.push(QueryCommand::SetSwitch { checker, active: false, reason });
    commands
}

/// Place of the variant. A new variant does not compile until it stands here, at the end.
pub(crate) const fn command_place(command: &QueryCommand) -> u8 {
    match command {
        QueryCommand::PutCatalog { .. } => 0,
        QueryCommand::CreateGroup { .. } => 1,
        QueryCommand::UpdateGroups { .. } => 2,
        QueryCommand::DropGroup { .. } => 3,
        QueryCommand::TransferNodes { .. } => 4,
        QueryCommand::TransferReplicas { .. } => 5,
        QueryCommand::Load(_) => 6,
        QueryCommand::Release { .. } => 7,
        QueryCommand::UpdateLoad(_) => 8,
        QueryCommand::SyncPartition { .. } => 9,
        QueryCommand::RefreshTarget { .. } => 10,
        QueryCommand::Arrange(_) => 11,
        QueryCommand::Place(_) => 12,
        QueryCommand::Report { .. } => 13,
        QueryCommand::Capacity { .. } => 14,
        QueryCommand::Timeout(_) => 15,
        QueryCommand::SetSwitch { .. } => 16,
        QueryCommand::RequestRefresh { .. } => 17,
        QueryCommand::ExcludePartitions { .. } => 18,
        QueryCommand::Publish(_) => 19,
        QueryCommand::AllocateIds { .. } => 20,
        QueryCommand::Restart { .. } => 21,
        QueryCommand::Reclaim { .. } => 22,
        QueryCommand::ItemLoads { .. } => 23,
        QueryCommand::EditCollection(_) => 24,
        QueryCommand::RetryQuarantined { .. } => 25,
        QueryCommand::ConfirmGarbage { .. } => 26,
        QueryCommand::ReportStored { .. } => 27,
        QueryCommand::OnDemand(_) => 28,
        QueryCommand::ChangeCatalog { .. } => 29,
    }
}

fn replica() -> Replica {
    Replica {
        replica: REPLICA,
        collection: ONE,
        group: rg(),
        priority: Priority::Low,
        phase: ReplicaPhase::Retiring,
        members: Members::Listed(Vec::from([NodeId(7), NodeId(300)])),
        streaming: Vec::from([NodeId(9)]),
        created: Revision(300),
    }
}

fn target() -> Target {
    Target {
        version: Revision(290),
        made: Revision(291),
        made_at: Timestamp(1_700_000_000_000),
        partitions: Arc::new(Vec::from([PartitionId(1), PartitionId(300)])),
    }
}

fn load() -> Load {
    Load {
        collection: ONE,
        replica_number: 2,
        user_specified: true,
        fields: Vec::from([100, 300]),
        priority: Priority::High,
        partitions: BTreeMap::from([
            (PartitionId(1), LoadStatus::Loaded),
            (PartitionId(300), LoadStatus::Loading),
        ]),
        whole: true,
        replicas: Vec::from([REPLICA]),
        status: LoadStatus::Loaded,
        progress_at: Timestamp(1_700_000_000_000),
        next: Some(target()),
        current: None,
        requested: Revision(280),
    }
}

/// In the order of the variants.
pub(crate) fn events() -> Vec<QueryEvent> {
    let (replica_id, collection, reason) = (REPLICA, ONE, text("as it is"));
    let nodes = Vec::from([NodeId(7), NodeId(300)]);
    let items = actions().into_iter();
    let items = items.map(|action| PlacedItem { key: SEGMENT, action, cause: Cause::Drain });
    let keys = || Vec::from([CHANNEL, SEGMENT]);
    let mut events = Vec::from([
        QueryEvent::CatalogChanged { changes: Arc::new(changes()) },
        QueryEvent::GroupPut { name: rg(), config: Arc::new(config()) },
        QueryEvent::GroupDropped { name: rg() },
        QueryEvent::NodeJoinedGroup { node: NodeId(7), group: rg() },
        QueryEvent::NodeLeftGroup { node: NodeId(7), group: rg() },
        QueryEvent::LoadChanged { load: Arc::new(load()) },
        QueryEvent::ReplicaPut { replica: Arc::new(replica()) },
        QueryEvent::ReplicaRemoved { replica: replica_id },
        QueryEvent::ReplicaServes { replica: replica_id },
        QueryEvent::NextTargetSet { collection, target: Some(target()) },
        QueryEvent::TargetPromoted { collection },
        QueryEvent::CollectionLoaded { collection },
        QueryEvent::LoadFailed { collection, reason: reason.clone() },
        QueryEvent::CollectionReleased { collection },
        QueryEvent::ItemsPlaced { basis: Revision(299), items: items.collect() },
        QueryEvent::ItemsServed { node: NodeId(7), keys: keys() },
        QueryEvent::ItemsReleased { node: NodeId(7), keys: keys() },
    ]);
    events.extend([
        QueryEvent::ItemFailed {
            key: SEGMENT,
            node: NodeId(7),
            kind: FailureKind::Late,
            attempts: 2,
            cooldown_until: Timestamp(2_000),
            reason: reason.clone(),
        },
        QueryEvent::ItemsLost { node: NodeId(7), served: 300 },
        QueryEvent::ViewAcked { shard: SHARD, revision: Revision(297) },
        QueryEvent::NodeExhausted { node: NodeId(7), until: Timestamp(30_000) },
        QueryEvent::CapacityChanged { node: NODE, bytes: 1 << 36, cpus: 16 },
        QueryEvent::SwitchSet { checker: Checker::Leader, active: false, reason },
        QueryEvent::MembersSet { replica: replica_id, members: Members::Whole },
        QueryEvent::StreamingSet { replica: replica_id, nodes },
    ]);
    events
}

/// As [`command_place`].
pub(crate) const fn event_place(event: &QueryEvent) -> u8 {
    match event {
        QueryEvent::CatalogChanged { .. } => 0,
        QueryEvent::GroupPut { .. } => 1,
        QueryEvent::GroupDropped { .. } => 2,
        QueryEvent::NodeJoinedGroup { .. } => 3,
        QueryEvent::NodeLeftGroup { .. } => 4,
        QueryEvent::LoadChanged { .. } => 5,
        QueryEvent::ReplicaPut { .. } => 6,
        QueryEvent::ReplicaRemoved { .. } => 7,
        QueryEvent::ReplicaServes { .. } => 8,
        QueryEvent::NextTargetSet { .. } => 9,
        QueryEvent::TargetPromoted { .. } => 10,
        QueryEvent::CollectionLoaded { .. } => 11,
        QueryEvent::LoadFailed { .. } => 12,
        QueryEvent::CollectionReleased { .. } => 13,
        QueryEvent::ItemsPlaced { .. } => 14,
        QueryEvent::ItemsServed { .. } => 15,
        QueryEvent::ItemsReleased { .. } => 16,
        QueryEvent::ItemFailed { .. } => 17,
        QueryEvent::ItemsLost { .. } => 18,
        QueryEvent::ViewAcked { .. } => 19,
        QueryEvent::NodeExhausted { .. } => 20,
        QueryEvent::CapacityChanged { .. } => 21,
        QueryEvent::SwitchSet { .. } => 22,
        QueryEvent::MembersSet { .. } => 23,
        QueryEvent::StreamingSet { .. } => 24,
        QueryEvent::PositionPublished { .. } => 25,
        QueryEvent::IdsAllocated { .. } => 26,
        QueryEvent::ItemsStaged { .. } => 27,
        QueryEvent::ItemDeadlineExtended { .. } => 28,
        QueryEvent::ItemsReserved { .. } => 29,
        QueryEvent::ReservationEnded { .. } => 30,
        QueryEvent::ItemLoadsChanged { .. } => 31,
        QueryEvent::ItemsSuspected { .. } => 32,
        QueryEvent::ItemQuarantined { .. } => 33,
        QueryEvent::QuarantineLifted { .. } => 34,
        QueryEvent::ItemExcused { .. } => 35,
        QueryEvent::ItemAcquitted { .. } => 36,
        QueryEvent::GarbageAged { .. } => 37,
        QueryEvent::GarbageConfirmed { .. } => 38,
        QueryEvent::GarbageForgotten { .. } => 39,
        QueryEvent::OrphansFound { .. } => 40,
        QueryEvent::OnDemandSet { .. } => 41,
        QueryEvent::DemandDecided { .. } => 42,
        QueryEvent::CollectionsHot { .. } => 43,
        QueryEvent::SegmentIdsRetired { .. } => 44,
        QueryEvent::ChannelNamesRetired { .. } => 45,
        QueryEvent::ChannelsSuspected { .. } => 46,
        QueryEvent::ChannelsRetried { .. } => 47,
        QueryEvent::SegmentsRewritten { .. } => 48,
        QueryEvent::LayoutChanged { .. } => 49,
    }
}
