//! Data channels: announced, placed, watched, released, dropped. One worker has each at a time.

pub(crate) mod ack;
pub mod channel;
pub(crate) mod deadline;
pub mod decision;
pub(crate) mod directive;
pub(crate) mod effect;
pub(crate) mod index;
pub(crate) mod place;
pub(crate) mod release;
pub(crate) mod suspects;
pub(crate) mod watch;
