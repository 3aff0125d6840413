//! `load_balance` of pymilvus: the same as `quorate move segment`, which pins a segment to a node
//! until it is there.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use proto::milvus::common::Status;
use proto::milvus::query::LoadBalanceRequest;
use remedy::command;
use state::State;
use state::command::Command;
use state::ids::{CollectionId, NodeId, SegmentId, Text};
use state::items::{Item, ItemKey};
use state::limits::MOVES_MAX;
use state::loads::replica::Replica;
use state::overrides::command::BalanceCommand;
use state::overrides::pin::PinRequest;

use super::{Done, Leader};
use crate::answers::groups::members;
use crate::found::id;
use crate::host::Host;
use crate::readers::until;
use crate::session::{ServerId, nodes};
use crate::status::{NODE_NOT_FOUND, NOT_FULLY_LOADED, UNNUMBERED, refuse};

const OWNER: &str = "milvus";
/// The caller waits this long. The pins last longer, so one that has ended was reached.
const PATIENCE: Duration = Duration::from_secs(120);
const PIN_MS: u64 = 600_000;

impl<H: Host> Leader<H> {
    pub(super) async fn balance(&self, asked: &LoadBalanceRequest) -> Done {
        let state = self.cluster.host.state();
        for (node, items) in moves(&state, asked)? {
            let Some(node) = state.live_id(node) else { continue };
            for some in items.chunks(MOVES_MAX) {
                let pin = PinRequest {
                    items: some.to_vec(),
                    worker: node.registration.name.clone(),
                    owner: Text::cut(OWNER),
                    reason: Text::cut("load_balance"),
                    until: self.cluster.host.now().plus_ms(PIN_MS),
                    stays: false,
                };
                self.submit(Command::Balance(BalanceCommand::Pin(pin))).await??;
            }
        }
        Ok(())
    }
}

/// Waits until the segments that were asked to move have arrived.
pub(crate) async fn arrived(host: &impl Host, collection: CollectionId) -> Status {
    let moving = |state: &State| {
        let ours = state.pins().filter(|(_, pin)| !pin.stays && pin.owner.as_str() == OWNER);
        let of = |key: &ItemKey| state.replica(key.replica).map(|replica| replica.collection);
        ours.filter(|(key, _)| of(key) == Some(collection)).count()
    };
    if until(host, PATIENCE, |state| moving(state) == 0).await {
        return Status::default();
    }
    let (left, id) = (moving(&host.state()), collection.0);
    let text = format!(
        "{left} segments have not moved yet; see {}",
        command!("quorate explain collection id:{}", id)
    );
    refuse(UNNUMBERED, text)
}

/// Which segments go to which node: each to the one that has least by then.
fn moves(
    state: &State,
    asked: &LoadBalanceRequest,
) -> Result<BTreeMap<NodeId, Vec<ItemKey>>, Status> {
    let collection = CollectionId(id(asked.collection_id));
    let [source] = asked.source_node_i_ds[..] else {
        return Err(refuse(UNNUMBERED, "exactly one source node is needed"));
    };
    if state.progress(collection) != Some(100) {
        let text = format!("collection not fully loaded[collection={}]", collection.0);
        return Err(refuse(NOT_FULLY_LOADED, text));
    }
    let of_source = |replica| Some((replica, member(state, replica, source)?));
    let (replica, source) =
        state.staying_replicas(collection).find_map(of_source).ok_or_else(|| {
            let text = format!("no replica has the source node: node not found[node={source}]");
            refuse(NODE_NOT_FOUND, text)
        })?;
    let target = |server: &i64| {
        let text = format!("a destination is not in the replica: node not found[node={server}]");
        member(state, replica, *server).ok_or_else(|| refuse(NODE_NOT_FOUND, text))
    };
    let mut targets: Vec<NodeId> = match &asked.dst_node_i_ds[..] {
        [] => state.usable_nodes(replica),
        named => named.iter().map(target).collect::<Result<_, Status>>()?,
    };
    targets.retain(|node| *node != source);
    let mut filled: BTreeSet<_> =
        targets.into_iter().map(|it| (state.held_bytes(it), it)).collect();
    let mut moves: BTreeMap<NodeId, Vec<ItemKey>> = BTreeMap::new();
    for key in segments(state, replica, source, &asked.sealed_segment_i_ds)? {
        let Some((bytes, node)) = filled.pop_first() else { break };
        filled.insert((bytes.saturating_add(state.item_bytes(key)), node));
        moves.entry(node).or_default().push(key);
    }
    Ok(moves)
}

fn member(state: &State, replica: &Replica, server: i64) -> Option<NodeId> {
    let (node, _) = nodes(state).find(|(_, known)| *known == ServerId(server))?;
    members(state, replica).contains(&node.node).then_some(node.node)
}

/// Those that are named; none: all that the node serves.
fn segments(
    state: &State,
    replica: &Replica,
    source: NodeId,
    named: &[i64],
) -> Result<BTreeSet<ItemKey>, Status> {
    let served = state.items_of(replica.replica).filter(|(key, item)| {
        matches!(key.item, Item::Segment(_)) && item.place.serving() == Some(source)
    });
    let served: BTreeSet<ItemKey> = served.map(|(key, _)| *key).collect();
    if named.is_empty() {
        return Ok(served);
    }
    let find = |segment: &i64| {
        let key = ItemKey::segment(replica.replica, SegmentId(id(*segment)));
        let missing = || refuse(UNNUMBERED, format!("segment {segment} not found in source node"));
        served.get(&key).copied().ok_or_else(missing)
    };
    named.iter().map(find).collect()
}
