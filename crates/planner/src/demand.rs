//! Which marked collections are loaded and released. Pure: how they are used is an input. The
//! coldest is the one whose second to last search lies furthest back (LRU-2), so a scan, which
//! searches each collection once, replaces only its own.

mod free;

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use state::command::{Command, Request};
use state::epoch::Timestamp;
use state::ids::{CollectionId, GroupName, NodeId, Text};
use state::loads::demand::{Decision, DemandCommand, ReleaseCause};
use state::outcome::{Outcome, Rejection};
use state::serving::command::QueryCommand;
use state::serving::reject::QueryRejection;
use state::settings::Setting;
use state::{Context, State};

use self::free::Free;
use crate::serving::{QueryReport, QueryStage, QueryWhy, Small};
use crate::view::View;

/// While colder ones are in use, only this share of the marked memory gives way. Otherwise a fast
/// scan would push out all that are hot but idle for a moment.
const COLD_SHARE: u64 = 4;
/// What was searched repeatedly within this time should have room.
const WORKING_SET_MS: u64 = 300_000;

/// What a leader has heard of the searches of one collection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Use {
    /// When it was last known to be needed.
    pub seen: Timestamp,
    /// When its last burst of searches began.
    pub last: Option<Timestamp>,
    /// When the one before began.
    pub previous: Option<Timestamp>,
}

/// Cheap to copy, so that reports need not wait for a round.
pub type Uses = imbl::OrdMap<CollectionId, Use>;

impl Use {
    /// Of a collection of which this leader has not heard yet. It counts as needed just now, since
    /// its routers may still be looking for the leader.
    #[must_use]
    pub fn unheard(state: &State, collection: CollectionId, now: Timestamp) -> Self {
        let last = state.is_hot(collection).then_some(now);
        Self { seen: now, last, previous: last }
    }

    /// Takes in a search. Those in quick succession count as one.
    pub fn searched(&mut self, state: &State, now: Timestamp) {
        if self.last.is_none_or(|last| now.since(last) >= min_idle_ms(state)) {
            (self.previous, self.last) = (self.last, Some(now));
        }
        self.seen = now;
    }
}

fn min_idle_ms(state: &State) -> u64 {
    state.number(Setting::OnDemandMinIdleMs)
}

/// The marked collections that are loaded.
pub fn residents(state: &State) -> impl Iterator<Item = CollectionId> {
    state.loads().map(|load| load.collection).filter(|it| state.is_on_demand(*it))
}

/// The collections that nodes are loading for the first time, without a failure so far. They count
/// as in use: otherwise searches that give up early would have them replace each other forever.
#[must_use]
pub fn being_loaded(state: &State) -> BTreeSet<CollectionId> {
    if state.loading_count() == 0 {
        return BTreeSet::new();
    }
    let replicas = BTreeSet::from_iter(state.pending_items().map(|(_, key)| key.replica));
    let sound = replicas.into_iter().filter(|it| state.trouble_of(*it).is_none());
    let loads = sound.filter_map(|it| state.load(state.replica(it)?.collection));
    loads.filter(|it| it.is_loading()).map(|it| it.collection).collect()
}

/// Why a collection is not loaded now.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Obstacle {
    /// Collections that are in use have its memory.
    InUse {
        /// Where.
        group: GroupName,
        /// At least so many bytes.
        missing: u64,
    },
    /// No release would help.
    Refused(Rejection),
}

/// A loaded collection that may give way, with its memory in one resource group.
#[derive(Debug, Clone, Copy)]
struct Resident {
    collection: CollectionId,
    bytes: u64,
    idle_ms: u64,
}

/// Decisions that go into the log together. Each is tried on what those before it leave.
#[derive(Debug)]
pub struct Round<'a> {
    uses: &'a Uses,
    context: Context,
    state: State,
    /// By resource group, coldest first.
    rankings: BTreeMap<GroupName, Vec<Resident>>,
    /// In this order.
    pub commands: Vec<DemandCommand>,
}

impl<'a> Round<'a> {
    /// A loaded collection that is not in `uses` is taken to be in use.
    #[must_use]
    pub fn new(view: &View<'_>, uses: &'a Uses) -> Self {
        let context = Context { term: view.term, now: view.time() };
        let (rankings, commands) = Default::default();
        Self { uses, context, state: view.state.clone(), rankings, commands }
    }

    /// Loads a collection for this caller, and releases what has to go for it.
    ///
    /// # Errors
    /// Nothing is released then.
    pub fn load(&mut self, collection: CollectionId, caller: &Text) -> Result<(), Obstacle> {
        let load = DemandCommand::Decide {
            collection,
            decision: Decision::Load { caller: caller.clone() },
        };
        let (before, decided) = (self.state.clone(), self.commands.len());
        self.clear_nodes(collection);
        if let Err(obstacle) = self.make_room(collection, &QueryCommand::OnDemand(load.clone())) {
            self.commands.truncate(decided);
            self.state = before;
            return Err(obstacle);
        }
        self.commands.push(load);
        Ok(())
    }

    /// Gives each replica a node with room for all of it, or else for its largest segment, as far
    /// as cold collections allow. Releases all over the group would leave room in small pieces.
    fn clear_nodes(&mut self, collection: CollectionId) {
        let present = self.state.segments_of(collection).filter(|(_, it)| it.is_present());
        let sizes = Vec::from_iter(present.map(|(_, it)| it.bytes));
        let all = sizes.iter().copied().fold(0, u64::saturating_add);
        let is_small = Small::of(&self.state).would_have(all, sizes.len().saturating_add(1));
        let piece = if is_small { all } else { largest_segment(&self.state, collection) };
        let is_loaded = self.state.load(collection).is_some();
        let demanded = self.state.demanded_bytes(collection).ok().filter(|_| !is_loaded);
        for (group, bytes) in demanded.unwrap_or_default() {
            let mut free = Free::in_group(&self.state, &group);
            for _ in 0..bytes.checked_div(all).unwrap_or(0) {
                let node = free.take(piece).or_else(|| {
                    let state = self.state.clone();
                    let cold = cold(self.ranking(&group), &state, collection);
                    for victim in free.clear(&state, piece, cold)? {
                        self.release(victim, ReleaseCause::RoomFor(collection));
                    }
                    free.take(piece)
                });
                let Some(node) = node else { break };
                free.leave_out(node);
            }
        }
    }

    /// Releases what has to go for a command that needs memory for this collection. Later
    /// decisions of the round take the command as done, but it is not among its `commands`.
    ///
    /// # Errors
    /// Nothing is released then.
    pub fn make_room(
        &mut self,
        collection: CollectionId,
        load: &QueryCommand,
    ) -> Result<(), Obstacle> {
        let (mut state, mut releases) = (self.state.clone(), Vec::new());
        let context = self.context;
        while let Err(rejection) = apply(&mut state, context, load.clone()) {
            let Rejection::Query(QueryRejection::MemoryNotEnough {
                group,
                needed,
                free,
                largest,
                ..
            }) = &rejection
            else {
                return Err(Obstacle::Refused(rejection));
            };
            // If the sum suffices, what is free is in the wrong places.
            let on_one_node = largest_segment(&state, collection).saturating_sub(*largest);
            let missing = needed.saturating_sub(*free).max(on_one_node).max(1);
            let ranking = self.ranking(group);
            let victims = if state.is_on_demand(collection) {
                enough(cold(ranking, &state, collection), missing)
            } else {
                enough(others(ranking, &state, collection), missing)
            };
            let Some(victims) = victims else {
                let left = others(ranking, &state, collection).map(|it| it.bytes);
                let is_hopeless = left.fold(0, u64::saturating_add) < missing;
                let in_use = Obstacle::InUse { group: group.clone(), missing };
                return Err(if is_hopeless { Obstacle::Refused(rejection) } else { in_use });
            };
            for victim in victims {
                let release = release(victim, ReleaseCause::RoomFor(collection));
                apply(&mut state, context, QueryCommand::OnDemand(release.clone()))
                    .map_err(Obstacle::Refused)?;
                releases.push(release);
            }
        }
        self.state = state;
        self.commands.extend(releases);
        Ok(())
    }

    /// Makes room for what the planner could not place, as after the loss of a node.
    pub fn relieve(&mut self, report: &QueryReport) {
        let mut missing: BTreeMap<GroupName, (CollectionId, u64)> = BTreeMap::new();
        for waiting in report.waiting.iter().filter(|it| it.stage != QueryStage::Balance) {
            let replica = waiting.replica.and_then(|id| self.state.replica(id));
            let (QueryWhy::NoRoom { needed, .. }, Some(replica)) = (&waiting.why, replica) else {
                continue;
            };
            let mut nodes = self.state.usable_nodes(replica).into_iter();
            if nodes.any(|node| self.state.usable_bytes(node) >= Some(*needed)) {
                let (_, bytes) =
                    missing.entry(replica.group.clone()).or_insert((replica.collection, 0));
                *bytes = bytes.saturating_add(needed.saturating_mul(waiting.count));
            }
        }
        for (group, (needy, bytes)) in missing {
            let nodes = self.state.nodes_in(&group).into_iter();
            let leaving = nodes.filter_map(|it| self.state.node_items(it)).map(|it| it.leaving);
            let mut missing = leaving.fold(bytes, u64::saturating_sub);
            let min_idle_ms = min_idle_ms(&self.state);
            for victim in self.ranking(&group).to_vec() {
                if missing > 0 && victim.bytes > 0 && victim.idle_ms >= min_idle_ms {
                    missing = missing.saturating_sub(victim.bytes);
                    self.release(victim, ReleaseCause::RoomFor(needy));
                }
            }
        }
        self.relieve_unmarked(report);
    }

    /// What has no mark is meant to be served at all times, so for its items that have no node,
    /// marked collections give way even if they are in use.
    fn relieve_unmarked(&mut self, report: &QueryReport) {
        let mut frees: BTreeMap<Vec<NodeId>, Free> = BTreeMap::new();
        for waiting in &report.waiting {
            let state = self.state.clone();
            let replica = waiting.replica.and_then(|id| state.replica(id));
            let (QueryWhy::NoRoom { needed, .. }, Some(replica)) = (&waiting.why, replica) else {
                continue;
            };
            let has_no_node = matches!(waiting.stage, QueryStage::Channels | QueryStage::Segments);
            if !has_no_node || state.is_on_demand(replica.collection) {
                continue;
            }
            let free = frees.entry(state.usable_nodes(replica));
            let free = free.or_insert_with_key(|nodes| Free::on(&state, nodes.clone()));
            for _ in 0..waiting.count {
                if free.take(*needed).is_some() {
                    continue;
                }
                let state = self.state.clone();
                let all = others(self.ranking(&replica.group), &state, replica.collection);
                let Some(victims) = free.clear(&state, *needed, all) else { break };
                for victim in victims {
                    self.release(victim, ReleaseCause::RoomFor(replica.collection));
                }
                free.take(*needed);
            }
        }
    }

    /// Releases at most so many that have not been searched for as long as the setting says.
    pub fn release_idle(&mut self, most: usize) {
        let after_ms = self.state.number(Setting::OnDemandReleaseAfterMs);
        let least_ms = after_ms.max(min_idle_ms(&self.state));
        let all = residents(&self.state).filter(|_| after_ms > 0).map(|it| self.resident(it, 0));
        for idle in Vec::from_iter(all.filter(|it| it.idle_ms >= least_ms).take(most)) {
            self.release(idle, ReleaseCause::Idle);
        }
    }

    /// Notes at most so many that have turned out to be searched repeatedly.
    pub fn note_hot(&mut self, most: usize) {
        let is_news = |it: &CollectionId| {
            self.uses.get(it).is_some_and(|it| it.previous.is_some()) && !self.state.is_hot(*it)
        };
        let collections = Vec::from_iter(residents(&self.state).filter(is_news).take(most));
        self.commands
            .extend((!collections.is_empty()).then_some(DemandCommand::NoteHot { collections }));
    }

    fn release(&mut self, victim: Resident, cause: ReleaseCause) {
        let release = release(victim, cause);
        let is_loaded = self.state.load(victim.collection).is_some();
        let command = QueryCommand::OnDemand(release.clone());
        if is_loaded && apply(&mut self.state, self.context, command).is_ok() {
            self.commands.push(release);
        }
    }

    fn resident(&self, collection: CollectionId, bytes: u64) -> Resident {
        let idle_ms = self.uses.get(&collection).map_or(0, |it| self.context.now.since(it.seen));
        Resident { collection, bytes, idle_ms }
    }

    fn ranking(&mut self, group: &GroupName) -> &[Resident] {
        if !self.rankings.contains_key(group) {
            let (state, mut ranking) = (&self.state, Vec::new());
            for collection in residents(state) {
                let replicas = state.staying_replicas(collection).filter(|it| it.group == *group);
                let bytes =
                    replicas.map(|_| state.replica_bytes(collection)).reduce(u64::saturating_add);
                let rank = self.uses.get(&collection).map(|it| (it.previous, it.seen));
                ranking.extend(bytes.map(|bytes| (rank, self.resident(collection, bytes))));
            }
            ranking.sort_unstable_by_key(|(rank, it)| (*rank, it.collection));
            self.rankings.insert(group.clone(), ranking.into_iter().map(|(_, it)| it).collect());
        }
        self.rankings.get(group).map_or(&[], Vec::as_slice)
    }
}

fn largest_segment(state: &State, collection: CollectionId) -> u64 {
    let present = state.segments_of(collection).filter(|(_, it)| it.is_present());
    present.map(|(_, it)| it.bytes).max().unwrap_or(0)
}

/// Those that still take memory, beside this collection.
fn others<'a>(
    ranking: &'a [Resident],
    state: &'a State,
    collection: CollectionId,
) -> impl Iterator<Item = Resident> + 'a {
    let is_other = move |it: &Resident| it.collection != collection && it.bytes > 0;
    ranking.iter().copied().filter(move |it| is_other(it) && state.load(it.collection).is_some())
}

/// The idle ones among those, up to where too many colder ones are in use.
fn cold<'a>(
    ranking: &'a [Resident],
    state: &'a State,
    collection: CollectionId,
) -> impl Iterator<Item = Resident> + 'a {
    let all = ranking.iter().map(|it| it.bytes).fold(0, u64::saturating_add);
    let (min_idle_ms, mut in_use) = (min_idle_ms(state), 0_u64);
    let coldest = others(ranking, state, collection).take_while(move |it| {
        if it.idle_ms < min_idle_ms {
            in_use = in_use.saturating_add(it.bytes);
        }
        in_use <= all / COLD_SHARE
    });
    coldest.filter(move |it| it.idle_ms >= min_idle_ms)
}

/// The first that free so many bytes together.
fn enough(residents: impl Iterator<Item = Resident>, mut missing: u64) -> Option<Vec<Resident>> {
    let mut victims = Vec::new();
    for resident in residents {
        victims.push(resident);
        missing = missing.saturating_sub(resident.bytes);
        if missing == 0 {
            return Some(victims);
        }
    }
    None
}

const fn release(
    Resident { collection, idle_ms, .. }: Resident,
    cause: ReleaseCause,
) -> DemandCommand {
    DemandCommand::Decide { collection, decision: Decision::Release { cause, idle_ms } }
}

fn apply(state: &mut State, context: Context, command: QueryCommand) -> Result<(), Rejection> {
    let request = Request { actor: Text::default(), retry: None, command: Command::Query(command) };
    match state.apply(&context, &request) {
        Outcome::Rejected(rejection) => Err(rejection),
        Outcome::Accepted(_) | Outcome::NoChange(_) => Ok(()),
    }
}

/// By resource group, the memory of its nodes less what its collections need: all without a mark,
/// and the marked ones that were searched repeatedly of late or are `waiting`. Below 0: missing.
#[must_use]
pub fn spare_bytes(
    view: &View<'_>,
    uses: &Uses,
    waiting: impl Fn(CollectionId) -> bool,
) -> BTreeMap<GroupName, i64> {
    let (state, signed) = (view.state, |bytes: u64| i64::try_from(bytes).unwrap_or(i64::MAX));
    let mut spare = BTreeMap::new();
    for (group, _) in state.groups() {
        let usable =
            |node| Some(state.usable_bytes(node)?.saturating_sub(state.overhead_bytes(node)));
        let usable =
            state.accepted_in(&group).into_iter().filter_map(usable).fold(0, u64::saturating_add);
        let promised = state.promised_bytes(&group);
        spare.insert(group, signed(usable).saturating_sub(signed(promised)));
    }
    let mut add = |collection, sign: i64| {
        for (group, bytes) in state.demanded_bytes(collection).unwrap_or_default() {
            spare
                .entry(group)
                .and_modify(|it| *it = it.saturating_add(signed(bytes).saturating_mul(sign)));
        }
    };
    residents(state).for_each(|it| add(it, 1));
    for (collection, heard) in uses {
        let is_recent = heard.previous.is_some_and(|at| view.time().since(at) < WORKING_SET_MS);
        if (is_recent || waiting(*collection)) && state.is_on_demand(*collection) {
            add(*collection, -1);
        }
    }
    spare
}
