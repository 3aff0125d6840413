//! How fast the query side is planned and applied on one core, without a log and a network:
//! `cargo run --release -p tests --example query_speed -- 1000000 1000 1`
//! (segments, nodes, collections).

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use planner::{Budget, View, plan_query};
use state::catalog::{CatalogChange, CollectionSpec, IndexState, SegmentLevel, SegmentSpec};
use state::command::{Command, Request};
use state::epoch::{Term, Timestamp};
use state::ids::{
    Address, ChannelName, CollectionId, Incarnation, MemberId, NodeId, NodeName, PartitionId,
    SegmentId, Shard, Text,
};
use state::items::{Item, ItemAck, ItemResult, ShardKey, ViewAck};
use state::loads::LoadRequest;
use state::loads::replica::Priority;
use state::node::{Registration, Role};
use state::outcome::Outcome;
use state::serving::command::QueryCommand;
use state::snapshot::{self, DigestMismatch, Restore};
use state::{Context, State, level};

const BATCH: u64 = 5_000;

struct Run {
    state: State,
    now: u64,
    planned: Duration,
    placed: Duration,
    acked: Duration,
}

fn text(text: &str) -> Text {
    Text::cut(text)
}

impl Run {
    fn apply(&mut self, command: Command) {
        let context = Context { term: Term(1), now: Timestamp(self.now) };
        let request = Request { actor: text("speed"), retry: None, command };
        let outcome = self.state.apply(&context, &request);
        assert!(!matches!(outcome, Outcome::Rejected(_)), "{outcome}");
    }

    fn query(&mut self, command: QueryCommand) {
        self.apply(Command::Query(command));
    }

    /// Plans and applies once; false: nothing was chosen.
    fn step(&mut self) -> bool {
        let begun = Instant::now();
        let view = View { state: &self.state, term: Term(1), now: Timestamp(self.now) };
        let plan = plan_query(&view, &Budget { moves_max: 5_000 });
        self.planned += begun.elapsed();
        let begun = Instant::now();
        let command = match (plan.arrangement, plan.decision) {
            (Some(arrangement), _) => QueryCommand::Arrange(arrangement),
            (None, Some(decision)) => QueryCommand::Place(decision),
            (None, None) => return false,
        };
        self.query(command);
        self.placed += begun.elapsed();
        true
    }

    /// Every node acknowledges all it was told, and what the shards it leads need.
    fn answer(&mut self) -> u64 {
        let mut told: BTreeMap<NodeId, Vec<ItemAck>> = BTreeMap::new();
        for (_, key) in self.state.pending_items() {
            let Some(item) = self.state.item(key) else { continue };
            let Some(node) = item.place.loading() else { continue };
            let result = ItemResult::Loaded { view: self.state.revision() };
            told.entry(node).or_default().push(ItemAck { key, epoch: item.epoch, result });
        }
        let mut done = 0;
        let begun = Instant::now();
        for (node, acks) in told {
            done += u64::try_from(acks.len()).unwrap_or(0);
            let Some(node) = self.state.node_ref(node) else { continue };
            self.query(QueryCommand::Report { node, acks, views: Vec::new() });
        }
        self.acked += begun.elapsed();
        let leaders: Vec<NodeId> = self.state.nodes().map(|node| node.node).collect();
        for node in leaders {
            let views = self.views(node);
            let Some(node) = self.state.node_ref(node).filter(|_| !views.is_empty()) else {
                continue;
            };
            let begun = Instant::now();
            self.query(QueryCommand::Report { node, acks: Vec::new(), views });
            self.acked += begun.elapsed();
        }
        done
    }

    fn views(&self, node: NodeId) -> Vec<ViewAck> {
        let Some(items) = self.state.node_items(node).filter(|items| items.channels > 0) else {
            return Vec::new();
        };
        let mut views = Vec::new();
        for key in items.items.keys() {
            let Item::Channel(shard) = key.item else { continue };
            let shard = ShardKey { replica: key.replica, shard };
            let revision = self.state.shard_view(shard).changed;
            if self.state.view_ack_matters(shard, revision) {
                views.push(ViewAck { shard, revision });
            }
        }
        views
    }
}

fn number(at: usize, default: u64) -> u64 {
    std::env::args().nth(at).and_then(|text| text.parse().ok()).unwrap_or(default)
}

fn catalog(run: &mut Run, id: u64, segments: u64) {
    let channel = ChannelName::new(&format!("c{id}")).ok();
    let Some(channel) = channel else { return };
    let spec = CollectionSpec {
        collection: CollectionId(id),
        name: text(&format!("c{id}")),
        aliases: Vec::new(),
        database: text(""),
        schema: Vec::new(),
        replica_number: 0,
        groups: Vec::new(),
        partitions: vec![(PartitionId(1), text("_default"))],
        channels: vec![channel.clone()],
    };
    run.query(QueryCommand::PutCatalog { changes: vec![CatalogChange::Collection(spec)] });
    for first in (0..segments).step_by(usize::try_from(BATCH).unwrap_or(1)) {
        let put = (first..segments.min(first + BATCH)).map(|segment| SegmentSpec {
            segment: SegmentId(segment + 1),
            partition: PartitionId(1),
            channel: channel.clone(),
            rows: 1_000_000,
            bytes: 1 << 20,
            level: SegmentLevel::L1,
            index: IndexState::Built,
        });
        let (collection, put) = (CollectionId(id), put.collect());
        let change =
            CatalogChange::Segments { collection, put, grow: Vec::new(), remove: Vec::new() };
        run.query(QueryCommand::PutCatalog { changes: vec![change] });
    }
}

fn nodes(run: &mut Run, count: u64) {
    let known = u64::try_from(run.state.nodes().count()).unwrap_or(0);
    for at in known..count {
        let name = format!("n{at}");
        let (Ok(name), Ok(address)) = (NodeName::new(&name), Address::new(&name)) else { return };
        let Ok(incarnation) = Incarnation::new("i") else { return };
        run.apply(Command::RegisterSession(Registration {
            name: name.clone(),
            address,
            role: Role::Query,
            version: text("1.0.0"),
            labels: BTreeMap::new(),
            incarnation,
        }));
        let Some(node) = run.state.node_by_name(&name).map(|node| node.node_ref()) else { return };
        run.query(QueryCommand::Capacity { node, bytes: 64 << 30, cpus: 16 });
    }
    while run.step() {}
}

fn main() {
    let (segments, count, collections) = (number(1, 100_000), number(2, 100), number(3, 1));
    let state = State::new(0);
    let zero = Duration::ZERO;
    let mut run = Run { state, now: 1_000, planned: zero, placed: zero, acked: zero };
    run.apply(Command::LeaderStart { term: Term(1), member: MemberId(1) });
    run.apply(Command::SetLevel { level: level::KNOWN });
    nodes(&mut run, count);
    let begun = Instant::now();
    for id in 1..=collections {
        catalog(&mut run, id, segments / collections);
    }
    println!("catalogue {:?}", begun.elapsed());
    (run.planned, run.placed, run.acked) = (zero, zero, zero);
    let begun = Instant::now();
    for id in 1..=collections {
        run.query(QueryCommand::Load(LoadRequest {
            collection: CollectionId(id),
            partitions: Vec::new(),
            replica_number: 1,
            groups: Vec::new(),
            priority: Priority::High,
            fields: Vec::new(),
        }));
    }
    println!("load commands {:?}", begun.elapsed());
    let begun = Instant::now();
    let mut done = 0;
    loop {
        run.now += 10;
        let chosen = run.step();
        let acked = run.answer();
        done += acked;
        if !chosen && acked == 0 {
            break;
        }
    }
    let took = begun.elapsed();
    let loaded = run.state.loads().filter(|load| !load.is_loading()).count();
    println!("{done} items in {took:?}, {loaded} collections loaded");
    println!("planned {:?} placed {:?} acked {:?}", run.planned, run.placed, run.acked);
    let shard = ShardKey { replica: state::ids::ReplicaId(1), shard: Shard(0) };
    println!("leader of the first shard: {:?}", run.state.shard_leader(shard));
    println!("resident: {} bytes", resident());
    restore(&run.state);
    balance(&mut run, count);
}

/// How long the planner takes after the loss of a node, and for a round of balance.
fn balance(run: &mut Run, count: u64) {
    let plan = |run: &Run, what: &str| {
        let begun = Instant::now();
        let view = View { state: &run.state, term: Term(1), now: Timestamp(run.now) };
        let plan = plan_query(&view, &Budget { moves_max: 5_000 });
        let moves = plan.decision.map_or(0, |decision| decision.moves.len());
        println!("{what}: {moves} moves planned in {:?}", begun.elapsed());
    };
    // Nothing rests any more.
    run.now += 3_600_000;
    plan(run, "at rest");
    let victim = run.state.nodes().nth(1).map(|node| node.node_ref());
    if let Some(node) = victim {
        run.apply(Command::Revoke { node });
    }
    plan(run, "after the loss of a node");
    while run.step() || run.answer() > 0 {
        run.now += 10;
    }
    // As many moves as may be under way, all of them to the new node.
    let loads = (text("balance_node_loads_max"), text("64"));
    run.apply(Command::SetPolicy { values: BTreeMap::from([loads]) });
    nodes(run, count + 1);
    while run.answer() > 0 {}
    run.now += 3_600_000;
    plan(run, "a round of balance after a node joined");
}

/// What this process takes in memory.
fn resident() -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"));
    let kib = line.and_then(|line| line.trim().trim_end_matches(" kB").parse::<u64>().ok());
    kib.unwrap_or_default() * 1024
}

/// How long it takes to write everything, and to build it again.
fn restore(state: &State) {
    let begun = Instant::now();
    let mut sections: Vec<(u16, Vec<u8>)> = Vec::new();
    let written = snapshot::write::<DigestMismatch>(state, &mut |kind, bytes| {
        sections.push((kind, bytes.to_vec()));
        Ok(())
    });
    let bytes: usize = sections.iter().map(|(_, bytes)| bytes.len()).sum();
    println!("snapshot of {bytes} bytes written in {:?}: {written:?}", begun.elapsed());
    let begun = Instant::now();
    let mut reading = Restore::new();
    for (kind, bytes) in sections {
        if let Err(error) = reading.section(kind, &bytes) {
            println!("section {kind}: {error}");
            return;
        }
    }
    let read = begun.elapsed();
    let restored = reading.finish();
    let equal = restored.is_ok_and(|restored| restored.digest() == state.digest());
    println!("read in {read:?}, all of it in {:?}, equal: {equal}", begun.elapsed());
}
