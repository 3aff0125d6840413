//! `milvus ...`: a Milvus as its keys show it, and its part in `status`, `channel list` and
//! `explain channel`. The coordinator judges.

mod consents;
mod json;
mod reserve;
mod text;
mod verdict;
mod verify;

use clap::{Args, Subcommand};
use client::{Error, Operator, proto};
use console::{Consistency, Failure, Global, Output, connect};
use remedy::command;
use serde_json::Value;

pub(crate) use self::json::overview;
pub(crate) use self::verify::{STORAGE_VARIABLE, location};

const PAGE_ROWS: u32 = 10_000;

/// Subcommands of `milvus`.
#[derive(Debug, Subcommand)]
pub(crate) enum Milvus {
    /// List Milvus' processes with role, address, version and state.
    Processes {
        /// Also those that have ended, and why.
        #[arg(long)]
        ended: bool,
        #[command(flatten)]
        of: Root,
    },
    /// List Milvus' data channels with owner, state and checkpoint age.
    Channels {
        /// Only this channel, with its history.
        name: Option<String>,
        /// Only channels of this collection, by name or id.
        #[arg(long, conflicts_with = "name")]
        collection: Option<String>,
        #[command(flatten)]
        of: Root,
    },
    /// List Milvus' collections, loaded or not.
    Collections(Root),
    /// Show what fills the store: by kind of key, by collection, and what dropped ones left.
    Space {
        /// How many collections to list.
        #[arg(long, value_name = "N", default_value_t = 20)]
        #[arg(value_parser = clap::value_parser!(u32).range(1..=1000))]
        largest: u32,
        #[command(flatten)]
        of: Root,
    },
    /// Compare Milvus' files with its keys: are all rows there? It only lists and reads.
    ///
    /// The keys are those of the group, of a --backup, or of the etcd at --from. Exits with 0 if
    /// they are sound, 7 if files are missing, 4 if the keys are older than the files, 3 for a
    /// wrong storage, and 5 if they could not be checked.
    Verify(Box<verify::Verify>),
    /// After a restore, reserve exactly the segments that Woodpecker has files of.
    ///
    /// This ends the hold for an old backup, and the crashes after an interrupted start. It changes
    /// only keys, and can be repeated.
    Reserve(reserve::Reserve),
    #[command(flatten)]
    Guard(consents::Consent),
}

#[derive(Debug, Args)]
pub(crate) struct Root {
    /// Only the Milvus with this etcd.rootPath or meta root; default: all.
    #[arg(long, value_name = "PATH", default_value = "", hide_default_value = true)]
    root: String,
}

/// The rows of all pages, and the remarks of the last.
macro_rules! all_pages {
    ($operator:ident.$call:ident($asked:expr).$rows:ident) => {
        async {
            let (mut asked, mut rows) = ($asked, Vec::new());
            asked.page_size = PAGE_ROWS;
            loop {
                let page = $operator.$call(asked.clone()).await?;
                rows.extend(page.$rows);
                asked.page_token = page.next_page_token;
                if asked.page_token.is_empty() {
                    return Ok::<_, Error>((rows, page.remarks));
                }
            }
        }
    };
}

type Listed<Row> = Result<(Vec<Row>, Vec<String>), Error>;

/// Runs one of them.
pub(crate) async fn run(command: Milvus, global: &Global, output: &Output) -> Result<(), Failure> {
    let (operator, read) = (connect(global)?, global.read());
    match command {
        Milvus::Guard(command) => command.run(global, output).await,
        Milvus::Verify(verify) => verify.run(global, output).await,
        Milvus::Reserve(reserve) => reserve.run(global, output).await,
        Milvus::Processes { ended, of: Root { root } } => {
            let asked =
                proto::ListMilvusProcessesRequest { read, root, ended, ..Default::default() };
            let listed = all_pages!(operator.list_milvus_processes(asked).processes).await;
            show(output, listed, json::process, text::processes)
        }
        Milvus::Channels { name, collection, of: Root { root } } => {
            let [name, collection] = [name, collection].map(Option::unwrap_or_default);
            let people = if name.is_empty() { text::channels } else { text::histories };
            let asked = ChannelsAsked { read, root, name, collection, ..Default::default() };
            show(output, channels(&operator, asked).await, json::channel, people)
        }
        Milvus::Collections(Root { root }) => {
            let asked = proto::ListMilvusCollectionsRequest { read, root, ..Default::default() };
            let listed = all_pages!(operator.list_milvus_collections(asked).collections).await;
            show(output, listed, json::collection, text::collections)
        }
        Milvus::Space { largest, of: Root { root } } => {
            let asked = proto::GetMilvusSpaceRequest { read, root, largest };
            let space = operator.get_milvus_space(asked).await?;
            space.remarks.iter().for_each(|remark| output.note(remark));
            output.show(&json::space(&space), |_| text::space(&space))
        }
    }
}

/// Answers without a quorum too.
pub(crate) async fn describe(
    operator: &Operator,
    global: &Global,
) -> Result<proto::DescribeMilvusResponse, Error> {
    let read = global.read_or(Consistency::Stale);
    operator.describe_milvus(proto::DescribeMilvusRequest { read, root: String::new() }).await
}

/// Answers without a quorum too.
pub(crate) async fn totals(
    operator: &Operator,
    global: &Global,
) -> Result<Vec<proto::MilvusTotals>, Error> {
    let read = global.read_or(Consistency::Stale);
    let asked = proto::ListMilvusCollectionsRequest { read, page_size: 1, ..Default::default() };
    Ok(operator.list_milvus_collections(asked).await?.totals)
}

/// For commands that are about the group, and must not fail because of this addition.
pub(crate) fn optional<T: Default>(answer: Result<T, Error>, output: &Output) -> T {
    answer.unwrap_or_else(|error| {
        if error.reason() != Some("UNKNOWN_CHANNEL") {
            output.note(&format!("Milvus is left out: {error}"));
        }
        T::default()
    })
}

/// For an empty list of the group's own, which a user of Milvus would read as a loss.
pub(crate) async fn point_to(list: &str, operator: &Operator, global: &Global, output: &Output) {
    if !output.json() && describe(operator, global).await.is_ok_and(|it| !it.clusters.is_empty()) {
        output.note(&format!(
            "Quorate manages none itself; for Milvus see {}",
            command!("quorate milvus {}", list)
        ));
    }
}

/// For `channel list`, whose JSON stays a list of channels that the other `channel` commands take.
pub(crate) async fn channel_table(
    operator: &Operator,
    global: &Global,
    output: &Output,
) -> Option<String> {
    if output.json() {
        return None;
    }
    let asked = ChannelsAsked { read: global.read(), ..Default::default() };
    let (rows, _) = optional(channels(operator, asked).await, output);
    let head = "Data channels that Milvus assigns itself (`quorate milvus channels`):";
    (!rows.is_empty()).then(|| format!("{head}\n{}", text::channels(&rows)))
}

/// For `explain channel`; none: Milvus does not have it either.
pub(crate) async fn explain(
    operator: &Operator,
    name: String,
    global: &Global,
    output: &Output,
) -> Option<Result<(), Failure>> {
    let asked = ChannelsAsked { read: global.read(), name, ..Default::default() };
    let (rows, remarks) = optional(channels(operator, asked).await, output);
    remarks.iter().for_each(|remark| output.note(remark));
    if rows.len() > 1 && output.json() {
        output.note("other roots have this channel too: see `quorate milvus channels NAME`");
    }
    Some(output.show(&json::channel(rows.first()?), |_| text::histories(&rows)))
}

type ChannelsAsked = proto::ListMilvusChannelsRequest;

async fn channels(operator: &Operator, asked: ChannelsAsked) -> Listed<proto::MilvusChannel> {
    all_pages!(operator.list_milvus_channels(asked).channels).await
}

fn show<Row>(
    output: &Output,
    listed: Listed<Row>,
    json: fn(&Row) -> Value,
    people: fn(&[Row]) -> String,
) -> Result<(), Failure> {
    let (rows, remarks) = listed?;
    remarks.iter().for_each(|remark| output.note(remark));
    let shown = Value::from_iter(rows.iter().filter(|_| output.json()).map(json));
    output.show(&shown, |_| people(&rows))
}
