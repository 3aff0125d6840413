//! Our own balancer beside the one known as ScoreBased, on the same 60 generated clusters:
//! `cargo run --release -p tests --example balancers`.

use std::collections::BTreeMap;
use std::time::Instant;

use planner::{Asked, Filled, Outlook, Pace, View, outlook};
use state::catalog::{CatalogChange, CollectionSpec, IndexState, SegmentLevel, SegmentSpec};
use state::command::{Command, Request};
use state::epoch::{Term, Timestamp};
use state::ids::{
    Address, ChannelName, CollectionId, Incarnation, MemberId, NodeId, NodeName, PartitionId,
    SegmentId, Text,
};
use state::items::Place;
use state::loads::LoadRequest;
use state::loads::replica::Priority;
use state::node::{Registration, Role};
use state::outcome::Outcome;
use state::serving::command::QueryCommand;
use state::{Context, State, level};

const CLUSTERS: u64 = 60;
const MIB: u64 = 1 << 20;
const TERM: Term = Term(1);
/// Nothing rests any more from being loaded.
const LATER_MS: u64 = 3_600_000;

/// What happens to a cluster that is at rest.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Story {
    ScaleOut,
    ScaleIn,
    NodeLoss,
    FromFew,
}

const STORIES: [Story; 4] = [Story::ScaleOut, Story::ScaleIn, Story::NodeLoss, Story::FromFew];

struct Dice(u64);

impl Dice {
    fn below(&mut self, limit: u64) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        (mixed ^ (mixed >> 31)) % limit
    }
}

struct Cluster {
    state: State,
    now: u64,
    nodes: Vec<NodeId>,
    memory: Vec<u64>,
}

fn text(text: &str) -> Text {
    Text::cut(text)
}

impl Cluster {
    fn apply(&mut self, command: Command) {
        let context = Context { term: TERM, now: Timestamp(self.now) };
        let request = Request { actor: text("table"), retry: None, command };
        let outcome = self.state.apply(&context, &request);
        assert!(!matches!(outcome, Outcome::Rejected(_)), "{outcome}");
    }

    fn view(&self) -> View<'_> {
        View { state: &self.state, term: TERM, now: Timestamp(self.now) }
    }

    fn rest(&mut self) {
        let end = outlook(&self.view(), &Asked::default(), &Pace::default())
            .expect("nothing is asked for");
        (self.state, self.now) = (end.state, self.now + end.took_ms + LATER_MS);
    }

    fn join(&mut self, at: usize) {
        self.apply(Command::RegisterSession(registration(at)));
        self.nodes = self.state.nodes().map(|node| node.node).collect();
    }
}

fn registration(at: usize) -> Registration {
    let name = format!("q{at:03}");
    Registration {
        name: NodeName::new(&name).expect("a name"),
        address: Address::new(&name).expect("an address"),
        role: Role::Query,
        version: text("1.0.0"),
        labels: BTreeMap::new(),
        incarnation: Incarnation::new("1").expect("an incarnation"),
    }
}

fn capacity(state: &State, node: NodeId, bytes: u64) -> Option<Command> {
    let node = state.node_ref(node)?;
    Some(Command::Query(QueryCommand::Capacity { node, bytes, cpus: 16 }))
}

/// A cluster of skewed sizes: a few nodes of mixed memory; one huge collection, or many small ones.
fn generate(seed: u64) -> (Cluster, Story) {
    let mut dice = Dice(seed);
    let count = usize::try_from(6 + dice.below(25)).unwrap_or(6);
    let mixed = seed.is_multiple_of(3);
    let memory: Vec<u64> =
        (0..count).map(|_| (64 << 10) * MIB * if mixed { 1 << dice.below(3) } else { 1 }).collect();
    let state = State::new(0);
    let mut cluster = Cluster { state, now: 1_000, nodes: Vec::new(), memory };
    cluster.apply(Command::LeaderStart { term: TERM, member: MemberId(1) });
    cluster.apply(Command::SetLevel { level: level::KNOWN });
    let story = STORIES[usize::try_from(seed).unwrap_or_default() % STORIES.len()];
    let present = match story {
        Story::ScaleOut => count - 1 - count / 8,
        Story::FromFew => count / 2,
        Story::ScaleIn | Story::NodeLoss => count,
    };
    for at in 0..present {
        cluster.join(at);
        let (node, bytes) = (cluster.nodes[at], cluster.memory[at]);
        let command = capacity(&cluster.state, node, bytes).expect("it is here");
        cluster.apply(command);
    }
    // They have to be in a group before anything can be loaded.
    cluster.rest();
    fill(&mut cluster, &mut dice, present);
    cluster.rest();
    (cluster, story)
}

/// Loads collections until half of the memory is used.
fn fill(cluster: &mut Cluster, dice: &mut Dice, present: usize) {
    let room: u64 = cluster.memory[..present].iter().sum::<u64>() * 45 / 100;
    let small = dice.below(2) == 0;
    let (mut used, mut segment) = (0, 0);
    for id in 1.. {
        if used >= room {
            break;
        }
        let aim = if small {
            room / 60
        } else if id == 1 {
            room * 7 / 10
        } else {
            room / 12
        };
        let channel = format!("c{id}");
        let mut put = Vec::new();
        let mut bytes = 0;
        while bytes < aim {
            // Most segments are full, some are a tenth or a fifth of that.
            let size = [1_024, 1_024, 1_000, 900, 512, 200, 100]
                [usize::try_from(dice.below(7)).unwrap_or(0)];
            let size = size * MIB + dice.below(MIB);
            segment += 1;
            bytes += size;
            put.push(SegmentSpec {
                segment: SegmentId(segment),
                partition: PartitionId(1),
                channel: ChannelName::new(&channel).expect("a name"),
                rows: size / 2_048,
                bytes: size,
                level: SegmentLevel::L1,
                index: IndexState::None,
            });
        }
        used += bytes;
        let spec = CollectionSpec {
            collection: CollectionId(id),
            name: text(&channel),
            aliases: Vec::new(),
            database: text(""),
            schema: Vec::new(),
            replica_number: 0,
            groups: Vec::new(),
            partitions: vec![(PartitionId(1), text("_default"))],
            channels: vec![ChannelName::new(&channel).expect("a name")],
        };
        let (grow, remove, collection) = (Vec::new(), Vec::new(), CollectionId(id));
        let segments = CatalogChange::Segments { collection, put, grow, remove };
        let changes = vec![CatalogChange::Collection(spec), segments];
        cluster.apply(Command::Query(QueryCommand::PutCatalog { changes }));
        cluster.apply(Command::Query(QueryCommand::Load(LoadRequest {
            collection,
            partitions: Vec::new(),
            replica_number: 1,
            groups: Vec::new(),
            priority: Priority::High,
            fields: Vec::new(),
        })));
    }
}

/// What one balancer made of it.
struct Result {
    unevenness: f64,
    moves: u64,
    least: u64,
    bytes: u64,
    rounds: u64,
    plan_ms: f64,
    rests: bool,
}

fn play(cluster: &Cluster, story: Story, balancer: &str) -> Result {
    let values = BTreeMap::from([(text("balancer"), text(balancer))]);
    let mut own = Cluster {
        state: cluster.state.clone(),
        now: cluster.now,
        nodes: cluster.nodes.clone(),
        memory: cluster.memory.clone(),
    };
    own.apply(Command::SetPolicy { values });
    let victim = own.state.node_ref(own.nodes[own.nodes.len() / 2]).expect("it is here");
    let mut lost = 0;
    match story {
        Story::ScaleOut | Story::FromFew => {
            for at in own.nodes.len()..own.memory.len() {
                own.join(at);
                let command = capacity(&own.state, own.nodes[at], own.memory[at]);
                own.apply(command.expect("it is here"));
            }
        }
        Story::ScaleIn => {
            lost = own.state.node_items(victim.node).map_or(0, |items| items.items.len());
            own.apply(Command::SetStopping { node: victim });
        }
        Story::NodeLoss => {
            lost = own.state.node_items(victim.node).map_or(0, |items| items.items.len());
            own.apply(Command::Revoke { node: victim });
        }
    }
    let begun = Instant::now();
    let pace = Pace { plans_max: 1_500, ..Pace::default() };
    let end = outlook(&own.view(), &Asked::default(), &pace).expect("nothing is asked for");
    let plan_ms = begun.elapsed().as_secs_f64() * 1_000.0;
    let unevenness = unevenness(&end);
    let least = least_moves(&own.state, &end, u64::try_from(lost).unwrap_or(0));
    Result {
        unevenness,
        moves: end.loads,
        least: least.max(1),
        bytes: end.bytes,
        rounds: end.decisions,
        plan_ms,
        rests: end.rests,
    }
}

#[expect(clippy::as_conversions, reason = "shares for a table")]
fn share(bytes: u64, of: u64) -> f64 {
    bytes as f64 / of.max(1) as f64
}

/// Largest over mean memory use of the nodes that stay.
fn unevenness(end: &Outlook) -> f64 {
    let stays =
        |node: &NodeId| end.state.live_id(*node).is_some_and(|node| end.state.may_join(node));
    let nodes: Vec<_> = end.nodes.iter().filter(|(node, _)| stays(node)).map(|(_, n)| n).collect();
    let usable: u64 = nodes.iter().filter_map(|node| node.usable).sum();
    let mean = share(nodes.iter().map(|node| node.after).sum(), usable);
    let most = nodes.iter().map(|node| share(node.after, node.usable.unwrap_or(1)));
    most.fold(0.0, f64::max) / mean
}

/// No sequence of moves leads to an end as even as this one with fewer: a node that has more than
/// any has afterwards gives its largest segments, one that has less than any gets the largest there
/// are; the same for channels. What was lost, or is to leave, has to be loaded in any case.
fn least_moves(before: &State, end: &Outlook, lost: u64) -> u64 {
    let stays =
        |node: &NodeId| end.state.live_id(*node).is_some_and(|node| end.state.may_join(node));
    let nodes: Vec<_> = end.nodes.iter().filter(|(node, _)| stays(node)).collect();
    let part = |filled: &Filled| share(filled.after, filled.usable.unwrap_or(1));
    let most = nodes.iter().map(|(_, filled)| part(filled)).fold(0.0, f64::max);
    let least = nodes.iter().map(|(_, filled)| part(filled)).fold(f64::MAX, f64::min);
    let items = |node: &NodeId| before.node_items(*node);
    let sizes = |node: &NodeId| -> Vec<u64> {
        let keys = items(node).into_iter().flat_map(|items| items.items.keys());
        let mut sizes: Vec<u64> = keys.map(|key| before.item_bytes(*key)).collect();
        sizes.sort_unstable();
        sizes
    };
    let largest =
        nodes.iter().filter_map(|(node, _)| sizes(node).last().copied()).max().unwrap_or(1);
    let (mut gives, mut gets) = (0, 0);
    for (node, filled) in &nodes {
        let usable = filled.usable.unwrap_or(1);
        let had = items(node).map_or(0, |items| items.bytes);
        let mut held = had;
        while share(held, usable) < least * 0.999_999 {
            held += largest;
            gets += 1;
        }
        let (mut held, mut sizes) = (had, sizes(node));
        while share(held, usable) > most * 1.000_001 {
            let Some(largest) = sizes.pop() else { break };
            held -= largest;
            gives += 1;
        }
    }
    let channels = |state: &State, node: &NodeId| {
        state.node_items(*node).map_or(0, |items| u64::from(items.channels))
    };
    // Like bytes, channels are even when each node has as many as it is large.
    let part = |state: &State, (node, filled): &(&NodeId, &Filled)| {
        share(channels(state, node), filled.usable.unwrap_or(1))
    };
    let most = nodes.iter().map(|node| part(&end.state, node)).fold(0.0, f64::max);
    let least = nodes.iter().map(|node| part(&end.state, node)).fold(f64::MAX, f64::min);
    let (mut above, mut below) = (0, 0);
    for (node, filled) in &nodes {
        let (had, usable) = (channels(before, node), filled.usable.unwrap_or(1));
        above += (0..had).filter(|less| share(had - less, usable) > most * 1.000_001).count();
        below += (0..).take_while(|more| share(had + more, usable) < least * 0.999_999).count();
    }
    let count = |items: usize| u64::try_from(items).unwrap_or(u64::MAX);
    let (above, below) = (count(above), count(below));
    (lost + gives + above).max(gets + below)
}

fn main() {
    println!(
        "| cluster | nodes | items | story | balancer | largest / mean | moves | least | GiB moved \
         | decisions | ms |"
    );
    println!("|---|---|---|---|---|---|---|---|---|---|---|");
    let (mut as_even, mut no_more, mut both, mut worst) = (0, 0, 0, BTreeMap::new());
    for seed in 0..CLUSTERS {
        let (cluster, story) = generate(seed);
        let served = |place: Place| place.serving().is_some();
        let items = cluster.state.replicas().flat_map(|r| cluster.state.items_of(r.replica));
        let items = items.filter(|(_, item)| served(item.place)).count();
        let only = std::env::var("ONLY").is_ok();
        let results = ["weighted", if only { "weighted" } else { "score" }]
            .map(|name| (name, play(&cluster, story, name)));
        for (name, result) in &results {
            println!(
                "| {seed} | {} | {items} | {story:?} | {name} | {:.3} | {} | {} | {:.1} | {} | \
                 {:.0}{} |",
                cluster.memory.len(),
                result.unevenness,
                result.moves,
                result.least,
                share(result.bytes, 1 << 30),
                result.rounds,
                result.plan_ms,
                if result.rests { "" } else { " (no rest)" },
            );
        }
        let [(_, own), (_, other)] = &results;
        let even = own.unevenness <= other.unevenness + 0.000_5;
        let few = own.moves <= other.moves;
        as_even += u32::from(even);
        no_more += u32::from(few);
        both += u32::from(even && few);
        let ratio = share(own.moves, own.least);
        let known = worst.entry(story).or_insert(0.0_f64);
        *known = known.max(ratio);
    }
    println!();
    println!(
        "Of {CLUSTERS} clusters: at least as even {as_even}, no more moves {no_more}, both {both}."
    );
    for (story, ratio) in worst {
        println!("Most moves over the least possible, {story:?}: {ratio:.2}");
    }
}
