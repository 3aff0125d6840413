//! Outlooks on the wire: what would come of drains, losses, more nodes or other settings, made on a
//! fork by the planner. A plan that is kept is a fact of the log, and is followed by its hash.

use std::collections::BTreeMap;
use std::sync::Arc;

use coordinator::view::View;
use planner::{Asked, Outlook, Pace, Shifted};
use proto::v1;
use state::Size;
use state::State;
use state::command::Command;
use state::epoch::Term;
use state::event::Event;
use state::ids::{Address, Incarnation, NodeId, NodeName, Text};
use state::items::Item;
use state::limits::{MOVES_MAX, NODE_BYTES_MAX};
use state::node::{Node, NodeStatus, Registration, Role};
use state::overrides::command::BalanceCommand;
use state::overrides::event::BalanceEvent;
use state::overrides::plan::{Plan, PlanId, PlannedMove};
use tonic::{Code, Status};

use crate::dated::Dated;
use crate::nodes::drains;
use crate::placement::pauses;
use crate::status::query::{self, PLAN_GONE};
use crate::{ApiContext, convert, status};

/// Assumed nodes of one outlook.
const ASSUMED_MAX: u32 = 100;

/// What a request asks for, looked up.
struct Wanted {
    asked: Asked,
    drains: Vec<NodeName>,
    settings: BTreeMap<Text, Text>,
    /// Why no plan can be kept; empty: it can.
    not_kept: String,
}

/// Forecasts, and keeps the plan if that is asked for.
///
/// # Errors
/// Those of what is named and not found, INVALID_ARGUMENT for what cannot be, and of any write
/// where the plan is kept.
pub async fn plan(
    api: &Arc<ApiContext>,
    request: v1::PlanBalanceRequest,
) -> Result<v1::PlanBalanceResponse, Status> {
    if request.keep && crate::past::asked().is_some() {
        return Err(status::bad_field("keep", true, "a plan for the past cannot be kept"));
    }
    let view = if request.keep {
        api.writes.leader_term().await?;
        api.reads.view(None).await?
    } else {
        api.reads.view(request.read.as_ref()).await?
    };
    let wanted = wanted(&view.state, &request)?;
    let pace = Pace {
        bytes_per_second: match request.load_bytes_per_second {
            0 => Pace::default().bytes_per_second,
            given => given,
        },
        ..Pace::default()
    };
    let end = api.as_reader(look(api, &view, wanted.asked.clone(), pace)).await?;
    let mut answer = answer(&view.state, &end);
    answer.header = Some(api.reads.header(&view));
    answer.not_kept_because = wanted.not_kept.clone();
    if request.keep && wanted.not_kept.is_empty() {
        keep(api, request, &view.state, &end, wanted, &mut answer).await?;
    }
    Ok(answer)
}

async fn look(
    api: &Arc<ApiContext>,
    view: &View,
    asked: Asked,
    pace: Pace,
) -> Result<Outlook, Status> {
    let turn = api.forecast_turn().await?;
    let (state, now, term) = (Arc::clone(&view.state), api.core.time(view), Term(view.term));
    net::host::spawn_blocking(move || {
        let _turn = turn;
        let view = planner::View { state: &state, term, now };
        planner::outlook(&view, &asked, &pace).map_err(|error| status::rejection_in(&state, &error))
    })
    .await
    .map_err(|_| status::internal("the forecast was interrupted"))?
}

async fn keep(
    api: &Arc<ApiContext>,
    request: v1::PlanBalanceRequest,
    state: &State,
    end: &Outlook,
    wanted: Wanted,
    answer: &mut v1::PlanBalanceResponse,
) -> Result<(), Status> {
    let moves: Vec<PlannedMove> = end.moves.iter().filter_map(planned).collect();
    if moves.len() > MOVES_MAX {
        answer.not_kept_because = format!("a plan has at most {MOVES_MAX} moves");
        return Ok(());
    }
    let Wanted { mut drains, settings, .. } = wanted;
    // Those that are being emptied already need no plan for it.
    let up = |name: &NodeName| state.node_by_name(name).map(|node| node.status);
    drains.retain(|name| up(name) == Some(NodeStatus::Up));
    others_remain(state, &drains)?;
    if moves.is_empty() && drains.is_empty() && settings.is_empty() {
        answer.not_kept_because = String::from("there is nothing to do");
        return Ok(());
    }
    let plan = Plan { basis: state.revision(), drains, settings, moves };
    answer.plan = plan.id().to_string();
    let owner = pauses::owner("", request.write.as_ref())?;
    let command = Command::Balance(BalanceCommand::KeepPlan { plan, owner });
    api.writes.write(request.write, command).await?;
    Ok(())
}

/// Refuses to empty these workers if what one of them serves could go nowhere.
///
/// # Errors
/// NO_OTHER_NODE, as for a drain by hand.
fn others_remain(state: &State, drains: &[NodeName]) -> Result<(), Status> {
    let nodes: Vec<&Arc<Node>> =
        drains.iter().filter_map(|name| state.node_by_name(name)).collect();
    let besides: Vec<NodeId> = nodes.iter().map(|node| node.node).collect();
    nodes.iter().try_for_each(|node| drains::not_the_last(state, node, &besides))
}

/// Something that is served and will be served elsewhere; what nobody serves is placed anyway.
fn planned(shifted: &Shifted) -> Option<PlannedMove> {
    let (from, to) = (shifted.from?, shifted.to?);
    Some(PlannedMove { key: shifted.key, guard: shifted.guard, from, to })
}

/// Carries out a kept plan.
///
/// # Errors
/// INVALID_ARGUMENT, PLAN_GONE, PLAN_STALE with the first thing that changed, NO_OTHER_NODE, and of
/// any write.
pub async fn follow(
    api: &ApiContext,
    request: v1::FollowPlanRequest,
) -> Result<v1::FollowPlanResponse, Status> {
    let plan = plan_id(&request.plan).ok_or_else(|| {
        status::bad_field("plan", &request.plan, "32 hexadecimal digits, as a plan shows them")
    })?;
    let view = api.reads.view(None).await?;
    if let Some(kept) = view.state.kept_plan(plan) {
        others_remain(&view.state, &kept.plan.drains)?;
    }
    let owner = pauses::owner("", request.write.as_ref())?;
    let command = Command::Balance(BalanceCommand::FollowPlan { plan, owner });
    match api.writes.write(request.write, command).await {
        Ok(receipt) => Ok(v1::FollowPlanResponse { receipt: Some(receipt) }),
        Err(gone) if gone.code() == Code::NotFound => Err(followed(api, plan).unwrap_or(gone)),
        Err(refused) => Err(refused),
    }
}

/// Who lost the answer and asks anew is told that it was done, as far as memory goes back.
fn followed(api: &ApiContext, plan: PlanId) -> Option<Status> {
    let followed = Event::Balance(BalanceEvent::PlanFollowed { plan });
    let found = api.core.history.newest(1, |record| record.events.contains(&followed));
    let done = found.first()?;
    let (revision, actor) = (done.record.revision.0, &done.record.actor);
    let message = format!("plan {plan} was followed already, at revision {revision} by {actor}");
    Some(query::refuse(PLAN_GONE, message))
}

fn plan_id(text: &str) -> Option<PlanId> {
    hex::FromHex::from_hex(text).ok().map(PlanId)
}

fn wanted(state: &State, request: &v1::PlanBalanceRequest) -> Result<Wanted, Status> {
    let mut commands = Vec::new();
    let mut drains = Vec::new();
    for (at, meant) in request.drain.iter().enumerate() {
        let node = query_node(state, &format!("drain[{at}]"), meant)?;
        commands.push(Command::SetStopping { node: node.node_ref() });
        drains.push(node.registration.name.clone());
    }
    for (at, meant) in request.lose.iter().enumerate() {
        let node = query_node(state, &format!("lose[{at}]"), meant)?;
        commands.push(Command::Revoke { node: node.node_ref() });
    }
    let settings = request.settings.iter().map(|(name, value)| {
        Ok((convert::text("settings", name)?, convert::text("settings", value)?))
    });
    let settings: BTreeMap<Text, Text> = settings.collect::<Result<_, Status>>()?;
    if !settings.is_empty() {
        commands.push(Command::SetPolicy { values: settings.clone() });
    }
    let nodes = assumed(&request.add)?;
    let not_kept = match (request.lose.is_empty(), nodes.is_empty()) {
        (true, true) => String::new(),
        _ => String::from("a plan with lost or assumed nodes cannot be carried out"),
    };
    Ok(Wanted { asked: Asked { commands, nodes }, drains, settings, not_kept })
}

fn query_node<'a>(
    state: &'a State,
    field: &str,
    meant: &v1::NodeRef,
) -> Result<&'a Arc<Node>, Status> {
    let found = match meant.node_id {
        0 => state.node_by_name(&convert::node_name(field, &meant.name)?),
        id => state.live_id(NodeId(id)),
    };
    let shown = if meant.node_id == 0 { meant.name.clone() } else { meant.node_id.to_string() };
    let node = found.ok_or_else(|| {
        status::not_found("NODE_NOT_FOUND", format!("{field}: there is no worker {shown}"))
    })?;
    if node.registration.role != Role::Query {
        let allowed = "a plan is for query nodes; for a data node, forecast its drain";
        return Err(status::bad_field(field, shown, allowed));
    }
    Ok(node)
}

fn assumed(add: &[v1::AssumedNodes]) -> Result<Vec<(Registration, u64)>, Status> {
    let mut nodes = Vec::new();
    for (at, wire) in add.iter().enumerate() {
        let field = |name: &str| format!("add[{at}].{name}");
        if wire.count == 0 || wire.count > ASSUMED_MAX {
            let allowed = format!("1 to {ASSUMED_MAX}");
            return Err(status::bad_field(&field("count"), wire.count, &allowed));
        }
        if wire.memory_bytes == 0 || wire.memory_bytes > NODE_BYTES_MAX {
            let allowed = format!("1 to {NODE_BYTES_MAX} bytes");
            return Err(status::bad_field(&field("memory_bytes"), wire.memory_bytes, &allowed));
        }
        let labels = wire.labels.iter().map(|(name, value)| {
            let field = field("labels");
            Ok((convert::text(&field, name)?, convert::text(&field, value)?))
        });
        let labels: BTreeMap<Text, Text> = labels.collect::<Result<_, Status>>()?;
        for number in 1..=wire.count {
            let name = format!("assumed-{}-{number}", at + 1);
            let bad = |_| status::internal("an assumed name is not valid");
            let registration = Registration {
                name: NodeName::new(&name).map_err(bad)?,
                address: Address::new(&name).map_err(bad)?,
                role: Role::Query,
                version: Text::cut(env!("CARGO_PKG_VERSION")),
                labels: labels.clone(),
                incarnation: Incarnation::new("1").map_err(bad)?,
            };
            nodes.push((registration, wire.memory_bytes));
        }
    }
    Ok(nodes)
}

fn answer(before: &State, end: &Outlook) -> v1::PlanBalanceResponse {
    let name = |node: NodeId| {
        let known = end.state.node(node).or_else(|| before.node(node));
        known.map_or_else(|| node.to_string(), |node| node.registration.name.to_string())
    };
    let moves = end.moves.iter().take(MOVES_MAX).filter_map(|shifted| {
        let (collection, shard) = end.state.shard_of(shifted.key)?;
        let (channel, segment_id) = match shifted.key.item {
            Item::Segment(segment) => (String::new(), segment.0),
            Item::Channel(_) => {
                let found = end.state.collection(collection);
                let channel = found.and_then(|found| found.channel_of(shard));
                (channel.map(ToString::to_string).unwrap_or_default(), 0)
            }
        };
        Some(v1::PlannedMove {
            collection_id: collection.0,
            replica_id: shifted.key.replica.0,
            channel,
            segment_id,
            from_node: shifted.from.map(name).unwrap_or_default(),
            to_node: shifted.to.map(name).unwrap_or_default(),
            bytes: shifted.bytes,
        })
    });
    let nodes = end.nodes.iter().map(|(node, filled)| v1::PlannedNode {
        name: name(*node),
        before_bytes: filled.before,
        peak_bytes: filled.peak,
        after_bytes: filled.after,
        usable_bytes: filled.usable.unwrap_or_default(),
    });
    let over =
        end.nodes.iter().filter(|(_, filled)| filled.usable.is_some_and(|u| filled.peak > u));
    let waiting =
        end.report.waiting.iter().map(|it| it.with_name(before).dated(&before.calendar()));
    let over = over.map(|(node, filled)| {
        let usable = filled.usable.unwrap_or_default();
        format!(
            "{} would hold {}, and its limit is {}",
            name(*node),
            Size(filled.peak),
            Size(usable)
        )
    });
    v1::PlanBalanceResponse {
        moves: moves.collect(),
        moves_total: u64::try_from(end.moves.len()).unwrap_or(u64::MAX),
        bytes: end.bytes,
        load_ms: end.busy_ms,
        total_ms: end.took_ms,
        nodes: nodes.collect(),
        left: over.chain(waiting).collect(),
        rests: end.rests,
        ..Default::default()
    }
}
