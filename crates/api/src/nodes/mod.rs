//! NodeService: the workers' stream, and what operators ask of nodes.

pub mod drains;
pub mod item_outbox;
pub mod load_window;
pub mod outbox;
pub mod session;
mod stops;
pub mod strays;

use std::pin::Pin;
use std::sync::Arc;

use coordinator::history::ended::Ended;
use input::moments::time;
use proto::v1;
use proto::v1::node_service_server::NodeService;
use state::State;
use state::command::Command;
use state::directives_for;
use state::ids::{NodeId, NodeName};
use state::node::{Node, Role};
use state::overrides::reason::Deed;
use tokio::sync::mpsc;
use tokio_stream::Stream;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status, Streaming};

use super::read::page_rows;
use super::reason::Reason;
use crate::limits;
use crate::{ApiContext, convert, pages, status};

/// Messages waiting for one worker.
const STREAM_MESSAGES_MAX: usize = 16;

/// Serves NodeService.
#[derive(Debug)]
pub struct Nodes(pub Arc<ApiContext>);

fn find<'a>(state: &'a State, node: Option<&v1::NodeRef>) -> Result<&'a Arc<Node>, Status> {
    let node = node.cloned().unwrap_or_default();
    if node.node_id != 0 {
        return state.node(NodeId(node.node_id)).ok_or_else(|| {
            status::not_found("UNKNOWN_NODE", format!("node {} is unknown", node.node_id))
        });
    }
    let name = convert::node_name("node.name", &node.name)?;
    state.node_by_name(&name).ok_or_else(|| {
        let hint = did_you_mean(state, &name);
        status::not_found("UNKNOWN_NODE", format!("no worker {name} is up{hint}"))
    })
}

pub(crate) fn did_you_mean(state: &State, name: &NodeName) -> String {
    status::did_you_mean(name.as_str(), state.nodes().map(|node| node.registration.name.as_str()))
}

/// A refusal for a node that is not there, with how its last session ended, as far as memory goes
/// back: who looks for a node that died finds it under its name and its id.
pub fn ended(api: &ApiContext, meant: Option<&v1::NodeRef>, refused: Status) -> Status {
    let Some(meant) = meant else { return refused };
    let is_meant = |ended: &Ended| match meant.node_id {
        0 => ended.registration.name.as_str() == meant.name,
        id => ended.node.0 == id,
    };
    let found = api.with_ended(|ended| ended.find(is_meant));
    let Some(ended) = found else { return refused };
    let (revision, reason) = (ended.revision.0, ended.reason());
    let at = time(api.core.calendar().time_of_day(ended.at));
    let more = format!("; its last session ended at revision {revision}, {at}: {reason}");
    status::with_more(&refused, &more)
}

fn gone(api: &ApiContext, state: &State) -> Vec<v1::EndedNode> {
    let gone = api.with_ended(|ended| ended.gone(state));
    let wire = |ended: Ended| v1::EndedNode {
        node_id: ended.node.0,
        name: ended.registration.name.to_string(),
        role: convert::role(ended.registration.role).into(),
        address: ended.registration.address.to_string(),
        revision: ended.revision.0,
        ended_ms: state.time_of_day(ended.at),
        reason: ended.reason().to_owned(),
    };
    gone.into_iter().map(wire).collect()
}

impl Nodes {
    /// A write about a live session that the caller names by id or name.
    async fn about(
        &self,
        write: Option<v1::WriteOptions>,
        node: Option<v1::NodeRef>,
        command: impl FnOnce(state::node::NodeRef) -> Command,
    ) -> Result<v1::WriteReceipt, Status> {
        self.0.writes.leader_term().await?;
        let meant = find(&self.0.core.views.now().state, node.as_ref())?.node_ref();
        self.0.writes.write(write, command(meant)).await
    }
}

#[tonic::async_trait]
impl NodeService for Nodes {
    type SessionStream =
        Pin<Box<dyn Stream<Item = Result<v1::SessionResponse, Status>> + Send + 'static>>;

    async fn session(
        &self,
        request: Request<Streaming<v1::SessionRequest>>,
    ) -> Result<Response<Self::SessionStream>, Status> {
        let (out, messages) = mpsc::channel(STREAM_MESSAGES_MAX);
        let serve = session::serve(Arc::clone(&self.0), request.into_inner(), out);
        net::host::spawn(coordinator::access::caller::carry(serve));
        Ok(Response::new(Box::pin(ReceiverStream::new(messages))))
    }

    async fn check_stop(
        &self,
        request: Request<v1::CheckStopRequest>,
    ) -> Result<Response<v1::CheckStopResponse>, Status> {
        stops::check(&self.0, request.into_inner()).await.map(Response::new)
    }

    async fn list_nodes(
        &self,
        request: Request<v1::ListNodesRequest>,
    ) -> Result<Response<v1::ListNodesResponse>, Status> {
        let request = request.into_inner();
        let rows = page_rows(request.page_size)?;
        let after = match request.page_token.as_str() {
            "" => None,
            token => Some(NodeId(token.parse().map_err(|_| {
                status::bad_field("page_token", token, "a token of an earlier answer is allowed")
            })?)),
        };
        let view = self.0.reads.view(request.read.as_ref()).await?;
        let found = view.state.nodes_after(after).map(|node| convert::node(&view.state, node));
        let (nodes, more) = pages::page(rows, found);
        let next_page_token = match nodes.last() {
            Some(last) if more => last.node_id.to_string(),
            _ => String::new(),
        };
        let header = Some(self.0.reads.header(&view));
        let ended = if after.is_none() { gone(&self.0, &view.state) } else { Vec::new() };
        Ok(Response::new(v1::ListNodesResponse { header, nodes, next_page_token, ended }))
    }

    async fn describe_node(
        &self,
        request: Request<v1::DescribeNodeRequest>,
    ) -> Result<Response<v1::DescribeNodeResponse>, Status> {
        let request = request.into_inner();
        self.0.told_by_leader(request.read.as_ref()).await?;
        let view = self.0.reads.view(request.read.as_ref()).await?;
        let node = find(&view.state, request.node.as_ref())
            .map_err(|refused| ended(&self.0, request.node.as_ref(), refused))?;
        let drain = drains::progress(&self.0, &view, node).await?;
        let mut described = convert::node(&view.state, node);
        if let Some(ignored) = self.0.ignored.lock().get(&node.node).filter(|_| view.past.is_none())
        {
            described.capacity_ignored.clone_from(ignored);
        }
        Ok(Response::new(v1::DescribeNodeResponse {
            header: Some(self.0.reads.header(&view)),
            drain,
            node: Some(described),
            // A description is for people: one page of it.
            directives: pages::page(
                limits::PAGE_ROWS_MAX,
                directives_for(&view.state, node.node).iter().map(convert::directive),
            )
            .0,
        }))
    }

    async fn drain_node(
        &self,
        request: Request<v1::DrainNodeRequest>,
    ) -> Result<Response<v1::DrainNodeResponse>, Status> {
        let reason = Reason::of(&request)?;
        let request = request.into_inner();
        self.0.writes.leader_term().await?;
        if !request.force {
            let state = self.0.core.views.now().state;
            drains::not_the_last(&state, find(&state, request.node.as_ref())?, &[])?;
        }
        let command = |node| reason.command(Deed::SetStopping { node });
        let receipt = self.about(request.write, request.node, command).await?;
        Ok(Response::new(v1::DrainNodeResponse { receipt: Some(receipt) }))
    }

    async fn forecast_drain(
        &self,
        request: Request<v1::ForecastDrainRequest>,
    ) -> Result<Response<v1::ForecastDrainResponse>, Status> {
        let request = request.into_inner();
        let view = self.0.reads.view(request.read.as_ref()).await?;
        let node = find(&view.state, request.node.as_ref())?;
        if node.registration.role == Role::Query {
            let allowed = "this forecast is for data nodes; for a query node, make a balance plan";
            return Err(status::bad_field("node", &node.registration.name, allowed));
        }
        let mut answer = drains::forecast(&self.0, &view, node.node_ref()).await?;
        answer.header = Some(self.0.reads.header(&view));
        Ok(Response::new(answer))
    }

    async fn undrain_node(
        &self,
        request: Request<v1::UndrainNodeRequest>,
    ) -> Result<Response<v1::UndrainNodeResponse>, Status> {
        let request = request.into_inner();
        let receipt =
            self.about(request.write, request.node, |node| Command::UnsetStopping { node }).await?;
        Ok(Response::new(v1::UndrainNodeResponse { receipt: Some(receipt) }))
    }

    async fn freeze_node(
        &self,
        request: Request<v1::FreezeNodeRequest>,
    ) -> Result<Response<v1::FreezeNodeResponse>, Status> {
        let reason = Reason::of(&request)?;
        let request = request.into_inner();
        let name = convert::node_name("name", &request.name)?;
        self.0.writes.leader_term().await?;
        let state = self.0.core.views.now().state;
        if let Some(node) = state.node_by_name(&name).filter(|_| !request.force) {
            drains::not_the_last(&state, node, &[])?;
        }
        let receipt =
            self.0.writes.write(request.write, reason.command(Deed::Freeze { name })).await?;
        Ok(Response::new(v1::FreezeNodeResponse { receipt: Some(receipt) }))
    }

    async fn thaw_node(
        &self,
        request: Request<v1::ThawNodeRequest>,
    ) -> Result<Response<v1::ThawNodeResponse>, Status> {
        let request = request.into_inner();
        let name = convert::node_name("name", &request.name)?;
        let receipt = self.0.writes.write(request.write, Command::Thaw { name }).await?;
        Ok(Response::new(v1::ThawNodeResponse { receipt: Some(receipt) }))
    }

    async fn revoke_node(
        &self,
        request: Request<v1::RevokeNodeRequest>,
    ) -> Result<Response<v1::RevokeNodeResponse>, Status> {
        let request = request.into_inner();
        let receipt =
            self.about(request.write, request.node, |node| Command::Revoke { node }).await?;
        Ok(Response::new(v1::RevokeNodeResponse { receipt: Some(receipt) }))
    }
}
