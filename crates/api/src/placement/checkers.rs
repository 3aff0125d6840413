//! The stages of the planner that operators turn off and on: a fixed set, with what each left.

use planner::{QueryReport, QueryStage};
use proto::v1;
use state::State;
use state::overrides::switch::{CHECKERS, Checker};
use tonic::Status;

use crate::convert::catalog::at_most;
use crate::dated::Dated;
use crate::placement::pauses;

/// Numbers in one request.
const NUMBERS_MAX: usize = 256;
/// Lines of what a stage left.
const LINES_MAX: usize = 10;

const fn about(checker: Checker) -> &'static str {
    match checker {
        Checker::Channel => "assigns a node to channels that have none",
        Checker::Segment => "assigns a node to segments that have none",
        Checker::Balance => "evens out load; nodes are drained even while it is paused",
        Checker::Index => "loads indexes that were finished after their segment was loaded",
        Checker::Leader => "tells shard leaders what they do not know yet; cannot be paused",
    }
}

/// The checkers of these numbers, or all; a number that names none is told so.
///
/// # Errors
/// INVALID_ARGUMENT: too many numbers.
pub fn list(
    state: &State,
    numbers: &[u32],
    report: Option<&QueryReport>,
) -> Result<Vec<v1::Checker>, Status> {
    at_most("checker_ids", numbers.len(), NUMBERS_MAX)?;
    if numbers.is_empty() {
        return Ok(CHECKERS.into_iter().map(|checker| wire(state, checker, report)).collect());
    }
    let one = |number: &u32| match Checker::from_number(*number) {
        Some(checker) => wire(state, checker, report),
        None => v1::Checker { checker_id: *number, ..v1::Checker::default() },
    };
    Ok(numbers.iter().map(one).collect())
}

fn wire(state: &State, checker: Checker, report: Option<&QueryReport>) -> v1::Checker {
    let held = pauses::held(state, checker);
    let active = held.is_none();
    let pauses::Held { owner, reason, since_ms, until_ms } = held.unwrap_or_default();
    v1::Checker {
        checker_id: checker.number(),
        name: checker.name().to_owned(),
        active,
        found: true,
        about: about(checker).to_owned(),
        waiting: left(state, checker, report),
        reason,
        since_ms,
        owner,
        until_ms,
    }
}

/// What the last plan left in the stages of a checker, and why: its own stage first.
pub fn left(state: &State, checker: Checker, report: Option<&QueryReport>) -> Vec<String> {
    let calendar = state.calendar();
    let waiting = || report.into_iter().flat_map(|report| &report.waiting);
    let stages = stages(checker).iter();
    let mut mine =
        stages.flat_map(|stage| waiting().filter(move |waiting| waiting.stage == *stage));
    let mut lines: Vec<String> =
        mine.by_ref().take(LINES_MAX).map(|it| it.with_name(state).dated(&calendar)).collect();
    if let more @ 1.. = mine.count() {
        lines.push(format!("and {more} more"));
    }
    lines
}

/// The stages that belong to a checker. Each belongs to one.
const fn stages(checker: Checker) -> &'static [QueryStage] {
    match checker {
        Checker::Channel => &[QueryStage::Channels],
        Checker::Segment => &[QueryStage::Segments, QueryStage::Exhausted],
        Checker::Balance => &[
            QueryStage::Balance,
            QueryStage::Groups,
            QueryStage::Replicas,
            QueryStage::Pins,
            QueryStage::Drain,
        ],
        Checker::Index => &[QueryStage::Index],
        Checker::Leader => &[QueryStage::Leaders],
    }
}
