//! Data channels: which worker consumes which. [`plan`] says in which order the stages run; each is
//! bounded, and says in the report why it left what it left.

mod balance;
mod chosen;
mod deal;
mod drain;
mod explain;
mod forecast;
mod join;
mod level;
mod pchannel;
pub mod policy;
mod repair;
mod report;
mod spread;
pub(crate) mod targets;
mod trials;

use alloc::vec::Vec;

use state::decision::{Action, Basis, Decision, Move};
use state::ids::NodeId;
use state::limits;

pub use balance::{balance_due, moves_at_join};
pub use explain::{Considered, Explanation, Standing, Wait, WaitFor, explain};
pub use forecast::{Emptying, Forecast, Stay, Step, emptying, forecast_drain};
pub use report::{Choice, Report, Stage, Waiting, Why};
pub use targets::Constraint;

use crate::view::{Budget, Plan, View};
use targets::Targets;

/// Chooses what is to be done next on this state.
///
/// Pure: equal views and budgets give equal plans. Every move of the decision is accepted by
/// `State::apply` as long as nothing else is applied in between. Nothing to do is no decision.
#[must_use]
pub fn plan(view: &View<'_>, budget: &Budget) -> Plan {
    let mut report = Report::new(view);
    let mut targets = Targets::new(view);
    let moves_max = budget.moves_max.min(limits::MOVES_MAX);
    // First what has no owner, then nodes that are to be emptied, then what a node that joined is
    // to get, and only then what is merely uneven.
    let mut moves = repair::repair(view, &mut targets, moves_max, &mut report);
    let room = moves_max.saturating_sub(moves.len());
    moves.extend(drain::drain(view, &mut targets, room, &mut report));
    let room = drain::room(view).min(moves_max).saturating_sub(moves.len());
    moves.extend(join::join(view, &mut targets, room, &mut report));
    let room = drain::room(view).min(moves_max);
    let evened = balance::balance(view, &mut targets, room, moves.len(), &mut report);
    moves.extend(evened);
    moves.sort_by(|a, b| (rank(a), &a.channel).cmp(&(rank(b), &b.channel)));
    let basis = Basis { term: view.term, revision: view.state.revision() };
    let decision = (!moves.is_empty()).then_some(Decision { basis, moves, atomic: false });
    let wake_at = report.wake_at();
    Plan { decision, report, wake_at }
}

/// Order of the result: what gets an owner first, then what loses one; by node, then by name.
fn rank(chosen: &Move) -> (u8, NodeId) {
    match chosen.action {
        Action::Assign { to } => (0, to.node),
        Action::Move { from, .. } | Action::Release { from } => (1, from.node),
    }
}

/// The moves of a plan, empty when it has no decision.
#[must_use]
pub fn moves(plan: &Plan) -> &[Move] {
    plan.decision.as_ref().map_or(&[], |decision| &decision.moves)
}

/// An empty list that will hold at most `len` and `max` items.
fn list_for<T>(len: usize, max: usize) -> Vec<T> {
    Vec::with_capacity(len.min(max))
}
