//! `node drain` and `node freeze`: what a drain would do, doing it, and waiting until it is done.

use clap::Args;
use client::Operator;
use client::proto;
use client::proto::{
    DescribeNodeRequest, DrainNodeRequest, ForecastDrainRequest, FreezeNodeRequest, NodeRef,
    WriteReceipt,
};
use console::{Code, Failure, Global, Output, Progress, pairs, render, table};
use serde::Serialize;

use crate::change::{ChangeFlags, Wait, held_up};
use crate::names::Names;
use crate::operator::show_receipt;

/// A coordinator ends each list of a forecast here.
const FORECAST_ROWS_MAX: usize = 10_000;

/// How far the emptying of a node is.
#[derive(Debug, Serialize)]
pub(crate) struct Drain {
    drained: bool,
    watched: u32,
    to_watch: u32,
    to_release: u32,
    since_ms: u64,
    waiting_for: String,
    waiting_until_ms: u64,
    unblocked_by: String,
}

#[derive(Serialize)]
struct Forecast {
    rounds: u32,
    moves_at_a_time: u32,
    round_timeout_ms: u64,
    moves: Vec<Move>,
    stays: Vec<Stay>,
}

#[derive(Serialize)]
struct Move {
    channel: String,
    node_id: u64,
    node_name: String,
    round: u32,
}

#[derive(Serialize)]
struct Stay {
    channel: String,
    waiting_for: String,
    waiting_until_ms: u64,
    unblocked_by: String,
}

impl From<proto::Drain> for Drain {
    fn from(drain: proto::Drain) -> Self {
        Self {
            drained: drain.drained,
            watched: drain.watched,
            to_watch: drain.to_watch,
            to_release: drain.to_release,
            since_ms: drain.since_ms,
            waiting_for: drain.waiting_for,
            waiting_until_ms: drain.waiting_until_ms,
            unblocked_by: drain.unblocked_by,
        }
    }
}

impl Drain {
    const fn left(&self) -> u32 {
        self.watched.saturating_add(self.to_watch).saturating_add(self.to_release)
    }

    /// For people, under the facts of the node.
    pub(crate) fn text(&self) -> String {
        let left = match self.left() {
            0 => "nothing: the node is empty".to_owned(),
            _ => format!(
                "{} watched, {} to watch, {} being released",
                self.watched, self.to_watch, self.to_release
            ),
        };
        pairs([
            ("draining since", render::time(self.since_ms)),
            ("left", left),
            ("waiting for", self.waiting_for.clone()),
            ("until", render::time(self.waiting_until_ms)),
            ("unblocked by", self.unblocked_by.clone()),
        ])
    }
}

/// Arguments of `node drain`.
#[derive(Debug, Args)]
pub(crate) struct Arguments {
    /// Node id, or name of the worker.
    node: String,
    /// Only show where each channel would go, and which would stay and why.
    #[arg(long, conflicts_with_all = ["wait", "reason", "force"])]
    forecast: bool,
    #[command(flatten)]
    flags: ChangeFlags,
    /// Drain even the last query node of its resource group that can serve what it has.
    #[arg(long)]
    force: bool,
}

/// Shows what a drain would do, or drains; with `wait`, returns when the node is empty.
pub(crate) async fn run(
    operator: &Operator,
    arguments: Arguments,
    global: &Global,
    output: &Output,
) -> Result<(), Failure> {
    let Arguments { node, forecast, flags, force } = arguments;
    let meant = Names::new(operator, global).node(&node).await?;
    if forecast {
        return show_forecast(operator, meant, global, output).await;
    }
    let request = DrainNodeRequest { node: Some(meant.clone()), write: None, force };
    let drain = async |operator: &Operator| Ok(operator.drain_node(request).await?.receipt);
    let receipt = flags.write(operator, output, drain).await?;
    let Some(wait) = flags.wait() else {
        if !output.json() {
            output.note("the node is emptied in the background; --wait returns when that is done");
        }
        return show_receipt(output, Some(receipt));
    };
    let drain = until_empty(operator, (&node, meant), wait, output).await?;
    output.show(&drain, Drain::text)
}

/// Freezes a worker; with `--wait`, returns when it is empty.
pub(crate) async fn freeze(
    operator: &Operator,
    request: FreezeNodeRequest,
    flags: &ChangeFlags,
    output: &Output,
) -> Result<WriteReceipt, Failure> {
    let name = request.name.clone();
    let freeze = async |operator: &Operator| Ok(operator.freeze_node(request).await?.receipt);
    let receipt = flags.write(operator, output, freeze).await?;
    let Some(wait) = flags.wait() else { return Ok(receipt) };
    match until_empty(operator, (&name, client::node_named(&name)), wait, output).await {
        // A worker that is not up has nothing.
        Ok(_) | Err(Failure::Because(Code::NotFound, _)) => Ok(receipt),
        Err(failure) => Err(failure),
    }
}

async fn until_empty(
    operator: &Operator,
    (node, meant): (&str, NodeRef),
    mut wait: Wait,
    output: &Output,
) -> Result<Drain, Failure> {
    let mut progress: Option<(u32, Progress)> = None;
    loop {
        let request = DescribeNodeRequest { read: None, node: Some(meant.clone()) };
        let Some(drain) = operator.describe_node(request).await?.drain else {
            return Err(Failure::new(
                Code::Conflict,
                format!(
                    "{node} is not being drained: it was cancelled, or the worker registered again"
                ),
            ));
        };
        let drain = Drain::from(drain);
        if drain.drained {
            return Ok(drain);
        }
        let left = drain.left();
        let (total, bar) = progress
            .get_or_insert_with(|| (left, Progress::bar(output, "draining", u64::from(left))));
        bar.set(u64::from(total.saturating_sub(left)));
        let why = held_up(&drain.waiting_for, &drain.unblocked_by);
        wait.pause(&format!("{node} still has {left} items to hand over{why}")).await?;
    }
}

async fn show_forecast(
    operator: &Operator,
    node: NodeRef,
    global: &Global,
    output: &Output,
) -> Result<(), Failure> {
    let request = ForecastDrainRequest { read: global.read(), node: Some(node) };
    let answer = operator.forecast_drain(request).await?;
    let moves = answer.moves.into_iter().map(|step| Move {
        channel: step.channel,
        node_id: step.node_id,
        node_name: step.node_name,
        round: step.round,
    });
    let stays = answer.stays.into_iter().map(|stay| Stay {
        channel: stay.channel,
        waiting_for: stay.waiting_for,
        waiting_until_ms: stay.waiting_until_ms,
        unblocked_by: stay.unblocked_by,
    });
    let forecast = Forecast {
        rounds: answer.rounds,
        moves_at_a_time: answer.moves_at_a_time,
        round_timeout_ms: answer.round_timeout_ms,
        moves: moves.collect(),
        stays: stays.collect(),
    };
    if forecast.moves.len().max(forecast.stays.len()) >= FORECAST_ROWS_MAX {
        output.note(&format!("only the first {FORECAST_ROWS_MAX} channels are listed and counted"));
    }
    output.show(&forecast, forecast_text)
}

fn forecast_text(forecast: &Forecast) -> String {
    let facts = pairs([
        ("channels that leave", forecast.moves.len().to_string()),
        ("channels that stay", forecast.stays.len().to_string()),
        ("rounds", forecast.rounds.to_string()),
        ("channels in a round", format!("at most {}", forecast.moves_at_a_time)),
        ("longest round", format!("{} ms, if nobody answers", forecast.round_timeout_ms)),
    ]);
    let mut parts = vec![facts];
    if !forecast.moves.is_empty() {
        let mut table = table(["round", "channel", "goes to", "name"]);
        for step in &forecast.moves {
            table.add_row([
                step.round.to_string(),
                step.channel.clone(),
                step.node_id.to_string(),
                step.node_name.clone(),
            ]);
        }
        parts.push(table.to_string());
    }
    if !forecast.stays.is_empty() {
        let mut table = table(["stays", "because", "until", "unblocked by"]);
        for stay in &forecast.stays {
            table.add_row([
                stay.channel.clone(),
                stay.waiting_for.clone(),
                render::time(stay.waiting_until_ms),
                stay.unblocked_by.clone(),
            ]);
        }
        parts.push(table.to_string());
    }
    parts.join("\n\n")
}
