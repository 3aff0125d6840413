//! `events`: the history of the group, and with `--follow` its continuation.

use std::collections::VecDeque;

use clap::Args;
use client::proto::ListEventsRequest;
use client::{WatchItem, WatchOptions};
use console::{EventRecord, Failure, Global, Output, connect, render, stop};
use serde::Serialize;

use crate::shape::{Channel, Node};

/// Arguments of `events`.
#[derive(Debug, Args)]
pub(crate) struct Events {
    /// First revision to show; 0: the oldest kept. Default with --follow: from now on.
    #[arg(long, value_name = "REV")]
    from: Option<u64>,
    /// Keep showing what happens, until interrupted.
    #[arg(long)]
    follow: bool,
    /// Only events of this channel.
    #[arg(long, default_value = "", hide_default_value = true)]
    channel: String,
    /// Only changes that people made: who, what, the value before, and why.
    #[arg(long, conflicts_with_all = ["follow", "channel"])]
    audit: bool,
    /// Show at most this many records, with --audit and without --from the newest; 0: all.
    #[arg(long, default_value_t = 0, hide_default_value = true, conflicts_with = "follow")]
    limit: usize,
    /// Only what this actor did.
    #[arg(skip)]
    pub(crate) by: Option<String>,
}

impl Events {
    /// A user who gives no name is recorded as `cli:USER`.
    fn wants(&self, actor: &str) -> bool {
        self.by.as_deref().is_none_or(|by| actor == by || actor.strip_prefix("cli:") == Some(by))
    }
}

/// The present state, in place of history that is no longer kept.
#[derive(Serialize)]
struct Present {
    state_at_revision: u64,
    nodes: Vec<Node>,
    channels: Vec<Channel>,
}

/// Shows them: with `-o json` one object a line.
pub(crate) async fn run(
    arguments: Events,
    global: &Global,
    output: &Output,
) -> Result<(), Failure> {
    if arguments.follow {
        return tokio::select! {
            ended = follow(&arguments, global, output) => ended,
            stopped = stop::requested(false) => stopped,
        };
    }
    let operator = connect(global)?;
    let mut from_revision = arguments.from.unwrap_or(0);
    let people = if arguments.audit { audited } else { EventRecord::text };
    let show = |record| output.element(&EventRecord::from(record), people);
    // An audit can only be read forwards: each record needs what was before it.
    let only_newest = arguments.audit && arguments.limit > 0 && arguments.from.is_none();
    let mut newest = VecDeque::new();
    let mut left = if arguments.limit == 0 || only_newest { usize::MAX } else { arguments.limit };
    loop {
        let rows = if arguments.by.is_some() { 1000 } else { left.min(1000) };
        let request = ListEventsRequest {
            read: global.read(),
            from_revision,
            page_size: u32::try_from(rows).unwrap_or(1000),
            channel: arguments.channel.clone(),
            descending: false,
            audit: arguments.audit,
        };
        let answer = operator.list_events(request).await?;
        for gap in answer.missing {
            let (first, last) = (gap.first, gap.last);
            output.note(&format!("revisions {first} to {last} are not kept by who answered"));
        }
        let wanted = answer.records.into_iter().filter(|record| arguments.wants(&record.actor));
        if only_newest {
            newest.extend(wanted);
            newest.drain(..newest.len().saturating_sub(arguments.limit));
        } else {
            for record in wanted.take(left) {
                left = left.saturating_sub(1);
                show(record)?;
            }
        }
        from_revision = answer.next_revision;
        if from_revision == 0 || left == 0 {
            return newest.into_iter().try_for_each(show);
        }
    }
}

async fn follow(arguments: &Events, global: &Global, output: &Output) -> Result<(), Failure> {
    // The watch takes the last revision the caller has, the flag the first one wanted.
    let from_revision = arguments.from.map(|first| first.saturating_sub(1));
    let options =
        WatchOptions { from_revision, channel: arguments.channel.clone(), ..Default::default() };
    let mut watch = connect(global)?.watch_events(options);
    while let Some(item) = watch.next().await? {
        match item {
            WatchItem::Record(record) if !arguments.wants(&record.actor) => {}
            WatchItem::Record(record) => {
                output.element(&EventRecord::from(*record), EventRecord::text)?
            }
            WatchItem::State(state) => {
                let present = Present {
                    state_at_revision: state.at_revision,
                    nodes: state.nodes.into_iter().map(Node::from).collect(),
                    channels: state.channels.into_iter().map(Channel::from).collect(),
                };
                output.element(&present, |present| {
                    format!(
                        "history up to revision {} is not kept; there: {} nodes, {} channels",
                        present.state_at_revision,
                        present.nodes.len(),
                        present.channels.len()
                    )
                })?;
            }
        }
    }
    Ok(())
}

/// One record of an audit for people: a line for each change, else what was asked for.
fn audited(record: &EventRecord) -> String {
    let (revision, at) = (record.revision, render::time(record.at_ms));
    let actor = if record.actor.is_empty() { "unnamed" } else { &record.actor };
    let reason = match record.reason.as_str() {
        "" => String::new(),
        reason => format!("  because {reason:?}"),
    };
    let changes = record.changes.iter().map(|change| {
        let was = change.was.as_deref().unwrap_or("(no longer kept)");
        render::moments(&format!("{}: {was} -> {}", change.what, change.now))
    });
    let mut lines: Vec<String> = changes.collect();
    if lines.is_empty() {
        lines.push(record.caused_by.clone());
    }
    let lines = lines.iter().map(|line| format!("{revision:>8}  {at}  {actor}  {line}{reason}"));
    lines.collect::<Vec<_>>().join("\n")
}
