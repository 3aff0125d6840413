//! Each member keeps asking who is at the addresses of the others. Raft alone would not find a
//! successor there in time: followers do not call each other.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use parking_lot::Mutex;
use proto::raft::v1::{DiskStall, OldMember, PeerLink, ProbeResponse, Prober};
use tokio::time::{Instant, sleep_until};

use super::addresses::Addresses;
use super::rejoin::{self, Directory, Rejoin};
use crate::election::leadership;
use crate::election::waiting::Progress;
use crate::member::Member;
use crate::replica::Replica;
use crate::status::Leadership;
use crate::succession::fence::{self, Successor};

pub(crate) const EVERY: Duration = Duration::from_millis(400);
/// Nothing depends on clocks but the times that people read, so this is generous.
const CLOCK_SKEW_MAX_MS: u64 = 10_000;

/// What the members have lately said of themselves.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Probed {
    /// Other members that are fenced.
    pub fenced: Vec<u64>,
    /// Whether the disk of any member is nearly full.
    pub has_low_disk: bool,
    /// Members without room for writes.
    pub disk_full: Vec<u64>,
    /// The present or the last stall of each member's disk.
    pub disk_stalls: BTreeMap<u64, DiskStall>,
    /// Another member that says it leads a quorum.
    pub leader: Option<u64>,
    /// Running members of groups that this one has replaced.
    pub old_members: Vec<OldMember>,
    /// By how many seconds the clock of a member is ahead of the one here, where they differ.
    pub clock_skews_s: BTreeMap<u64, i64>,
    /// How each member reaches the others, as far as it tells.
    pub links: BTreeMap<u64, Vec<PeerLink>>,
    /// For how long entries of the leader have waited to be committed.
    pub commit_wait: Duration,
    /// The members that have received those entries, whether or not they have synced them.
    pub holders: Vec<u64>,
    /// Other members that run without the directory which the group knows, or have just got one.
    pub rejoins: BTreeMap<u64, Rejoin>,
    /// Why the host name of another member does not resolve here.
    pub unresolved: BTreeMap<u64, String>,
    /// The newest level that all members know; none unless all have answered.
    pub known_level: Option<u32>,
    /// The newest level of each member that knows fewer than this one.
    pub older: BTreeMap<u64, u32>,
    /// How much memory each member may use, as far as it tells.
    pub memory_bytes: BTreeMap<u64, u64>,
    /// How many log lines the members have dropped that have lately dropped any.
    pub dropped_lines: BTreeMap<u64, u64>,
    /// Members without data that have too little memory for it: their bytes, and those needed.
    pub too_small: BTreeMap<u64, (u64, u64)>,
}

impl Probed {
    /// Whether no other member has missed the last round.
    #[must_use]
    pub const fn all_have_answered(&self) -> bool {
        self.known_level.is_some()
    }
}

pub(crate) struct Probes {
    /// Held for a whole round, so that no late answer fences again. Has the fence that is on disk.
    pub(crate) round: tokio::sync::Mutex<Option<Successor>>,
    others: Mutex<Probed>,
    /// Of the last round.
    answers: Mutex<BTreeMap<u64, ProbeResponse>>,
    pub(crate) addresses: Arc<Addresses>,
}

impl Probes {
    pub(crate) fn new(fence: Option<Successor>, dir: &Path) -> Self {
        Self {
            round: tokio::sync::Mutex::new(fence),
            others: Mutex::default(),
            answers: Mutex::default(),
            addresses: Addresses::read(dir),
        }
    }

    pub(crate) fn rejoins(&self) -> BTreeMap<u64, Rejoin> {
        self.others.lock().rejoins.clone()
    }

    pub(crate) fn answer_of(&self, member: u64) -> Option<ProbeResponse> {
        self.answers.lock().get(&member).cloned()
    }
}

/// Runs until the member stops, or is removed.
pub(crate) async fn watch(replica: Arc<Replica>) {
    let watching = async {
        loop {
            let next = Instant::now() + EVERY;
            // One that is joining goes through the members of the past.
            if replica.election.lost_entries.is_none() || replica.place().leader.is_none() {
                round(&replica).await;
            }
            sleep_until(next).await;
        }
    };
    replica.tasks_end.run_until_cancelled(replica.removed.run_until_cancelled(watching)).await;
}

/// See `Handle::probed`.
pub(crate) fn probed(replica: &Replica) -> Probed {
    let mut probed = replica.probes.others.lock().clone();
    probed.disk_full.extend(replica.disk.is_full().then_some(replica.me.member));
    probed.has_low_disk |= replica.disk.is_low();
    probed.memory_bytes.extend(replica.options.budget.limit().map(|it| (replica.me.member, it)));
    probed.disk_stalls.extend(disk_stall(replica).map(|stall| (replica.me.member, stall)));
    let dropped = (replica.options.dropped_lines)();
    probed.dropped_lines.extend((dropped > 0).then_some((replica.me.member, dropped)));
    probed.old_members.extend(replica.old_members());
    probed.old_members.sort_by_key(|old| (old.cluster_id.clone(), old.member));
    probed.old_members.dedup_by_key(|old| (old.cluster_id.clone(), old.member));
    probed.links.insert(replica.me.member, links(replica));
    let (term, commits) =
        (leadership::term(&replica.leadership.borrow()), &replica.election.commits);
    probed.commit_wait = commits.lock().in_term(term);
    let awaited = commits.lock().index();
    let own = (replica.me.member, replica.log.end());
    let answers = replica.probes.answers.lock();
    let ends = answers.values().filter_map(|it| Some((it.member, it.log_end?))).chain([own]);
    probed.holders = ends.filter(|(_, end)| Some(end.index) >= awaited).map(|it| it.0).collect();
    probed
}

/// The present stall of this member's disk, or else the last.
pub(crate) fn disk_stall(replica: &Replica) -> Option<DiskStall> {
    let ms = |time: Duration| u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
    let (lasted, ended_ago_ms) = match replica.log.stall().current() {
        Some(lasted) => (lasted, None),
        None => replica.log.stall().last().map(|(lasted, ago)| (lasted, Some(ms(ago))))?,
    };
    let data_dir = replica.dir.path().display().to_string();
    Some(DiskStall { data_dir, lasted_ms: ms(lasted), ended_ago_ms })
}

/// How this member reaches those that it has probed.
pub(crate) fn links(replica: &Replica) -> Vec<PeerLink> {
    let links = replica.peers.links.lock();
    let probed = links.iter().filter(|(_, link)| link.failures > 0 || link.round_trip().is_some());
    let us = |link: &crate::Link| link.round_trip()?.as_micros().try_into().ok();
    probed.map(|(to, link)| PeerLink { to: *to, round_trip_us: us(link) }).collect()
}

/// See `Handle::relay`.
pub(crate) fn leader(replica: &Replica) -> Option<Member> {
    let told = replica.log.stall().current().and_then(|_| replica.probes.others.lock().leader);
    told.and_then(|leader| replica.status.member(leader)).or_else(|| replica.leader())
}

/// Whoever answers at the addresses of the other members.
pub(crate) async fn ask_all(replica: &Replica) -> Vec<(Member, ProbeResponse)> {
    let mut others = replica.others().0;
    if others.is_empty() {
        // A group of one can meet its successor only at its own address, and so calls back.
        others = replica.visiting_successors();
    }
    let prober = &Prober {
        cluster_id: replica.dir.cluster().map(|id| id.to_string()).unwrap_or_default(),
        peer_address: replica.me.peer_address.clone(),
        has_leader: replica.place().leader.is_some(),
        lineage: replica.lineage_record(),
    };
    let asked = others.iter().map(|other| async move {
        let (began, deadline) = (Instant::now(), replica.options.timers.lease());
        let told = replica.peers.introduce(other, prober.clone(), deadline).await.ok();
        let took = told.as_ref().map(|_| began.elapsed());
        let timed_out = took.is_none() && began.elapsed() >= deadline;
        let mut link = replica.peers.link(other.member);
        link.note_silence(took.is_none().then_some(began), timed_out);
        link.note(took);
        Some((other.clone(), told?))
    });
    join_all(asked).await.into_iter().flatten().collect()
}

async fn round(replica: &Replica) {
    let mut stored = replica.probes.round.lock().await;
    let before_ms = (replica.options.wall_ms)();
    let (begun, followed) = (Instant::now(), replica.leadership.borrow().clone());
    let mut answers = ask_all(replica).await;
    let after_ms = (replica.options.wall_ms)();
    fence::judge(replica, &answers, &mut stored).await;
    let mut probed = of_members(replica, &answers, after_ms);
    for (asked, told) in answers.iter().filter(|(asked, told)| !replica.peers.is_ours(asked, told))
    {
        let needed = replica.options.lacks_memory(told.memory_bytes).filter(|_| !told.has_data);
        probed.too_small.extend(needed.map(|needed| (asked.member, (told.memory_bytes, needed))));
    }
    answers.retain(|(asked, told)| replica.peers.is_ours(asked, told));
    *replica.probes.answers.lock() =
        answers.iter().map(|(_, it)| (it.member, it.clone())).collect();
    if followed == *replica.leadership.borrow() {
        note_progress(replica, &followed, begun.elapsed().clamp(EVERY, EVERY * 2));
    }
    for (asked, told) in answers {
        replica.probes.addresses.note(&asked, &told);
        replica.learn_lineage(&told.lineage).await;
        let member = asked.member;
        probed.fenced.extend(told.fenced.then_some(member));
        let is_older = told.known_level < replica.options.known_level;
        probed.older.extend(is_older.then_some((member, told.known_level)));
        probed.has_low_disk |= told.disk_low;
        probed
            .dropped_lines
            .extend((told.dropped_lines > 0).then_some((member, told.dropped_lines)));
        probed.memory_bytes.extend((told.memory_bytes > 0).then_some((member, told.memory_bytes)));
        probed.disk_full.extend((told.disk_low && !told.has_room).then_some(member));
        probed.disk_stalls.extend(told.disk_stall.map(|stall| (member, stall)));
        probed.leader = probed.leader.or((told.leader == member).then_some(member));
        probed.old_members.extend(told.old_members);
        probed.links.insert(member, told.links);
        if let Some(ahead_s) = skew_s(told.wall_ms, before_ms, after_ms) {
            probed.clock_skews_s.insert(member, ahead_s);
            if !replica.probes.others.lock().clock_skews_s.contains_key(&member) {
                tracing::warn!(
                    member,
                    ahead_s,
                    "clock skew: that member's clock differs from ours"
                );
            }
        }
    }
    *replica.probes.others.lock() = probed;
}

/// What follows from all answers together, also from those of empty members.
fn of_members(replica: &Replica, answers: &[(Member, ProbeResponse)], now_ms: u64) -> Probed {
    let (options, (others, _)) = (&replica.options, replica.others());
    let directory =
        |(asked, told): &(Member, _)| Some((asked.member, Directory::of(replica, asked, told)?));
    let found: BTreeMap<u64, Directory> = answers.iter().filter_map(directory).collect();
    let failure = |it: &Member| Some((it.member, replica.peers.names.check(&it.peer_address)?));
    let known =
        answers.iter().map(|(_, told)| told.known_level).fold(options.known_level, u32::min);
    Probed {
        rejoins: rejoin::judge(&replica.status.seats(), &found, now_ms),
        unresolved: others.iter().filter_map(failure).collect(),
        known_level: others.iter().all(|it| found.contains_key(&it.member)).then_some(known),
        ..Probed::default()
    }
}

/// A follower's own log would not show the entries that do not reach it.
fn note_progress(replica: &Replica, followed: &Leadership, passed: Duration) {
    let Leadership::Follower { term, leader } = followed else { return };
    let Some(told) = replica.probes.answer_of(leader.member) else { return };
    let last = told.log_end.unwrap_or_default().index;
    let progress = Progress {
        term: *term,
        last,
        committed: told.committed.unwrap_or(last),
        has_quorum: told.leader == told.member,
    };
    replica.election.commits.lock().note(progress, passed);
}

/// The other clock was read between two readings of ours, however long the answer took.
fn skew_s(theirs_ms: u64, before_ms: u64, after_ms: u64) -> Option<i64> {
    let nearest_ms = theirs_ms.max(before_ms).min(after_ms);
    let ahead_ms = theirs_ms.checked_signed_diff(nearest_ms).filter(|_| theirs_ms != 0)?;
    (ahead_ms.unsigned_abs() > CLOCK_SKEW_MAX_MS).then_some(ahead_ms / 1_000)
}
