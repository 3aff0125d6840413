//! Tests of the state machine: scripts, properties, golden bytes, hostile bytes, speed.
#![cfg(test)]

mod access;
mod auth;
mod balance;
mod base;
mod build;
mod bytes;
mod calendar;
mod changes;
mod coverage;
mod dice;
mod faults;
mod generate;
mod generation;
mod golden;
mod hostile;
mod invariants;
mod keys;
mod level_7;
mod limits;
mod parse;
mod properties;
mod query;
mod samples;
mod script;
mod settings;
mod speed;
