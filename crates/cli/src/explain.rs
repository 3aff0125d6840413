//! `explain ...`: the decision that placed something, its cause, and what it waits for. Data
//! channels here; what query nodes serve is in `explain_item`.

use clap::Subcommand;
use client::proto::{ExplainChannelRequest, ExplainStep};
use console::{Failure, Global, Output, connect, pairs, render, table};
use serde::Serialize;

use crate::{explain_item, milvus, shape};

/// What can be explained.
#[derive(Debug, Subcommand)]
pub(crate) enum Explain {
    /// Explain why a data channel is where it is, and what would change that.
    Channel {
        /// Name of the channel.
        name: String,
    },
    /// Explain why a segment is where it is, and why not on another node.
    Segment(explain_item::Segment),
    /// Explain why a channel that query nodes serve is where it is.
    Shard(explain_item::Shard),
    /// Explain what keeps a collection from being served.
    Collection(explain_item::Named),
    /// Explain what a replica consists of, and what it waits for.
    Replica(explain_item::Replica),
    /// Explain what a query node has, and why it gets nothing more.
    Node(explain_item::Named),
}

#[derive(Serialize)]
struct Explained {
    summary: String,
    channel: shape::Channel,
    decision: Option<Step>,
    waiting_for: String,
    waiting_since_ms: u64,
    waiting_until_ms: u64,
    unblocked_by: String,
    history: Vec<Step>,
    candidates: Vec<Candidate>,
}

#[derive(Serialize)]
pub(crate) struct Step {
    revision: u64,
    at_ms: u64,
    event: String,
    caused_by: String,
    actor: String,
}

#[derive(Serialize)]
struct Candidate {
    node_id: u64,
    node_name: String,
    count: u32,
    refused_because: String,
}

impl From<ExplainStep> for Step {
    fn from(ExplainStep { revision, at_ms, event, caused_by, actor }: ExplainStep) -> Self {
        Self { revision, at_ms, event, caused_by, actor }
    }
}

/// Explains it.
pub(crate) async fn run(command: Explain, global: &Global, output: &Output) -> Result<(), Failure> {
    let question = match command {
        Explain::Channel { name } => return channel(name, global, output).await,
        Explain::Segment(segment) => segment.into(),
        Explain::Shard(shard) => shard.into(),
        Explain::Collection(named) => named.collection(),
        Explain::Replica(replica) => replica.into(),
        Explain::Node(named) => named.node(),
    };
    explain_item::run(question, global, output).await
}

async fn channel(name: String, global: &Global, output: &Output) -> Result<(), Failure> {
    let request = ExplainChannelRequest { read: global.read(), name: name.clone() };
    let operator = connect(global)?;
    let answer = match operator.explain_channel(request).await {
        Err(error) if error.reason() == Some("UNKNOWN_CHANNEL") => {
            let hint = "for a channel of a loaded collection, use `quorate explain shard`";
            let unknown = Failure::new(console::Code::NotFound, format!("{error}; {hint}"));
            return milvus::explain(&operator, name, global, output).await.unwrap_or(Err(unknown));
        }
        answer => answer?,
    };
    let candidates = answer.candidates.into_iter().map(|candidate| Candidate {
        node_id: candidate.node_id,
        node_name: candidate.node_name,
        count: candidate.count,
        refused_because: candidate.refused_because,
    });
    let explained = Explained {
        summary: answer.summary,
        channel: answer.channel.unwrap_or_default().into(),
        decision: answer.decision.filter(|step| step.revision != 0).map(Step::from),
        waiting_for: answer.waiting_for,
        waiting_since_ms: answer.waiting_since_ms,
        waiting_until_ms: answer.waiting_until_ms,
        unblocked_by: answer.unblocked_by,
        history: answer.history.into_iter().map(Step::from).collect(),
        candidates: candidates.collect(),
    };
    output.show(&explained, text)
}

fn text(explained: &Explained) -> String {
    let decision = explained.decision.as_ref();
    let facts = pairs([
        ("channel", explained.channel.name.clone()),
        ("phase", explained.channel.phase.to_owned()),
        ("decision", decision.map_or_else(|| "never placed".to_owned(), |step| step.event.clone())),
        ("revision", decision.map_or_else(String::new, |step| step.revision.to_string())),
        ("decided at", decision.map_or_else(String::new, |step| render::time(step.at_ms))),
        ("caused by", decision.map_or_else(String::new, |step| step.caused_by.clone())),
        ("cause", explained.channel.placed_cause.clone()),
        ("waiting for", explained.waiting_for.clone()),
        ("since", render::time(explained.waiting_since_ms)),
        ("until", render::time(explained.waiting_until_ms)),
        ("unblocked by", explained.unblocked_by.clone()),
    ]);
    let mut parts = vec![explained.summary.clone(), facts];
    if !explained.candidates.is_empty() {
        let mut table = table(["candidate", "name", "channels", "refused because"]);
        for candidate in &explained.candidates {
            table.add_row([
                candidate.node_id.to_string(),
                candidate.node_name.clone(),
                candidate.count.to_string(),
                candidate.refused_because.clone(),
            ]);
        }
        parts.push(table.to_string());
    }
    if !explained.history.is_empty() {
        parts.push(history(&explained.history));
    }
    let shape::Channel { name, added_revision, .. } = &explained.channel;
    if explained.history.iter().all(|step| step.revision > *added_revision) {
        parts.push(format!("and more before that: quorate events --channel {name}"));
    }
    parts.join("\n\n")
}

pub(crate) fn history(steps: &[Step]) -> String {
    let mut table = table(["revision", "at", "event", "caused by", "actor"]);
    for Step { revision, at_ms, event, caused_by, actor } in steps {
        table.add_row([&revision.to_string(), &render::time(*at_ms), event, caused_by, actor]);
    }
    table.to_string()
}
