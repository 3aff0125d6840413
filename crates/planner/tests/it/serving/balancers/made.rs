//! A cluster for tests of balancers: one collection, one replica, written short.

use planner::serving::balancers::Known;
use planner::serving::balancers::{
    ChannelId, Delegator, Held, Input, Node, Params, Plans, Replica, Scales, Watched, World,
};
use state::ids::{CollectionId, NodeId, ReplicaId, SegmentId, Shard};

use super::super::worked::nodes;

pub(super) const C: CollectionId = CollectionId(1);

pub(super) fn channel(shard: u16) -> ChannelId {
    ChannelId { collection: C, shard: Shard(shard) }
}

/// What a test changes before it asks.
#[derive(Debug, Clone)]
pub(super) struct Made {
    pub(super) balancer: Known,
    pub(super) input: Input,
    pub(super) params: Params,
    pub(super) replica: Replica,
    pub(super) seed: u64,
}

impl Made {
    /// Nodes that may get and nodes that only give, all registered; those that give stop.
    pub(super) fn new(balancer: Known, rw: &[u64], ro: &[u64]) -> Self {
        let mut replica = Replica::new(ReplicaId(1), C);
        replica.rw = nodes(rw.iter().copied());
        replica.ro = nodes(ro.iter().copied());
        let mut input = Input::default();
        input.nodes.extend(rw.iter().map(|id| Node::new(NodeId(*id))));
        let stops = |id: &u64| Node { normal: false, ..Node::new(NodeId(*id)) };
        input.nodes.extend(ro.iter().map(stops));
        Self { balancer, input, params: Params::default(), replica, seed: 7 }
    }

    /// Segments of these rows on a node; ids count on.
    pub(super) fn holds(mut self, node: u64, rows: &[u64]) -> Self {
        for rows in rows {
            let segment = SegmentId(u64::try_from(self.input.segments.len()).unwrap() + 1);
            let node = NodeId(node);
            let held = Held { segment, channel: channel(0), node, rows: *rows, movable: true };
            self.input.segments.push(held);
        }
        self
    }

    /// Channels on a node.
    pub(super) fn watches(mut self, node: u64, shards: &[u16]) -> Self {
        for shard in shards {
            let watched = Watched { channel: channel(*shard), node: NodeId(node), wal: None };
            self.input.channels.push(watched);
        }
        self
    }

    pub(super) fn delegates(mut self, node: u64, growing: u64) -> Self {
        self.input.delegators.push(Delegator { collection: C, node: NodeId(node), growing });
        self
    }

    pub(super) fn node(&mut self, id: u64) -> &mut Node {
        self.input.nodes.iter_mut().find(|node| node.node == NodeId(id)).unwrap()
    }

    pub(super) fn with_scales<T>(&self, use_it: impl FnOnce(&Scales<'_>) -> T) -> T {
        let world = World::new(self.input.clone());
        let (balancer, params) = (self.balancer, &self.params);
        use_it(&Scales { balancer, world: &world, params, seed: self.seed })
    }

    pub(super) fn plans(&self) -> Plans {
        self.with_scales(|scales| scales.balance_replica(&self.replica))
    }

    /// Priorities of the nodes that may get, in their order.
    pub(super) fn priorities(&self) -> Vec<i128> {
        let table = self.with_scales(|scales| scales.by_rows(C, &self.replica.rw));
        table.standings().iter().map(|one| one.priority).collect()
    }

    /// Does what is planned.
    pub(super) fn follow(&mut self, plans: &Plans) {
        for plan in &plans.segments {
            let is_it =
                |held: &&mut Held| held.segment == plan.what && Some(held.node) == plan.from;
            self.input.segments.iter_mut().find(is_it).unwrap().node = plan.to;
        }
        for plan in &plans.channels {
            let is_it =
                |one: &&mut Watched| one.channel == plan.what && Some(one.node) == plan.from;
            self.input.channels.iter_mut().find(is_it).unwrap().node = plan.to;
        }
    }

    /// Balances until nothing is planned; how many rounds that took.
    pub(super) fn settle(&mut self, rounds_max: usize) -> usize {
        for round in 0..rounds_max {
            let plans = self.plans();
            if plans.is_empty() {
                return round;
            }
            self.follow(&plans);
        }
        panic!("still planned after {rounds_max} rounds: {:?}", self.plans());
    }
}

/// Segments with where they are and where they go.
pub(super) fn moves(plans: &Plans) -> Vec<(u64, u64, u64)> {
    let one = |plan: &planner::serving::balancers::SegmentPlan| {
        (plan.what.0, plan.from.unwrap().0, plan.to.0)
    };
    plans.segments.iter().map(one).collect()
}

/// Channels with where they are and where they go.
pub(super) fn channel_moves(plans: &Plans) -> Vec<(u16, u64, u64)> {
    let one = |plan: &planner::serving::balancers::ChannelPlan| {
        (plan.what.shard.0, plan.from.unwrap().0, plan.to.0)
    };
    plans.channels.iter().map(one).collect()
}
