//! `node can-stop`: tells by its exit code whether nodes can be stopped without a drain.

use clap::Args;
use client::Operator;
use client::proto::{CheckStopRequest, CheckStopResponse};
use console::{Code, Failure, Global, Output, table};
use serde_json::json;

use crate::names::Names;

/// Which nodes would stop.
#[derive(Debug, Args)]
pub(crate) struct Arguments {
    /// Node ids, or names of workers.
    #[arg(required_unless_present = "zone")]
    nodes: Vec<String>,
    /// All nodes of this zone, by the label that the setting `zone_label` names.
    #[arg(long)]
    zone: Option<String>,
}

pub(super) async fn run(
    operator: &Operator,
    Arguments { nodes, zone }: Arguments,
    global: &Global,
    output: &Output,
) -> Result<(), Failure> {
    let nodes = Names::new(operator, global).nodes(&nodes).await?;
    let request = CheckStopRequest { read: global.read(), nodes, zone: zone.unwrap_or_default() };
    let answer = operator.check_stop(request).await?;
    let shards = answer.unreadable.iter().map(|it| {
        json!({
            "collection_id": it.collection_id, "collection": it.collection, "channel": it.channel,
        })
    });
    let shown = json!({
        "can_stop": answer.can_stop,
        "nodes": answer.nodes,
        "unreadable": Vec::from_iter(shards),
        "unreadable_count": answer.unreadable_count,
        "channels_without_node": answer.channels_without_node,
        "unresponsive": answer.unresponsive,
    });
    let reason = match (answer.unreadable_count, answer.channels_without_node) {
        (0, 0) => return output.show(&shown, |_| text(&answer)),
        (0, _) => "no other data node is left for the channels: start one first",
        _ => "shards would be unreadable: drain first, or wait until another replica serves them",
    };
    // The exit code is the answer, also for a script that does not read the list to its end.
    let _ = output.show(&shown, |_| text(&answer));
    Err(Failure::new(Code::Conflict, reason))
}

fn text(answer: &CheckStopResponse) -> String {
    let verdict = if answer.can_stop { "can" } else { "cannot" };
    let mut lines = vec![format!("{} {verdict} be stopped now", answer.nodes.join(", "))];
    if !answer.unresponsive.is_empty() {
        lines.push(format!("silent or disconnected: {}", answer.unresponsive.join(", ")));
    }
    if answer.unreadable_count > 0 {
        let mut shards = table(["collection", "channel"]);
        shards.add_rows(answer.unreadable.iter().map(|it| [&it.collection, &it.channel]));
        lines.push(format!(
            "shards that would be unreadable: {}\n{shards}",
            answer.unreadable_count
        ));
    }
    lines.join("\n")
}
