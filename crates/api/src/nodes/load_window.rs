//! Decides which reported loads of items are worth a log entry: those that stay outside the noise
//! band for a whole window. A figure that flaps across the recorded one never is. Pure.

use std::collections::BTreeMap;

use state::State;
use state::epoch::Timestamp;
use state::ids::NodeId;
use state::items::{ItemKey, Place};
use state::limits::ITEM_ACKS_MAX;

const WINDOW_MS: u64 = 10_000;
/// The noise band, relative to the figure of a node or an item.
const NOISE_PERCENT: u64 = 15;
/// A single item is news only if it changes by this much of its node's load.
const NOTABLE_PERCENT: u64 = 5;

#[derive(Debug, Clone, Copy, Default)]
struct Samples {
    count: u64,
    sum: u64,
    least: u64,
    most: u64,
}

impl Samples {
    fn add(&mut self, load: u64) {
        self.least = if self.count == 0 { load } else { self.least.min(load) };
        self.most = self.most.max(load);
        self.sum = self.sum.saturating_add(load);
        self.count += 1;
    }

    /// How far all of so many reports were from this figure; those without a sample said 0.
    fn distance(&self, recorded: u64, reports: u64) -> u64 {
        let least = if self.count < reports { 0 } else { self.least };
        least.saturating_sub(recorded).max(recorded.saturating_sub(self.most))
    }
}

/// The reports of one stream since it was last judged.
#[derive(Debug, Default)]
pub struct LoadWindow {
    began: Option<Timestamp>,
    total: Samples,
    items: BTreeMap<ItemKey, Samples>,
}

impl LoadWindow {
    /// Takes a report in, and returns what is to be recorded.
    pub fn take(
        &mut self,
        state: &State,
        node: NodeId,
        loads: &BTreeMap<ItemKey, u64>,
        now: Timestamp,
    ) -> Vec<(ItemKey, u64)> {
        let began = *self.began.get_or_insert(now);
        // An item that arrives or leaves during the window keeps the figure that it has.
        let stays = |key: &ItemKey| {
            state
                .item(*key)
                .is_some_and(|it| it.place == Place::Serving { on: node } && it.since <= began)
                && !state.holds_deletions(*key)
        };
        let mut total = 0_u64;
        for (key, load) in loads.iter().filter(|(key, _)| stays(key)) {
            self.items.entry(*key).or_default().add(*load);
            total = total.saturating_add(*load);
        }
        self.total.add(total);
        if now.since(began) < WINDOW_MS {
            return Vec::new();
        }
        let held = state.node_items(node).into_iter().flat_map(|it| it.items.keys().copied());
        std::mem::take(self).news(state, &Vec::from_iter(held.filter(stays)))
    }

    fn news(&self, state: &State, keys: &[ItemKey]) -> Vec<(ItemKey, u64)> {
        let (reports, of) =
            (self.total.count, |key| self.items.get(key).copied().unwrap_or_default());
        let recorded = keys.iter().map(|key| state.item_load(*key)).fold(0, u64::saturating_add);
        // On a nearly idle node every query would otherwise be news.
        let mean = state.total_load() / u128::try_from(state.nodes().count().max(1)).unwrap_or(1);
        let scale = recorded.max(mean.try_into().unwrap_or(u64::MAX));
        let exceeds = |by: u64, whole: u64, percent| by > whole.saturating_mul(percent) / 100;
        let is_news = exceeds(self.total.distance(recorded, reports), scale, NOISE_PERCENT)
            || keys.iter().any(|key| {
                let known = state.item_load(*key);
                let distance = of(key).distance(known, reports);
                exceeds(distance, known, NOISE_PERCENT) && exceeds(distance, scale, NOTABLE_PERCENT)
            });
        let means = keys.iter().filter(|_| is_news).map(|key| (*key, of(key).sum / reports));
        means.filter(|(key, load)| *load != state.item_load(*key)).take(ITEM_ACKS_MAX).collect()
    }
}
