//! The failure detector: whether a process has exited, so that its session or lease may end before
//! its time. The signs are gathered here, and every verdict is a pure function in [`rules`].

pub mod idle_connection;
pub mod lease_connections;
pub mod port_probe;
pub mod rules;
