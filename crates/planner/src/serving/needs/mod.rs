//! The classes of need. Each lists what it wants, and leaves the choice of a node to the round.

pub(super) mod drain;
pub(super) mod hand_over;
pub(super) mod index;
pub(super) mod on_demand;
pub(super) mod pin;
pub(super) mod returning;
pub(super) mod scale;
pub(super) mod trial;
pub(super) mod unplaced;
