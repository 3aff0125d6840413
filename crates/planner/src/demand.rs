//! Which marked collections are loaded and released. Pure: how they are used is an input. The
//! coldest is the one whose second to last search lies furthest back (LRU-2), so a scan, which
//! searches each collection once, replaces only its own.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use state::command::{Command, Request};
use state::epoch::Timestamp;
use state::ids::{CollectionId, GroupName, Text};
use state::loads::demand::{Decision, DemandCommand, ReleaseCause};
use state::outcome::{Outcome, Rejection};
use state::serving::command::QueryCommand;
use state::serving::reject::QueryRejection;
use state::settings::Setting;
use state::{Context, State};

use crate::serving::{QueryReport, QueryStage, QueryWhy};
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
        self.make_room(collection, &QueryCommand::OnDemand(load.clone()))?;
        self.commands.push(load);
        Ok(())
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
        let (context, min_idle_ms) = (self.context, min_idle_ms(&state));
        while let Err(rejection) = apply(&mut state, context, load.clone()) {
            let Rejection::Query(QueryRejection::MemoryNotEnough { group, needed, free, .. }) =
                &rejection
            else {
                return Err(Obstacle::Refused(rejection));
            };
            // If the sum suffices, what is free is in the wrong places.
            let missing = needed.saturating_sub(*free).max(1);
            let ranking = self.ranking(group);
            let left = || {
                ranking
                    .iter()
                    .filter(|it| it.collection != collection && state.load(it.collection).is_some())
            };
            let all = ranking.iter().map(|it| it.bytes).fold(0, u64::saturating_add);
            let Some(victims) = coldest(left(), missing, all / COLD_SHARE, min_idle_ms) else {
                let is_hopeless = left().map(|it| it.bytes).fold(0, u64::saturating_add) < missing;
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

/// The coldest idle ones that free so many bytes; none: too many of the cold ones are in use.
fn coldest<'a>(
    ranking: impl Iterator<Item = &'a Resident>,
    mut missing: u64,
    cold_bytes: u64,
    min_idle_ms: u64,
) -> Option<Vec<Resident>> {
    let (mut victims, mut in_use) = (Vec::new(), 0_u64);
    for resident in ranking.filter(|it| it.bytes > 0) {
        if resident.idle_ms < min_idle_ms {
            in_use = in_use.saturating_add(resident.bytes);
            continue;
        }
        if in_use > cold_bytes {
            return None;
        }
        victims.push(*resident);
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
