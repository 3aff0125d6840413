//! The loop of both planners: plan when something is to be done, propose, wait for the outcome. One
//! decision is in flight at a time. What differs between channels and what query nodes serve is in
//! `channels` and `items`; the choices are the planner's, and apply judges them.

pub mod channels;
pub mod items;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures::future::OptionFuture;
use parking_lot::Mutex;
use planner::demand::{Demand, Obstacle};
use planner::{Budget, View};
use state::State;
use state::command::Command;
use state::epoch::{Revision, Timestamp};
use state::loads::demand::{self, DemandCommand};
use state::outcome::{Facts, Outcome, Refusal};
use state::serving::command::QueryCommand;
use tokio::time::{Instant, sleep};
use tracing::{debug, warn};

use super::demand::Demands;
use super::{LeaderTerm, Parts};
use crate::limits;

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

    /// Who waits for its plans, beside what the state says.
    fn demands(_leader: &LeaderTerm) -> Option<&Demands> {
        None
    }

    /// When to plan on this state: at once if that time has come; none: not before the state
    /// changes. Pure, so that the simulator goes by the same rule; cheap: asked at every change.
    /// `began` is when this leadership did.
    fn plan_at(state: &State, last: Option<&Look>, began: Timestamp) -> Option<Timestamp>;

    /// Chooses what is to be done next.
    fn plan(
        view: &View<'_>,
        budget: &Budget,
        demand: &Demand,
        cache: &mut Self::Cache,
    ) -> Plan<Self::Report>;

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
    /// Loads and releases of marked collections, which go into the log just before it.
    pub demands: Vec<DemandCommand>,
    /// What became of the first wants.
    pub obstacles: Vec<Option<Obstacle>>,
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
    let (planning, demands) = (P::of(&leader), P::demands(&leader));
    let mut views = parts.views.subscribe_beyond_keys();
    let began = parts.clock.stamp();
    let mut rests_until = began;
    let mut backoff = BACKOFF.0;
    let mut last: Option<Look> = None;
    loop {
        let state = views.state();
        let due = P::plan_at(&state, last.as_ref(), began);
        let due = due.into_iter().chain(demands.and_then(|it| it.plan_at(&state))).min();
        let (wake_at, now) = (due.map(|at| at.max(rests_until)), parts.clock.stamp());
        if wake_at.is_some_and(|at| at <= now) {
            let begun = Instant::now();
            let Some((plan, demand, planned)) = plan::<P>(&parts, &leader, &state).await else {
                return;
            };
            let Plan { decision, demands: decided, obstacles, report, wake_at } = plan;
            let (basis, is_idle) = (state.revision(), decision.is_none() && decided.is_empty());
            let rest = if is_idle { P::idle_rest(&state, planned) } else { Duration::ZERO };
            // A plan that would be the same at once must not keep a core busy.
            let wake_at = wake_at.map(|at| at.max(now.plus_ms(1)));
            last = Some(Look { state: Arc::new(state.without_keys()), at: now, wake_at });
            *planning.report.lock() = Some(Arc::new(report));
            drop(state);
            let (moves, balance_moves) =
                decision.as_ref().map_or((0, 0), |it| (it.moves, it.balance_moves));
            let outcomes = propose(&parts, &decided, decision).await;
            let (of_demands, of_decision) = outcomes.split_at(decided.len().min(outcomes.len()));
            if let Some(demands) = demands {
                count_demands(&parts.totals, demands, decided.iter().zip(of_demands));
                let refused = demands.answer(now, demand.wants.into_iter().zip(obstacles));
                parts.totals.demand_refusals.fetch_add(refused, Ordering::Relaxed);
            }
            let taken = of_decision.first().and_then(|it| count(&parts.totals, basis, moves, it));
            if let Some((revision, moves)) = taken {
                let (balance_moves, decided) =
                    (u64::try_from(balance_moves).unwrap_or(u64::MAX), begun.elapsed());
                planning.took(PlanTime { revision, moves, balance_moves, planned, decided });
            }
            if is_idle {
                rests_until =
                    parts.clock.stamp().plus_ms(rest.as_millis().try_into().unwrap_or(u64::MAX));
            } else if outcomes.iter().any(|it| matches!(it, Outcome::Accepted(_))) {
                backoff = BACKOFF.0;
            } else {
                last = None;
                sleep(backoff).await;
                backoff = (backoff * 2).min(BACKOFF.1);
            }
            continue;
        }
        drop(state);
        let wait = wake_at.map_or(REST, |at| parts.clock.until(at));
        tokio::select! {
            changed = views.changed() => if changed.is_err() { return },
            Some(()) = OptionFuture::from(demands.map(|it| it.asked.notified())) => {}
            () = sleep(wait.max(Duration::from_millis(1))) => {}
        }
    }
}

/// Plans off the async threads: a large state takes milliseconds.
async fn plan<P: Planner>(
    parts: &Parts,
    leader: &Arc<LeaderTerm>,
    state: &Arc<State>,
) -> Option<(Plan<P::Report>, Demand, Duration)> {
    parts.totals.rounds.fetch_add(1, Ordering::Relaxed);
    let (state, leader, now) = (Arc::clone(state), Arc::clone(leader), parts.clock.stamp());
    let (plan, demand, took) = net::host::spawn_blocking(move || {
        let (begun, view) = (Instant::now(), View { state: &state, term: leader.term, now });
        let demand = P::demands(&leader).map(|it| it.present(&state, now)).unwrap_or_default();
        let budget = Budget { moves_max: P::MOVES_MAX };
        let plan = P::plan(&view, &budget, &demand, &mut P::of(&leader).cache.lock());
        (plan, demand, begun.elapsed())
    })
    .await
    .ok()?;
    let us = u64::try_from(took.as_micros()).unwrap_or(u64::MAX);
    parts.totals.plan_us.fetch_add(us, Ordering::Relaxed);
    parts.totals.plan_max_us.fetch_max(us, Ordering::Relaxed);
    Some((plan, demand, took))
}

/// Returns the outcomes of the commands, in their order, as far as they were recorded.
async fn propose(
    parts: &Parts,
    demands: &[DemandCommand],
    decision: Option<Decision>,
) -> Vec<Outcome> {
    parts.totals.decisions.fetch_add(decision.is_some().into(), Ordering::Relaxed);
    let demands = demands.iter().map(|it| Command::Query(QueryCommand::OnDemand(it.clone())));
    let commands = demands.chain(decision.map(|it| it.command));
    let requests = Vec::from_iter(commands.map(|it| parts.request("planner", it)));
    let mut outcomes = Vec::new();
    // One large collection can displace thousands.
    for requests in requests.chunks(limits::BATCH_COMMANDS_MAX / 4) {
        match parts.record(requests.to_vec()).await {
            Ok(done) => outcomes.extend(done.outcomes),
            Err(error) => {
                warn!(%error, "a decision was not recorded");
                break;
            }
        }
    }
    outcomes
}

fn count_demands<'a>(
    totals: &Totals,
    demands: &Demands,
    decided: impl Iterator<Item = (&'a DemandCommand, &'a Outcome)>,
) {
    for (command, _) in decided.filter(|(_, outcome)| matches!(outcome, Outcome::Accepted(_))) {
        demands.note_decided(command);
        let DemandCommand::Decide { decision, .. } = command else { continue };
        let counter = match decision {
            demand::Decision::Load { .. } => &totals.demand_loads,
            demand::Decision::Release { .. } => &totals.demand_releases,
            demand::Decision::Scale { .. } => continue,
        };
        counter.fetch_add(1, Ordering::Relaxed);
    }
}

/// Counts a decision of so many moves. Returns its revision and the moves taken, if any were.
fn count(
    totals: &Totals,
    basis: Revision,
    moves: usize,
    outcome: &Outcome,
) -> Option<(Revision, u64)> {
    let refused = refused(outcome);
    let mut refusals = totals.refusals.lock();
    for refusal in &refused {
        *refusals.entry(refusal.reason()).or_default() += 1;
    }
    let Outcome::Accepted(receipt) = outcome else {
        debug!(%outcome, "a decision had no effect");
        return None;
    };
    let moves = moves.saturating_sub(refused.len());
    let moves = u64::try_from(moves).unwrap_or(u64::MAX);
    totals.moves.fetch_add(moves, Ordering::Relaxed);
    let lag = receipt.record.revision.0.saturating_sub(basis.0 + 1);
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
