//! Tests of the named balancers: worked numbers, and properties.

mod channel_level;
mod made;
mod memory;
mod multi_target;
mod score;
mod simple;
mod spread;
mod turning;
