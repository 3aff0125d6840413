//! One member of a Raft group that replicates opaque bytes for a [`Machine`].
//! It knows no domain: what the bytes mean, who sends them and why is the server's business.
//! [`start`] and [`Handle`] are the way in; [`offline`] reads the files of a stopped member.

mod applier;
mod arrivals;
mod ask;
mod background;
mod bootstrap;
mod compare;
mod connection_limit;
mod counters;
mod data_dir;
mod debt;
mod disk;
mod diverge;
mod error;
mod evidence;
mod export;
mod failover;
mod faults;
#[doc(hidden)]
pub mod fuzz;
mod handle;
pub mod host;
mod leadership;
mod log;
mod machine;
mod maintenance;
mod member;
mod member_status;
mod membership;
mod network;
pub mod offline;
mod operate;
mod options;
mod paced_file;
mod past;
mod peers;
mod piggyback;
mod proposal;
mod reads;
mod receive;
mod recovery;
mod replica;
mod room;
mod service;
mod snapshot_file;
mod snapshot_store;
mod stall;
mod start;
mod state_machine;
mod status;
#[cfg(test)]
mod tests;
mod tls_report;
mod trouble;
mod types;
mod verdict;
mod wire;
mod witness;

pub use ask::{Answerer, Patience};
pub use bootstrap::Seed;
pub use error::{
    AnswerError, AskError, BootstrapError, Fault, MembershipError, OfflineError, ProposeError,
    ReadError, StartError, TakeSnapshotError, TransferError,
};
pub use faults::Faults;
pub use handle::{Committed, Handle};
pub use log::memory::MemoryDisk;
pub use machine::{
    EntryMeta, Machine, Reply, RestoreError, SectionReader, SectionWriter, SnapshotError,
    SnapshotJob,
};
pub use member::{ClusterId, Member};
pub use membership::{MemberChange, Requirements};
pub use options::{BackendKind, Options, Timers};
pub use past::{PastError, Replay};
pub use recovery::Survivor;
pub use start::start;
pub use status::{
    Counters, Leadership, MemberState, MemberWitness, PeerStatus, Place, SnapshotInfo, Status,
};
pub use trouble::Trouble;
