//! Founds a group, once. Every listed member is asked first; any that holds data or belongs to a
//! group makes it fail. The id of the group is written on all members before the first vote, so
//! that an empty directory found later is known to be a lost one.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use proto::raft::v1::ProbeResponse;
use tokio::sync::SemaphorePermit;
use tokio::time::{Instant, sleep, sleep_until};

use crate::error::BootstrapError;
use crate::log::record::{MembershipRecord, Position};
use crate::machine::SnapshotJob;
use crate::member::{ClusterId, Member};
use crate::membership::incarnation::Node;
use crate::membership::probing;
use crate::membership::trouble::Trouble;
use crate::replica::Replica;
use crate::state_machine::raft_snapshot;
use crate::succession::lineage::Lineage;
use crate::transport::wire::MetaRecord;
use crate::types::{Raft, vote};
use net::host;

const PROBE_DEADLINE: Duration = Duration::from_secs(2);
/// No member has this number.
const NOBODY: u64 = 0;

/// What a group begins with that takes the place of another.
pub struct Seed {
    /// The state.
    pub job: Box<dyn SnapshotJob>,
    /// The terms of its leaders are above this one.
    pub term: u64,
    /// Which groups it replaces; none: the state comes from an etcd.
    pub lineage: Option<Lineage>,
}

impl Seed {
    /// The entry that the state stands for.
    pub(crate) fn position(&self) -> Position {
        Position { index: 1, term: self.term }
    }

    pub(crate) fn meta(&self, voters: &[Member]) -> MetaRecord {
        let at = Some(self.position());
        MetaRecord { last: at, membership_at: at, membership: MembershipRecord::voting(voters) }
    }
}

fn failed(error: impl ToString) -> BootstrapError {
    BootstrapError::Failed(error.to_string())
}

fn begin(replica: &Replica) -> Result<(SemaphorePermit<'_>, &Raft), BootstrapError> {
    let one = replica.changing.try_acquire().map_err(|_| failed("another change is under way"))?;
    Ok((one, replica.raft().ok_or_else(|| failed("this member is starting"))?))
}

/// See `Handle::bootstrap`.
pub(crate) async fn bootstrap(
    replica: &Arc<Replica>,
    members: Vec<Member>,
) -> Result<ClusterId, BootstrapError> {
    let (_one, raft) = begin(replica)?;
    check_list(&members, replica.me.member)?;
    if members.len() < 3 {
        // So few may all have lost their data while their group goes on. Its heartbeats say so.
        let heartbeats = Duration::from_millis(replica.options.timers.heartbeat_ms) * 3;
        sleep(heartbeats.saturating_sub(replica.started.elapsed())).await;
    }
    let wiped = |member, cluster| {
        let rejoins = replica.options.auto_rejoin;
        Err(BootstrapError::Wiped(Trouble::Wiped { member, cluster, rejoins }))
    };
    if let Some(cluster) = replica.wanted_by() {
        return wiped(replica.me.member, cluster);
    }
    let answers = check_founders(replica, &members).await?;
    check_versions(&answers, replica.options.oldest_level)?;
    for told in answers {
        if let Some(cluster) = ClusterId::parse(&told.wanted_by) {
            return wiped(told.member, cluster);
        }
    }
    let cluster = enrol(replica, &members, None).await?;
    let nodes: BTreeMap<u64, Node> =
        members.into_iter().map(|member| (member.member, member.into())).collect();
    raft.initialize(nodes).await.map_err(failed)?;
    Ok(cluster)
}

/// See `Handle::restore`. The state comes to this member as if a leader had sent it, and to the
/// others from here: they cannot be elected without it.
pub(crate) async fn restore(
    replica: &Arc<Replica>,
    members: Vec<Member>,
    seed: Seed,
) -> Result<ClusterId, BootstrapError> {
    let (_one, raft) = begin(replica)?;
    check_versions(&check_founders(replica, &members).await?, replica.options.known_level)?;
    check_abandoned(replica, &members).await?;
    let cluster = enrol(replica, &members, seed.lineage.clone()).await?;
    let (snapshots, name) = (Arc::clone(&replica.snapshots), cluster.to_string());
    let (meta, term) = (seed.meta(&members), seed.term);
    let file = host::spawn_blocking(move || snapshots.draft(&name, meta, seed.job));
    let snapshot = raft_snapshot(file.await.map_err(failed)?.map_err(failed)?).map_err(failed)?;
    raft.install_full_snapshot(vote(term, NOBODY, true), snapshot).await.map_err(failed)?;
    raft.trigger().elect(false).await.map_err(failed)?;
    Ok(cluster)
}

/// What the others say, if all listed members are who and where they should be, and empty.
pub(crate) async fn check_founders(
    replica: &Replica,
    members: &[Member],
) -> Result<Vec<ProbeResponse>, BootstrapError> {
    let me = replica.me.member;
    check_list(members, me)?;
    let own = members.iter().find(|member| member.member == me).cloned().unwrap_or_default();
    if replica.has_data().await {
        return Err(BootstrapError::HasData { member: own });
    }
    // A wrong address would not be seen before the first failover.
    let told = [&replica.me.peer_address, &replica.me.client_address];
    for (listed, told) in [&own.peer_address, &own.client_address].into_iter().zip(told) {
        check_address(me, listed, told).map_err(BootstrapError::Members)?;
    }
    let begun = replica.dir.cluster();
    if let Some(joins) = begun.as_ref().filter(|_| !replica.election.lost_entries.is_none()) {
        return Err(BootstrapError::HasCluster { member: own, cluster_id: joins.to_string() });
    }
    let mut answers = Vec::new();
    for member in members.iter().filter(|member| member.member != me) {
        answers.push(probe(replica, member, begun.as_ref()).await?);
    }
    Ok(answers)
}

fn check_versions(answers: &[ProbeResponse], level: u32) -> Result<(), BootstrapError> {
    let Some(old) = answers.iter().find(|told| told.known_level < level) else { return Ok(()) };
    Err(BootstrapError::Members(format!("member {} runs an older version: upgrade it", old.member)))
}

/// Fails while a group with a leader has one of these addresses: the new group would fence it.
async fn check_abandoned(replica: &Replica, members: &[Member]) -> Result<(), BootstrapError> {
    // One that has only just started has not been called yet. Of the others it is only known that
    // they run now.
    let running_since = if members.len() == 1 { replica.started } else { Instant::now() };
    let heartbeats = Duration::from_millis(replica.options.timers.heartbeat_ms) * 3;
    sleep_until(running_since + probing::EVERY + heartbeats).await;
    // A group that was stopped a moment ago is forgotten within this time, and one that is between
    // two leaders has elected the next.
    let decided = Instant::now() + replica.visit_lasts();
    loop {
        let is_decided = Instant::now() > decided;
        let mut answers = check_founders(replica, members).await?;
        answers.push(ProbeResponse {
            member: replica.me.member,
            wanted_by: replica.wanted_by().map(|id| id.to_string()).unwrap_or_default(),
            claimed_by: replica.claimed_by(),
            ..ProbeResponse::default()
        });
        answers.retain(|told| !(told.wanted_by.is_empty() && told.claimed_by.is_empty()));
        if is_decided || answers.is_empty() {
            let wanted = answers.into_iter().find(|told| !told.claimed_by.is_empty());
            return wanted.map_or(Ok(()), |told| {
                Err(BootstrapError::GroupLives { member: told.member, cluster_id: told.claimed_by })
            });
        }
        sleep(heartbeats).await;
    }
}

/// Writes the id of the new group on all its members.
async fn enrol(
    replica: &Replica,
    members: &[Member],
    lineage: Option<Lineage>,
) -> Result<ClusterId, BootstrapError> {
    replica.set_lineage(lineage).await.map_err(failed)?;
    // A founding that broke off half way left its id here: the same one is used again.
    let cluster = replica.dir.cluster().map_or_else(ClusterId::random, Ok).map_err(failed)?;
    let (dir, founded) = (Arc::clone(&replica.dir), cluster.clone());
    host::spawn_blocking(move || dir.found(&founded, None))
        .await
        .map_err(failed)?
        .map_err(failed)?;
    for member in members.iter().filter(|member| member.member != replica.me.member) {
        let answer = replica.peers.probe(member, Some(&cluster), PROBE_DEADLINE).await;
        answer.map_err(|status| BootstrapError::Unreachable {
            member: member.clone(),
            detail: status.message().to_owned(),
        })?;
    }
    Ok(cluster)
}

fn check_list(members: &[Member], me: u64) -> Result<(), BootstrapError> {
    let refuse = |what: &str| Err(BootstrapError::Members(what.to_owned()));
    let mut numbers: Vec<u64> = members.iter().map(|member| member.member).collect();
    numbers.sort_unstable();
    numbers.dedup();
    if numbers.len() != members.len() {
        return refuse("a number is listed twice");
    }
    if !numbers.contains(&me) {
        return refuse("this member is not listed");
    }
    if members.iter().any(|member| member.peer_address.is_empty()) {
        return refuse("an address for the other members is missing");
    }
    let mut addresses: Vec<&str> =
        members.iter().map(|member| member.peer_address.as_str()).collect();
    addresses.sort_unstable();
    addresses.dedup();
    if addresses.len() != members.len() {
        return refuse("two members have one address");
    }
    Ok(())
}

/// Whether a listed address is the one that a member tells. One that listens everywhere and
/// advertises nothing tells none.
pub(crate) fn is_advertised(listed: &str, told: &str) -> bool {
    let everywhere = told.starts_with("0.0.0.0:") || told.starts_with("[::]:");
    told.is_empty() || everywhere || listed == told
}

/// Says why a listed address is refused.
pub(crate) fn check_address(member: u64, listed: &str, told: &str) -> Result<(), String> {
    if is_advertised(listed, told) {
        return Ok(());
    }
    Err(format!("member {member} is at {told}, not at {listed}: list what it advertises"))
}

async fn probe(
    replica: &Replica,
    member: &Member,
    begun: Option<&ClusterId>,
) -> Result<ProbeResponse, BootstrapError> {
    let answer = replica.peers.probe(member, None, PROBE_DEADLINE).await.map_err(|status| {
        BootstrapError::Unreachable { member: member.clone(), detail: status.message().to_owned() }
    })?;
    if answer.member != member.member {
        return Err(BootstrapError::OtherMember {
            address: member.peer_address.clone(),
            found: answer.member,
            wanted: member.member,
        });
    }
    if answer.has_data {
        return Err(BootstrapError::HasData { member: member.clone() });
    }
    check_address(member.member, &member.client_address, &answer.client_address)
        .map_err(BootstrapError::Members)?;
    let same = begun.is_some_and(|begun| begun.as_str() == answer.cluster_id);
    if !answer.cluster_id.is_empty() && !same {
        let (member, cluster_id) = (member.clone(), answer.cluster_id);
        return Err(BootstrapError::HasCluster { member, cluster_id });
    }
    Ok(answer)
}

impl Replica {
    /// True when this member holds a vote, entries or a snapshot.
    pub(crate) async fn has_data(&self) -> bool {
        if self.snapshots.newest().is_some() {
            return true;
        }
        if self.log.holds_data() {
            // A restore that died before its snapshot was stored has promised nothing to anybody.
            return !self.log.lone_vote().is_some_and(|it| it.member == NOBODY && it.committed);
        }
        // The others are answered before the core runs; without data that is only a moment.
        while self.raft().is_none() && !self.service_end.is_cancelled() {
            sleep(Duration::from_millis(2)).await;
        }
        match self.raft() {
            Some(raft) => raft.is_initialized().await.unwrap_or(true),
            None => true,
        }
    }
}
