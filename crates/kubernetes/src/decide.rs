//! Chooses the next step from one picture of a release. Pure: `observe` takes the picture, and
//! `rollout` the step.

use console::roll::{Roll, Standing};
use remedy::command;

use crate::observe::{Data, Picture, Seat};

#[cfg(test)]
mod tests;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Step {
    Done,
    /// Every pod is current, and none has data.
    NoGroup,
    /// Delete the pod of a member that does the group no service now.
    Replace(u64),
    /// Evict the pod of a member that the group can spare.
    Restart(u64),
    Add(u64),
    Remove(u64),
    Wait(String),
    Fail(String),
}

/// Towards a group of one voter for each seat, all of them sound and in current pods.
pub(crate) fn roll_out(picture: &Picture) -> Step {
    let Picture { seats, roll, surplus } = picture;
    if let Some(step) = revive(picture) {
        return step;
    }
    let roll = match roll {
        Ok(roll) => roll,
        Err(reason) => return without_quorum(seats, reason),
    };
    if let Some(seat) = seats.iter().find(|seat| may_join(seat, roll.get(seat.member))) {
        return Step::Add(seat.member);
    }
    let troubled = Vec::from_iter(seats.iter().filter(|seat| trouble(seat, roll).is_some()));
    let next = match (troubled.first(), surplus.last()) {
        (None, Some(member)) => return Step::Remove(*member),
        // The leader goes last, so that it has to hand over only once.
        (None, None) => {
            seats.iter().filter(|seat| is_stale(seat)).min_by_key(|seat| seat.member == roll.leader)
        }
        // It runs but does not serve, and the new template may be the remedy.
        (Some(first), _) if troubled.iter().all(|it| is_stale(it) && !is_ready(it)) => Some(*first),
        // Five voters could spare another, but a template that breaks one pod would break it too.
        (Some(_), _) => return Step::Wait(troubles(seats, roll)),
    };
    match next.map(|seat| (seat.member, roll.may_stop(seat.member))) {
        None => Step::Done,
        Some((member, Ok(()))) => Step::Restart(member),
        Some((_, Err(refusal))) => Step::Wait(refusal.reason().unwrap_or_default().to_owned()),
    }
}

/// Towards pods that all answer, as those must that are to begin a group. It stops no member that
/// serves.
pub(crate) fn gather(picture: &Picture) -> Step {
    revive(picture).unwrap_or_else(|| {
        let absent = Vec::from_iter(picture.seats.iter().filter_map(absence));
        if absent.is_empty() { Step::Done } else { Step::Wait(absent.join("; ")) }
    })
}

/// The same, but only until it is known whether any of them has data.
pub(crate) fn survey(picture: &Picture) -> Step {
    if picture.group().is_some() { Step::Done } else { gather(picture) }
}

/// Towards a group without the members whose pods are about to go. It touches no pod.
pub(crate) fn shrink(Picture { seats, roll, surplus }: &Picture) -> Step {
    match (roll, surplus.last()) {
        (Err(reason), _) => without_quorum(seats, reason),
        (Ok(_), None) => Step::Done,
        (Ok(roll), Some(member)) => match troubles(seats, roll) {
            reasons if reasons.is_empty() => Step::Remove(*member),
            reasons => Step::Wait(reasons),
        },
    }
}

/// What a pod that is down needs, before anything else is done.
fn revive(Picture { seats, roll, .. }: &Picture) -> Option<Step> {
    if let Some(seat) = seats.iter().find(|seat| is_stale_and_down(seat, roll.as_ref().ok())) {
        return Some(Step::Replace(seat.member));
    }
    let crashes = |seat: &&Seat| {
        seat.pod
            .as_ref()
            .is_some_and(|pod| pod.is_current && pod.keeps_crashing && !pod.is_terminating)
    };
    let reason = seats.iter().find(crashes).and_then(absence)?;
    Some(Step::Fail(format!("{reason}. No further pod is restarted")))
}

fn without_quorum(seats: &[Seat], reason: &str) -> Step {
    let absent = Vec::from_iter(seats.iter().filter_map(absence));
    if absent.is_empty() && seats.iter().all(Seat::is_empty) {
        return Step::NoGroup;
    }
    let empty =
        seats.iter().filter(|seat| seat.is_empty() && seats.iter().any(|it| it.group().is_some()));
    let empty = empty.map(|seat| format!("pod {} has no data", seat.pod_name));
    Step::Wait(
        Vec::from_iter(absent.into_iter().chain(empty).chain([reason.to_owned()])).join("; "),
    )
}

fn is_stale(seat: &Seat) -> bool {
    seat.pod.as_ref().is_some_and(|pod| !pod.is_current && !pod.is_terminating)
}

fn is_ready(seat: &Seat) -> bool {
    seat.pod.as_ref().is_some_and(|pod| pod.is_ready)
}

fn is_stale_and_down(seat: &Seat, roll: Option<&Roll>) -> bool {
    let standing = roll.and_then(|roll| roll.get(seat.member));
    // An upgrade has removed this member, and then failed before its pod was gone.
    if seat.claim_is_deleted && roll.is_some() && standing.is_none() {
        return seat.pod.as_ref().is_some_and(|pod| !pod.is_terminating);
    }
    // The job alone may be unable to reach a member, so the kubelet and the group must agree.
    let is_silent =
        matches!(seat.data, Data::Unknown(_)) && !standing.is_some_and(|it| it.reachable);
    is_stale(seat) && !is_ready(seat) && (seat.is_empty() || is_silent)
}

fn may_join(seat: &Seat, standing: Option<&Standing>) -> bool {
    absence(seat).is_none()
        && standing.map_or(seat.is_empty(), |it| !it.voter && seat.group().is_some())
}

fn troubles(seats: &[Seat], roll: &Roll) -> String {
    Vec::from_iter(seats.iter().filter_map(|seat| trouble(seat, roll))).join("; ")
}

/// Why this seat does not have a sound voter in a ready pod.
fn trouble(seat: &Seat, roll: &Roll) -> Option<String> {
    let (member, pod) = (seat.member, &seat.pod_name);
    absence(seat).or_else(|| match roll.get(member) {
        None if seat.is_empty() => Some(format!("pod {pod} is not a member yet")),
        None => Some(format!(
            "pod {pod} has data, but is not a member: to add it anew, delete the claim data-{pod} \
             and then the pod"
        )),
        Some(_) if seat.is_empty() => Some(format!(
            "pod {pod} has lost its data: if it does not rejoin, run {} in another pod",
            command!("quorate member replace {}", member)
        )),
        Some(Standing { trouble: Some(why), .. }) => Some(format!("member {member} {why}")),
        Some(Standing { voter: false, .. }) => Some(format!("member {member} does not vote yet")),
        Some(_) => (!is_ready(seat)).then(|| format!("pod {pod} is not ready")),
    })
}

/// Why no process answers for this seat.
fn absence(seat: &Seat) -> Option<String> {
    let name = &seat.pod_name;
    let Some(pod) = &seat.pod else { return Some(format!("pod {name} does not exist")) };
    match (&pod.obstacle, &seat.data) {
        _ if pod.is_terminating => Some(format!(
            "pod {name} is terminating (if its node is off for good, run {})",
            command!("kubectl delete pod {} --force", name)
        )),
        (Some(why), _) => Some(format!("pod {name} does not run: {why}")),
        (None, Data::Unknown(why)) => Some(format!("pod {name} does not answer: {why}")),
        (None, _) => None,
    }
}
