//! Tests of what collections serve: the stages on states built by commands, and their rules alone.

mod balancers;
mod cluster;
mod day;
mod defects;
mod demand;
mod even;
mod group_recovery;
mod hand_overs;
mod members;
mod outlook;
mod remedies;
mod reported;
mod reports_groups;
mod reports_load;
mod reports_targets;
mod returns;
mod scenarios;
mod scenarios_items;
mod scenarios_nodes;
mod slow_loads;
mod stages;
mod stuck;
mod tenants;
mod trials;
mod worked;
mod zones;
