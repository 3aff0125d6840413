//! The tests with real members that go by the wall clock, or take minutes. They run one at a time,
//! and some mount disks or set up firewalls, so `cargo test` leaves them to the long suites.
//! With `AT_SCALE=1` they make many more trials.

mod bench;
mod damage;
mod drills;
mod failover;
mod full_disk;
mod guards;
mod leases;
mod pauses;
mod turnover;
mod upgrade;
mod watchers;
