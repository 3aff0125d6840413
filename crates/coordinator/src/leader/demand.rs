//! The duty that loads marked collections for searches, and releases cold ones. Who waits, and what
//! is in use, it knows only from routers, which tell a new leader the same.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use parking_lot::Mutex;
use planner::View;
use planner::demand::{self, Obstacle, Round, Use, Uses};
use state::State;
use state::command::Command;
use state::epoch::{Revision, Timestamp};
use state::ids::{CollectionId, GroupName, Text};
use state::loads::demand::{Decision, DemandCommand};
use state::outcome::Outcome;
use state::serving::command::QueryCommand;
use state::settings::Setting;
use tokio::sync::Notify;
use tokio::time::sleep;
use tracing::warn;

use super::{LeaderTerm, Parts};

/// Collections that all callers together may wait for.
pub const WAITING_MAX: usize = 1_024;
/// Loads, and releases of idle collections, in one log entry.
const DECISIONS_MAX: usize = 64;
/// A request lasts this much longer than its call, until the router has repeated it.
const REPEATED_WITHIN_MS: u64 = 250;
/// A load that takes longer no longer counts against its caller, so broken ones lock nobody out.
const CHARGED_MS: u64 = 30_000;
/// While somebody waits for room, and otherwise.
const LOOK: (Duration, Duration) = (Duration::from_millis(20), Duration::from_millis(250));
const SWEEP_MS: u64 = 2_000;
/// A shorter wait for room is normal during a scan.
const ROOM_AWAITED_MS: u64 = 5_000;

/// What routers have told this leader.
#[derive(Debug, Default)]
pub struct Demands {
    uses: Mutex<Uses>,
    wants: Mutex<BTreeMap<CollectionId, Want>>,
    asked: Notify,
}

/// A collection that a search has asked for.
#[derive(Debug, Clone)]
struct Want {
    caller: Text,
    since: Timestamp,
    until: Timestamp,
    obstacle: Option<Obstacle>,
    is_decided: bool,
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
        self.note(state, now, &[], &[collection]);
        let (mut wants, until) = (self.wants.lock(), until.plus_ms(REPEATED_WITHIN_MS));
        if state.load(collection).is_some() {
            return Ok(());
        }
        // A load that was decided on a newer state than this one is asked for again, to no effect.
        if let Some(want) = wants.get_mut(&collection).filter(|it| !it.is_decided) {
            want.until = want.until.max(until);
            return Ok(());
        }
        wants.retain(|id, it| *id != collection && it.lasts(state, *id, now));
        let most = state.number(Setting::OnDemandLoadsPerCaller);
        if wants.values().filter(|it| it.caller == *caller).count().try_into().unwrap_or(most)
            >= most
        {
            return Err(TooMany::OfCaller(most));
        }
        if wants.len() >= WAITING_MAX {
            return Err(TooMany::OfAll);
        }
        let caller = caller.clone();
        wants.insert(
            collection,
            Want { caller, since: now, until, obstacle: None, is_decided: false },
        );
        self.asked.notify_one();
        Ok(())
    }

    /// Why the last round did not load it.
    pub fn obstacle(&self, collection: CollectionId) -> Option<Obstacle> {
        self.wants.lock().get(&collection)?.obstacle.clone()
    }

    /// Takes in a report of a router.
    pub fn note(
        &self,
        state: &State,
        now: Timestamp,
        searched: &[CollectionId],
        in_use: &[CollectionId],
    ) {
        let mut uses = self.uses.lock();
        let all = searched.iter().map(|it| (*it, true)).chain(in_use.iter().map(|it| (*it, false)));
        for (collection, is_search) in all.filter(|(it, _)| state.is_on_demand(*it)) {
            let heard =
                uses.entry(collection).or_insert_with(|| Use::unheard(state, collection, now));
            heard.seen = now;
            if is_search {
                heard.searched(state, now);
            }
        }
    }

    /// For each collection that has waited for room for a while, where and how many bytes it lacks.
    pub fn without_room(&self, now: Timestamp) -> Vec<(GroupName, u64)> {
        let wants = self.wants.lock();
        let lasting = wants.values().filter(|it| now.since(it.since) >= ROOM_AWAITED_MS);
        let lack = |it: &Want| match &it.obstacle {
            Some(Obstacle::InUse { group, missing }) => Some((group.clone(), *missing)),
            Some(Obstacle::Refused(_)) | None => None,
        };
        lasting.filter_map(lack).collect()
    }

    /// Why a search could not load this collection now.
    pub fn foresee(&self, view: &View<'_>, collection: CollectionId) -> Option<Obstacle> {
        let uses = self.uses.lock().clone();
        Round::new(view, &uses).load(collection, &Text::default()).err()
    }

    /// The releases that make room for a load that a person has asked for; none: they would not.
    pub fn room_for(
        &self,
        view: &View<'_>,
        collection: CollectionId,
        load: &QueryCommand,
    ) -> Vec<DemandCommand> {
        let uses = self.uses.lock().clone();
        let mut round = Round::new(view, &uses);
        round.make_room(collection, load).map(|()| round.commands).unwrap_or_default()
    }

    /// Those that wait, oldest first.
    fn waiting(&self, state: &State, now: Timestamp) -> Vec<(CollectionId, Text)> {
        let mut wants = self.wants.lock();
        wants.retain(|id, it| it.lasts(state, *id, now));
        let mut waiting = Vec::from_iter(wants.iter().filter(|(_, it)| !it.is_decided));
        waiting.sort_by_key(|(_, it)| it.since);
        waiting.into_iter().map(|(id, it)| (*id, it.caller.clone())).collect()
    }

    /// Begins to count the idle time of loaded collections that nobody has reported.
    fn sweep(&self, state: &State, now: Timestamp, forgets: bool) {
        let mut uses = self.uses.lock();
        if forgets {
            *uses = uses
                .iter()
                .filter(|(it, _)| state.is_on_demand(**it))
                .map(|(id, it)| (*id, *it))
                .collect();
        }
        for collection in demand::residents(state) {
            uses.entry(collection).or_insert_with(|| Use::unheard(state, collection, now));
        }
    }
}

impl LeaderTerm {
    /// See [`demand::spare_bytes`]. While loads wait for room, memory is missing whatever the sum
    /// says, since what is free is then in pieces that are too small.
    pub fn spare_bytes(&self, state: &State, now: Timestamp) -> BTreeMap<GroupName, i64> {
        let (uses, wants) = (self.demands.uses.lock().clone(), self.demands.wants.lock().clone());
        let view = View { state, term: self.term, now };
        let mut spare = demand::spare_bytes(&view, &uses, |it| wants.contains_key(&it));
        for (group, missing) in self.demands.without_room(now) {
            let most = 0_i64.saturating_sub_unsigned(missing);
            spare.entry(group).and_modify(|it| *it = if *it < 0 { *it } else { most });
        }
        spare
    }
}

impl Want {
    fn lasts(&self, state: &State, collection: CollectionId, now: Timestamp) -> bool {
        match state.load(collection) {
            Some(load) => {
                self.is_decided && load.is_loading() && now.since(self.since) < CHARGED_MS
            }
            None => now < self.until,
        }
    }
}

/// The duty.
pub async fn run(parts: Parts, leader: Arc<LeaderTerm>) {
    let mut views = parts.views.subscribe_beyond_keys();
    let (mut sweep_at, mut relieved) = (Timestamp::default(), Revision::default());
    loop {
        let (state, now, demands) = (views.state(), parts.clock.stamp(), &leader.demands);
        if !state.has_demand_marks() {
            drop(state);
            if views.changed().await.is_err() {
                return;
            }
            continue;
        }
        demands.note(&state, now, &[], &Vec::from_iter(demand::being_loaded(&state)));
        let (waiting, sweeps) = (demands.waiting(&state, now), now >= sweep_at);
        if sweeps {
            sweep_at = now.plus_ms(SWEEP_MS.min(state.number(Setting::OnDemandMinIdleMs) * 2));
        }
        // An older report would have the same room made twice.
        let report = leader.item_planning.report().filter(|it| it.revision >= relieved);
        let report = report.filter(|it| it.lacks_room());
        let look = if waiting.is_empty() { LOOK.1 } else { LOOK.0 };
        let mut commands = Vec::new();
        if sweeps || report.is_some() || !waiting.is_empty() {
            let (leader, totals) = (Arc::clone(&leader), Arc::clone(&parts.totals));
            let decide = move || {
                let view = View { state: &state, term: leader.term, now };
                let uses = leader.demands.current(&state, now, sweeps);
                let mut round = Round::new(&view, &uses);
                report.inspect(|report| round.relieve(report));
                let relieves = !round.commands.is_empty();
                let refused = leader.demands.load(&mut round, &waiting);
                totals.demand_refusals.fetch_add(refused, Ordering::Relaxed);
                if sweeps {
                    round.release_idle(DECISIONS_MAX);
                    round.note_hot(state::limits::UPDATE_LOADS_MAX);
                }
                (round.commands, relieves)
            };
            let Ok((decided, relieves)) = net::host::spawn_blocking(decide).await else { return };
            commands = decided;
            if relieves {
                relieved = Revision(u64::MAX);
            }
        } else {
            drop(state);
        }
        let is_full = commands.len() >= DECISIONS_MAX;
        if !commands.is_empty() {
            record(&parts, &leader.demands, commands).await;
            relieved = relieved.min(parts.views.now().state.revision());
        }
        if is_full {
            sweep_at = if sweeps { now } else { sweep_at };
            continue;
        }
        tokio::select! {
            () = demands.asked.notified() => {}
            () = sleep(look) => {}
        }
    }
}

impl Demands {
    fn current(&self, state: &State, now: Timestamp, sweeps: bool) -> Uses {
        if sweeps {
            let has_dropped = self.uses.lock().len() > state.collection_count();
            self.sweep(state, now, has_dropped);
        }
        self.uses.lock().clone()
    }

    /// Returns how many it has newly refused.
    fn load(&self, round: &mut Round<'_>, waiting: &[(CollectionId, Text)]) -> u64 {
        let mut refused = 0;
        for (collection, caller) in waiting {
            if round.commands.len() >= DECISIONS_MAX {
                break;
            }
            let obstacle = round.load(*collection, caller).err();
            if let Some(want) = self.wants.lock().get_mut(collection) {
                let is_refused = |it: &Option<Obstacle>| matches!(it, Some(Obstacle::Refused(_)));
                refused += u64::from(is_refused(&obstacle) && !is_refused(&want.obstacle));
                want.obstacle = obstacle;
            }
        }
        refused
    }
}

/// Logs decisions, and counts those that took effect.
async fn record(parts: &Parts, demands: &Demands, commands: Vec<DemandCommand>) {
    let request = |it: &DemandCommand| {
        parts.request("planner", Command::Query(QueryCommand::OnDemand(it.clone())))
    };
    let done = match parts.record(commands.iter().map(request).collect()).await {
        Ok(done) => done,
        Err(error) => return warn!(%error, "loads and releases on demand were not recorded"),
    };
    for (command, outcome) in commands.iter().zip(done.outcomes.iter()) {
        let (DemandCommand::Decide { collection, decision }, Outcome::Accepted(_)) =
            (command, outcome)
        else {
            continue;
        };
        let counter = match decision {
            Decision::Load { .. } => {
                demands.wants.lock().entry(*collection).and_modify(|it| it.is_decided = true);
                &parts.totals.demand_loads
            }
            Decision::Release { .. } => &parts.totals.demand_releases,
        };
        counter.fetch_add(1, Ordering::Relaxed);
    }
}
