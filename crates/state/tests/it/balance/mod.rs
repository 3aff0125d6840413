//! Tests of pins, pauses, kept plans and observed loads, on states of level 4.

pub(super) mod generate;
mod golden;
mod limits;
pub(super) mod parse;
pub(super) mod show;
