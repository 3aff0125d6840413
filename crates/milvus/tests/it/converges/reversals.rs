//! Moves are begun and given up, and replicas come and go, while proxies still ask the leaders that
//! they were told of some seconds ago.

use std::collections::BTreeMap;

use milvus::decide::{Departures, Seen};
use milvus::readers::is_handed_out;
use milvus::session::nodes;
use state::command::Command;
use state::decision::{Basis, Cause};
use state::epoch::Timestamp;
use state::ids::{CollectionId, Shard};
use state::items::decision::{ItemAction, ItemDecision, ItemMove};
use state::items::{ItemKey, ShardKey};
use state::loads::LoadUpdate;
use state::serving::command::QueryCommand;

use super::{COLLECTIONS, Run, TERM, id, names};

const COLLECTION: i64 = COLLECTIONS[0];
const CACHED_MS: u64 = 3_000;

/// By node and channel: when a proxy may last have been told of that leader.
#[derive(Default)]
struct Proxy(BTreeMap<(i64, String), u64>);

impl Proxy {
    /// A leader refuses a search or finds all rows. Milvus 2.3.5 can keep segments locked for ever
    /// after a search that met a released one, so that is a fault too.
    fn ask(&mut self, run: &Run, seed: u64) -> usize {
        let load = run.state.load(CollectionId(id(COLLECTION)));
        for replica in load.into_iter().flat_map(|load| &load.replicas) {
            for (shard, name) in (0_u16..).map(Shard).zip(names(COLLECTION)) {
                let shard = ShardKey { replica: *replica, shard };
                if is_handed_out(&run.state, shard) {
                    let leader = run.server(run.state.shard_leader(shard).unwrap()).unwrap();
                    self.0.insert((leader, name), run.now);
                }
            }
        }
        self.0.retain(|_, told| run.now < *told + CACHED_MS);
        let leads = |(leader, name): &&(i64, String)| {
            run.world.nodes[leader].channels.contains_key(name.as_str())
        };
        let asked: Vec<_> = self.0.keys().filter(leads).collect();
        for (leader, name) in &asked {
            let found = run.world.search(*leader, name).map(|mut rows| {
                rows.sort_unstable();
                rows
            });
            let all = Vec::from_iter(run.truth[&(COLLECTION, name.clone())].rows());
            assert_eq!(found, Ok(all), "seed {seed}: {name} at {leader}");
        }
        asked.len()
    }
}

/// The state refuses what is not possible.
pub(super) fn move_or_cancel(run: &mut Run) {
    let all: Vec<_> = nodes(&run.state).map(|(node, _)| node.node).collect();
    let [node, to] = [(); 2].map(|()| all[run.dice.below(all.len())]);
    let items = run.state.node_items(node).into_iter().flat_map(|it| it.items.keys().copied());
    let is_ours =
        |key: &ItemKey| run.state.shard_of(*key).is_some_and(|it| it.0.0 == id(COLLECTION));
    let keys: Vec<ItemKey> = items.filter(is_ours).collect();
    let Some(key) = keys.get(run.dice.below(keys.len())).copied() else { return };
    let Some(item) = run.state.item(key) else { return };
    let action = match (item.place.serving(), item.place.loading()) {
        (_, Some(from)) => ItemAction::Cancel { from },
        (Some(from), None) => ItemAction::Move { from, to },
        (None, None) => return,
    };
    let moves = vec![ItemMove { key, guard: item.epoch, action, cause: Cause::Manual }];
    let basis = Basis { term: TERM, revision: run.state.revision() };
    run.apply(Command::Query(QueryCommand::Place(ItemDecision { basis, moves })));
}

fn change_replicas(run: &mut Run) {
    let collections = vec![CollectionId(id(COLLECTION))];
    let replica_number = 1 + u32::from(run.dice.one_in(2));
    let update = LoadUpdate { collections, replica_number, groups: Vec::new() };
    run.apply(Command::Query(QueryCommand::UpdateLoad(update)));
}

/// The next leader of the group knows nothing of what the nodes have, or had a moment ago.
fn change_leader(run: &mut Run) {
    while !run.flight.is_empty() {
        run.end_call();
    }
    run.seen = Seen { departures: Departures::since(Timestamp(run.now)), ..Seen::default() };
}

fn asked_during(mut event: impl FnMut(&mut Run, usize)) {
    let mut asked = 0;
    for seed in 1..=super::seeds(12) {
        let (mut run, mut proxy) = (Run::new(seed), Proxy::default());
        run.settles();
        (0..50).for_each(|_| run.turn());
        for turn in 0..300 {
            run.now += 50;
            asked += proxy.ask(&run, seed);
            run.begin_turn();
            run.end_call();
            event(&mut run, turn);
        }
        run.settles();
    }
    assert!(asked > 100, "{asked} searches");
}

#[test]
fn no_leader_loses_a_segment_when_a_move_is_given_up() {
    asked_during(|run, _| move_or_cancel(run));
}

#[test]
fn no_leader_is_asked_half_built_when_replicas_come_and_go() {
    asked_during(|run, _| {
        if run.dice.one_in(25) {
            change_replicas(run);
        }
    });
}

#[test]
fn a_new_leader_of_the_group_spoils_no_search() {
    asked_during(|run, turn| {
        if turn < 150 {
            move_or_cancel(run);
        } else if run.dice.one_in(25) {
            change_replicas(run);
        }
        if run.dice.one_in(40) {
            change_leader(run);
        }
    });
}

#[test]
fn leaders_go_before_the_segments_of_a_released_collection() {
    asked_during(|run, turn| {
        if turn == 10 {
            let (collection, partitions) = (CollectionId(id(COLLECTION)), Vec::new());
            run.promised.remove(&COLLECTION);
            run.done(Command::Query(QueryCommand::Release { collection, partitions }));
        }
    });
}
