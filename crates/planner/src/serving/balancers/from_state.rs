//! The named balancers at work on a state: brings them what they look at, and their parameters from
//! the settings. They read everything that is loaded, once a round.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::cell::{Cell, RefCell};

use state::State;
use state::epoch::Timestamp;
use state::ids::{NodeId, SegmentId, Shard};
use state::items::{Item, ItemKey, Place};
use state::loads::replica::Replica;
use state::node::Role;
use state::settings::{Setting, version};

use super::input::{ChannelId, Delegator, Held, Input, Node, Version, Watched};
use super::names::Known;
use super::params::Params;
use super::world::World;
use super::{Balancer, exclusive, memory, replica, scales};
use crate::serving::balance::even_out::may_go;
use crate::serving::balance::reported::{self, Reported};
use crate::serving::balance::rests_until;
use crate::serving::balance::settled::{Settled, load_of};
use crate::view::View;

/// One of the balancers that go by rows and numbers.
pub(super) struct ByRows<'a> {
    state: &'a State,
    known: Known,
    params: Params,
    world: World,
}

impl<'a> ByRows<'a> {
    pub(super) fn new(view: &View<'a>, known: Known) -> Self {
        let state = view.state;
        Self { state, known, params: params(state), world: World::new(input(view)) }
    }
}

impl Balancer for ByRows<'_> {
    fn moves(&self, replica: &Replica) -> Vec<(Item, NodeId)> {
        let asked = of_replica(self.state, &self.params, self.known, replica);
        let seed = self.state.revision().0;
        let plans = scales::balance(self.known, &self.world, &self.params, seed, &asked);
        let segments = plans.segments.iter().map(|plan| (Item::Segment(plan.what), plan.to));
        let channels = plans.channels.iter().map(|plan| (Item::Channel(plan.what.shard), plan.to));
        channels.chain(segments).collect()
    }
}

/// The balancer of the first generation: by the used part of memory.
pub(super) struct ByMemory<'a> {
    view: View<'a>,
    params: Params,
    reported: Reported<'a>,
    rests: Cell<Option<Timestamp>>,
    /// With the moves of earlier replicas: each would otherwise close the same gap again.
    settled: RefCell<Settled<'a>>,
}

impl<'a> ByMemory<'a> {
    pub(super) fn new(view: &View<'a>) -> Self {
        let settled = RefCell::new(Settled::with_reports(view.state));
        Self {
            view: *view,
            params: params(view.state),
            reported: Reported::new(view.state),
            rests: Cell::default(),
            settled,
        }
    }
}

impl Balancer for ByMemory<'_> {
    fn rests_until(&self) -> Option<Timestamp> {
        self.rests.get()
    }

    fn moves(&self, replica: &Replica) -> Vec<(Item, NodeId)> {
        let state = self.view.state;
        let mut loads: BTreeMap<NodeId, memory::Load> = BTreeMap::new();
        for node in state.usable_nodes(replica) {
            let Some(capacity) = state.capacity(node) else { continue };
            if reported::unsettled(state, node, self.view.time()).is_some() {
                continue;
            }
            let [used, ..] = self.settled.borrow().load(node).0;
            let memory =
                memory::Memory { node, total: self.reported.converted(capacity.bytes), used };
            loads.insert(node, memory::Load { memory, segments: BTreeMap::new() });
        }
        for (key, item) in state.items_of(replica.replica) {
            let (Item::Segment(segment), Place::Serving { on }) = (key.item, item.place) else {
                continue;
            };
            let until = rests_until(&self.view, *key);
            if until > self.view.time() {
                self.rests.set(self.rests.get().into_iter().chain([until]).min());
            } else if may_go(state, *key) {
                let load = loads.get_mut(&on);
                load.and_then(|load| load.segments.insert(segment, state.item_bytes(*key)));
            }
        }
        let (params, moves_max) = (&self.params, self.params.segment_batch);
        let shifts = memory::even_out(params, loads.into_values().collect(), moves_max);
        for shift in &shifts {
            let key = ItemKey::segment(replica.replica, shift.segment);
            self.settled.borrow_mut().moved(key, load_of(state, key), shift.from, shift.to);
        }
        shifts.into_iter().map(|shift| (Item::Segment(shift.segment), shift.to)).collect()
    }
}

/// Their parameters, from the settings.
fn params(state: &State) -> Params {
    let factor = |setting| state.factor(setting);
    let number = |setting| usize::try_from(state.number(setting)).unwrap_or(usize::MAX);
    let percent =
        |setting| u32::try_from(state.number(setting)).unwrap_or(100).saturating_mul(10_000);
    Params {
        global_rows: factor(Setting::GlobalRowCountFactor),
        collection_channels: factor(Setting::CollectionChannelCountFactor),
        delegator_overload: factor(Setting::DelegatorMemoryOverloadFactor),
        unbalance_tolerance: factor(Setting::ScoreUnbalanceTolerationFactor),
        reverse_tolerance: factor(Setting::ReverseUnbalanceTolerationFactor),
        row_count: factor(Setting::RowCountFactor),
        segment_count: factor(Setting::SegmentCountFactor),
        global_segments: factor(Setting::GlobalSegmentCountFactor),
        cost_threshold: factor(Setting::BalanceCostThreshold),
        segment_count_steps: number(Setting::SegmentCountMaxSteps),
        row_count_steps: number(Setting::RowCountMaxSteps),
        random_steps: number(Setting::RandomMaxSteps),
        segment_batch: number(Setting::BalanceSegmentBatchSize),
        channel_batch: number(Setting::BalanceChannelBatchSize),
        even_out_channels: state.flag(Setting::AutoBalanceChannel),
        exclusive_nodes: number(Setting::ChannelExclusiveNodeFactor),
        memory_overloaded: percent(Setting::OverloadedMemoryThresholdPercentage),
        memory_difference: percent(Setting::MemoryUsageMaxDifferencePercentage),
        // Emptying nodes is a stage of its own, and every version of ours may have channels.
        drain: false,
        channels_from: Version(0, 0, 0),
        streaming_from: Version(0, 0, 0),
        ..Params::default()
    }
}

fn of_replica(state: &State, params: &Params, known: Known, replica: &Replica) -> replica::Replica {
    let mut asked = replica::Replica::new(replica.replica, replica.collection);
    asked.rw = state.usable_nodes(replica);
    asked.streaming_rw.clone_from(&replica.streaming);
    if known.is_exclusive() {
        let shards = (0_u16..).map(Shard).zip(state.wanted(replica.collection));
        let shards = shards.filter(|(_, wanted)| wanted.current > 0);
        let present = shards.map(|(shard, _)| (shard, Vec::new())).collect();
        asked.channels = exclusive::lists(&asked.rw, &present, params.exclusive_nodes);
    }
    asked
}

/// Everything as it will be when nothing is on the way any more.
fn input(view: &View<'_>) -> Input {
    let state = view.state;
    let mut input = Input { streaming: state.flag(Setting::Streaming), ..Input::default() };
    for node in state.nodes().filter(|node| node.registration.role == Role::Query) {
        let Some(live) = state.live_id(node.node) else { continue };
        let items = state.node_items(node.node);
        let version = version(live.registration.version.as_str());
        input.nodes.push(Node {
            memory: state.capacity(node.node).map(|capacity| capacity.bytes),
            normal: state.may_join(live) || state.is_streaming(live),
            exhausted: state.exhausted_until(node.node).is_some_and(|until| view.time() < until),
            streaming: state.is_streaming(live),
            version: version.map_or(Version(0, 0, 0), |(a, b, c)| Version(a, b, c)),
            segments: items.map_or(0, |items| u64::from(items.segments)),
            channels: items.map_or(0, |items| u64::from(items.channels)),
            ..Node::new(node.node)
        });
    }
    for replica in state.replicas() {
        for (key, item) in state.items_of(replica.replica) {
            let place = item.place;
            let Some(node) = place.loading().or(place.serving()) else { continue };
            let Some((collection, shard)) = state.shard_of(*key) else { continue };
            let channel = ChannelId { collection, shard };
            match key.item {
                Item::Channel(_) => {
                    input.channels.push(Watched { channel, node, wal: None });
                    let growing = growing(state, channel);
                    input.delegators.push(Delegator { collection, node, growing });
                }
                Item::Segment(segment) => {
                    let movable = place == (Place::Serving { on: node }) && may_go(state, *key);
                    input.segments.push(held(state, *key, segment, channel, node, movable));
                }
            }
        }
    }
    input
}

fn held(
    state: &State,
    key: ItemKey,
    segment: SegmentId,
    channel: ChannelId,
    node: NodeId,
    movable: bool,
) -> Held {
    let [_, rows, ..] = load_of(state, key).0;
    Held { segment, channel, node, rows, movable }
}

/// Rows of the growing segments of a shard, which belong to its leader.
fn growing(state: &State, channel: ChannelId) -> u64 {
    let growing = state.growing_of(channel.collection);
    let own = growing.filter(|(_, growing)| growing.shard == channel.shard);
    own.map(|(_, growing)| growing.rows).fold(0, u64::saturating_add)
}
