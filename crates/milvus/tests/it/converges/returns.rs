//! Segments return to nodes that had them before. No search finds deleted rows for that.

use milvus::session::nodes;
use state::command::Command;
use state::node::Registration;

use super::Run;
use super::reversals::move_or_cancel;

/// The process keeps all it has, and its number.
fn give_up(run: &mut Run) -> Registration {
    let all: Vec<_> = nodes(&run.state).map(|(node, _)| node.clone()).collect();
    let node = &all[run.dice.below(all.len())];
    run.done(Command::Revoke { node: node.node_ref() });
    node.registration.clone()
}

fn turns(run: &mut Run, count: usize) {
    for _ in 0..count {
        run.now += 100;
        if run.dice.one_in(3) {
            move_or_cancel(run);
        }
        run.turn();
    }
}

fn hangs_among(count: usize) {
    for seed in 1..=8 {
        println!("seed {seed}");
        let mut run = Run::new(seed);
        run.settles();
        while nodes(&run.state).count() > count {
            let server = give_up(&mut run).incarnation.as_str().parse().unwrap();
            run.world.nodes.remove(&server);
        }
        for _ in 0..3 {
            run.settles();
            let (hung, away) = (give_up(&mut run), run.dice.below(40));
            if count > 1 {
                turns(&mut run, away);
            }
            run.done(Command::RegisterSession(hung));
            turns(&mut run, 80);
        }
        run.settles();
        assert!(run.checked > 100, "{} searches", run.checked);
    }
}

#[test]
fn the_only_node_is_given_up_and_goes_on() {
    hangs_among(1);
}

#[test]
fn one_of_three_nodes_is_given_up_and_goes_on() {
    hangs_among(3);
}
