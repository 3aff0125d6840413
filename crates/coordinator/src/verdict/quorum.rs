//! The finding that there is no quorum, and whether one can form again. Until one does, its remedy
//! is the only one: nothing rejoins, and no command changes the members.

use raft::{PeerStatus, Probed, Rejoin};
use remedy::{Remedy, command, remedy};

use super::commits::named;
use super::findings::Verdict;
use super::reasons::Definition;
use super::reasons::group::Reason;
use crate::Core;

const NONE: &str = "there is no leader with a quorum";
/// The remedy of every finding that only a quorum can mend.
pub(super) const COMES_FIRST: &str = "none until there is a quorum";

/// `unconfirmed`: why no quorum confirmed the view, if one was asked to.
pub(super) fn judge(
    core: &Core,
    status: &raft::Status,
    probed: &Probed,
    unconfirmed: Option<&str>,
    verdict: &mut Verdict,
) {
    let (member, is_writable) = (status.member, core.readiness().writable);
    let lost = lost_for_good(&status.members, probed);
    let (text, remedy) = match (unconfirmed, lost) {
        (None, _) if is_writable => return,
        (_, Some(lost)) => (
            format!("{NONE}, and none can form without the lost data of {}", named(&lost)),
            remedy!(
                "{recover}; but if one of those volumes can be brought back, start its member on \
                 it instead, which loses nothing",
                recover = recovery(core, member)
            ),
        ),
        (Some(why), None) if is_writable => (
            format!("no quorum answered: {why}"),
            "ask again; if it lasts, look at the disks and the network of the members".into(),
        ),
        // The others may well have one: to follow it, this member has to store a vote.
        _ if core.raft.disk_stall().is_some() && core.raft.place().leader.is_none() => (
            format!("member {member} knows no leader while its disk is stalled"),
            "ask another member".into(),
        ),
        _ => {
            let mend = "start the members that are down, or fix the network; only if most are";
            let mend = core.pod.as_ref().map_or_else(|| mend.into(), super::Pod::bring_back);
            (
                NONE.into(),
                remedy!("{mend} lost for good, {recover}", mend, recover = recovery(core, member)),
            )
        }
    };
    verdict.add(Reason::NoQuorum, || (text, remedy));
}

/// What of the remedy of a finding can be done now.
pub(super) fn possible(remedy: Remedy, lacks_quorum: bool, reason: &'static Definition) -> Remedy {
    let is_blocked = lacks_quorum && reason != <&Definition>::from(Reason::NoQuorum);
    match remedy.without_quorum().filter(|_| is_blocked) {
        None => remedy,
        Some(first) if first.is_empty() => COMES_FIRST.into(),
        Some(first) => remedy!("{first}; the rest has to wait for a quorum", first),
    }
}

pub(super) fn is_missing(verdict: &Verdict) -> bool {
    verdict.count(Reason::NoQuorum) > 0
}

/// The voters that run without their data, if the others are no majority.
fn lost_for_good(seats: &[PeerStatus], probed: &Probed) -> Option<Vec<u64>> {
    let voters = seats.iter().filter(|seat| seat.voter).map(|seat| seat.member.member);
    let is_lost = |it: &u64| probed.rejoins.get(it).is_some_and(|it| *it != Rejoin::CatchingUp);
    let (lost, left): (Vec<u64>, Vec<u64>) = voters.partition(is_lost);
    (!lost.is_empty() && left.len() <= lost.len()).then_some(lost)
}

fn recovery(core: &Core, member: u64) -> Remedy {
    if let Some(pod) = &core.pod {
        return pod.recovery();
    }
    let dir = core.raft.data_dir();
    let dir = std::path::absolute(dir).unwrap_or_else(|_| dir.to_owned());
    remedy!(
        "stop Milvus and member {member}, and run {recover} on its machine",
        recover = command!("quorate member recover --data-dir {}", dir.display())
    )
}
