//! `collection suspects`: the items that were being loaded when a node died.

use client::Operator;
use client::proto::suspect::Item;
use client::proto::{Death, ListSuspectsRequest, Suspect};
use console::{Failure, Global, Output, render, table};
use serde_json::{Value, json};

use super::collection_ref;
use crate::labels::Labels;

pub(super) async fn list(
    operator: &Operator,
    collection: Option<&str>,
    global: &Global,
    output: &Output,
) -> Result<(), Failure> {
    let request =
        ListSuspectsRequest { read: global.read(), collection: collection.map(collection_ref) };
    let found = operator.list_suspects(request).await?;
    let names = Labels::collections(operator, global, output).await;
    output.show(&Vec::from_iter(found.suspects.iter().map(to_json)), |_| {
        let mut table = table(["collection", "item", "quarantined until", "trials", "deaths"]);
        for it in &found.suspects {
            let item = match &it.item {
                Some(Item::SegmentId(id)) => format!("segment {id}"),
                Some(Item::Channel(name)) => format!("channel {name}"),
                None => String::new(),
            };
            let until =
                (it.quarantined_until_ms > 0).then(|| render::time(it.quarantined_until_ms));
            let workers = Vec::from_iter(it.deaths.iter().map(|death| death.worker.as_str()));
            table.add_row([
                names.of(it.collection_id),
                item,
                until.unwrap_or_default(),
                it.failed_trials.to_string(),
                workers.join(", "),
            ]);
        }
        render::with_rest(&table, found.total)
    })
}

fn to_json(suspect: &Suspect) -> Value {
    let (segment_id, channel) = match &suspect.item {
        Some(Item::SegmentId(id)) => (Some(id), None),
        Some(Item::Channel(name)) => (None, Some(name)),
        None => (None, None),
    };
    let death = |it: &Death| {
        json!({
            "worker": it.worker,
            "at_ms": it.at_ms,
            "cause": it.cause,
            "other_loads": it.other_loads,
        })
    };
    json!({
        "collection_id": suspect.collection_id,
        "segment_id": segment_id,
        "channel": channel,
        "quarantined_until_ms": suspect.quarantined_until_ms,
        "failed_trials": suspect.failed_trials,
        "deaths": Vec::from_iter(suspect.deaths.iter().map(death)),
    })
}
