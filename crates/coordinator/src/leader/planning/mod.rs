//! The loop of both planners: plan when something is to be done, propose, wait for the outcome. One
//! decision is in flight at a time. What differs between channels and what query nodes serve is in
//! `channels` and `items`; the choices are the planner's, and apply judges them.

pub mod channels;
pub mod items;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use planner::{Budget, View};
use state::State;
use state::command::Command;
use state::epoch::{Revision, Timestamp};
use state::outcome::{Facts, Outcome, Refusal};
use tokio::time::{Instant, sleep};
use tracing::{debug, warn};

use super::{LeaderTerm, Parts};

/// Back-off after every move of a decision was refused: first, longest.
const BACKOFF: (Duration, Duration) = (Duration::from_millis(10), Duration::from_secs(1));
/// Without anything to wake for, look again after this long; a change of the state wakes earlier.
const REST: Duration = Duration::from_secs(3_600);
/// Decisions whose times are kept.
const TIMES_KEPT: usize = 64;

/// One of the two planners, as the loop needs it.
pub trait Planner: Sized + 'static {
    /// What it says of its choices.
    type Report: Send + Sync + 'static;
    /// What spares its next plan work, without changing it.
    type Cache: std::fmt::Debug + Default + Send + 'static;
    /// Moves in one decision.
    const MOVES_MAX: usize;

    /// Its part of a leadership.
    fn of(leader: &LeaderTerm) -> &Planning<Self>;

    /// When to plan on this state: at once if that time has come; none: not before the state
    /// changes. Pure, so that the simulator goes by the same rule; cheap: asked at every change.
    /// `began` is when this leadership did.
    fn plan_at(state: &State, last: Option<&Look>, began: Timestamp) -> Option<Timestamp>;

    /// Chooses what is to be done next.
    fn plan(view: &View<'_>, budget: &Budget, cache: &mut Self::Cache) -> Plan<Self::Report>;

    /// How long to leave the planner alone after a plan that took `planned` and found nothing that
    /// can be done.
    fn idle_rest(_state: &State, _planned: Duration) -> Duration {
        Duration::ZERO
    }
}

/// What a planner chose.
#[derive(Debug)]
pub struct Plan<R> {
    /// To be proposed as it is; none: there is nothing to do.
    pub decision: Option<Decision>,
    /// Every choice and every non-choice.
    pub report: R,
    /// The earliest time at which a plan on the same state would differ.
    pub wake_at: Option<Timestamp>,
}

/// A decision on its way to the log.
#[derive(Debug)]
pub struct Decision {
    /// The command.
    pub command: Command,
    /// Moves in it.
    pub moves: usize,
    /// Moves among them that are made only to even out load.
    pub balance_moves: usize,
}

/// The last plan that was made.
#[derive(Debug, Clone)]
pub struct Look {
    /// The state it was made on. Without its keys, whose old values it would keep in memory.
    pub state: Arc<State>,
    /// When it was made.
    pub at: Timestamp,
    /// When time alone makes the next one differ.
    pub wake_at: Option<Timestamp>,
}

/// What a planner said and did during one leadership.
#[derive(Debug)]
pub struct Planning<P: Planner> {
    report: Mutex<Option<Arc<P::Report>>>,
    times: Mutex<VecDeque<PlanTime>>,
    cache: Mutex<P::Cache>,
}

/// How long one decision took.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PlanTime {
    /// Revision of the decision.
    pub revision: Revision,
    /// Moves that were taken.
    pub moves: u64,
    /// Moves among those planned that were made only to even out load.
    pub balance_moves: u64,
    /// Time of the planner.
    pub planned: Duration,
    /// From the beginning of the plan until the decision was applied here.
    pub decided: Duration,
}

impl<P: Planner> Default for Planning<P> {
    fn default() -> Self {
        Self { report: Mutex::default(), times: Mutex::default(), cache: Mutex::default() }
    }
}

impl<P: Planner> Planning<P> {
    /// The last report.
    #[must_use]
    pub fn report(&self) -> Option<Arc<P::Report>> {
        self.report.lock().clone()
    }

    /// The last decisions, oldest first.
    #[must_use]
    pub fn times(&self) -> Vec<PlanTime> {
        self.times.lock().iter().copied().collect()
    }

    fn took(&self, time: PlanTime) {
        let mut times = self.times.lock();
        if times.len() >= TIMES_KEPT {
            times.pop_front();
        }
        times.push_back(time);
    }
}

/// Totals over all leaderships of this process.
#[derive(Debug, Default)]
pub struct Totals {
    /// Rounds of planning.
    pub rounds: AtomicU64,
    /// Decisions proposed.
    pub decisions: AtomicU64,
    /// Moves taken.
    pub moves: AtomicU64,
    /// Moves refused, by reason.
    pub refusals: Mutex<BTreeMap<&'static str, u64>>,
    /// Revisions that were applied between planning and judging, added up.
    pub lag_revisions: AtomicU64,
    /// Microseconds spent planning, added up.
    pub plan_us: AtomicU64,
    /// Microseconds of the longest plan.
    pub plan_max_us: AtomicU64,
    /// Collections loaded on demand.
    pub demand_loads: AtomicU64,
    /// Cold collections released.
    pub demand_releases: AtomicU64,
    /// Loads on demand that were refused.
    pub demand_refusals: AtomicU64,
}

/// The duty: plans on every change that leaves work, proposes, waits for the outcome.
pub async fn run<P: Planner>(parts: Parts, leader: Arc<LeaderTerm>) {
    let planning = P::of(&leader);
    let mut views = parts.views.subscribe_beyond_keys();
    let began = parts.clock.stamp();
    let mut rests_until = began;
    let mut backoff = BACKOFF.0;
    let mut last: Option<Look> = None;
    loop {
        let state = views.state();
        let due = P::plan_at(&state, last.as_ref(), began);
        let mut wake_at = due.map(|at| at.max(rests_until));
        let now = parts.clock.stamp();
        if wake_at.is_some_and(|at| at <= now) {
            let begun = Instant::now();
            let Some((plan, planned)) = plan::<P>(&parts, &leader, &state).await else { return };
            wake_at = plan.wake_at;
            last = Some(Look { state: Arc::new(state.without_keys()), at: now, wake_at });
            *planning.report.lock() = Some(Arc::new(plan.report));
            if let Some(decision) = plan.decision {
                let balance_moves = u64::try_from(decision.balance_moves).unwrap_or(u64::MAX);
                if let Some((revision, moves)) = propose(&parts, &state, decision).await {
                    let decided = begun.elapsed();
                    planning.took(PlanTime { revision, moves, balance_moves, planned, decided });
                    backoff = BACKOFF.0;
                } else {
                    last = None;
                    sleep(backoff).await;
                    backoff = (backoff * 2).min(BACKOFF.1);
                }
                continue;
            }
            let rest_ms = P::idle_rest(&state, planned).as_millis();
            let rest_ms = u64::try_from(rest_ms).unwrap_or(u64::MAX);
            rests_until = parts.clock.stamp().plus_ms(rest_ms);
        }
        drop(state);
        let wait = wake_at.map_or(REST, |at| parts.clock.until(at));
        tokio::select! {
            changed = views.changed() => if changed.is_err() { return },
            () = sleep(wait.max(Duration::from_millis(1))) => {}
        }
    }
}

/// Plans off the async threads: a large state takes milliseconds.
async fn plan<P: Planner>(
    parts: &Parts,
    leader: &Arc<LeaderTerm>,
    state: &Arc<State>,
) -> Option<(Plan<P::Report>, Duration)> {
    parts.totals.rounds.fetch_add(1, Ordering::Relaxed);
    let (state, leader, now) = (Arc::clone(state), Arc::clone(leader), parts.clock.stamp());
    let (plan, took) = net::host::spawn_blocking(move || {
        let begun = Instant::now();
        let budget = Budget { moves_max: P::MOVES_MAX };
        let plan = P::plan(
            &View { state: &state, term: leader.term, now },
            &budget,
            &mut P::of(&leader).cache.lock(),
        );
        (plan, begun.elapsed())
    })
    .await
    .ok()?;
    let us = u64::try_from(took.as_micros()).unwrap_or(u64::MAX);
    parts.totals.plan_us.fetch_add(us, Ordering::Relaxed);
    parts.totals.plan_max_us.fetch_max(us, Ordering::Relaxed);
    Some((plan, took))
}

/// Proposes a decision; its revision and the moves taken, if any were.
async fn propose(parts: &Parts, basis: &State, decision: Decision) -> Option<(Revision, u64)> {
    let totals = &parts.totals;
    totals.decisions.fetch_add(1, Ordering::Relaxed);
    let done = match parts.record(vec![parts.request("planner", decision.command)]).await {
        Ok(done) => done,
        Err(error) => {
            warn!(%error, "a decision was not recorded");
            return None;
        }
    };
    let outcome = done.outcomes.first()?;
    let refused = refused(outcome);
    let mut refusals = totals.refusals.lock();
    for refusal in &refused {
        *refusals.entry(refusal.reason()).or_default() += 1;
    }
    let Outcome::Accepted(receipt) = outcome else {
        debug!(%outcome, "a decision had no effect");
        return None;
    };
    let moves = decision.moves.saturating_sub(refused.len());
    let moves = u64::try_from(moves).unwrap_or(u64::MAX);
    totals.moves.fetch_add(moves, Ordering::Relaxed);
    let lag = receipt.record.revision.0.saturating_sub(basis.revision().0 + 1);
    totals.lag_revisions.fetch_add(lag, Ordering::Relaxed);
    Some((receipt.record.revision, moves))
}

/// Why moves and steps were not taken.
fn refused(outcome: &Outcome) -> Vec<Refusal> {
    match outcome {
        Outcome::Accepted(receipt) => {
            let moves = receipt.refused.iter().map(|refused| refused.refusal);
            let items = receipt.refused_items.iter().map(|refused| refused.refusal);
            let steps = receipt.refused_steps.iter().map(|refused| refused.refusal);
            moves.chain(items).chain(steps).collect()
        }
        Outcome::NoChange(Facts::AllRefused(refused)) => {
            refused.iter().map(|refused| refused.refusal).collect()
        }
        Outcome::NoChange(Facts::AllItemsRefused(refused)) => {
            refused.iter().map(|refused| refused.refusal).collect()
        }
        Outcome::NoChange(Facts::AllStepsRefused(refused)) => {
            refused.iter().map(|refused| refused.refusal).collect()
        }
        Outcome::NoChange(_) | Outcome::Rejected(_) => Vec::new(),
    }
}
