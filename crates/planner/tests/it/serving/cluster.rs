//! A cluster of query nodes that do what they are told, and a planner that is asked again and
//! again.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};

use planner::demand::Demand;
use planner::{Budget, QueryPlan, Unsettled, View, plan_query_for, plan_query_with};
use state::catalog::{CatalogChange, CollectionSpec, IndexState, SegmentLevel, SegmentSpec};
use state::command::{Command, Request};
use state::epoch::{AssignmentEpoch, Revision, Term, Timestamp};
use state::event::EventRecord;
use state::ids::{
    Address, ChannelName, CollectionId, GroupName, Incarnation, MemberId, NodeId, NodeName,
    PartitionId, SegmentId, Shard, Text,
};
use state::items::{FailureKind, Item, ItemAck, ItemKey, ItemResult, ShardKey, ViewAck};
use state::loads::LoadRequest;
use state::loads::replica::Priority;
use state::node::{Registration, Role};
use state::outcome::Outcome;
use state::serving::command::QueryCommand;
use state::{Context, State, check, level};

use crate::scale::is_at_scale;

const BUDGET: Budget = Budget { moves_max: 1_000 };
const GIB: u64 = 1 << 30;

#[derive(Clone)]
pub(super) struct Cluster {
    pub(super) state: State,
    pub(super) now: Timestamp,
    /// Nodes that answer nothing.
    pub(super) mute: BTreeSet<NodeId>,
    /// Segments that these nodes cannot load, and how it fails.
    pub(super) failing: BTreeMap<(NodeId, SegmentId), FailureKind>,
    /// Leaders that do not learn what their shards are now.
    pub(super) blind: BTreeSet<NodeId>,
    /// Segments whose load on these nodes never ends.
    pub(super) hanging: BTreeSet<(NodeId, SegmentId)>,
    /// Records of accepted commands, while somebody keeps them.
    pub(super) record: Option<Vec<EventRecord>>,
    /// Moves of all decisions so far.
    pub(super) loads: usize,
    /// What the leader has heard of searches.
    pub(super) demand: Demand,
    term: Term,
    unsettled: Arc<Mutex<Unsettled>>,
}

pub(super) fn text(text: &str) -> Text {
    Text::new(text).unwrap()
}

impl Cluster {
    pub(super) fn new() -> Self {
        let (now, state) = (Timestamp(1_000), State::new(0));
        let mut cluster = Self {
            state,
            now,
            mute: BTreeSet::new(),
            failing: BTreeMap::new(),
            blind: BTreeSet::new(),
            hanging: BTreeSet::new(),
            record: None,
            loads: 0,
            demand: Demand::default(),
            term: Term(1),
            unsettled: Arc::default(),
        };
        cluster.accept(Command::LeaderStart { term: Term(1), member: MemberId(1) });
        cluster.accept(Command::SetLevel { level: level::KNOWN });
        cluster
    }

    pub(super) fn with(settings: &[(&str, &str)]) -> Self {
        let mut cluster = Self::new();
        let values = settings.iter().map(|(name, value)| (text(name), text(value))).collect();
        assert!(!matches!(cluster.apply(Command::SetPolicy { values }), Outcome::Rejected(_)));
        cluster
    }

    pub(super) fn apply(&mut self, command: Command) -> Outcome {
        let context = Context { term: self.term, now: self.now };
        let shown = format!("{command}");
        let request = Request { actor: text("test"), retry: None, command };
        let outcome = self.state.apply(&context, &request);
        if let (Some(kept), Outcome::Accepted(receipt)) = (&mut self.record, &outcome) {
            kept.push(EventRecord::clone(&receipt.record));
        }
        // The check reads the whole state, and costs far more than the command.
        let is_new = matches!(outcome, Outcome::Accepted(_));
        let checks_each = is_at_scale() && self.state.collection_count() < 1_000;
        if checks_each || (is_new && self.state.revision().0.is_multiple_of(16)) {
            let violations = check(&self.state);
            assert!(violations.is_empty(), "{shown}: {violations:?}");
        }
        outcome
    }

    pub(super) fn accept(&mut self, command: Command) {
        let shown = format!("{command}");
        let outcome = self.apply(command);
        assert!(matches!(outcome, Outcome::Accepted(_)), "{shown}: {outcome}");
    }

    pub(super) fn query(&mut self, command: QueryCommand) {
        self.accept(Command::Query(command));
    }

    /// A query node with this memory in GiB; 0: it never says.
    pub(super) fn node(&mut self, name: &str, gib: u64) -> NodeId {
        self.labelled(name, gib, &[])
    }

    /// A query node of this version.
    pub(super) fn versioned(&mut self, name: &str, version: &str) -> NodeId {
        self.registered(name, 64, version, &[])
    }

    /// Query nodes of 64 GiB, in their group.
    pub(super) fn nodes(&mut self, names: &[&str]) -> Vec<NodeId> {
        let nodes = names.iter().map(|name| self.node(name, 64)).collect();
        self.rest();
        nodes
    }

    pub(super) fn labelled(&mut self, name: &str, gib: u64, labels: &[(&str, &str)]) -> NodeId {
        self.registered(name, gib, "1", labels)
    }

    fn registered(
        &mut self,
        name: &str,
        gib: u64,
        version: &str,
        labels: &[(&str, &str)],
    ) -> NodeId {
        let registration = Registration {
            name: NodeName::new(name).unwrap(),
            address: Address::new(name).unwrap(),
            role: Role::Query,
            version: text(version),
            labels: labels.iter().map(|(key, value)| (text(key), text(value))).collect(),
            incarnation: Incarnation::new("i").unwrap(),
        };
        self.accept(Command::RegisterSession(registration));
        let node = self.state.node_by_name(&NodeName::new(name).unwrap()).unwrap().node_ref();
        if gib > 0 {
            self.query(QueryCommand::Capacity { node, bytes: gib * GIB, cpus: 8 });
        }
        node.node
    }

    /// A collection of this id with one partition; segments of 1 GiB on its channels in turn.
    pub(super) fn collection(&mut self, id: u64, channels: &[&str], segments: u64) {
        let names: Vec<ChannelName> =
            channels.iter().map(|name| ChannelName::new(name).unwrap()).collect();
        let spec = CollectionSpec {
            collection: CollectionId(id),
            name: text(&format!("c{id}")),
            aliases: Vec::new(),
            database: text(""),
            schema: Vec::new(),
            replica_number: 0,
            groups: Vec::new(),
            partitions: [(PartitionId(1), text("_default"))].into(),
            channels: names,
        };
        let put = (1..=segments).map(|at| {
            let channel = usize::try_from(at).unwrap() % channels.len();
            sealed(at, channels[channel], GIB, SegmentLevel::L1)
        });
        let put = CatalogChange::Segments {
            collection: CollectionId(id),
            put: put.collect(),
            grow: Vec::new(),
            remove: Vec::new(),
        };
        let changes = [CatalogChange::Collection(spec), put].into();
        self.query(QueryCommand::PutCatalog { changes });
    }

    pub(super) fn load(&mut self, id: u64, replicas: u32, groups: &[&str]) {
        let groups = groups.iter().map(|name| GroupName::new(name).unwrap()).collect();
        let request = LoadRequest { groups, ..self.request(id, replicas) };
        self.query(QueryCommand::Load(request));
    }

    pub(super) fn request(&self, id: u64, replicas: u32) -> LoadRequest {
        LoadRequest {
            collection: CollectionId(id),
            partitions: Vec::new(),
            replica_number: replicas,
            groups: Vec::new(),
            priority: Priority::High,
            fields: Vec::new(),
        }
    }

    pub(super) fn put(&mut self, id: u64, put: Vec<SegmentSpec>) {
        let (collection, grow, remove) = (CollectionId(id), Vec::new(), Vec::new());
        let change = CatalogChange::Segments { collection, put, grow, remove };
        self.query(QueryCommand::PutCatalog { changes: [change].into() });
    }

    /// One more partition with these segments of 1 GiB, each on a channel.
    pub(super) fn partition(&mut self, id: u64, partition: u64, segments: &[(u64, &str)]) {
        let (collection, partition) = (CollectionId(id), PartitionId(partition));
        let name = text(&format!("{partition}"));
        let put = segments.iter().map(|(id, channel)| SegmentSpec {
            partition,
            ..sealed(*id, channel, GIB, SegmentLevel::L1)
        });
        let (put, grow, remove) = (put.collect(), Vec::new(), Vec::new());
        let changes = [
            CatalogChange::Partition { collection, partition, name },
            CatalogChange::Segments { collection, put, grow, remove },
        ];
        self.query(QueryCommand::PutCatalog { changes: changes.into() });
    }

    pub(super) fn node_of_bytes(&mut self, name: &str, bytes: u64) -> NodeId {
        let node = self.node(name, 0);
        let session = self.state.node_ref(node).unwrap();
        self.query(QueryCommand::Capacity { node: session, bytes, cpus: 8 });
        node
    }

    /// The session of a node ends.
    pub(super) fn lose(&mut self, node: NodeId) {
        let node = self.state.node_ref(node).unwrap();
        self.accept(Command::Revoke { node });
    }

    /// The same, because it was silent for too long.
    pub(super) fn expire(&mut self, node: NodeId) {
        let node = self.state.node_ref(node).unwrap();
        let (leader_term, seq) = (self.term, self.state.leader().observed_seq + 1);
        let silent = [(node, 1_000_000)].into();
        let renewed = Vec::new();
        self.accept(Command::SessionsObserved { leader_term, seq, silent, renewed });
        self.accept(Command::ExpireSession { node, leader_term });
    }

    /// Another member leads from now on, and knows nothing but the state.
    pub(super) fn new_leader(&mut self) {
        self.term = Term(self.term.0 + 1);
        self.accept(Command::LeaderStart { term: self.term, member: MemberId(2) });
    }

    pub(super) fn hang(&mut self, node: NodeId, segment: u64) {
        self.hanging.insert((node, SegmentId(segment)));
    }

    /// Time passes: what is due is timed out, and all come to rest.
    pub(super) fn pass_ms(&mut self, ms: u64) {
        self.now = self.now.plus_ms(ms);
        for command in self.state.due(self.now, 10_000) {
            self.apply(command);
        }
        self.rest();
    }

    /// What the replica serves, each with the epoch it was loaded under.
    pub(super) fn served(&self, id: u64, replica: usize) -> BTreeMap<ItemKey, AssignmentEpoch> {
        let replica = self.state.load(CollectionId(id)).unwrap().replicas[replica];
        let items = self.state.items_of(replica);
        let served = items.filter(|(_, item)| item.place.serving().is_some());
        served.map(|(key, item)| (*key, item.epoch)).collect()
    }

    pub(super) fn view(&self) -> View<'_> {
        View { state: &self.state, term: self.term, now: self.now }
    }

    /// Every plan of every test is also made from the changes alone.
    pub(super) fn plan(&self) -> QueryPlan {
        let full = plan_query_for(&self.view(), &BUDGET, &self.demand);
        assert_eq!(
            plan_query_with(
                &self.view(),
                &BUDGET,
                &self.demand,
                &mut self.unsettled.lock().unwrap()
            ),
            full
        );
        full
    }

    /// Plans once and carries it out; false: there was nothing to do. Nothing chosen is refused.
    pub(super) fn step(&mut self) -> bool {
        let mut plan = self.plan();
        let demands = std::mem::take(&mut plan.demands);
        demands.iter().for_each(|it| self.query(QueryCommand::OnDemand(it.clone())));
        let Some(command) = command_of(plan) else { return !demands.is_empty() };
        if let Command::Query(QueryCommand::Place(decision)) = &command {
            self.loads += decision.moves.len();
        }
        let outcome = self.apply(command);
        let Outcome::Accepted(receipt) = &outcome else { panic!("{outcome}") };
        let refused = receipt.refused_items.len() + receipt.refused_steps.len();
        assert_eq!(refused, 0, "{outcome}");
        true
    }

    /// What the planner wants done next.
    pub(super) fn next(&self) -> Option<Command> {
        command_of(self.plan())
    }

    pub(super) const fn term(&self) -> Term {
        self.term
    }

    /// Plans and answers until nothing changes any more. Returns the rounds it took.
    pub(super) fn rest(&mut self) -> usize {
        for round in 0..1_000 {
            let before = self.state.revision();
            while self.step() {}
            self.answer();
            self.now = self.now.plus_ms(1);
            if self.state.revision() == before {
                return round;
            }
        }
        panic!("no rest after 1,000 rounds: {:?}", self.plan());
    }

    /// Every node that is not mute does what it is told and says so.
    pub(super) fn answer(&mut self) {
        let nodes: Vec<NodeId> = self.state.nodes().map(|node| node.node).collect();
        for node in nodes {
            if let Some(command) = self.answer_of(node) {
                self.apply(command);
            }
        }
    }

    /// What all nodes say, each of the state as it is now.
    pub(super) fn answers(&self) -> Vec<Command> {
        self.state.nodes().filter_map(|node| self.answer_of(node.node)).collect()
    }

    fn answer_of(&self, node: NodeId) -> Option<Command> {
        if self.mute.contains(&node) {
            return None;
        }
        let (acks, views) = (self.acks_of(node), self.views_of(node));
        let node = self.state.node_ref(node)?;
        Some(Command::Query(QueryCommand::Report { node, acks, views }))
    }

    pub(super) fn acks_of(&self, node: NodeId) -> Vec<ItemAck> {
        let Some(items) = self.state.node_items(node) else { return Vec::new() };
        let mut acks = Vec::new();
        for (key, told) in &items.items {
            if let Item::Segment(segment) = key.item
                && !told.release
                && self.hanging.contains(&(node, segment))
            {
                continue;
            }
            let loading = self.state.item(*key).and_then(|item| item.place.loading());
            let result = match (told.release, loading == Some(node)) {
                (true, _) => ItemResult::Released,
                (false, true) => self.loaded(node, *key),
                (false, false) => continue,
            };
            acks.push(ItemAck { key: *key, epoch: told.epoch, result });
        }
        acks
    }

    fn loaded(&self, node: NodeId, key: ItemKey) -> ItemResult {
        if let Item::Segment(segment) = key.item
            && let Some(kind) = self.failing.get(&(node, segment))
        {
            return ItemResult::Failed { kind: *kind, reason: text("cannot") };
        }
        ItemResult::Loaded { view: self.state.revision() }
    }

    fn views_of(&self, node: NodeId) -> Vec<ViewAck> {
        let Some(items) = self.state.node_items(node) else { return Vec::new() };
        if self.blind.contains(&node) {
            return Vec::new();
        }
        let mut views = Vec::new();
        for key in items.items.keys() {
            let Item::Channel(shard) = key.item else { continue };
            let shard = ShardKey { replica: key.replica, shard };
            if self.state.shard_leader(shard) == Some(node) {
                let revision: Revision = self.state.shard_view(shard).changed;
                views.push(ViewAck { shard, revision });
            }
        }
        views
    }

    pub(super) fn readable(&self, id: u64) -> bool {
        let load = self.state.load(CollectionId(id)).unwrap();
        load.replicas.iter().any(|replica| {
            self.state.replica(*replica).is_some_and(|found| self.state.serves_current(found))
        })
    }

    /// Copies of an item that a node has or loads.
    pub(super) fn copies_of(&self, node: NodeId, key: ItemKey) -> u32 {
        let items = self.state.node_items(node);
        u32::from(items.is_some_and(|items| items.items.contains_key(&key)))
    }

    /// Copies on a node that are not wanted there and that it is not told to release.
    pub(super) fn untold_on(&self, node: NodeId) -> u32 {
        let items = self.state.node_items(node).into_iter().flat_map(|items| items.items.keys());
        let untold = items
            .filter(|key| self.state.leaving(node, **key).is_some_and(|leaving| !leaving.told));
        u32::try_from(untold.count()).unwrap()
    }

    pub(super) fn segments_on(&self, node: NodeId) -> u32 {
        self.state.node_items(node).map_or(0, |items| items.segments)
    }

    pub(super) fn leader(&self, id: u64, replica: usize, shard: u16) -> Option<NodeId> {
        let load = self.state.load(CollectionId(id))?;
        let replica = *load.replicas.get(replica)?;
        self.state.shard_leader(ShardKey { replica, shard: Shard(shard) })
    }
}

fn command_of(plan: QueryPlan) -> Option<Command> {
    let arrangement = plan.arrangement.map(QueryCommand::Arrange);
    arrangement.or(plan.decision.map(QueryCommand::Place)).map(Command::Query)
}

pub(super) fn sealed(id: u64, channel: &str, bytes: u64, level: SegmentLevel) -> SegmentSpec {
    SegmentSpec {
        segment: SegmentId(id),
        partition: PartitionId(1),
        channel: ChannelName::new(channel).unwrap(),
        rows: 1_000,
        bytes,
        level,
        index: IndexState::None,
    }
}

pub(super) fn setting(name: &str, value: &str) -> Command {
    Command::SetPolicy { values: [(text(name), text(value))].into() }
}
