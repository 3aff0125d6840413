//! Findings about a group that has a leader and still commits nothing, and the links that may be
//! the reason.

use std::time::Duration;

use raft::PeerStatus;

use super::findings::Verdict;
use super::members::Answers;
use super::reasons::group::Reason;

/// With the time that a follower takes to hear of it, this stays below etcd clients' 5 s.
const STALLED_FROM: Duration = Duration::from_secs(3);
/// Up to this round trip a link does not keep a group from writing.
const ROUND_TRIP_MAX_MS: u64 = 250;

pub(super) fn is_stalled(answers: &Answers) -> bool {
    answers.probed.commit_wait >= STALLED_FROM
}

/// To be called once the verdict has the stalled disks.
pub(super) fn judge(seats: &[PeerStatus], answers: &Answers, verdict: &mut Verdict) {
    let blames_disks =
        verdict.count(Reason::DiskStalled) > 0 && !super::stalls::majority_syncs(seats, answers);
    if is_stalled(answers) && !blames_disks && verdict.count(Reason::NoQuorum) == 0 {
        verdict.add(Reason::CommitStalled, || waiting(seats, answers));
    }
    // In a group that writes, a link is down after every restart for a moment, and harms nobody.
    if is_stalled(answers) || verdict.count(Reason::NoQuorum) > 0 {
        links(answers, verdict);
    }
}

fn waiting(seats: &[PeerStatus], answers: &Answers) -> (String, &'static str) {
    let voters = seats.iter().filter(|seat| seat.voter).map(|seat| seat.member.member);
    let (holding, lacking): (Vec<u64>, Vec<u64>) =
        voters.partition(|member| answers.probed.holders.contains(member));
    let waited =
        format!("writes have waited {} s for a majority", answers.probed.commit_wait.as_secs());
    if holding.len() > lacking.len() {
        let text =
            format!("{waited}: {} received them, but too few have confirmed", named(&holding));
        (text, "check the speed and the free space of those disks, and the links to the leader")
    } else {
        let text = format!("{waited}: they have not reached {}", named(&lacking));
        (text, "check the bandwidth, packet loss and MTU of the links from the leader")
    }
}

fn links(answers: &Answers, verdict: &mut Verdict) {
    let all = &answers.probed.links;
    for (from, links) in all {
        // One that nobody reaches is reported as away.
        let down = links.iter().filter(|it| it.round_trip_us.is_none()).map(|it| it.to);
        let down: Vec<u64> =
            down.filter(|to| all.contains_key(to) || is_reached(answers, *to)).collect();
        if !down.is_empty() {
            let text = format!("member {from} does not reach {}", named(&down));
            let remedy = "check the routes, firewalls and names between their peer addresses";
            verdict.add(Reason::LinkDown, || (text, remedy));
        }
        let round_trips = links.iter().filter_map(|it| Some((it.to, it.round_trip_us? / 1_000)));
        for (to, ms) in round_trips.filter(|(_, ms)| *ms > ROUND_TRIP_MAX_MS) {
            let text = format!("a round trip from member {from} to member {to} takes {ms} ms");
            let remedy = "look for congestion, or move the members closer together";
            verdict.add(Reason::LinkSlow, || (text, remedy));
        }
    }
}

/// Whether any member's last probe of this one was answered.
fn is_reached(answers: &Answers, member: u64) -> bool {
    answers.probed.links.values().flatten().any(|it| it.to == member && it.round_trip_us.is_some())
}

pub(super) fn named(members: &[u64]) -> String {
    let numbers: Vec<String> = members.iter().map(u64::to_string).collect();
    format!("member{} {}", if members.len() == 1 { "" } else { "s" }, numbers.join(", "))
}
