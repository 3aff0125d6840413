//! A simulated day of a cluster: each move is explained on the state it was decided on, and the
//! terms of the explanation are recomputed from the log alone.

use std::collections::BTreeMap;

use planner::{View, explain_item};
use state::State;
use state::catalog::CatalogChange;
use state::command::Command;
use state::epoch::Revision;
use state::event::{Event, EventRecord};
use state::ids::{CollectionId, NodeId, ReplicaId, SegmentId};
use state::items::decision::ItemAction;
use state::items::{FailureKind, Item, ItemKey, Place};
use state::outcome::Outcome;
use state::serving::event::QueryEvent;

use super::cluster::{Cluster, setting};

/// What the log says of who has which copies, and of how large they are. Knows no state.
#[derive(Default)]
struct Ledger {
    sizes: BTreeMap<(CollectionId, SegmentId), u64>,
    replicas: BTreeMap<ReplicaId, CollectionId>,
    copies: BTreeMap<(NodeId, ItemKey), u64>,
}

impl Ledger {
    fn learn(&mut self, record: &EventRecord) {
        for event in &record.events {
            let Event::Query(event) = event else { continue };
            match event {
                QueryEvent::CatalogChanged { changes } => {
                    for change in changes.iter() {
                        let CatalogChange::Segments { collection, put, .. } = change else {
                            continue;
                        };
                        let sizes = put.iter().map(|one| ((*collection, one.segment), one.bytes));
                        self.sizes.extend(sizes);
                    }
                }
                QueryEvent::ReplicaPut { replica } => {
                    self.replicas.insert(replica.replica, replica.collection);
                }
                QueryEvent::ItemsPlaced { items, .. } => {
                    for item in items {
                        let to = match item.action {
                            ItemAction::Assign { to } | ItemAction::Move { to, .. } => to,
                            ItemAction::Reload { .. } | ItemAction::Cancel { .. } => continue,
                        };
                        self.copies.insert((to, item.key), self.size(item.key));
                    }
                }
                QueryEvent::ItemsReleased { node, keys } => {
                    for key in keys {
                        self.copies.remove(&(*node, *key));
                    }
                }
                QueryEvent::ItemFailed { node, key, kind, .. } if *kind != FailureKind::Late => {
                    self.copies.remove(&(*node, *key));
                }
                QueryEvent::ItemsLost { node, .. } => {
                    self.copies.retain(|(holder, _), _| holder != node);
                }
                _ => {}
            }
        }
    }

    fn size(&self, key: ItemKey) -> u64 {
        let Item::Segment(segment) = key.item else { return 0 };
        self.replicas.get(&key.replica).map_or(0, |of| self.sizes[&(*of, segment)])
    }

    fn of(&self, node: NodeId) -> impl Iterator<Item = (&ItemKey, u64)> {
        let held = self.copies.iter().filter(move |((holder, _), _)| *holder == node);
        held.map(|((_, key), bytes)| (key, *bytes))
    }
}

/// Every state of the day by its revision, and every record.
#[derive(Default)]
struct Day {
    states: BTreeMap<Revision, State>,
    records: Vec<EventRecord>,
}

impl Day {
    fn keep(&mut self, cluster: &Cluster, outcome: &Outcome) {
        if let Outcome::Accepted(receipt) = outcome {
            self.records.push(EventRecord::clone(&receipt.record));
            self.states.insert(cluster.state.revision(), cluster.state.clone());
        }
    }

    fn hour(&mut self, cluster: &mut Cluster) {
        for _ in 0..60 {
            cluster.now = cluster.now.plus_ms(60_000);
            for command in cluster.state.due(cluster.now, 100) {
                let outcome = cluster.apply(command);
                self.keep(cluster, &outcome);
            }
            for _ in 0..4 {
                while let Some(command) = cluster.next() {
                    let outcome = cluster.apply(command);
                    self.keep(cluster, &outcome);
                }
                for command in cluster.answers() {
                    let outcome = cluster.apply(command);
                    self.keep(cluster, &outcome);
                }
            }
        }
    }
}

#[test]
fn each_move_of_a_day_is_explained_as_the_log_has_it() {
    let mut cluster = Cluster::new();
    let mut day = Day::default();
    // What happened before the first record is in none: the ledger learns everything from here on.
    let begun = cluster.state.revision();
    cluster.record = Some(Vec::new());
    let mut nodes = cluster.nodes(&["q1", "q2", "q3"]);
    cluster.collection(1, &["a", "b"], 40);
    cluster.load(1, 1, &[]);
    for hour in 0..24 {
        day.records.extend(cluster.record.replace(Vec::new()).into_iter().flatten());
        day.hour(&mut cluster);
        cluster.record = Some(Vec::new());
        match hour {
            2 => nodes.push(cluster.node("q4", 64)),
            5 => cluster.lose(nodes[0]),
            8 => {
                cluster.collection(2, &["d"], 12);
                cluster.load(2, 1, &[]);
            }
            11 => nodes.push(cluster.node("q5", 32)),
            14 => {
                let node = cluster.state.node_ref(nodes[1]).unwrap();
                cluster.accept(Command::SetStopping { node });
            }
            17 => cluster.accept(setting("balance_tolerance_permille", "0")),
            20 => nodes.push(cluster.node("q6", 128)),
            _ => {}
        }
    }
    assert!(day.records.windows(2).all(|pair| pair[0].revision < pair[1].revision));
    assert!(day.records.first().unwrap().revision > begun);
    let explained = judge(&cluster, &day);
    assert!(explained > 80, "{explained} moves were explained");
}

/// Goes through the log once more and explains each move on the state that it rests on.
fn judge(cluster: &Cluster, day: &Day) -> usize {
    let (mut ledger, mut explained) = (Ledger::default(), 0);
    for record in &day.records {
        for event in &record.events {
            let Event::Query(QueryEvent::ItemsPlaced { basis, items }) = event else { continue };
            // Of what was decided while the cluster was being changed by hand there is no state.
            let Some(state) = day.states.get(basis) else { continue };
            let view = View { state, term: cluster.term(), now: record.at };
            for item in items {
                let (from, to) = match item.action {
                    ItemAction::Assign { to } => (None, to),
                    ItemAction::Move { from, to } => (Some(from), to),
                    _ => continue,
                };
                let answer = explain_item(&view, item.key).unwrap();
                assert_eq!(answer.place.and_then(Place::serving), from, "{}", item.key);
                let chosen = answer.candidates.iter().find(|one| one.node == to).unwrap();
                assert_eq!(chosen.refused, "", "{} was placed on {to}", item.key);
                for one in &answer.candidates {
                    let used: u64 = ledger.of(one.node).map(|(_, bytes)| bytes).sum();
                    let own = ledger.of(one.node).filter(|(k, _)| k.replica == item.key.replica);
                    let own = u64::try_from(own.count()).unwrap();
                    assert_eq!((one.used, one.own), (used, own), "{} before {record}", one.node);
                }
                explained += 1;
            }
        }
        ledger.learn(record);
    }
    explained
}
