//! Everything a running member consists of, shared by its tasks, its service and its handle.
//! It only holds; who acts is said in each file that uses it.

use std::collections::BTreeSet;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver;
use openraft::{Instant as _, ServerState};
use parking_lot::Mutex;
use proto::raft::v1::PeerHeader;
use tokio::sync::{Semaphore, watch};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::counters::{Counter, Meters};
use crate::divergence::diverge::DivergenceCheck;
use crate::election::Election;
use crate::log::data_dir::DataDir;
use crate::log::store::LogStore;
use crate::member::Member;
use crate::member_status::MemberStatus;
use crate::membership::probing::Probes;
use crate::membership::trouble::Trouble;
use crate::options::Options;
use crate::reads::Rounds;
use crate::snapshot::snapshot_store::SnapshotStore;
use crate::space::disk::DiskWatch;
use crate::space::throttle::Throttle;
use crate::status::{Leadership, Place};
use crate::succession::foreign_members::ForeignMembers;
use crate::succession::lineage::Lineage;
use crate::transport::ask::Asks;
use crate::transport::peers::Peers;
use crate::types::{Metrics, Raft};

/// See the head of the file.
pub(crate) struct Replica {
    pub(crate) options: Options,
    /// This member as it tells others.
    pub(crate) me: Member,
    pub(crate) dir: Arc<DataDir>,
    pub(crate) raft: OnceLock<Raft>,
    pub(crate) log: LogStore,
    pub(crate) snapshots: Arc<SnapshotStore>,
    pub(crate) status: Arc<MemberStatus>,
    pub(crate) divergence: Arc<DivergenceCheck>,
    pub(crate) peers: Arc<Peers>,
    pub(crate) meters: Arc<Meters>,
    pub(crate) disk: Arc<DiskWatch>,
    /// Who asked this member for another one last: told once.
    pub(crate) stranger: Mutex<Option<PeerHeader>>,
    /// Why this member cannot take part, and when that was seen last.
    pub(crate) trouble: Mutex<Option<(Trouble, Instant)>>,
    /// Cancelled once this member knows that its group goes on without it.
    pub(crate) removed: CancellationToken,
    pub(crate) lineage: Mutex<Option<Lineage>>,
    pub(crate) foreign_members: ForeignMembers,
    pub(crate) probes: Probes,
    pub(crate) throttle: Throttle,
    pub(crate) brake: memory::Brake,
    pub(crate) started: Instant,
    pub(crate) leadership: watch::Sender<Leadership>,
    pub(crate) election: Election,
    /// True once all that was committed when this member started is applied.
    pub(crate) caught_up: AtomicBool,
    /// All that was committed at this time is applied.
    pub(crate) current_as_of: Mutex<Option<Instant>>,
    /// Rounds of this leader, and rounds asked from another one.
    pub(crate) local_reads: OnceLock<Rounds>,
    pub(crate) remote_reads: OnceLock<Rounds>,
    pub(crate) proposals: Semaphore,
    pub(crate) asks: Asks,
    /// Has a clone for each [`crate::Watcher`].
    pub(crate) watchers: Arc<()>,
    /// Newest entry whose digest this member attested.
    pub(crate) attested: Counter,
    pub(crate) restored_from: Option<u64>,
    /// One snapshot is received at a time.
    pub(crate) receiving: Semaphore,
    /// One change of the members at a time.
    pub(crate) changing: Semaphore,
    /// Held for an operator's change, or for one step of a rejoin, which must not refuse that.
    pub(crate) change_step: tokio::sync::Mutex<()>,
    pub(crate) stopping: AtomicBool,
    /// Ends the tasks, then the listener.
    pub(crate) tasks_end: CancellationToken,
    pub(crate) service_end: CancellationToken,
    pub(crate) service_ended: watch::Sender<bool>,
}

impl Replica {
    /// The core of raft, once it runs.
    pub(crate) fn raft(&self) -> Option<&Raft> {
        self.raft.get()
    }

    /// What the core told last, cloned: the original may not be held.
    pub(crate) fn metrics(&self) -> Option<Metrics> {
        let metrics = self.raft()?.metrics();
        let now = metrics.borrow_watched().clone();
        Some(now)
    }

    /// The leader this member knows, itself included.
    pub(crate) fn leader(&self) -> Option<Member> {
        match &*self.leadership.borrow() {
            Leadership::Leader { .. } => Some(self.me.clone()),
            Leadership::Follower { leader, .. } => Some(leader.clone()),
            Leadership::Unknown { .. } => None,
        }
    }

    /// Whether this member leads.
    pub(crate) fn leads(&self) -> bool {
        matches!(*self.leadership.borrow(), Leadership::Leader { .. })
    }

    /// The last entry that raft knows to be on the disk.
    pub(crate) fn flushed(&self) -> Option<u64> {
        Some(self.raft()?.watch_log_progress().get()?.last_log_id?.index)
    }

    /// See `Handle::quorum_age`.
    pub(crate) fn quorum_age(&self) -> Option<Duration> {
        let metrics = self.raft()?.metrics();
        let now = metrics.borrow_watched();
        if now.state != ServerState::Leader || self.peers.is_fenced() {
            return None;
        }
        if now.membership_config.voter_ids().count() <= 1 {
            return Some(Duration::ZERO);
        }
        now.last_quorum_acked.map(|at| at.elapsed())
    }

    /// See `Handle::place`.
    pub(crate) fn place(&self) -> Place {
        let leadership = self.leadership.borrow().clone();
        let me = self.me.member;
        // What was true last is not said for ever. A leader just elected was heard by a quorum.
        let lease = self.options.timers.lease();
        let (term, leader, leader_age) = match leadership {
            Leadership::Leader { term } => {
                let age = self.quorum_age();
                (term, age.is_none_or(|age| age <= lease).then_some(me), age)
            }
            Leadership::Follower { term, leader } => {
                let age = self.election.heard.age();
                (term, age.is_some_and(|age| age <= lease).then_some(leader.member), age)
            }
            Leadership::Unknown { term } => (term, None, None),
        };
        Place { cluster_id: self.dir.cluster(), member: me, term, leader, leader_age }
    }

    /// Says once that somebody looks for another member here.
    pub(crate) fn tell_stranger(&self, header: &PeerHeader) {
        self.note_visitor(&header.cluster_id, header.from_member, None);
        let mut told = self.stranger.lock();
        if told.as_ref() != Some(header) {
            let PeerHeader { cluster_id, from_member, to_member, .. } = header;
            tracing::error!(
                "member {from_member} of group {cluster_id} looks here for its member {to_member}"
            );
            *told = Some(header.clone());
        }
    }

    /// Other members, and which of all vote.
    pub(crate) fn others(&self) -> (Vec<Member>, BTreeSet<u64>) {
        let seats = self.status.seats();
        let voters =
            seats.iter().filter(|seat| seat.voter).map(|seat| seat.member.member).collect();
        let others = seats
            .into_iter()
            .map(|seat| seat.member)
            .filter(|member| member.member != self.me.member)
            .collect();
        (others, voters)
    }
}
