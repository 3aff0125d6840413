//! When the leader plans which query nodes serve what, and what it then proposes.

use std::time::Duration;

use planner::demand::Demand;
use planner::{Budget, QueryPlan, QueryReport, Unsettled, View, has_query_work, plan_query_with};
use state::State;
use state::command::Command;
use state::decision::Cause;
use state::epoch::Timestamp;
use state::serving::command::QueryCommand;

use super::{Decision, Look, Plan, Planner, Planning};
use crate::leader::LeaderTerm;
use crate::leader::demand::Demands;
use crate::limits;

/// While something is to be done, a changed state is looked at this often: each acknowledgement
/// changes it, and a plan reads much.
const WORK_MS: u64 = 10;
/// Or this often, if no more than so many replicas lack anything and a search waits for one.
const AWAITED_MS: u64 = 1;
const AWAITED_MAX: usize = 4;
/// Else this often: for groups and replicas that could be shared out otherwise, for balance.
const LOOK_MS: u64 = 100;
/// But so many items need a further millisecond: a look at a million takes 80 ms.
const ITEMS_PER_MS: u64 = 2_000;
/// After a plan that could do nothing for what waits, the next one waits so many times as long as
/// it took: something that cannot be placed for days must not keep a core busy.
const IDLE_RESTS: u32 = 4;

/// The planner of replicas, and of the channels and segments in them.
#[derive(Debug)]
pub struct Items;

impl Planner for Items {
    type Report = QueryReport;
    type Cache = Unsettled;
    const MOVES_MAX: usize = limits::QUERY_MOVES_MAX;

    fn of(leader: &LeaderTerm) -> &Planning<Self> {
        &leader.item_planning
    }

    fn demands(leader: &LeaderTerm) -> Option<&Demands> {
        Some(&leader.demands)
    }

    /// Where nothing is to be done, the first plan of a leadership leaves the processors to the
    /// nodes that come back and to clients that waited for a leader.
    fn plan_at(state: &State, last: Option<&Look>, began: Timestamp) -> Option<Timestamp> {
        let pause = u64::try_from(state.item_count()).unwrap_or(u64::MAX) / ITEMS_PER_MS;
        let Some(last) = last else {
            return Some(if has_query_work(state) { state.now() } else { began.plus_ms(pause) });
        };
        if state.same_query_side(&last.state) {
            return last.wake_at;
        }
        if has_query_work(state) {
            let is_awaited =
                |id| state.replica(id).is_some_and(|it| state.is_on_demand(it.collection));
            let is_awaited = state.lacking().take(AWAITED_MAX).any(is_awaited)
                && state.lacking().nth(AWAITED_MAX).is_none();
            return Some(last.at.plus_ms(if is_awaited { AWAITED_MS } else { WORK_MS }));
        }
        Some(last.at.plus_ms(LOOK_MS.max(pause)))
    }

    fn plan(
        view: &View<'_>,
        budget: &Budget,
        demand: &Demand,
        cache: &mut Unsettled,
    ) -> Plan<QueryReport> {
        let plan = plan_query_with(view, budget, demand, cache);
        let decision = match (plan.arrangement, plan.decision) {
            (Some(arrangement), _) => Some(Decision {
                moves: arrangement.steps.len(),
                balance_moves: 0,
                command: Command::Query(QueryCommand::Arrange(arrangement)),
            }),
            (None, Some(decision)) => Some(Decision {
                moves: decision.moves.len(),
                balance_moves: {
                    decision.moves.iter().filter(|chosen| chosen.cause == Cause::Balance).count()
                },
                command: Command::Query(QueryCommand::Place(decision)),
            }),
            (None, None) => None,
        };
        let QueryPlan { demands, obstacles, report, wake_at, .. } = plan;
        Plan { decision, demands, obstacles, report, wake_at }
    }

    fn idle_rest(state: &State, planned: Duration) -> Duration {
        if has_query_work(state) { planned * IDLE_RESTS } else { Duration::ZERO }
    }
}
