//! Loads on demand: searches of marked collections, and what the planner loads, releases and copies
//! for them. What a leader has heard of searches is lost with it.

use std::collections::BTreeMap;

use planner::demand::{Demand, Traffic, Use, Uses, Want, being_loaded, residents};
use planner::{Budget, View, plan_query_for};
use state::State;
use state::command::Command;
use state::epoch::Timestamp;
use state::ids::{CollectionId, Text};
use state::loads::demand::{Decision, DemandCommand, Marked, ReleaseCause};
use state::serving::command::QueryCommand;
use state::settings::Setting;

use super::leader::Tag;
use super::{Desk, Leadership, World};
use crate::broken::Broken;
use crate::leader;

/// A search waits this long for its collection.
const PATIENCE_MS: u64 = 1_500;
const ROUND_MS: u64 = 200;

/// What routers have told one leader.
#[derive(Debug, Default)]
pub(super) struct Demands {
    uses: Uses,
    traffic: Traffic,
    /// The last search of each collection, kept apart from what the planner is given.
    searched: BTreeMap<CollectionId, Timestamp>,
    pub(super) is_in_flight: bool,
}

impl World {
    /// One step of searches, and of the duty.
    pub(super) fn demand(&mut self) {
        if self.rng.permille(10) {
            self.mark();
        }
        let Some(leader) = self.leader else { return };
        let mut wronged = None;
        self.lead(leader, |leader, state, desk| {
            if !leader.started {
                return;
            }
            if desk.rng.permille(60) {
                leader.search(state, desk);
            }
            if desk.now.is_multiple_of(ROUND_MS) && !leader.own.demands.is_in_flight {
                wronged = leader.round(state, desk);
            }
        });
        if let Some(detail) = wronged {
            self.oracle.violated("what is being searched stays loaded", detail);
        }
    }

    /// Marks the database, or says otherwise of one collection.
    fn mark(&mut self) {
        let state = &self.oracle.reference;
        let known = Vec::from_iter(state.collections_after(None).map(|(id, _)| *id));
        let (what, on_demand) = match self.rng.pick(&known) {
            Some(id) if state.has_demand_marks() => {
                (Marked::Collection(*id), self.rng.permille(500).then_some(false))
            }
            _ => (Marked::Database(Text::cut("")), Some(true)),
        };
        let mark = QueryCommand::OnDemand(DemandCommand::Mark { what, on_demand });
        self.ask("operator", vec![Command::Query(mark)]);
    }
}

impl Leadership {
    fn search(&mut self, state: &State, desk: &mut Desk<'_>) {
        let known = state.collections_after(None).map(|(id, _)| *id);
        let marked = Vec::from_iter(known.filter(|id| state.is_on_demand(*id)));
        // The first ones are searched more often than the others.
        let among = desk.rng.index(marked.len().max(1)) + 1;
        let Some(&id) = marked.get(desk.rng.index(among)) else { return };
        let now = self.stamp(desk.now);
        let Demands { uses, searched, .. } = &mut self.own.demands;
        searched.insert(id, now);
        let heard = uses.entry(id).or_insert_with(|| Use::unheard(state, id, now));
        if desk.broken != Some(Broken::UnheardSearches) {
            heard.searched(state, now);
        }
    }

    /// Proposes what the planner decides. Returns a release that it must not have decided.
    fn round(&mut self, state: &State, desk: &mut Desk<'_>) -> Option<String> {
        let now = self.stamp(desk.now);
        let Demands { uses, traffic, searched, is_in_flight } = &mut self.own.demands;
        let loading = being_loaded(state);
        for id in residents(state) {
            let heard = uses.entry(id).or_insert_with(|| Use::unheard(state, id, now));
            heard.seen = if loading.contains(&id) { now } else { heard.seen };
        }
        let mut recent =
            Vec::from_iter(searched.iter().filter(|(_, at)| now.since(**at) < PATIENCE_MS));
        recent.sort_by_key(|(_, at)| **at);
        // The first collection keeps several searches running.
        let micros = |id: CollectionId| ROUND_MS * 8_000 / (id.0.max(1) * id.0.max(1));
        traffic.end_window(
            state,
            now,
            &recent.iter().map(|(id, _)| (**id, micros(**id))).collect(),
        );
        let wants = recent.iter().filter(|(id, _)| state.load(**id).is_none());
        let wants = wants.map(|(id, at)| Want::Search {
            collection: **id,
            caller: Text::cut("reader"),
            since: **at,
        });
        let demand =
            Demand { uses: uses.clone(), wants: wants.collect(), traffic: Some(traffic.clone()) };
        let (view, budget) =
            (View { state, term: self.term, now }, Budget { moves_max: desk.moves_max });
        let decided = if state.has_demand_marks() {
            plan_query_for(&view, &budget, &demand).demands
        } else {
            Vec::new()
        };
        let wrong = decided.iter().find(|it| takes_from_readers(state, it, searched, now));
        let wrong = wrong.map(|command| format!("at {now}, after {searched:?}: {command:?}"));
        let commands = decided.into_iter().map(QueryCommand::OnDemand).map(Command::Query);
        let commands = Vec::from_iter(commands);
        if !commands.is_empty() {
            *is_in_flight = true;
            self.propose("planner", commands, leader::Tag::Other(Tag::Round), desk);
        }
        wrong
    }
}

/// One that was searched a moment ago gives way only for a collection without the mark, or if it
/// has more than its share.
fn takes_from_readers(
    state: &State,
    command: &DemandCommand,
    searched: &BTreeMap<CollectionId, Timestamp>,
    now: Timestamp,
) -> bool {
    let DemandCommand::Decide { collection, decision: Decision::Release { cause, .. } } = command
    else {
        return false;
    };
    let min_idle_ms = state.number(Setting::OnDemandMinIdleMs);
    searched.get(collection).is_some_and(|at| now.since(*at) < min_idle_ms)
        && match cause {
            ReleaseCause::RoomFor(needy) | ReleaseCause::Displaced(needy) => {
                state.is_on_demand(*needy)
            }
            ReleaseCause::OverShare(_) => false,
            ReleaseCause::Idle => true,
        }
}
