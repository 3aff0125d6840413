//! The real uploader and reader on a simulated group, store and clock.

mod bucket;
mod group;
mod seeds;
mod stories;
