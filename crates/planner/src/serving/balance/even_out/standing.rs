//! What the balancer thinks of each node for one item, for `explain`.

use alloc::vec::Vec;

use state::ids::NodeId;
use state::items::{Item, ItemKey};
use state::loads::replica::Replica;

use super::{Arena, Aspect, Scale, Side, starting_point, weighed};
use crate::view::View;

/// How a node stands for an item.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::serving) struct Standing {
    pub(in crate::serving) node: NodeId,
    /// In thousandths of its share.
    pub(in crate::serving) fullness: u64,
    /// What the item would gain here beyond the price of the move; none: it is not served, or it is
    /// here.
    pub(in crate::serving) net: Option<i64>,
}

/// How all nodes of its group stand for one item, ascending.
pub(in crate::serving) fn stand(view: &View<'_>, replica: &Replica, key: ItemKey) -> Vec<Standing> {
    let state = view.state;
    let members: Vec<NodeId> = state.nodes_in(&replica.group).into_iter().collect();
    let mut settled = starting_point(state);
    let aspect = if matches!(key.item, Item::Channel(_)) { Aspect::Channels } else { Aspect::Size };
    let mut arena = Arena::new(view, &mut settled, &members, aspect);
    let place = state.item(key).map(|item| item.place);
    let from = place.and_then(|place| place.loading().or(place.serving()));
    let from = arena.sides.iter().find(|side| Some(side.node) == from).copied();
    let item = weighed(state, key);
    let sides = arena.sides.clone();
    let number =
        |value: i128| i64::try_from(value).unwrap_or(if value < 0 { i64::MIN } else { i64::MAX });
    let one = |side: &Side| {
        let fullness = arena.full(side).saturating_mul(1_000) / Scale::FULL;
        let net = from.filter(|from| from.node != side.node).and_then(|from| {
            let spread = arena.spread_gain(key.replica, &from, side)?;
            let gain = arena.scale.gain(item, &from, side).saturating_add(spread);
            Some(number(gain.saturating_sub(arena.scale.price(item))))
        });
        Standing { node: side.node, fullness: u64::try_from(fullness).unwrap_or(u64::MAX), net }
    };
    sides.iter().map(one).collect()
}
