//! When the leader plans where data channels go, and what it then proposes.

use planner::demand::Demand;
use planner::{Budget, Report, View, balance_due, moves_at_join};
use state::State;
use state::command::Command;
use state::decision::{Cause, Move};
use state::epoch::Timestamp;
use state::node::NodeStatus;

use super::{Decision, Look, Plan, Planner, Planning};
use crate::leader::LeaderTerm;
use crate::limits;

/// While nothing else is to be done, a changed state is looked at for uneven load, and for nodes
/// that joined, this often.
const LOOK_MS: u64 = 100;

/// The planner of data channels.
#[derive(Debug)]
pub struct Channels;

impl Planner for Channels {
    type Report = Report;
    type Cache = ();
    const MOVES_MAX: usize = limits::DECISION_MOVES_MAX;

    fn of(leader: &LeaderTerm) -> &Planning<Self> {
        &leader.channel_planning
    }

    /// A steady stream of commits does not make it plan each time.
    fn plan_at(state: &State, last: Option<&Look>, _began: Timestamp) -> Option<Timestamp> {
        if let Some(last) = last.filter(|last| last.state.revision() == state.revision()) {
            return last.wake_at;
        }
        if has_work(state) {
            return Some(state.now());
        }
        let due = if moves_at_join(state) { state.now() } else { balance_due(state)? };
        Some(last.map_or(due, |last| due.max(last.at.plus_ms(LOOK_MS))))
    }

    fn plan(view: &View<'_>, budget: &Budget, _: &Demand, (): &mut ()) -> Plan<Report> {
        let plan = planner::plan(view, budget);
        let decision = plan.decision.map(|decision| {
            let balance = |chosen: &&Move| chosen.cause == Cause::Balance;
            let balance_moves = decision.moves.iter().filter(balance).count();
            let moves = decision.moves.len();
            Decision { command: Command::Place(decision), moves, balance_moves }
        });
        let (demands, obstacles) = Default::default();
        Plan { decision, demands, obstacles, report: plan.report, wake_at: plan.wake_at }
    }
}

/// Whether the planner could have anything urgent to do.
fn has_work(state: &State) -> bool {
    state.buffered().next().is_some()
        || state.frozen_names().next().is_some()
        || state.nodes().any(|node| node.status == NodeStatus::Stopping)
}
