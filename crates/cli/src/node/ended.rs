//! Workers that went away and are not back: below the table of `node list`, and by themselves with
//! `--ended`. Called by node.rs.

use client::Operator;
use client::proto::{EndedNode, ListNodesRequest, Node, NodeStatus};
use console::{Failure, Global, Output, render, table};
use serde::Serialize;

use crate::shape;

/// The last session of a worker that is gone.
#[derive(Debug, Serialize)]
pub(super) struct Ended {
    node_id: u64,
    name: String,
    role: &'static str,
    address: String,
    revision: u64,
    ended_ms: u64,
    reason: String,
}

impl From<EndedNode> for Ended {
    fn from(ended: EndedNode) -> Self {
        Self {
            node_id: ended.node_id,
            role: render::role(ended.role),
            name: ended.name,
            address: ended.address,
            revision: ended.revision,
            ended_ms: ended.ended_ms,
            reason: ended.reason,
        }
    }
}

/// As far as the member that answers remembers, newest first.
pub(super) async fn all(operator: &Operator, global: &Global) -> Result<Vec<Ended>, Failure> {
    // They come with the first page, whatever its size.
    let request = ListNodesRequest { read: global.read(), page_size: 1, ..Default::default() };
    let ended = operator.list_nodes(request).await?.ended;
    Ok(ended.into_iter().map(Ended::from).collect())
}

/// The nodes, followed by the workers that died and are no longer among them.
pub(super) fn with_dead(nodes: &[shape::Node], gone: &[Ended]) -> Vec<shape::Node> {
    let dead = gone.iter().filter(|one| {
        [server::ended::DIED, server::ended::EXITED].contains(&one.reason.as_str())
            && nodes.iter().all(|node| node.node_id != one.node_id)
    });
    let down = dead.map(|one| shape::Node {
        node_id: one.node_id,
        name: one.name.clone(),
        address: one.address.clone(),
        role: one.role,
        ..Node { status: NodeStatus::Down.into(), ..Node::default() }.into()
    });
    nodes.iter().cloned().chain(down).collect()
}

/// Lists them.
pub(super) async fn list(
    operator: &Operator,
    global: &Global,
    output: &Output,
) -> Result<(), Failure> {
    let ended = all(operator, global).await?;
    output.show(&ended, |ended| text(ended))
}

pub(super) fn text(ended: &[Ended]) -> String {
    let mut table = table(["node", "name", "role", "address", "ended", "revision", "why"]);
    for one in ended {
        table.add_row([
            one.node_id.to_string(),
            one.name.clone(),
            one.role.to_owned(),
            one.address.clone(),
            render::time(one.ended_ms),
            one.revision.to_string(),
            one.reason.clone(),
        ]);
    }
    table.to_string()
}
