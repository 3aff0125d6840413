//! Decisions of the planner on the query side, as data: which node belongs where, and where items
//! go. Judged by `arrange` and `place`.

use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use crate::decision::{Basis, Cause};
use crate::epoch::{AssignmentEpoch, Timestamp};
use crate::ids::{GroupName, NodeId, ReplicaId};
use crate::items::ItemKey;
use crate::items::suspects::CollectionItem;
use crate::loads::replica::Members;

/// One change of who belongs where, or of what may be placed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Step {
    /// The node is in this group from now on.
    JoinGroup {
        node: NodeId,
        /// The group it is in as the planner saw it.
        from: Option<GroupName>,
        to: GroupName,
    },
    /// The replica may use these nodes of its group from now on.
    SetMembers { replica: ReplicaId, members: Members },
    /// The replica may use these streaming nodes from now on.
    SetStreaming {
        replica: ReplicaId,
        /// Which nodes, ascending.
        nodes: Vec<NodeId>,
    },
    /// No node gets this item for a while, since its trial has killed one; level 9.
    Quarantine {
        item: CollectionItem,
        /// As the planner saw it.
        failed_trials: u32,
        until: Timestamp,
    },
    /// The item is no suspect after all, since its node died with a whole zone; level 9.
    Excuse { item: CollectionItem },
}

/// Who belongs where, as the planner chose it in one round.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Arrangement {
    /// What it was computed from.
    pub basis: Basis,
    /// In this order; at most [`crate::limits::MOVES_MAX`].
    pub steps: Vec<Step>,
}

/// What is to happen with an item.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum ItemAction {
    /// An item that is nowhere is to be loaded there.
    Assign { to: NodeId },
    /// An item that is served is to be loaded there; the old copy goes once it is.
    Move {
        /// Who serves it.
        from: NodeId,
        to: NodeId,
    },
    /// An item that is served is to be loaded again where it is: its index was finished since.
    Reload {
        /// Who serves it.
        on: NodeId,
    },
    /// A load that does not end is given up.
    Cancel {
        /// Who loads it.
        from: NodeId,
    },
}

/// One choice.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ItemMove {
    /// Of what.
    pub key: ItemKey,
    /// Epoch of the assignment as the planner saw it; 0: there was none (F3).
    pub guard: AssignmentEpoch,
    pub action: ItemAction,
    pub cause: Cause,
}

/// Where items go, as the planner chose it in one round.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ItemDecision {
    /// What it was computed from.
    pub basis: Basis,
    /// In this order; at most [`crate::limits::MOVES_MAX`].
    pub moves: Vec<ItemMove>,
}
