//! Memory in use as balancing sees it: converted to the sizes of the catalogue, so that what a move
//! will change can be foreseen even where segments take a multiple of their stated size.

use alloc::vec::Vec;

use state::State;
use state::decision::Cause;
use state::epoch::Timestamp;
use state::ids::{GroupName, NodeId};
use state::settings::Setting;

use crate::serving::report::QueryWhy;

/// What the nodes of a state have reported.
#[derive(Debug, Clone, Copy)]
pub(in crate::serving) struct Reported<'a> {
    state: &'a State,
    /// The median over the nodes: one that reports nonsense does not set it.
    size_percent: u64,
}

impl<'a> Reported<'a> {
    pub(in crate::serving) fn new(state: &'a State) -> Self {
        let trends = state.nodes().filter_map(|node| state.trend(node.node));
        let mut sizes = Vec::from_iter(trends.map(|trend| trend.size_percent));
        sizes.sort_unstable();
        Self {
            state,
            size_percent: sizes
                .get(sizes.len().saturating_sub(1) / 2)
                .copied()
                .unwrap_or(100)
                .max(100),
        }
    }

    /// Real bytes in the sizes of the catalogue.
    pub(in crate::serving) const fn converted(&self, bytes: u64) -> u64 {
        bytes.saturating_mul(100) / self.size_percent
    }

    /// What the node uses once it holds items of this size, converted.
    pub(in crate::serving) fn used_with(&self, node: NodeId, held: u64) -> u64 {
        let Some(usage) = self.state.usage(node) else { return held };
        let retained = self.state.trend(node).map_or(0, |trend| trend.retained);
        let used = self.converted(usage.used.saturating_sub(retained));
        used.saturating_add(held).saturating_sub(usage.held)
    }
}

/// Why the node's figure does not count yet. One that keeps flapping never does.
pub(in crate::serving) fn unsettled(
    state: &State,
    node: NodeId,
    now: Timestamp,
) -> Option<QueryWhy> {
    let until = state.trend(node)?.jumped_at?.plus_ms(state.number(Setting::BalanceReportSettleMs));
    let counts = match state.balancer() {
        "weighted" => state.flag(Setting::BalanceByReports),
        other => other == "memory_rate",
    };
    (counts && now < until).then_some(QueryWhy::MemoryJumped { until })
}

/// Until when busy items that balancing has moved wait for their new nodes to confirm their loads.
/// A node that overstates every load looks relieved until then, and would be filled up again.
pub(in crate::serving) fn unconfirmed_until(state: &State, group: &GroupName) -> Option<Timestamp> {
    let busy = state.flag(Setting::BalanceByReports).then(|| state.busy_items())?;
    let here = busy.filter(|key| state.replica(key.replica).is_some_and(|it| it.group == *group));
    let moved = here.filter_map(|key| state.item(key)).filter(|item| item.cause == Cause::Balance);
    Some(moved.map(|item| item.since).max()?.plus_ms(state.number(Setting::BalanceReportSettleMs)))
}
