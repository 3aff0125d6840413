//! The heart of the query side: once a collection is loaded it stays readable, after every single
//! command, whatever is done to it in an orderly way, and through the loss of one node.

use super::fixture::{collection_spec, load_request, sealed, segments_of};
use super::steady::Steady;
use crate::build::{registration, text};
use crate::properties::histories;
use state::catalog::{CatalogChange, GrowingSpec, IndexState, SegmentSpec};
use state::command::Command;
use state::groups::GroupConfig;
use state::ids::{ChannelName, CollectionId, GroupName, NodeName, PartitionId, SegmentId};
use state::loads::{LoadRequest, LoadUpdate};
use state::node::{NodeRef, NodeStatus, Registration, Role};
use state::outcome::Outcome;
use state::serving::command::QueryCommand;

const ONE: CollectionId = CollectionId(1);

/// What is done to the cluster.
struct Life {
    steady: Steady,
    serial: u64,
}

impl Life {
    fn new(seed: u64) -> Self {
        let mut life = Self { steady: Steady::new(seed), serial: 0 };
        let (name, config) = (rg(), GroupConfig { limits: 9, ..GroupConfig::default() });
        life.query(QueryCommand::CreateGroup { name, config });
        (0..5).for_each(|_| life.register("q"));
        (0..4).for_each(|_| life.register("rg"));
        let channels = Vec::from(["a", "b"]);
        let put = (1..=4).map(|id| sealed(id, channels[usize::try_from(id % 2).unwrap()]));
        let spec = collection_spec(1, &channels);
        let changes = Vec::from([CatalogChange::Collection(spec), segments_of(1, put.collect())]);
        life.query(QueryCommand::PutCatalog { changes });
        life.steady.heal();
        life.query(QueryCommand::Load(load_request(1, 2)));
        life.steady.heal();
        assert_eq!(life.steady.serving(ONE), 2);
        life
    }

    fn query(&mut self, command: QueryCommand) {
        let outcome = self.steady.query(command.clone());
        let fine = matches!(outcome, Outcome::Accepted(_) | Outcome::NoChange(_));
        assert!(fine, "{command}: {outcome}");
    }

    fn register(&mut self, prefix: &str) {
        self.serial += 1;
        let named = registration(&format!("{prefix}{}", self.serial));
        self.steady.run(Command::RegisterSession(Registration { role: Role::Query, ..named }));
    }

    fn nodes(&self) -> Vec<NodeRef> {
        let up = self.steady.state().nodes().filter(|node| node.status == NodeStatus::Up);
        up.map(|node| node.node_ref()).collect()
    }

    fn put(&mut self, change: CatalogChange) {
        self.query(QueryCommand::PutCatalog { changes: Vec::from([change]) });
    }

    fn one(&mut self) {
        match self.steady.dice.below(16) {
            0 => self.leave(),
            1 => self.kill(),
            2 | 3 => self.resize(),
            4..=6 => self.swap(),
            7 => self.grow(),
            8 => self.partition(),
            9 => self.release_partition(),
            10 => self.index(),
            11 => self.freeze(),
            12 => self.channel(),
            13 => self.query(QueryCommand::RefreshTarget { collection: ONE }),
            _ => {}
        }
        for _ in 0..self.steady.dice.below(24) {
            self.steady.step();
        }
    }

    /// A node is stopped, emptied, and leaves; another one comes for it.
    fn leave(&mut self) {
        self.steady.heal();
        let nodes = self.nodes();
        let node = self.steady.dice.pick(&nodes).unwrap();
        self.replace(self.name(node).as_str());
        self.steady.run(Command::SetStopping { node });
        let mut steps = 0;
        while self.steady.state().node_items(node.node).is_some() {
            self.steady.step();
            steps += 1;
            if steps > 400 {
                self.steady.heal();
            }
        }
        self.steady.run(Command::Revoke { node });
    }

    /// A node like that one comes.
    fn replace(&mut self, name: &str) {
        self.register(if name.starts_with("rg") { "rg" } else { "q" });
    }

    fn name(&self, node: NodeRef) -> NodeName {
        self.steady.state().node(node.node).unwrap().registration.name.clone()
    }

    /// A node dies; everything is repaired before anything else happens.
    fn kill(&mut self) {
        self.steady.heal();
        if self.steady.serving(ONE) < 2 {
            return;
        }
        for _ in 0..self.steady.dice.below(6) {
            // What is in flight when it dies is begun here, and ends nowhere.
            self.steady.step();
        }
        let nodes = self.nodes();
        let node = self.steady.dice.pick(&nodes).unwrap();
        let before = self.steady.dice.once_in(2);
        let name = self.name(node);
        if before {
            self.replace(name.as_str());
        }
        self.steady.run(Command::Revoke { node });
        if !before {
            self.replace(name.as_str());
        }
        self.steady.heal();
    }

    fn freeze(&mut self) {
        let nodes = self.nodes();
        let node = self.steady.dice.pick(&nodes).unwrap();
        let name = self.name(node);
        self.replace(name.as_str());
        self.steady.run(Command::Freeze { name: name.clone() });
        for _ in 0..self.steady.dice.below(60) {
            self.steady.step();
        }
        self.steady.run(Command::Thaw { name });
    }

    /// Another number of replicas, or other groups. One change is done before the next one.
    fn resize(&mut self) {
        if self.steady.dice.once_in(2) {
            self.steady.heal();
        }
        let replica_number = 1 + u32::try_from(self.steady.dice.below(3)).unwrap();
        let groups = match self.steady.dice.below(4) {
            0 => Vec::from([rg()]),
            1 => Vec::from([GroupName::default_group()]),
            2 => (0..replica_number)
                .map(|at| if at % 2 == 0 { rg() } else { GroupName::default_group() })
                .collect(),
            _ => Vec::from([rg()]),
        };
        let collections = Vec::from([ONE]);
        self.query(QueryCommand::UpdateLoad(LoadUpdate { collections, replica_number, groups }));
    }

    fn fresh(&mut self) -> SegmentSpec {
        self.serial += 1;
        let (id, partition) = (self.serial + 1_000, self.some_partition());
        let channels = self.channels();
        let channel = self.steady.dice.pick(&channels).unwrap();
        SegmentSpec { partition, index: IndexState::Building, ..sealed(id, channel.as_str()) }
    }

    fn channels(&self) -> Vec<ChannelName> {
        let found = self.steady.state().collection(ONE).unwrap();
        found.channels.iter().map(|channel| channel.name.clone()).collect()
    }

    fn some_partition(&mut self) -> PartitionId {
        let known = self.steady.state().collection(ONE).unwrap().partitions.clone();
        let known: Vec<PartitionId> = known.into_keys().collect();
        self.steady.dice.pick(&known).unwrap()
    }

    /// A compaction: some segments for others.
    fn swap(&mut self) {
        let known = self.steady.state().segments_of(ONE);
        let known = known.filter(|(_, segment)| segment.is_present());
        let mut remove: Vec<SegmentId> = known.map(|(segment, _)| segment).collect();
        let most = 6;
        let many = remove.len() > most;
        remove.retain(|_| self.steady.dice.once_in(if many { 2 } else { 4 }));
        let put = (0..self.steady.dice.below(3)).map(|_| self.fresh()).collect();
        let (collection, grow) = (ONE, Vec::new());
        self.put(CatalogChange::Segments { collection, put, grow, remove });
    }

    /// A segment grows, or one that grew is handed off.
    fn grow(&mut self) {
        let growing: Vec<_> = self.steady.state().growing_of(ONE).map(|(key, _)| key).collect();
        let spec = self.fresh();
        let (mut put, mut grow, mut remove) = (Vec::new(), Vec::new(), Vec::new());
        match self.steady.dice.pick(&growing) {
            Some(grown) if self.steady.dice.once_in(2) => {
                put.push(spec);
                remove.push(grown);
            }
            _ => grow.push(GrowingSpec {
                segment: spec.segment,
                partition: spec.partition,
                channel: spec.channel,
                rows: 5,
            }),
        }
        self.put(CatalogChange::Segments { collection: ONE, put, grow, remove });
    }

    fn partition(&mut self) {
        let partition = PartitionId(1 + self.steady.dice.below(4));
        let name = text(&format!("p{}", partition.0));
        let loaded = &self.steady.state().load(ONE).unwrap().partitions;
        // The last one would take the load along.
        let last = loaded.len() == 1 && loaded.contains_key(&partition);
        if partition.0 > 1 && !last && self.steady.dice.once_in(3) {
            return self.put(CatalogChange::DropPartition { collection: ONE, partition });
        }
        if partition.0 > 1 {
            self.put(CatalogChange::Partition { collection: ONE, partition, name });
        }
        let known = self.steady.state().collection(ONE).unwrap();
        if known.partitions.contains_key(&partition) {
            let number = self.steady.state().load(ONE).unwrap().replica_number;
            let partitions = Vec::from([partition]);
            let replica_number = 0;
            let request = LoadRequest { partitions, replica_number, ..load_request(1, number) };
            self.query(QueryCommand::Load(request));
        }
    }

    fn release_partition(&mut self) {
        let loaded = self.steady.state().load(ONE).unwrap().partitions.clone();
        if loaded.len() > 1 {
            let loaded: Vec<PartitionId> = loaded.into_keys().collect();
            let partitions = Vec::from([self.steady.dice.pick(&loaded).unwrap()]);
            self.query(QueryCommand::Release { collection: ONE, partitions });
        }
    }

    /// An index is finished: the segment is loaded again where it is.
    fn index(&mut self) {
        let state = self.steady.state();
        let found = state.collection(ONE).unwrap();
        let building = state
            .segments_of(ONE)
            .find(|(_, segment)| segment.is_present() && segment.index == IndexState::Building);
        let Some((segment, old)) = building else { return };
        let spec = SegmentSpec {
            segment,
            partition: old.partition,
            channel: found.channel_of(old.shard).unwrap().clone(),
            rows: old.rows,
            bytes: old.bytes,
            level: old.level,
            index: IndexState::Built,
        };
        self.put(segments_of(1, Vec::from([spec])));
    }

    fn channel(&mut self) {
        let name = ["a", "b", "c"][self.steady.dice.index(3)];
        let mut spec = collection_spec(1, &[name]);
        spec.partitions.clear();
        self.put(CatalogChange::Collection(spec));
    }
}

fn rg() -> GroupName {
    GroupName::new("rg").unwrap()
}

#[test]
fn a_loaded_collection_stays_readable_after_every_command() {
    histories(150, |seeds| {
        let mut life = Life::new(seeds[0]);
        for _ in 0..(seeds.len() / 4).max(1) {
            life.one();
        }
        life.steady.heal();
    });
}
