//! What may be read of pins, pauses, kept plans and memory in use.

use alloc::sync::Arc;

use crate::ids::NodeId;
use crate::items::ItemKey;
use crate::overrides::pause::Pause;
use crate::overrides::pin::Pin;
use crate::overrides::plan::{KeptPlan, PlanId};
use crate::overrides::switch::Checker;
use crate::overrides::usage::{Trend, Usage};
use crate::state::State;

/// Balance.
impl State {
    /// Where an item is to be; none: anywhere.
    #[must_use]
    pub fn pin(&self, key: ItemKey) -> Option<&Arc<Pin>> {
        self.query().pins.get(&key)
    }

    /// All pins, ascending by item.
    pub fn pins(&self) -> impl Iterator<Item = (&ItemKey, &Arc<Pin>)> {
        self.query().pins.iter()
    }

    /// How many items are pinned.
    #[must_use]
    pub fn pin_count(&self) -> usize {
        self.query().pins.len()
    }

    /// Why a stage of the planner waits, if somebody paused it.
    #[must_use]
    pub fn pause(&self, checker: Checker) -> Option<&Arc<Pause>> {
        self.query().pauses.get(&checker)
    }

    /// A plan that can be followed.
    #[must_use]
    pub fn kept_plan(&self, plan: PlanId) -> Option<&Arc<KeptPlan>> {
        self.query().plans.get(&plan)
    }

    /// All kept plans, ascending by hash.
    pub fn kept_plans(&self) -> impl Iterator<Item = (&PlanId, &Arc<KeptPlan>)> {
        self.query().plans.iter()
    }

    /// What a node said it uses, as far as it is recorded.
    #[must_use]
    pub fn usage(&self, node: NodeId) -> Option<&Usage> {
        self.query().usages.get(&node)
    }

    /// How that has changed; none before the second figure.
    #[must_use]
    pub fn trend(&self, node: NodeId) -> Option<&Trend> {
        self.query().trends.get(&node)
    }

    /// Memory of all items on a node, in bytes: served, being loaded, not yet released.
    #[must_use]
    pub fn held_bytes(&self, node: NodeId) -> u64 {
        self.node_items(node).map_or(0, |items| items.bytes)
    }

    /// Memory that a node uses beside its items, in bytes. Where collections come and go on demand,
    /// what its allocator has kept of released ones is taken to serve the next.
    #[must_use]
    pub fn overhead_bytes(&self, node: NodeId) -> u64 {
        let is_reused = self.has_demand_marks() && self.level() >= crate::level::SCALING;
        let retained = is_reused.then(|| self.trend(node)).flatten().map_or(0, |it| it.retained);
        self.usage(node).map_or(0, Usage::overhead).saturating_sub(retained)
    }
}
