//! Which shards could not be read if given nodes stopped at once. Reads a state; decides nothing.

use alloc::collections::BTreeSet;

use state::State;
use state::ids::{CollectionId, NodeId, Shard};
use state::items::{ItemKey, ShardKey};
use state::loads::replica::ReplicaPhase;

/// The shards that `stopped` serve a part of, and that no replica could serve without them and
/// without the `doubtful` nodes.
#[must_use]
pub fn unreadable_without(
    state: &State,
    stopped: &BTreeSet<NodeId>,
    doubtful: &BTreeSet<NodeId>,
) -> BTreeSet<(CollectionId, Shard)> {
    let (broken, unsure) = (searched_on(state, stopped), searched_on(state, doubtful));
    let survives = |collection, shard| {
        let ids = state.load(collection).into_iter().flat_map(|load| &load.replicas);
        ids.filter_map(|id| state.replica(*id)).any(|replica| {
            let key = ShardKey { replica: replica.replica, shard };
            replica.phase != ReplicaPhase::Joining
                && state.is_serviceable(collection, key)
                && !broken.contains(&key)
                && !unsure.contains(&key)
        })
    };
    let shards =
        broken.iter().filter_map(|it| Some((state.replica(it.replica)?.collection, it.shard)));
    shards.filter(|(collection, shard)| !survives(*collection, *shard)).collect()
}

/// Shards of replicas whose searches go to any of these nodes, or are about to: an item that is on
/// its way may have arrived by the time the node stops.
fn searched_on(state: &State, nodes: &BTreeSet<NodeId>) -> BTreeSet<ShardKey> {
    let mut shards = BTreeSet::new();
    for &node in nodes {
        let told = state.node_items(node).into_iter().flat_map(|items| &items.items);
        for (key, _) in told.filter(|(_, told)| !told.release) {
            let Some((_, shard)) = state.told_shard(node, *key) else { continue };
            if state.needed(ItemKey::channel(key.replica, shard)).current {
                shards.insert(ShardKey { replica: key.replica, shard });
            }
        }
    }
    shards
}
