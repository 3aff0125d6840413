//! `replica ...`: the copies of loaded collections.

use std::collections::BTreeSet;

use clap::Subcommand;
use client::proto::{
    ListCollectionsRequest, ListReplicasRequest, LoadPriority, LoadStatus, Replica as Wire,
};
use console::{Failure, Global, Output, connect, table};
use serde_json::{Value, json};

use crate::collection::collection_ref;
use crate::labels::Labels;
use crate::names::Names;

/// Commands about replicas.
#[derive(Debug, Subcommand)]
pub(crate) enum Replica {
    /// List replicas with their nodes and shards.
    List {
        /// Only replicas of this collection, by id or name.
        #[arg(long, value_name = "COLLECTION")]
        collection: Option<String>,
    },
}

/// Runs one of them.
pub(crate) async fn run(command: Replica, global: &Global, output: &Output) -> Result<(), Failure> {
    let Replica::List { collection } = command;
    let operator = connect(global)?;
    if let Some(given) = &collection {
        Names::new(&operator, global).refuse_if_ambiguous(given).await?;
    }
    let request = ListReplicasRequest {
        read: global.read(),
        collection: collection.as_deref().map(collection_ref),
        ..ListReplicasRequest::default()
    };
    let replicas = operator.all_replicas(request).await?;
    let mut loading = BTreeSet::new();
    if replicas.iter().any(prepares) {
        let request = ListCollectionsRequest { read: global.read(), ..Default::default() };
        let all = operator.all_collections(request).await?.into_iter();
        let found = all.filter(|one| one.status() == LoadStatus::Loading);
        loading.extend(found.map(|one| one.collection_id));
    }
    let is_loading = |replica: &Wire| loading.contains(&replica.collection_id);
    let shown: Vec<Value> = replicas.iter().map(|one| json(one, is_loading(one))).collect();
    let collections = Labels::collections(&operator, global, output).await;
    output.show(&shown, |_| text(&replicas, &collections, is_loading))
}

fn prepares(replica: &Wire) -> bool {
    replica.shards.iter().any(|shard| shard.wanted_next > 0)
}

/// Items served and wanted of the target that progress counts: the next one while the collection is
/// being loaded, otherwise the one that readers see.
fn counts(replica: &Wire, loading: bool) -> (u64, u64) {
    let next = loading && prepares(replica);
    replica.shards.iter().fold((0, 0), |sum, shard| {
        let (served, wanted) = if next {
            (shard.served_next, shard.wanted_next)
        } else {
            (shard.served, shard.wanted)
        };
        (sum.0 + u64::from(served), sum.1 + u64::from(wanted))
    })
}

/// One replica for machines.
pub(crate) fn json(replica: &Wire, loading: bool) -> Value {
    let (served, wanted) = counts(replica, loading);
    let shard = |shard: &client::proto::ReplicaShard| {
        json!({
            "channel": shard.channel,
            "leader": shard.leader,
            "serviceable": shard.serviceable,
            "served": shard.served,
            "wanted": shard.wanted,
            "served_next": shard.served_next,
            "wanted_next": shard.wanted_next,
        })
    };
    let priority = match replica.priority() {
        LoadPriority::Low => "low",
        LoadPriority::High | LoadPriority::Unspecified => "high",
    };
    json!({
        "replica_id": replica.replica_id,
        "collection_id": replica.collection_id,
        "resource_group": replica.resource_group,
        "phase": replica.phase,
        "priority": priority,
        "rw_nodes": replica.rw_nodes,
        "ro_nodes": replica.ro_nodes,
        "streaming_nodes": replica.streaming_nodes,
        "served": served,
        "wanted": wanted,
        "shards": replica.shards.iter().map(shard).collect::<Vec<_>>(),
    })
}

/// Replicas for people.
pub(crate) fn text(
    replicas: &[Wire],
    collections: &Labels,
    is_loading: impl Fn(&Wire) -> bool,
) -> String {
    let mut table = table([
        "replica",
        "collection",
        "group",
        "phase",
        "read-write",
        "read-only",
        "served",
        "wanted",
        "serviceable",
    ]);
    for replica in replicas {
        let shards = &replica.shards;
        let (served, wanted) = counts(replica, is_loading(replica));
        let whole = shards.iter().filter(|shard| shard.serviceable).count();
        table.add_row([
            replica.replica_id.to_string(),
            collections.of(replica.collection_id),
            replica.resource_group.clone(),
            replica.phase.clone(),
            replica.rw_nodes.len().to_string(),
            replica.ro_nodes.len().to_string(),
            served.to_string(),
            wanted.to_string(),
            format!("{whole} of {} shards", shards.len()),
        ]);
    }
    table.to_string()
}
