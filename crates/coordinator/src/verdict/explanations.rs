//! The texts of docs/health-reasons.md. The table in `findings` names one for each reason.
#![deny(dead_code, reason = "a text that no reason names describes something that is gone")]

pub(super) mod keys;
pub(super) mod members;
pub(super) mod milvus;
pub(super) mod query_coordinator;
pub(super) mod workers;
