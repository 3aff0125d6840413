//! `collection ...`: the catalogue and what of it is served.

mod edits;
mod loads;
mod suspects;
mod wait;

use std::collections::BTreeMap;
use std::io::IsTerminal as _;

use clap::Subcommand;
use client::Operator;
use client::proto::{
    CollectionRef, CollectionSummary, DescribeCollectionRequest, DescribeCollectionResponse,
    GetLoadProgressRequest, GetShardLeadersRequest, ListCollectionsRequest, LoadProgress,
    LoadStatus, RefreshTargetRequest, RetryQuarantinedRequest,
};
use console::{Failure, Global, Output, columns, connect, pairs, table};
use serde_json::{Value, json};

use crate::database;
use crate::labels::Labels;
use crate::names::Names;
use crate::operator::show_receipt;
use crate::put::{Put, put};
use crate::replica;
use crate::segments::segments;

/// A coordinator ends its list of loads here.
const LOADS_LISTED_MAX: usize = 10_000;

/// Commands about collections.
#[derive(Debug, Subcommand)]
pub(crate) enum Collection {
    /// Put a catalogue from a JSON file: databases, collections, partitions, channels and segments.
    Put(Put),
    /// List collections.
    List,
    /// List databases with the defaults that their collections inherit.
    Databases,
    /// Show one collection with its targets and replicas.
    Describe {
        /// Id or name of the collection.
        collection: String,
    },
    /// Load a collection, so that query nodes serve it.
    Load(loads::Load),
    /// Release a collection, so that it is no longer served.
    Release(loads::Release),
    /// Change the number of replicas or the resource groups of a loaded collection.
    Update(loads::Update),
    /// Have a collection loaded when it is searched, and released when it is cold.
    OnDemand(edits::OnDemand),
    /// Show how far loads have come, and what they wait for.
    Progress {
        /// Ids or names of collections; default: all.
        collections: Vec<String>,
    },
    /// Show which nodes lead the shards of a collection.
    Leaders {
        /// Id or name of the collection.
        collection: String,
        /// Also show leaders that cannot serve yet.
        #[arg(long)]
        all: bool,
    },
    /// List the segments of a collection, and where each is served.
    Segments {
        /// Id or name of the collection.
        collection: String,
        /// Only segments of the current target.
        #[arg(long)]
        current: bool,
    },
    /// Give up one damaged segment, after showing the rows that are lost with it.
    RemoveSegment(edits::RemoveSegment),
    /// Rebuild the next target from the catalogue.
    Refresh {
        /// Id or name of the collection.
        collection: String,
    },
    /// List the items that were being loaded when a node died, and those in quarantine.
    Suspects {
        /// Id or name of the collection; default: all.
        collection: Option<String>,
    },
    /// Try the quarantined items of a collection again now, each alone on one node.
    Retry {
        /// Id or name of the collection.
        collection: String,
    },
    /// Give a collection another name.
    Rename(edits::Rename),
    /// Point an alias at a collection, also if it meant another one; or remove it.
    Alias(edits::Alias),
    /// Drop a collection and its data channels; release it first.
    Drop(edits::Drop),
}

/// A collection by id when `text` is a number or `id:NUMBER`, else by name in the default database,
/// or `database/name`. See [`Names::refuse_if_ambiguous`].
pub(crate) fn collection_ref(text: &str) -> CollectionRef {
    let number = text.strip_prefix("id:").unwrap_or(text);
    if let Some(collection_id) = number.parse().ok().filter(|id| *id != 0) {
        return CollectionRef { collection_id, ..CollectionRef::default() };
    }
    let (database, name) = text.split_once('/').unwrap_or(("", text));
    let (database, name) = (database.to_owned(), name.to_owned());
    CollectionRef { collection_id: 0, name, database }
}

impl Collection {
    /// The one collection that it is about.
    fn collection(&self) -> Option<&String> {
        match self {
            Self::Put(_) | Self::List | Self::Databases | Self::Progress { .. } => None,
            Self::Describe { collection }
            | Self::Leaders { collection, .. }
            | Self::Segments { collection, .. }
            | Self::Refresh { collection }
            | Self::Retry { collection }
            | Self::Load(loads::Load { collection, .. })
            | Self::Release(loads::Release { collection, .. })
            | Self::Update(loads::Update { collection, .. })
            | Self::RemoveSegment(edits::RemoveSegment { collection, .. })
            | Self::Rename(edits::Rename { collection, .. })
            | Self::Drop(edits::Drop { collection, .. }) => Some(collection),
            Self::Suspects { collection } | Self::Alias(edits::Alias { collection, .. }) => {
                collection.as_ref()
            }
            Self::OnDemand(mark) => (!mark.database).then_some(&mark.name),
        }
    }
}

/// Runs one of them.
pub(crate) async fn run(
    command: Collection,
    global: &Global,
    output: &Output,
) -> Result<(), Failure> {
    let operator = connect(global)?;
    if let Some(given) = command.collection() {
        Names::new(&operator, global).refuse_if_ambiguous(given).await?;
    }
    let receipt = match command {
        Collection::Put(arguments) => return put(&operator, &arguments, output).await,
        Collection::List => return list(&operator, global, output).await,
        Collection::Databases => return database::list(&operator, global, output).await,
        Collection::Describe { collection } => {
            return describe(&operator, &collection, global, output).await;
        }
        Collection::Load(load) => Some(load.run(&operator, global, output).await?),
        Collection::Release(release) => Some(release.run(&operator, global, output).await?),
        Collection::Update(update) => Some(update.run(&operator, global, output).await?),
        Collection::Progress { collections } => {
            return progress(&operator, &collections, global, output).await;
        }
        Collection::Leaders { collection, all } => {
            let operator = console::waiting::not_for("CHANNEL_NOT_AVAILABLE", operator);
            return leaders(&operator, &collection, all, global, output).await;
        }
        Collection::Segments { collection, current } => {
            return segments(&operator, &collection, current, global, output).await;
        }
        Collection::Refresh { collection } => {
            let collection = Some(collection_ref(&collection));
            let request = RefreshTargetRequest { write: None, collection };
            operator.refresh_target(request).await?.receipt
        }
        Collection::Suspects { collection } => {
            return suspects::list(&operator, collection.as_deref(), global, output).await;
        }
        Collection::Retry { collection } => {
            let collection = Some(collection_ref(&collection));
            let request = RetryQuarantinedRequest { write: None, collection };
            operator.retry_quarantined(request).await?.receipt
        }
        Collection::OnDemand(mark) => mark.run(&operator, global).await?,
        Collection::RemoveSegment(remove) => remove.run(&operator, global, output).await?,
        Collection::Rename(rename) => rename.run(&operator, global).await?,
        Collection::Alias(alias) => alias.run(&operator, global).await?,
        Collection::Drop(drop) => drop.run(&operator, global, output).await?,
    };
    show_receipt(output, receipt)
}

async fn describe_one(
    operator: &Operator,
    collection: &str,
    global: &Global,
) -> Result<DescribeCollectionResponse, Failure> {
    let collection = Some(collection_ref(collection));
    let request = DescribeCollectionRequest { read: global.read(), collection };
    Ok(operator.describe_collection(request).await?)
}

fn status(status: LoadStatus) -> &'static str {
    match status {
        LoadStatus::Loading => "loading",
        LoadStatus::Loaded => "loaded",
        LoadStatus::NotLoaded | LoadStatus::Unspecified => "not loaded",
    }
}

async fn list(operator: &Operator, global: &Global, output: &Output) -> Result<(), Failure> {
    let request = ListCollectionsRequest { read: global.read(), ..Default::default() };
    let collections = operator.all_collections(request).await?;
    let rows: Vec<Value> = collections.iter().map(summary).collect();
    if rows.is_empty() {
        crate::milvus::point_to("collections", operator, global, output).await;
    }
    let shown = [
        ("collection", "name"),
        ("id", "collection_id"),
        ("database", "database"),
        ("status", "status"),
        ("percent", "percent"),
        ("replicas", "replica_number"),
        ("readable", "readable"),
        ("channels", "channels"),
        ("partitions", "partitions"),
        ("on demand", "on_demand"),
    ];
    let [without_marks @ .., _] = shown;
    let has_marks = collections.iter().any(|it| it.on_demand);
    output.show(
        &rows,
        |rows| if has_marks { columns(rows, shown) } else { columns(rows, without_marks) },
    )
}

fn yes(value: bool) -> String {
    if value { "yes" } else { "no" }.to_owned()
}

fn summary(one: &CollectionSummary) -> Value {
    json!({
        "collection_id": one.collection_id,
        "name": one.name,
        "database": one.database,
        "status": status(one.status()),
        "percent": one.percent,
        "replica_number": one.replica_number,
        "readable": one.readable,
        "channels": one.channels,
        "partitions": one.partitions,
        "on_demand": one.on_demand,
    })
}

fn version(target: Option<&client::proto::Target>) -> String {
    target.map_or_else(String::new, |target| {
        format!("version {}, {} segments", target.version, target.segments)
    })
}

async fn describe(
    operator: &Operator,
    collection: &str,
    global: &Global,
    output: &Output,
) -> Result<(), Failure> {
    let found = describe_one(operator, collection, global).await?;
    let spec = found.spec.clone().unwrap_or_default();
    let target = |target: &Option<client::proto::Target>| {
        target.as_ref().map(|target| {
            json!({
                "version": target.version,
                "made_ms": target.made_ms,
                "partition_ids": target.partition_ids,
                "segments": target.segments,
                "channels": target.channels,
            })
        })
    };
    let load = found.load.clone().unwrap_or_default();
    let loading = load.status() == LoadStatus::Loading;
    let replicas: Vec<_> = found.replicas.iter().map(|one| replica::json(one, loading)).collect();
    let shown = json!({
        "collection_id": spec.collection_id,
        "name": spec.name,
        "aliases": spec.aliases,
        "database": spec.database,
        "schema": hex::encode(&spec.schema),
        "replica_number": spec.replica_number,
        "resource_groups": spec.resource_groups,
        "partitions": spec.partitions.iter().map(|partition| {
            json!({"partition_id": partition.partition_id, "name": partition.name})
        }).collect::<Vec<_>>(),
        "channels": spec.channels,
        "segments": found.segments,
        "rows": found.rows,
        "bytes": found.bytes,
        "load": progress_json(&load),
        "next_target": target(&found.next),
        "current_target": target(&found.current),
        "replicas": replicas,
    });
    output.show(&shown, |_| {
        let head = pairs([
            ("collection", spec.name.clone()),
            ("id", spec.collection_id.to_string()),
            ("database", spec.database.clone()),
            ("aliases", spec.aliases.join(", ")),
            ("channels", spec.channels.join(", ")),
            ("partitions", spec.partitions.len().to_string()),
            ("segments", found.segments.to_string()),
            ("rows", found.rows.to_string()),
            ("bytes", found.bytes.to_string()),
            ("status", format!("{}, {} %", status(load.status()), load.percent)),
            ("readable", yes(load.readable)),
            ("on demand", if load.on_demand { yes(true) } else { String::new() }),
            ("last decision", load.demand_decision.clone()),
            ("waits for", load.waiting_for.clone()),
            ("unblocked by", load.unblocked_by.clone()),
            ("last failure", load.failure.clone()),
            ("current target", version(found.current.as_ref())),
            ("next target", version(found.next.as_ref())),
        ]);
        if found.replicas.is_empty() {
            return head;
        }
        let name = Labels::one(spec.collection_id, &spec.name);
        format!("{head}\n\n{}", replica::text(&found.replicas, &name, |_| loading))
    })
}

fn progress_json(load: &LoadProgress) -> Value {
    let partition = |partition: &client::proto::PartitionProgress| {
        json!({
            "partition_id": partition.partition_id,
            "status": status(partition.status()),
        })
    };
    json!({
        "collection_id": load.collection_id,
        "status": status(load.status()),
        "percent": load.percent,
        "replica_number": load.replica_number,
        "user_specified": load.user_specified,
        "partitions": load.partitions.iter().map(partition).collect::<Vec<_>>(),
        "last_progress_ms": load.last_progress_ms,
        "waiting_for": load.waiting_for,
        "unblocked_by": load.unblocked_by,
        "failure": load.failure,
        "failed_ms": load.failed_ms,
        "readable": load.readable,
        "on_demand": load.on_demand,
        "demand_decision": load.demand_decision,
    })
}

async fn progress(
    operator: &Operator,
    collections: &[String],
    global: &Global,
    output: &Output,
) -> Result<(), Failure> {
    let mut collection_ids = Vec::new();
    for collection in collections {
        collection_ids.push(Names::new(operator, global).collection_id(collection).await?);
    }
    // In a pipe the first column stays the id, so a name that was asked for comes last.
    let asked = collection_ids.iter().copied().zip(collections);
    let asked: BTreeMap<u64, &String> =
        asked.filter(|(id, name)| id.to_string() != **name).collect();
    let request = GetLoadProgressRequest { read: global.read(), collection_ids };
    let loads = operator.get_load_progress(request).await?.loads;
    if collections.is_empty() && loads.len() >= LOADS_LISTED_MAX {
        output.note(&format!("only the first {LOADS_LISTED_MAX}: `collection list` has all"));
    }
    let shown: Vec<Value> = loads.iter().map(progress_json).collect();
    let names = Labels::collections(operator, global, output).await;
    output.show(&shown, |_| {
        let mut table = table(["collection", "status", "percent", "readable", "waits for"]);
        let with_names = !asked.is_empty() && !std::io::stdout().is_terminal();
        if with_names {
            table.set_header(["COLLECTION", "STATUS", "PERCENT", "READABLE", "WAITS FOR", "NAME"]);
        }
        for load in &loads {
            let waits = if load.waiting_for.is_empty() { &load.failure } else { &load.waiting_for };
            let name = asked.get(&load.collection_id).filter(|_| with_names);
            let row = [
                names.of(load.collection_id),
                status(load.status()).to_owned(),
                load.percent.to_string(),
                yes(load.readable),
                waits.to_owned(),
            ];
            table.add_row(row.into_iter().chain(name.map(|name| name.escape_debug().to_string())));
        }
        table.to_string()
    })
}

async fn leaders(
    operator: &Operator,
    collection: &str,
    all: bool,
    global: &Global,
    output: &Output,
) -> Result<(), Failure> {
    let request = GetShardLeadersRequest {
        read: global.read(),
        collection: Some(collection_ref(collection)),
        with_unserviceable: all,
    };
    let found = operator.get_shard_leaders(request).await?;
    let rows: Vec<Value> = found
        .shards
        .iter()
        .flat_map(|shard| shard.leaders.iter().map(move |leader| (shard, leader)))
        .map(|(shard, leader)| {
            json!({
                "channel": shard.channel,
                "replica_id": leader.replica_id,
                "node_id": leader.node_id,
                "address": leader.address,
                "serviceable": leader.serviceable,
                "target_version": found.target_version,
            })
        })
        .collect();
    output.show(&rows, |rows| {
        columns(
            rows,
            [
                ("channel", "channel"),
                ("replica", "replica_id"),
                ("leader", "node_id"),
                ("address", "address"),
                ("serviceable", "serviceable"),
            ],
        )
    })
}
