//! Who waits for a marked collection, and which are in use. The leader knows that only from
//! routers, which tell a new leader the same; the planner decides.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use parking_lot::Mutex;
use planner::View;
use planner::demand::{self, Demand, Obstacle, Traffic, Use, Uses, Want};
use state::State;
use state::epoch::Timestamp;
use state::ids::{CollectionId, GroupName, Text};
use state::loads::demand::{Decision, DemandCommand, ReleaseCause};
use state::serving::command::QueryCommand;
use state::settings::Setting;
use tokio::sync::{Notify, watch};

use super::LeaderTerm;

/// Collections that all callers together may wait for.
pub const WAITING_MAX: usize = 1_024;
/// A request lasts this much longer than its call, until the router has repeated it.
const REPEATED_WITHIN_MS: u64 = 250;
/// A load that takes longer no longer counts against its caller, so broken ones lock nobody out.
const CHARGED_MS: u64 = 30_000;
/// While somebody waits for room.
const LOOK_MS: u64 = 20;
const SWEEP_MS: u64 = 2_000;
/// A shorter wait for room is normal during a scan.
pub(crate) const ROOM_AWAITED_MS: u64 = 5_000;
/// For so long after its last search, a collection that could not be loaded is a finding.
const FAILURE_TOLD_MS: u64 = 60_000;
/// Then a command is written without its room, and apply says what it lacks.
const ROOM_WAIT: Duration = Duration::from_secs(5);

/// What routers have told this leader.
#[derive(Debug, Default)]
pub struct Demands {
    heard: Mutex<Heard>,
    waiting: Mutex<Waiting>,
    pub(super) asked: Notify,
}

#[derive(Debug, Default)]
struct Heard {
    uses: Uses,
    /// Those that were being loaded at the last plan.
    loading: BTreeSet<CollectionId>,
    /// For how many microseconds searches have run since the traffic was last measured.
    ran: BTreeMap<CollectionId, u64>,
    traffic: Traffic,
    measure_at: Timestamp,
    sweep_at: Timestamp,
}

#[derive(Debug, Default)]
struct Waiting {
    searches: BTreeMap<CollectionId, Search>,
    /// Each is kept for as long as its caller holds the [`Room`], and is told once it was planned.
    rooms: Vec<(Want, watch::Sender<bool>)>,
    /// Searches that were refused, or have waited for long, with when that was last so.
    failures: BTreeMap<CollectionId, (Timestamp, Obstacle)>,
    look_at: Option<Timestamp>,
}

/// A collection that a search has asked for.
#[derive(Debug, Clone)]
struct Search {
    caller: Text,
    since: Timestamp,
    until: Timestamp,
    obstacle: Option<Obstacle>,
    is_decided: bool,
}

/// No load on demand takes the room that was made for a command, until this is dropped.
#[derive(Debug)]
#[must_use]
pub struct Room {
    _planned: watch::Receiver<bool>,
}

/// Whose limit a further load would exceed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TooMany {
    /// The setting `on_demand_loads_per_caller`.
    OfCaller(u64),
    /// [`WAITING_MAX`].
    OfAll,
}

impl Demands {
    /// A search waits for this marked collection until then.
    ///
    /// # Errors
    /// If that would be one load too many.
    pub fn ask(
        &self,
        state: &State,
        collection: CollectionId,
        caller: &Text,
        (now, until): (Timestamp, Timestamp),
    ) -> Result<(), TooMany> {
        self.note_asked(state, collection, now);
        self.heard.lock().of(state, collection, now).is_awaited = true;
        if state.load(collection).is_some() {
            return Ok(());
        }
        self.heard.lock().of(state, collection, now).loading(now);
        let (waiting, until) = (&mut *self.waiting.lock(), until.plus_ms(REPEATED_WITHIN_MS));
        let searches = &mut waiting.searches;
        // A load that was decided on a newer state than this one is asked for again, to no effect.
        if let Some(search) = searches.get_mut(&collection).filter(|it| !it.is_decided) {
            search.until = search.until.max(until);
            return Ok(());
        }
        searches.retain(|id, it| *id != collection && it.lasts(state, *id, now));
        let most = state.number(Setting::OnDemandLoadsPerCaller);
        let own = searches.values().filter(|it| it.caller == *caller).count();
        if own.try_into().unwrap_or(most) >= most {
            return Err(TooMany::OfCaller(most));
        }
        if searches.len() >= WAITING_MAX {
            return Err(TooMany::OfAll);
        }
        let (caller, obstacle) = (caller.clone(), None);
        searches
            .insert(collection, Search { caller, since: now, until, obstacle, is_decided: false });
        waiting.look_at = Some(now);
        self.asked.notify_one();
        Ok(())
    }

    /// A call has asked for the collection, so its idle time begins anew. That is no use yet: the
    /// caller may have given up before the answer arrives.
    pub fn note_asked(&self, state: &State, collection: CollectionId, now: Timestamp) {
        if state.is_on_demand(collection) {
            self.heard.lock().of(state, collection, now).seen = now;
        }
    }

    /// Has the planner release marked collections if this command needs their memory.
    pub async fn make_room(&self, collection: CollectionId, command: QueryCommand) -> Room {
        let (tell, mut planned) = watch::channel(false);
        {
            let mut waiting = self.waiting.lock();
            waiting.rooms.push((Want::Room { collection, command }, tell));
            waiting.look_at = Some(Timestamp::default());
        }
        self.asked.notify_one();
        drop(tokio::time::timeout(ROOM_WAIT, planned.wait_for(|it| *it)).await);
        Room { _planned: planned }
    }

    /// Why the last round did not load it.
    pub fn obstacle(&self, collection: CollectionId) -> Option<Obstacle> {
        self.waiting.lock().searches.get(&collection)?.obstacle.clone()
    }

    /// Takes in a report of a router.
    pub fn note(
        &self,
        state: &State,
        now: Timestamp,
        searched: &[CollectionId],
        in_use: &[CollectionId],
    ) {
        let mut heard = self.heard.lock();
        let all = searched.iter().map(|it| (*it, true)).chain(in_use.iter().map(|it| (*it, false)));
        for (collection, is_search) in all.filter(|(it, _)| state.is_on_demand(*it)) {
            let heard = heard.of(state, collection, now);
            heard.seen = now;
            heard.is_awaited = false;
            if is_search {
                heard.searched(state, now);
            }
        }
    }

    /// Takes in for how many microseconds the searches ran that have ended at a router.
    pub fn note_time(&self, state: &State, ran: impl Iterator<Item = (CollectionId, u64)>) {
        let mut heard = self.heard.lock();
        for (collection, micros) in ran.filter(|(it, _)| state.is_on_demand(*it)) {
            let sum = heard.ran.entry(collection).or_default();
            *sum = sum.saturating_add(micros);
        }
    }

    /// The collections that searches could not load of late, and why.
    pub fn failures(&self, state: &State, now: Timestamp) -> Vec<(CollectionId, Obstacle)> {
        let Waiting { failures, searches, .. } = &mut *self.waiting.lock();
        failures.retain(|collection, (at, obstacle)| {
            let is_told = match obstacle {
                Obstacle::InUse { .. } => searches.contains_key(collection),
                Obstacle::OverShare { .. } | Obstacle::Refused(_) => {
                    now.since(*at) < FAILURE_TOLD_MS
                }
            };
            is_told && state.is_on_demand(*collection) && state.load(*collection).is_none()
        });
        failures.iter().map(|(collection, (_, it))| (*collection, it.clone())).collect()
    }

    /// Why a search could not load this collection now.
    pub fn foresee(&self, view: &View<'_>, collection: CollectionId) -> Option<Obstacle> {
        let wants = vec![Want::Search { collection, caller: Text::default(), since: Timestamp(0) }];
        let demand = Demand { uses: self.heard.lock().uses.clone(), wants, traffic: None };
        planner::foresee(view, &demand).pop().flatten()
    }

    /// When a plan is due for what is not in the state.
    pub(super) fn plan_at(&self, state: &State) -> Option<Timestamp> {
        let sweep_at = state.has_demand_marks().then(|| self.heard.lock().sweep_at);
        sweep_at.into_iter().chain(self.waiting.lock().look_at).min()
    }

    /// The input of a plan.
    pub(super) fn present(&self, state: &State, now: Timestamp) -> Demand {
        let wants = {
            let Waiting { searches, rooms, look_at, .. } = &mut *self.waiting.lock();
            searches.retain(|id, it| it.lasts(state, *id, now));
            rooms.retain(|(_, caller)| !caller.is_closed());
            let mut open = Vec::from_iter(searches.iter().filter(|(_, it)| !it.is_decided));
            open.sort_by_key(|(_, it)| it.since);
            let is_open = !open.is_empty() || rooms.iter().any(|(_, planned)| !*planned.borrow());
            *look_at = is_open.then(|| now.plus_ms(LOOK_MS));
            let want = |(id, it): (&CollectionId, &Search)| Want::Search {
                collection: *id,
                caller: it.caller.clone(),
                since: it.since,
            };
            rooms.iter().map(|(want, _)| want.clone()).chain(open.into_iter().map(want)).collect()
        };
        if !state.has_demand_marks() {
            return Demand { wants, ..Demand::default() };
        }
        let (loading, mut heard) = (demand::being_loaded(state), self.heard.lock());
        // Idle time begins when a load has ended, not at the last plan before that.
        let before = std::mem::replace(&mut heard.loading, loading.clone());
        for &collection in before.difference(&loading).filter(|it| state.is_on_demand(**it)) {
            heard.of(state, collection, now).seen = now;
        }
        for collection in loading.into_iter().filter(|it| state.is_on_demand(*it)) {
            let is_first = state.load(collection).is_some_and(|it| it.current.is_none());
            let heard = heard.of(state, collection, now);
            if is_first { heard.loading(now) } else { heard.seen = now }
        }
        let traffic = (now >= heard.sweep_at).then(|| heard.sweep(state, now));
        Demand { uses: heard.uses.clone(), wants, traffic }
    }

    /// Takes in a decision that has taken effect.
    pub(super) fn note_decided(&self, command: &DemandCommand) {
        match command {
            DemandCommand::Decide { collection, decision: Decision::Load { .. } } => {
                self.waiting
                    .lock()
                    .searches
                    .entry(*collection)
                    .and_modify(|it| it.is_decided = true);
            }
            // One decision may not have had room for all that are idle.
            DemandCommand::Decide {
                decision: Decision::Release { cause: ReleaseCause::Idle, .. },
                ..
            } => self.heard.lock().sweep_at = Timestamp::default(),
            _ => {}
        }
    }

    /// Tells the callers what a plan has made of their wants. Returns how many it has newly
    /// refused.
    pub(super) fn answer(
        &self,
        now: Timestamp,
        answers: impl Iterator<Item = (Want, Option<Obstacle>)>,
    ) -> u64 {
        let (waiting, mut refused) = (&mut *self.waiting.lock(), 0);
        for (want, obstacle) in answers {
            let Want::Search { collection, .. } = want else {
                let rooms = waiting.rooms.iter().filter(|(it, _)| *it == want);
                rooms.for_each(|(_, planned)| _ = planned.send_replace(true));
                continue;
            };
            let Some(search) = waiting.searches.get_mut(&collection) else { continue };
            let is_refused = |it: &Option<Obstacle>| matches!(it, Some(Obstacle::Refused(_)));
            refused += u64::from(is_refused(&obstacle) && !is_refused(&search.obstacle));
            search.obstacle = obstacle;
            let has_failed = |it: &Obstacle| {
                !matches!(it, Obstacle::InUse { .. }) || now.since(search.since) >= ROOM_AWAITED_MS
            };
            if let Some(obstacle) = search.obstacle.clone().filter(has_failed) {
                waiting.failures.insert(collection, (now, obstacle));
            }
            if waiting.failures.len() > WAITING_MAX {
                waiting.failures.pop_first();
            }
        }
        refused
    }
}

impl Heard {
    fn of(&mut self, state: &State, collection: CollectionId, now: Timestamp) -> &mut Use {
        self.uses.entry(collection).or_insert_with(|| Use::unheard(state, collection, now))
    }

    /// Begins to count the idle time of loaded collections that nobody has reported.
    fn sweep(&mut self, state: &State, now: Timestamp) -> Traffic {
        self.sweep_at = now.plus_ms(SWEEP_MS.min(state.number(Setting::OnDemandMinIdleMs) * 2));
        if self.uses.len() > state.collection_count() {
            let marked = self.uses.iter().filter(|(it, _)| state.is_on_demand(**it));
            self.uses = marked.map(|(id, it)| (*id, *it)).collect();
        }
        for collection in demand::residents(state) {
            if !self.uses.contains_key(&collection) {
                self.of(state, collection, now);
            }
        }
        if now >= self.measure_at {
            self.measure_at = now.plus_ms(SWEEP_MS);
            self.traffic.end_window(state, now, &std::mem::take(&mut self.ran));
        }
        self.traffic.clone()
    }
}

impl LeaderTerm {
    /// See [`demand::spare_bytes`]. While loads wait for room, memory is missing whatever the sum
    /// says, since what is free is then in pieces that are too small.
    pub fn spare_bytes(&self, state: &State, now: Timestamp) -> BTreeMap<GroupName, i64> {
        let uses = self.demands.heard.lock().uses.clone();
        let waiting = Vec::from_iter(self.demands.waiting.lock().searches.keys().copied());
        let mut spare = demand::spare_bytes(&View { state, term: self.term, now }, &uses, waiting);
        for (_, obstacle) in self.demands.failures(state, now) {
            let (Obstacle::InUse { group, missing } | Obstacle::OverShare { group, missing }) =
                obstacle
            else {
                continue;
            };
            let most = 0_i64.saturating_sub_unsigned(missing);
            spare.entry(group).and_modify(|it| *it = if *it < 0 { *it } else { most });
        }
        spare
    }
}

impl Search {
    fn lasts(&self, state: &State, collection: CollectionId, now: Timestamp) -> bool {
        match state.load(collection) {
            Some(load) => {
                self.is_decided && load.is_loading() && now.since(self.since) < CHARGED_MS
            }
            None => now < self.until,
        }
    }
}
