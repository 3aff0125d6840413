//! One member of a Raft group that replicates opaque bytes for a [`Machine`].
//! It knows no domain: what the bytes mean, who sends them and why is the server's business.
//! [`start`] and [`Handle`] are the way in; [`offline`] reads the files of a stopped member.

mod applier;
mod counters;
mod divergence;
mod election;
mod error;
#[doc(hidden)]
pub mod fuzz;
mod handle;
mod log;
mod machine;
mod maintenance;
mod member;
mod member_status;
mod membership;
pub mod offline;
mod operate;
mod options;
mod proposal;
mod readiness;
mod reads;
mod replica;
pub mod simulation;
mod snapshot;
mod space;
mod start;
mod state_machine;
mod status;
mod succession;
#[cfg(test)]
mod tests;
mod transport;
mod types;

pub use counters::{Latencies, Link, RecentSyncs};
pub use error::{
    AnswerError, AskError, BootstrapError, Fault, MembershipError, OfflineError, ProposeError,
    ReadError, StartError, TakeSnapshotError, TransferError,
};
pub use handle::Handle;
pub use handle::propose::{Committed, ProposeHandle};
pub use log::memory::MemoryDisk;
pub use machine::{
    EntryMeta, Machine, Reply, RestoreError, SectionReader, SectionWriter, SnapshotError,
    SnapshotJob,
};
pub use member::{ClusterId, Member};
pub use membership::bootstrap::Seed;
pub use membership::probing::Probed;
pub use membership::recovery::Survivor;
pub use membership::rejoin::Rejoin;
pub use membership::releases::release_of;
pub use membership::trouble::Trouble;
pub use membership::{MemberChange, Requirements};
pub use options::{BackendKind, NeededMemory, Options, Timers};
pub use snapshot::export::Export;
pub use snapshot::past::{AppliedEntry, PastError, Reach, Replay};
pub use start::start;
pub use status::{
    Counters, Leadership, MemberState, MemberWitness, PeerStatus, Place, SnapshotInfo, Status,
};
pub use succession::fence::{Successor, UnfenceError};
pub use succession::lineage::Lineage;
pub use transport::ask::{Answerer, Patience};
pub use transport::faults::Faults;
pub use transport::piggyback::Watcher;
