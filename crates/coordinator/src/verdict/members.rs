//! Findings about the members. Each is asked directly, so that a follower finds what the leader
//! finds. What concerns only the member that answers is in `mod.rs`.

use std::collections::BTreeMap;

use proto::raft::v1::OldMember;
use raft::{Member, MemberWitness, PeerStatus, Rejoin};
use remedy::{Remedy, command, remedy};
use state::State;
use state::calendar::SKEW_MS;
use state::level::{SERVED, TIME_OF_DAY};

use super::findings::Verdict;
use super::pods::Pod;
use super::quorum;
use super::reasons::group::Reason;
use crate::Core;
use crate::clock::wall_ms;

/// Entries that a member may be behind. The answers are not of one moment, so under load there is
/// always some distance.
const LAG_ENTRIES_MAX: u64 = 1_000;

/// What a group goes without at the level of the last release.
const LEVEL_LACKS: &str = "times are wrong after a clock was set, a search can miss rows that move \
    between shards, and a rewrite that races a compaction can double rows";

const DIFFER_REMEDY: &str = "`quorate member witness` shows which member is alone: \
    stop it, set its data directory aside, start it empty and run `quorate member replace N`";

/// What the members say of themselves.
#[derive(Debug, Default)]
pub struct Answers {
    pub witnesses: Vec<MemberWitness>,
    pub low_disks: Vec<u64>,
    pub tls: BTreeMap<u64, proto::raft::v1::TlsReport>,
    /// What answers at the address of a member in its place.
    pub strangers: BTreeMap<u64, String>,
    pub probed: raft::Probed,
}

/// Asks all members; one that hangs holds this up for less than a second.
pub async fn ask(raft: &raft::Handle) -> Answers {
    let (witnesses, low_disks, tls) =
        tokio::join!(raft.witnesses(0), raft.low_disks(), raft.tls_reports());
    Answers { witnesses, low_disks, tls, strangers: raft.strangers(), probed: raft.probed() }
}

pub fn judge(seats: &[PeerStatus], answers: &Answers, verdict: &mut Verdict) {
    differing(&answers.witnesses, verdict);
    absent(answers, verdict);
    for (member, it) in &answers.probed.rejoins {
        rejoin(*member, *it, &answers.probed, verdict);
    }
    super::stalls::judge(seats, answers, verdict);
    super::commits::judge(seats, answers, verdict);
    lagging(&answers.witnesses, verdict);
    for member in &answers.low_disks {
        let remedy = "free space on it, or enlarge it; the member goes on by itself";
        let remedy = verdict.pod().map_or_else(|| remedy.into(), |pod| pod.disk_low(*member));
        let is_full = answers.probed.disk_full.contains(member);
        let so = if is_full { ": there is no room for new data" } else { "" };
        let text = format!("the disk of member {member} is nearly full{so}");
        verdict.add(Reason::DiskLow, || (text, remedy));
    }
    replaced(&answers.probed, verdict);
    for (member, lines) in &answers.probed.dropped_lines {
        let text = format!("member {member} has dropped {lines} log lines, which nobody took");
        let remedy = "repair what reads its standard error, such as the container's log driver";
        verdict.add(Reason::LogLinesDropped, || (text, remedy));
    }
    for (member, ahead_s) in &answers.probed.clock_skews_s {
        let (by, how) = (ahead_s.unsigned_abs(), if *ahead_s > 0 { "ahead of" } else { "behind" });
        let text = format!("the clock of member {member} is {by} s {how} that of the asked member");
        let remedy = "synchronise the clocks, as with NTP: events and backups have the times of \
            whichever member leads";
        verdict.add(Reason::ClockSkew, || (text, remedy));
    }
    let rejoins = &answers.probed.rejoins;
    for learner in seats.iter().filter(|it| !it.voter && !rejoins.contains_key(&it.member.member)) {
        let Member { member, peer_address, client_address, .. } = &learner.member;
        let remedy = remedy!(
            "unless it is being added right now, finish with {add}, or run {remove}",
            add = command!("quorate member add {}={},{}", member, peer_address, client_address),
            remove = command!("quorate member remove {}", member)
        );
        let text = format!("member {member} does not vote yet");
        verdict.add(Reason::Learner, || (text, remedy));
    }
    if seats.iter().filter(|seat| seat.voter).count() == 2 && rejoins.is_empty() {
        let text = "two members vote: the loss of either stops all writes";
        let remedy = "start a third and run `quorate member add N=PEER,CLIENT`";
        verdict.add(Reason::TwoVoters, || (text, remedy));
    }
}

/// For advice that needs a quorum even where it names no command, such as to wait.
fn needing_quorum(reason: Reason, text: String, remedy: Remedy, verdict: &mut Verdict) {
    let remedy = if quorum::is_missing(verdict) { quorum::COMES_FIRST.into() } else { remedy };
    verdict.add(reason, || (text, remedy));
}

/// Both sides of a recovery or restore.
fn replaced(probed: &raft::Probed, verdict: &mut Verdict) {
    for member in &probed.fenced {
        let text = format!("member {member} is fenced: it has met a group that replaces this one");
        let remedy = "stop all members of this group; if the other group is a mistake, stop that \
            one instead and run `quorate member unfence`";
        verdict.add(Reason::MemberShutOut, || (text, remedy));
    }
    for OldMember { cluster_id, member, peer_address } in &probed.old_members {
        let how = match peer_address.as_str() {
            "" => String::from("in a version without the fence, and may serve clients"),
            address => format!("at {address}"),
        };
        let text = format!("member {member} of the replaced group {cluster_id} still runs {how}");
        let peer = if peer_address.is_empty() { "PEER" } else { peer_address };
        let remedy = remedy!(
            "stop it; to use it here, start it on an empty directory and run {add}",
            add = command!("quorate member add {}={},CLIENT", member, peer)
        );
        verdict.add(Reason::OldMemberRunning, || (text, remedy));
    }
}

/// A quiet group would find this out only with its next write.
fn differing(found: &[MemberWitness], verdict: &mut Verdict) {
    let has = |member: &MemberWitness| Some((member.witness?, member.digest?));
    let mut known = found.iter().filter(|member| has(member).is_some());
    let Some(first) = known.next() else { return };
    // While one member has applied nothing, each of the others tells its own newest index.
    if let Some(other) = known.find(|other| other.index == first.index && has(other) != has(first))
    {
        let (first, index, other) = (first.member, other.index, other.member);
        let text = format!("members {first} and {other} have different data at index {index}");
        differ(text, verdict);
    }
}

pub(super) fn differ(text: String, verdict: &mut Verdict) {
    let remedy = verdict.pod().map_or_else(|| DIFFER_REMEDY.into(), Pod::members_differ);
    verdict.add(Reason::MembersDiffer, || (text, remedy));
}

pub(super) fn remedy_of(trouble: &raft::Trouble, verdict: &Verdict) -> Remedy {
    verdict.pod().and_then(|pod| pod.trouble(trouble)).unwrap_or_else(|| trouble.remedy())
}

fn absent(answers: &Answers, verdict: &mut Verdict) {
    let (probed, has_tls) = (&answers.probed, !answers.tls.is_empty());
    let is_explained = |it: &u64| probed.fenced.contains(it) || probed.rejoins.contains_key(it);
    for found in answers.witnesses.iter().filter(|it| !is_explained(&it.member)) {
        let (member, unresolved) = (found.member, probed.unresolved.get(&found.member));
        let Some(error) = &found.error else {
            if let Some(why) = unresolved {
                let text = format!("the host name of member {member} does not resolve: {why}");
                let remedy = "repair the name server or that record, and restart no member before";
                verdict.add(Reason::NameUnresolved, || (text, remedy));
            }
            continue;
        };
        let text = match (answers.strangers.get(&member), unresolved) {
            (Some(says), _) => {
                format!("what answers at the address of member {member} is not that member: {says}")
            }
            (None, Some(why)) => {
                format!(
                    "member {member} does not answer, and its host name does not resolve: {why}"
                )
            }
            (None, None) if has_tls => format!("member {member} does not answer: {error}"),
            (None, None) => format!("member {member} does not answer"),
        };
        let or_tls = if has_tls { ", or check its tls.ca and tls.cert" } else { "" };
        let mut remedy = remedy!("start it, or fix the network{or_tls}");
        if !quorum::is_missing(verdict) {
            remedy = remedy!(
                "{remedy}; if it lost its data, run {replace}; if it moved, {update}",
                remedy,
                replace = command!("quorate member replace {}", member),
                update = command!("quorate member update {}=PEER,CLIENT", member)
            );
        }
        let remedy = verdict.pod().map_or(remedy, |pod| pod.member_away(member));
        verdict.add(Reason::MemberAway, || (text, remedy));
    }
}

/// A member that answers, but not from the directory that the group knows.
fn rejoin(member: u64, rejoin: Rejoin, probed: &raft::Probed, verdict: &mut Verdict) {
    let (lost, replace) = (
        format!("member {member} has lost its data"),
        command!("quorate member replace {}", member),
    );
    let wait = "wait, and stop no other member meanwhile";
    let (text, remedy) = match rejoin {
        Rejoin::Due | Rejoin::After(_) if quorum::is_missing(verdict) => (lost, Remedy::default()),
        Rejoin::Due | Rejoin::After(_) if probed.too_small.contains_key(&member) => {
            (lost, "give it more memory, and restart it".into())
        }
        // Only the leader learns of other obstacles, such as a full disk or an older release.
        Rejoin::Due => (
            format!("{lost}, and is about to be replaced"),
            remedy!("{wait}; if no copy begins within a minute, {replace} says why", replace),
        ),
        Rejoin::After(other) => (
            format!("{lost}, and is replaced after member {other}"),
            remedy!("wait; if member {other} stays away, run {replace}", replace),
        ),
        Rejoin::CatchingUp => (format!("{lost}, and is copying that of the others"), wait.into()),
        Rejoin::NotAsked => (lost, remedy!("run {replace}", replace)),
        Rejoin::EmptyAgain => (
            format!("{lost} for the second time within an hour, and waits for a person"),
            remedy!(
                "make sure that its data directory is on a persistent volume; then run {replace}",
                replace
            ),
        ),
        Rejoin::OldVolume => {
            let trouble = raft::Trouble::Superseded { member };
            let mut remedy = remedy_of(&trouble, verdict);
            // Its newest volume may bring the quorum back, but nothing can replace it before.
            if quorum::is_missing(verdict) {
                remedy = verdict.pod().map_or_else(
                    || "start it on its newest volume".into(),
                    |pod| pod.newest_volume(member),
                );
            }
            return verdict.add(Reason::MemberAway, || (trouble.cause(), remedy));
        }
    };
    // Scripts and alerts know by `member_away` that a member does not follow the log.
    let reason = if rejoin == Rejoin::CatchingUp { Reason::Learner } else { Reason::MemberAway };
    needing_quorum(reason, text, remedy, verdict);
}

/// Raising it further than is needed is a person's decision, since it ends the way back.
pub(super) fn level(state: &State, answers: &Answers, verdict: &mut Verdict) {
    let level = state.level();
    // The leader raises a group in which nothing has happened yet.
    if state.is_untouched() {
        return;
    }
    if level < SERVED {
        verdict.add(Reason::LevelTooLow, || too_low(level, &answers.probed));
    } else if let Some((member, known)) = answers.probed.older.first_key_value() {
        let text = format!("member {member} still runs {}", raft::release_of(*known));
        let remedy = "finish the upgrade, one member at a time";
        verdict.add(Reason::UpgradeUnfinished, || (text, remedy));
    } else if let Some(known) = answers.probed.known_level.filter(|it| *it > level) {
        let text = format!(
            "the group is at level {level}, and all members know level {known}; until then, \
             {LEVEL_LACKS}"
        );
        let remedy = remedy!(
            "once you will not roll back any more, run {raise}",
            raise = command!("quorate member raise-level {}", known)
        );
        verdict.add(Reason::LevelCanRise, || (text, remedy));
    }
}

/// Below the level that keeps the time of day, log time passes for it.
pub(super) fn log_time(core: &Core, state: &State, verdict: &mut Verdict) {
    // A follower knows only the time of the last entry.
    let of_last_entry = wall_ms().checked_signed_diff(state.now().0).map(|it| it.min(0));
    let offset_ms = core.clock.offset_ms().or(of_last_entry).unwrap_or(0);
    if state.level() < TIME_OF_DAY && offset_ms.unsigned_abs() > SKEW_MS {
        let how = if offset_ms < 0 { "ahead of" } else { "behind" };
        let text = format!(
            "log time is {} s {how} the clock, so a time given to `--at`, `--to` or `--since` \
             leads to the wrong moment",
            offset_ms.unsigned_abs() / 1_000
        );
        let remedy = remedy!(
            "name moments by their revision; once all members run this release, run {raise}",
            raise = command!("quorate member raise-level {}", TIME_OF_DAY)
        );
        verdict.add(Reason::LogTimeOff, || (text, remedy));
    }
}

fn too_low(level: u32, probed: &raft::Probed) -> (String, Remedy) {
    let text =
        format!("the group is at level {level}, and this release serves from level {SERVED}");
    let Some((member, known)) = probed.older.iter().min_by_key(|(_, known)| **known) else {
        let remedy = "start a majority of the members on this release, which then raises it";
        return (text, remedy.into());
    };
    let remedy = match *known {
        SERVED.. => {
            remedy!(
                "run {raise}, and go on with the upgrade",
                raise = command!("quorate member raise-level {}", SERVED)
            )
        }
        _ => remedy!("stop member {member}, and start it on this release"),
    };
    (format!("{text}; member {member} runs {}", raft::release_of(*known)), remedy)
}

fn lagging(found: &[MemberWitness], verdict: &mut Verdict) {
    let applied = || found.iter().filter_map(|found| Some((found.member, found.applied?)));
    let newest = applied().map(|(_, applied)| applied).max().unwrap_or_default();
    for (member, applied) in applied() {
        let behind = newest.saturating_sub(applied);
        if behind > LAG_ENTRIES_MAX {
            let remedy = "wait while the number falls; otherwise look at its disk, processor \
                and network";
            let text = format!("member {member} is {behind} entries behind");
            needing_quorum(Reason::MemberLags, text, remedy.into(), verdict);
        }
    }
}
