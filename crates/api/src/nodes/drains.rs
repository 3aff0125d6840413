//! What draining a node would do, whether it may be drained, and how far a drain is: the planner's
//! answers on the wire. Called by `nodes`.

use std::collections::BTreeSet;
use std::sync::Arc;

use coordinator::view::View;
use planner::{Emptying, Forecast, QueryStage, Why};
use proto::v1;
use state::State;
use state::epoch::Term;
use state::event::Event;
use state::ids::{NodeId, ReplicaId};
use state::items::{ItemKey, Place};
use state::limits::MOVES_MAX;
use state::node::{Node, NodeRef, NodeStatus, Role};
use tonic::Status;

use crate::dated::Dated;
use crate::{ApiContext, status};

/// Asks the planner off the async threads: a forecast plays many rounds.
async fn ask<T: Send + 'static>(
    api: &ApiContext,
    view: &View,
    question: impl FnOnce(&planner::View<'_>) -> T + Send + 'static,
) -> Result<T, Status> {
    let (state, now) = (Arc::clone(&view.state), api.core.time(view));
    let term = Term(view.term);
    net::host::spawn_blocking(move || question(&planner::View { state: &state, term, now }))
        .await
        .map_err(|_| status::internal("planning was interrupted"))
}

fn words(why: Option<Why>) -> (String, u64, String) {
    why.map_or_else(Default::default, |why| {
        let until = why.until().map(|until| until.0).unwrap_or_default();
        (why.to_string(), until, why.unblock().to_owned())
    })
}

/// Log time at which this node began to be emptied, as far as memory goes back.
fn since(api: &ApiContext, node: &Node) -> u64 {
    let began = |event: &Event| match event {
        Event::NodeBeganStopping { node: of } => *of == node.node_ref(),
        Event::NodeFroze { name } => *name == node.registration.name,
        _ => false,
    };
    let found =
        api.core.history.newest(1, crate::past::by_then(|record| record.events.iter().any(began)));
    found.first().map(|recorded| recorded.record.at.0).unwrap_or_default()
}

fn is_emptied(state: &State, node: &Node) -> bool {
    node.status != NodeStatus::Up || state.is_frozen(&node.registration.name)
}

/// Refuses to empty a query node that serves something while no other node of its resource group
/// may take anything: it would serve on until it is stopped, and then readers would miss it. Judged
/// on what this member has applied; two drains at the same moment may both pass. `besides` are
/// nodes that are to be emptied with it.
///
/// # Errors
/// NO_OTHER_NODE, with what would be allowed.
pub fn not_the_last(state: &State, node: &Node, besides: &[NodeId]) -> Result<(), Status> {
    // To ask again for what happens already changes nothing.
    if node.registration.role != Role::Query || is_emptied(state, node) {
        return Ok(());
    }
    let keys = || state.node_items(node.node).into_iter().flat_map(|items| items.items.keys());
    let serves = |key: &&ItemKey| {
        state.item(**key).is_some_and(|item| item.place.serving() == Some(node.node))
    };
    let Some(smallest) = keys().filter(serves).map(|key| state.item_bytes(*key)).min() else {
        return Ok(());
    };
    let group = state.group_of(node.node);
    let others: BTreeSet<NodeId> = match group {
        Some(group) => state.nodes_in(group).into_iter().collect(),
        // Streaming nodes are in no group, but replicas name them.
        None => {
            let replicas: BTreeSet<ReplicaId> = keys().map(|key| key.replica).collect();
            let replicas = replicas.into_iter().filter_map(|replica| state.replica(replica));
            replicas.flat_map(|replica| replica.streaming.iter().copied()).collect()
        }
    };
    let may_take = |other: &NodeId| {
        let live = state.live_id(*other).filter(|live| live.status == NodeStatus::Up);
        let frozen = live.is_none_or(|live| state.is_frozen(&live.registration.name));
        let room = state.free_bytes(*other).is_none_or(|free| free >= smallest);
        *other != node.node && !besides.contains(other) && !frozen && room
    };
    if others.iter().any(may_take) {
        return Ok(());
    }
    let (name, count) = (&node.registration.name, keys().filter(serves).count());
    let place = group.map_or_else(
        || String::from("streaming node"),
        |group| format!("node of resource group {group}"),
    );
    let message = format!(
        "{name} serves {count} items, and no other {place} may take any: let one join, thaw or \
         undrain one, release what is served, or force the drain"
    );
    Err(status::precondition("NO_OTHER_NODE", message))
}

/// How far the emptying of this node is, if it is being emptied.
///
/// # Errors
/// INTERNAL when planning is cut short.
pub async fn progress(
    api: &ApiContext,
    view: &View,
    node: &Node,
) -> Result<Option<v1::Drain>, Status> {
    if node.registration.role == Role::Query {
        return Ok(of_query_node(api, &view.state, node).dated(&view.state.calendar()));
    }
    let meant = node.node_ref();
    let found = ask(api, view, move |view| planner::emptying(view, meant)).await?;
    let since_ms = since(api, node);
    let drain = found.map(|Emptying { watched, to_watch, to_release, why }| {
        let (waiting_for, waiting_until_ms, unblocked_by) = words(why);
        v1::Drain {
            drained: watched == 0 && to_watch == 0 && to_release == 0,
            watched,
            to_watch,
            to_release,
            since_ms,
            waiting_for,
            waiting_until_ms,
            unblocked_by,
        }
    });
    Ok(drain.dated(&view.state.calendar()))
}

/// How far the drain of a query node is; why nothing leaves it is known to the leader alone.
fn of_query_node(api: &ApiContext, state: &State, node: &Node) -> Option<v1::Drain> {
    if !is_emptied(state, node) {
        return None;
    }
    let mut drain = v1::Drain { since_ms: since(api, node), ..Default::default() };
    for (key, told) in state.node_items(node.node).into_iter().flat_map(|items| &items.items) {
        let place = state.item(*key).map(|item| item.place);
        let count = if told.release {
            &mut drain.to_release
        } else if place.and_then(Place::serving) == Some(node.node) {
            &mut drain.watched
        } else {
            &mut drain.to_watch
        };
        *count = count.saturating_add(1);
    }
    drain.drained = drain.watched == 0 && drain.to_watch == 0 && drain.to_release == 0;
    let report = api.leading().and_then(|leader| leader.item_planning.report());
    let lines = report.iter().flat_map(|report| &report.waiting);
    let mut lines = lines.filter(|line| line.stage == QueryStage::Drain);
    if let Some(line) = lines.find(|line| line.node == Some(node.node)) {
        drain.waiting_for = line.why.to_string();
    }
    Some(drain)
}

/// What draining this session would do.
///
/// # Errors
/// STALE_NODE when the session is over.
pub async fn forecast(
    api: &ApiContext,
    view: &View,
    node: NodeRef,
) -> Result<v1::ForecastDrainResponse, Status> {
    let found = ask(api, view, move |view| planner::forecast_drain(view, node)).await?;
    let over = || status::stale_session(&format!("the session of node {node} is over"));
    Ok(convert(&view.state, found.ok_or_else(over)?))
}

fn convert(state: &State, forecast: Forecast) -> v1::ForecastDrainResponse {
    let policy = state.policy();
    let name = |node: NodeRef| state.node(node.node).map(|node| &node.registration.name);
    let moves = forecast.steps.into_iter().take(MOVES_MAX).map(|step| v1::ForecastMove {
        channel: step.channel.to_string(),
        node_id: step.to.node.0,
        node_name: name(step.to).map(ToString::to_string).unwrap_or_default(),
        round: step.round,
    });
    let stays = forecast.stays.into_iter().take(MOVES_MAX).map(|stay| {
        let (waiting_for, waiting_until_ms, unblocked_by) = words(Some(stay.why));
        let channel = stay.channel.to_string();
        v1::ForecastStay { channel, waiting_for, waiting_until_ms, unblocked_by }
    });
    v1::ForecastDrainResponse {
        header: None,
        moves: moves.collect(),
        stays: Vec::from_iter(stays).dated(&state.calendar()),
        rounds: forecast.rounds,
        moves_at_a_time: policy.balance_moves_max,
        round_timeout_ms: policy.release_timeout_ms.saturating_add(policy.watch_timeout_ms),
    }
}
