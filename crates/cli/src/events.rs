//! `events`: the history of the group, and with `--follow` its continuation.

mod collections;

use std::collections::VecDeque;
use std::io::{IsTerminal as _, stdout};

use clap::Args;
use client::proto::{self, ListEventsRequest};
use client::{Operator, WatchItem, WatchOptions};
use console::{EventRecord, Failure, Global, Moment, Output, connect, render, stop};
use serde::Serialize;

use self::collections::CollectionNames;
use crate::names::Names;
use crate::past::notable;
use crate::shape::{Channel, Node};
use crate::timeline::Timeline;

/// Arguments of `events`.
#[derive(Debug, Args)]
pub(crate) struct Events {
    /// First revision to show; 0: the oldest kept. Default with --follow: from now on.
    #[arg(long, value_name = "REV")]
    #[arg(value_parser = console::parse::revision)]
    from: Option<u64>,
    /// Only the newest N records.
    #[arg(long, value_name = "N", conflicts_with = "limit")]
    last: Option<usize>,
    /// Begin here: 10m, "10 minutes ago", 2026-03-01T14:30:00Z, or a revision.
    #[arg(long, value_name = "WHEN", conflicts_with = "from")]
    since: Option<Moment>,
    /// End here; written like --since.
    #[arg(long, visible_alias = "at", value_name = "WHEN", conflicts_with = "follow")]
    until: Option<Moment>,
    /// Keep showing what happens, until interrupted.
    #[arg(long)]
    follow: bool,
    /// Only events of this channel.
    #[arg(long, default_value = "", hide_default_value = true)]
    channel: String,
    /// Only changes that people made: who, what, the value before, and why.
    #[arg(long, conflicts_with_all = ["follow", "channel"])]
    audit: bool,
    /// Only what stands out, in plain sentences: leader changes, nodes, loads, moves, what people
    /// did, and Milvus' processes and channels.
    #[arg(long, conflicts_with_all = ["from", "last", "follow", "channel", "audit"])]
    #[arg(conflicts_with_all = ["limit", "keys"])]
    notable: bool,
    /// Show at most this many records, with --audit and without --from the newest; 0: all.
    #[arg(long, default_value_t = 0, hide_default_value = true, conflicts_with = "follow")]
    limit: usize,
    /// Also records that only change keys and leases. Default: unless a terminal shows the text.
    #[arg(long, conflicts_with = "no_keys")]
    keys: bool,
    /// Leave those records out.
    #[arg(long)]
    no_keys: bool,
    /// Only what this actor did.
    #[arg(skip)]
    pub(crate) by: Option<String>,
}

/// Kinds of events about the key space, of which a Milvus causes several a second.
const OF_KEYS: [&str; 3] = ["Key", "Lease", "HistoryCompacted"];

impl Events {
    /// A user who gives no name is recorded as `cli:USER`.
    fn wants_actor(&self, actor: &str) -> bool {
        self.by.as_deref().is_none_or(|by| actor == by || actor.strip_prefix("cli:") == Some(by))
    }

    fn wants(&self, record: &proto::EventRecord) -> bool {
        let mut kinds = record.events.iter().filter(|event| event.kind != "NotShown").peekable();
        let is_of_keys = kinds.peek().is_some() && kinds.all(is_about_keys);
        self.wants_actor(&record.actor) && !(self.no_keys && is_of_keys)
    }

    /// For people, a note about Milvus stands in for the changes of keys behind it. One write may
    /// move dozens of channels; a physical channel's name begins those of the ones that it carries.
    fn trimmed(&self, mut record: proto::EventRecord, output: &Output) -> proto::EventRecord {
        let is_note = |event: &proto::Event| event.kind == "MilvusNoted";
        if self.no_keys && !output.json() && record.events.iter().any(is_note) {
            let is_asked = |name: &str| {
                let rest = self.channel.strip_prefix(name);
                self.channel.is_empty()
                    || rest.is_some_and(|it| it.is_empty() || it.starts_with('_'))
            };
            record
                .events
                .retain(|it| !is_about_keys(it) && (!is_note(it) || is_asked(&it.channel)));
        }
        record
    }
}

fn is_about_keys(event: &proto::Event) -> bool {
    OF_KEYS.iter().any(|start| event.kind.starts_with(start))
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
    mut arguments: Events,
    global: &Global,
    output: &Output,
) -> Result<(), Failure> {
    if arguments.notable {
        let span = (arguments.since, arguments.until);
        return notable::run(span, |actor| arguments.wants_actor(actor), global, output).await;
    }
    let is_read = !output.json() && stdout().is_terminal();
    if is_read && !(arguments.keys || arguments.no_keys || arguments.audit) {
        output.note("records about keys and leases are left out; --keys shows them");
        arguments.no_keys = true;
    }
    let operator = connect(global)?;
    let names = CollectionNames::new((!output.json()).then(|| Names::stale(&operator, global)));
    let reader = Reader { arguments: &arguments, operator: &operator, global, output, names };
    if !arguments.follow {
        return reader.past().await.map(drop);
    }
    let following = async {
        let from_revision = if arguments.last.is_some() || arguments.since.is_some() {
            Some(reader.past().await?)
        } else {
            // The watch takes the last revision the caller has, the flag the first one wanted.
            arguments.from.map(|first| first.saturating_sub(1))
        };
        follow(&reader, from_revision).await
    };
    tokio::select! {
        ended = following => ended,
        stopped = stop::requested(false) => stopped,
    }
}

struct Reader<'a> {
    arguments: &'a Events,
    operator: &'a Operator,
    global: &'a Global,
    output: &'a Output,
    names: CollectionNames<'a>,
}

impl Reader<'_> {
    /// Shows what has happened, and gives the revision at which that ends.
    async fn past(&self) -> Result<u64, Failure> {
        let Events { from, since, until, last, limit, audit, .. } = *self.arguments;
        let timeline = Timeline::ask(self.operator, self.global).await?;
        let first = match since {
            Some(moment) => timeline.since(moment).await?,
            None => from.unwrap_or(0),
        };
        let end = match until {
            Some(moment) => timeline.until(moment).await?,
            None => timeline.newest,
        };
        if since.is_some() && first == timeline.oldest && first > 1 {
            self.output.note(&format!("revisions before {first} are not kept by who answered"));
        }
        let people = if audit { audited } else { EventRecord::text };
        let show = |record| self.output.element(&EventRecord::from(record), people);
        let limit = (limit > 0).then_some(limit);
        match last.or(limit.filter(|_| audit && from.is_none() && since.is_none())) {
            Some(count) => {
                let newest = self.newest(first.max(timeline.oldest), end, count).await?;
                newest.into_iter().try_for_each(show)?;
            }
            None => self.each(first, end, limit.unwrap_or(usize::MAX), show).await?,
        }
        Ok(end)
    }

    /// The last `count` wanted records, oldest first. Reads ever longer stretches backwards.
    async fn newest(
        &self,
        first: u64,
        mut end: u64,
        count: usize,
    ) -> Result<VecDeque<proto::EventRecord>, Failure> {
        let mut found = VecDeque::new();
        // For each page of an audit a coordinator reads all that came before.
        let mut length =
            u64::try_from(count).ok().filter(|_| !self.arguments.audit).unwrap_or(u64::MAX);
        while found.len() < count && end >= first.max(1) {
            let start = (end.saturating_sub(length) + 1).max(first);
            let mut older = VecDeque::new();
            let keep = |record| {
                older.push_back(record);
                if older.len() + found.len() > count {
                    older.pop_front();
                }
                Ok(())
            };
            self.each(start, end, usize::MAX, keep).await?;
            older.append(&mut found);
            (found, end, length) = (older, start - 1, length.saturating_mul(8));
        }
        Ok(found)
    }

    /// Hands over the first `left` wanted records of these revisions.
    async fn each(
        &self,
        mut from_revision: u64,
        end: u64,
        mut left: usize,
        mut take: impl FnMut(proto::EventRecord) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        let Self { arguments, operator, global, output, names } = self;
        loop {
            let is_filtered = arguments.by.is_some() || arguments.no_keys;
            let rows = if is_filtered { 1000 } else { left.min(1000) };
            let request = ListEventsRequest {
                read: global.read(),
                from_revision,
                page_size: u32::try_from(rows).unwrap_or(1000),
                channel: arguments.channel.clone(),
                descending: false,
                audit: arguments.audit,
            };
            let answer = operator.list_events(request).await?;
            for gap in answer.missing.iter().filter(|gap| gap.first <= end) {
                let (first, last) = (gap.first, gap.last.min(end));
                output.note(&format!("revisions {first} to {last} are not kept by who answered"));
            }
            let within = answer.records.into_iter().take_while(|record| record.revision <= end);
            for record in within.filter(|record| arguments.wants(record)).take(left) {
                left = left.saturating_sub(1);
                take(names.add_to(arguments.trimmed(record, output)).await)?;
            }
            from_revision = answer.next_revision;
            if from_revision == 0 || from_revision > end || left == 0 {
                return Ok(());
            }
        }
    }
}

async fn follow(reader: &Reader<'_>, from_revision: Option<u64>) -> Result<(), Failure> {
    let Reader { arguments, operator, output, names, .. } = reader;
    let options =
        WatchOptions { from_revision, channel: arguments.channel.clone(), ..Default::default() };
    let mut watch = operator.watch_events(options);
    while let Some(item) = watch.next().await? {
        match item {
            WatchItem::Record(record) if !arguments.wants(&record) => {}
            WatchItem::Record(record) => {
                let record = names.add_to(arguments.trimmed(*record, output)).await;
                output.element(&EventRecord::from(record), EventRecord::text)?;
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
    let (revision, at) = (render::revision(record.revision), render::time(record.at_ms));
    let actor = if record.actor.is_empty() { "unnamed" } else { &record.actor };
    let reason = match record.reason.as_str() {
        "" => String::new(),
        reason => format!("  because {reason:?}"),
    };
    let changes = record.changes.iter().map(|change| {
        let was = change.was.as_deref().unwrap_or("(no longer kept)");
        format!("{}: {was} -> {}", change.what, change.now)
    });
    let mut lines: Vec<String> = changes.collect();
    if lines.is_empty() {
        lines.push(record.caused_by.clone());
    }
    let counts = record.events.iter().filter(|it| matches!(&*it.kind, "KeysDeleted" | "NotShown"));
    lines.extend(counts.map(|event| event.text.clone()));
    let lines = lines.iter().map(|line| format!("{revision:>8}  {at}  {actor}  {line}{reason}"));
    lines.collect::<Vec<_>>().join("\n")
}
