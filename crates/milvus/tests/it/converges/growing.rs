//! A partition with growing rows is released. A search that has chosen one of its segments fails
//! if the node gives the partition up just then, and the segment stays locked for ever.

use milvus::decide::Seen;
use state::catalog::CatalogChange;
use state::command::Command;
use state::ids::{CollectionId, PartitionId, Text};
use state::serving::command::QueryCommand;

use super::{COLLECTIONS, PARTITIONS, Run, id, names};

const COLLECTION: i64 = COLLECTIONS[0];

/// Growing segments of the second partition that a search would choose now, with their leaders.
fn chosen(run: &Run) -> Vec<(i64, i64)> {
    let mut chosen = Vec::new();
    for (leader, name) in
        run.world.nodes.keys().flat_map(|it| names(COLLECTION).map(|name| (*it, name)))
    {
        let growing = &run.truth[&(COLLECTION, name.clone())].growing;
        let found = run.world.search(leader, &name).unwrap_or_default().into_iter();
        let found =
            found.filter(|it| growing.contains(it) && run.world.partition_of[it] == PARTITIONS[1]);
        chosen.extend(found.map(|segment| (leader, segment)));
    }
    chosen
}

fn release(run: &mut Run, partition: i64) {
    let (collection, partitions) = (CollectionId(id(COLLECTION)), vec![PartitionId(id(partition))]);
    run.done(Command::Query(QueryCommand::ExcludePartitions { collection, partitions }));
}

/// Hardly any time passes, so nothing ends by waiting. True: no call is left to be made.
fn comes_to_rest(run: &mut Run) -> bool {
    for _ in 0..60 {
        run.begin_turn();
        run.end_call();
    }
    run.begin_turn();
    run.flight.is_empty() && run.untold.is_empty()
}

fn change_leader(run: &mut Run) {
    run.seen = Seen::default();
    run.flight.clear();
    run.refresh(COLLECTION);
}

#[test]
fn no_search_has_chosen_a_growing_segment_when_its_partition_goes() {
    for seed in 1..=super::seeds(20) {
        let mut run = Run::new(seed);
        let (collection, channels) = (CollectionId(id(COLLECTION)), names(COLLECTION));
        run.settles();
        // The catalogue lists the first of them, and never the second.
        run.insert_into(COLLECTION, &channels[0], PARTITIONS[1]);
        run.refresh(COLLECTION);
        run.insert_into(COLLECTION, &channels[1], PARTITIONS[1]);
        assert!(chosen(&run).len() >= 2, "seed {seed}");
        run.promised.remove(&COLLECTION);
        release(&mut run, PARTITIONS[1]);
        for turn in 0..200 {
            if seed % 2 == 0 && turn == seed / 2 {
                change_leader(&mut run);
            }
            let before = chosen(&run);
            run.turn();
            for (leader, segment) in before {
                let is_listed = run.world.nodes[&leader].lists(COLLECTION, PARTITIONS[1]);
                assert!(is_listed, "seed {seed}: {segment} stays locked at {leader}");
            }
        }
        assert_eq!(run.promised.get(&COLLECTION), Some(&false), "seed {seed}");
        // Another leader, who does not know what was hidden, brings all rows back.
        change_leader(&mut run);
        run.load(collection);
        run.settles();
        (0..20).for_each(|_| run.turn());
        assert_eq!(run.promised.get(&COLLECTION), Some(&true), "seed {seed}");
    }
}

#[test]
fn a_partition_stays_until_its_last_insert_has_reached_the_leader() {
    for seed in 1..=5 {
        let (mut run, channel) = (Run::new(seed), &names(COLLECTION)[0]);
        run.settles();
        let segment = run.allocate(COLLECTION, channel, PARTITIONS[1]);
        release(&mut run, PARTITIONS[1]);
        assert!(!comes_to_rest(&mut run), "seed {seed}");
        run.world.grow(channel, segment);
        assert!(chosen(&run).iter().any(|(_, it)| *it == segment), "seed {seed}");
        assert!(comes_to_rest(&mut run) && chosen(&run).is_empty(), "seed {seed}");
    }
}

/// What was hidden is named again once its partition has gone, and must not bring that back.
#[test]
fn releases_of_several_partitions_come_to_rest() {
    for seed in 1..=5 {
        let (mut run, collection) = (Run::new(seed), CollectionId(id(COLLECTION)));
        run.settles();
        for partition in 3..=5 {
            let (name, new) = (Text::cut(&partition.to_string()), PartitionId(id(partition)));
            let changes = vec![CatalogChange::Partition { collection, partition: new, name }];
            run.done(Command::Query(QueryCommand::PutCatalog { changes }));
            run.refresh(COLLECTION);
            assert!(comes_to_rest(&mut run), "seed {seed}");
            release(&mut run, partition);
            assert!(comes_to_rest(&mut run), "seed {seed}, partition {partition}");
            run.insert_into(COLLECTION, &names(COLLECTION)[0], partition);
        }
    }
}
