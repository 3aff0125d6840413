//! Moves by hand: a request becomes one decision, made on what the leader has applied and judged
//! like any other. It waits for nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use proto::v1;
use state::State;
use state::command::Command;
use state::decision::{Basis, Cause};
use state::epoch::{Term, Timestamp};
use state::ids::{ChannelName, CollectionId, NodeId, SegmentId, Shard};
use state::items::decision::{ItemAction, ItemDecision, ItemMove};
use state::items::{Item, ItemKey, Place};
use state::limits::MOVES_MAX;
use state::loads::replica::Replica;
use state::node::{Node, NodeStatus};
use state::outcome::{Facts, Outcome};
use state::serving::command::QueryCommand;
use state::serving::event::QueryEvent;
use tonic::Status;

use crate::convert::{self, catalog};
use crate::dated::Dated;
use crate::status::query::{
    self, CHANNEL_NOT_FOUND, COLLECTION_NOT_LOADED, NODE_NOT_AVAILABLE, NODE_NOT_FOUND,
    SEGMENT_NOT_FOUND,
};
use crate::{ApiContext, collections};

/// What is to be moved.
#[derive(Debug)]
enum What {
    Segments(Vec<SegmentId>),
    Channels(Vec<ChannelName>),
}

/// A request to move.
#[derive(Debug)]
pub struct Wanted {
    source: NodeId,
    target: Option<NodeId>,
    collection: CollectionId,
    what: What,
}

/// What became of it.
#[derive(Debug)]
pub struct Done {
    /// Of the decision.
    pub receipt: v1::WriteReceipt,
    /// Items that move.
    pub moved: u32,
    /// Why others do not.
    pub refused: Vec<String>,
}

/// A request to move segments.
///
/// # Errors
/// INVALID_ARGUMENT.
pub fn segments(request: &v1::TransferSegmentsRequest) -> Result<Wanted, Status> {
    catalog::at_most("segment_ids", request.segment_ids.len(), MOVES_MAX)?;
    let segments = request.segment_ids.iter().copied().map(SegmentId).collect();
    wanted(
        request.source_node_id,
        request.target_node_id,
        request.collection_id,
        What::Segments(segments),
    )
}

/// A request to move channels.
///
/// # Errors
/// INVALID_ARGUMENT.
pub fn channels(request: &v1::TransferChannelsRequest) -> Result<Wanted, Status> {
    catalog::at_most("channels", request.channels.len(), MOVES_MAX)?;
    let named = request.channels.iter().enumerate();
    let channels = named
        .map(|(at, name)| convert::channel_name(&format!("channels[{at}]"), name))
        .collect::<Result<_, _>>()?;
    wanted(
        request.source_node_id,
        request.target_node_id,
        request.collection_id,
        What::Channels(channels),
    )
}

fn wanted(source: u64, target: u64, collection: u64, what: What) -> Result<Wanted, Status> {
    Ok(Wanted {
        source: NodeId(catalog::id("source_node_id", source)?),
        target: (target != 0).then_some(NodeId(target)),
        collection: CollectionId(catalog::id("collection_id", collection)?),
        what,
    })
}

/// Decides on what this leader has applied, and has it judged.
///
/// # Errors
/// Those of [`plan`], and of any write.
pub async fn carry_out(
    api: &ApiContext,
    write: Option<v1::WriteOptions>,
    wanted: &Wanted,
) -> Result<Done, Status> {
    let leader = api.writes.leader_term().await?;
    // A caller that was told of a write before must find it done.
    let view = api.reads.view(None).await?;
    let plan = plan(&view.state, wanted, api.core.time(&view))?;
    let mut refused = plan.left;
    let calendar = view.state.calendar();
    if plan.moves.is_empty() {
        let revision = view.state.revision().0;
        let mut receipt = v1::WriteReceipt { revision, ..Default::default() };
        receipt.set_outcome(v1::WriteOutcome::NoChange);
        return Ok(Done { receipt, moved: 0, refused: refused.dated(&calendar) });
    }
    let decision = decision(&view.state, leader.term, plan.moves);
    let command = Command::Query(QueryCommand::Place(decision));
    let (receipt, outcome) = api.writes.write_judged(write, command).await?;
    let mut moved = 0;
    match outcome {
        Outcome::Accepted(accepted) => {
            refused.extend(accepted.refused_items.iter().map(ToString::to_string));
            for event in &accepted.record.events {
                if let state::event::Event::Query(QueryEvent::ItemsPlaced { items, .. }) = event {
                    moved = u32::try_from(items.len()).unwrap_or(u32::MAX);
                }
            }
        }
        Outcome::NoChange(Facts::AllItemsRefused(all)) => {
            refused.extend(all.iter().map(ToString::to_string));
        }
        Outcome::NoChange(_) | Outcome::Rejected(_) => {}
    }
    Ok(Done { receipt, moved, refused: refused.dated(&calendar) })
}

fn decision(state: &State, term: Term, moves: Vec<ItemMove>) -> ItemDecision {
    ItemDecision { basis: Basis { term, revision: state.revision() }, moves }
}

/// What is to be moved where, and what is left and why.
#[derive(Debug, Default)]
struct Plan {
    moves: Vec<ItemMove>,
    left: Vec<String>,
    /// Bytes given to each node so far.
    given: BTreeMap<NodeId, u64>,
}

fn up(state: &State, node: NodeId) -> Result<&Arc<Node>, Status> {
    let found = state.live_id(node).filter(|found| found.status == NodeStatus::Up);
    found.ok_or_else(|| {
        query::refuse(NODE_NOT_AVAILABLE, format!("{node} is unknown or about to stop"))
    })
}

/// # Errors
/// COLLECTION_NOT_FOUND, COLLECTION_NOT_LOADED, NODE_NOT_AVAILABLE, NODE_NOT_FOUND,
/// SEGMENT_NOT_FOUND, CHANNEL_NOT_FOUND.
fn plan(state: &State, wanted: &Wanted, now: Timestamp) -> Result<Plan, Status> {
    up(state, wanted.source)?;
    let target = wanted.target.map(|target| up(state, target)).transpose()?;
    let collection = collections::known(state, wanted.collection)?;
    let Some(load) = state.load(collection) else {
        return Err(query::refuse(COLLECTION_NOT_LOADED, format!("{collection} is not loaded")));
    };
    let replicas = || load.replicas.iter().filter_map(|replica| state.replica(*replica));
    if !replicas().any(|replica| has_node(state, replica, wanted.source)) {
        let message = format!("no replica of {collection} uses {}", wanted.source);
        return Err(query::refuse(NODE_NOT_FOUND, message));
    }
    let items = named(state, wanted)?;
    let mut plan = Plan::default();
    let mut found = BTreeSet::new();
    for replica in replicas() {
        let serves = |item: &Item| {
            let key = ItemKey { replica: replica.replica, item: *item };
            let place = state.item(key).map(|item| item.place);
            place.and_then(Place::serving) == Some(wanted.source)
        };
        let mine: Vec<Item> = items.iter().copied().filter(serves).collect();
        if mine.is_empty() {
            continue;
        }
        found.extend(mine.iter().copied());
        if let Some(target) = target {
            member(state, replica, target)?;
        }
        for item in mine {
            let key = ItemKey { replica: replica.replica, item };
            plan.put(state, wanted.source, (replica, key), target, now);
        }
    }
    match items.iter().find(|item| !found.contains(item)) {
        Some(missing) if !wanted.is_everything() => Err(absent(state, wanted, *missing)),
        _ => Ok(plan),
    }
}

impl Wanted {
    fn is_everything(&self) -> bool {
        match &self.what {
            What::Segments(segments) => segments.is_empty(),
            What::Channels(channels) => channels.is_empty(),
        }
    }
}

/// The items that a request names; none named: all of their kind.
fn named(state: &State, wanted: &Wanted) -> Result<Vec<Item>, Status> {
    let collection = wanted.collection;
    match &wanted.what {
        What::Segments(segments) if segments.is_empty() => {
            Ok(state.segments_of(collection).map(|(segment, _)| Item::Segment(segment)).collect())
        }
        What::Segments(segments) => {
            segments.iter().map(|id| segment(state, collection, *id)).collect()
        }
        What::Channels(channels) if channels.is_empty() => {
            let count = state.collection(collection).map_or(0, |found| found.channels.len());
            Ok((0_u16..).map(Shard).map(Item::Channel).take(count).collect())
        }
        What::Channels(channels) => {
            channels.iter().map(|name| channel(state, collection, name)).collect()
        }
    }
}

/// A segment of the collection, as an item.
///
/// # Errors
/// SEGMENT_NOT_FOUND.
pub fn segment(state: &State, collection: CollectionId, id: SegmentId) -> Result<Item, Status> {
    if state.segment(collection, id).is_none() {
        return Err(query::refuse(SEGMENT_NOT_FOUND, format!("{collection} has no {id}")));
    }
    Ok(Item::Segment(id))
}

/// A channel of the collection, as an item.
///
/// # Errors
/// CHANNEL_NOT_FOUND.
pub fn channel(
    state: &State,
    collection: CollectionId,
    name: &ChannelName,
) -> Result<Item, Status> {
    let found = state.shard_named(name).filter(|(owner, _)| *owner == collection);
    found.map(|(_, shard)| Item::Channel(shard)).ok_or_else(|| {
        query::refuse(CHANNEL_NOT_FOUND, format!("{collection} has no channel {name}"))
    })
}

fn absent(state: &State, wanted: &Wanted, item: Item) -> Status {
    let (source, collection) = (wanted.source, wanted.collection);
    match item {
        Item::Segment(segment) => {
            let message = format!("{source} does not serve {segment} of {collection}");
            query::refuse(SEGMENT_NOT_FOUND, message)
        }
        Item::Channel(shard) => {
            let name = state.collection(collection).and_then(|found| found.channel_of(shard));
            let name = name.map(ToString::to_string).unwrap_or_default();
            let message = format!("{source} does not serve channel {name} of {collection}");
            query::refuse(CHANNEL_NOT_FOUND, message)
        }
    }
}

/// Whether a replica may use the node, or still has something there.
fn has_node(state: &State, replica: &Replica, node: NodeId) -> bool {
    is_usable(state, replica, node) || state.copies(replica.replica, node) > 0
}

/// Whether a replica may use the node.
#[must_use]
pub fn is_usable(state: &State, replica: &Replica, node: NodeId) -> bool {
    state.usable_nodes(replica).contains(&node) || replica.streaming.contains(&node)
}

fn member(state: &State, replica: &Replica, target: &Node) -> Result<(), Status> {
    if is_usable(state, replica, target.node) {
        return Ok(());
    }
    let message = format!("{} may not use {}", replica.replica, target.node);
    Err(query::refuse(NODE_NOT_FOUND, message))
}

impl Plan {
    fn put(
        &mut self,
        state: &State,
        from: NodeId,
        (replica, key): (&Replica, ItemKey),
        target: Option<&Arc<Node>>,
        now: Timestamp,
    ) {
        if self.moves.len() >= MOVES_MAX {
            self.left.push(format!("{key}: one request moves at most {MOVES_MAX} items"));
            return;
        }
        if !state.needed(key).current {
            self.left.push(format!("{key}: the current target does not have it"));
            return;
        }
        let to = match target {
            Some(target) => Some(target.node),
            None => self.emptiest(state, from, replica, key, now),
        };
        let Some(to) = to else {
            self.left.push(format!("{key}: no other node of the replica may get it"));
            return;
        };
        *self.given.entry(to).or_default() += state.item_bytes(key);
        let (guard, cause) = (state.item_epoch(key), Cause::Manual);
        self.moves.push(ItemMove { key, guard, action: ItemAction::Move { from, to }, cause });
    }

    /// The node that may get the item and has least, with what it was given here.
    fn emptiest(
        &self,
        state: &State,
        from: NodeId,
        replica: &Replica,
        key: ItemKey,
        now: Timestamp,
    ) -> Option<NodeId> {
        let nodes = state.usable_nodes(replica).into_iter().chain(replica.streaming.clone());
        let may = |node: &NodeId| {
            let live = state.live_id(*node);
            *node != from
                && live.is_some_and(|node| state.is_item_candidate(key, replica, node, now).is_ok())
        };
        let has = |node: &NodeId| {
            let bytes = state.node_items(*node).map_or(0, |items| items.bytes);
            bytes.saturating_add(self.given.get(node).copied().unwrap_or_default())
        };
        nodes.filter(may).min_by_key(|node| (has(node), *node))
    }
}
