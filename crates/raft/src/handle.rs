//! The handle on a running member: everything a server may ask of it. It holds no state of its own
//! and decides nothing; the work is in the files it calls.

mod asks;
pub(crate) mod propose;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use openraft::{Instant, ServerState};
use tokio::sync::watch;

use crate::election::driver;
use crate::error::{
    BootstrapError, Fault, MembershipError, ReadError, TakeSnapshotError, TransferError,
};
use crate::log::record::Position;
use crate::machine::SnapshotJob;
use crate::member::{ClusterId, Member};
use crate::membership::bootstrap::{self, Seed};
use crate::membership::probing::{self, Probed};
use crate::membership::trouble::{self, Trouble};
use crate::membership::{self, MemberChange, Requirements};
use crate::operate;
use crate::replica::Replica;
use crate::snapshot::export::Export;
use crate::snapshot::past::{self, PastError, Replay};
use crate::status::{
    Leadership, MemberState, MemberWitness, PeerStatus, Place, SnapshotInfo, Status,
};
use crate::succession::fence::{self, Successor, UnfenceError};
use crate::succession::lineage::Lineage;
use crate::types::Metrics;

const HAND_OVER: Duration = Duration::from_secs(1);
const SERVICE_END: Duration = Duration::from_millis(500);

/// A running member. Clones share it.
#[derive(Clone)]
pub struct Handle {
    pub(crate) replica: Arc<Replica>,
    peer_address: SocketAddr,
}

net::shared_by_threads!(Handle { replica, peer_address });

impl std::fmt::Debug for Handle {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Handle").field("peer_address", &self.peer_address).finish_non_exhaustive()
    }
}

impl Handle {
    pub(crate) fn new(replica: Arc<Replica>, peer_address: SocketAddr) -> Self {
        Self { replica, peer_address }
    }

    /// An index that a linearizable read must have applied; returns once it was applied here.
    /// Works on every member; calls at the same time share one round.
    ///
    /// # Errors
    /// See [`ReadError`].
    pub async fn read_index(&self) -> Result<u64, ReadError> {
        self.while_running(crate::reads::read(&self.replica)).await
    }

    /// How long the syncs of the log took.
    #[must_use]
    pub fn sync_times(&self) -> &crate::Latencies {
        &self.replica.meters.sync_times
    }

    /// For a single reader, since it begins the count again.
    #[must_use]
    pub fn take_recent_syncs(&self) -> crate::RecentSyncs {
        std::mem::take(&mut self.replica.meters.recent_syncs.lock())
    }

    async fn while_running<T>(
        &self,
        work: impl Future<Output = Result<T, ReadError>>,
    ) -> Result<T, ReadError> {
        let mut fault = self.replica.status.fault.subscribe();
        tokio::select! {
            biased;
            done = work => done,
            _ = fault.wait_for(Option::is_some) => Err(ReadError::Stopped),
            () = self.replica.tasks_end.cancelled() => Err(ReadError::Stopped),
        }
    }

    /// For a client that waits here for what others write.
    #[must_use]
    pub fn watcher(&self) -> crate::Watcher {
        crate::Watcher { _counted: Arc::clone(&self.replica.watchers) }
    }

    /// The group, this member and its term: the part of [`Handle::place`] that is cheap.
    #[must_use]
    pub fn identity(&self) -> (Option<ClusterId>, u64, u64) {
        let term = crate::election::leadership::term(&self.replica.leadership.borrow());
        (self.replica.dir.cluster(), self.replica.me.member, term)
    }

    /// Who leads; just after the leader has exited, the election is waited for.
    pub async fn who_leads_after_failover(&self) -> Leadership {
        let replica = &self.replica;
        replica.election.leader_exit.wait(&replica.leadership, &replica.options.timers).await;
        self.who_leads()
    }

    /// Where this member has its data.
    #[must_use]
    pub fn data_dir(&self) -> &std::path::Path {
        self.replica.dir.path()
    }

    /// Who leads now.
    pub fn who_leads(&self) -> Leadership {
        self.replica.leadership.borrow().clone()
    }

    /// Tells when that changes. Ask nothing else of this member while the value is borrowed: a
    /// second read would wait behind a change that waits for the first.
    pub fn leadership(&self) -> watch::Receiver<Leadership> {
        self.replica.leadership.subscribe()
    }

    /// The index of the last change of members that this one has applied.
    pub fn members_changed_at(&self) -> watch::Receiver<u64> {
        self.replica.status.members_changed_at.subscribe()
    }

    /// For how long the log has been waiting for the disk, once that is 2 s or more.
    #[must_use]
    pub fn disk_stall(&self) -> Option<Duration> {
        self.replica.log.stall().current()
    }

    /// Of the last stall of the disk that is over: how long it lasted, and how long ago it ended.
    #[must_use]
    pub fn last_disk_stall(&self) -> Option<(Duration, Duration)> {
        self.replica.log.stall().last()
    }

    /// On the leader: time since a quorum last answered.
    pub fn quorum_age(&self) -> Option<Duration> {
        self.replica.quorum_age()
    }

    /// The state of this member.
    pub fn status(&self) -> Status {
        let replica = &self.replica;
        let metrics = replica.metrics();
        let applied = replica.status.applied().map(|at| at.index);
        let mut status = Status {
            member: replica.me.member,
            cluster_id: replica.dir.cluster(),
            state: self.state(metrics.as_ref()),
            term: 0,
            leader: replica.leader().filter(|leader| self.place().leader == Some(leader.member)),
            last_log: None,
            committed: None,
            applied,
            purged: None,
            snapshot: replica.snapshots.newest().map(|file| file.info.index),
            restored_from: replica.restored_from,
            members: self.members(metrics.as_ref()),
            log_bytes: replica.log.size_bytes(),
            disk_low: replica.disk.is_low(),
            counters: replica.meters.read(),
        };
        if let Some(metrics) = metrics {
            status.term = metrics.current_term.max(replica.log.voted_term());
            status.last_log = metrics.last_log_index;
            status.committed = metrics.local_committed.map(|at| at.index);
            status.purged = metrics.purged.map(|at| at.index);
            #[cfg(test)]
            assert!(
                metrics.last_applied.is_none_or(|at| crate::types::term_of(&at) <= status.term)
            );
        }
        status
    }

    fn state(&self, metrics: Option<&Metrics>) -> MemberState {
        let replica = &self.replica;
        if replica.status.is_faulted() || replica.stopping.load(Ordering::Relaxed) {
            return MemberState::Stopped;
        }
        if replica.status.is_suspect() {
            return MemberState::Suspect;
        }
        let Some(metrics) = metrics else { return MemberState::Starting };
        if metrics.membership_config.nodes().next().is_none() {
            return MemberState::Waiting;
        }
        let given_up = *replica.election.given_up.borrow() == Some(metrics.current_term);
        match metrics.state {
            ServerState::Leader if given_up || self.is_fenced() => MemberState::Follower,
            ServerState::Leader => MemberState::Leader,
            ServerState::Candidate => MemberState::Candidate,
            ServerState::Follower => MemberState::Follower,
            ServerState::Learner => MemberState::Learner,
            ServerState::Shutdown => MemberState::Stopped,
        }
    }

    fn members(&self, metrics: Option<&Metrics>) -> Vec<PeerStatus> {
        let me = self.replica.me.member;
        let replication = metrics.and_then(|metrics| metrics.replication.as_ref());
        let heartbeat = metrics.and_then(|metrics| metrics.heartbeat.as_ref());
        let status = |seat: crate::member_status::Seat| {
            let member = seat.member.member;
            let matched = replication.and_then(|matched| *matched.get(&member)?);
            let answered = heartbeat.and_then(|answered| *answered.get(&member)?);
            PeerStatus {
                voter: seat.voter,
                matched: matched.map(|at| at.index),
                silent_ms: answered
                    .filter(|_| member != me)
                    .map(|at| u64::try_from(at.elapsed().as_millis()).unwrap_or(u64::MAX)),
                member: seat.member,
            }
        };
        self.replica.status.seats().into_iter().map(status).collect()
    }

    /// Where this member stands in its group. Cheap: it is called for every read.
    pub fn place(&self) -> Place {
        self.replica.place()
    }

    /// True while this member keeps up with its group, and is neither a suspect nor fenced: it may
    /// serve reads.
    pub fn caught_up(&self) -> bool {
        let replica = &self.replica;
        replica.caught_up.load(Ordering::Relaxed)
            && !crate::readiness::is_behind(replica)
            && !self.is_fenced()
            && !replica.status.is_installing.load(Ordering::Relaxed)
            && !replica.status.is_suspect()
            && !replica.status.is_faulted()
    }

    /// Founds a group of the listed members, this one among them.
    ///
    /// # Errors
    /// When any listed member cannot be reached, holds data, or belongs to a group.
    pub async fn bootstrap(&self, members: Vec<Member>) -> Result<ClusterId, BootstrapError> {
        bootstrap::bootstrap(&self.replica, members).await
    }

    /// Fails where [`Handle::restore`] would refuse these members; changes nothing. Returns the
    /// least memory that one of them has told.
    ///
    /// # Errors
    /// As [`Handle::bootstrap`].
    pub async fn check_founders(&self, members: &[Member]) -> Result<Option<u64>, BootstrapError> {
        let answers = bootstrap::check_founders(&self.replica, members).await?;
        let others = answers.iter().map(|told| told.memory_bytes).filter(|bytes| *bytes > 0);
        Ok(others.chain(self.memory_bytes()).min())
    }

    /// Founds a group that begins with a given state.
    ///
    /// # Errors
    /// As [`Handle::bootstrap`].
    pub async fn restore(
        &self,
        members: Vec<Member>,
        seed: Seed,
    ) -> Result<ClusterId, BootstrapError> {
        bootstrap::restore(&self.replica, members, seed).await
    }

    /// Resolves once this member belongs to a group and, if it is just being added, has caught up.
    pub async fn joined(&self) {
        trouble::joined(&self.replica).await;
    }

    /// Resolves once this member knows that it was removed from its group.
    pub async fn removed(&self) {
        self.replica.removed.cancelled().await;
    }

    /// True while this member must serve no client, since another group has replaced its own.
    pub fn is_fenced(&self) -> bool {
        self.replica.peers.is_fenced()
    }

    /// Tells when that changes.
    pub fn fence(&self) -> watch::Receiver<Option<Successor>> {
        self.replica.peers.fence.subscribe()
    }

    /// Lifts the fence. False: there was none.
    ///
    /// # Errors
    /// See [`UnfenceError`].
    pub async fn unfence(&self) -> Result<bool, UnfenceError> {
        fence::lift(&self.replica).await
    }

    /// Which groups this one has replaced, if it was restored or recovered.
    pub fn lineage(&self) -> Option<Lineage> {
        self.replica.lineage()
    }

    /// What the members have lately said of themselves. Asks nobody.
    pub fn probed(&self) -> Probed {
        probing::probed(&self.replica)
    }

    /// Why this member cannot take part in its group, if that is known.
    pub fn trouble(&self) -> Option<Trouble> {
        self.replica.trouble()
    }

    /// Hands the leadership over, to the given member or to the best successor.
    /// Returns the new leader and its term.
    ///
    /// # Errors
    /// See [`TransferError`].
    pub async fn transfer_leader(&self, to: Option<u64>) -> Result<(u64, u64), TransferError> {
        operate::transfer_leader(&self.replica, to).await
    }

    /// Ends the leadership of this term, for a leader that cannot go on with its duties. If no
    /// other member can lead, this one is elected again.
    pub async fn resign(&self, term: u64) {
        driver::resign(&self.replica, term).await;
    }

    /// Changes the members, on the leader. False: they were so already.
    ///
    /// # Errors
    /// See [`MembershipError`].
    pub async fn change_members(
        &self,
        change: MemberChange,
        requirements: Requirements,
    ) -> Result<bool, MembershipError> {
        membership::change(&self.replica, change, requirements).await
    }

    /// A snapshot file of a state that this member had after an entry. Each `job` must write the
    /// same sections.
    pub fn export(
        &self,
        (index, term): (u64, u64),
        job: impl Fn() -> Box<dyn SnapshotJob> + Send + Sync + 'static,
    ) -> Export {
        Export::new(&self.replica, Position { index, term }, Arc::new(job))
    }

    /// Writes a snapshot of the applied state now.
    ///
    /// # Errors
    /// See [`TakeSnapshotError`].
    pub async fn take_snapshot(&self) -> Result<SnapshotInfo, TakeSnapshotError> {
        operate::take_snapshot(&self.replica).await
    }

    /// Brings `past`, which begins with nothing, to what this member had after the entry at
    /// `index`, from a kept snapshot and the log. Reads only.
    ///
    /// # Errors
    /// [`PastError`] when this member does not reach back so far, or a file cannot be read.
    pub async fn replay<R: Replay>(&self, past: R, index: u64) -> Result<R, PastError> {
        past::replay(&self.replica, past, index).await
    }

    /// The same for a `past` that has the entries up to `after` already.
    ///
    /// # Errors
    /// [`PastError`] when an entry is purged or cannot be read.
    pub async fn replay_after<R: Replay>(
        &self,
        past: R,
        after: u64,
        index: u64,
    ) -> Result<R, PastError> {
        past::apply(&self.replica, past, after.saturating_add(1), index).await
    }

    /// How far back a replay can begin.
    #[must_use]
    pub fn reach(&self) -> past::Reach {
        past::reach(&self.replica)
    }

    /// The entries from `first` to `last`, which must be applied: at least one, and about 8 MiB at
    /// most.
    ///
    /// # Errors
    /// When the first is purged, or the log cannot be read.
    pub async fn entries(
        &self,
        first: u64,
        last: u64,
    ) -> Result<Vec<past::AppliedEntry>, PastError> {
        past::entries(&self.replica, first, last).await
    }

    /// What each member has at an index; 0 asks for the newest that all have applied.
    pub async fn witnesses(&self, index: u64) -> Vec<MemberWitness> {
        operate::witnesses(&self.replica, index).await
    }

    /// Members at whose address another one answers, as one of another group, and what that one
    /// says.
    pub fn strangers(&self) -> BTreeMap<u64, String> {
        self.replica.peers.strangers()
    }

    /// The traffic with the other members, by member.
    pub fn links(&self) -> BTreeMap<u64, crate::Link> {
        self.replica.peers.links.lock().clone()
    }

    /// Where the members serve what has this name, as each last said. One that has never answered
    /// is left out.
    pub async fn service_addresses(&self, name: &str) -> BTreeMap<u64, String> {
        operate::service_addresses(&self.replica, name).await
    }

    /// The behaviour level of the group, as far as this member has applied.
    #[must_use]
    pub fn level(&self) -> u32 {
        self.replica.options.level.load(std::sync::atomic::Ordering::Relaxed)
    }

    /// The newest behaviour level that each member's program knows: none where it did not answer.
    pub async fn known_levels(&self) -> BTreeMap<u64, Option<u32>> {
        operate::known_levels(&self.replica).await
    }

    /// Members that say that their disk is nearly full, ascending.
    pub async fn low_disks(&self) -> Vec<u64> {
        operate::low_disks(&self.replica).await
    }

    /// This member, with the addresses that it tells others.
    #[must_use]
    pub fn advertised(&self) -> &Member {
        &self.replica.me
    }

    /// How much memory this member may use; none: not known.
    #[must_use]
    pub fn memory_bytes(&self) -> Option<u64> {
        self.budget().limit()
    }

    /// What the members that have TLS say of it, by their numbers.
    pub async fn tls_reports(&self) -> BTreeMap<u64, proto::raft::v1::TlsReport> {
        crate::transport::tls_report::all(&self.replica).await
    }

    /// Set once when this member must stop.
    pub fn fault(&self) -> watch::Receiver<Option<Fault>> {
        self.replica.status.fault.subscribe()
    }

    /// The address on which this member listens for the others.
    pub fn peer_address(&self) -> SocketAddr {
        self.peer_address
    }

    /// Hands the leadership over when it leads, makes the log durable, and stops. The directory
    /// is free again once all handles are dropped.
    pub async fn shutdown(&self) {
        let replica = &self.replica;
        if replica.stopping.load(Ordering::Relaxed) && replica.tasks_end.is_cancelled() {
            return;
        }
        let _ = driver::hand_over(replica, None, HAND_OVER).await;
        replica.stopping.store(true, Ordering::Relaxed);
        replica.tasks_end.cancel();
        let mut flushed = std::pin::pin!(async {
            if let Some(raft) = replica.raft() {
                let _ = raft.shutdown().await;
            }
            replica.log.close().await;
        });
        if tokio::time::timeout(crate::log::stall::STALL_AFTER, &mut flushed).await.is_err() {
            let data_dir = replica.dir.path().display();
            tracing::warn!(%data_dir, "shutdown waits for a stalled disk");
            flushed.await;
        }
        replica.service_end.cancel();
        let mut ended = replica.service_ended.subscribe();
        let _ = tokio::time::timeout(SERVICE_END, ended.wait_for(|ended| *ended)).await;
    }
}
