//! The balancers that are known by name elsewhere, for people who want to keep theirs: one way in,
//! [`named`], and one trait. Our own default is not among them, see `even_out`. What they decide is
//! pure and exact: integers only, and every tie goes to the smaller id.

pub mod ask;
mod channel_level;
pub mod exclusive;
mod from_state;
mod input;
pub mod memory;
pub mod multi_target;
mod names;
mod params;
pub mod plan;
mod replica;
mod round_robin;
mod row_count;
mod scales;
mod score;
pub mod table;
mod world;

use alloc::boxed::Box;
use alloc::vec::Vec;

use state::epoch::Timestamp;
use state::ids::NodeId;
use state::items::Item;

pub use ask::{Ask, ChannelAt, SegmentAt};
pub use input::{ChannelId, Delegator, Deltas, Held, Input, Moving, Node, Version, Watched};
pub use names::Known;
pub use params::{Factor, Params};
pub use plan::{ChannelPlan, Plan, Plans, Scores, SegmentPlan};
pub use replica::Replica;
pub use scales::{Scales, assign, balance};
pub use world::World;

use crate::view::View;
use from_state::{ByMemory, ByRows};

/// A balancer at work on one state.
pub(super) trait Balancer {
    /// Items of this replica that should change their node, each with the new one, in order.
    fn moves(&self, replica: &state::loads::replica::Replica) -> Vec<(Item, NodeId)>;

    /// When the first item that it has passed over may move again.
    fn rests_until(&self) -> Option<Timestamp> {
        None
    }
}

/// The balancer of this name; none: it is our own.
pub(super) fn named<'a>(view: &View<'a>, name: &str) -> Option<Box<dyn Balancer + 'a>> {
    if name == "memory_rate" {
        return Some(Box::new(ByMemory::new(view)));
    }
    Some(Box::new(ByRows::new(view, Known::from_name(name)?)))
}
