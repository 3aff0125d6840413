//! What collections serve: which query node has which channels and segments. First who belongs
//! where (`groups`, `replicas`), and once that is settled, where items go (`round`).

mod balance;
pub mod balancers;
mod evict;
mod explain;
mod explain_load;
pub mod group_recovery;
mod groups;
mod leaders;
mod ledger;
pub mod members;
mod needs;
mod outlook;
mod refused;
mod remedy;
mod replicas;
mod report;
mod round;
mod stalls;
mod stops;
mod unit;
mod unsettled;
mod zones;

use alloc::vec::Vec;

use state::State;
use state::decision::Basis;
use state::epoch::Timestamp;
use state::items::decision::{Arrangement, ItemDecision};
use state::limits;
use state::loads::demand::DemandCommand;
use state::node::Role;

pub use balance::old_nodes;
pub use explain::{ItemCandidate, ItemExplanation, explain_item};
pub use explain_load::{LoadWait, WaitCause, explain_load};
pub use outlook::{Asked, Filled, Outlook, Pace, Shifted, outlook};
pub use remedy::group_to_join;
pub use report::{QueryReport, QueryStage, QueryWaiting, QueryWhy};
pub use stalls::{bytes_without_room, explain_hand_over, explain_suspect};
pub use stops::unreadable_without;
pub use unsettled::Unsettled;

use crate::demand::{Demand, Obstacle};
use crate::view::{Budget, View};
use needs::trial;
use round::Round;

/// What is to be done on the query side, and why.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct QueryPlan {
    /// Who belongs where; to be decided before anything else.
    pub arrangement: Option<Arrangement>,
    /// Loads and releases of marked collections, to be applied in this order before `decision`.
    pub demands: Vec<DemandCommand>,
    /// For the first of the wants, in their order, what keeps each from being met.
    pub obstacles: Vec<Option<Obstacle>>,
    /// Where items go. None while there is an arrangement: it would change what this rests on.
    pub decision: Option<ItemDecision>,
    /// Every non-choice.
    pub report: QueryReport,
    /// The earliest time at which a plan on the same state would differ because a cool-down ended.
    pub wake_at: Option<Timestamp>,
}

/// Chooses what is to be done next on the query side of this state.
///
/// Pure: equal views and budgets give equal plans. What it chooses is accepted by `State::apply` as
/// long as nothing else is applied in between. Nothing to do is neither arrangement nor decision.
#[must_use]
pub fn plan_query(view: &View<'_>, budget: &Budget) -> QueryPlan {
    plan_query_for(view, budget, &Demand::default())
}

/// The same with what the leader knows of searches.
#[must_use]
pub fn plan_query_for(view: &View<'_>, budget: &Budget, demand: &Demand) -> QueryPlan {
    plan(view, budget, demand, &Unsettled::all(view.state))
}

/// The same plan, at the cost of what has changed since `unsettled` was last passed.
#[must_use]
pub fn plan_query_with(
    view: &View<'_>,
    budget: &Budget,
    demand: &Demand,
    unsettled: &mut Unsettled,
) -> QueryPlan {
    unsettled.follow(view);
    plan(view, budget, demand, unsettled)
}

/// What would keep the wants from being met, if nothing else needed a node.
#[must_use]
pub fn foresee(view: &View<'_>, demand: &Demand) -> Vec<Option<Obstacle>> {
    let mut report = QueryReport::new(view.state.revision(), view.time());
    needs::on_demand::admit(&mut Round::new(view, demand, 0, &mut report), &demand.wants)
}

fn plan(view: &View<'_>, budget: &Budget, demand: &Demand, unsettled: &Unsettled) -> QueryPlan {
    let moves_max = budget.moves_max.min(limits::MOVES_MAX);
    let mut report = QueryReport::new(view.state.revision(), view.time());
    let basis = Basis { term: view.term, revision: view.state.revision() };
    let mut steps = trial::verdicts(view, &mut report);
    if steps.is_empty() {
        steps = groups::groups(view, &mut report);
    }
    if steps.is_empty() {
        steps = replicas::replicas(view, unsettled, moves_max, &mut report);
    }
    if !steps.is_empty() {
        steps.truncate(moves_max);
        let arrangement = Some(Arrangement { basis, steps });
        let (demands, obstacles, decision, wake_at) = Default::default();
        return QueryPlan { arrangement, demands, obstacles, decision, report, wake_at };
    }
    let mut round = Round::new(view, demand, moves_max, &mut report);
    let obstacles = round.run(unsettled, demand);
    let (moves, demands) = (round.moves, round.eviction.commands);
    let decision = (!moves.is_empty()).then_some(ItemDecision { basis, moves });
    report.waiting.sort_by_key(|it| it.stage);
    let wake_at = report.wake_at();
    QueryPlan { arrangement: None, demands, obstacles, decision, report, wake_at }
}

/// Whether the stages could have anything to do on this state; cheap, asked at every change.
#[must_use]
pub fn has_query_work(state: &State) -> bool {
    state.lacking().next().is_some()
        || state.unindexed().next().is_some()
        || state.suspects().any(|(item, it)| trial::lapses_at(state, *item, it).is_some())
        || state.nodes().any(|node| {
            let joins = state.may_join(node);
            node.registration.role == Role::Query
                && ((joins && state.group_of(node.node).is_none())
                    || (!joins && state.node_items(node.node).is_some()))
        })
}
