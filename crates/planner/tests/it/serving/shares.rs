//! No class of need waits forever under a steady stream of any others.

use proptest::prelude::*;
use proptest::sample::subsequence;
use state::catalog::{IndexState, SegmentLevel, SegmentSpec};
use state::command::Command;
use state::ids::{CollectionId, NodeId};
use state::items::{Item, ItemKey, Place};
use state::loads::LoadRequest;
use state::loads::demand::{DemandCommand, Marked};
use state::loads::replica::Priority;
use state::overrides::command::BalanceCommand;
use state::overrides::pin::PinRequest;
use state::serving::command::QueryCommand;

use super::cluster::{Cluster, sealed, setting, text};
use crate::scale::is_at_scale;

/// Segments of a stream. One that ends before the waiting class is served fails the case.
const STREAM: u64 = 200;
const CLASSES: [Class; 7] = [OnDemand, HandOver, New, Background, Index, Pin, Drain];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Class {
    OnDemand,
    /// A drain of a shard with deletions.
    HandOver,
    New,
    Background,
    Index,
    Pin,
    Drain,
}

use Class::{Background, Drain, HandOver, Index, New, OnDemand, Pin};

/// So many segments of a class, in a collection of their own. Only the busy node has room for them.
#[derive(Debug, Clone, Copy)]
struct Work {
    class: Class,
    count: u64,
}

impl Work {
    fn id(self) -> u64 {
        (1..).zip(CLASSES).find(|(_, it)| *it == self.class).unwrap().0
    }

    /// The node that pinned segments leave must be too small for any other.
    fn bytes(self) -> u64 {
        if self.class == Pin { 900 } else { 900_000 }
    }

    fn put(self, cluster: &mut Cluster, index: IndexState) {
        let level = if self.class == HandOver { SegmentLevel::L0 } else { SegmentLevel::L1 };
        let channel = format!("c{}", self.id());
        let segment = |at| SegmentSpec { index, ..sealed(at, &channel, self.bytes(), level) };
        cluster.put(self.id(), (1..=self.count).map(segment).collect());
    }

    /// What is to move is served by a node that it fills.
    fn prepare(self, cluster: &mut Cluster) {
        cluster.collection(self.id(), &[&format!("c{}", self.id())], 0);
        self.put(
            cluster,
            if self.class == Index { IndexState::Building } else { IndexState::None },
        );
        if matches!(self.class, HandOver | Pin | Drain) {
            cluster.node_of_bytes(&format!("{:?}", self.class), self.count * self.bytes() / 9 * 10);
            cluster.rest();
            cluster.load(self.id(), 1, &[]);
            cluster.rest();
        }
    }

    fn segments(self, cluster: &Cluster) -> Vec<ItemKey> {
        let replica = cluster.state.load(CollectionId(self.id())).unwrap().replicas[0];
        let keys = cluster.state.items_of(replica).map(|(key, _)| *key);
        keys.filter(|key| matches!(key.item, Item::Segment(_))).collect()
    }

    fn begin(self, cluster: &mut Cluster, busy: NodeId) {
        let load = cluster.request(self.id(), 1);
        match self.class {
            OnDemand => {
                let (what, on_demand) = (Marked::Collection(load.collection), Some(true));
                cluster.query(QueryCommand::OnDemand(DemandCommand::Mark { what, on_demand }));
                cluster.query(QueryCommand::Load(load));
            }
            New => cluster.query(QueryCommand::Load(load)),
            Background => {
                cluster.query(QueryCommand::Load(LoadRequest { priority: Priority::Low, ..load }));
            }
            Index => self.put(cluster, IndexState::Built),
            Pin => cluster.accept(Command::Balance(BalanceCommand::Pin(PinRequest {
                items: self.segments(cluster),
                worker: cluster.state.node(busy).unwrap().registration.name.clone(),
                owner: text("bob"),
                reason: text("hot"),
                until: cluster.now.plus_ms(3_600_000),
                stays: true,
            }))),
            HandOver | Drain => {
                let node = cluster.state.node_ref(cluster.leader(self.id(), 0, 0).unwrap());
                cluster.accept(Command::SetStopping { node: node.unwrap() });
            }
        }
    }

    fn is_done(self, cluster: &Cluster, busy: NodeId) -> bool {
        let is_there = |key: &&ItemKey| {
            cluster.state.item(**key).unwrap().place == Place::Serving { on: busy }
        };
        let there = self.segments(cluster).iter().filter(is_there).count();
        u64::try_from(there) == Ok(self.count)
            && (self.class != Index || cluster.state.unindexed().next().is_none())
    }
}

/// The busy node ends its oldest load, or all of them at once.
fn answer(cluster: &mut Cluster, busy: NodeId, all_at_once: bool) {
    let state = &cluster.state;
    let is_segment_there = |key: &ItemKey| {
        matches!(key.item, Item::Segment(_))
            && state.item(*key).unwrap().place.loading() == Some(busy)
            && !state.is_staged(busy, *key)
    };
    let loading =
        Vec::from_iter(state.pending_items().map(|(_, key)| key).filter(is_segment_there));
    for mut answer in cluster.answers() {
        let Command::Query(QueryCommand::Report { acks, .. }) = &mut answer else { panic!() };
        acks.retain(|it| all_at_once || !loading.iter().skip(1).any(|key| *key == it.key));
        cluster.apply(answer);
    }
}

/// The first of these classes waits, beside a stream of each of the others.
fn first_is_served(classes: &[Class], slots: u64, all_at_once: bool) {
    let mut cluster = Cluster::with(&[("auto_balance", "false")]);
    let waiting = Work { class: classes[0], count: 2 };
    let stream = |&class| Work { class, count: STREAM };
    let streams = Vec::from_iter(classes[1..].iter().map(stream));
    [waiting].iter().chain(&streams).for_each(|it| it.prepare(&mut cluster));
    let busy = cluster.nodes(&["busy"])[0];
    if classes.contains(&Index) {
        cluster.load(Work { class: Index, count: 0 }.id(), 1, &[]);
        cluster.rest();
    }
    cluster.accept(setting("item_loads_per_node_max", &slots.to_string()));
    streams.iter().for_each(|it| it.begin(&mut cluster, busy));
    while cluster.step() {}
    waiting.begin(&mut cluster, busy);
    for round in 0.. {
        while cluster.step() {}
        answer(&mut cluster, busy, all_at_once);
        cluster.now = cluster.now.plus_ms(10);
        if waiting.is_done(&cluster, busy) {
            break;
        }
        let has_ended = streams.iter().any(|it| it.is_done(&cluster, busy));
        let goes_on = round < 1_500 && !has_ended;
        assert!(goes_on, "{round}: {:?}", cluster.plan().report.waiting);
    }
}

#[test]
fn a_channel_waits_for_the_busy_node_that_has_room_for_its_deletions() {
    first_is_served(&[HandOver, OnDemand, Pin, Drain], 2, false);
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: if is_at_scale() { 500 } else { 14 },
        rng_seed: prop::test_runner::RngSeed::Fixed(97),
        failure_persistence: None,
        max_shrink_iters: 20,
        ..ProptestConfig::default()
    })]

    #[test]
    fn no_class_waits_forever(
        classes in subsequence(&CLASSES[..], 2..=7).prop_shuffle(),
        slots in 2..=4_u64,
        all_at_once: bool,
    ) {
        first_is_served(&classes, slots, all_at_once);
    }
}
