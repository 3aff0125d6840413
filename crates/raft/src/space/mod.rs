//! Keeps a member within its disk: when to write a snapshot and purge the log, and when new data
//! has to wait or is refused. Nothing that frees room is ever held back.

pub(crate) mod disk;
pub(crate) mod followers;
pub(crate) mod removal;
pub(crate) mod retention;
pub(crate) mod throttle;
