//! What would come of commands: they are applied to a fork of a state, the planner is asked until
//! it has nothing more to do, and every node does at once what it is told. Pure, as the planner is.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use state::command::{Command, Request};
use state::epoch::{AssignmentEpoch, Timestamp};
use state::ids::{NodeId, ReplicaId, Text};
use state::items::{Item, ItemAck, ItemKey, ItemResult, Place, ShardKey, ViewAck};
use state::node::Registration;
use state::outcome::{Outcome, Rejection};
use state::serving::command::QueryCommand;
use state::{Context, State};

use super::report::QueryReport;
use super::{QueryPlan, plan_query};
use crate::view::{Budget, View};

/// How an outlook is made.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Pace {
    /// Bytes that one node loads in a second; at least 1.
    pub bytes_per_second: u64,
    /// Log time that may pass, in milliseconds: items that were moved rest for a while.
    pub horizon_ms: u64,
    /// Plans that are made at most.
    pub plans_max: usize,
    /// Moves in one plan.
    pub moves_max: usize,
}

impl Default for Pace {
    fn default() -> Self {
        let horizon_ms = 6 * 3_600_000;
        Self { bytes_per_second: 200 << 20, horizon_ms, plans_max: 20_000, moves_max: 10_000 }
    }
}

/// What an outlook is about.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Asked {
    /// Applied first, in this order.
    pub commands: Vec<Command>,
    /// Workers that are not there, with their memory in bytes.
    pub nodes: Vec<(Registration, u64)>,
}

/// An item that is elsewhere afterwards.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Shifted {
    /// Which.
    pub key: ItemKey,
    /// Epoch of its assignment before; 0: it had none.
    pub guard: AssignmentEpoch,
    /// Who served it before.
    pub from: Option<NodeId>,
    /// Who serves it afterwards; a node that was only assumed is known to the fork alone.
    pub to: Option<NodeId>,
    /// Memory it takes.
    pub bytes: u64,
}

/// Memory of one node, in bytes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Filled {
    /// Before.
    pub before: u64,
    /// The most it had at any time: served, being loaded and not yet released.
    pub peak: u64,
    /// Afterwards.
    pub after: u64,
    /// What it may be filled to; none: it never said what it has.
    pub usable: Option<u64>,
}

/// What came of it.
#[derive(Debug, Clone)]
pub struct Outlook {
    /// Items that are elsewhere, ascending.
    pub moves: Vec<Shifted>,
    /// Loads that nodes were told, those on the way to somewhere else included.
    pub loads: u64,
    /// Bytes of these.
    pub bytes: u64,
    /// Decisions that were made.
    pub decisions: u64,
    /// Log time that passed until nothing was left to do, without waiting, in milliseconds.
    pub busy_ms: u64,
    /// Log time that passed in all, in milliseconds.
    pub took_ms: u64,
    /// All live query nodes of the fork, ascending.
    pub nodes: BTreeMap<NodeId, Filled>,
    /// What the last plan left, and why.
    pub report: QueryReport,
    /// The fork as it is afterwards.
    pub state: State,
    /// Whether it came to rest within the bounds of the pace.
    pub rests: bool,
}

/// Does what is asked on a fork of the state and lets it come to rest.
///
/// # Errors
/// The rejection of the first command that has no effect because it may not be.
pub fn outlook(view: &View<'_>, asked: &Asked, pace: &Pace) -> Result<Outlook, Rejection> {
    let begun = view.time();
    let mut fork = Fork::new(view, pace);
    for command in &asked.commands {
        fork.accept(command.clone())?;
    }
    for (registration, bytes) in &asked.nodes {
        fork.accept(Command::RegisterSession(registration.clone()))?;
        let node = fork.state.node_by_name(&registration.name).map(|node| node.node_ref());
        let capacity = |node| QueryCommand::Capacity { node, bytes: *bytes, cpus: 0 };
        if let Some(capacity) = node.map(capacity) {
            fork.accept(Command::Query(capacity))?;
        }
    }
    fork.fill();
    let (report, rests) = fork.run();
    Ok(fork.end(report, rests, begun))
}

struct Fork<'a> {
    state: State,
    view: &'a View<'a>,
    now: Timestamp,
    pace: &'a Pace,
    touched: BTreeSet<ItemKey>,
    nodes: BTreeMap<NodeId, Filled>,
    loads: u64,
    bytes: u64,
    decisions: u64,
    busy_ms: u64,
}

impl<'a> Fork<'a> {
    fn new(view: &'a View<'a>, pace: &'a Pace) -> Self {
        Self {
            state: view.state.clone(),
            view,
            now: view.time(),
            pace,
            touched: BTreeSet::new(),
            nodes: BTreeMap::new(),
            loads: 0,
            bytes: 0,
            decisions: 0,
            busy_ms: 0,
        }
    }

    fn apply(&mut self, command: Command) -> Outcome {
        let context = Context { term: self.view.term, now: self.now };
        let request = Request { actor: Text::cut("outlook"), retry: None, command };
        self.state.apply(&context, &request)
    }

    fn accept(&mut self, command: Command) -> Result<(), Rejection> {
        match self.apply(command) {
            Outcome::Rejected(rejection) => Err(rejection),
            _ => Ok(()),
        }
    }

    /// Plans and lets nodes answer until nothing is left to do; false: it did not come to rest.
    fn run(&mut self) -> (QueryReport, bool) {
        let ends = self.now.plus_ms(self.pace.horizon_ms);
        let mut plan = self.plan();
        for _ in 0..self.pace.plans_max {
            if self.decide(&plan) {
                plan = self.plan();
                continue;
            }
            if self.answer() {
                plan = self.plan();
                continue;
            }
            let Some(wake) = plan.wake_at.filter(|wake| *wake > self.now) else {
                return (plan.report, true);
            };
            if wake > ends {
                return (plan.report, false);
            }
            self.now = wake;
            plan = self.plan();
        }
        (plan.report, false)
    }

    fn plan(&self) -> QueryPlan {
        let view = View { state: &self.state, term: self.view.term, now: self.now };
        plan_query(&view, &Budget { moves_max: self.pace.moves_max })
    }

    /// Carries out what was chosen; false: nothing was, or nothing of it could be.
    fn decide(&mut self, plan: &QueryPlan) -> bool {
        let command = match (&plan.arrangement, &plan.decision) {
            (Some(arrangement), _) => QueryCommand::Arrange(arrangement.clone()),
            (None, Some(decision)) => {
                self.touched.extend(decision.moves.iter().map(|chosen| chosen.key));
                QueryCommand::Place(decision.clone())
            }
            (None, None) => return false,
        };
        let taken = matches!(self.apply(Command::Query(command)), Outcome::Accepted(_));
        self.decisions = self.decisions.saturating_add(u64::from(taken));
        self.fill();
        taken
    }

    /// Every node does what it is told; false: there was nothing.
    fn answer(&mut self) -> bool {
        let before = self.state.revision();
        let mut acks: BTreeMap<NodeId, Vec<ItemAck>> = BTreeMap::new();
        let mut loading: BTreeMap<NodeId, u64> = BTreeMap::new();
        let mut replicas: BTreeSet<ReplicaId> = BTreeSet::new();
        let revision = self.state.revision();
        for (_, key) in self.state.pending_items() {
            let Some(item) = self.state.item(key) else { continue };
            let Some(node) = item.place.loading() else { continue };
            if self.state.is_staged(node, key) {
                continue;
            }
            let result = ItemResult::Loaded { view: revision };
            acks.entry(node).or_default().push(ItemAck { key, epoch: item.epoch, result });
            let bytes = self.state.item_bytes(key);
            let sum = loading.entry(node).or_default();
            *sum = sum.saturating_add(bytes);
            self.loads = self.loads.saturating_add(1);
            self.bytes = self.bytes.saturating_add(bytes);
            replicas.insert(key.replica);
        }
        for (copy, leaving) in self.state.leaving_copies() {
            replicas.insert(copy.key.replica);
            if leaving.told {
                let (key, epoch, result) = (copy.key, leaving.epoch, ItemResult::Released);
                acks.entry(copy.node).or_default().push(ItemAck { key, epoch, result });
            }
        }
        let longest = loading.values().max().copied().unwrap_or_default();
        let load_ms = longest.saturating_mul(1_000) / self.pace.bytes_per_second.max(1);
        self.busy_ms = self.busy_ms.saturating_add(load_ms);
        self.now = self.now.plus_ms(load_ms);
        for (node, acks) in acks {
            self.report(node, acks, Vec::new());
        }
        for (leader, views) in self.views(&replicas) {
            self.report(leader, Vec::new(), views);
        }
        self.state.revision() != before
    }

    /// What the leaders of these replicas have to know, all of it known.
    fn views(&self, replicas: &BTreeSet<ReplicaId>) -> BTreeMap<NodeId, Vec<ViewAck>> {
        let mut views: BTreeMap<NodeId, Vec<ViewAck>> = BTreeMap::new();
        for replica in replicas {
            let channels = self.state.items_of(*replica);
            let channels = channels.take_while(|(key, _)| matches!(key.item, Item::Channel(_)));
            for (key, _) in channels {
                let Item::Channel(shard) = key.item else { continue };
                let shard = ShardKey { replica: *replica, shard };
                let revision = self.state.shard_view(shard).changed;
                if let Some(leader) = self.state.shard_leader(shard) {
                    views.entry(leader).or_default().push(ViewAck { shard, revision });
                }
            }
        }
        views
    }

    fn report(&mut self, node: NodeId, acks: Vec<ItemAck>, views: Vec<ViewAck>) {
        if let Some(node) = self.state.node_ref(node) {
            self.apply(Command::Query(QueryCommand::Report { node, acks, views }));
        }
    }

    /// Notes how full nodes are now.
    fn fill(&mut self) {
        for node in self.state.nodes().map(|node| node.node) {
            let known = self.view.state.live_id(node).map(|_| self.view.state.held_bytes(node));
            let now = self.state.held_bytes(node);
            if now == 0
                && known.is_none_or(|known| known == 0)
                && self.state.capacity(node).is_none()
            {
                continue;
            }
            let before = known.unwrap_or_default();
            let usable = self.state.usable_bytes(node);
            let first = Filled { before, peak: before, after: before, usable };
            let filled = self.nodes.entry(node).or_insert(first);
            filled.peak = filled.peak.max(now);
            filled.after = now;
        }
    }

    fn end(mut self, report: QueryReport, rests: bool, begun: Timestamp) -> Outlook {
        self.fill();
        let served = |state: &State, key: ItemKey| {
            state.item(key).map(|item| item.place).and_then(Place::serving)
        };
        let moves = self.touched.iter().filter_map(|key| {
            let from = served(self.view.state, *key);
            let to = served(&self.state, *key);
            let guard = self.view.state.item(*key).map(|item| item.epoch).unwrap_or_default();
            let bytes = self.state.item_bytes(*key);
            (from != to).then_some(Shifted { key: *key, guard, from, to, bytes })
        });
        Outlook {
            moves: moves.collect(),
            loads: self.loads,
            bytes: self.bytes,
            decisions: self.decisions,
            busy_ms: self.busy_ms,
            took_ms: self.now.since(begun),
            nodes: self.nodes,
            report,
            rests,
            state: self.state,
        }
    }
}

impl core::fmt::Display for Shifted {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        let node = |node: Option<NodeId>| {
            node.map_or_else(|| String::from("nowhere"), |node| format!("{node}"))
        };
        write!(f, "{} from {} to {}", self.key, node(self.from), node(self.to))
    }
}
