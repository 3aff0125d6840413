//! Who leads: noticing that a leader is gone, and when a member must not lead or vote.

pub(crate) mod debt;
pub(crate) mod evidence;
pub(crate) mod failover;
pub(crate) mod leadership;
pub(crate) mod room;
pub(crate) mod slow_votes;
pub(crate) mod stall;
pub(crate) mod vacancy;
