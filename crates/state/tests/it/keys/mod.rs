//! Tests of the key space: against a naive model, golden bytes, scripts, bounds.

mod diary;
pub(super) mod generate;
mod golden;
mod import;
mod limits;
mod milvus;
mod model;
pub(super) mod parse;
pub(super) mod show;
mod undo;
mod woodpecker;
