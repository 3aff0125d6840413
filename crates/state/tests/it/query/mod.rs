//! Tests of the query side, on states of level 3 and above.

mod bad_input;
mod changes;
mod choose;
mod databases;
mod defects;
mod faults;
mod fixture;
mod generate;
mod golden;
mod held_up;
pub(super) mod hostile;
mod life;
pub(super) mod parse;
mod plan;
pub(super) mod properties;
pub(super) mod publishing;
mod readable;
mod room;
mod said;
pub(super) mod samples;
mod scenarios;
mod scenarios_items;
mod scenarios_load;
pub(super) mod show;
mod steady;
mod views;
mod worker;
