//! Tests of the crate: storage, crashes and damage below, whole groups in one process above.

mod ask;
mod cluster;
mod counter;
mod crash;
mod damage;
mod diverge;
mod exchange;
mod failover;
mod garbage;
mod group;
mod guards;
mod mark_sync;
mod members;
pub(crate) mod noise;
mod older;
mod past;
mod racing;
mod restart;
mod silence;
mod slow_disks;
mod snapshots;
mod startup;
mod storage;
mod stores;
