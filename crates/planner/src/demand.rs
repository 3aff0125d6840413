//! What a leader has heard of the searches of marked collections. It is an input of the planner,
//! and not in the log: routers tell a new leader the same.

mod traffic;

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use state::State;
use state::epoch::Timestamp;
use state::ids::{CollectionId, GroupName, Text};
use state::loads::demand::{Decision, ReleaseCause};
use state::outcome::Rejection;
use state::serving::command::QueryCommand;
use state::settings::Setting;

pub use self::traffic::Traffic;
use crate::view::View;

/// What was searched repeatedly within this time should have room.
const WORKING_SET_MS: u64 = 300_000;
/// For so long after its first search, a collection may be that of a scan or an export.
const NEW_MS: u64 = 5_000;
/// One that has been searched over so long a time is more than that.
const ESTABLISHED_MS: u64 = 30_000;

/// All that a plan knows beside the state. With the default, every collection counts as in use.
#[derive(Debug, Clone, Default)]
pub struct Demand {
    /// A loaded collection that is not among them is taken to be in use.
    pub uses: Uses,
    /// The oldest first.
    pub wants: Vec<Want>,
    /// How busy collections are. Only a plan that has it looks through all loaded collections, for
    /// those that are idle or hot, or should have another number of replicas.
    pub traffic: Option<Traffic>,
}

/// What a caller waits for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Want {
    /// That a marked collection is loaded.
    Search {
        /// Which.
        collection: CollectionId,
        /// Who searches it.
        caller: Text,
        /// Since when.
        since: Timestamp,
    },
    /// Room for a load, or for more replicas. The caller writes the command itself.
    Room {
        /// One of the collections that it is about.
        collection: CollectionId,
        /// What needs the room.
        command: QueryCommand,
    },
}

/// Why a want is not met now.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Obstacle {
    /// Collections that are in use have its memory, or one that has waited longer is to get it.
    InUse {
        /// Where.
        group: GroupName,
        /// At least so many bytes.
        missing: u64,
    },
    /// It is larger than half of the group, and other collections need some of that memory.
    OverShare {
        /// Where.
        group: GroupName,
        /// By so many bytes.
        missing: u64,
    },
    /// No release would help.
    Refused(Rejection),
}

/// The searches of one collection. Those in quick succession count as one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Use {
    /// When it was last known to be needed.
    pub seen: Timestamp,
    /// The first one since it was loaded, or since it was idle for long.
    first: Option<Timestamp>,
    last: Option<Timestamp>,
    /// The one before the last, also if the collection was released in between.
    previous: Option<Timestamp>,
    /// A call has waited for its load, and no router has reported its use since.
    pub is_awaited: bool,
}

/// Cheap to copy, so that reports need not wait for a plan.
pub type Uses = imbl::OrdMap<CollectionId, Use>;

/// How much a loaded collection is worth keeping, the least first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Heat {
    /// Not searched repeatedly of late, while it was loaded. By its last two searches (LRU-2).
    Cold(Option<Timestamp>, Timestamp),
    /// Searched repeatedly within a short time. Nothing tells the pages of an export from a tenant
    /// that stays, so the newest goes first, and an export replaces only its own.
    Warm(core::cmp::Reverse<Timestamp>),
    /// By its second to last search.
    Hot(Option<Timestamp>),
}

impl Use {
    /// Of a collection of which this leader has not heard yet. It counts as needed just now, since
    /// its routers may still be looking for the leader.
    #[must_use]
    pub fn unheard(state: &State, collection: CollectionId, now: Timestamp) -> Self {
        let last = state.is_hot(collection).then_some(now);
        let first = last.map(|it| Timestamp(it.0.saturating_sub(ESTABLISHED_MS)));
        Self { seen: now, first, last, previous: last, is_awaited: false }
    }

    /// Takes in a search.
    pub fn searched(&mut self, state: &State, now: Timestamp) {
        let pause_ms = self.last.map_or(u64::MAX, |last| now.since(last));
        if pause_ms >= min_idle_ms(state) {
            (self.previous, self.last) = (self.last, Some(now));
        }
        self.first = self.first.filter(|_| pause_ms < WORKING_SET_MS).or(Some(now));
        self.seen = now;
    }

    /// For how long it may be idle while there is room. A load that has outlasted its search waits
    /// for the next one: otherwise a tenant that is searched rarely would fail every time.
    pub(crate) fn kept_idle_ms(&self, state: &State) -> u64 {
        let after_ms = state.number(Setting::OnDemandReleaseAfterMs);
        if self.is_awaited { after_ms.max(WORKING_SET_MS) } else { after_ms }
    }

    /// Takes in that it is being loaded.
    pub const fn loading(&mut self, now: Timestamp) {
        (self.seen, self.first) = (now, None);
    }

    pub(crate) fn heat(&self, now: Timestamp) -> Heat {
        let recent = self.first.zip(self.last).filter(|_| now.since(self.seen) < WORKING_SET_MS);
        match recent {
            Some((first, last)) if last.since(first) >= ESTABLISHED_MS => Heat::Hot(self.previous),
            Some((first, last)) if last > first => Heat::Warm(core::cmp::Reverse(first)),
            _ => Heat::Cold(self.previous, self.seen),
        }
    }

    pub(crate) fn is_new(&self, now: Timestamp) -> bool {
        self.first.is_none_or(|first| now.since(first) < NEW_MS)
    }

    /// Whether it was searched repeatedly of late, even if it had to be loaded again for that.
    pub(crate) fn is_in_working_set(&self, now: Timestamp) -> bool {
        self.previous.is_some_and(|at| now.since(at) < WORKING_SET_MS)
    }
}

pub(crate) fn min_idle_ms(state: &State) -> u64 {
    state.number(Setting::OnDemandMinIdleMs)
}

/// The marked collections that are loaded.
pub fn residents(state: &State) -> impl Iterator<Item = CollectionId> {
    let loads = state.has_demand_marks().then(|| state.loads()).into_iter().flatten();
    loads.map(|load| load.collection).filter(|it| state.is_on_demand(*it))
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

/// The memory that the nodes of a resource group have for items.
pub(crate) fn capacity(state: &State, group: &GroupName) -> u64 {
    let usable = |node| Some(state.usable_bytes(node)?.saturating_sub(state.overhead_bytes(node)));
    state.accepted_in(group).into_iter().filter_map(usable).fold(0, u64::saturating_add)
}

/// By resource group, the memory of its nodes less what its collections need: all without a mark,
/// and the marked ones that were searched repeatedly of late or are `waiting`. Below 0: missing.
/// Which of the released ones count is in the log, so that a new leader gives the same figure.
#[must_use]
pub fn spare_bytes(
    view: &View<'_>,
    uses: &Uses,
    waiting: impl IntoIterator<Item = CollectionId>,
) -> BTreeMap<GroupName, i64> {
    let (state, now) = (view.state, view.time());
    let sum = |collections: &mut dyn Iterator<Item = CollectionId>| {
        let mut sums = BTreeMap::<GroupName, u64>::new();
        let bytes = collections.flat_map(|it| state.demanded_bytes(it).unwrap_or_default());
        for (group, bytes) in bytes {
            let sum = sums.entry(group).or_default();
            *sum = sum.saturating_add(bytes);
        }
        move |group: &GroupName| sums.get(group).copied().unwrap_or_default()
    };
    let is_needed = |it: &CollectionId| {
        uses.get(it).map_or_else(|| state.is_hot(*it), |heard| heard.is_in_working_set(now))
    };
    let needed = sum(&mut residents(state).filter(is_needed));
    let promised_to_marked = |group: &GroupName| {
        let replicas = residents(state).flat_map(|it| state.staying_replicas(it));
        let bytes = replicas.filter(|it| it.group == *group);
        bytes.map(|it| state.replica_bytes(it.collection)).fold(0, u64::saturating_add)
    };
    let displaced = state.demand_decisions().filter(|(collection, it)| {
        let Decision::Release { cause, idle_ms } = it.decision else { return false };
        matches!(cause, ReleaseCause::Displaced(_) | ReleaseCause::OverShare(_))
            && now.since(it.at).saturating_add(idle_ms) < WORKING_SET_MS
            && state.is_on_demand(*collection)
    });
    let displaced = BTreeSet::from_iter(displaced.map(|(collection, _)| collection));
    let is_further = |it: &CollectionId| state.load(*it).is_none() && !displaced.contains(it);
    let waiting = sum(&mut waiting.into_iter().filter(is_further));
    let displaced = sum(&mut displaced.iter().copied());
    let spare = |(group, _)| {
        let capacity = capacity(state, &group);
        let unmarked = state.promised_bytes(&group).saturating_sub(promised_to_marked(&group));
        // Scans that are repeated would ask for the memory of all tenants at once.
        let taken = [unmarked, needed(&group), waiting(&group), displaced(&group).min(capacity)];
        let capacity = i64::try_from(capacity).unwrap_or(i64::MAX);
        (group, taken.into_iter().fold(capacity, i64::saturating_sub_unsigned))
    };
    state.groups().into_iter().map(spare).collect()
}
