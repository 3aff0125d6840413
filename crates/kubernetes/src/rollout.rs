//! Takes the steps that `decide` chooses, one at a time, with a new look before each.

use std::time::Duration;

use client::proto::ChangeMembersRequest;
use client::proto::change_members_request::Change;
use console::{Code, Failure};
use tokio::time::sleep;

use crate::api::{Kind, annotation, number};
use crate::decide::{self, Step};
use crate::observe::{Picture, Seat};
use crate::release::{MEMBERS_MAX, Release};

/// Clients connect again after pauses of their own, and need a member left when the next stops.
const SETTLE: Duration = Duration::from_secs(10);
/// On the StatefulSet: how many members the chart has asked for.
const MEMBERS: &str = "quorate/members";
/// On a claim: the group from which a job has begun to remove its member.
const LEAVING: &str = "quorate/leaving";

/// Adds and removes members, and restarts in turn the pods of an older template. Returns whether
/// there is a group.
///
/// # Errors
/// With the reason why the next step is not safe, if that does not pass.
pub async fn run(release: &Release<'_>) -> Result<bool, Failure> {
    let picture = pursue(release, decide::roll_out).await?;
    release.say(&match picture.group().is_some() {
        true => format!("all {} pods are up to date, ready and voters", release.members),
        false => "all pods are up to date, but there is no group; to restore one, see \"Restore\" \
            in docs/kubernetes.md"
            .to_owned(),
    });
    Ok(picture.group().is_some())
}

/// Before the number of pods is lowered: removes their members from the group.
///
/// # Errors
/// When the members that are to stay are not sound, or a person has added the others.
pub async fn shrink(release: &Release<'_>) -> Result<(), Failure> {
    let name = &release.name;
    let set = release.patiently(async || release.api.get(Kind::StatefulSet, name).await).await?;
    let Some(set) = set else { return Ok(()) };
    let pods = number(&set, "/spec/replicas");
    if pods <= release.members {
        return Ok(());
    }
    if annotation(&set, MEMBERS) != Some(&pods.to_string()) {
        let reason = format!(
            "StatefulSet {name} was scaled to {pods} by hand: set members={pods}, or \
             automation.enabled=false"
        );
        return Err(Failure::new(Code::Conflict, reason));
    }
    pursue(release, decide::shrink).await.map(drop)
}

/// Returns the picture in which nothing was left to do.
pub(crate) async fn pursue(
    release: &Release<'_>,
    decide: fn(&Picture) -> Step,
) -> Result<Picture, Failure> {
    let (mut wait, mut is_settled) = (release.wait(), false);
    loop {
        let picture = match look(release).await {
            Ok(picture) => picture,
            Err(failure) => {
                wait.after(failure).await?;
                continue;
            }
        };
        let taken = match decide(&picture) {
            Step::Done | Step::NoGroup => return Ok(picture),
            Step::Fail(reason) => return Err(Failure::failed(reason)),
            Step::Wait(reason) => {
                is_settled = false;
                Err(Failure::failed(reason))
            }
            // Also before the first: a job that was cut short may just have restarted a pod.
            Step::Restart(_) if !is_settled && picture.seats.iter().any(Seat::is_current) => {
                release.say("giving clients time to connect again");
                sleep(SETTLE).await;
                is_settled = true;
                continue;
            }
            Step::Restart(member) => {
                restart(release, &picture, member, "the group can spare it").await
            }
            Step::Replace(member) => restart(release, &picture, member, "it is down").await,
            Step::Add(member) => add(release, member).await,
            Step::Remove(member) => remove(release, &picture, member).await,
        };
        match taken {
            Ok(()) => (wait, is_settled) = (release.wait(), false),
            Err(failure) => wait.after(failure).await?,
        }
    }
}

async fn restart(
    release: &Release<'_>,
    picture: &Picture,
    member: u64,
    why: &str,
) -> Result<(), Failure> {
    for pod in picture.seats.iter().filter(|it| it.member == member).flat_map(|it| &it.pod) {
        // The budget already counts a pod that is not ready as gone, and still refuses its eviction
        // while another is down too. Then no template could mend the two.
        match pod.is_ready {
            true => release.api.evict(&pod.object).await?,
            false => release.api.delete(Kind::Pod, &pod.object).await?,
        }
        release.say(&format!("restarting pod {}: {why}", release.pod(member)));
    }
    Ok(())
}

async fn add(release: &Release<'_>, member: u64) -> Result<(), Failure> {
    if !change(release, Change::Add(release.address(member))).await?.contains(&member) {
        return Err(Failure::failed(format!("member {member} has not caught up")));
    }
    release.say(&format!("added member {member}"));
    Ok(())
}

/// On its old data the member could not be added again. Its claim is marked first, so that a later
/// job can tell it from one that holds the last copy of another group.
async fn remove(release: &Release<'_>, picture: &Picture, member: u64) -> Result<(), Failure> {
    if let Some(claim) = release.api.get(Kind::Claim, &release.claim(member)).await? {
        release.api.annotate(Kind::Claim, &claim, LEAVING, picture.group()).await?;
    }
    change(release, Change::Remove(member)).await?;
    release.say(&format!("removed member {member}"));
    release.delete_claim(member).await
}

/// Takes a picture, and finishes a removal that was cut short before the claim was deleted.
async fn look(release: &Release<'_>) -> Result<Picture, Failure> {
    let picture = Picture::take(release).await?;
    let (Ok(roll), Some(group)) = (&picture.roll, picture.group()) else { return Ok(picture) };
    for member in (1..=MEMBERS_MAX).filter(|member| roll.get(*member).is_none()) {
        let claim = release.api.get(Kind::Claim, &release.claim(member)).await?;
        if claim.is_some_and(|it| annotation(&it, LEAVING) == Some(group)) {
            release.delete_claim(member).await?;
        }
    }
    Ok(picture)
}

/// Returns the voters.
async fn change(release: &Release<'_>, change: Change) -> Result<Vec<u64>, Failure> {
    let request = ChangeMembersRequest { change: Some(change), ..Default::default() };
    Ok(release.operator()?.change_members(request).await?.voters)
}
