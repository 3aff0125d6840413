//! CheckStop: whether nodes can be stopped without a drain. Only the leader answers, since only it
//! knows which other nodes have just hung up.

use std::collections::BTreeSet;

use proto::v1;
use state::State;
use state::ids::NodeId;
use state::node::{NodeStatus, Role};
use state::settings::Setting;
use tonic::Status;

use crate::convert::catalog::at_most;
use crate::{ApiContext, status};

const NODES_MAX: usize = 10_000;
const LISTED_MAX: usize = 1_000;

pub(super) async fn check(
    api: &ApiContext,
    request: v1::CheckStopRequest,
) -> Result<v1::CheckStopResponse, Status> {
    at_most("nodes", request.nodes.len(), NODES_MAX)?;
    let leader = api.writes.leader_term().await?;
    let view = api.reads.view(request.read.as_ref()).await?;
    let (header, stopped) = (Some(api.reads.header(&view)), meant(api, &view.state, &request)?);
    let others = view.state.nodes().filter(|node| !stopped.contains(&node.node));
    let doubtful = others.filter(|node| {
        node.status != NodeStatus::Down
            && (node.silent_ms > 0 || leader.dispatch.has_hung_up(node.node))
    });
    let doubtful = doubtful.map(|node| node.node).collect();
    let answer = net::host::spawn_blocking(move || judge(&view.state, &stopped, &doubtful)).await;
    let answer = answer.map_err(|_| status::internal("the check was interrupted"))?;
    Ok(v1::CheckStopResponse { header, ..answer })
}

/// A typing error must not be answered with "yes".
fn meant(
    api: &ApiContext,
    state: &State,
    request: &v1::CheckStopRequest,
) -> Result<BTreeSet<NodeId>, Status> {
    let mut nodes = BTreeSet::new();
    if !request.zone.is_empty() {
        let live = state.nodes().filter(|node| node.status != NodeStatus::Down).map(|it| it.node);
        nodes.extend(live.filter(|node| state.zone_of(*node) == request.zone));
        if nodes.is_empty() {
            let (zone, label) =
                (state::ids::Text::cut(&request.zone), state.setting(Setting::ZoneLabel));
            let message = format!("no node is in zone {zone}; the setting zone_label is {label:?}");
            return Err(status::not_found("UNKNOWN_NODE", message));
        }
    }
    for named in request.nodes.iter().map(Some) {
        nodes.insert(super::find(state, named).map_err(|no| super::ended(api, named, no))?.node);
    }
    if nodes.is_empty() {
        return Err(status::bad_field(
            "nodes",
            "none",
            "at least one node, or a zone, is required",
        ));
    }
    Ok(nodes)
}

fn judge(
    state: &State,
    stopped: &BTreeSet<NodeId>,
    doubtful: &BTreeSet<NodeId>,
) -> v1::CheckStopResponse {
    let shards = planner::unreadable_without(state, stopped, doubtful);
    let unreadable = shards.iter().take(LISTED_MAX).filter_map(|&(id, shard)| {
        let found = state.collection(id)?;
        let (collection, channel) = (found.name.to_string(), found.channel_of(shard)?.to_string());
        Some(v1::UnreadableShard { collection_id: id.0, collection, channel })
    });
    let has_writer = state.nodes().any(|node| {
        (node.registration.role, node.status) == (Role::Data, NodeStatus::Up)
            && !state.is_frozen(&node.registration.name)
            && !stopped.contains(&node.node)
            && !doubtful.contains(&node.node)
    });
    let orphans =
        stopped.iter().filter(|_| !has_writer).flat_map(|it| state.channels_of(*it)).count();
    let names = |nodes: &BTreeSet<NodeId>| {
        nodes.iter().filter_map(|it| Some(state.node(*it)?.registration.name.to_string())).collect()
    };
    v1::CheckStopResponse {
        header: None,
        can_stop: shards.is_empty() && orphans == 0,
        nodes: names(stopped),
        unreadable: unreadable.collect(),
        unreadable_count: shards.len().try_into().unwrap_or(u64::MAX),
        channels_without_node: orphans.try_into().unwrap_or(u64::MAX),
        unresponsive: names(doubtful),
    }
}
