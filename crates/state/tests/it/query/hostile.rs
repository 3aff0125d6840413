//! Hostile commands about the query side: any ids, any numbers, lists that are too long.

use std::collections::BTreeMap;

use super::fixture::{collection_spec, sealed};
use crate::build::text;
use crate::dice::Dice;
use crate::hostile::{number, small};
use state::catalog::{CatalogChange, Database, GrowingSpec, SegmentSpec};
use state::decision::{Basis, Cause};
use state::epoch::{AssignmentEpoch, NodeEpoch, Revision, Term};
use state::groups::GroupConfig;
use state::ids::{CollectionId, GroupName, NodeId, PartitionId, ReplicaId, SegmentId, Shard};
use state::items::decision::{Arrangement, ItemAction, ItemDecision, ItemMove, Step};
use state::items::{FailureKind, Item, ItemAck, ItemKey, ItemResult, ShardKey, ViewAck};
use state::limits;
use state::loads::replica::{Members, Priority};
use state::loads::timeout::QueryTimeout;
use state::loads::{LoadRequest, LoadUpdate};
use state::node::NodeRef;
use state::overrides::switch::CHECKERS;
use state::serving::command::QueryCommand;

pub(crate) fn command(dice: &mut Dice) -> QueryCommand {
    let (collection, group, other) = (collection(dice), group(dice), group(dice));
    match dice.below(19) {
        0..=2 => put(dice),
        3 => QueryCommand::CreateGroup { name: group, config: config(dice) },
        4 => {
            let configs = (0..dice.below(3)).map(|_| (self::group(dice), config(dice)));
            QueryCommand::UpdateGroups { configs: configs.collect() }
        }
        5 => QueryCommand::DropGroup { name: group },
        6 => QueryCommand::TransferNodes { from: group, to: other, count: count(dice) },
        7 => {
            let (from, to, count) = (group, other, count(dice));
            QueryCommand::TransferReplicas { collection, from, to, count }
        }
        8 => load(collection, dice),
        9 => {
            let many = if dice.once_in(20) { limits::PARTITIONS_MAX + 1 } else { dice.index(3) };
            QueryCommand::Release { collection, partitions: vec![PartitionId(small(dice)); many] }
        }
        10 => {
            let many = if dice.once_in(20) { limits::UPDATE_LOADS_MAX + 1 } else { dice.index(3) };
            QueryCommand::UpdateLoad(LoadUpdate {
                collections: vec![collection; many],
                replica_number: count(dice),
                groups: vec![group; dice.index(4)],
            })
        }
        11 => QueryCommand::SyncPartition { collection, partition: PartitionId(small(dice)) },
        12 => QueryCommand::RefreshTarget { collection },
        13 => QueryCommand::Arrange(arrangement(dice)),
        14 => QueryCommand::Place(decision(dice)),
        15 => report(dice),
        16 => QueryCommand::Capacity { node: node(dice), bytes: number(dice), cpus: count(dice) },
        17 => QueryCommand::Timeout(timeout(collection, dice)),
        _ => {
            let checker = dice.pick(&CHECKERS).unwrap();
            QueryCommand::SetSwitch { checker, active: dice.once_in(2), reason: text("why") }
        }
    }
}

fn collection(dice: &mut Dice) -> CollectionId {
    CollectionId(small(dice))
}

fn group(dice: &mut Dice) -> GroupName {
    match dice.below(4) {
        0 => GroupName::default_group(),
        _ => GroupName::new(&format!("g{}", dice.below(3))).unwrap(),
    }
}

fn count(dice: &mut Dice) -> u32 {
    u32::try_from(small(dice)).unwrap_or(u32::MAX)
}

fn node(dice: &mut Dice) -> NodeRef {
    NodeRef { node: NodeId(small(dice)), epoch: NodeEpoch(number(dice)) }
}

fn key(dice: &mut Dice) -> ItemKey {
    let shard = Shard(u16::try_from(small(dice)).unwrap_or(u16::MAX));
    let item =
        if dice.once_in(2) { Item::Channel(shard) } else { Item::Segment(SegmentId(small(dice))) };
    ItemKey { replica: ReplicaId(small(dice)), item }
}

fn config(dice: &mut Dice) -> GroupConfig {
    let labels = if dice.once_in(20) { limits::LABELS_MAX + 1 } else { 0 };
    GroupConfig {
        requests: count(dice),
        limits: count(dice),
        transfer_from: (0..dice.below(2)).map(|_| group(dice)).collect(),
        transfer_to: (0..dice.below(2)).map(|_| group(dice)).collect(),
        node_labels: (0..labels).map(|n| (text(&format!("l{n}")), text("v"))).collect(),
    }
}

fn put(dice: &mut Dice) -> QueryCommand {
    if dice.once_in(30) {
        // Each of them small: what an entry cannot hold is refused before it is proposed.
        let change = CatalogChange::DropCollection { collection: collection(dice) };
        let changes = vec![change; limits::CATALOG_CHANGES_MAX + 1];
        return QueryCommand::PutCatalog { changes };
    }
    QueryCommand::PutCatalog { changes: Vec::from([change(dice)]) }
}

fn change(dice: &mut Dice) -> CatalogChange {
    let (collection, partition) = (collection(dice), PartitionId(small(dice)));
    match dice.below(9) {
        0 => CatalogChange::Database {
            name: text(""),
            properties: Database {
                replica_number: count(dice),
                groups: vec![group(dice); if dice.once_in(9) { 65 } else { 1 }],
            },
        },
        1..=3 => {
            let mut spec = collection_spec(collection.0, &[&format!("c{}", small(dice))]);
            spec.replica_number = count(dice);
            if dice.once_in(9) {
                spec.schema = vec![1; limits::SCHEMA_BYTES_MAX + 1];
            }
            if dice.once_in(9) {
                spec.channels.push(spec.channels[0].clone());
            }
            CatalogChange::Collection(spec)
        }
        4 => CatalogChange::Partition { collection, partition, name: text("p") },
        5 => CatalogChange::DropPartition { collection, partition },
        6 => CatalogChange::DropCollection { collection },
        _ => {
            let put = (0..dice.below(4)).map(|_| segment(dice)).collect();
            let grow = (0..dice.below(3)).map(|_| growing(dice)).collect();
            let remove = (0..dice.below(3)).map(|_| SegmentId(small(dice))).collect();
            CatalogChange::Segments { collection, put, grow, remove }
        }
    }
}

fn segment(dice: &mut Dice) -> SegmentSpec {
    let mut spec = sealed(small(dice), &format!("c{}", small(dice)));
    (spec.rows, spec.bytes) = (number(dice), number(dice));
    if dice.once_in(2) {
        (spec.rows, spec.bytes) = (1, limits::SEGMENT_BYTES_MAX);
    }
    spec
}

fn growing(dice: &mut Dice) -> GrowingSpec {
    let spec = segment(dice);
    let (segment, partition, rows) = (spec.segment, spec.partition, spec.rows);
    GrowingSpec { segment, partition, channel: spec.channel, rows }
}

fn load(collection: CollectionId, dice: &mut Dice) -> QueryCommand {
    let many = if dice.once_in(20) { limits::FIELDS_MAX + 1 } else { 1 };
    QueryCommand::Load(LoadRequest {
        collection,
        partitions: (0..dice.below(2)).map(|_| PartitionId(small(dice))).collect(),
        replica_number: count(dice),
        groups: (0..dice.below(3)).map(|_| group(dice)).collect(),
        priority: Priority::High,
        fields: vec![number(dice); many],
    })
}

fn basis(dice: &mut Dice) -> Basis {
    Basis { term: Term(small(dice)), revision: Revision(number(dice)) }
}

fn arrangement(dice: &mut Dice) -> Arrangement {
    let many = if dice.once_in(30) { limits::MOVES_MAX + 1 } else { dice.index(4) };
    let (replica, any) = (ReplicaId(small(dice)), NodeId(small(dice)));
    let step = match dice.below(3) {
        0 => Step::JoinGroup { node: any, from: None, to: group(dice) },
        1 => {
            let nodes = Vec::from([any, NodeId(small(dice))]);
            let members = if dice.once_in(2) { Members::Whole } else { Members::Listed(nodes) };
            Step::SetMembers { replica, members }
        }
        _ => Step::SetStreaming { replica, nodes: Vec::from([any, any]) },
    };
    Arrangement { basis: basis(dice), steps: vec![step; many] }
}

fn decision(dice: &mut Dice) -> ItemDecision {
    let many = if dice.once_in(30) { limits::MOVES_MAX + 1 } else { dice.index(6) };
    let moves = (0..many).map(|_| {
        let (from, to) = (NodeId(small(dice)), NodeId(small(dice)));
        let action = match dice.below(4) {
            0 => ItemAction::Assign { to },
            1 => ItemAction::Move { from, to },
            2 => ItemAction::Reload { on: to },
            _ => ItemAction::Cancel { from },
        };
        let guard = AssignmentEpoch(dice.below(40));
        ItemMove { key: key(dice), guard, action, cause: Cause::Unassigned }
    });
    ItemDecision { moves: moves.collect(), basis: basis(dice) }
}

fn report(dice: &mut Dice) -> QueryCommand {
    let many = if dice.once_in(30) { limits::ITEM_ACKS_MAX + 1 } else { dice.index(5) };
    let acks = (0..many).map(|_| {
        let result = match dice.below(3) {
            0 => ItemResult::Loaded { view: Revision(number(dice)) },
            1 => ItemResult::Released,
            _ => ItemResult::Failed { kind: FailureKind::Missing, reason: text("why") },
        };
        ItemAck { key: key(dice), epoch: AssignmentEpoch(small(dice)), result }
    });
    let acks = acks.collect();
    let views = (0..dice.below(3)).map(|_| {
        let shard = ShardKey { replica: ReplicaId(small(dice)), shard: Shard(0) };
        ViewAck { shard, revision: Revision(number(dice)) }
    });
    QueryCommand::Report { views: views.collect(), node: node(dice), acks }
}

fn timeout(collection: CollectionId, dice: &mut Dice) -> QueryTimeout {
    match dice.below(3) {
        0 => QueryTimeout::Load { collection },
        1 => QueryTimeout::Target { collection },
        _ => QueryTimeout::Item { key: key(dice), epoch: AssignmentEpoch(small(dice)) },
    }
}

/// Settings of the query side with values that may not be.
pub(crate) fn setting(dice: &mut Dice) -> BTreeMap<state::ids::Text, state::ids::Text> {
    let names = ["streaming", "default_resource_groups", "item_moves_max", "load_timeout_ms"];
    let values = ["true", "", "g1,g2", "0", "18446744073709551615", "1000"];
    let (name, value) = (dice.pick(&names).unwrap(), dice.pick(&values).unwrap());
    BTreeMap::from([(text(name), text(value))])
}
