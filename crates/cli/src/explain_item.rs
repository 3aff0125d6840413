//! `explain segment|shard|collection|replica|node`: why the query side is as it is, now or at an
//! earlier moment.

use std::collections::{BTreeMap, BTreeSet};

use clap::Args;
use client::Operator;
use client::proto::explain_request::What;
use client::proto::find_moment_request::Fit;
use client::proto::{ExplainItem, ExplainRequest, ExplainResponse, ListNodesRequest};
use console::Code;
use console::{Failure, Global, Moment, Output, connect, pairs, parse, render, table};
use serde_json::{Value, json};

use crate::collection::collection_ref;
use crate::explain::{Step, history};
use crate::labels::Labels;
use crate::names::Names;

use crate::past::look_up;

/// Arguments of `explain segment`.
#[derive(Debug, Args)]
pub(crate) struct Segment {
    /// Id of the segment.
    segment: u64,
    #[command(flatten)]
    flags: ItemFlags,
}

/// Arguments of `explain shard`.
#[derive(Debug, Args)]
pub(crate) struct Shard {
    /// Name of its channel.
    channel: String,
    #[command(flatten)]
    flags: ItemFlags,
}

#[derive(Debug, Args)]
struct ItemFlags {
    /// Its collection, by name or id.
    #[arg(long)]
    collection: String,
    /// Replica to look at; default: the first.
    #[arg(long, default_value_t = 0, hide_default_value = true, value_parser = parse::replica)]
    replica: u64,
    #[command(flatten)]
    past: Past,
}

/// Arguments of `explain replica`.
#[derive(Debug, Args)]
pub(crate) struct Replica {
    /// Id of the replica, as in `1` or `r1`.
    #[arg(value_parser = parse::replica)]
    replica: u64,
    #[command(flatten)]
    past: Past,
}

/// Arguments of `explain collection` and `explain node`.
#[derive(Debug, Args)]
pub(crate) struct Named {
    /// Name or id.
    name: String,
    #[command(flatten)]
    past: Past,
}

/// Which state is explained.
#[derive(Debug, Args)]
pub(crate) struct Past {
    /// Explain it as it was at this revision or time, such as "10 minutes ago", as far back as the
    /// member's older snapshot reaches.
    #[arg(long, value_name = "WHEN")]
    at: Option<Moment>,
}

/// What is to be explained, and as of when.
pub(crate) struct Question {
    what: What,
    at: Option<Moment>,
    /// As it was typed.
    collection: Option<String>,
}

fn request(past: &Past, what: What) -> Question {
    Question { what, at: past.at, collection: None }
}

impl ItemFlags {
    fn question(self, channel: String, segment_id: u64) -> Question {
        let collection = Some(collection_ref(&self.collection));
        let item = ExplainItem { collection, replica_id: self.replica, channel, segment_id };
        Question { collection: Some(self.collection), ..request(&self.past, What::Item(item)) }
    }
}

impl From<Segment> for Question {
    fn from(asked: Segment) -> Self {
        asked.flags.question(String::new(), asked.segment)
    }
}

impl From<Shard> for Question {
    fn from(asked: Shard) -> Self {
        asked.flags.question(asked.channel, 0)
    }
}

impl From<Replica> for Question {
    fn from(asked: Replica) -> Self {
        request(&asked.past, What::ReplicaId(asked.replica))
    }
}

impl Named {
    pub(crate) fn collection(&self) -> Question {
        let what = What::Collection(collection_ref(&self.name));
        Question { collection: Some(self.name.clone()), ..request(&self.past, what) }
    }

    pub(crate) fn node(&self) -> Question {
        request(&self.past, What::Node(client::node_named(&self.name)))
    }
}

/// Explains it.
pub(crate) async fn run(
    Question { mut what, at, collection }: Question,
    global: &Global,
    output: &Output,
) -> Result<(), Failure> {
    let operator = connect(global)?;
    if let Some(given) = &collection {
        Names::new(&operator, global).refuse_if_ambiguous(given).await?;
    }
    if let What::Node(node) = &mut what {
        *node = Names::new(&operator, global).node(&node.name).await?;
    }
    let revision = match at {
        None => 0,
        Some(Moment::Revision(revision)) => revision,
        Some(moment) => match look_up(&operator, moment, Fit::Only).await {
            Ok(found) => found.moment.unwrap_or_default().revision,
            Err(error) if error.reason() == Some("PAST_GONE") => {
                return Err(Failure::new(Code::NotFound, error.to_string()));
            }
            Err(error) => return Err(error.into()),
        },
    };
    let request = ExplainRequest { read: global.read(), revision, what: Some(what) };
    let answer = operator.explain(request).await?;
    output.show(&shown(&answer), |_| text(&answer))?;
    if output.json() {
        return Ok(());
    }
    match legend(&answer, &operator, global).await {
        Ok(legend) if legend.is_empty() => {}
        Ok(legend) => output.text(&format!("\n{legend}"))?,
        Err(error) => output.note(&format!("the names of the nodes are missing: {error}")),
    }
    if let Some(collection_id) = collection_of(&answer)
        && let Some(name) = Labels::collections(&operator, global, output).await.name(collection_id)
    {
        output.text(&format!("collection {collection_id} is {name}"))?;
    }
    Ok(())
}

fn collection_of(answer: &ExplainResponse) -> Option<u64> {
    Some(answer.collection_id).filter(|id| *id != 0)
}

/// Who the nodes are that the text calls `n2`. No id is given twice, so today's names hold for any
/// moment; a session that the group no longer remembers stays without one.
async fn legend(
    answer: &ExplainResponse,
    operator: &Operator,
    global: &Global,
) -> Result<String, client::Error> {
    let text = text(answer);
    let words = text.split(|char: char| !char.is_alphanumeric() && char != '_');
    let node_ids: BTreeSet<u64> =
        words.filter_map(|word| word.strip_prefix('n')?.parse().ok()).collect();
    let candidates = answer.candidates.iter().map(|one| (one.node_id, one.node_name.clone()));
    let mut names: BTreeMap<u64, String> = candidates.collect();
    let mut request = ListNodesRequest { read: global.read(), ..Default::default() };
    while node_ids.iter().any(|node_id| !names.contains_key(node_id)) {
        let page = operator.list_nodes(request.clone()).await?;
        names.extend(page.nodes.into_iter().map(|node| (node.node_id, node.name)));
        names.extend(page.ended.into_iter().map(|node| (node.node_id, node.name)));
        if page.next_page_token.is_empty() {
            break;
        }
        request.page_token = page.next_page_token;
    }
    let named = |node_id| Some(format!("n{node_id} is {}", names.get(node_id)?));
    Ok(node_ids.iter().filter_map(named).collect::<Vec<_>>().join(", "))
}

fn because(answer: &ExplainResponse) -> Vec<Step> {
    answer.because.iter().cloned().map(Step::from).collect()
}

fn shown(answer: &ExplainResponse) -> Value {
    let candidates = answer.candidates.iter().map(|one| {
        json!({
            "node_id": one.node_id,
            "node_name": one.node_name,
            "used_bytes": one.used_bytes,
            "usable_bytes": one.usable_bytes,
            "own_items": one.own_items,
            "fullness": one.fullness,
            "gain": one.has_gain.then_some(one.gain),
            "refused_because": one.refused_because,
        })
    });
    json!({
        "revision": answer.revision,
        "summary": answer.summary,
        "collection_id": collection_of(answer),
        "waits": answer.waits,
        "unblocked_by": answer.unblocked_by,
        "because": because(answer),
        "candidates": candidates.collect::<Vec<_>>(),
        "lines": answer.lines,
    })
}

fn text(answer: &ExplainResponse) -> String {
    let mut parts = vec![
        answer.summary.clone(),
        pairs([
            ("at revision", answer.revision.to_string()),
            ("because", answer.waits.clone()),
            ("unblocked by", answer.unblocked_by.clone()),
        ]),
    ];
    if !answer.because.is_empty() {
        parts.push(history(&because(answer)));
    }
    if !answer.candidates.is_empty() {
        let header = ["node", "used", "limit", "own items", "share ‰", "gain", "refused because"];
        let mut nodes = table(header);
        for one in &answer.candidates {
            nodes.add_row([
                one.node_name.clone(),
                render::bytes(one.used_bytes),
                render::bytes(one.usable_bytes),
                one.own_items.to_string(),
                one.fullness.to_string(),
                if one.has_gain { one.gain.to_string() } else { String::new() },
                one.refused_because.clone(),
            ]);
        }
        parts.push(nodes.to_string());
    }
    parts.extend(answer.lines.iter().cloned());
    parts.join("\n\n")
}
