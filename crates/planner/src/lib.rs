//! Quorate's planner: a pure function from a state to decisions, run by the leader outside the log.
//!
//! It has two halves. [`channels`] gives data channels to workers: [`plan`] runs its stages
//! `repair`, `drain`, `join` and `balance`. [`serving`] gives what collections serve to query
//! nodes: [`plan_query`] runs `groups` and `replicas`, and when nobody has to change places any
//! more, one `round` over all `needs`. [`demand`] has what it is told of searches.
//!
//! Each stage and each need reports why it left what it left.
#![no_std]
#![warn(missing_docs)]
#![warn(clippy::expect_used, clippy::float_arithmetic, clippy::indexing_slicing)]

extern crate alloc;

pub mod channels;
pub mod demand;
pub mod serving;
mod view;

pub use channels::{
    Choice, Considered, Constraint, Emptying, Explanation, Forecast, Report, Stage, Standing, Stay,
    Step, Wait, WaitFor, Waiting, Why, balance_due, emptying, explain, forecast_drain, moves,
    moves_at_join, plan,
};
pub use serving::{
    Asked, Filled, ItemCandidate, ItemExplanation, LoadWait, Outlook, Pace, QueryPlan, QueryReport,
    QueryStage, QueryWaiting, QueryWhy, Shifted, Unsettled, WaitCause, bytes_without_room,
    explain_hand_over, explain_item, explain_load, explain_suspect, foresee, group_to_join,
    has_query_work, old_nodes, outlook, plan_query, plan_query_for, plan_query_with,
    unreadable_without,
};
pub use view::{Budget, Plan, View};
