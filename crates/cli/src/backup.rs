//! `backup list` and `backup verify`, and how other commands read a continuous backup. None of
//! this needs a group.

use std::path::Path;

use ::backup::{Catalog, Error, Location, Repository, Span, Timeline, Until, Verified};
use clap::{Args, Subcommand};
use client::proto::BackupStatus;
use console::{Code, Failure, Moment, Output, Progress, render};
use serde::Serialize;
use server::restore::Backup;
use server::restore::continuous::{until_revision, verify};

const REPAIR: &str = "if the group still runs, delete the damaged objects: within a minute it \
    uploads what its present state needs";
const IGNORED_SHOWN: usize = 10;

/// Commands about the continuous backup.
#[derive(Debug, Subcommand)]
pub(crate) enum Continuous {
    /// Show the timelines, and which times can be restored.
    List {
        /// A directory, or s3://BUCKET/PREFIX?endpoint=URL.
        location: String,
    },
    /// Replay the backup, and compare it with the witnesses in its log and snapshots.
    Verify {
        /// A directory, or s3://BUCKET/PREFIX?endpoint=URL.
        location: String,
        /// Only the timeline whose name begins so; default: all.
        #[arg(long, value_name = "NAME")]
        timeline: Option<String>,
    },
}

/// Flags of a command that can take the past from the backup.
#[derive(Debug, Args)]
pub(crate) struct Stored {
    /// Read the past from this continuous backup, which reaches further back than a member.
    #[arg(long, value_name = "LOCATION")]
    backup: Option<String>,
    /// The timeline in that backup, if more than one went on.
    #[arg(long, value_name = "NAME", requires = "backup")]
    timeline: Option<String>,
}

/// A continuous backup that was listed.
pub(crate) struct Opened {
    pub(crate) location: Location,
    pub(crate) repository: Repository,
    pub(crate) catalog: Catalog,
}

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

pub(crate) async fn run(command: Continuous, output: &Output) -> Result<(), Failure> {
    match command {
        Continuous::List { location } => {
            let opened = Opened::named(&location).await?;
            let timelines =
                Vec::from_iter(opened.catalog.timelines.iter().map(|it| opened.listed(it)));
            if !timelines.iter().any(|it| it.is_default) {
                output.note("more than one timeline went on: a restore needs --timeline");
            }
            output.show(&Timelines { timelines }, |all| all.text(Listed::text))
        }
        Continuous::Verify { location, timeline } => {
            Opened::named(&location).await?.verify(timeline.as_deref(), output).await
        }
    }
}

impl Stored {
    pub(crate) fn is_given(&self) -> bool {
        self.backup.is_some()
    }

    /// Exactly the state of that moment; without one, the newest.
    pub(crate) async fn read(
        &self,
        at: Option<Moment>,
        output: &Output,
    ) -> Result<Backup, Failure> {
        let _progress = Progress::spinner(output, "reading the backup");
        let (opened, until) =
            (Opened::named(self.backup.as_deref().unwrap_or("")).await?, until(at));
        let backup = opened.replay(opened.choose(self.timeline.as_deref(), until)?, until).await?;
        if let Some(reach) = backup.reach.as_ref().filter(|reach| reach.is_lossy()) {
            let why = format!("the backup lacks that moment: {}", reach.damage.join("; "));
            return Err(Failure::new(Code::Integrity, why));
        }
        Ok(backup)
    }
}

/// The continuous backup that an argument names; none: it names something else.
pub(crate) fn locate(given: &Path) -> Result<Option<Location>, Failure> {
    let Some(url) = given.to_str().filter(|text| Location::is_url(text) && !given.exists()) else {
        return Ok(Location::find(given));
    };
    url.parse().map(Some).map_err(|form| Failure::usage(format!("the backup must be {form}")))
}

pub(crate) fn until(at: Option<Moment>) -> Until {
    match at {
        None => Until::End,
        Some(Moment::Revision(revision)) => until_revision(revision),
        Some(Moment::Time(at_ms)) => Until::Time(at_ms),
        Some(Moment::Ago(age)) if age.is_zero() => Until::End,
        Some(Moment::Ago(age)) => {
            let age_ms = u64::try_from(age.as_millis()).unwrap_or(u64::MAX);
            Until::Time(server::clock::wall_ms().saturating_sub(age_ms))
        }
    }
}

impl Opened {
    pub(crate) async fn at(location: Location) -> Result<Self, Failure> {
        let repository = Repository::open(&location);
        let catalog = Catalog::read(&repository).await.map_err(|it| failure(&location, &it))?;
        Ok(Self { location, repository, catalog })
    }

    async fn named(text: &str) -> Result<Self, Failure> {
        let none =
            || Failure::new(Code::NotFound, format!("{text}: there is no continuous backup"));
        let opened = Self::at(locate(Path::new(text))?.ok_or_else(none)?).await?;
        Some(opened).filter(|it| !it.catalog.timelines.is_empty()).ok_or_else(none)
    }

    pub(crate) fn choose(&self, name: Option<&str>, until: Until) -> Result<&Timeline, Failure> {
        self.catalog.choose(name, until).map_err(|error| failure(&self.location, &error))
    }

    pub(crate) async fn replay(
        &self,
        timeline: &Timeline,
        until: Until,
    ) -> Result<Backup, Failure> {
        let backup = Backup::replay(&self.repository, timeline, until).await;
        backup.map_err(|error| failure(&self.location, &error))
    }

    async fn verify(&self, name: Option<&str>, output: &Output) -> Result<(), Failure> {
        let named = name.map(|name| self.choose(Some(name), Until::End)).transpose()?;
        let (progress, mut timelines) =
            (Progress::spinner(output, "replaying the backup"), Vec::new());
        for timeline in named.map_or(&self.catalog.timelines[..], std::slice::from_ref) {
            let verified = verify(&self.repository, timeline).await;
            let verified = verified.map_err(|error| failure(&self.location, &error))?;
            timelines.push((timeline, verified));
        }
        // This listing leaves out what was found damaged.
        let after = self.repository.timelines().await.unwrap_or_default();
        let timelines = Vec::from_iter(timelines.into_iter().map(|(before, verified)| {
            let after =
                after.iter().find(|it| it.name == before.name && !verified.damage.is_empty());
            Checked { listed: self.listed(after.unwrap_or(before)), verified }
        }));
        drop(progress);
        let damage = timelines.iter().find_map(|it| it.verified.damage.first().cloned());
        output.show(&Timelines { timelines }, |all| all.text(Checked::text))?;
        let Some(first) = damage else { return Ok(()) };
        Err(failure(&self.location, &Error::Damaged(format!("{first}; {REPAIR}"))))
    }

    fn listed<'a>(&self, timeline: &'a Timeline) -> Listed<'a> {
        let span = |Span { from, to }| ShownSpan {
            from_ms: from.time_ms,
            to_ms: to.time_ms,
            from_index: from.index,
            to_index: to.index,
        };
        let ((objects, bytes), reach) = (timeline.size(), timeline.reach().map(|it| it.index));
        Listed {
            name: &timeline.name,
            is_default: self.choose(None, Until::End).is_ok_and(|it| it.name == timeline.name),
            spans: timeline.spans().into_iter().map(span).collect(),
            lost_until_ms: timeline.end().filter(|it| Some(it.index) > reach).map(|it| it.time_ms),
            objects,
            bytes,
            ignored: &timeline.ignored,
        }
    }
}

impl<T> Timelines<T> {
    fn text(&self, of_one: fn(&T) -> String) -> String {
        render::moments(&Vec::from_iter(self.timelines.iter().map(of_one)).join("\n\n"))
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

fn failure(location: &Location, error: &Error) -> Failure {
    let code = match error {
        Error::Store(_) | Error::Missing(_) => Code::Unavailable,
        Error::Damaged(_) => Code::Integrity,
        Error::Member(_) => Code::Failed,
        Error::OutOfReach(_) => Code::NotFound,
        Error::Ambiguous(_) => Code::Conflict,
    };
    Failure::new(code, format!("{location}: {error}"))
}
