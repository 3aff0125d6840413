//! Tests of the planner: tables for each rule, properties over histories, explanations.
//! `fixture` builds states through `State::apply` only, as the group does.
#![cfg(test)]

mod balance;
mod chosen;
mod explain;
mod fair;
mod fixture;
mod forecast;
mod large;
mod policies;
mod props;
mod rules;
mod scale;
mod scenarios;
mod serving;
mod suspects;
mod waking;
