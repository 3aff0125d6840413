//! What `health` and the metrics need to know of all loads, kept from one question to the next so
//! that each visits only the collections that have changed.

use std::collections::{BTreeMap, BTreeSet};

use state::State;
use state::ids::CollectionId;
use state::items::counts::ShardCounts;
use state::loads::Load;
use state::serving::LoadTables;

use super::serving;

/// A cache: what it says depends only on the state that it is asked about.
#[derive(Debug, Default)]
pub struct Survey {
    known: Option<LoadTables>,
    items: BTreeMap<CollectionId, ItemCounts>,
    summary: Summary,
}

/// Of all loads together.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Summary {
    pub items: ItemCounts,
    /// The collections that have a finding, or may get one as time passes.
    pub(super) notable: BTreeSet<CollectionId>,
}

/// Channels and segments, counted once for each replica.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ItemCounts {
    pub wanted: u64,
    pub placed: u64,
    pub served: u64,
}

impl Survey {
    /// The state may also be older than the last one.
    pub fn of(&mut self, state: &State) -> &Summary {
        let changed = self.known.take().and_then(|before| state.changed_loads(&before));
        let changed = changed.unwrap_or_else(|| {
            *self = Self::default();
            state.loads().map(|load| load.collection).collect()
        });
        let Summary { items, notable } = &mut self.summary;
        for collection in changed {
            notable.remove(&collection);
            let before = self.items.remove(&collection).unwrap_or_default();
            *items = items.with(before, u64::saturating_sub);
            let Some(load) = state.load(collection) else { continue };
            let counts = ItemCounts::of(state, load);
            *items = items.with(counts, u64::saturating_add);
            self.items.insert(collection, counts);
            if load.next.is_some() || serving::has_finding(state, load) {
                notable.insert(collection);
            }
        }
        self.known = Some(state.load_tables());
        &self.summary
    }
}

impl ItemCounts {
    fn of(state: &State, load: &Load) -> Self {
        let sum = |counts: &[ShardCounts]| counts.iter().map(|it| u64::from(it.any)).sum();
        let wanted = sum(state.wanted(load.collection));
        load.replicas.iter().fold(Self::default(), |all, replica| {
            let counts = state.replica_counts(*replica);
            let (placed, served) = counts.map_or((0, 0), |it| (sum(&it.placed), sum(&it.served)));
            all.with(Self { wanted, placed, served }, u64::saturating_add)
        })
    }

    fn with(self, other: Self, combine: fn(u64, u64) -> u64) -> Self {
        Self {
            wanted: combine(self.wanted, other.wanted),
            placed: combine(self.placed, other.placed),
            served: combine(self.served, other.served),
        }
    }
}
