//! Findings about disks that do not complete a sync, or lately did not.

use proto::raft::v1::DiskStall;
use raft::PeerStatus;
use remedy::remedy;

use super::findings::Verdict;
use super::members::Answers;
use super::reasons::group::Reason;

/// A stall that is over is noted if etcd clients' writes timed out in it.
const NOTED_FROM_MS: u64 = 5_000;
const NOTED_FOR_MS: u64 = 600_000;

const REMEDY: &str = "check that device (`iostat -x 1`, `dmesg`), its I/O limits and what else \
    writes to it";

/// To be called once the verdict says whether the asked member works.
pub(super) fn judge(seats: &[PeerStatus], answers: &Answers, verdict: &mut Verdict) {
    let writes_wait = !majority_syncs(seats, answers) || super::commits::is_stalled(answers);
    let is_grave =
        writes_wait || verdict.count(Reason::NoQuorum) + verdict.count(Reason::NotCaughtUp) > 0;
    let reason = if is_grave { Reason::DiskStalled } else { Reason::MemberDiskStalled };
    for (member, DiskStall { data_dir, lasted_ms, ended_ago_ms }) in &answers.probed.disk_stalls {
        let disk = format!("the disk of member {member} ({data_dir})");
        let lasted_s = lasted_ms / 1_000;
        match ended_ago_ms {
            None => verdict.add(reason, || {
                let so = if writes_wait { "writes are blocked" } else { "a majority still syncs" };
                let remedy = remedy!("{REMEDY}; do not restart members, they resume by themselves");
                (format!("{disk} has been stalled for {lasted_s} s: {so}"), remedy)
            }),
            Some(ago_ms) if *lasted_ms >= NOTED_FROM_MS && *ago_ms < NOTED_FOR_MS => {
                let text = format!("{disk} stalled for {lasted_s} s, {} s ago", ago_ms / 1_000);
                verdict.add(Reason::DiskWasStalled, || (text, REMEDY));
            }
            Some(_) => {}
        }
    }
}

pub(super) fn majority_syncs(seats: &[PeerStatus], answers: &Answers) -> bool {
    let syncs = |member: &u64| {
        answers.probed.disk_stalls.get(member).is_none_or(|stall| stall.ended_ago_ms.is_some())
            && answers.witnesses.iter().any(|it| it.member == *member && it.error.is_none())
    };
    let voters = seats.iter().filter(|seat| seat.voter).map(|seat| seat.member.member);
    voters.clone().filter(syncs).count() > voters.count() / 2
}
