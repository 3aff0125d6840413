//! The verdict on the wire. It is made in `verdict`; a call never fails where a finding can be told
//! instead.

use std::time::Duration;

use coordinator::verdict::findings::{Finding, Verdict};
use coordinator::verdict::reasons::{Impact, Severity};
use coordinator::verdict::{self, members};
use proto::v1;
use raft::{ReadError, Trouble};
use remedy::Part;
use tokio::time::timeout;
use tonic::{Code, Status};

use crate::{ApiContext, local, past, status};

/// Longest wait for a quorum on short links: the group may have none.
const QUORUM_WAIT: Duration = Duration::from_secs(1);

/// Everything that was found.
///
/// # Errors
/// INVALID_ARGUMENT for options that are not permitted; NOT_LEADER if the leader was asked for.
pub async fn findings(
    api: &ApiContext,
    v1::ListFindingsRequest { read, at_ms }: v1::ListFindingsRequest,
) -> Result<v1::ListFindingsResponse, Status> {
    let (header, mut verdict) = judge(api, read.unwrap_or_default()).await?;
    if past::asked().is_some() {
        api.judge_time(at_ms, &mut verdict).await?;
    }
    let backup = verdict.backup.take().map(|backup| {
        let proto::members::Backup { location, timeline, lag_ms, through_ms, error, forks, .. } =
            backup;
        v1::BackupStatus { location, timeline, lag_ms, through_ms, error, forks }
    });
    let causes = verdict.causes().map(wire).chain(past::asked().map(|_| caveat())).collect();
    let findings =
        verdict.into_findings().map(wire).chain(past::asked().map(|_| caveat())).collect();
    let links = if past::asked().is_none() { links(api) } else { Vec::new() };
    Ok(v1::ListFindingsResponse { header: Some(header), findings, links, backup, causes })
}

fn links(api: &ApiContext) -> Vec<v1::MemberLink> {
    let all = api.core.raft.probed().links.into_iter().flat_map(|(from, links)| {
        links.into_iter().map(move |it| v1::MemberLink {
            from,
            to: it.to,
            round_trip_us: it.round_trip_us,
        })
    });
    all.collect()
}

/// The same in short.
///
/// # Errors
/// As [`findings`].
pub async fn check(
    api: &ApiContext,
    read: Option<v1::ReadOptions>,
) -> Result<v1::CheckHealthResponse, Status> {
    let (header, verdict) = judge(api, read.unwrap_or_default()).await?;
    let healthy = verdict.is_healthy();
    // Callers take any reason for a sign of ill health, so warnings alone are left out.
    let reasons = verdict.into_findings().filter(|_| !healthy).map(|found| found.text).collect();
    Ok(v1::CheckHealthResponse { header: Some(header), healthy, reasons })
}

async fn judge(
    api: &ApiContext,
    options: v1::ReadOptions,
) -> Result<(v1::ReadHeader, Verdict), Status> {
    if let Some(revision) = past::asked() {
        let (view, verdict) = api.verdict_at(revision).await?;
        return Ok((api.reads.header(&view), verdict));
    }
    // A read takes up to two round trips, and may first wait for the one before it.
    let longest = api.core.raft.links().values().filter_map(raft::Link::round_trip).max();
    let wait = QUORUM_WAIT + QUORUM_WAIT.min(longest.unwrap_or_default() * 4);
    let (view, answers) =
        tokio::join!(timeout(wait, api.reads.view(Some(&options))), members::ask(&api.core.raft));
    let for_leader =
        options.consistency() == v1::Consistency::Leader && api.core.readiness().writable;
    let for_others = for_leader || api.core.raft.trouble().as_ref().is_some_and(Trouble::is_final);
    let (view, failed) = match view.unwrap_or_else(|_| Err(status::read(&ReadError::Timeout))) {
        Ok(view) => (view, None),
        Err(status) if for_others || status.code() == Code::InvalidArgument => return Err(status),
        Err(status) => (api.core.views.now(), Some(status)),
    };
    let unconfirmed = failed.as_ref().map(Status::message);
    let verdict = verdict::judge(&api.core, &view, &answers, unconfirmed, local::check_age()).await;
    Ok((api.reads.header(&view), verdict))
}

fn caveat() -> v1::Finding {
    let text = "this is only what the history of that moment proves: members, disks and \
        certificates are not judged";
    v1::Finding {
        reason: "past".into(),
        severity: v1::Severity::Note.into(),
        text: text.into(),
        remedy: "`quorate events --notable` shows outages, leader changes and disk stalls".into(),
        ..Default::default()
    }
}

fn wire(Finding { reason, text, remedy }: Finding) -> v1::Finding {
    let severity = match reason.severity {
        Severity::Note => v1::Severity::Note,
        Severity::Warning => v1::Severity::Warning,
        Severity::Unwell => v1::Severity::Unwell,
        Severity::Damaged => v1::Severity::Damaged,
    };
    let impact = match reason.impact {
        None => v1::Impact::Unspecified,
        Some(Impact::MayFail) => v1::Impact::MayFail,
        Some(Impact::Fails) => v1::Impact::Fails,
    };
    let (subject, reason) = (reason.subject.name().to_owned(), reason.name.to_owned());
    let command = |it: &remedy::Command| v1::RemedyCommand {
        line: it.line(),
        words: it.words(),
        place: it.place().name().into(),
        needs_quorum: it.needs_quorum(),
        cost: it.cost().name().into(),
    };
    v1::Finding {
        reason,
        severity: severity.into(),
        text,
        remedy: remedy.to_string(),
        commands: remedy.commands().iter().map(command).collect(),
        subject,
        impact: impact.into(),
    }
}
