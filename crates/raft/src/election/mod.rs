//! Who leads. `gather` turns what a member has seen into `facts`, the pure `rules` decide by them,
//! and the `driver` alone acts on raft. docs/design/raft.md has a table of the rules.

pub(crate) mod driver;
pub(crate) mod evidence;
pub(crate) mod facts;
pub(crate) mod gather;
mod leader_exit;
pub(crate) mod leadership;
pub(crate) mod lost_entries;
pub(crate) mod quorum_test;
mod recent_commit;
pub(crate) mod rules;
mod sensors;
pub(crate) mod waiting;

use parking_lot::Mutex;
use tokio::sync::{Notify, watch};
use tokio::time::Instant;

/// What a member remembers for the rules, beside what raft and the log know.
#[derive(Default)]
pub(crate) struct Election {
    /// The term in which this member neither leads nor follows any more, whatever raft says.
    pub(crate) given_up: watch::Sender<Option<u64>>,
    pub(crate) heard: evidence::Heard,
    pub(crate) leader_exit: leader_exit::LeaderExit,
    pub(crate) lost_entries: lost_entries::LostEntries,
    /// Of the entries of the leader, be it this member or another.
    pub(crate) commits: Mutex<waiting::Waiting>,
    recent_commit: Mutex<recent_commit::RecentCommit>,
    resignation: Mutex<Option<Resignation>>,
    /// Told when the leader's address refuses a connection.
    refused: Notify,
}

/// This member has begun to hand over. Raft does not take that back within the term.
#[derive(Clone, Copy)]
struct Resignation {
    term: u64,
    at: Instant,
    is_unfit: bool,
}
