//! Takes the steps that `decide` chooses, one at a time, with a new look before each.

use std::time::Duration;

use client::proto::ChangeMembersRequest;
use client::proto::change_members_request::Change;
use console::{Code, Failure};
use tokio::time::sleep;

use crate::api::{Kind, number};
use crate::decide::{self, Step};
use crate::observe::Picture;
use crate::release::Release;

/// Clients connect again after pauses of their own, and need a member left when the next stops.
const SETTLE: Duration = Duration::from_secs(10);
const RESTORE: &str = "to restore one, see \"Restore\" in docs/kubernetes.md";

/// What it means that no pod has data.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum IfEmpty {
    /// The members wait for a person.
    Accept,
    /// Another job is about to found the group.
    Wait,
}

/// Adds and removes members, and restarts in turn the pods of an older template. Returns whether
/// there is a group.
///
/// # Errors
/// With the reason why the next step is not safe, if that does not pass.
pub async fn run(release: &Release<'_>, if_empty: IfEmpty) -> Result<bool, Failure> {
    let has_group = pursue(release, decide::roll_out, if_empty).await?;
    release.say(&match has_group {
        true => format!("all {} pods are up to date, ready and voters", release.members),
        false => format!("all pods are up to date, but there is no group; {RESTORE}"),
    });
    Ok(has_group)
}

/// Before Helm lowers the number of pods: removes their members from the group.
///
/// # Errors
/// When the members that are to stay are not sound.
pub async fn shrink(release: &Release<'_>) -> Result<(), Failure> {
    let set = release.api.get(Kind::StatefulSet, &release.name).await?;
    if set.is_some_and(|set| number(&set, "/spec/replicas") > release.members) {
        pursue(release, decide::shrink, IfEmpty::Accept).await?;
    }
    Ok(())
}

async fn pursue(
    release: &Release<'_>,
    decide: fn(&Picture) -> Step,
    if_empty: IfEmpty,
) -> Result<bool, Failure> {
    let (mut wait, mut is_settled) = (release.wait(), true);
    loop {
        let picture = match Picture::take(release).await {
            Ok(picture) => picture,
            Err(failure) => {
                wait.after(failure).await?;
                continue;
            }
        };
        let taken = match decide(&picture) {
            Step::Done => return Ok(true),
            Step::Fail(reason) => return Err(Failure::failed(reason)),
            Step::NoGroup { .. } if if_empty == IfEmpty::Accept => return Ok(false),
            Step::NoGroup { sees_backup: true } => {
                let reason = format!("no pod has data, but the bucket has a backup; {RESTORE}");
                return Err(Failure::new(Code::Conflict, reason));
            }
            Step::NoGroup { sees_backup: false } => {
                Err(Failure::failed("no pod has data, and no group was founded or restored"))
            }
            Step::Wait(reason) => Err(Failure::failed(reason)),
            Step::Restart(_) if !is_settled => {
                release.say("giving clients time to connect again");
                sleep(SETTLE).await;
                is_settled = true;
                continue;
            }
            Step::Restart(member) => {
                delete(release, &picture, member, "the group can spare it").await
            }
            Step::Replace(member) => delete(release, &picture, member, "it is down").await,
            Step::Add(member) => add(release, member).await,
            Step::Remove(member) => remove(release, member).await,
        };
        match taken {
            Ok(()) => wait = release.wait(),
            Err(failure) => wait.after(failure).await?,
        }
        is_settled = false;
    }
}

async fn delete(
    release: &Release<'_>,
    picture: &Picture,
    member: u64,
    why: &str,
) -> Result<(), Failure> {
    for pod in picture.seats.iter().filter(|it| it.member == member).flat_map(|it| &it.pod) {
        release.api.delete(Kind::Pod, &pod.object).await?;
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

async fn remove(release: &Release<'_>, member: u64) -> Result<(), Failure> {
    change(release, Change::Remove(member)).await?;
    release.say(&format!("removed member {member}"));
    // On its old data it could not be added again.
    release.delete_claim(member).await
}

/// Returns the voters.
async fn change(release: &Release<'_>, change: Change) -> Result<Vec<u64>, Failure> {
    let request = ChangeMembersRequest { change: Some(change), ..Default::default() };
    Ok(release.operator()?.change_members(request).await?.voters)
}
