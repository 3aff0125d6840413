//! The answers of MilvusService as JSON, with the names that their fields have there.

use client::proto;
use serde_json::{Value, json};

macro_rules! object {
    ($row:ident: $($field:ident)+) => {
        Value::from_iter([$((stringify!($field), json!($row.$field))),+])
    };
}

pub(crate) fn overview(row: &proto::MilvusOverview) -> Value {
    let mut shown = object!(row: root summary collections channels channels_orphaned
        channels_stalled oldest_checkpoint_age_ms channels_stuck physical_channels processes
        blind_spots);
    shown["incidents"] = row.incidents.iter().map(incident).collect();
    shown["roles"] = row.roles.iter().map(|it| object!(it: role alive down)).collect();
    shown
}

fn incident(row: &proto::MilvusIncident) -> Value {
    object!(row: process name roles from_ms until_ms why effect next expires_in_ms reported)
}

pub(super) fn process(row: &proto::MilvusProcess) -> Value {
    object!(row: root role server_id address host version state standby replaced renewed_ago_ms
        started_at_ms ended_at_ms cause why troubles process embedded)
}

pub(super) fn channel(row: &proto::MilvusChannel) -> Value {
    let mut shown = object!(row: root channel collection_id collection database owner
        owner_address owner_alive state checkpoint_age_ms condition physical);
    if !row.summary.is_empty() {
        shown["summary"] = json!(row.summary);
        let steps = row.history.iter();
        shown["history"] = steps.map(|it| object!(it: at_ms revision node state)).collect();
    }
    shown
}

pub(super) fn collection(row: &proto::MilvusCollection) -> Value {
    let mut shown = object!(row: root collection_id database name state shards created_at_ms);
    if let Some(proto::MilvusContents { segments, rows, load, replicas, shards }) = &row.contents {
        (shown["segments"], shown["rows"]) = (json!(segments), json!(rows));
        shown["load"] = json!(load);
        shown["replicas"] = replicas.iter().map(|it| object!(it: replica_id nodes)).collect();
        shown["channels"] =
            shards.iter().map(|it| object!(it: channel segments growing rows)).collect();
    }
    shown
}

pub(super) fn space(space: &proto::GetMilvusSpaceResponse) -> Value {
    let mut shown = object!(space: keys bytes quota_bytes);
    let lists = [&space.kinds, &space.collections, &space.dropped];
    for (name, shares) in ["kinds", "collections", "dropped"].into_iter().zip(lists) {
        let Some(shares) = shares else { continue };
        let row =
            |it: &proto::MilvusShare| object!(it: root name database collection_id keys bytes);
        shown[name] = object!(shares: count keys bytes);
        shown[name]["largest"] = shares.largest.iter().map(row).collect();
    }
    shown
}
