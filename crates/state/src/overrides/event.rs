//! What happened to balance, in past tense: variants of `event::Event` hold these.

use alloc::sync::Arc;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use crate::ids::{NodeId, Text};
use crate::items::ItemKey;
use crate::overrides::pause::Pause;
use crate::overrides::pin::Pin;
use crate::overrides::plan::{KeptPlan, PlanId};
use crate::overrides::switch::Checker;

/// Why something ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Ended {
    /// Somebody asked for it.
    Asked,
    /// Its time had passed.
    Expired,
    /// It was reached.
    Done,
}

/// What happened to balance.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum BalanceEvent {
    /// Items are to be on a worker.
    ItemsPinned {
        /// Ascending.
        items: Vec<ItemKey>,
        /// The same for all of them.
        pin: Arc<Pin>,
    },
    /// Items may be anywhere again.
    ItemsUnpinned {
        /// Ascending.
        items: Vec<ItemKey>,
        why: Ended,
    },
    /// A stage of the planner waits.
    CheckerPaused {
        checker: Checker,
        /// By whom, why and until when.
        pause: Arc<Pause>,
    },
    /// A stage of the planner goes on.
    CheckerResumed { checker: Checker, why: Ended },
    /// Memory in use left its noise band.
    LoadsChanged {
        /// Node and bytes, ascending.
        loads: Vec<(NodeId, u64)>,
    },
    /// A plan can be followed by its hash.
    PlanKept {
        plan: PlanId,
        /// What it consists of, and who made it.
        kept: Arc<KeptPlan>,
    },
    /// A plan is carried out; it is not kept any more.
    PlanFollowed { plan: PlanId },
    /// A plan is not kept any more.
    PlanForgotten { plan: PlanId },
    /// Why the other events of the record were asked for.
    ReasonGiven { reason: Text },
}

impl BalanceEvent {
    /// The name of the variant.
    #[must_use]
    pub const fn kind(&self) -> &'static str {
        match self {
            Self::ItemsPinned { .. } => "ItemsPinned",
            Self::ItemsUnpinned { .. } => "ItemsUnpinned",
            Self::CheckerPaused { .. } => "CheckerPaused",
            Self::CheckerResumed { .. } => "CheckerResumed",
            Self::LoadsChanged { .. } => "LoadsChanged",
            Self::PlanKept { .. } => "PlanKept",
            Self::PlanFollowed { .. } => "PlanFollowed",
            Self::PlanForgotten { .. } => "PlanForgotten",
            Self::ReasonGiven { .. } => "ReasonGiven",
        }
    }

    /// What it holds beside itself, in bytes, about.
    pub(crate) fn held_about(&self) -> usize {
        let many = |count: usize, each: usize| count.saturating_mul(each);
        match self {
            Self::ItemsPinned { items, .. } | Self::ItemsUnpinned { items, .. } => {
                many(items.len(), core::mem::size_of::<ItemKey>()).saturating_add(512)
            }
            Self::LoadsChanged { loads } => many(loads.len(), 16),
            Self::PlanKept { kept, .. } => many(kept.plan.moves.len(), 64).saturating_add(512),
            _ => 256,
        }
    }
}
