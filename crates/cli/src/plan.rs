//! `balance plan` and `balance apply`: what would come of drains, losses, more nodes or other
//! settings, and doing exactly that later.

use std::collections::BTreeMap;

use clap::Args;
use client::ErrorKind;
use client::proto::{AssumedNodes, FollowPlanRequest, PlanBalanceRequest, PlanBalanceResponse};
use console::{
    Code, Consistency, Failure, Global, Output, connect, pairs, parse, parse::bytes, render, table,
};
use serde_json::{Value, json};

use crate::labels::Labels;
use crate::names::Names;
use crate::operator::show_receipt;
use crate::settings::each_once;

/// Moves that are shown as text; json has all.
const SHOWN: usize = 50;

/// Arguments of `balance plan`.
#[derive(Debug, Args)]
pub(crate) struct Ask {
    /// Drain this query node, by name or id.
    #[arg(long, value_name = "NODE")]
    drain: Vec<String>,
    /// Assume that this query node is lost.
    #[arg(long, value_name = "NODE")]
    lose: Vec<String>,
    /// Assume more nodes: their memory, with labels before it, as in
    /// `zone=a,tier=hot:128GiB`, or `3x128GiB`.
    #[arg(long, value_name = "LABELS:MEM", value_parser = assumed)]
    add: Vec<AssumedNodes>,
    /// Assume this value of a setting.
    #[arg(long, value_name = "KEY=VALUE", value_parser = parse::assignment)]
    set: Vec<(String, String)>,
    /// Bytes that one node loads in a second.
    #[arg(long, value_name = "BYTES", default_value = "200MiB", value_parser = speed)]
    load_speed: u64,
    /// Exit with code 10 if there is something to do.
    #[arg(long)]
    detailed_exitcode: bool,
}

/// Arguments of `balance apply`.
#[derive(Debug, Args)]
pub(crate) struct Apply {
    /// Hash of the plan, as shown by `balance plan`.
    #[arg(long, value_name = "HASH")]
    plan: String,
}

fn speed(text: &str) -> Result<u64, String> {
    match bytes(text)? {
        0 => Err(String::from("must be above 0")),
        speed => Ok(speed),
    }
}

/// `[KEY=VALUE,...:][COUNTx]BYTES`
fn assumed(text: &str) -> Result<AssumedNodes, String> {
    let (labels, memory) = text.rsplit_once(':').unwrap_or(("", text));
    let (count, memory) = match memory.split_once('x') {
        Some((count, memory)) => {
            (count.parse().map_err(|_| format!("{count:?} is not a number of nodes"))?, memory)
        }
        None => (1, memory),
    };
    let mut known = BTreeMap::new();
    for label in labels.split(',').filter(|label| !label.is_empty()) {
        let (name, value) = parse::assignment(label)?;
        if known.insert(name.clone(), value).is_some() {
            return Err(format!("label {name} is given twice"));
        }
    }
    Ok(AssumedNodes { count, memory_bytes: bytes(memory)?, labels: known.into_iter().collect() })
}

/// Forecasts. The plan is kept where it could be followed; without a leader any member forecasts.
pub(crate) async fn run(ask: Ask, global: &Global, output: &Output) -> Result<(), Failure> {
    let operator = connect(global)?;
    let names = Names::stale(&operator, global);
    let request = PlanBalanceRequest {
        read: global.read(),
        drain: names.nodes(&ask.drain).await?,
        lose: names.nodes(&ask.lose).await?,
        add: ask.add,
        settings: each_once(ask.set)?,
        load_bytes_per_second: ask.load_speed,
        keep: global.consistency.is_none(),
        write: None,
    };
    let plan = match operator.plan_balance(request.clone()).await {
        Err(error) if request.keep && error.kind() == ErrorKind::Unavailable => {
            let read = global.read_or(Consistency::Stale);
            operator.plan_balance(PlanBalanceRequest { keep: false, read, ..request }).await?
        }
        answer => answer?,
    };
    let collections = if plan.moves.is_empty() || plan.plan.is_empty() {
        // A plan that was not kept may come from a group without a leader.
        Labels::default()
    } else {
        Labels::collections(&operator, global, output).await
    };
    output.show(&shown(&plan), |_| text(&plan, &collections))?;
    // Drains and settings of a kept plan are changes, too.
    if ask.detailed_exitcode && (plan.moves_total > 0 || !plan.plan.is_empty()) {
        let moves = plan.moves_total;
        return Err(Failure::new(Code::Changes, format!("{moves} items would move")));
    }
    Ok(())
}

/// Carries a plan out.
pub(crate) async fn follow(apply: Apply, global: &Global, output: &Output) -> Result<(), Failure> {
    let request = FollowPlanRequest { write: None, plan: apply.plan };
    show_receipt(output, connect(global)?.follow_plan(request).await?.receipt)
}

fn shown(plan: &PlanBalanceResponse) -> Value {
    let moves = plan.moves.iter().map(|one| {
        json!({
            "collection_id": one.collection_id,
            "replica_id": one.replica_id,
            "channel": one.channel,
            "segment_id": one.segment_id,
            "from_node": one.from_node,
            "to_node": one.to_node,
            "bytes": one.bytes,
        })
    });
    let nodes = plan.nodes.iter().map(|node| {
        json!({
            "name": node.name,
            "before_bytes": node.before_bytes,
            "peak_bytes": node.peak_bytes,
            "after_bytes": node.after_bytes,
            "usable_bytes": node.usable_bytes,
        })
    });
    json!({
        "plan": plan.plan,
        "not_kept_because": plan.not_kept_because,
        "moves_total": plan.moves_total,
        "bytes": plan.bytes,
        "load_ms": plan.load_ms,
        "total_ms": plan.total_ms,
        "rests": plan.rests,
        "left": plan.left,
        "nodes": nodes.collect::<Vec<_>>(),
        "moves": moves.collect::<Vec<_>>(),
    })
}

fn text(plan: &PlanBalanceResponse, collections: &Labels) -> String {
    let kept = if plan.plan.is_empty() {
        format!("not kept: {}", plan.not_kept_because)
    } else {
        format!("{0}; to carry it out: quorate balance apply --plan {0}", plan.plan)
    };
    let mut parts = vec![pairs([
        ("plan", kept),
        ("items that move", plan.moves_total.to_string()),
        ("bytes to load, loads under way included", render::bytes(plan.bytes)),
        ("time to load", format!("{} s", plan.load_ms.div_ceil(1_000))),
        ("time with pauses", format!("{} s", plan.total_ms.div_ceil(1_000))),
        ("done", if plan.rests { "after that time" } else { "not within six hours" }.to_owned()),
    ])];
    let mut nodes = table(["node", "before", "peak", "after", "limit"]);
    for node in &plan.nodes {
        nodes.add_row([
            node.name.clone(),
            render::bytes(node.before_bytes),
            render::bytes(node.peak_bytes),
            render::bytes(node.after_bytes),
            render::bytes(node.usable_bytes),
        ]);
    }
    parts.push(nodes.to_string());
    if !plan.moves.is_empty() {
        let mut moves = table(["collection", "replica", "item", "from", "to", "size"]);
        for one in plan.moves.iter().take(SHOWN) {
            let segment = || format!("segment {}", one.segment_id);
            moves.add_row([
                collections.of(one.collection_id),
                one.replica_id.to_string(),
                if one.channel.is_empty() { segment() } else { one.channel.clone() },
                one.from_node.clone(),
                one.to_node.clone(),
                render::bytes(one.bytes),
            ]);
        }
        parts.push(render::with_rest(&moves, plan.moves_total));
    }
    parts.extend(plan.left.iter().map(|line| format!("left: {line}")));
    parts.join("\n\n")
}

#[cfg(test)]
mod tests {
    use super::{Labels, PlanBalanceResponse, assumed, text};

    #[test]
    fn moves_that_are_not_shown_are_counted() {
        let plan = |count: u8| {
            let moves = vec![Default::default(); count.into()];
            let plan =
                PlanBalanceResponse { moves, moves_total: count.into(), ..Default::default() };
            text(&plan, &Labels::default())
        };
        assert!(plan(74).ends_with("and 24 more"), "{}", plan(74));
        assert!(!plan(50).contains("more"));
    }

    #[test]
    fn assumed_nodes_are_read() {
        let plain = assumed("128GiB").unwrap();
        assert_eq!((plain.count, plain.memory_bytes, plain.labels.len()), (1, 128 << 30, 0));
        let many = assumed("zone=a,tier=hot:3x1GiB").unwrap();
        assert_eq!((many.count, many.memory_bytes, many.labels.len()), (3, 1 << 30, 2));
        for wrong in ["", "zone:1GiB", "xx1GiB", "1x", "a=b:", "a=b,a=c:1GiB"] {
            assert!(assumed(wrong).is_err(), "{wrong}");
        }
    }
}
