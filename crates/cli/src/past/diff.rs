//! `diff`: what changed between two moments.

use clap::Args;
use client::proto::{self, CompareMomentsRequest, CompareMomentsResponse, DiffRow, DiffSection};
use console::{Failure, Global, Moment, Output, connect, render, table};
use serde_json::{Value, json};

use super::{find, shown, words};
use crate::backup::Stored;

/// Arguments of `diff`.
#[derive(Debug, Args)]
pub(crate) struct Diff {
    /// The first moment: a revision, 10m, "10 minutes ago" or 2026-03-01T14:30:00Z.
    from: Moment,
    /// The second moment; default: now.
    to: Option<Moment>,
    /// Show at most this many rows in each section; the totals count all.
    #[arg(long, default_value_t = 50, value_parser = clap::value_parser!(u32).range(1..=1_000))]
    limit: u32,
    #[command(flatten)]
    pub(crate) stored: Stored,
}

pub(crate) async fn run(arguments: Diff, global: &Global, output: &Output) -> Result<(), Failure> {
    let answer = match arguments.stored.is_given() {
        true => from_backup(&arguments, output).await?,
        false => from_group(&arguments, global).await?,
    };
    let (from, to) = (answer.from.unwrap_or_default(), answer.to.unwrap_or_default());
    let sections = Vec::from_iter(answer.sections.iter().map(section));
    output.show(&json!({ "from": shown(from), "to": shown(to), "sections": sections }), |_| {
        let what = if sections.is_empty() { "no differences" } else { "differences" };
        let mut parts = vec![format!("{what} between {} and {}", words(from), words(to))];
        parts.extend(answer.sections.iter().map(text));
        parts.join("\n\n")
    })
}

async fn from_group(arguments: &Diff, global: &Global) -> Result<CompareMomentsResponse, Failure> {
    let operator = connect(global)?;
    let from_revision = find(&operator, arguments.from).await?.revision;
    let to_revision = match arguments.to {
        Some(to) => find(&operator, to).await?.revision,
        None => 0,
    };
    let request = CompareMomentsRequest { from_revision, to_revision, max_rows: arguments.limit };
    Ok(operator.compare_moments(request).await?)
}

async fn from_backup(arguments: &Diff, output: &Output) -> Result<CompareMomentsResponse, Failure> {
    let was = arguments.stored.read_nearest(Some(arguments.from), output).await?;
    let now = arguments.stored.read_nearest(arguments.to, output).await?;
    let [from, to] = [was.contents(), now.contents()]
        .map(|it| Some(proto::Moment { revision: it.revision, at_ms: it.now_ms }));
    let rows = usize::try_from(arguments.limit).unwrap_or(usize::MAX);
    Ok(CompareMomentsResponse {
        from,
        to,
        sections: server::differences(was.state(), now.state(), rows),
    })
}

fn section(DiffSection { name, added, removed, changed, rows }: &DiffSection) -> Value {
    let row = |row: &DiffRow| json!({ "what": row.what, "was": row.was, "now": row.now });
    let rows = Vec::from_iter(rows.iter().map(row));
    json!({ "name": name, "added": added, "removed": removed, "changed": changed, "rows": rows })
}

fn text(DiffSection { name, added, removed, changed, rows }: &DiffSection) -> String {
    let mut table = table(["what", "was", "now"]);
    let cell = |how: &str| if how.is_empty() { String::from("-") } else { how.to_owned() };
    for row in rows {
        table.add_row([row.what.clone(), cell(&row.was), cell(&row.now)]);
    }
    let table = render::with_rest(&table, added.saturating_add(*removed).saturating_add(*changed));
    let name = name.replace("milvus_", "Milvus ");
    format!("{name}: {added} added, {removed} removed, {changed} changed\n{table}")
}
