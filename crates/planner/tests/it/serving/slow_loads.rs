//! A worker that takes long for each segment and loads only some at a time.

use std::collections::BTreeMap;

use state::epoch::Timestamp;
use state::ids::{CollectionId, NodeId};
use state::items::{ItemAck, ItemKey};
use state::serving::command::QueryCommand;

use super::cluster::Cluster;

/// What the agent of the client library begins at once unless it is told otherwise.
const AT_ONCE: usize = 256;
const LOAD_MS: u64 = 15_000;
const TICK_MS: u64 = 1_000;

/// Loads under way, with the time at which each ends.
type Begun = BTreeMap<ItemKey, Timestamp>;

/// The node begins what it has room for, in the order of keys, and says what is done.
fn work(
    cluster: &mut Cluster,
    node: NodeId,
    begun: &mut Begun,
    loads: &mut BTreeMap<ItemKey, u32>,
) {
    let told: Vec<ItemAck> = cluster.acks_of(node);
    begun.retain(|key, _| told.iter().any(|ack| ack.key == *key));
    let (now, mut done) = (cluster.now, Vec::new());
    for ack in told {
        match begun.get(&ack.key) {
            Some(end) if *end <= now => {
                begun.remove(&ack.key);
                done.push(ack);
            }
            None if begun.len() < AT_ONCE => {
                begun.insert(ack.key, now.plus_ms(LOAD_MS));
                *loads.entry(ack.key).or_default() += 1;
            }
            _ => {}
        }
    }
    if !done.is_empty() {
        let (node, views) = (cluster.state.node_ref(node).unwrap(), Vec::new());
        cluster.query(QueryCommand::Report { node, acks: done, views });
    }
}

#[test]
fn many_slow_segments_are_each_loaded_once() {
    let mut cluster = Cluster::new();
    let node = cluster.node("a", 512);
    cluster.rest();
    cluster.mute.insert(node);
    cluster.collection(1, &["a"], 256);
    cluster.load(1, 1, &[]);
    let (mut begun, mut loads) = (Begun::new(), BTreeMap::new());
    for _ in 0..400 {
        while cluster.step() {}
        work(&mut cluster, node, &mut begun, &mut loads);
        cluster.now = cluster.now.plus_ms(TICK_MS);
        for command in cluster.state.due(cluster.now, 10_000) {
            cluster.apply(command);
        }
    }
    assert_eq!(cluster.served(1, 0).len(), 257, "all segments and the channel");
    assert!(cluster.state.load(CollectionId(1)).is_some(), "not given up");
    let again: Vec<_> = loads.iter().filter(|(_, times)| **times > 1).collect();
    assert!(again.is_empty(), "loaded more than once: {again:?}");
}
