//! Load is evened out with what the needs leave, by the balancer that is set. What was moved rests.
//! Held while old versions are here, while it is paused, while pinned items are on their way; and
//! in a group, while something is awaited there.

mod awaited;
pub(super) mod even_out;
mod potential;
pub(super) mod reported;
pub(super) mod settled;

use alloc::sync::Arc;
use alloc::vec::Vec;

use state::State;
use state::decision::Cause;
use state::epoch::Timestamp;
use state::ids::NodeId;
use state::items::decision::{ItemAction, ItemMove};
use state::items::{Assignment, ItemKey, Place};
use state::loads::Load;
use state::loads::replica::{Replica, ReplicaPhase};
use state::node::{Node, Role};
use state::overrides::switch::Checker;
use state::settings::{Setting, version};

use self::awaited::Awaited;
use self::even_out::may_go;
use super::balancers::{self, Balancer};
use super::ledger::Ledger;
use super::needs::pin;
use super::report::{QueryReport, QueryStage, QueryWaiting, QueryWhy};
use super::unsettled::Unsettled;
use crate::view::View;

/// What balance may do now.
#[derive(Debug, Clone, Copy)]
struct Room<'a> {
    moves_max: usize,
    /// Groups in which it may do nothing.
    awaited: &'a Awaited,
    unsettled: &'a Unsettled,
}

pub(super) fn balance(
    view: &View<'_>,
    unsettled: &Unsettled,
    ledger: &mut Ledger<'_>,
    moves_max: usize,
    report: &mut QueryReport,
) -> Vec<ItemMove> {
    if let Some(why) = held(view) {
        report.waits(QueryWaiting::new(QueryStage::Balance, why));
        return Vec::new();
    }
    let awaited = Awaited::of(view.state, ledger.small, report);
    awaited.tell(report);
    for node in view.state.nodes().map(|node| node.node) {
        if let Some(why) = reported::unsettled(view.state, node, view.time()) {
            let waiting = QueryWaiting::new(QueryStage::Balance, why);
            report.waits(QueryWaiting { node: Some(node), ..waiting });
        }
    }
    let room = Room { moves_max, awaited: &awaited, unsettled };
    match balancers::named(view, view.state.balancer()) {
        Some(balancer) => follow(view, ledger, &*balancer, room, report),
        None => even_out::even_out(view, ledger, room, report),
    }
}

/// Why load is not evened out at all; none: it may be.
fn held(view: &View<'_>) -> Option<QueryWhy> {
    let state = view.state;
    if let Some(pause) = state.pause(Checker::Balance) {
        let (owner, reason) = (pause.owner.clone(), pause.reason.clone());
        return Some(QueryWhy::Paused { owner, reason, until: pause.until });
    }
    if !state.policy().auto_balance || !state.is_active(Checker::Balance) {
        return Some(QueryWhy::Off);
    }
    if let Some(node) = old_nodes(state).first().copied() {
        return Some(QueryWhy::OldVersion { node });
    }
    let items = pin::pending(view);
    (items > 0).then_some(QueryWhy::Pinned { items })
}

/// Query nodes of a version below the one that balance needs, ascending; of a version that is no
/// version nothing is said.
#[must_use]
pub fn old_nodes(state: &State) -> Vec<NodeId> {
    let Some(least) = state.balance_version_min() else { return Vec::new() };
    let old = |node: &&Arc<Node>| {
        node.registration.role == Role::Query
            && version(node.registration.version.as_str()).is_some_and(|own| own < least)
    };
    let live = state.nodes().filter(|node| state.live_id(node.node).is_some());
    live.filter(old).map(|node| node.node).collect()
}

/// When what was moved may be moved again. A first placement does not rest once a further node
/// has started, so that nodes which start just after a load get their share at once.
pub(super) fn rests_until(view: &View<'_>, key: ItemKey) -> Timestamp {
    let Some(&Assignment { since, cause, .. }) = view.state.item(key) else { return view.time() };
    let has_new_node = || {
        let newest = view.state.nodes().rfind(|it| it.registration.role == Role::Query);
        newest.is_some_and(|it| it.registered_at > since)
    };
    if cause == Cause::Unassigned && has_new_node() {
        return since;
    }
    since.plus_ms(view.state.policy().min_move_interval_ms)
}

/// Asks a named balancer about one replica after the other, in the order that is set, until enough
/// moved. What it wants is done as far as it may be had.
fn follow(
    view: &View<'_>,
    ledger: &mut Ledger<'_>,
    balancer: &dyn Balancer,
    room: Room<'_>,
    report: &mut QueryReport,
) -> Vec<ItemMove> {
    let state = view.state;
    let mut moves = Vec::new();
    let mut left = state.number(Setting::BalanceCheckCollectionMaxCount);
    for load in in_order(state) {
        let before = moves.len();
        for replica in load.replicas.iter().filter_map(|replica| state.replica(*replica)) {
            if replica.phase != ReplicaPhase::Serving || room.awaited.holds(&replica.group) {
                continue;
            }
            for (item, to) in balancer.moves(replica) {
                if moves.len() >= room.moves_max {
                    return moves;
                }
                let key = ItemKey { replica: replica.replica, item };
                match one(view, ledger, replica, key, to) {
                    Ok(chosen) => moves.extend(chosen),
                    Err(why) => report.waits(QueryWaiting {
                        replica: Some(replica.replica),
                        ..QueryWaiting::new(QueryStage::Balance, why)
                    }),
                }
            }
        }
        if moves.len() > before {
            left = left.saturating_sub(1);
        }
        if left == 0 {
            break;
        }
    }
    if let Some(until) = balancer.rests_until() {
        report.waits(QueryWaiting::new(QueryStage::Balance, QueryWhy::Rests { until }));
    }
    moves
}

fn one(
    view: &View<'_>,
    ledger: &mut Ledger<'_>,
    replica: &Replica,
    key: ItemKey,
    to: NodeId,
) -> Result<Option<ItemMove>, QueryWhy> {
    let Some(item) = view.state.item(key) else { return Ok(None) };
    let Place::Serving { on: from } = item.place else { return Ok(None) };
    let until = rests_until(view, key);
    if until > view.time() {
        return Err(QueryWhy::Rests { until });
    }
    if from == to || !may_go(view.state, key) {
        return Ok(None);
    }
    let bytes = ledger.bytes_with(key, replica);
    let to = ledger.pick_node(key, replica, bytes, to)?;
    let action = ItemAction::Move { from, to };
    Ok(Some(ItemMove { key, guard: item.epoch, action, cause: Cause::Balance }))
}

/// Loads in the order in which they are evened out: most segments first, or by id.
fn in_order(state: &State) -> Vec<&Arc<Load>> {
    let whole = |load: &&Arc<Load>| !load.is_loading();
    let mut loads: Vec<&Arc<Load>> = state.loads().filter(whole).collect();
    if !state.balances_by_id() {
        let items = |load: &Arc<Load>| -> u64 {
            state.wanted(load.collection).iter().map(|shard| u64::from(shard.current)).sum()
        };
        loads.sort_by_key(|load| (core::cmp::Reverse(items(load)), load.collection));
    }
    loads
}
