//! The real uploader and reader on a simulated group, store and clock.

mod bucket;
mod group;
mod quirks;
mod s3;
mod seeds;
mod store_seeds;
mod stories;
