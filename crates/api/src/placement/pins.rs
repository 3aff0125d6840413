//! Pins on the wire: items are to be on a worker, for a time. What is named is looked up here;
//! whether the worker may have it is judged by apply, and carried out by the planner.

use prost::Message;
use proto::v1;
use state::State;
use state::command::Command;
use state::epoch::Timestamp;
use state::ids::{CollectionId, NodeName, ReplicaId, SegmentId, Shard, Text};
use state::items::{Item, ItemKey, Place};
use state::limits::MOVES_MAX;
use state::overrides::command::BalanceCommand;
use state::overrides::pin::{Pin, PinRequest};
use tonic::Status;

use crate::convert::{self, catalog};
use crate::dated::Dated;
use crate::placement::{distribution, pauses, transfers};
use crate::read::page_rows;
use crate::status::query::{self, COLLECTION_NOT_LOADED, REPLICA_NOT_FOUND};
use crate::{ApiContext, collections, pages, status};

const HOUR_MS: u64 = 3_600_000;
const DAY_MS: u64 = 24 * HOUR_MS;

/// Items of a request.
struct Named {
    collection: CollectionId,
    replica: Option<ReplicaId>,
    items: Vec<Item>,
}

fn named(state: &State, wire: Option<&v1::Items>) -> Result<Named, Status> {
    let wire = wire.cloned().unwrap_or_default();
    let count = wire.segment_ids.len().saturating_add(wire.channels.len());
    if count == 0 {
        return Err(status::bad_field("items", "none", "a segment or a channel is needed"));
    }
    catalog::at_most("items", count, MOVES_MAX)?;
    let collection = collections::find(state, wire.collection.as_ref())?;
    let replica = (wire.replica_id != 0).then_some(ReplicaId(wire.replica_id));
    if let Some(replica) = replica
        && state.replica(replica).is_none_or(|found| found.collection != collection)
    {
        let message = format!("{collection} has no replica {replica}");
        return Err(query::refuse(REPLICA_NOT_FOUND, message));
    }
    let mut items = Vec::with_capacity(count);
    for id in &wire.segment_ids {
        items.push(transfers::segment(state, collection, SegmentId(*id))?);
    }
    for (at, name) in wire.channels.iter().enumerate() {
        let name = convert::channel_name(&format!("items.channels[{at}]"), name)?;
        items.push(transfers::channel(state, collection, &name)?);
    }
    Ok(Named { collection, replica, items })
}

impl Named {
    fn replicas(&self, state: &State) -> Vec<ReplicaId> {
        match (self.replica, state.load(self.collection)) {
            (Some(replica), _) => vec![replica],
            (None, Some(load)) => load.replicas.clone(),
            (None, None) => Vec::new(),
        }
    }

    fn keys(&self, replicas: &[ReplicaId]) -> Vec<ItemKey> {
        let of = |replica: &ReplicaId| {
            let replica = *replica;
            self.items.iter().map(move |item| ItemKey { replica, item: *item })
        };
        replicas.iter().flat_map(of).collect()
    }

    /// The items of the replicas that may use the worker. When none may, of all of them: apply says
    /// why not.
    fn for_worker(&self, state: &State, worker: &NodeName) -> Result<Vec<ItemKey>, Status> {
        let mut replicas = self.replicas(state);
        if replicas.is_empty() {
            let message = format!("{} is not loaded", self.collection);
            return Err(query::refuse(COLLECTION_NOT_LOADED, message));
        }
        let node = state.node_by_name(worker).map(|node| node.node);
        let may = |replica: &&ReplicaId| {
            let found = state.replica(**replica);
            found.zip(node).is_some_and(|(found, node)| transfers::is_usable(state, found, node))
        };
        let usable: Vec<ReplicaId> = replicas.iter().filter(may).copied().collect();
        if !usable.is_empty() {
            replicas = usable;
        }
        Ok(self.keys(&replicas))
    }
}

/// The worker that is meant, by name or by the id of its session.
fn worker(state: &State, meant: Option<&v1::NodeRef>) -> Result<NodeName, Status> {
    let meant = meant.cloned().unwrap_or_default();
    match meant.node_id {
        0 => convert::node_name("worker.name", &meant.name),
        id => distribution::live(state, id).map(|node| node.registration.name.clone()),
    }
}

/// Refuses to send items where all of them are.
fn not_there_yet(state: &State, keys: &[ItemKey], worker: &NodeName) -> Result<(), Status> {
    let Some(node) = state.node_by_name(worker).map(|node| node.node) else { return Ok(()) };
    let there = |key: &ItemKey| {
        state.item(*key).is_some_and(|item| item.place == Place::Serving { on: node })
    };
    let Some(first) = keys.first().filter(|_| keys.iter().all(there)) else { return Ok(()) };
    let elsewhere = keys.iter().find_map(|key| {
        let pin = state.pin(*key).filter(|pin| pin.worker != *worker)?;
        Some(format!("; {key} is pinned to {}: unpin it, and it stays", pin.worker))
    });
    let hint = elsewhere.unwrap_or_else(|| String::from("; ask for it to stay to keep it there"));
    let more = match keys.len() {
        1 => String::from("is"),
        count => format!("and {} more are", count - 1),
    };
    let message = format!("{first} {more} on {worker} already{hint}");
    Err(status::precondition("ALREADY_THERE", message))
}

/// Refuses to take an item from where another person pinned it.
fn not_held(
    state: &State,
    keys: &[ItemKey],
    worker: &NodeName,
    owner: &Text,
) -> Result<(), Status> {
    let held = keys.iter().find_map(|key| {
        let pin = state.pin(*key).filter(|pin| pin.stays)?;
        (pin.worker != *worker && pin.owner != *owner).then_some((key, pin))
    });
    let Some((key, pin)) = held else { return Ok(()) };
    let message = format!(
        "{key} is to stay on {} until {} for {}: {}; remove that pin first",
        pin.worker, pin.until, pin.owner, pin.reason
    );
    Err(status::precondition("PINNED_ELSEWHERE", message))
}

/// Pins what a request names.
///
/// # Errors
/// INVALID_ARGUMENT, ALREADY_THERE, PINNED_ELSEWHERE, PIN_REFUSED with why the
/// worker may not have an item, those of what is not found, and of any write.
pub async fn pin(
    api: &ApiContext,
    request: v1::PinItemsRequest,
) -> Result<v1::PinItemsResponse, Status> {
    api.writes.leader_term().await?;
    // A caller that was told of a write before must find it done.
    let view = api.reads.view(None).await?;
    let state = &view.state;
    let stays = request.stay;
    let duration_ms = match request.duration_ms {
        0 if stays => DAY_MS,
        0 => HOUR_MS,
        given => given,
    };
    let until = pauses::end(api.core.time(&view), duration_ms)?;
    let owner = pauses::owner(&request.owner, request.write.as_ref())?;
    let reason = convert::text("reason", &request.reason)?;
    let worker = worker(state, request.worker.as_ref())?;
    let items = named(state, request.items.as_ref())?.for_worker(state, &worker)?;
    if !stays {
        not_there_yet(state, &items, &worker)?;
    }
    not_held(state, &items, &worker, &owner)?;
    let request_of = PinRequest { items, worker, owner, reason, until, stays };
    let command = Command::Balance(BalanceCommand::Pin(request_of));
    let receipt = api.writes.write(request.write, command).await?;
    Ok(v1::PinItemsResponse { receipt: Some(receipt), until_ms: state.time_of_day(until) })
}

/// Ends the pins of what a request names.
///
/// # Errors
/// INVALID_ARGUMENT, those of what is not found, and of any write.
pub async fn unpin(
    api: &ApiContext,
    request: v1::UnpinItemsRequest,
) -> Result<v1::UnpinItemsResponse, Status> {
    api.writes.leader_term().await?;
    let view = api.reads.view(None).await?;
    let state = &view.state;
    let named = named(state, request.items.as_ref())?;
    let mut items = named.keys(&named.replicas(state));
    items.retain(|key| state.pin(*key).is_some());
    let command = Command::Balance(BalanceCommand::Unpin { items });
    let receipt = api.writes.write(request.write, command).await?;
    Ok(v1::UnpinItemsResponse { receipt: Some(receipt) })
}

fn token(key: ItemKey) -> String {
    match key.item {
        Item::Channel(shard) => format!("{}:channel:{}", key.replica.0, shard.0),
        Item::Segment(segment) => format!("{}:segment:{}", key.replica.0, segment.0),
    }
}

fn after(given: &str) -> Result<Option<ItemKey>, Status> {
    if given.is_empty() {
        return Ok(None);
    }
    let parsed = given.split_once(':').and_then(|(replica, item)| {
        let replica = ReplicaId(replica.parse().ok()?);
        let item = match item.split_once(':')? {
            ("channel", shard) => Item::Channel(Shard(shard.parse().ok()?)),
            ("segment", segment) => Item::Segment(SegmentId(segment.parse().ok()?)),
            _ => return None,
        };
        Some(ItemKey { replica, item })
    });
    let bad = || status::bad_field("page_token", given, "a token of an earlier answer is allowed");
    parsed.map(Some).ok_or_else(bad)
}

/// A page of all pins, and the token of the next one.
///
/// # Errors
/// INVALID_ARGUMENT.
pub fn list(
    state: &State,
    request: &v1::ListPinsRequest,
    now: Timestamp,
) -> Result<(Vec<v1::Pin>, String), Status> {
    let rows = page_rows(request.page_size)?;
    let after = after(&request.page_token)?;
    let pins = state.pins().filter(|(key, _)| after.is_none_or(|after| **key > after));
    let found = pins.map(|(key, pin)| (*key, wire(state, *key, pin, now)));
    let (found, more) = pages::page_of(rows, found, |(_, pin)| pin.encoded_len());
    let next = found.last().filter(|_| more).map_or_else(String::new, |(key, _)| token(*key));
    Ok((found.into_iter().map(|(_, pin)| pin).collect(), next))
}

fn wire(state: &State, key: ItemKey, pin: &Pin, now: Timestamp) -> v1::Pin {
    let item = convert::replicas::item(state, None, key);
    v1::Pin {
        collection_id: item.collection_id,
        replica_id: item.replica_id,
        channel: item.channel,
        segment_id: item.segment_id,
        worker: pin.worker.to_string(),
        stay: pin.stays,
        owner: pin.owner.to_string(),
        reason: pin.reason.to_string(),
        since_ms: state.time_of_day(pin.since),
        until_ms: state.time_of_day(pin.until),
        node_id: state.item(key).and_then(|item| item.place.serving()).map_or(0, |node| node.0),
        waiting_for: waits(state, key, &pin.worker, now)
            .unwrap_or_default()
            .dated(&state.calendar()),
    }
}

/// Why the item cannot go to the worker now.
fn waits(state: &State, key: ItemKey, worker: &NodeName, now: Timestamp) -> Option<String> {
    let Some(node) = state.node_by_name(worker) else { return Some(format!("{worker} is down")) };
    let place = state.item(key).map(|item| item.place);
    let goes = place.is_some_and(|place| {
        place.loading() == Some(node.node) || place == Place::Serving { on: node.node }
    });
    if goes {
        return None;
    }
    let replica = state.replica(key.replica)?;
    let why = state.is_item_candidate(key, replica, node, now).err()?;
    Some(format!("{worker}: {why}"))
}
