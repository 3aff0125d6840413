//! Segments return to nodes that had them before. No search finds deleted rows for that.

use milvus::decide::Call;
use milvus::session::nodes;
use state::command::Command;
use state::items::Item;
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

#[expect(clippy::print_stdout, reason = "a failing test shows its seed")]
fn hangs_among(count: usize) {
    for seed in 1..=super::seeds(8) {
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

/// The leader may answer before the node that has loaded the segment does.
#[test]
fn no_leader_is_turned_back_in_the_midst_of_a_move() {
    let (mut run, mut loads) = (Run::new(1), 0);
    run.settles();
    for _ in 0..200 {
        move_or_cancel(&mut run);
        run.drive();
        for call in run.flight.clone().into_values() {
            let Call::Load { leader, node, segment, .. } = call else { continue };
            let (state, before) = (run.state.clone(), run.flight.clone());
            let moves = state.node_items(node).into_iter().flat_map(|it| it.items.keys());
            let moves = moves.filter(|key| key.item == Item::Segment(segment));
            if moves.filter_map(|key| state.item(*key)?.place.loading()).all(|it| it != node) {
                continue;
            }
            loads += usize::from(run.carry_out(&call).is_ok() && leader != node);
            run.poll(leader);
            run.drive();
            let begun = run.flight.values().filter(|it| !before.contains_key(&it.slot()));
            for begun in begun {
                let Call::Tell { leader: told, segments, .. } = begun else { continue };
                assert!(*told != leader || segments.iter().all(|it| it.0 != segment), "{begun:?}");
            }
            run.flight.remove(&call.slot());
            call.nodes().into_iter().for_each(|node| run.poll(node));
        }
        (0..4).for_each(|_| run.turn());
    }
    assert!(loads > 5, "{loads} loads");
}
