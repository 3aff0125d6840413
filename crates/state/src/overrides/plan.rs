//! Kept plans: what a forecast would do, so that exactly that can be done later by naming its hash.
//! A plan of which anything changed since is refused, with what changed.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt;

use serde::{Deserialize, Serialize};

use crate::codec;
use crate::digest::hash128;
use crate::epoch::{AssignmentEpoch, Revision, Timestamp};
use crate::ids::{NodeId, NodeName, Text};
use crate::items::{ItemKey, Place};
use crate::limits;
use crate::node::{NodeRef, NodeStatus};
use crate::outcome::{Rejection, limit_len};
use crate::overrides::event::BalanceEvent;
use crate::overrides::pin::{Pin, emit};
use crate::serving::reject::QueryRejection;
use crate::session;
use crate::settings;
use crate::state::State;
use crate::tx::{ALREADY, Handled, Tx, Verdict};

/// The hash of a plan: what it consists of.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct PlanId(pub [u8; 16]);

impl fmt::Display for PlanId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

/// One item that goes elsewhere.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct PlannedMove {
    pub key: ItemKey,
    /// Epoch of its assignment when the plan was made.
    pub guard: AssignmentEpoch,
    /// Who served it then.
    pub from: NodeId,
    /// Who is to serve it.
    pub to: NodeId,
}

/// What is to be done.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Plan {
    /// Revision of the state it was made on.
    pub basis: Revision,
    /// Workers that are to be emptied.
    pub drains: Vec<NodeName>,
    /// Settings that change.
    pub settings: BTreeMap<Text, Text>,
    /// Items that go elsewhere; at most [`limits::MOVES_MAX`].
    pub moves: Vec<PlannedMove>,
}

impl Plan {
    /// Its hash.
    #[must_use]
    pub fn id(&self) -> PlanId {
        let mut bytes = Vec::new();
        codec::append(&mut bytes, self);
        PlanId(hash128(&bytes))
    }
}

/// A plan with who made it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeptPlan {
    /// What it consists of.
    pub plan: Plan,
    /// Who made it.
    pub owner: Text,
    /// Log time at which it was kept.
    pub at: Timestamp,
}

pub(crate) fn keep(tx: &mut Tx<'_>, plan: &Plan, owner: &Text) -> Handled {
    limit_len("moves in one plan", plan.moves.len(), limits::MOVES_MAX)?;
    limit_len("drains in one plan", plan.drains.len(), limits::MOVES_MAX)?;
    limit_len("settings in one plan", plan.settings.len(), limits::SETTINGS_MAX)?;
    if plan.basis > tx.state().revision() {
        let (named, current) = (plan.basis, tx.state().revision());
        return Err(Rejection::FutureBasis { named, current });
    }
    if plan.moves.is_empty() && plan.drains.is_empty() && plan.settings.is_empty() {
        let (field, value) = ("plan".to_string(), String::new());
        let allowed = "at least one move, drain or setting".to_string();
        return Err(Rejection::Invalid { field, value, allowed });
    }
    settings::checked(tx.state(), &plan.settings)?;
    let id = plan.id();
    if tx.state().kept_plan(id).is_some() {
        return ALREADY;
    }
    let kept = KeptPlan { plan: plan.clone(), owner: owner.clone(), at: tx.now() };
    emit(tx, BalanceEvent::PlanKept { plan: id, kept: Arc::new(kept) });
    Ok(Verdict::Done)
}

/// Forgets the plans that would change one of these settings: they have another value now than the
/// plan was made with, and whoever changed it did not mean it to be overwritten.
pub(crate) fn forget_about(tx: &mut Tx<'_>, settings: &[Text]) {
    let names = |kept: &KeptPlan| settings.iter().any(|name| kept.plan.settings.contains_key(name));
    let gone = tx.state().kept_plans().filter(|(_, kept)| names(kept)).map(|(plan, _)| *plan);
    for plan in gone.collect::<Vec<_>>() {
        emit(tx, BalanceEvent::PlanForgotten { plan });
    }
}

/// Carries a plan out: settings, drains, and a pin for each move that ends once the item is there.
/// The planner makes the moves, as many at a time as the limits allow.
pub(crate) fn follow(tx: &mut Tx<'_>, id: PlanId, owner: &Text) -> Handled {
    let state = tx.state();
    let kept = state.kept_plan(id).cloned();
    let kept = kept.ok_or(QueryRejection::PlanGone { plan: id })?;
    let plan = &kept.plan;
    let changed = changes(state, plan);
    if let Some(first) = changed.first() {
        let (changed, first) = (changed.len(), Text::cut(first));
        return Err(QueryRejection::PlanStale { plan: id, changed, first }.into());
    }
    let pins = state.pin_count().saturating_add(plan.moves.len());
    limit_len("pins", pins, limits::PINS_MAX)?;
    let drains: Vec<NodeRef> =
        plan.drains.iter().filter_map(|name| Some(state.node_by_name(name)?.node_ref())).collect();
    if !plan.settings.is_empty() {
        // Other settings may have changed so that these no longer go with them: that has to be
        // known before the first event.
        settings::set_policy(&mut tx.on(&mut state.clone()), &plan.settings)?;
    }
    emit(tx, BalanceEvent::PlanFollowed { plan: id });
    if !plan.settings.is_empty() {
        settings::set_policy(tx, &plan.settings)?;
    }
    let mut by_worker: BTreeMap<NodeName, Vec<ItemKey>> = BTreeMap::new();
    // A setting may have ended what an item was needed for; and where somebody wants an item to
    // stay is not for a plan to change.
    let open = |planned: &&PlannedMove| {
        tx.state().needed(planned.key).any()
            && tx.state().pin(planned.key).is_none_or(|pin| !pin.stays)
    };
    for planned in plan.moves.iter().filter(open) {
        let Some(node) = tx.state().live_id(planned.to) else { continue };
        by_worker.entry(node.registration.name.clone()).or_default().push(planned.key);
    }
    let until = tx.now().plus_ms(limits::PLAN_MS_MAX);
    for (worker, mut items) in by_worker {
        items.sort_unstable();
        let reason = Text::cut(&format!("plan {id}"));
        let (owner, since) = (owner.clone(), tx.now());
        let pin = Arc::new(Pin { worker, owner, reason, since, until, stays: false });
        emit(tx, BalanceEvent::ItemsPinned { items, pin });
    }
    for node in drains {
        // A live session that stops already is no reason to refuse.
        let _ = session::set_stopping(tx, node);
    }
    Ok(Verdict::Done)
}

/// What is not as it was when the plan was made, in words.
fn changes(state: &State, plan: &Plan) -> Vec<String> {
    let mut changes = Vec::new();
    for planned in &plan.moves {
        let PlannedMove { key, guard, from, to } = *planned;
        match state.item(key) {
            Some(item) if item.epoch == guard && item.place == (Place::Serving { on: from }) => {}
            Some(item) => changes.push(format!("{key} is {}, not served by {from}", item.place)),
            None => changes.push(format!("{key} is no longer served")),
        }
        let up = state.live_id(to).is_some_and(|node| {
            node.status == NodeStatus::Up && !state.is_frozen(&node.registration.name)
        });
        if !up {
            changes.push(format!("{to} has left or accepts no items"));
        }
    }
    for name in &plan.drains {
        if state.node_by_name(name).is_none() {
            changes.push(format!("worker {name} has left"));
        }
    }
    changes
}
