//! What is even, as one integer: the potential of a resource group. Nodes have a share of each kind
//! of load by their capacity; what is above it counts squared. A move is worth it if the potential
//! falls by at least its price, so any sequence of moves ends: docs/design/serving.md.

use state::ids::NodeId;

/// Kinds of load that are weighed: memory, rows, segments, channels, and reported load.
pub(in crate::serving) const KINDS: usize = 5;
/// Under which each kind counts.
const ASPECTS: [Aspect; KINDS] =
    [Aspect::Size, Aspect::Size, Aspect::Size, Aspect::Channels, Aspect::Activity];
/// One, in the fixed-point numbers of this file.
const ONE: u128 = 1 << 20;
/// Further bits of the factors that make a load relative to the mean.
const FINE: u32 = 40;

/// By what nodes are told apart into those that give and those that get. Whether a move is made
/// always depends on the whole potential.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::serving) enum Aspect {
    Channels,
    Activity,
    Size,
}

/// Load of a node, or of one item, by kind.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(in crate::serving) struct Load(pub [u64; KINDS]);

impl Load {
    /// Nothing but a reported load.
    pub(in crate::serving) const fn activity(load: u64) -> Self {
        Self([0, 0, 0, 0, load])
    }

    /// Both together.
    #[must_use]
    pub(in crate::serving) fn plus(self, other: Self) -> Self {
        self.zip(other, u64::saturating_add)
    }

    /// Without the other.
    #[must_use]
    pub(in crate::serving) fn minus(self, other: Self) -> Self {
        self.zip(other, u64::saturating_sub)
    }

    fn zip(mut self, other: Self, by: impl Fn(u64, u64) -> u64) -> Self {
        for (own, other) in self.0.iter_mut().zip(other.0) {
            *own = by(*own, other);
        }
        self
    }
}

/// What each kind of load counts, and what a move must gain.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::serving) struct Weights {
    /// Of each kind.
    pub kinds: [u64; KINDS],
    /// Of an even spread of each collection.
    pub collection: u64,
    /// Thousandths of the mean load by which two nodes must still differ after a move of nothing.
    pub tolerance_permille: u64,
}

/// A node as the potential sees it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::serving) struct Side {
    /// Which node.
    pub node: NodeId,
    /// What it will have when nothing is on the way any more.
    pub load: Load,
    /// One by its share of the capacity of the group: a node of twice the mean has half.
    pub inverse: u128,
}

impl Side {
    /// So many items, relative to the capacity of the node.
    #[must_use]
    pub(in crate::serving) fn weigh(&self, items: u64) -> u128 {
        u128::from(items).saturating_mul(self.inverse)
    }

    /// How many of these items are its share beside so many nodes, rounded up.
    #[must_use]
    pub(in crate::serving) fn share(&self, items: u64, nodes: u64) -> u64 {
        let all = u128::from(items).saturating_mul(ONE);
        let share = all.div_ceil(self.weigh(nodes).max(1));
        u64::try_from(share).unwrap_or(u64::MAX)
    }
}

/// The items of one replica on a node, seen from the potential.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::serving) struct Spread {
    /// Items of the replica, channels and segments.
    pub items: u64,
    /// Nodes that it may use.
    pub nodes: u64,
}

/// What holds for a whole group while items only move within it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::serving) struct Scale {
    weights: Weights,
    /// Makes a load relative to the mean of its kind.
    factors: [u128; KINDS],
    nodes: u64,
    totals: Load,
}

impl Scale {
    /// The scale of these nodes.
    #[must_use]
    pub(in crate::serving) fn new(weights: Weights, loads: impl Iterator<Item = Load>) -> Self {
        let (mut nodes, mut totals) = (0_u64, Load::default());
        for load in loads {
            nodes = nodes.saturating_add(1);
            totals = totals.plus(load);
        }
        let factors = totals.0.map(|total| factor(total, nodes));
        Self { weights, factors, nodes, totals }
    }

    /// One by the share of a node, from its capacity and that of all nodes together.
    #[must_use]
    pub(in crate::serving) fn inverse(&self, capacity: u64, of_all: u128) -> u128 {
        let whole = ONE.saturating_mul(of_all);
        let own = u128::from(capacity.max(1)).saturating_mul(u128::from(self.nodes.max(1)));
        whole.checked_div(own).unwrap_or(ONE).clamp(1, ONE.saturating_mul(ONE))
    }

    /// How full a node is in one aspect: [`Self::FULL`] is exactly its share.
    #[must_use]
    pub(in crate::serving) fn fullness(&self, side: &Side, aspect: Aspect) -> u128 {
        let kinds = self.factors.iter().zip(side.load.0).zip(self.weights.kinds);
        let (mut sum, mut weights) = (0_u128, 0_u128);
        for (((factor, load), weight), of) in kinds.zip(ASPECTS) {
            if *factor > 0 && of == aspect {
                let part = relative(load, *factor).saturating_mul(u128::from(weight));
                sum = sum.saturating_add(part);
                weights = weights.saturating_add(u128::from(weight));
            }
        }
        let own = sum.saturating_mul(side.inverse) >> 20;
        own.checked_div(weights).unwrap_or(0)
    }

    /// What [`Self::fullness`] says of a node that has its share.
    pub(in crate::serving) const FULL: u128 = ONE;

    /// How full a node may be without having to give anything.
    #[must_use]
    pub(in crate::serving) fn tolerated(&self) -> u128 {
        let permille = u128::from(self.weights.tolerance_permille);
        ONE.saturating_add(ONE.saturating_mul(permille) / 1_000)
    }

    /// How full a node has to be for the others to keep what is tolerated.
    #[must_use]
    pub(in crate::serving) fn short(&self) -> u128 {
        let permille = u128::from(self.weights.tolerance_permille).saturating_mul(5).min(1_000);
        ONE.saturating_sub(ONE.saturating_mul(permille) / 1_000)
    }

    /// The potential of one node.
    fn potential(&self, load: Load, inverse: u128) -> u128 {
        let kinds = self.factors.iter().zip(load.0).zip(self.weights.kinds);
        let square = |((factor, load), weight): ((&u128, u64), u64)| {
            let own = relative(load, *factor);
            let squared = own.saturating_mul(own) >> 20;
            (squared.saturating_mul(inverse) >> 20).saturating_mul(u128::from(weight))
        };
        kinds.map(square).fold(0, u128::saturating_add)
    }

    /// By how much the potential falls if this item goes from one node to the other; below 0: it
    /// rises.
    #[must_use]
    pub(in crate::serving) fn gain(&self, item: Load, from: &Side, to: &Side) -> i128 {
        let before = self
            .potential(from.load, from.inverse)
            .saturating_add(self.potential(to.load, to.inverse));
        let after = self
            .potential(from.load.minus(item), from.inverse)
            .saturating_add(self.potential(to.load.plus(item), to.inverse));
        difference(before, after)
    }

    /// The same for the spread of a replica with this many items in all, of which the nodes have
    /// so many.
    #[must_use]
    pub(in crate::serving) fn spread_gain(
        &self,
        replica: Spread,
        (from, own): (&Side, u64),
        (to, other): (&Side, u64),
    ) -> i128 {
        let of = |items: u64, side: &Side| self.spread(replica, items, side.inverse);
        let before = of(own, from).saturating_add(of(other, to));
        let after = of(own.saturating_sub(1), from).saturating_add(of(other.saturating_add(1), to));
        difference(before, after)
    }

    /// The potential of a replica on one node: relative to the replica's own mean, and worth as
    /// much as the replica has of all items of the group.
    fn spread(&self, replica: Spread, items: u64, inverse: u128) -> u128 {
        let own = relative(items, factor(replica.items, replica.nodes));
        let squared = own.saturating_mul(own) >> 20;
        let [_, _, segments, channels, _] = self.totals.0;
        let all = u128::from(segments.saturating_add(channels).max(1));
        let part = u128::from(replica.items).saturating_mul(ONE) / all;
        let nodes = u128::from(self.nodes.max(1));
        let worth = part.saturating_mul(nodes) / u128::from(replica.nodes.max(1));
        let weighed = squared.saturating_mul(inverse) >> 20;
        (weighed.saturating_mul(worth) >> 20).saturating_mul(u128::from(self.weights.collection))
    }

    /// What a move of this item must gain: as much as it would gain between nodes that differ by
    /// the tolerance, and never nothing.
    #[must_use]
    pub(in crate::serving) fn price(&self, item: Load) -> i128 {
        let kinds = self.factors.iter().zip(item.0).zip(self.weights.kinds);
        let weighed = kinds.map(|((factor, load), weight)| {
            relative(load, *factor).saturating_mul(u128::from(weight))
        });
        let size = weighed.fold(0, u128::saturating_add);
        let tolerated = size.saturating_mul(u128::from(self.weights.tolerance_permille)) / 500;
        i128::try_from(tolerated).unwrap_or(i128::MAX).max(LEAST)
    }
}

/// By how much every move lowers the potential at least.
pub(in crate::serving) const LEAST: i128 = 64;

/// Makes a load relative to the mean of `total` on `nodes`; 0: there is none.
fn factor(total: u64, nodes: u64) -> u128 {
    let whole = (ONE << FINE).saturating_mul(u128::from(nodes));
    whole.checked_div(u128::from(total)).unwrap_or(0)
}

fn relative(load: u64, factor: u128) -> u128 {
    u128::from(load).saturating_mul(factor) >> FINE
}

fn difference(before: u128, after: u128) -> i128 {
    let number = |value: u128| i128::try_from(value).unwrap_or(i128::MAX);
    number(before).saturating_sub(number(after))
}
