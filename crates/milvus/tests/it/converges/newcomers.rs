//! A new leader of a shard does not consume the rows that were flushed, so it must not be read
//! before it shows their segments.

use milvus::readers::is_handed_out;
use state::command::Command;
use state::ids::{CollectionId, Shard};
use state::items::ShardKey;

use super::{COLLECTIONS, Run, id, names};

const COLLECTION: i64 = COLLECTIONS[0];

/// The current target has no segment yet. Every search is checked, until all shards of so many
/// replicas are readable.
fn after_the_first_flush(replicas: usize, then: impl Fn(&mut Run, CollectionId)) {
    for seed in 1..=super::seeds(10) {
        let (mut run, collection) = (Run::new(seed), CollectionId(id(COLLECTION)));
        run.world.nodes.values_mut().for_each(|node| *node = Default::default());
        run.truth.values_mut().for_each(|truth| truth.sealed.clear());
        run.settles();
        names(COLLECTION).iter().for_each(|channel| run.flush(COLLECTION, channel));
        run.refresh(COLLECTION);
        then(&mut run, collection);
        (0..150).for_each(|_| run.turn());
        let all = &run.state.load(collection).unwrap().replicas;
        let shards =
            all.iter().flat_map(|it| [0, 1].map(|at| ShardKey { replica: *it, shard: Shard(at) }));
        let readable = shards.filter(|shard| is_handed_out(&run.state, *shard)).count();
        assert_eq!(readable, 2 * replicas, "seed {seed}");
    }
}

#[test]
fn a_new_replica_is_not_read_before_it_has_what_was_flushed() {
    after_the_first_flush(2, |run, collection| run.load_replicas(collection, 2));
}

#[test]
fn a_successor_is_not_read_before_it_has_what_was_flushed() {
    after_the_first_flush(1, |run, collection| {
        let replica = run.state.load(collection).unwrap().replicas[0];
        let leader = run.state.shard_leader(ShardKey { replica, shard: Shard(0) }).unwrap();
        run.world.nodes.remove(&run.server(leader).unwrap());
        run.done(Command::Revoke { node: run.state.node_ref(leader).unwrap() });
    });
}

/// As when Milvus' own coordinator has had the place in between.
#[test]
fn a_leader_that_begins_anew_is_not_read_before_it_has_its_segments() {
    for seed in 1..=super::seeds(10) {
        let (mut run, collection) = (Run::new(seed), CollectionId(id(COLLECTION)));
        run.settles();
        let replica = run.state.load(collection).unwrap().replicas[0];
        let shard = ShardKey { replica, shard: Shard(0) };
        let leader = run.state.shard_leader(shard).unwrap();
        let node = run.world.nodes.get_mut(&run.server(leader).unwrap()).unwrap();
        node.channels.remove(&names(COLLECTION)[0]).unwrap();
        run.poll(leader);
        for _ in 0..150 {
            run.now += 100;
            run.turn();
        }
        let leader = run.server(run.state.shard_leader(shard).unwrap()).unwrap();
        assert!(is_handed_out(&run.state, shard), "seed {seed}");
        run.world.search(leader, &names(COLLECTION)[0]).unwrap();
    }
}
