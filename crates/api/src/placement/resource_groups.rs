//! ResourceGroupService: which query nodes belong together, and which replicas use them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use proto::v1;
use proto::v1::resource_group_service_server::ResourceGroupService;
use state::State;
use state::command::Command;
use state::ids::{CollectionId, GroupName, NodeId};
use state::limits;
use state::serving::command::QueryCommand;
use tonic::{Request, Response, Status};

use crate::ApiContext;
use crate::convert::spelling::{self, Spelling};
use crate::convert::{catalog, groups};
use crate::status::query::{self, GROUP_NOT_FOUND};

/// Serves ResourceGroupService.
#[derive(Debug)]
pub struct ResourceGroups(pub Arc<ApiContext>);

impl ResourceGroups {
    async fn write(
        &self,
        write: Option<v1::WriteOptions>,
        command: QueryCommand,
    ) -> Result<Option<v1::WriteReceipt>, Status> {
        let command = spelling::meant(&self.0, command).await?;
        self.0.core.views.until_nodes_count_for(&command).await;
        self.0.writes.write(write, Command::Query(command)).await.map(Some)
    }
}

fn nodes(state: &State, group: &GroupName) -> Vec<v1::ResourceGroupNode> {
    let members = state.nodes_in(group);
    let found = members.iter().filter_map(|node| state.live_id(*node));
    let wire = |node: &Arc<state::node::Node>| v1::ResourceGroupNode {
        node_id: node.node.0,
        name: node.registration.name.to_string(),
        address: node.registration.address.to_string(),
    };
    found.map(wire).collect()
}

/// By collection: its replicas in the group, nodes outside that still have something of them, and
/// nodes inside that still have something of its replicas in other groups.
fn loads(state: &State, group: &GroupName) -> Vec<v1::GroupLoad> {
    let mut replicas: BTreeMap<CollectionId, u32> = BTreeMap::new();
    let mut outgoing: BTreeMap<CollectionId, BTreeSet<NodeId>> = BTreeMap::new();
    let mut incoming: BTreeMap<CollectionId, BTreeSet<NodeId>> = BTreeMap::new();
    for replica in state.replicas() {
        let inside = replica.group == *group;
        if inside {
            *replicas.entry(replica.collection).or_default() += 1;
        }
        for node in state.holders(replica.replica) {
            let of = match (state.group_of(node) == Some(group), inside) {
                (true, false) => &mut incoming,
                (false, true) => &mut outgoing,
                _ => continue,
            };
            of.entry(replica.collection).or_default().insert(node);
        }
    }
    let count = |of: &BTreeMap<CollectionId, BTreeSet<NodeId>>, collection: &CollectionId| {
        of.get(collection).map_or(0, |nodes| u32::try_from(nodes.len()).unwrap_or(u32::MAX))
    };
    let all: BTreeSet<CollectionId> =
        replicas.keys().chain(outgoing.keys()).chain(incoming.keys()).copied().collect();
    let wire = |collection: CollectionId| v1::GroupLoad {
        collection_id: collection.0,
        replicas: replicas.get(&collection).copied().unwrap_or_default(),
        outgoing_nodes: count(&outgoing, &collection),
        incoming_nodes: count(&incoming, &collection),
    };
    all.into_iter().map(wire).collect()
}

#[tonic::async_trait]
impl ResourceGroupService for ResourceGroups {
    async fn create_resource_group(
        &self,
        request: Request<v1::CreateResourceGroupRequest>,
    ) -> Result<Response<v1::CreateResourceGroupResponse>, Status> {
        let request = request.into_inner();
        let name = catalog::group_name("name", &request.name)?;
        let config = groups::config("config", request.config)?;
        let receipt = self.write(request.write, QueryCommand::CreateGroup { name, config }).await?;
        Ok(Response::new(v1::CreateResourceGroupResponse { receipt }))
    }

    async fn update_resource_groups(
        &self,
        request: Request<v1::UpdateResourceGroupsRequest>,
    ) -> Result<Response<v1::UpdateResourceGroupsResponse>, Status> {
        let request = request.into_inner();
        catalog::at_most("configs", request.configs.len(), limits::GROUPS_MAX)?;
        let mut configs = BTreeMap::new();
        for (name, config) in request.configs {
            let field = format!("configs[{name}]");
            let group = catalog::group_name(&field, &name)?;
            configs.insert(group, groups::config(&field, Some(config))?);
        }
        let receipt = self.write(request.write, QueryCommand::UpdateGroups { configs }).await?;
        Ok(Response::new(v1::UpdateResourceGroupsResponse { receipt }))
    }

    async fn drop_resource_group(
        &self,
        request: Request<v1::DropResourceGroupRequest>,
    ) -> Result<Response<v1::DropResourceGroupResponse>, Status> {
        let request = request.into_inner();
        let name = catalog::group_name("name", &request.name)?;
        let receipt = self.write(request.write, QueryCommand::DropGroup { name }).await?;
        Ok(Response::new(v1::DropResourceGroupResponse { receipt }))
    }

    async fn list_resource_groups(
        &self,
        request: Request<v1::ListResourceGroupsRequest>,
    ) -> Result<Response<v1::ListResourceGroupsResponse>, Status> {
        let view = self.0.reads.view(request.into_inner().read.as_ref()).await?;
        let state = &view.state;
        let all = state.groups();
        let groups = all.iter().map(|(name, config)| groups::group(state, name, config));
        let groups = groups.collect();
        let header = Some(self.0.reads.header(&view));
        Ok(Response::new(v1::ListResourceGroupsResponse { header, groups }))
    }

    async fn describe_resource_group(
        &self,
        request: Request<v1::DescribeResourceGroupRequest>,
    ) -> Result<Response<v1::DescribeResourceGroupResponse>, Status> {
        let request = request.into_inner();
        let mut name = catalog::group_name("name", &request.name)?;
        let view = self.0.reads.view(request.read.as_ref()).await?;
        Spelling::new(&view.state).group(&mut name)?;
        let config = view.state.group(&name).ok_or_else(|| {
            query::refuse(GROUP_NOT_FOUND, format!("resource group {name} is unknown"))
        })?;
        Ok(Response::new(v1::DescribeResourceGroupResponse {
            header: Some(self.0.reads.header(&view)),
            group: Some(groups::group(&view.state, &name, &config)),
            nodes: nodes(&view.state, &name),
            loads: loads(&view.state, &name),
        }))
    }

    async fn transfer_node(
        &self,
        request: Request<v1::TransferNodeRequest>,
    ) -> Result<Response<v1::TransferNodeResponse>, Status> {
        let request = request.into_inner();
        let transfer = QueryCommand::TransferNodes {
            from: catalog::group_name("from", &request.from)?,
            to: catalog::group_name("to", &request.to)?,
            count: request.count,
        };
        let receipt = self.write(request.write, transfer).await?;
        Ok(Response::new(v1::TransferNodeResponse { receipt }))
    }

    async fn transfer_replica(
        &self,
        request: Request<v1::TransferReplicaRequest>,
    ) -> Result<Response<v1::TransferReplicaResponse>, Status> {
        let request = request.into_inner();
        let transfer = QueryCommand::TransferReplicas {
            collection: CollectionId(request.collection_id),
            from: catalog::group_name("from", &request.from)?,
            to: catalog::group_name("to", &request.to)?,
            count: request.count,
        };
        let receipt = self.write(request.write, transfer).await?;
        Ok(Response::new(v1::TransferReplicaResponse { receipt }))
    }
}
