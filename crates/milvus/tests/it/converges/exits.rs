//! A node whose process is to exit.

use milvus::decide::Call;
use milvus::session::nodes;
use state::command::Command;
use state::epoch::Timestamp;

use super::{Run, UNKNOWN, id};

/// The state still calls the shard readable there, so readers would get the growing rows alone.
#[test]
fn a_stopping_node_never_watches_again_a_shard_that_it_has_left() {
    for seed in 1..=super::seeds(20) {
        let mut run = Run::new(seed);
        let all: Vec<_> = nodes(&run.state).map(|(node, it)| (node.node_ref(), it.0)).collect();
        for (node, server) in &all[1..] {
            run.world.nodes.remove(server);
            run.done(Command::Revoke { node: *node });
        }
        run.settles();
        let (last, server) = all[0];
        let leads = |run: &Run| run.world.nodes[&server].channels.len();
        let before = leads(&run);
        run.done(Command::SetStopping { node: last });
        run.seen.exiting.insert(last.node, Timestamp(run.now));
        // All of Milvus seems to stop, until another node comes.
        while leads(&run) == before {
            run.drive();
            assert!(!run.flight.is_empty(), "seed {seed}: it leaves no shard");
            run.end_call();
        }
        run.start_node();
        for _ in 0..300 {
            run.now += 100;
            run.drive();
            let is_watch = |it: &Call| matches!(it, Call::Watch { node, .. } if *node == last.node);
            assert!(!run.flight.values().any(is_watch), "seed {seed}");
            run.turn();
        }
        let left = &run.seen.found[&last.node].collections;
        assert!(left.keys().all(|it| it.0 == id(UNKNOWN)), "seed {seed}: it keeps {left:?}");
    }
}
