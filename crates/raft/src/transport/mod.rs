//! What members send each other, and the connections that carry it.

pub(crate) mod ask;
pub(crate) mod exchange;
pub(crate) mod faults;
pub(crate) mod network;
mod pace;
pub(crate) mod peers;
pub(crate) mod piggyback;
mod revocable_stream;
pub(crate) mod service;
mod spare;
pub(crate) mod tls_report;
mod unanswered;
pub(crate) mod wire;
