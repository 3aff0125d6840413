//! `move ...` and `pin ...`: items go where people want them. With a worker named they are pinned
//! to it, and the planner carries them there; without one they move at once to whichever node fits.

use std::collections::BTreeSet;

use clap::{Args, Subcommand};
use client::proto::{
    CollectionRef, GetDistributionRequest, Items, ListPinsRequest, PinItemsRequest,
    TransferChannelsRequest, TransferSegmentsRequest, UnpinItemsRequest,
};
use client::{Operator, proto};
use console::{Code, Failure, Global, Output, connect, parse, render, table};
use serde_json::{Value, json};

use crate::labels::Labels;
use crate::names::Names;
use crate::operator::show_receipt;

/// Moves by hand.
#[derive(Debug, Subcommand)]
pub(crate) enum Move {
    /// Move segments.
    Segment(Moved),
    /// Move channels.
    Channel(Moved),
}

/// Commands about pins.
#[derive(Debug, Subcommand)]
pub(crate) enum Pin {
    /// List pins: what is kept where, who asked for it, why, and until when.
    List,
    /// Remove the pins of items, so that they may move again.
    #[command(subcommand)]
    Remove(Remove),
}

/// What is no longer pinned.
#[derive(Debug, Subcommand)]
pub(crate) enum Remove {
    /// Remove the pins of segments.
    Segment(Named),
    /// Remove the pins of channels.
    Channel(Named),
}

/// Arguments of `pin remove ...`.
#[derive(Debug, Args)]
pub(crate) struct Named {
    /// Ids of segments or names of channels.
    #[arg(required = true)]
    items: Vec<String>,
    /// Their collection, by id or name.
    #[arg(long, value_name = "COLLECTION")]
    collection: String,
    /// Only in this replica.
    #[arg(long, default_value_t = 0, hide_default_value = true, value_parser = parse::replica)]
    replica: u64,
}

/// Arguments of `move ...`.
#[derive(Debug, Args)]
pub(crate) struct Moved {
    /// Ids of segments or names of channels; default: all of the collection that the node has.
    items: Vec<String>,
    /// Their collection, by id or name.
    #[arg(long, value_name = "COLLECTION")]
    collection: String,
    /// Node to move from, by name or id. Required without --to or without items.
    #[arg(long, required_unless_present = "to", value_name = "NODE")]
    from: Option<String>,
    /// Worker to move to, by name or node id; default: the planner chooses.
    #[arg(long, value_name = "WORKER")]
    to: Option<String>,
    #[command(flatten)]
    pin: Pinned,
}

/// What only moves to a named worker have.
#[derive(Debug, Args)]
struct Pinned {
    /// Keep them there until the time is over; without it they may move again once they
    /// have arrived.
    #[arg(long, requires = "to")]
    stay: bool,
    /// How long they are wanted there; default: 24h with --stay, else 1h.
    #[arg(long = "for", requires = "to", value_name = "DURATION", value_parser = parse::span)]
    duration_ms: Option<u64>,
    /// Reason, for the history.
    #[arg(long, requires = "to", default_value = "", hide_default_value = true)]
    reason: String,
    /// Who asked for it; default: the actor.
    #[arg(long, requires = "to", value_name = "NAME")]
    #[arg(default_value = "", hide_default_value = true)]
    owner: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    Segment,
    Channel,
}

fn ids(items: &[String]) -> Result<Vec<u64>, Failure> {
    let one = |text: &String| {
        text.parse().map_err(|_| Failure::usage(format!("segment = {text}: a number is needed")))
    };
    items.iter().map(one).collect()
}

fn named(
    kind: Kind,
    items: Vec<String>,
    collection: u64,
    replica_id: u64,
) -> Result<Option<Items>, Failure> {
    let collection = CollectionRef { collection_id: collection, ..CollectionRef::default() };
    let (segment_ids, channels) = match kind {
        Kind::Segment => (ids(&items)?, Vec::new()),
        Kind::Channel => (Vec::new(), items),
    };
    Ok(Some(Items { collection: Some(collection), replica_id, segment_ids, channels }))
}

/// Runs one that moves.
pub(crate) async fn run(command: Move, global: &Global, output: &Output) -> Result<(), Failure> {
    let operator = connect(global)?;
    let names = Names::new(&operator, global);
    let (kind, moved) = match command {
        Move::Segment(moved) => (Kind::Segment, moved),
        Move::Channel(moved) => (Kind::Channel, moved),
    };
    let collection = names.collection_id(&moved.collection).await?;
    let from = match &moved.from {
        Some(given) => Some(names.node_id(given).await?),
        None => None,
    };
    let Some(to) = &moved.to else {
        return transfer(&operator, kind, (&moved, collection), (from, 0), output).await;
    };
    let items = match from {
        Some(from) => served(&operator, kind, (&moved, collection), from, global).await?,
        None => moved.items.clone(),
    };
    if items.is_empty() {
        return Err(Failure::usage("name the items to move, or the node to move from with --from"));
    }
    let mut before = operator.all_pins(ListPinsRequest::default()).await?;
    before.retain(|pin| pin.collection_id == collection && items.contains(&item(pin)));
    let request = PinItemsRequest {
        write: None,
        items: named(kind, items, collection, 0)?,
        worker: Some(names.node(to).await?),
        stay: moved.pin.stay,
        duration_ms: moved.pin.duration_ms.unwrap_or_default(),
        owner: moved.pin.owner.clone(),
        reason: moved.pin.reason.clone(),
    };
    let done = operator.pin_items(request).await?;
    tell_replaced(&operator, &before, output).await;
    show_receipt(output, done.receipt)
}

/// What a node serves of those that are named; none named: of all.
async fn served(
    operator: &Operator,
    kind: Kind,
    (moved, collection): (&Moved, u64),
    from: u64,
    global: &Global,
) -> Result<Vec<String>, Failure> {
    let node = Some(proto::NodeRef { node_id: from, ..proto::NodeRef::default() });
    let request = GetDistributionRequest { read: global.read(), node };
    let has = operator.get_distribution(request).await?.items.into_iter();
    let mine = has.filter(|item| {
        item.collection_id == collection && item.node_id == from && item.state != "leaving"
    });
    let names: Vec<String> = match kind {
        Kind::Segment => mine
            .filter(|item| item.segment_id != 0)
            .map(|item| item.segment_id.to_string())
            .collect(),
        Kind::Channel => mine.map(|item| item.channel).filter(|name| !name.is_empty()).collect(),
    };
    match moved.items.iter().find(|item| !names.contains(item)) {
        Some(absent) => {
            Err(Failure::new(Code::NotFound, format!("node {from} does not have {absent}")))
        }
        None if moved.items.is_empty() => Ok(names),
        None => Ok(moved.items.clone()),
    }
}

/// Names those of the pins from `before` that are different now.
async fn tell_replaced(operator: &Operator, before: &[proto::Pin], output: &Output) {
    if before.is_empty() {
        return;
    }
    // The write is done, whatever becomes of this read.
    let Ok(now) = operator.all_pins(ListPinsRequest::default()).await else { return };
    let terms =
        |pin: &proto::Pin| (pin.replica_id, item(pin), pin.worker.clone(), pin.stay, pin.until_ms);
    let now: BTreeSet<_> = now.iter().map(terms).collect();
    for old in before.iter().filter(|old| !now.contains(&terms(old))) {
        let (item, until) = (item(old), render::time(old.until_ms));
        let (worker, owner) = (&old.worker, &old.owner);
        output
            .note(&format!("this replaces the pin of {item} to {worker} by {owner} until {until}"));
    }
}

/// Moves at once; `target` 0: to whichever node fits.
async fn transfer(
    operator: &Operator,
    kind: Kind,
    (moved, collection): (&Moved, u64),
    (from, target): (Option<u64>, u64),
    output: &Output,
) -> Result<(), Failure> {
    let Some(from) = from else {
        return Err(Failure::usage(
            "name the node to move to with --to, or the one to move from with --from",
        ));
    };
    let (receipt, count, refused) = match kind {
        Kind::Segment => {
            let request = TransferSegmentsRequest {
                write: None,
                source_node_id: from,
                target_node_id: target,
                collection_id: collection,
                segment_ids: ids(&moved.items)?,
            };
            let done = operator.transfer_segments(request).await?;
            (done.receipt, done.moved, done.refused)
        }
        Kind::Channel => {
            let request = TransferChannelsRequest {
                write: None,
                source_node_id: from,
                target_node_id: target,
                collection_id: collection,
                channels: moved.items.clone(),
            };
            let done = operator.transfer_channels(request).await?;
            (done.receipt, done.moved, done.refused)
        }
    };
    let revision = receipt.map(|receipt| receipt.revision).unwrap_or_default();
    let shown = json!({"revision": revision, "moved": count, "refused": refused});
    output.show(&shown, |_| {
        let mut lines = vec![format!("moving {count} items since revision {revision}")];
        lines.extend(refused.iter().map(|line| format!("  not moved: {line}")));
        lines.join("\n")
    })
}

/// Runs one about pins.
pub(crate) async fn pin(command: Pin, global: &Global, output: &Output) -> Result<(), Failure> {
    let operator = connect(global)?;
    let (kind, Named { items, collection, replica }) = match command {
        Pin::List => return list(&operator, global, output).await,
        Pin::Remove(Remove::Segment(named)) => (Kind::Segment, named),
        Pin::Remove(Remove::Channel(named)) => (Kind::Channel, named),
    };
    let collection = Names::new(&operator, global).collection_id(&collection).await?;
    let items = named(kind, items, collection, replica)?;
    let request = UnpinItemsRequest { write: None, items };
    show_receipt(output, operator.unpin_items(request).await?.receipt)
}

async fn list(operator: &Operator, global: &Global, output: &Output) -> Result<(), Failure> {
    let request = ListPinsRequest { read: global.read(), page_size: 1000, ..Default::default() };
    let pins = operator.all_pins(request).await?;
    let shown: Vec<Value> = pins.iter().map(pin_json).collect();
    let collections = Labels::collections(operator, global, output).await;
    let nodes = Labels::nodes(operator, global, output).await;
    output.show(&shown, |_| {
        let mut table = table(["item", "replica", "worker", "now on", "until", "owner", "why"]);
        for pin in &pins {
            let waits = match pin.waiting_for.as_str() {
                "" => String::new(),
                why => format!("\nwaits: {why}"),
            };
            let of = collections.name(pin.collection_id).map(|name| format!(" of {name}"));
            table.add_row([
                item(pin) + &of.unwrap_or_default(),
                pin.replica_id.to_string(),
                format!("{}{}", pin.worker, if pin.stay { ", stays" } else { "" }),
                if pin.node_id == 0 { render::number(0) } else { nodes.of(pin.node_id) },
                render::time(pin.until_ms),
                pin.owner.clone(),
                format!("{}{waits}", pin.reason),
            ]);
        }
        table.to_string()
    })
}

fn item(pin: &proto::Pin) -> String {
    if pin.channel.is_empty() { pin.segment_id.to_string() } else { pin.channel.clone() }
}

fn pin_json(pin: &proto::Pin) -> Value {
    json!({
        "collection_id": pin.collection_id,
        "replica_id": pin.replica_id,
        "channel": pin.channel,
        "segment_id": pin.segment_id,
        "worker": pin.worker,
        "stay": pin.stay,
        "owner": pin.owner,
        "reason": pin.reason,
        "since_ms": pin.since_ms,
        "until_ms": pin.until_ms,
        "node_id": pin.node_id,
        "waiting_for": pin.waiting_for,
    })
}
