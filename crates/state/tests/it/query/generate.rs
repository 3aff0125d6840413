//! Sensible histories of the query side: abstract actions made concrete against the present state,
//! now and then with one thing wrong, and with what was sent before sent again.

use std::collections::BTreeMap;

use super::changes;
use super::choose;
use super::fixture::{collection_spec, sealed, segments_of};
use super::worker;
use crate::balance;
use crate::build::{at, registration, text, worker as name_of};
use crate::dice::Dice;
use state::Context;
use state::State;
use state::catalog::edit::CollectionEdit;
use state::catalog::{CatalogChange, Opaque, SegmentKey};
use state::command::{Command, Request};
use state::decision::Basis;
use state::epoch::{Revision, Term, Timestamp};
use state::groups::GroupConfig;
use state::ids::{
    CollectionId, GroupName, Incarnation, MemberId, NodeId, PartitionId, SegmentId, Text,
};
use state::items::decision::{Arrangement, Step};
use state::loads::demand::{Decision, DemandCommand, Marked, ReleaseCause};
use state::loads::replica::Priority;
use state::loads::timeout::QueryTimeout;
use state::loads::{LoadRequest, LoadUpdate};
use state::node::{NodeRef, Role};
use state::overrides::switch::CHECKERS;
use state::serving::command::QueryCommand;

/// What a generator knows beside the state.
pub(super) struct World {
    pub(super) term: u64,
    pub(super) now: u64,
    past: Vec<Command>,
    serial: u64,
    begun: usize,
    has_garbage: bool,
}

impl World {
    pub(super) fn new() -> Self {
        Self { term: 1, now: 1_000, past: Vec::new(), serial: 0, begun: 0, has_garbage: false }
    }

    /// One that also has suspects, garbage, edits of collections and loads on demand.
    pub(super) fn with_deaths_and_garbage() -> Self {
        Self { has_garbage: true, ..Self::new() }
    }

    /// The next entry. The first ones make a group with nodes and a collection.
    pub(super) fn next(&mut self, state: &State, seed: u64) -> (Context, Request) {
        let mut dice = Dice::new(seed);
        self.begun += 1;
        let command = match self.begun {
            1 => Command::LeaderStart { term: Term(1), member: MemberId(1) },
            2..=5 => self.register(&mut dice),
            6 => Command::Query(changes::first(&mut dice)),
            7 if self.has_garbage => {
                let values = [
                    ("collect_garbage", "true"),
                    ("garbage_retention_ms", "8000"),
                    ("garbage_generation", &state.revision().generation().to_string()),
                ];
                Command::SetPolicy { values: values.map(|it| (text(it.0), text(it.1))).into() }
            }
            _ if self.has_garbage && dice.once_in(6) => self.death_or_garbage(state, &mut dice),
            _ => self.command(state, &mut dice),
        };
        self.past.push(command.clone());
        (at(self.term, self.now), Request { actor: text("test"), retry: None, command })
    }

    fn command(&mut self, state: &State, dice: &mut Dice) -> Command {
        if dice.once_in(2) {
            self.now += dice.below(2_000);
        }
        match dice.below(64) {
            0 => dice.pick(&self.past).unwrap_or(Command::Tick),
            1 if dice.once_in(4) => self.lead(),
            1 | 2 => self.register(dice),
            3 | 4 => session(state, dice),
            5 => settings(dice),
            6 | 7 => self.overdue(state, dice),
            8 => self.again(dice),
            9 | 10 => Command::Balance(balance::generate::command(state, self.now, dice)),
            11 | 12 => exit_or_refresh(state, dice),
            13 | 14 => restart_or_loads(state, dice),
            _ => Command::Query(self.query(state, dice)),
        }
    }

    fn query(&mut self, state: &State, dice: &mut Dice) -> QueryCommand {
        let basis = self.basis(state, dice);
        match dice.below(48) {
            0..=4 => changes::put(state, dice),
            5 => group(state, dice),
            6 | 7 => load(state, dice),
            8 if dice.once_in(2) => release(state, dice),
            8 | 9 => update(state, dice),
            10 => transfer(state, dice),
            11 if dice.once_in(2) => QueryCommand::RefreshTarget { collection: collection(dice) },
            11 => QueryCommand::SyncPartition {
                collection: collection(dice),
                partition: PartitionId(1 + dice.below(4)),
            },
            12..=16 => QueryCommand::Arrange(choose::arrangement(state, basis, dice)),
            17..=27 => QueryCommand::Place(choose::decision(state, basis, dice)),
            28 => capacity(state, dice),
            29 => switch(dice),
            _ => worker::report(state, dice),
        }
    }

    fn death_or_garbage(&mut self, state: &State, dice: &mut Dice) -> Command {
        let (collection, name) = (collection(dice), text(&format!("c{}", dice.below(5))));
        let known =
            state.segments_of(collection).map(|(segment, _)| SegmentKey { collection, segment });
        let listed = state.garbage_segments(None).map(|(_, key)| key);
        let unknown = SegmentKey { collection, segment: SegmentId(dice.below(400)) };
        let key = dice.pick(&Vec::from_iter(known.take(1).chain(listed).chain([unknown]))).unwrap();
        let loader = state.pending_items().filter_map(|(_, key)| state.item(key)?.place.loading());
        let loader = dice.pick(&Vec::from_iter(loader)).and_then(|node| state.node_ref(node));
        let suspect =
            dice.pick(&Vec::from_iter(state.suspects().map(|(of, it)| (*of, it.failed_trials))));
        let edit = |edit: CollectionEdit| QueryCommand::EditCollection(edit.into());
        Command::Query(match (dice.below(26), loader, suspect) {
            (0..=3, Some(node), _) => return Command::NodeExited { node },
            (4..=6, _, Some((item, failed_trials))) => {
                let until = Timestamp(self.now + dice.below(5_000));
                let step = match failed_trials {
                    0 if dice.once_in(3) => Step::Excuse { item },
                    _ => Step::Quarantine { item, failed_trials, until },
                };
                QueryCommand::Arrange(Arrangement {
                    basis: self.basis(state, dice),
                    steps: [step].into(),
                })
            }
            (7, ..) => QueryCommand::RetryQuarantined { collection },
            (8, ..) => {
                QueryCommand::ConfirmGarbage { segments: [key].into(), channels: Vec::new() }
            }
            (9, ..) => QueryCommand::ReportStored { segments: [(key, file(dice))].into() },
            (10, ..) => edit(CollectionEdit::Rename { collection, name }),
            (11, ..) => edit(CollectionEdit::SetAlias { collection, alias: name }),
            (12, ..) if dice.once_in(3) => {
                edit(CollectionEdit::Drop { collection, with_channels: true })
            }
            (12 | 13, ..) => {
                let channel = format!("c{}_0", collection.0);
                edit(CollectionEdit::Create(collection_spec(collection.0, &[&channel])))
            }
            (14..=18, ..) => shared_files(state, collection, dice),
            (22.., ..) => QueryCommand::OnDemand(on_demand(collection, dice)),
            _ => return self.overdue(state, dice),
        })
    }

    fn basis(&self, state: &State, dice: &mut Dice) -> Basis {
        let mut basis = Basis { term: Term(self.term), revision: state.revision() };
        if dice.once_in(40) {
            basis.term = Term(self.term + 1);
        } else if dice.once_in(40) {
            basis.revision = Revision(state.revision().0 + 1);
        }
        basis
    }

    /// A report or a decision that was on its way for a while.
    fn again(&self, dice: &mut Dice) -> Command {
        let late = |command: &&Command| matches!(command, Command::Query(_));
        let latest: Vec<Command> = self.past.iter().rev().filter(late).take(12).cloned().collect();
        dice.pick(&latest).unwrap_or(Command::Tick)
    }

    fn lead(&mut self) -> Command {
        self.term += 1;
        Command::LeaderStart { term: Term(self.term), member: MemberId(self.term % 3) }
    }

    fn register(&mut self, dice: &mut Dice) -> Command {
        let number = dice.below(7);
        let mut registration = registration(&format!("q{number}"));
        registration.role = if number == 6 { Role::Data } else { Role::Query };
        if number == 5 {
            registration.labels = BTreeMap::from([(text("streaming"), text("true"))]);
        } else if number.is_multiple_of(2) {
            registration.labels = BTreeMap::from([(text("zone"), text("a"))]);
        }
        if dice.once_in(2) {
            self.serial += 1;
            registration.incarnation = Incarnation::new(&self.serial.to_string()).unwrap();
        }
        Command::RegisterSession(registration)
    }

    /// Jumps to the next deadline, or asks too early.
    fn overdue(&mut self, state: &State, dice: &mut Dice) -> Command {
        if dice.once_in(3) {
            return Command::Query(QueryCommand::Timeout(early(state, dice)));
        }
        self.now = self.now.max(state.next_deadline().map_or(0, |deadline| deadline.0));
        let due = state.due(Timestamp(self.now), 8);
        dice.pick(&due).unwrap_or(Command::Tick)
    }
}

fn exit_or_refresh(state: &State, dice: &mut Dice) -> Command {
    let collection = collection(dice);
    match (dice.below(5), session(state, dice)) {
        (0, Command::Revoke { node }) => Command::NodeExited { node },
        (0..=2, _) => Command::Query(QueryCommand::RequestRefresh { collection }),
        _ => {
            let partitions = Vec::from([PartitionId(1 + dice.below(4))]);
            Command::Query(QueryCommand::ExcludePartitions { collection, partitions })
        }
    }
}

fn restart_or_loads(state: &State, dice: &mut Dice) -> Command {
    let Some(node) = dice.pick(&Vec::from_iter(state.nodes())) else { return Command::Tick };
    let (name, node) = (node.registration.name.clone(), node.node_ref());
    let keys = state.replicas().flat_map(|it| state.items_of(it.replica)).map(|(key, _)| *key);
    Command::Query(match dice.below(4) {
        0 => QueryCommand::Restart { node, within_ms: dice.below(20_000) },
        1 => QueryCommand::Reclaim { name, kept: keys.collect() },
        _ => {
            QueryCommand::ItemLoads { node, loads: keys.map(|key| (key, dice.below(3))).collect() }
        }
    })
}

fn early(state: &State, dice: &mut Dice) -> QueryTimeout {
    let collection = collection(dice);
    let pending: Vec<_> = state.pending_items().collect();
    match dice.below(3) {
        0 => QueryTimeout::Load { collection },
        1 => QueryTimeout::Target { collection },
        _ => match dice.pick(&pending) {
            Some((_, key)) => QueryTimeout::Item { key, epoch: state.item_epoch(key) },
            None => QueryTimeout::Load { collection },
        },
    }
}

pub(super) fn collection(dice: &mut Dice) -> CollectionId {
    CollectionId(1 + dice.below(3))
}

pub(super) fn group_name(dice: &mut Dice) -> GroupName {
    match dice.below(5) {
        0 => GroupName::new("rg1").unwrap(),
        1 => GroupName::new("rg2").unwrap(),
        _ => GroupName::default_group(),
    }
}

/// Sessions by reference.
pub(super) fn sessions(state: &State) -> Vec<NodeRef> {
    state.nodes().map(|node| node.node_ref()).collect()
}

fn session(state: &State, dice: &mut Dice) -> Command {
    let Some(node) = dice.pick(&sessions(state)) else { return Command::Tick };
    match dice.below(8) {
        0 | 1 => Command::SetStopping { node },
        2 | 3 => Command::UnsetStopping { node },
        4 if dice.once_in(2) => Command::Revoke { node },
        5 => Command::Freeze { name: name_of(&format!("q{}", dice.below(7))) },
        6 | 7 => Command::Thaw { name: name_of(&format!("q{}", dice.below(7))) },
        _ => Command::Tick,
    }
}

fn settings(dice: &mut Dice) -> Command {
    let value = match dice.below(14) {
        0 => ("streaming", "true"),
        1 | 2 => ("streaming", "false"),
        3 => ("default_replica_number", "2"),
        4 => ("default_replica_number", "0"),
        5 => ("default_resource_groups", "rg1"),
        6 => ("default_resource_groups", ""),
        7 => ("item_moves_max", "2"),
        8 => ("item_moves_max", "64"),
        9 => ("segment_timeout_ms", "1000"),
        10 => ("load_timeout_ms", "5000"),
        11 => ("item_loads_per_node_max", "2"),
        12 => ("item_loads_per_node_max", "256"),
        _ => ("next_target_survive_ms", "2000"),
    };
    Command::SetPolicy { values: BTreeMap::from([(text(value.0), text(value.1))]) }
}

fn group(state: &State, dice: &mut Dice) -> QueryCommand {
    let name = group_name(dice);
    let (requests, other) = (u32::try_from(dice.below(3)).unwrap(), group_name(dice));
    let mut config = GroupConfig { requests, limits: requests, ..GroupConfig::default() };
    if dice.once_in(3) {
        config.limits = 9;
    }
    if dice.once_in(3) {
        config.transfer_from.insert(other.clone());
    }
    if dice.once_in(3) {
        config.node_labels = BTreeMap::from([(text("zone"), text("a"))]);
    }
    if dice.once_in(16) {
        config.requests = config.limits + 1;
    }
    let present = state.group(&name).is_some();
    match dice.below(6) {
        0 | 1 if present => {
            QueryCommand::UpdateGroups { configs: BTreeMap::from([(name, config)]) }
        }
        2 => {
            let empty = state.groups().into_iter().find(|(_, config)| config.limits == 0);
            QueryCommand::DropGroup { name: empty.map_or(name, |(name, _)| name) }
        }
        3 => QueryCommand::TransferNodes { from: name, to: other, count: 1 },
        _ => QueryCommand::CreateGroup { name, config },
    }
}

fn load(state: &State, dice: &mut Dice) -> QueryCommand {
    let collection = collection(dice);
    let partitions = if dice.once_in(3) {
        let known = state.collection(collection).map(|found| found.partitions.clone());
        let known: Vec<PartitionId> = known.unwrap_or_default().into_keys().collect();
        dice.pick(&known).into_iter().collect()
    } else {
        Vec::new()
    };
    let replica_number = u32::try_from(dice.below(3)).unwrap();
    let named = if dice.once_in(3) { u64::from(replica_number) } else { dice.below(2) };
    let groups = (0..named).map(|_| group_name(dice)).collect();
    let priority = if dice.once_in(2) { Priority::High } else { Priority::Low };
    let fields = if dice.once_in(4) { Vec::from([2, 1]) } else { Vec::new() };
    let request = LoadRequest { collection, partitions, replica_number, groups, priority, fields };
    QueryCommand::Load(request)
}

fn release(state: &State, dice: &mut Dice) -> QueryCommand {
    let collection = collection(dice);
    let loaded = state.load(collection).map(|load| load.partitions.clone()).unwrap_or_default();
    let loaded: Vec<PartitionId> = loaded.into_keys().collect();
    let named = if dice.once_in(4) { None } else { dice.pick(&loaded) };
    QueryCommand::Release { collection, partitions: named.into_iter().collect() }
}

fn update(_: &State, dice: &mut Dice) -> QueryCommand {
    let collections = Vec::from([collection(dice), collection(dice)]);
    let replica_number = u32::try_from(dice.below(4)).unwrap();
    let named = if dice.once_in(2) { u64::from(replica_number) } else { 0 };
    let groups = (0..named).map(|_| group_name(dice)).collect();
    QueryCommand::UpdateLoad(LoadUpdate { collections, replica_number, groups })
}

fn transfer(_: &State, dice: &mut Dice) -> QueryCommand {
    let (from, to) = (group_name(dice), group_name(dice));
    let count = u32::try_from(dice.below(3)).unwrap();
    QueryCommand::TransferReplicas { collection: collection(dice), from, to, count }
}

fn capacity(state: &State, dice: &mut Dice) -> QueryCommand {
    let nodes = sessions(state);
    let node = dice
        .pick(&nodes)
        .unwrap_or(NodeRef { node: NodeId(99), epoch: state::epoch::NodeEpoch(1) });
    let bytes = dice.pick(&[0, 600, 2_500, 2_500, 100_000]).unwrap_or_default();
    let cpus = u32::try_from(dice.below(3)).unwrap();
    QueryCommand::Capacity { node, bytes, cpus }
}

fn switch(dice: &mut Dice) -> QueryCommand {
    let checker = dice.pick(&CHECKERS).unwrap();
    let reason = if dice.once_in(2) { text("upgrade") } else { Text::default() };
    QueryCommand::SetSwitch { checker, active: dice.once_in(2), reason }
}

/// There are few, so that segments share them.
fn file(dice: &mut Dice) -> Opaque {
    Opaque(["", "a", "b", "c", "d"][usize::try_from(dice.below(5)).unwrap()].into())
}

fn shared_files(state: &State, collection: CollectionId, dice: &mut Dice) -> QueryCommand {
    let segment = SegmentId(500 + dice.below(3));
    let channel = state.collection(collection).and_then(|it| it.channels.first());
    let channel = channel.map_or("none", |it| it.name.as_str());
    let changes = if state.segment(collection, segment).is_some() {
        let (put, grow, remove) = (Vec::new(), Vec::new(), [segment].into());
        [CatalogChange::Segments { collection, put, grow, remove }].into()
    } else {
        let put = segments_of(collection.0, [sealed(segment.0, channel)].into());
        [put, CatalogChange::Metadata { collection, metadata: [(segment, file(dice))].into() }]
            .into()
    };
    QueryCommand::PutCatalog { changes }
}

fn on_demand(collection: CollectionId, dice: &mut Dice) -> DemandCommand {
    let on_demand = (!dice.once_in(5)).then(|| !dice.once_in(4));
    let decision = match dice.below(6) {
        0 => return DemandCommand::Mark { what: Marked::Collection(collection), on_demand },
        1 => return DemandCommand::Mark { what: Marked::Database(text("")), on_demand },
        2 => return DemandCommand::NoteHot { collections: [collection].into() },
        3 => Decision::Release { cause: ReleaseCause::Idle, idle_ms: 1 },
        _ => Decision::Load { caller: text("anna") },
    };
    DemandCommand::Decide { collection, decision }
}
