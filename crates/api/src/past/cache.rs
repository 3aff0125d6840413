//! Which past states stay in memory. They share what did not change between them.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use coordinator::history::ended::EndedSessions;
use coordinator::view::View;
use memory::{Budget, Reader};
use state::State;
use state::epoch::Revision;
use tokio::time::Instant;

/// How long a moment stays after it was last asked for.
const MOMENT_IDLE: Duration = Duration::from_secs(60);
/// Their memory is the budget's concern.
const MOMENTS_MAX: usize = 16;
const CHECKPOINTS_MAX: usize = 32;

/// All that a read of one revision may see.
#[derive(Debug)]
pub(super) struct Moment {
    pub(super) view: View,
    pub(super) ended: EndedSessions,
}

#[derive(Debug, Default)]
pub(super) struct Cache {
    /// The least recently used first.
    moments: VecDeque<(Instant, Arc<Moment>)>,
    /// Where a replay can begin: the state after a whole log entry, by its index.
    pub(super) checkpoints: BTreeMap<u64, Arc<State>>,
    /// For all of them, and for the replay that adds to them.
    reader: Option<Arc<Reader>>,
}

impl Cache {
    /// To be taken before the view from which a state is made.
    pub(super) fn reader(&mut self, budget: &Budget) -> Arc<Reader> {
        Arc::clone(self.reader.get_or_insert_with(|| Arc::new(budget.reader())))
    }

    pub(super) fn present_reader(&self) -> Option<Arc<Reader>> {
        self.reader.clone()
    }

    /// None: it was emptied since that reader was taken, or is about to be.
    pub(super) fn of(&mut self, reader: &Arc<Reader>) -> Option<&mut Self> {
        let is_own = self.reader.as_ref().is_some_and(|own| Arc::ptr_eq(own, reader));
        (is_own && !reader.is_ended()).then_some(self)
    }

    pub(super) fn moment(&mut self, revision: Revision) -> Option<Arc<Moment>> {
        let at = self.moments.iter().position(|(_, it)| it.view.state.revision() == revision)?;
        let (_, moment) = self.moments.remove(at)?;
        self.keep(&moment);
        Some(moment)
    }

    pub(super) fn keep(&mut self, moment: &Arc<Moment>) {
        self.moments.push_back((Instant::now(), Arc::clone(moment)));
    }

    /// Takes out what is beyond the bounds, idle, or before `floor`, after which the log begins.
    /// Freeing it takes time, so that is left to the caller.
    pub(super) fn trim(&mut self, floor: u64) -> Self {
        let idle = self.moments.partition_point(|(used, _)| used.elapsed() >= MOMENT_IDLE);
        let surplus = self.moments.len().saturating_sub(MOMENTS_MAX);
        let moments = self.moments.drain(..idle.max(surplus)).collect();
        let usable = self.checkpoints.split_off(&floor);
        let mut checkpoints = std::mem::replace(&mut self.checkpoints, usable);
        while self.checkpoints.len() > CHECKPOINTS_MAX {
            let spare = self.most_crowded().and_then(|at| self.checkpoints.remove_entry(&at));
            checkpoints.extend(spare.or_else(|| self.checkpoints.pop_first()));
        }
        Self { moments, checkpoints, reader: None }
    }

    /// The checkpoint whose loss leaves the smallest gap; never the first or the last.
    fn most_crowded(&self) -> Option<u64> {
        let places = || self.checkpoints.iter().map(|(index, state)| (*index, state.revision().0));
        let threes = places().zip(places().skip(1)).zip(places().skip(2));
        let gaps = threes.map(|((before, it), after)| (after.1.saturating_sub(before.1), it.0));
        gaps.min().map(|(_, index)| index)
    }
}
