//! Which nodes belong to which replica of one collection: smallest ids
//! are taken, largest are given up. Streaming nodes are dealt by the same rule from one pool.
//! Nothing is planned for nodes that still drain: an RO node stays while it has something.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::cmp::Reverse;

use state::ids::{GroupName, NodeId, ReplicaId};

/// One replica of the collection, with its members.
#[derive(Debug, Clone, Copy)]
pub struct Members<'a> {
    /// Which replica.
    pub replica: ReplicaId,
    /// Where it lives.
    pub group: &'a GroupName,
    /// Nodes that may get more, ascending.
    pub rw: &'a [NodeId],
    /// Nodes that only give, ascending.
    pub ro: &'a [NodeId],
}

/// Nodes, ascending, and the replicas that share them.
pub(super) struct Pool {
    pub(super) replicas: Vec<ReplicaId>,
    pub(super) nodes: Vec<NodeId>,
}

/// What becomes of one replica.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Plan {
    /// Which replica.
    pub replica: ReplicaId,
    /// RW nodes it is to have in the end.
    pub expected: usize,
    /// RW nodes that turn RO, ascending.
    pub to_ro: Vec<NodeId>,
    /// RO nodes that turn RW again, ascending.
    pub to_rw: Vec<NodeId>,
    /// Nodes that no replica of the collection holds, ascending.
    pub fresh: Vec<NodeId>,
    /// Nodes it would take if there were any.
    pub short: usize,
}

impl Plan {
    /// Whether no node changes.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.to_ro.is_empty() && self.to_rw.is_empty() && self.fresh.is_empty()
    }
}

/// Why no plan can be made.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum MembersError {
    /// The collection has no replica.
    #[error("the collection has no replica")]
    NoReplica,
    /// A replica lives in a group that was not given.
    #[error("replica {replica} lives in resource group `{group}`, whose nodes are not known")]
    UnknownGroup {
        /// Which replica.
        replica: ReplicaId,
        /// Which group.
        group: GroupName,
    },
    /// Two groups have the same node.
    #[error("node {node} is in more than one resource group")]
    Shared {
        /// Which node.
        node: NodeId,
    },
}

/// Plans the replicas of one collection, in the given order. `nodes` are the usable nodes of each
/// group, ascending.
///
/// # Errors
/// There is no replica, a group is missing, or two groups share a node.
pub fn plan(
    replicas: &[Members<'_>],
    nodes: &BTreeMap<&GroupName, &[NodeId]>,
) -> Result<Vec<Plan>, MembersError> {
    Ok(plan_pools(replicas, &pools(replicas, nodes, |_, _| None)?))
}

/// One pool for each group, unless `divide` makes several of it.
pub(super) fn pools(
    replicas: &[Members<'_>],
    nodes: &BTreeMap<&GroupName, &[NodeId]>,
    divide: impl Fn(&[&Members<'_>], &[NodeId]) -> Option<Vec<Pool>>,
) -> Result<Vec<Pool>, MembersError> {
    if replicas.is_empty() {
        return Err(MembersError::NoReplica);
    }
    disjoint(nodes)?;
    let mut pools = Vec::new();
    for group in replicas.iter().map(|members| members.group).collect::<BTreeSet<_>>() {
        let mine = Vec::from_iter(replicas.iter().filter(|it| it.group == group));
        let Some(nodes) = nodes.get(group) else {
            let replica = mine.first().map_or(ReplicaId(0), |members| members.replica);
            return Err(MembersError::UnknownGroup { replica, group: group.clone() });
        };
        let replicas = mine.iter().map(|it| it.replica).collect();
        pools.extend(
            divide(&mine, nodes)
                .unwrap_or_else(|| [Pool { replicas, nodes: nodes.to_vec() }].into()),
        );
    }
    Ok(pools)
}

/// Deals each pool to its replicas; the plans are in the order of `replicas`.
pub(super) fn plan_pools(replicas: &[Members<'_>], pools: &[Pool]) -> Vec<Plan> {
    let mut plans = BTreeMap::new();
    for pool in pools {
        let (mine, others): (Vec<_>, Vec<_>) =
            replicas.iter().partition(|members| pool.replicas.contains(&members.replica));
        deal(&mine, others.into_iter(), &pool.nodes, &mut plans);
    }
    replicas.iter().filter_map(|members| plans.remove(&members.replica)).collect()
}

/// Plans the streaming nodes of all replicas of one collection from one pool, whatever their
/// groups. `rw` and `ro` are the streaming nodes here; all ascending.
///
/// # Errors
/// There is no replica.
pub fn plan_streaming(
    replicas: &[Members<'_>],
    pool: &[NodeId],
) -> Result<Vec<Plan>, MembersError> {
    if replicas.is_empty() {
        return Err(MembersError::NoReplica);
    }
    let mut plans = BTreeMap::new();
    deal(&replicas.iter().collect::<Vec<_>>(), [].iter(), pool, &mut plans);
    Ok(replicas.iter().filter_map(|members| plans.remove(&members.replica)).collect())
}

impl Members<'_> {
    fn all(&self) -> impl Iterator<Item = NodeId> {
        self.rw.iter().chain(self.ro).copied()
    }
}

fn disjoint(nodes: &BTreeMap<&GroupName, &[NodeId]>) -> Result<(), MembersError> {
    if nodes.len() < 2 {
        return Ok(());
    }
    let mut seen = BTreeSet::new();
    for node in nodes.values().copied().flatten() {
        if !seen.insert(*node) {
            return Err(MembersError::Shared { node: *node });
        }
    }
    Ok(())
}

/// One replica while its group is dealt.
struct Hand {
    replica: ReplicaId,
    /// RW nodes of the pool.
    keep: Vec<NodeId>,
    /// RW nodes that the pool does not have any more.
    out: Vec<NodeId>,
    /// RO nodes of the pool.
    back: Vec<NodeId>,
}

fn deal<'m>(
    mine: &[&'m Members<'m>],
    others: impl Iterator<Item = &'m Members<'m>>,
    pool: &[NodeId],
    plans: &mut BTreeMap<ReplicaId, Plan>,
) {
    let pooled = |node: &NodeId| pool.binary_search(node).is_ok();
    // Nodes that replicas of other pools still drain are no capacity yet.
    let foreign: BTreeSet<NodeId> = others.flat_map(Members::all).filter(pooled).collect();
    let mut hands: Vec<Hand> = mine.iter().map(|members| hand(members, pooled)).collect();
    hands.sort_by_key(|hand| (Reverse(hand.keep.len() + hand.back.len()), Reverse(hand.replica)));
    let usable = pool.len().saturating_sub(foreign.len());
    let base = usable.checked_div(hands.len()).unwrap_or(0);
    let extra = usable.checked_rem(hands.len()).unwrap_or(0);
    let mut used = foreign;
    used.extend(mine.iter().flat_map(|members| members.all()).filter(pooled));
    let mut hands: Vec<(usize, Hand)> = hands.into_iter().enumerate().collect();
    hands.sort_by_key(|(_, hand)| hand.replica);
    let mut incoming = pool.iter().copied().filter(|node| !used.contains(node));
    for (rank, hand) in hands {
        let expected = base.saturating_add(usize::from(rank < extra));
        plans.insert(hand.replica, settle(hand, expected, &mut incoming));
    }
}

fn hand(members: &Members<'_>, pooled: impl Fn(&NodeId) -> bool) -> Hand {
    let (keep, out) = members.rw.iter().copied().partition(&pooled);
    let back = members.ro.iter().copied().filter(&pooled).collect();
    Hand { replica: members.replica, keep, out, back }
}

fn settle(hand: Hand, expected: usize, incoming: &mut impl Iterator<Item = NodeId>) -> Plan {
    let mut to_ro = hand.out;
    to_ro.extend(hand.keep.get(expected..).unwrap_or_default());
    to_ro.sort_unstable();
    let shortage = expected.saturating_sub(hand.keep.len());
    let mut to_rw = hand.back;
    to_rw.truncate(shortage);
    let wanted = shortage.saturating_sub(to_rw.len());
    let fresh: Vec<NodeId> = incoming.take(wanted).collect();
    let short = wanted.saturating_sub(fresh.len());
    Plan { replica: hand.replica, expected, to_ro, to_rw, fresh, short }
}
