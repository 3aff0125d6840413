//! `health`, and the verdict as it and `status` show it and end with it. The coordinator judges.

use std::collections::BTreeSet;

use clap::Args;
use client::{Operator, proto};
use console::{Code, Failure, Global, Output, connect};
use serde::Serialize;

use crate::{milvus, spokesman};

/// The reason for a member that does not answer.
pub(crate) const MEMBER_AWAY: &str = "member_away";
const NEEDS_CONSENT: &str = "milvus_needs_consent";
const ROLE_MISSING: &str = "milvus_role_missing";
/// A round trip from which on all are shown unasked.
const LONG_LINK_US: u64 = 100_000;

/// Arguments of `health` and `status`.
#[derive(Debug, Args)]
pub(crate) struct Strictness {
    /// End with 6 on any warning too, such as a member that is away.
    #[arg(long)]
    pub(crate) strict: bool,
    /// Set if the addresses also lead to an older group, which the asked one may never meet.
    #[arg(skip)]
    pub(crate) mixed: Option<String>,
}

/// Arguments of `health`.
#[derive(Debug, Args)]
pub(crate) struct Health {
    #[command(flatten)]
    pub(crate) strictness: Strictness,
    /// Also exit with 6 if a Milvus has trouble with its processes, sessions, channels, checkpoints
    /// or segments, or if there is no Milvus.
    #[arg(long)]
    milvus: bool,
    /// Show the round trips between the members, even if all are below 100 ms.
    #[arg(long)]
    links: bool,
    /// Only ask whether the member that answers is ready. Needs no login: for a container's probe.
    #[arg(long, conflicts_with_all = ["strict", "milvus", "links"])]
    ready: bool,
}

/// The findings, gravest first, and the word for all of them.
#[derive(Debug, Serialize)]
pub(crate) struct Verdict {
    verdict: Grade,
    findings: Vec<Finding>,
    /// What is printed for people: one line for each cause.
    #[serde(skip)]
    causes: Vec<Finding>,
    #[serde(skip)]
    links: Vec<Link>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) backup: Option<crate::backup::Status>,
}

#[derive(Debug, Serialize)]
struct Link {
    from: u64,
    to: u64,
    round_trip_us: Option<u64>,
}

#[derive(Debug, Clone, Serialize)]
struct Finding {
    reason: String,
    severity: Grade,
    text: String,
    remedy: String,
    commands: Vec<RemedyCommand>,
}

#[derive(Debug, Clone, Serialize)]
struct RemedyCommand {
    line: String,
    words: Vec<String>,
    place: String,
    needs_quorum: bool,
    cost: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(into = "&str")]
enum Grade {
    Damaged,
    Unwell,
    Warning,
    Healthy,
    Note,
}

#[derive(Serialize)]
struct Shown<'a> {
    healthy: bool,
    reasons: Vec<String>,
    #[serde(flatten)]
    verdict: &'a Verdict,
    links: &'a [Link],
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    blind_spots: &'a BTreeSet<String>,
}

/// Shows the verdict and ends with its code.
pub(crate) async fn run(
    arguments: Health,
    global: &Global,
    output: &Output,
) -> Result<(), Failure> {
    if arguments.ready {
        return show_readiness(&connect(global)?, global, output).await;
    }
    let (operator, verdict) = Verdict::ask(global).await?;
    let mut verdict = verdict.with(&arguments.strictness);
    let mut blind_spots = BTreeSet::new();
    if arguments.milvus && verdict.verdict >= Grade::Warning {
        let described = milvus::describe(&operator, global).await?;
        // A loss says why there is no Milvus, and has the remedy.
        if described.clusters.is_empty() && !verdict.findings.iter().any(Finding::troubles_milvus) {
            let consent = verdict.findings.iter().find(|it| it.reason == NEEDS_CONSENT);
            let start = "start Milvus with this group in its etcd.endpoints; if Quorate holds it, \
                Milvus' log says what to do";
            verdict.add(Finding {
                reason: ROLE_MISSING.into(),
                severity: Grade::Note,
                text: described.remarks.join("; "),
                remedy: consent.map_or(start, |it| &it.remedy).into(),
                commands: consent.map(|it| it.commands.clone()).unwrap_or_default(),
            });
        } else {
            described.remarks.iter().for_each(|remark| output.note(remark));
            blind_spots.extend(described.clusters.into_iter().flat_map(|it| it.blind_spots));
        }
    }
    let counts = |it: &&Finding| arguments.milvus && it.troubles_milvus();
    let of_milvus = verdict.findings.iter().find(counts);
    let reasons = verdict.reasons();
    let shown = Shown {
        healthy: reasons.is_empty(),
        reasons,
        verdict: &verdict,
        links: &verdict.links,
        blind_spots: &blind_spots,
    };
    let head = of_milvus.map_or("healthy", |_| "the group is healthy, but Milvus is not");
    let is_long = |it: &Link| it.round_trip_us >= Some(LONG_LINK_US);
    let shows_links = arguments.links || verdict.links.iter().any(is_long);
    let links: String = verdict.links.iter().filter(|_| shows_links).map(Link::line).collect();
    output.show(&shown, |_| verdict.text_under(head) + &links)?;
    for spot in blind_spots.iter().filter(|_| !output.json()) {
        output.note(&format!("not checked: {spot}"));
    }
    verdict.end(|_| arguments.strictness.strict)?;
    of_milvus.map_or(Ok(()), |finding| Err(finding.failure(Code::Unhealthy)))
}

async fn show_readiness(
    operator: &Operator,
    global: &Global,
    output: &Output,
) -> Result<(), Failure> {
    if global.at_revision.is_some() {
        return Err(Failure::usage("--ready cannot be used with --at"));
    }
    if !operator.is_ready().await? {
        let reason = "the member is not ready; `quorate health` says why";
        return Err(Failure::new(Code::Unhealthy, reason));
    }
    output.show(&serde_json::json!({ "ready": true }), |_| String::from("ready"))
}

impl Link {
    fn line(&self) -> String {
        let time = self.round_trip_us.map(|us| format!("{}.{} ms", us / 1_000, us % 1_000 / 100));
        let (Self { from, to, .. }, time) = (self, time.as_deref().unwrap_or("no answer"));
        format!("\nround trip from member {from} to member {to}: {time}")
    }
}

impl Finding {
    fn troubles_milvus(&self) -> bool {
        server::manual::reasons().iter().any(|it| it.name == self.reason && it.impact.is_some())
    }

    fn failure(&self, code: Code) -> Failure {
        Failure::new(code, format!("{}: {}", self.text, self.remedy))
    }
}

impl Verdict {
    /// With a client that asks the member who gave it first.
    pub(crate) async fn ask(global: &Global) -> Result<(Operator, Self), Failure> {
        let (operator, answer) = spokesman::ask(global).await?;
        let link = |proto::MemberLink { from, to, round_trip_us }| Link { from, to, round_trip_us };
        let findings = answer.findings.into_iter().map(Finding::from).collect();
        let mut causes = Vec::from_iter(answer.causes.into_iter().map(Finding::from));
        causes.sort_by_key(|finding| finding.severity);
        let links = answer.links.into_iter().map(link).collect();
        let backup = answer.backup.map(Into::into);
        Ok((operator, Self { causes, links, backup, ..Self::of(findings) }))
    }

    /// Adds what the command has found by itself.
    pub(crate) fn with(mut self, arguments: &Strictness) -> Self {
        let Some(text) = arguments.mixed.clone() else { return self };
        self.add(Finding {
            reason: String::from("old_member_running"),
            severity: Grade::Unwell,
            text,
            remedy: String::from("leave one group behind these addresses: etcd clients use both"),
            commands: Vec::new(),
        });
        self
    }

    fn add(&mut self, finding: Finding) {
        self.verdict = self.verdict.min(finding.severity);
        if !self.causes.is_empty() {
            self.causes.push(finding.clone());
            self.causes.sort_by_key(|finding| finding.severity);
        }
        self.findings.push(finding);
        self.findings.sort_by_key(|finding| finding.severity);
    }

    fn of(mut findings: Vec<Finding>) -> Self {
        findings.sort_by_key(|finding| finding.severity);
        let verdict = findings.iter().map(|one| one.severity).fold(Grade::Healthy, Grade::min);
        Self { verdict, findings, causes: Vec::new(), links: Vec::new(), backup: None }
    }

    /// Why it is not healthy; empty if there are only warnings.
    pub(crate) fn reasons(&self) -> Vec<String> {
        let told = self.findings.iter().filter(|_| self.verdict < Grade::Warning);
        told.filter(|finding| finding.severity != Grade::Note)
            .map(|finding| finding.text.clone())
            .collect()
    }

    pub(crate) fn text(&self) -> String {
        self.text_under("healthy")
    }

    fn text_under(&self, if_healthy: &str) -> String {
        let head = (self.verdict == Grade::Healthy).then(|| String::from(if_healthy));
        let told = if self.causes.is_empty() { &self.findings } else { &self.causes };
        let lines = told.iter().map(|Finding { severity, text, remedy, .. }| {
            format!("{}: {text}\n  remedy: {remedy}", <&str>::from(*severity))
        });
        head.into_iter().chain(lines).collect::<Vec<_>>().join("\n")
    }

    /// Fails with the gravest finding; with a warning only if `counts` accepts its reason.
    pub(crate) fn end(&self, counts: impl Fn(&str) -> bool) -> Result<(), Failure> {
        self.findings.iter().try_for_each(|finding| {
            let code = match finding.severity {
                Grade::Damaged => Code::Integrity,
                Grade::Unwell => Code::Unhealthy,
                Grade::Warning if counts(&finding.reason) => Code::Unhealthy,
                Grade::Warning | Grade::Healthy | Grade::Note => return Ok(()),
            };
            Err(finding.failure(code))
        })
    }
}

impl From<proto::Finding> for Finding {
    fn from(finding: proto::Finding) -> Self {
        let severity = match finding.severity() {
            proto::Severity::Note => Grade::Note,
            proto::Severity::Warning => Grade::Warning,
            // What a newer coordinator grades otherwise must not pass for healthy.
            proto::Severity::Unwell | proto::Severity::Unspecified => Grade::Unwell,
            proto::Severity::Damaged => Grade::Damaged,
        };
        let command = |proto::RemedyCommand { line, words, place, needs_quorum, cost }| {
            RemedyCommand { line, words, place, needs_quorum, cost }
        };
        let commands = finding.commands.into_iter().map(command).collect();
        Self {
            reason: finding.reason,
            severity,
            text: finding.text,
            remedy: finding.remedy,
            commands,
        }
    }
}

impl From<Grade> for &str {
    fn from(grade: Grade) -> Self {
        match grade {
            Grade::Damaged => "damaged",
            Grade::Unwell => "unwell",
            Grade::Warning => "warning",
            Grade::Healthy => "healthy",
            Grade::Note => "note",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{Code, Failure, Verdict, proto};

    #[test]
    fn the_gravest_finding_gives_the_exit_code() {
        let code = |severities: &[i32], strict| {
            let finding = |&severity| proto::Finding { severity, ..Default::default() }.into();
            match Verdict::of(severities.iter().map(finding).collect()).end(|_| strict) {
                Err(Failure::Because(code, _)) => Some(code),
                Ok(()) | Err(Failure::Unread) => None,
            }
        };
        assert_eq!((code(&[4], true), code(&[1], false)), (None, None));
        assert_eq!(code(&[1], true), Some(Code::Unhealthy));
        assert_eq!(code(&[1, 2, 3], true), Some(Code::Integrity));
        assert_eq!(code(&[99], false), Some(Code::Unhealthy));
    }
}
