//! How many replicas the searches of a collection would keep busy. Routers report how long their
//! searches ran, so an expensive search counts for more, and one in a queue counts as well.

use alloc::collections::BTreeMap;

use state::State;
use state::epoch::Timestamp;
use state::ids::{CollectionId, GroupName};

/// Figures are in thousandths of a replica.
const ONE: u64 = 1_000;
/// A collection that has just its share of the searches is not hot.
const SHARE_MARGIN: u64 = ONE / 8;
/// Nor is one whose searches seldom overlap.
const OVERLAP_MARGIN: u64 = ONE / 2;
/// The highest figure of a period counts for this one and the next.
const PERIOD_MS: u64 = 20_000;

/// The collections that are busy, by the windows of time that have ended.
#[derive(Debug, Clone, Default)]
pub struct Traffic {
    busy: BTreeMap<CollectionId, Busy>,
    window_began: Option<Timestamp>,
    period_began: Option<Timestamp>,
    /// Periods that have ended, up to two.
    periods: u8,
}

/// The present figure and the one before.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
struct Busy {
    windows: [u64; 2],
    peaks: [u64; 2],
}

impl Traffic {
    /// Ends a window, in which the searches of these collections ran for so many microseconds.
    pub fn end_window(&mut self, state: &State, now: Timestamp, ran: &BTreeMap<CollectionId, u64>) {
        let Some(began) = self.window_began.replace(now) else { return };
        let ends_period = now.since(*self.period_began.get_or_insert(began)) >= PERIOD_MS;
        if ends_period {
            (self.period_began, self.periods) = (Some(now), self.periods.saturating_add(1).min(2));
        }
        self.busy.retain(|_, it| {
            let ([window, _], [peak, _]) = (it.windows, it.peaks);
            *it = Busy {
                windows: [0, window],
                peaks: if ends_period { [0, peak] } else { it.peaks },
            };
            *it != Busy::default()
        });
        let group = |collection| Some(&state.staying_replicas(collection).next()?.group);
        let ran = || ran.iter().filter_map(|(it, micros)| Some((*it, group(*it)?, *micros)));
        let mut totals = BTreeMap::<&GroupName, u64>::new();
        for (_, group, micros) in ran() {
            let total = totals.entry(group).or_default();
            *total = total.saturating_add(micros);
        }
        for (collection, group, micros) in ran() {
            let at_once = micros.checked_div(now.since(began)).unwrap_or_default();
            if at_once <= OVERLAP_MARGIN {
                continue;
            }
            let nodes = u64::try_from(state.accepted_in(group).len()).unwrap_or(u64::MAX);
            let share =
                totals.get(group).and_then(|it| micros.saturating_mul(ONE).checked_div(*it));
            let by_share = share.unwrap_or_default().saturating_mul(nodes);
            let figure =
                by_share.saturating_sub(SHARE_MARGIN).min(at_once.saturating_sub(OVERLAP_MARGIN));
            let Busy { windows: [window, _], peaks: [peak, _] } =
                self.busy.entry(collection).or_default();
            (*window, *peak) = (figure, figure.max(*peak));
        }
    }

    /// The replicas that it should have at least. One busy window is only a burst.
    pub(crate) fn least(&self, collection: CollectionId) -> u32 {
        let Busy { windows: [now, before], .. } = self.of(collection);
        replicas(now.min(before))
    }

    /// The replicas that it may keep: more than it would get, so that a steady load changes
    /// nothing. A new leader takes none away before it has seen two periods.
    pub(crate) fn most(&self, collection: CollectionId) -> u32 {
        let Busy { peaks: [now, before], .. } = self.of(collection);
        if self.periods < 2 { u32::MAX } else { replicas(now.max(before).saturating_mul(3) / 2) }
    }

    fn of(&self, collection: CollectionId) -> Busy {
        self.busy.get(&collection).copied().unwrap_or_default()
    }
}

fn replicas(figure: u64) -> u32 {
    figure.div_ceil(ONE).try_into().unwrap_or(u32::MAX)
}
