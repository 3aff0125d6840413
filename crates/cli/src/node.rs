//! `node ...`: the worker nodes of the group.

mod can_stop;
mod ended;

use clap::Subcommand;
use client::Operator;
use client::proto::{
    DescribeNodeRequest, FreezeNodeRequest, RevokeNodeRequest, ThawNodeRequest, UndrainNodeRequest,
};
use console::{Failure, Global, Output, Progress, connect, pairs, render, table};
use serde::Serialize;

use crate::change::ChangeFlags;
use crate::drain;
use crate::names::Names;
use crate::operator::show_receipt;
use crate::shape;

/// Commands about worker nodes.
#[derive(Debug, Subcommand)]
pub(crate) enum Node {
    /// List all nodes, and workers that left recently and have not come back.
    List {
        /// Only workers that left, with when and why.
        #[arg(long)]
        ended: bool,
    },
    /// Show one node and what it is told to run.
    Describe {
        /// Node id, or name of the worker.
        node: String,
    },
    /// Check that nodes can be stopped together without an outage; exit code 4 if not.
    CanStop(can_stop::Arguments),
    /// Move everything off a node; it stays registered.
    Drain(drain::Arguments),
    /// Cancel a drain.
    Undrain {
        /// Node id, or name of the worker.
        node: String,
    },
    /// Drain a worker and keep it empty, even after it restarts.
    Freeze {
        /// Name of the worker, or node id.
        name: String,
        /// Freeze even the last node of its resource group that can serve what it has.
        #[arg(long)]
        force: bool,
        #[command(flatten)]
        flags: ChangeFlags,
    },
    /// Let a frozen worker take items again.
    Thaw {
        /// Name of the worker, or node id.
        name: String,
    },
    /// End the session of a node at once.
    Revoke {
        /// Node id, or name of the worker.
        node: String,
    },
}

/// Runs one of them.
pub(crate) async fn run(command: Node, global: &Global, output: &Output) -> Result<(), Failure> {
    let operator = connect(global)?;
    let names = Names::new(&operator, global);
    let receipt = match command {
        Node::List { ended: true } => return ended::list(&operator, global, output).await,
        Node::List { ended: false } => return list(&operator, global, output).await,
        Node::Describe { node } => return describe(&operator, &node, global, output).await,
        Node::CanStop(which) => return can_stop::run(&operator, which, global, output).await,
        Node::Drain(arguments) => return drain::run(&operator, arguments, global, output).await,
        Node::Undrain { node } => {
            let request = UndrainNodeRequest { node: Some(names.node(&node).await?), write: None };
            operator.undrain_node(request).await?.receipt
        }
        Node::Freeze { name, force, flags } => {
            let request =
                FreezeNodeRequest { name: names.worker(&name).await?, force, write: None };
            Some(drain::freeze(&operator, request, &flags, output).await?)
        }
        Node::Thaw { name } => {
            let name = names.worker(&name).await?;
            operator.thaw_node(ThawNodeRequest { name, write: None }).await?.receipt
        }
        Node::Revoke { node } => {
            let request = RevokeNodeRequest { node: Some(names.node(&node).await?), write: None };
            operator.revoke_node(request).await?.receipt
        }
    };
    show_receipt(output, receipt)
}

async fn list(operator: &Operator, global: &Global, output: &Output) -> Result<(), Failure> {
    let progress = Progress::spinner(output, "reading nodes");
    let nodes = operator.all_nodes(global.read()).await?;
    let nodes = Vec::from_iter(nodes.into_iter().map(shape::Node::from));
    let gone = ended::all(operator, global).await?;
    drop(progress);
    if nodes.is_empty() {
        crate::milvus::point_to("processes", operator, global, output).await;
    }
    output.show(&ended::with_dead(&nodes, &gone), |_| {
        let mut table = table([
            "node",
            "name",
            "role",
            "status",
            "address",
            "to watch",
            "watched",
            "to release",
            "serves",
            "silent ms",
        ]);
        for node in &nodes {
            let phases = [node.to_watch, node.watched, node.to_release];
            let [to_watch, watched, to_release] = phases.map(|count| phase(node, count));
            table.add_row([
                node.node_id.to_string(),
                node.name.clone(),
                node.role.to_owned(),
                status(node),
                node.address.clone(),
                to_watch,
                watched,
                to_release,
                served(node),
                node.silent_ms.to_string(),
            ]);
        }
        match gone.as_slice() {
            [] => table.to_string(),
            gone => format!("{table}\n\ngone, and not back yet:\n{}", ended::text(gone)),
        }
    })
}

fn status(node: &shape::Node) -> String {
    if node.frozen { format!("{}, frozen", node.status) } else { node.status.to_owned() }
}

/// Channels in a phase; query nodes watch none.
fn phase(node: &shape::Node, count: u32) -> String {
    if node.role == "query" { String::new() } else { count.to_string() }
}

/// What a query node serves and loads; empty for others.
fn served(node: &shape::Node) -> String {
    if node.role != "query" {
        return String::new();
    }
    let loading = match node.loading {
        0 => String::new(),
        loading => format!(", {loading} of them loading"),
    };
    format!("{} channels, {} segments{loading}", node.query_channels, node.segments)
}

/// What a query node has, and what it uses of that; empty for others.
fn memory(node: &shape::Node) -> String {
    if node.role != "query" {
        return String::new();
    }
    let used = node.used_bytes.saturating_add(node.overhead_bytes);
    let [used, has, held, overhead] =
        [used, node.memory_bytes, node.used_bytes, node.overhead_bytes].map(render::bytes);
    format!("{used} of {has} used: {held} held by items, {overhead} overhead")
}

#[derive(Serialize)]
struct Described {
    node: shape::Node,
    drain: Option<drain::Drain>,
    directives: Vec<Directive>,
}

#[derive(Serialize)]
struct Directive {
    channel: String,
    kind: &'static str,
    term: u64,
    op: u64,
    collection: u64,
}

async fn describe(
    operator: &Operator,
    node: &str,
    global: &Global,
    output: &Output,
) -> Result<(), Failure> {
    let node = Some(Names::new(operator, global).node(node).await?);
    let request = DescribeNodeRequest { read: global.read(), node };
    let answer = operator.describe_node(request).await?;
    let directive = |directive: client::proto::Directive| Directive {
        kind: match client::proto::DirectiveKind::try_from(directive.kind) {
            Ok(client::proto::DirectiveKind::Watch) => "watch",
            Ok(client::proto::DirectiveKind::Release) => "release",
            _ => "unknown",
        },
        channel: directive.channel,
        term: directive.term,
        op: directive.op,
        collection: directive.collection,
    };
    let described = Described {
        node: answer.node.unwrap_or_default().into(),
        drain: answer.drain.map(drain::Drain::from),
        directives: answer.directives.into_iter().map(directive).collect(),
    };
    output.show(&described, |described| {
        let node = &described.node;
        let labels: Vec<String> =
            node.labels.iter().map(|(name, value)| format!("{name}={value}")).collect();
        let facts = pairs([
            ("node", node.node_id.to_string()),
            ("epoch", node.node_epoch.to_string()),
            ("name", node.name.clone()),
            ("role", node.role.to_owned()),
            ("status", status(node)),
            ("address", node.address.clone()),
            ("version", node.version.clone()),
            ("labels", labels.join(", ")),
            ("registered", render::time(node.registered_ms)),
            ("silent", format!("{} ms", node.silent_ms)),
            ("resource group", node.resource_group.clone()),
            ("memory", memory(node)),
            ("figures ignored", node.capacity_ignored.clone()),
        ]);
        let mut table = table(["channel", "directive", "term", "op", "collection"]);
        for directive in &described.directives {
            table.add_row([
                directive.channel.clone(),
                directive.kind.to_owned(),
                directive.term.to_string(),
                directive.op.to_string(),
                directive.collection.to_string(),
            ]);
        }
        let drain = described.drain.as_ref().map(drain::Drain::text);
        let drain = drain.map_or_else(String::new, |drain| format!("{drain}\n\n"));
        let total = [node.to_watch, node.watched, node.to_release].map(u64::from).iter().sum();
        format!("{facts}\n\n{drain}{}", render::with_rest(&table, total))
    })
}
