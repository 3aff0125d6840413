//! What collections serve: which query node has which channels and segments. Stages in fixed order:
//! who belongs where (`groups`, `replicas`), then where items go (`returns`, `trials`, `tenants`,
//! `channels`, `segments`, `index`, `pins`, `drain`, `balance`). Each says why it left the rest.

mod balance;
pub mod balancers;
mod channels;
mod drain;
mod even_out;
mod explain;
mod explain_load;
pub mod group_recovery;
mod groups;
mod index;
pub mod members;
mod nodes;
mod outlook;
mod pins;
mod potential;
mod refused;
mod remedy;
mod replicas;
mod report;
mod reported;
mod returns;
mod segments;
mod settled;
mod stalls;
mod stops;
mod tenants;
mod trials;
mod unsettled;
mod urgent;
mod zones;

use alloc::vec::Vec;

use state::State;
use state::decision::Basis;
use state::decision::Cause;
use state::epoch::Timestamp;
use state::items::decision::{Arrangement, ItemDecision, ItemMove};
use state::limits;
use state::node::Role;
use state::settings::Setting;

pub use balance::old_nodes;
pub use explain::{ItemCandidate, ItemExplanation, explain_item};
pub use explain_load::{LoadWait, WaitCause, explain_load};
pub use outlook::{Asked, Filled, Outlook, Pace, Shifted, outlook};
pub use remedy::group_to_join;
pub use report::{QueryReport, QueryStage, QueryWaiting, QueryWhy};
pub use stalls::{bytes_without_room, explain_hand_over, explain_suspect};
pub use stops::unreadable_without;
pub(crate) use tenants::Small;
pub use unsettled::Unsettled;

use crate::view::{Budget, View};
use nodes::Nodes;

/// What is to be done on the query side, and why.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct QueryPlan {
    /// Who belongs where; to be decided before anything else.
    pub arrangement: Option<Arrangement>,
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
    plan(view, budget, &Unsettled::all(view.state))
}

/// The same plan, at the cost of what has changed since `unsettled` was last passed.
#[must_use]
pub fn plan_query_with(view: &View<'_>, budget: &Budget, unsettled: &mut Unsettled) -> QueryPlan {
    unsettled.follow(view);
    plan(view, budget, unsettled)
}

fn plan(view: &View<'_>, budget: &Budget, unsettled: &Unsettled) -> QueryPlan {
    let moves_max = budget.moves_max.min(limits::MOVES_MAX);
    let mut report = QueryReport::new(view.state.revision(), view.time());
    let basis = Basis { term: view.term, revision: view.state.revision() };
    let mut steps = trials::verdicts(view, &mut report);
    if steps.is_empty() {
        steps = groups::groups(view, &mut report);
    }
    if steps.is_empty() {
        steps = replicas::replicas(view, unsettled, moves_max, &mut report);
    }
    if !steps.is_empty() {
        steps.truncate(moves_max);
        let arrangement = Some(Arrangement { basis, steps });
        return QueryPlan { arrangement, decision: None, report, wake_at: None };
    }
    let mut second_report = report.clone();
    let mut moves = items(view, unsettled, moves_max, false, &mut report);
    if drain::is_starved(view.state, &moves, &report) {
        let second = items(view, unsettled, moves_max, true, &mut second_report);
        if second.iter().any(|it| it.cause == Cause::Drain) {
            moves = second;
        }
    }
    let decision = (!moves.is_empty()).then_some(ItemDecision { basis, moves });
    let wake_at = report.wake_at();
    QueryPlan { arrangement: None, decision, report, wake_at }
}

/// Whether the stages could have anything to do on this state; cheap, asked at every change.
#[must_use]
pub fn has_query_work(state: &State) -> bool {
    state.lacking().next().is_some()
        || state.unindexed().next().is_some()
        || state.suspects().any(|(item, it)| trials::lapses_at(state, *item, it).is_some())
        || state.nodes().any(|node| {
            let joins = state.may_join(node);
            node.registration.role == Role::Query
                && ((joins && state.group_of(node.node).is_none())
                    || (!joins && state.node_items(node.node).is_some()))
        })
}

fn items(
    view: &View<'_>,
    unsettled: &Unsettled,
    moves_max: usize,
    drains_first: bool,
    report: &mut QueryReport,
) -> Vec<ItemMove> {
    let mut nodes = Nodes::new(view);
    let mut moves = returns::returns(view, &mut nodes, moves_max, report);
    let room = moves_max.saturating_sub(moves.len());
    moves.extend(trials::trials(view, &mut nodes, room, report));
    let room = moves_max.saturating_sub(moves.len());
    moves.extend(tenants::tenants(view.state, &mut nodes, room, report));
    let room = moves_max.saturating_sub(moves.len());
    moves.extend(channels::channels(view, &mut nodes, room, report));
    let room = moves_max.saturating_sub(moves.len());
    if drains_first {
        moves.extend(drain::one_replica(view, unsettled, &mut nodes, room.min(moves_left(view))));
    }
    let room = moves_max.saturating_sub(moves.len());
    moves.extend(segments::segments(view, &mut nodes, room, report));
    channels::leaders(view, unsettled, report);
    let room = moves_max.saturating_sub(moves.len());
    moves.extend(index::index(view, &mut nodes, room, report));
    nodes.report_exhausted(report);
    if drains_first {
        return moves;
    }
    let room = moves_max.saturating_sub(moves.len()).min(moves_left(view));
    moves.extend(pins::pins(view, &mut nodes, room, report));
    let room = moves_max.saturating_sub(moves.len()).min(moves_left(view));
    // Nodes that are leaving are always emptied, others only if there is no more urgent work.
    let only_leaving = !moves.is_empty();
    moves.extend(drain::drain(view, unsettled, &mut nodes, room, only_leaving, report));
    let room = moves_max.saturating_sub(moves.len()).min(moves_left(view));
    if moves.is_empty() {
        moves.extend(balance::balance(view, unsettled, &mut nodes, room, report));
    }
    moves
}

/// How many more items may be on the way because of drain and balance.
fn moves_left(view: &View<'_>) -> usize {
    let max = view.state.number(Setting::ItemMovesMax);
    let left = max.saturating_sub(u64::from(view.state.items_moving()));
    usize::try_from(left).unwrap_or(usize::MAX)
}
