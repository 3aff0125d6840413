//! `backup list`, `backup verify` of a continuous backup, and the backup's line in `status`.

use ::backup::{Error, Span, Timeline, Until, Verified};
use client::proto::BackupStatus;
use console::{Failure, Output, Progress, render};
use restore::source::continuous::Opened;
use serde::Serialize;

const REPAIR: &str = "if the group still runs, delete the damaged objects: within a minute it \
    uploads what its present state needs";
const IGNORED_SHOWN: usize = 10;

/// How far a running group's backup is, for `status` and `health`.
#[derive(Debug, Serialize)]
pub(crate) struct Status {
    location: String,
    timeline: String,
    lag_ms: u64,
    through_ms: u64,
    error: String,
    forks: Vec<String>,
}

impl From<BackupStatus> for Status {
    fn from(
        BackupStatus { location, timeline, lag_ms, through_ms, error, forks }: BackupStatus,
    ) -> Self {
        Self { location, timeline, lag_ms, through_ms, error, forks }
    }
}

impl Status {
    pub(crate) fn text(&self) -> String {
        let how = match self.lag_ms {
            0 if !self.error.is_empty() => "failing".into(),
            0 if self.timeline.is_empty() => "nothing to back up yet".into(),
            0 => "up to date".into(),
            ms => format!("{}.{} s behind", ms / 1_000, ms % 1_000 / 100),
        };
        let timeline = if self.timeline.is_empty() { "" } else { ", timeline " };
        format!("{how}, in {}{timeline}{}", self.location, self.timeline)
    }
}

#[derive(Serialize)]
struct Timelines<T> {
    timelines: Vec<T>,
}

#[derive(Serialize)]
struct Listed<'a> {
    name: &'a str,
    is_default: bool,
    spans: Vec<ShownSpan>,
    /// Set if later writes were uploaded than can be restored.
    lost_until_ms: Option<u64>,
    objects: usize,
    bytes: u64,
    ignored: &'a [String],
}

#[derive(Serialize)]
struct ShownSpan {
    from_ms: u64,
    to_ms: u64,
    from_index: u64,
    to_index: u64,
}

#[derive(Serialize)]
struct Checked<'a> {
    #[serde(flatten)]
    listed: Listed<'a>,
    #[serde(flatten)]
    verified: Verified,
}

pub(super) async fn list(location: &str, output: &Output) -> Result<(), Failure> {
    let opened = Opened::named(location).await?;
    let timelines = Vec::from_iter(opened.catalog.timelines.iter().map(|it| listed(&opened, it)));
    if !timelines.iter().any(|it| it.is_default) {
        output.note("more than one timeline went on: a restore needs --timeline");
    }
    output.show(&Timelines { timelines }, |all| all.text(Listed::text))
}

pub(super) async fn verify(
    location: &str,
    name: Option<&str>,
    output: &Output,
) -> Result<(), Failure> {
    let opened = Opened::named(location).await?;
    let is_one = name.is_some() || opened.timeline.is_some();
    let named = is_one.then(|| opened.choose(name, Until::End)).transpose()?;
    let (progress, mut timelines) = (Progress::spinner(output, "replaying the backup"), Vec::new());
    for timeline in named.map_or(&opened.catalog.timelines[..], std::slice::from_ref) {
        timelines.push((timeline, opened.verify(timeline).await?));
    }
    // This listing leaves out what was found damaged.
    let after = opened.repository.timelines().await.unwrap_or_default();
    let timelines = Vec::from_iter(timelines.into_iter().map(|(before, verified)| {
        let after = after.iter().find(|it| it.name == before.name && !verified.damage.is_empty());
        Checked { listed: listed(&opened, after.unwrap_or(before)), verified }
    }));
    drop(progress);
    let damage = timelines.iter().find_map(|it| it.verified.damage.first().cloned());
    output.show(&Timelines { timelines }, |all| all.text(Checked::text))?;
    let Some(first) = damage else { return Ok(()) };
    Err(opened.failure(&Error::Damaged(format!("{first}; {REPAIR}"))).into())
}

fn listed<'a>(opened: &Opened, timeline: &'a Timeline) -> Listed<'a> {
    let span = |Span { from, to }| ShownSpan {
        from_ms: timeline.time_of_day(from),
        to_ms: timeline.time_of_day(to),
        from_index: from.index,
        to_index: to.index,
    };
    let ((objects, bytes), reach) = (timeline.size(), timeline.reach().map(|it| it.index));
    Listed {
        name: &timeline.name,
        is_default: opened
            .catalog
            .choose(None, Until::End)
            .is_ok_and(|it| it.name == timeline.name),
        spans: timeline.spans().into_iter().map(span).collect(),
        lost_until_ms: timeline
            .end()
            .filter(|it| Some(it.index) > reach)
            .map(|it| timeline.time_of_day(it)),
        objects,
        bytes,
        ignored: &timeline.ignored,
    }
}

impl<T> Timelines<T> {
    fn text(&self, of_one: fn(&T) -> String) -> String {
        Vec::from_iter(self.timelines.iter().map(of_one)).join("\n\n")
    }
}

impl Listed<'_> {
    fn text(&self) -> String {
        let Self { name, objects, bytes, ignored, .. } = self;
        let default = if self.is_default { " (default)" } else { "" };
        let mut lines =
            vec![format!("timeline {name}{default}: {objects} objects, {}", render::bytes(*bytes))];
        let mut before = None;
        for span in &self.spans {
            let (from, to) = (render::time(span.from_ms), render::time(span.to_ms));
            lines.extend(before.map(|before| format!("gap         {before} to {from}")));
            lines.push(format!("restorable  {from} to {to}"));
            before = Some(to);
        }
        lines.extend(
            self.lost_until_ms.map(|ms| format!("lost        writes up to {}", render::time(ms))),
        );
        lines.extend(
            ignored
                .iter()
                .take(IGNORED_SHOWN)
                .map(|it| format!("ignored     {}", input::visible(it))),
        );
        if let more @ 1.. = ignored.len().saturating_sub(IGNORED_SHOWN) {
            lines.push(format!("ignored     {more} more"));
        }
        lines.join("\n  ")
    }
}

impl Checked<'_> {
    fn text(&self) -> String {
        let Verified { snapshots, entries, witnesses, damage } = &self.verified;
        let mut lines = vec![
            self.listed.text(),
            format!(
                "replayed    {snapshots} snapshots and {entries} entries; {witnesses} witnesses \
                 match"
            ),
        ];
        lines.extend(damage.iter().map(|line| format!("damage      {line}")));
        let verdict = match (damage.is_empty(), self.listed.spans.len()) {
            (false, _) => "NOT SOUND",
            (true, 1) => "sound",
            (true, _) => "sound, except for the gaps",
        };
        lines.push(format!("verdict     {verdict}"));
        lines.join("\n  ")
    }
}
