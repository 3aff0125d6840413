//! What query nodes say of themselves: their memory, for the planner; all of it, for the quotas of
//! Milvus, which asks its query coordinator every few seconds.

use std::time::Duration;

use futures::StreamExt as _;
use futures::stream;
use proto::milvus::milvus::{GetMetricsRequest, GetMetricsResponse};
use serde_json::{Value, json};
use state::command::Command;
use state::ids::NodeId;
use state::items::capacity::is_news;
use state::serving::command::QueryCommand;
use tokio::time::sleep;
use tracing::debug;

use crate::cluster::{Cluster, OURS, base};
use crate::error::{Error, check};
use crate::host::Host;
use crate::peers::{answer, within};
use crate::session::nodes;
use crate::status::{METRIC_NOT_FOUND, refuse, success};

/// Until a node has answered: whoever asks us waits for the slowest.
const DEADLINE: Duration = Duration::from_secs(2);
/// Between two looks at the memory of nodes; new ones are asked sooner.
const EVERY: Duration = Duration::from_secs(30);
const SOON: Duration = Duration::from_secs(1);
/// Nodes that are asked side by side.
const AT_ONCE: usize = 32;
/// The one report that Milvus asks for.
const SYSTEM_INFO: &str = r#"{"metric_type":"system_info"}"#;

impl<H: Host> Cluster<H> {
    /// Tells the planner what nodes can hold.
    pub(crate) async fn keep_capacities(&self) {
        loop {
            let host = &self.host;
            for (node, info) in self.system_infos().await {
                let hardware = info.get("hardware_infos");
                let number =
                    |name| hardware.and_then(|found| found.get(name)).and_then(Value::as_u64);
                let bytes = number("memory").unwrap_or_default();
                let cpus = number("cpu_core_count").and_then(|count| u32::try_from(count).ok());
                let (state, cpus) = (host.state(), cpus.unwrap_or_default());
                let Some(node) = state.node_ref(node) else { continue };
                if !is_news(&state, node.node, bytes, cpus, host.now()) {
                    continue;
                }
                let capacity = QueryCommand::Capacity { node, bytes, cpus };
                if let Err(error) = host.submit(vec![Command::Query(capacity)]).await {
                    debug!(%error, "the memory of a Milvus node was not recorded");
                }
            }
            let mut waited = Duration::ZERO;
            let is_new = || {
                let state = host.state();
                nodes(&state).any(|(node, _)| state.capacity(node.node).is_none())
            };
            while waited < EVERY && !is_new() {
                sleep(SOON).await;
                waited += SOON;
            }
            sleep(SOON).await;
        }
    }

    /// The cluster as its quota centre wants to see it.
    pub(crate) async fn topology(&self, request: &str) -> GetMetricsResponse {
        let asked: Option<Value> = serde_json::from_str(request).ok();
        let kind = asked.as_ref().and_then(|asked| asked.get("metric_type")?.as_str());
        if kind != Some("system_info") {
            let status = refuse(METRIC_NOT_FOUND, format!("metric not found[metric={request}]"));
            return GetMetricsResponse { status: Some(status), ..Default::default() };
        }
        let connected: Vec<Value> =
            self.system_infos().await.into_iter().map(|(_, info)| info).collect();
        let name = format!("querycoord{OURS}");
        let topology = json!({
            "cluster": {
                "self": { "name": name, "type": "querycoord", "id": OURS },
                "connected_nodes": connected,
            },
            "connections": { "name": name, "connected_components": [] },
        });
        let response = topology.to_string();
        GetMetricsResponse { status: success(), response, component_name: name }
    }

    /// What each node that answers says of itself.
    async fn system_infos(&self) -> Vec<(NodeId, Value)> {
        let state = self.host.state();
        let asked: Vec<NodeId> = nodes(&state).map(|(node, _)| node.node).collect();
        let ask = |node: NodeId| async move { Some((node, self.system_info(node).await.ok()?)) };
        stream::iter(asked)
            .map(ask)
            .buffer_unordered(AT_ONCE)
            .filter_map(async |x| x)
            .collect()
            .await
    }

    async fn system_info(&self, node: NodeId) -> Result<Value, Error> {
        let (call, (address, server)) = ("GetMetrics", self.server(node)?);
        let request =
            GetMetricsRequest { base: base(0, server.0), request: SYSTEM_INFO.to_owned() };
        let mut client = self.peers.node(&address)?;
        let asked = client.get_metrics(within(DEADLINE, request));
        let found = answer(call, &address, DEADLINE, asked).await?;
        check(call, found.status.as_ref())?;
        serde_json::from_str(&found.response)
            .map_err(|error| Error::Missing(format!("{call}: {address}: {error}")))
    }

    /// Why nothing can be loaded, if there are query nodes and none can be served.
    pub(crate) fn versions_refused(&self) -> Option<String> {
        let sessions = self.sessions("querynode");
        if sessions.is_empty() || sessions.iter().any(crate::session::Session::is_served) {
            return None;
        }
        let mut versions: Vec<String> =
            sessions.into_iter().map(|session| session.version).collect();
        versions.sort_unstable();
        versions.dedup();
        Some(format!("the query nodes are Milvus {}; only 2.3 is served", versions.join(", ")))
    }
}
