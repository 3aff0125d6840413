//! The one verdict on the group and what it serves: behind `health`, `status`, the metrics and
//! `/readyz?verbose`. Made when somebody asks, never by a timer. What cannot be asked is not well.

pub mod check;
mod commits;
pub mod findings;
pub mod invariants;
mod limits;
pub mod members;
pub mod pods;
mod quorum;
pub mod reasons;
mod security;
pub(crate) mod serving;
mod stalls;
pub mod survey;
mod waits;

use std::time::Duration;

use raft::MemberState;
use remedy::{command, remedy};

use self::check::Loads;
use self::findings::Verdict;
use self::pods::Pod;
use self::reasons::group::Reason;
use self::survey::Survey;
use crate::Core;
use crate::history::ended::EndedSessions;
use crate::leader::levels::is_too_low;
use crate::view::View;

/// Machines ask every few seconds: they get a check of the invariants that is up to this old.
const PROBED_CHECK_AGE: Duration = Duration::from_secs(60);

/// The verdict for machines: from what this member has applied, without waiting for a quorum.
pub async fn probed(core: &Core) -> Verdict {
    let answers = members::ask(&core.raft).await;
    judge(core, &core.views.now(), &answers, None, PROBED_CHECK_AGE).await
}

/// Judges everything. `unconfirmed`: why no quorum confirmed the view, if one was asked to.
pub async fn judge(
    core: &Core,
    view: &View,
    answers: &members::Answers,
    unconfirmed: Option<&str>,
    check_age: Duration,
) -> Verdict {
    let mut verdict = Verdict::in_pod(core.pod.clone());
    if let Some(trouble) = core.raft.trouble() {
        let remedy = members::remedy_of(&trouble, &verdict);
        verdict.add(Reason::MemberShutOut, || (trouble.cause(), remedy));
        if core.raft.place().leader.is_none() {
            // It hears nothing of its group, which may be well.
            return verdict;
        }
    }
    let status = core.raft.status();
    this_member(core, &status, &answers.probed, unconfirmed, &mut verdict);
    members::judge(&status.members, answers, &mut verdict);
    members::level(&view.state, answers, &mut verdict);
    members::log_time(core, &view.state, &mut verdict);
    limits::judge(core, &view.state, answers, &mut verdict).await;
    security::judge(&core.gate, &view.state, answers, &mut verdict);
    let mut loads_are_ours = true;
    for check in &core.checks {
        loads_are_ours &= check.judge(core, &view.state, &mut verdict).await == Loads::Ours;
    }
    if loads_are_ours {
        let summary = core.survey.lock().of(&view.state).clone();
        serving::loads(&view.state, &summary, core.time(view), &mut verdict);
    }
    if let Some(leader) = core.leading() {
        serving::demands(&view.state, &leader.demands, core.time(view), &mut verdict);
    }
    serving::unwatched(&view.state, &core.history, core.time(view), &mut verdict);
    serving::judge(&view.state, &core.history.ended, core.time(view), &mut verdict);
    for violation in core.invariants.violations(&view.state, check_age).await {
        let remedy = "keep copies of the data directories and report this; \
            docs/restore.md says how to form a group from a backup";
        verdict.add(Reason::InvariantBroken, || {
            (format!("an invariant does not hold: {violation}"), remedy)
        });
    }
    verdict
}

/// What a past state proves: nothing about members, disks or certificates.
pub async fn judge_past(core: &Core, view: &View, ended: &EndedSessions) -> Verdict {
    let (mut verdict, mut loads_are_ours) = (Verdict::default(), true);
    for check in &core.checks {
        loads_are_ours &= check.judge_past(core, view, &mut verdict).await == Loads::Ours;
    }
    if loads_are_ours {
        serving::loads(
            &view.state,
            Survey::default().of(&view.state),
            core.time(view),
            &mut verdict,
        );
    }
    serving::unwatched(&view.state, &core.history, core.time(view), &mut verdict);
    serving::judge(&view.state, ended, core.time(view), &mut verdict);
    verdict
}

/// Why the member that answers cannot do its work.
fn this_member(
    core: &Core,
    status: &raft::Status,
    probed: &raft::Probed,
    unconfirmed: Option<&str>,
    verdict: &mut Verdict,
) {
    let member = status.member;
    if status.cluster_id.is_none() {
        let raft::Member { peer_address, client_address, .. } = core.raft.advertised();
        let add = command!("quorate member add {}={},{}", member, peer_address, client_address);
        let remedy = verdict.pod().map(|pod| pod.no_group(&add)).unwrap_or_else(|| {
            remedy!(
                "to take it into a group that exists, run {add} against that group; if all members \
                 have lost their data, restore a backup as in docs/restore.md; to make a new one, \
                 run `quorate member bootstrap MEMBERS`, with each member as N=PEER,CLIENT",
                add
            )
        });
        verdict.add(Reason::NoGroup, || ("this coordinator belongs to no group yet", remedy));
        return;
    }
    quorum::judge(core, status, probed, unconfirmed, verdict);
    if status.state == MemberState::Suspect {
        let text = format!("another member says that the data of member {member} is wrong");
        members::differ(text, verdict);
    } else if !core.readiness().ready && !is_too_low(&core.raft) && !quorum::is_missing(verdict) {
        let remedy = "wait until it has heard a leader and applied the log, or ask another member";
        verdict.add(Reason::NotCaughtUp, || (format!("member {member} has not caught up"), remedy));
    }
}
