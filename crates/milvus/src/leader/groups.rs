//! Resource groups as users of Milvus 2.3 know them: a number of nodes, changed by transfers. The
//! codes of refusals are those of its own coordinator.

use std::time::Duration;

use proto::milvus::common::Status;
use proto::milvus::milvus::TransferNodeRequest;
use proto::milvus::query::TransferReplicaRequest;
use remedy::command;
use state::State;
use state::command::Command;
use state::decision::Basis;
use state::groups::GroupConfig;
use state::ids::{CollectionId, GroupName, NodeId};
use state::items::decision::{Arrangement, Step};
use state::limits::GROUP_NODES_MAX;
use state::outcome::Rejection;
use state::serving::command::QueryCommand;
use state::serving::reject::QueryRejection;

use super::{Done, Leader};
use crate::found::id;
use crate::host::Host;
use crate::readers::until;
use crate::status::{self, PARAMETER_INVALID, UNNUMBERED, no_group, refuse};

/// Until the planner has chosen the nodes of a transfer.
const CHOSEN: Duration = Duration::from_secs(10);

impl<H: Host> Leader<H> {
    pub(super) async fn create_group(&self, name: &str) -> Done {
        let name = GroupName::new(name).map_err(|it| refuse(PARAMETER_INVALID, it.to_string()))?;
        let create = QueryCommand::CreateGroup { name, config: GroupConfig::default() };
        match self.submit(Command::Query(create)).await? {
            Err(Rejection::Query(QueryRejection::GroupExists { .. })) => {
                Err(refuse(UNNUMBERED, "resource group already exists").into())
            }
            done => Ok(done?),
        }
    }

    pub(super) async fn drop_group(&self, name: &str) -> Done {
        let state = self.cluster.host.state();
        let Ok(name) = find(&state, name) else { return Ok(()) };
        if state.replicas_in(&name).is_empty() {
            if name.is_default() {
                return Err(refuse(UNNUMBERED, "delete default rg is not permitted").into());
            }
            if state.group(&name).is_some_and(|config| config.limits > 0) {
                let remedy = if state.nodes_in(&name).is_empty() {
                    format!(
                        "run {} first",
                        command!("quorate rg update {} --requests 0 --limits 0", name)
                    )
                } else {
                    "transfer its nodes first".to_owned()
                };
                let text = format!("delete non-empty rg is not permitted; {remedy}");
                return Err(refuse(UNNUMBERED, text).into());
            }
        }
        self.record(QueryCommand::DropGroup { name }).await
    }

    pub(super) async fn transfer_nodes(&self, asked: &TransferNodeRequest) -> Done {
        let _turn = self.transfers.lock().await;
        let (host, state) = (&*self.cluster.host, self.cluster.host.state());
        let find = |name| find(&state, name).map_err(|it| refuse(PARAMETER_INVALID, it.reason));
        let (from, to) = (find(&asked.source_resource_group)?, find(&asked.target_resource_group)?);
        let count = positive("num_node", asked.num_node.into())?;
        let moved = usize::try_from(count).unwrap_or(usize::MAX);
        let (giving, had) = (state.nodes_in(&from), state.nodes_in(&to).len());
        let is_shared = share_a_collection(&state, &from, &to);
        if giving.len() < moved {
            let text = format!("nodes not enough: resource group {from} has {}", giving.len());
            return Err(refuse(if is_shared { PARAMETER_INVALID } else { UNNUMBERED }, text).into());
        }
        if from == to && !is_shared {
            return Ok(());
        }
        let transfer = QueryCommand::TransferNodes { from: from.clone(), to: to.clone(), count };
        let commands = from_short_group(&state, &from, &to, count).unwrap_or(vec![transfer]);
        self.submit_all(commands.into_iter().map(Command::Query).collect()).await??;
        // The planner leaves the last node with the replicas of the default group.
        if from.is_default() && giving.len() == moved {
            let state = host.state();
            // Not to be asked again, whatever comes of it: the transfer is recorded.
            let arrange = moving(&state, state.nodes_in(&from), &from, &to);
            let _ = self.submit(Command::Query(arrange)).await;
        }
        let has_moved = |state: &State| {
            state.nodes_in(&to).len() >= had.saturating_add(moved)
                || state.nodes_in(&from).len() <= giving.len().saturating_sub(moved)
                    && state.group(&to).is_some_and(|it| is_satisfied(state, &to, &it))
        };
        if until(host, CHOSEN, has_moved).await {
            return Ok(());
        }
        let text = "the transfer is recorded, but the nodes have not moved yet; \
            `quorate rg list` shows what is missing";
        Err(refuse(UNNUMBERED, text).into())
    }

    pub(super) async fn transfer_replicas(&self, asked: &TransferReplicaRequest) -> Done {
        let collection = CollectionId(id(asked.collection_id));
        let _turn = self.turn(collection).await;
        let state = self.cluster.host.state();
        let from = find(&state, &asked.source_resource_group)?;
        let to = find(&state, &asked.target_resource_group)?;
        let count = positive("num_replica", asked.num_replica)?;
        let all = u32::try_from(state.staying_replicas(collection).count()).unwrap_or(u32::MAX);
        // Milvus' own coordinator refuses these before it counts nodes.
        let is_unusual = state.staying_replicas(collection).any(|replica| replica.group == to)
            || ((from.is_default() || to.is_default()) && count != all);
        let transfer = QueryCommand::TransferReplicas { collection, from, to, count };
        let Err(rejection) = self.submit(Command::Query(transfer)).await? else { return Ok(()) };
        Err(match rejection {
            Rejection::Query(QueryRejection::GroupNodesNotEnough { .. }) if !is_unusual => {
                refuse(UNNUMBERED, format!("nodes not enough: {rejection}"))
            }
            Rejection::Query(
                QueryRejection::GroupNodesNotEnough { .. }
                | QueryRejection::CollectionNotFound { .. }
                | QueryRejection::CollectionNotLoaded { .. },
            ) => refuse(PARAMETER_INVALID, rejection.to_string()),
            _ => status::rejected(&rejection),
        }
        .into())
    }
}

/// A transfer from a group that is short of nodes; none: it is not, or the transfer is refused.
/// In Milvus such a group gets the missing nodes back. `TransferNodes` would have it forget them,
/// since the planner takes no node from a group that asks for more; so the nodes are named here.
fn from_short_group(
    state: &State,
    from: &GroupName,
    to: &GroupName,
    count: u32,
) -> Option<Vec<QueryCommand>> {
    let (source, target) = (state.group(from)?, state.group(to)?);
    if from == to || is_satisfied(state, from, &source) {
        return None;
    }
    let mut nodes: Vec<NodeId> = state.nodes_in(from).into_iter().collect();
    nodes.retain(|node| {
        state.live_id(*node).is_some_and(|it| state.may_join(it) && target.accepts(it))
    });
    nodes.sort_by_key(|node| state.node_items(*node).map_or(0, |it| it.items.len()));
    let nodes = nodes.get(..usize::try_from(count).ok()?)?.to_vec();
    let (mut source, mut target) = (GroupConfig::clone(&source), GroupConfig::clone(&target));
    source.requests = source.requests.saturating_sub(count);
    if !from.is_default() {
        source.limits = source.limits.saturating_sub(count);
    }
    target.requests = target.requests.checked_add(count).filter(|it| *it <= GROUP_NODES_MAX)?;
    target.limits = target.limits.max(target.requests);
    let configs = [(from.clone(), source), (to.clone(), target)].into();
    Some(vec![QueryCommand::UpdateGroups { configs }, moving(state, nodes, from, to)])
}

fn moving(
    state: &State,
    nodes: impl IntoIterator<Item = NodeId>,
    from: &GroupName,
    to: &GroupName,
) -> QueryCommand {
    let step = |node| Step::JoinGroup { node, from: Some(from.clone()), to: to.clone() };
    let basis = Basis { term: state.leader().term, revision: state.revision() };
    QueryCommand::Arrange(Arrangement { basis, steps: nodes.into_iter().map(step).collect() })
}

fn find(state: &State, name: &str) -> Result<GroupName, Status> {
    let found = GroupName::new(name).ok().filter(|name| state.group(name).is_some());
    found.ok_or_else(|| no_group(name))
}

fn positive(field: &str, number: i64) -> Result<u32, Status> {
    let count = u32::try_from(number).ok().filter(|count| *count > 0);
    count
        .ok_or_else(|| refuse(PARAMETER_INVALID, format!("{field} = {number}; it must be above 0")))
}

fn is_satisfied(state: &State, name: &GroupName, config: &GroupConfig) -> bool {
    u32::try_from(state.nodes_in(name).len()).is_ok_and(|nodes| nodes >= config.requests)
}

/// Whether two groups other than the default one have replicas of the same collection.
fn share_a_collection(state: &State, one: &GroupName, other: &GroupName) -> bool {
    let mut replicas = state.replicas_in(one).into_iter().filter_map(|it| state.replica(it));
    !one.is_default()
        && !other.is_default()
        && replicas
            .any(|it| state.staying_replicas(it.collection).any(|replica| replica.group == *other))
}
