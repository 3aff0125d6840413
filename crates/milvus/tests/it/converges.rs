//! Whatever nodes have to begin with, and whatever happens meanwhile: they come to have what the
//! state wants, and no search that succeeds misses a row or has it twice.

use std::collections::{BTreeMap, BTreeSet};

use milvus::decide::{Call, Seen, Slot, decide};
use milvus::found::Found;
use milvus::readers::{Awaited, is_handed_out};
use milvus::session::{LABEL, nodes, server};
use planner::{Budget, View, plan_query};
use state::command::{Command, Request};
use state::epoch::{Term, Timestamp};
use state::ids::{Address, CollectionId, Incarnation, NodeId, NodeName, PartitionId, Shard, Text};
use state::items::ShardKey;
use state::loads::LoadRequest;
use state::loads::replica::Priority;
use state::node::{Registration, Role};
use state::outcome::Outcome;
use state::serving::command::QueryCommand;
use state::{Context, State, level};

use crate::world::{self, World};

const TERM: Term = Term(1);
const COLLECTIONS: [i64; 2] = [10, 11];
/// The second one is released and loaded again.
const PARTITIONS: [i64; 2] = [1, 2];
/// Nobody ever told the group of this one.
const UNKNOWN: i64 = 99;

/// All of these in the long suite, which sets `AT_SCALE` on an optimised build; otherwise a few.
fn seeds(all: u64) -> u64 {
    if std::env::var_os("AT_SCALE").is_some() { all } else { (all / 16).max(4) }
}

/// A generator whose seed names a run.
struct Dice(u64);

impl Dice {
    fn below(&mut self, end: usize) -> usize {
        self.0 =
            self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        usize::try_from(self.0 >> 33).expect("31 bits") % end.max(1)
    }

    fn one_in(&mut self, count: usize) -> bool {
        self.below(count) == 0
    }
}

/// What a channel really has.
#[derive(Debug, Clone, Default)]
struct Truth {
    /// Rows by sealed segment.
    sealed: BTreeMap<i64, BTreeSet<i64>>,
    growing: BTreeSet<i64>,
    dropped: BTreeSet<i64>,
}

impl Truth {
    fn rows(&self) -> BTreeSet<i64> {
        self.sealed.values().flatten().chain(&self.growing).copied().collect()
    }
}

mod calls;
mod catalogue;
mod exits;
mod growing;
mod interrupted;
mod newcomers;
mod returns;
mod reversals;
mod stalled;

struct Run {
    dice: Dice,
    state: State,
    now: u64,
    world: World,
    truth: BTreeMap<(i64, String), Truth>,
    /// Rows of each segment there ever was.
    rows: BTreeMap<i64, BTreeSet<i64>>,
    seen: Seen,
    /// Whether callers were told that the second partition is loaded, or that it is released.
    promised: BTreeMap<i64, bool>,
    /// A release of partitions is answered only when its collection is not among these.
    untold: BTreeSet<CollectionId>,
    /// The nodes of which that is known.
    compared: BTreeSet<NodeId>,
    flight: BTreeMap<Slot, Call>,
    next: i64,
    checked: u32,
}

fn names(collection: i64) -> [String; 2] {
    [0, 1].map(|shard| format!("by-dev-dml_{shard}_{collection}v{shard}"))
}

fn id(wire: i64) -> u64 {
    u64::try_from(wire).expect("not negative")
}

impl Run {
    fn new(seed: u64) -> Self {
        let mut run = Self {
            dice: Dice(seed),
            state: State::new(0),
            now: 1_000_000,
            world: World::default(),
            truth: BTreeMap::new(),
            rows: BTreeMap::new(),
            seen: Seen::default(),
            promised: BTreeMap::new(),
            untold: BTreeSet::new(),
            compared: BTreeSet::new(),
            flight: BTreeMap::new(),
            next: 1_000,
            checked: 0,
        };
        run.done(Command::LeaderStart { term: TERM, member: state::ids::MemberId(1) });
        run.done(Command::SetLevel { level: level::KNOWN });
        for collection in COLLECTIONS {
            for name in names(collection) {
                let segments = 1 + run.dice.below(4);
                run.truth.insert((collection, name.clone()), Truth::default());
                for _ in 0..segments {
                    run.insert(collection, &name);
                    run.flush(collection, &name);
                }
                run.insert(collection, &name);
            }
            run.refresh(collection);
        }
        for _ in 0..3 {
            run.start_node();
        }
        run.scatter();
        run
    }

    fn apply(&mut self, command: Command) -> Outcome {
        self.now += 10;
        let context = Context { term: TERM, now: Timestamp(self.now) };
        let request = Request { actor: Text::default(), retry: None, command };
        self.state.apply(&context, &request)
    }

    fn done(&mut self, command: Command) {
        let told = format!("{command:?}");
        if let Outcome::Rejected(rejection) = self.apply(command) {
            panic!("{told}: {rejection}");
        }
    }

    fn start_node(&mut self) {
        self.next += 1;
        let server = self.next;
        let address = format!("10.0.0.{}:21123", self.dice.below(250));
        self.world.nodes.insert(server, world::Node::default());
        self.done(Command::RegisterSession(Registration {
            name: NodeName::new(&format!("querynode-{address}")).unwrap(),
            address: Address::new(&address).unwrap(),
            role: Role::Query,
            version: Text::cut("2.3.5"),
            labels: BTreeMap::from([(Text::cut(LABEL), Text::cut("by-dev/meta"))]),
            incarnation: Incarnation::new(&server.to_string()).unwrap(),
        }));
        // One that had the same address is gone.
        let live: BTreeSet<i64> = nodes(&self.state).map(|(_, server)| server.0).collect();
        self.world.nodes.retain(|server, _| live.contains(server));
    }

    /// Nodes have something already: of an earlier life, of another coordinator, of others.
    fn scatter(&mut self) {
        let servers: Vec<i64> = self.world.nodes.keys().copied().collect();
        for server in servers {
            for collection in COLLECTIONS.into_iter().chain([UNKNOWN]) {
                let channel = names(collection)[self.dice.below(2)].clone();
                let truth = self.truth.get(&(collection, channel.clone())).cloned();
                let truth = truth.unwrap_or_default();
                let sealed: Vec<i64> = truth.sealed.keys().copied().collect();
                let foreign = 1_700_000_000_000_000_000;
                let version = if self.dice.one_in(2) { foreign } else { 16 };
                if self.dice.one_in(2) || collection == UNKNOWN {
                    // It has consumed everything since there was a channel.
                    let growing: Vec<i64> = sealed.iter().chain(&truth.growing).copied().collect();
                    let channel = (collection, channel.as_str());
                    self.world.watch(server, channel, &growing, (version, &[1])).unwrap();
                }
                for segment in sealed.into_iter().chain([1, 2]) {
                    if self.dice.one_in(3) || collection == UNKNOWN {
                        let node = self.world.nodes.get_mut(&server).unwrap();
                        node.segments.insert((collection, segment), (channel.clone(), version));
                        node.partitions.entry(collection).or_insert_with(|| [2].into());
                    }
                }
            }
        }
    }

    fn insert(&mut self, collection: i64, channel: &str) {
        let partition = PARTITIONS[self.dice.below(2)];
        self.insert_into(collection, channel, partition);
    }

    fn insert_into(&mut self, collection: i64, channel: &str, partition: i64) {
        let segment = self.allocate(collection, channel, partition);
        self.world.grow(channel, segment);
    }

    /// An insert has been acknowledged, and no node has consumed it yet.
    fn allocate(&mut self, collection: i64, channel: &str, partition: i64) -> i64 {
        self.next += 1;
        let segment = self.next;
        self.rows.insert(segment, BTreeSet::from([segment]));
        self.world.partition_of.insert(segment, partition);
        let truth = self.truth.get_mut(&(collection, channel.to_owned())).unwrap();
        truth.growing.insert(segment);
        self.record_segment(collection, channel, segment);
        segment
    }

    fn flush(&mut self, collection: i64, channel: &str) {
        let truth = self.truth.get_mut(&(collection, channel.to_owned())).unwrap();
        if let Some(segment) = truth.growing.pop_first() {
            truth.sealed.insert(segment, BTreeSet::from([segment]));
            self.record_segment(collection, channel, segment);
        }
    }

    fn compact(&mut self, collection: i64, channel: &str) {
        self.next += 1;
        let truth = self.truth.get_mut(&(collection, channel.to_owned())).unwrap();
        let partition = PARTITIONS[self.dice.below(2)];
        let of_partition =
            truth.sealed.keys().filter(|it| self.world.partition_of[it] == partition);
        let [one, other, ..] = of_partition.copied().collect::<Vec<i64>>()[..] else { return };
        self.world.partition_of.insert(self.next, partition);
        let mut rows = BTreeSet::new();
        for segment in [one, other] {
            let some = truth.sealed.remove(&segment).expect("it was listed");
            rows.extend(some);
            truth.dropped.insert(segment);
        }
        self.rows.insert(self.next, rows.clone());
        truth.sealed.insert(self.next, rows);
    }

    fn server(&self, node: NodeId) -> Result<i64, String> {
        server(&self.state, node).map(|server| server.0).ok_or_else(|| "gone".to_owned())
    }

    fn poll(&mut self, node: NodeId) {
        let answer = self.server(node).ok().and_then(|server| self.world.distribution(server));
        if let Some(answer) = answer {
            self.seen.observe(node, Found::read(&answer), Timestamp(self.now));
        }
    }

    /// One turn of the driver.
    fn drive(&mut self) {
        let live: BTreeSet<NodeId> = nodes(&self.state).map(|(node, _)| node.node).collect();
        self.seen.found.retain(|node, _| live.contains(node));
        for (_, call) in self.flight.extract_if(.., |_, call| !call.nodes().is_subset(&live)) {
            self.seen.partitions.ended(&call, false);
        }
        let busy: BTreeSet<Slot> = self.flight.keys().cloned().collect();
        let decided = decide(&self.state, &self.seen, &busy, Timestamp(self.now));
        for (node, report) in decided.reports {
            let node = self.state.node_ref(node).expect("it is live");
            let (acks, views) = (report.acks, report.views);
            self.done(Command::Query(QueryCommand::Report { node, acks, views }));
        }
        for collection in decided.retarget {
            self.done(Command::Query(QueryCommand::RefreshTarget { collection }));
        }
        let decided = decide(&self.state, &self.seen, &busy, Timestamp(self.now));
        (self.untold, self.compared) = (decided.untold, self.seen.found.keys().copied().collect());
        for call in decided.calls {
            if !self.flight.contains_key(&call.slot()) {
                self.seen.partitions.begun(&call);
                self.flight.insert(call.slot(), call);
            }
        }
    }

    fn end_call(&mut self) {
        let slots: Vec<Slot> = self.flight.keys().cloned().collect();
        if slots.is_empty() {
            return;
        }
        let slot = &slots[self.dice.below(slots.len())];
        let call = self.flight.remove(slot).expect("it was listed");
        let succeeded = self.carry_out(&call).is_ok();
        self.seen.partitions.ended(&call, succeeded);
        call.nodes().into_iter().for_each(|node| self.poll(node));
    }

    fn plan(&mut self) {
        let now = Timestamp(self.now);
        let plan =
            plan_query(&View { state: &self.state, term: TERM, now }, &Budget { moves_max: 100 });
        let chosen = match (plan.arrangement, plan.decision) {
            (Some(arrangement), _) => QueryCommand::Arrange(arrangement),
            (None, Some(decision)) => QueryCommand::Place(decision),
            (None, None) => return,
        };
        self.done(Command::Query(chosen));
    }

    /// Every search that a reader could make now, and that succeeds, finds every row once.
    fn check(&mut self) {
        for collection in COLLECTIONS {
            let key = CollectionId(id(collection));
            let Some(load) = self.state.load(key) else { continue };
            if self.state.progress(key) == Some(100)
                && Awaited::of(&self.state, key).is_met(&self.state)
                && !self.untold.contains(&key)
                && nodes(&self.state).all(|(it, _)| self.compared.contains(&it.node))
            {
                self.promised.insert(collection, load.partitions.contains_key(&PartitionId(2)));
            }
            let promised = self.promised.get(&collection).copied();
            for replica in &load.replicas {
                for (shard, name) in (0_u16..).map(Shard).zip(names(collection)) {
                    let lead = ShardKey { replica: *replica, shard };
                    if !is_handed_out(&self.state, lead) {
                        continue;
                    }
                    let leader = self.state.shard_leader(lead).expect("it is serviceable");
                    let Ok(leader) = self.server(leader) else { continue };
                    let Ok(found) = self.world.search(leader, &name) else { continue };
                    let mut rows: Vec<i64> =
                        found.iter().flat_map(|segment| self.rows[segment].clone()).collect();
                    rows.sort_unstable();
                    let is_first = |row: &i64| self.world.partition_of[row] == PARTITIONS[0];
                    let mut all = Vec::from_iter(self.truth[&(collection, name.clone())].rows());
                    // While the second partition comes or goes, nothing is promised of it.
                    all.retain(|row| is_first(row) || promised == Some(true));
                    rows.retain(|row| is_first(row) || promised.is_some());
                    assert_eq!(rows, all, "{name} at {leader} answers {found:?}");
                    self.checked += 1;
                }
            }
        }
    }

    fn event(&mut self) {
        let collection = COLLECTIONS[self.dice.below(2)];
        let key = CollectionId(id(collection));
        let channel = names(collection)[self.dice.below(2)].clone();
        match self.dice.below(13) {
            0 => {
                let servers: Vec<i64> = self.world.nodes.keys().copied().collect();
                let server = servers[self.dice.below(servers.len())];
                self.world.nodes.remove(&server);
                let node = nodes(&self.state).find(|(_, known)| known.0 == server);
                let node = node.map(|(node, _)| node.node_ref()).expect("it was registered");
                if self.dice.one_in(2) {
                    self.start_node();
                }
                if self.state.live(node).is_some() {
                    self.done(Command::Revoke { node });
                }
                if self.world.nodes.is_empty() {
                    self.start_node();
                }
            }
            1 => self.start_node(),
            2 | 3 => self.insert(collection, &channel),
            4 | 5 => self.flush(collection, &channel),
            6 => self.compact(collection, &channel),
            7 | 8 => drop(self.refresh(collection)),
            9 => self.load(key),
            11 => {
                let partitions = vec![PartitionId(2)];
                self.promised.remove(&collection);
                let exclude = QueryCommand::ExcludePartitions { collection: key, partitions };
                self.done(Command::Query(exclude));
            }
            // Another leader: it knows nothing, and some calls of the old one still arrive.
            10 => {
                self.seen = Seen::default();
                let late = std::mem::take(&mut self.flight);
                for call in late.values() {
                    if self.dice.one_in(2) {
                        let _ = self.carry_out(call);
                    }
                }
            }
            _ if self.dice.one_in(3) => {
                let partitions = Vec::new();
                self.promised.remove(&collection);
                self.done(Command::Query(QueryCommand::Release { collection: key, partitions }));
            }
            _ => self.now += 6_000,
        }
    }

    /// Refused while no node is in its group yet.
    fn load(&mut self, collection: CollectionId) {
        self.load_replicas(collection, 1);
    }

    fn load_replicas(&mut self, collection: CollectionId, replica_number: u32) {
        self.promised.retain(|of, is_loaded| id(*of) != collection.0 || *is_loaded);
        self.apply(Command::Query(QueryCommand::Load(LoadRequest {
            collection,
            partitions: Vec::new(),
            replica_number,
            groups: Vec::new(),
            priority: Priority::High,
            fields: Vec::new(),
        })));
    }

    fn begin_turn(&mut self) {
        let live: Vec<NodeId> = nodes(&self.state).map(|(node, _)| node.node).collect();
        let some = live[self.dice.below(live.len())];
        self.poll(some);
        self.plan();
        self.drive();
    }

    fn turn(&mut self) {
        self.begin_turn();
        self.check();
        self.end_call();
        self.check();
    }

    /// Nothing happens any more: what is loaded is readable, and nodes have no more than that.
    fn settles(&mut self) {
        for _ in 0..2_000 {
            self.now += 100;
            for collection in COLLECTIONS {
                self.refresh(collection);
                self.load(CollectionId(id(collection)));
            }
            self.turn();
            let progress =
                COLLECTIONS.map(|collection| self.state.progress(CollectionId(id(collection))));
            let nothing = self.flight.is_empty() && self.state.leaving_count() == 0;
            if progress == [Some(100), Some(100)] && nothing && self.is_exact() {
                return;
            }
        }
        let state = &self.state;
        let shown = COLLECTIONS.map(|collection| state.load(CollectionId(id(collection))).cloned());
        panic!("does not settle: {:?}\n{shown:#?}\n{:#?}", self.flight, self.world);
    }

    fn is_exact(&self) -> bool {
        let is_freed = |((_, name), truth): (&(i64, String), &Truth)| {
            self.world.growing(name).is_subset(&truth.growing)
        };
        if !self.truth.iter().all(is_freed) {
            return false;
        }
        let exact = |collection: &i64| {
            let held = self.world.held(*collection);
            let segments: Vec<i64> = held.iter().map(|(_, segment)| *segment).collect();
            let truth = names(*collection).map(|name| self.truth[&(*collection, name)].clone());
            let all: usize = truth.iter().map(|truth| truth.sealed.len()).sum();
            let sealed =
                |segment: &i64| truth.iter().any(|truth| truth.sealed.contains_key(segment));
            segments.len() == all && segments.iter().all(sealed)
        };
        COLLECTIONS.iter().all(exact)
    }
}

#[test]
fn nodes_come_to_have_what_is_wanted() {
    let runs = std::env::var("RUNS").map_or(seeds(400), |runs| runs.parse().unwrap());
    let first: u64 = std::env::var("SEED").ok().and_then(|seed| seed.parse().ok()).unwrap_or(1);
    let (mut checked, mut kept) = (0, 0);
    for seed in first..first + runs {
        println!("seed {seed}");
        let mut run = Run::new(seed);
        let unknown = run.world.held(UNKNOWN);
        for collection in COLLECTIONS {
            run.load(CollectionId(id(collection)));
        }
        for _ in 0..150 {
            if run.dice.one_in(5) {
                run.event();
            }
            run.turn();
        }
        run.settles();
        let left = run.world.held(UNKNOWN);
        let live = |(server, _): &&(i64, i64)| run.world.nodes.contains_key(server);
        assert!(unknown.iter().filter(live).all(|held| left.contains(held)), "seed {seed}");
        (checked, kept) = (checked + run.checked, kept + left.len());
    }
    assert!(checked > 1_000 && kept > 0, "{checked} searches, {kept} segments of others");
}
