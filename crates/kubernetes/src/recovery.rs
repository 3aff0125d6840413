//! What a recovery from a lost quorum needs of Kubernetes. Helm stops the pods, `restore` recovers
//! the survivor, and `rollout` adds the other members again.

use std::time::Duration;

use client::proto::{Consistency, GetStatusRequest, ReadOptions};
use console::{Code, Failure};
use tokio::time::Instant;

use crate::api::{Kind, is_finished};
use crate::observe::{Data, Picture, Seat};
use crate::release::{MEMBERS_MAX, Release};

/// The name of a new pod may lead to its predecessor for as long as DNS records last, often 30 s.
const NAME_WAIT: Duration = Duration::from_secs(45);

/// Before the pods are stopped, while they can still be compared.
///
/// # Errors
/// When the group has a quorum, or this member is not the best one to recover from.
pub async fn check(release: &Release<'_>, survivor: u64) -> Result<(), Failure> {
    let refuse =
        |why: String| Err(Failure::new(Code::Conflict, format!("{why}: no pod was stopped")));
    let get =
        async |kind, name| release.patiently(async || release.api.get(kind, name).await).await;
    let claim = release.claim(survivor);
    if get(Kind::Claim, &claim).await?.is_none() {
        return refuse(format!("there is no claim {claim}"));
    }
    // The release was uninstalled, so there is nothing to stop or compare.
    if get(Kind::StatefulSet, &release.name).await?.is_none() {
        return Ok(());
    }
    let (mut wait, began) = (release.wait(), Instant::now());
    let seats = loop {
        let Picture { seats, roll, .. } =
            release.patiently(async || Picture::take(release).await).await?;
        if roll.is_ok() {
            return refuse("the group has a quorum, and needs no recovery".to_owned());
        }
        // An election, or a job that cannot reach the members, also looks like a lost quorum.
        let ready = seats.iter().find(|seat| seat.pod.as_ref().is_some_and(|pod| pod.is_ready));
        let silent = seats.iter().find(|seat| is_silent(seat));
        match (ready, silent) {
            (Some(seat), _) => {
                wait.because(&format!("pod {} is still ready", seat.pod_name)).await?
            }
            (None, Some(seat)) if began.elapsed() < NAME_WAIT => {
                wait.because(&format!("pod {} runs, but does not answer", seat.pod_name)).await?;
            }
            (None, _) => break seats,
        }
    };
    for seat in seats.iter().filter(|seat| is_silent(seat)) {
        release
            .say(&format!("warning: pod {} does not answer, and is not compared", seat.pod_name));
    }
    if seats.iter().any(|seat| seat.member == survivor && seat.is_empty()) {
        return refuse(format!("pod {} has no data", release.pod(survivor)));
    }
    let (operator, mut ends) = (release.operator()?, Vec::new());
    for seat in seats.iter().filter(|seat| seat.group().is_some()) {
        let read = Some(ReadOptions { consistency: Consistency::Stale.into(), min_revision: 0 });
        let one = operator.pinned(&release.address(seat.member).client_address)?;
        let status = one.get_status(GetStatusRequest { read }).await?;
        ends.push((seat.member, (status.committed_index, status.last_log_index)));
    }
    match better_survivor(&ends, survivor) {
        Some(other) => refuse(format!("member {other} has more of the log, so recover from that")),
        None => Ok(()),
    }
}

/// Waits until the survivor has let go of its directory.
///
/// # Errors
/// When its pod stays.
pub async fn until_stopped(release: &Release<'_>, survivor: u64) -> Result<(), Failure> {
    let pod = release.pod(survivor);
    release.until_gone(Kind::Pod, &pod, &format!("pod {pod} has not stopped")).await
}

/// Deletes the finished job of a recovery. Kubernetes keeps a claim while any pod names it, so the
/// survivor could not be given a new volume.
///
/// # Errors
/// When Kubernetes refuses.
pub async fn clear(release: &Release<'_>, job: &str) -> Result<(), Failure> {
    let found = release.api.get(Kind::Job, job).await?;
    match found.filter(is_finished) {
        Some(job) => release.api.delete(Kind::Job, &job).await,
        None => Ok(()),
    }
}

/// Deletes the other members' claims, on which they could form the old group again. Unless
/// `is_confirmed`, it only names them.
///
/// # Errors
/// When Kubernetes refuses.
pub async fn drop_others(
    release: &Release<'_>,
    survivor: u64,
    is_confirmed: bool,
) -> Result<(), Failure> {
    for member in (1..=MEMBERS_MAX).filter(|member| *member != survivor) {
        let claim = release.claim(member);
        if is_confirmed {
            release.delete_claim(member).await?;
        } else if release.api.get(Kind::Claim, &claim).await?.is_some() {
            release.say(&format!("the recovery would delete the claim {claim}"));
        }
    }
    Ok(())
}

fn is_silent(seat: &Seat) -> bool {
    let runs = seat.pod.as_ref().is_some_and(|pod| pod.obstacle.is_none() && !pod.is_terminating);
    runs && matches!(seat.data, Data::Unknown(_))
}

/// `ends` has the committed and the last index of each member that answers with data. The first
/// counts more: the log of a former leader may have a long end that nobody acknowledged.
fn better_survivor(ends: &[(u64, (u64, u64))], survivor: u64) -> Option<u64> {
    let (_, own) = ends.iter().find(|(member, _)| *member == survivor)?;
    ends.iter().filter(|(_, end)| end > own).max_by_key(|(_, end)| end).map(|(member, _)| *member)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_survivor_is_refused_only_for_one_that_is_known_to_have_more() {
        assert_eq!(better_survivor(&[(1, (7, 7)), (2, (7, 9)), (3, (7, 8))], 1), Some(2));
        assert_eq!(better_survivor(&[(1, (9, 9)), (2, (9, 9)), (3, (5, 20))], 1), None);
        assert_eq!(better_survivor(&[(2, (9, 9))], 1), None);
    }
}
