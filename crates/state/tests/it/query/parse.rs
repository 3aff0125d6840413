//! Reads a command of the query side in a script (see `scripts/README.md`). A wrong line fails the
//! test with the word that does not fit.

use std::collections::BTreeMap;

use super::fixture::{collection_spec, sealed};
use super::level_9::of;
use crate::build::text;
use crate::parse::{Defaults, Words};
use state::catalog::{
    CatalogChange, Database, GrowingSpec, IndexState, Opaque, SegmentKey, SegmentLevel, SegmentSpec,
};
use state::decision::{Basis, Cause};
use state::epoch::{AssignmentEpoch, Revision, Timestamp};
use state::groups::GroupConfig;
use state::ids::{
    ChannelName, CollectionId, GroupName, NodeId, PartitionId, ReplicaId, SegmentId, Shard, Text,
};
use state::items::decision::{Arrangement, ItemAction, ItemDecision, ItemMove, Step};
use state::items::suspects::CollectionItem;
use state::items::{FailureKind, Item, ItemAck, ItemKey, ItemResult, ShardKey, ViewAck};
use state::loads::replica::{Members, Priority};
use state::loads::timeout::QueryTimeout;
use state::loads::{LoadRequest, LoadUpdate};
use state::overrides::switch::CHECKERS;
use state::serving::command::QueryCommand;

/// The command, if the word names one of the query side.
///
/// `default` is the default resource group. An item is a channel (`c0 of r1`) or a segment (`s10 of
/// r1`) of a replica; `a7` is the epoch of its assignment. Parts are separated by `;`.
///
/// - `PutCatalog` or `ChangeCatalog`, with `CHANGE; ...`:
///   `collection 1 NAME channels a b partitions 1=x`, `partition 1 2=x`,
///   `drop_partition 1 2`, `drop_collection 1`, `database replicas 2 groups g`, `segments 1 put
///   ID:CHANNEL:PARTITION[:BYTES[:LEVEL[:INDEX]]] grow ... remove ID ...`
/// - `CreateGroup g requests 1 limits 2 [from g] [to g] [key=value]`; so each of `UpdateGroups`
/// - `Load 1 [replicas 2] [partitions 1 2] [into g g] [fields 1] [priority low]`
/// - `Release collection 1 [partitions 1]`, `UpdateLoad 1 2 [replicas 2] [into g]`
/// - `ExcludePartitions 1 partitions 2`, `RequestRefresh 1`
/// - `Arrange STEP; ...`: `n1 joins g`, `n1 goes from g to g`, `r1 uses whole`, `r1 uses n1 n2`,
///   `r1 streams n1`, `excuse s10 of 1`, `quarantine s10 of 1 trials 1 until 9000`
/// - `PlaceItems MOVE; ...`: `ITEM [aE] load on n1`, `move from n1 to n2`, `again on n1`, `give up
///   on n1`, then the cause
/// - `Report n1 e2 SAID; ...`: `loaded ITEM aE [view R]`, `released ITEM aE`, `failed`, `exhausted`
///   or `missing ITEM aE REASON`, `knows c0 of r1 R`
/// - `Timeout load 1`, `Timeout target 1`, `Timeout ITEM aE`, `Timeout garbage`
/// - `ReportStored 1 8 9` and `ConfirmGarbage 1 8 9`: a collection, segments; for others see [`of`]
pub(crate) fn command(
    kind: &str,
    words: &mut Words<'_>,
    defaults: &Defaults,
) -> Option<QueryCommand> {
    Some(match kind {
        "ChangeCatalog" => QueryCommand::ChangeCatalog { changes: each(words, change) },
        "PutCatalog" => QueryCommand::PutCatalog { changes: each(words, change) },
        "CreateGroup" => QueryCommand::CreateGroup { name: group(words), config: config(words) },
        "UpdateGroups" => {
            let configs = each(words, |words| (group(words), config(words)));
            QueryCommand::UpdateGroups { configs: configs.into_iter().collect() }
        }
        "DropGroup" => QueryCommand::DropGroup { name: group(words) },
        "TransferNodes" => {
            let count = small(words);
            let (from, to) = from_to(words);
            QueryCommand::TransferNodes { from, to, count }
        }
        "TransferReplicas" => {
            let count = small(words);
            words.skip("of");
            let collection = CollectionId(words.number(""));
            let (from, to) = from_to(words);
            QueryCommand::TransferReplicas { collection, from, to, count }
        }
        "Load" => QueryCommand::Load(load(words)),
        "Release" if words.skip("collection") => QueryCommand::Release {
            collection: CollectionId(words.number("")),
            partitions: partitions(words),
        },
        "UpdateLoad" => {
            let collections = numbers(words).into_iter().map(CollectionId).collect();
            let replica_number = replicas(words);
            let groups = groups(words, "into");
            QueryCommand::UpdateLoad(LoadUpdate { collections, replica_number, groups })
        }
        "SyncPartition" => QueryCommand::SyncPartition {
            collection: CollectionId(words.number("")),
            partition: PartitionId(words.number("")),
        },
        "RefreshTarget" => QueryCommand::RefreshTarget { collection: id(words) },
        "RequestRefresh" => QueryCommand::RequestRefresh { collection: id(words) },
        "ExcludePartitions" => {
            QueryCommand::ExcludePartitions { collection: id(words), partitions: partitions(words) }
        }
        "Arrange" => {
            let basis = basis(words, defaults);
            QueryCommand::Arrange(Arrangement { basis, steps: each(words, step) })
        }
        "PlaceItems" => {
            let basis = basis(words, defaults);
            QueryCommand::Place(ItemDecision { basis, moves: each(words, one_move) })
        }
        "Report" => report(words),
        "Capacity" => QueryCommand::Capacity {
            node: words.node(),
            bytes: words.number(""),
            cpus: small(words),
        },
        "Timeout" => QueryCommand::Timeout(timeout(words)),
        "SetSwitch" => {
            let name = words.next();
            let checker = CHECKERS.into_iter().find(|checker| checker.name() == name).unwrap();
            let active = words.skip("on") || !words.skip("off");
            QueryCommand::SetSwitch { checker, active, reason: text(&words.remaining()) }
        }
        _ => return of_worker(kind, words),
    })
}

/// `Publish CHANNEL n1 e2 t3 SEQUENCE POSITION SEGMENT; ...`, `AllocateIds 10`, `Restart n1 e2 MS`,
/// `ItemLoads n1 e2 ITEM LOAD; ...`
fn of_worker(kind: &str, words: &mut Words<'_>) -> Option<QueryCommand> {
    Some(match kind {
        "Publish" => QueryCommand::Publish(Box::new(super::retired::publication(words))),
        "AllocateIds" => QueryCommand::AllocateIds { count: small(words) },
        "Restart" => QueryCommand::Restart { node: words.node(), within_ms: words.number("") },
        "ItemLoads" => QueryCommand::ItemLoads {
            node: words.node(),
            loads: each(words, |words| (key(words), words.number(""))),
        },
        "RetryQuarantined" | "SetOnDemand" | "Demand" | "Idle" | "NoteHot" => of(kind, id(words)),
        "ReportStored" => {
            let stored = segment_keys(words).into_iter().map(|key| (key, Opaque::default()));
            QueryCommand::ReportStored { segments: stored.collect() }
        }
        "ConfirmGarbage" => {
            QueryCommand::ConfirmGarbage { segments: segment_keys(words), channels: Vec::new() }
        }
        _ => return None,
    })
}

fn segment_keys(words: &mut Words<'_>) -> Vec<SegmentKey> {
    let collection = id(words);
    numbers(words).into_iter().map(|it| SegmentKey { collection, segment: SegmentId(it) }).collect()
}

fn suspect(words: &mut Words<'_>) -> CollectionItem {
    let item = Item::Segment(SegmentId(words.number("s")));
    words.skip("of");
    CollectionItem { collection: id(words), item }
}

fn id(words: &mut Words<'_>) -> CollectionId {
    CollectionId(words.number(""))
}

/// Parts that are separated by `;`.
pub(crate) fn each<T>(words: &mut Words<'_>, read: impl Fn(&mut Words<'_>) -> T) -> Vec<T> {
    let all = words.remaining();
    let parts = all.split(';').filter(|part| !part.trim().is_empty());
    let parts = parts.map(|part| {
        let mut words = Words::new(part);
        let read = read(&mut words);
        assert!(words.peek().is_none(), "{part:?} goes on");
        read
    });
    parts.collect()
}

fn small(words: &mut Words<'_>) -> u32 {
    u32::try_from(words.number("")).unwrap()
}

fn numbers(words: &mut Words<'_>) -> Vec<u64> {
    let mut numbers = Vec::new();
    while words.peek().is_some_and(|word| word.parse::<u64>().is_ok()) {
        numbers.push(words.number(""));
    }
    numbers
}

fn group(words: &mut Words<'_>) -> GroupName {
    named(words.next())
}

fn named(word: &str) -> GroupName {
    if word == "default" { GroupName::default_group() } else { GroupName::new(word).unwrap() }
}

fn from_to(words: &mut Words<'_>) -> (GroupName, GroupName) {
    words.skip("from");
    let from = group(words);
    words.skip("to");
    (from, group(words))
}

/// `WORD a b c` up to the next word that the line has a meaning for.
fn groups(words: &mut Words<'_>, word: &str) -> Vec<GroupName> {
    let mut groups = Vec::new();
    if words.skip(word) {
        while words.peek().is_some_and(|word| !["fields", "priority", "replicas"].contains(&word)) {
            groups.push(group(words));
        }
    }
    groups
}

fn replicas(words: &mut Words<'_>) -> u32 {
    if words.skip("replicas") { small(words) } else { 0 }
}

fn partitions(words: &mut Words<'_>) -> Vec<PartitionId> {
    if words.skip("partitions") {
        return numbers(words).into_iter().map(PartitionId).collect();
    }
    Vec::new()
}

fn config(words: &mut Words<'_>) -> GroupConfig {
    words.skip("requests");
    let requests = small(words);
    words.skip("limits");
    let mut config = GroupConfig { requests, limits: small(words), ..GroupConfig::default() };
    loop {
        if words.skip("from") {
            config.transfer_from.insert(group(words));
        } else if words.skip("to") {
            config.transfer_to.insert(group(words));
        } else {
            break;
        }
    }
    let labels = words.pairs();
    config.node_labels = labels.iter().map(|(key, value)| (text(key), text(value))).collect();
    config
}

fn load(words: &mut Words<'_>) -> LoadRequest {
    let collection = CollectionId(words.number(""));
    let replica_number = replicas(words);
    let partitions = partitions(words);
    let groups = groups(words, "into");
    let fields = if words.skip("fields") { numbers(words) } else { Vec::new() };
    let low = words.skip("priority") && words.next() == "low";
    let priority = if low { Priority::Low } else { Priority::High };
    LoadRequest { collection, partitions, replica_number, groups, priority, fields }
}

fn change(words: &mut Words<'_>) -> CatalogChange {
    match words.next() {
        "database" => CatalogChange::Database {
            name: Text::default(),
            properties: Database {
                replica_number: replicas(words),
                groups: groups(words, "groups"),
            },
        },
        "collection" => collection(words),
        "partition" => {
            let collection = CollectionId(words.number(""));
            let (partition, name) = words.next().split_once('=').unwrap();
            let partition = PartitionId(partition.parse().unwrap());
            CatalogChange::Partition { collection, partition, name: text(name) }
        }
        "drop_partition" => CatalogChange::DropPartition {
            collection: CollectionId(words.number("")),
            partition: PartitionId(words.number("")),
        },
        "drop_collection" => {
            CatalogChange::DropCollection { collection: CollectionId(words.number("")) }
        }
        "segments" => segments(words),
        other => panic!("{other:?} is no change of the catalogue"),
    }
}

fn collection(words: &mut Words<'_>) -> CatalogChange {
    let id = words.number("");
    let name = words.next().to_string();
    let mut channels = Vec::new();
    if words.skip("channels") {
        while words.peek().is_some_and(|word| word != "partitions" && word != "replicas") {
            channels.push(ChannelName::new(words.next()).unwrap());
        }
    }
    let mut spec = collection_spec(id, &[]);
    (spec.name, spec.channels) = (text(&name), channels);
    if words.skip("partitions") {
        let named = words.pairs();
        let named = named.iter().map(|(id, name)| (PartitionId(id.parse().unwrap()), text(name)));
        spec.partitions = named.collect();
    }
    spec.replica_number = replicas(words);
    spec.groups = groups(words, "groups");
    CatalogChange::Collection(spec)
}

/// `segments 1 put ID:CHANNEL:PARTITION[:BYTES[:LEVEL[:INDEX]]] ... grow ID:CHANNEL:PARTITION ...
/// remove ID ...`
fn segments(words: &mut Words<'_>) -> CatalogChange {
    let collection = CollectionId(words.number(""));
    let (mut put, mut grow, mut remove) = (Vec::new(), Vec::new(), Vec::new());
    while let Some(word) = words.peek() {
        match word {
            "put" | "grow" => {
                words.next();
                while words.peek().is_some_and(|word| word.contains(':')) {
                    let spec = segment(words.next());
                    if word == "put" {
                        put.push(spec);
                    } else {
                        let SegmentSpec { segment, partition, channel, rows, .. } = spec;
                        grow.push(GrowingSpec { segment, partition, channel, rows });
                    }
                }
            }
            "remove" => {
                words.next();
                remove.extend(numbers(words).into_iter().map(SegmentId));
            }
            other => panic!("{other:?} is no list of segments"),
        }
    }
    CatalogChange::Segments { collection, put, grow, remove }
}

pub(super) fn segment(word: &str) -> SegmentSpec {
    let parts: Vec<&str> = word.split(':').collect();
    let mut spec = sealed(parts[0].parse().unwrap(), parts[1]);
    spec.partition = PartitionId(parts[2].parse().unwrap());
    if let Some(bytes) = parts.get(3) {
        spec.bytes = bytes.parse().unwrap();
    }
    spec.level = match parts.get(4) {
        Some(&"L0") => SegmentLevel::L0,
        Some(&"L2") => SegmentLevel::L2,
        _ => SegmentLevel::L1,
    };
    spec.index = match parts.get(5) {
        Some(&"building") => IndexState::Building,
        Some(&"built") => IndexState::Built,
        _ => IndexState::None,
    };
    spec
}

fn basis(words: &mut Words<'_>, defaults: &Defaults) -> Basis {
    let mut basis = Basis { term: defaults.term, revision: defaults.revision };
    if words.skip("term") {
        basis.term = state::epoch::Term(words.number(""));
    }
    if words.skip("basis") {
        basis.revision = Revision(words.number(""));
    }
    basis
}

fn nodes(words: &mut Words<'_>) -> Vec<NodeId> {
    let mut nodes = Vec::new();
    while words.peek().is_some() {
        nodes.push(NodeId(words.number("n")));
    }
    nodes
}

fn step(words: &mut Words<'_>) -> Step {
    if words.skip("excuse") {
        return Step::Excuse { item: suspect(words) };
    }
    if words.skip("quarantine") {
        let item = suspect(words);
        words.skip("trials");
        let failed_trials = small(words);
        words.skip("until");
        return Step::Quarantine { item, failed_trials, until: Timestamp(words.number("")) };
    }
    if words.peek().is_some_and(|word| word.starts_with('n')) {
        let node = NodeId(words.number("n"));
        if words.skip("joins") {
            return Step::JoinGroup { node, from: None, to: group(words) };
        }
        words.skip("goes");
        let (from, to) = from_to(words);
        return Step::JoinGroup { node, from: Some(from), to };
    }
    let replica = ReplicaId(words.number("r"));
    if words.skip("streams") {
        return Step::SetStreaming { replica, nodes: nodes(words) };
    }
    words.skip("uses");
    let members = if words.skip("whole") { Members::Whole } else { Members::Listed(nodes(words)) };
    Step::SetMembers { replica, members }
}

/// `s5 of r1` a segment, `c0 of r1` the channel of a shard.
pub(crate) fn key(words: &mut Words<'_>) -> ItemKey {
    let word = words.next();
    let number: u64 = word[1..].parse().unwrap();
    let item = if word.starts_with('s') {
        Item::Segment(SegmentId(number))
    } else {
        Item::Channel(Shard(u16::try_from(number).unwrap()))
    };
    words.skip("of");
    ItemKey { replica: ReplicaId(words.number("r")), item }
}

/// `KEY [aE] load on n1 | move from n1 to n2 | again on n1 | give up on n1 [CAUSE]`
fn one_move(words: &mut Words<'_>) -> ItemMove {
    let key = key(words);
    let guarded = words.peek().is_some_and(|word| word[1..].parse::<u64>().is_ok());
    let guard = AssignmentEpoch(if guarded { words.number("a") } else { 0 });
    let (action, usual) = match words.next() {
        "load" => {
            words.skip("on");
            (ItemAction::Assign { to: NodeId(words.number("n")) }, Cause::Unassigned)
        }
        "move" => {
            words.skip("from");
            let from = NodeId(words.number("n"));
            words.skip("to");
            (ItemAction::Move { from, to: NodeId(words.number("n")) }, Cause::Balance)
        }
        "again" => {
            words.skip("on");
            (ItemAction::Reload { on: NodeId(words.number("n")) }, Cause::Balance)
        }
        "give" => {
            words.skip("up");
            words.skip("on");
            (ItemAction::Cancel { from: NodeId(words.number("n")) }, Cause::Drain)
        }
        other => panic!("{other:?} is nothing that an item could do"),
    };
    let cause = match words.remaining().as_str() {
        "" => usual,
        "drain" => Cause::Drain,
        "balance" => Cause::Balance,
        "manual" => Cause::Manual,
        "unassigned" => Cause::Unassigned,
        other => panic!("{other:?} is no cause"),
    };
    ItemMove { key, guard, action, cause }
}

fn report(words: &mut Words<'_>) -> QueryCommand {
    let node = words.node();
    let (mut acks, mut views) = (Vec::new(), Vec::new());
    let all = words.remaining();
    for part in all.split(';').filter(|part| !part.trim().is_empty()) {
        let mut words = Words::new(part);
        let what = words.next();
        let key = key(&mut words);
        if what == "knows" {
            let Item::Channel(shard) = key.item else { panic!("{part:?} names no shard") };
            let shard = ShardKey { replica: key.replica, shard };
            views.push(ViewAck { shard, revision: Revision(words.number("")) });
            continue;
        }
        let epoch = AssignmentEpoch(words.number("a"));
        let kinds = BTreeMap::from([
            ("failed", FailureKind::Other),
            ("exhausted", FailureKind::Exhausted),
            ("missing", FailureKind::Missing),
        ]);
        let result = match (what, kinds.get(what)) {
            ("loaded", _) => {
                let view = if words.skip("view") { words.number("") } else { 0 };
                ItemResult::Loaded { view: Revision(view) }
            }
            ("released", _) => ItemResult::Released,
            (_, Some(kind)) => ItemResult::Failed { kind: *kind, reason: text(&words.remaining()) },
            _ => panic!("{what:?} is nothing that a node says"),
        };
        acks.push(ItemAck { key, epoch, result });
    }
    QueryCommand::Report { node, acks, views }
}

fn timeout(words: &mut Words<'_>) -> QueryTimeout {
    if words.skip("load") {
        return QueryTimeout::Load { collection: CollectionId(words.number("")) };
    }
    if words.skip("garbage") {
        return QueryTimeout::Garbage;
    }
    if words.skip("target") {
        return QueryTimeout::Target { collection: CollectionId(words.number("")) };
    }
    QueryTimeout::Item { key: key(words), epoch: AssignmentEpoch(words.number("a")) }
}
