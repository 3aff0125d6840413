//! States out of a continuous backup, for a restore, a diff or an undo.

use std::io;
use std::path::Path;
use std::time::Duration;

use backup::{
    Catalog, Error, Location, Reader, Replay, Repository, Restored, Timeline, Until, Unusable,
    Verified,
};
use coordinator::clock::wall_ms;
use coordinator::replay::{self, ambiguous};
use input::Moment;
use input::moments::time;
use raft::offline::read_snapshot;
use raft::{EntryMeta, Fault, RestoreError};
use remedy::{Code, Problem};
use state::epoch::{Revision, Timestamp};

use super::Read;
use super::part::Part;
use crate::contents::Reach;
use crate::listing::Listing;
use crate::plan::{Kind, Wanted};
use crate::{Backup, Request};

/// A continuous backup that was listed.
pub struct Opened {
    pub location: Location,
    pub repository: Repository,
    pub catalog: Catalog,
    /// The timeline of which a part was named.
    pub timeline: Option<String>,
}

/// The state of one moment.
pub struct Past {
    pub backup: Backup,
    /// If the backup ends before the time that was asked for: a sentence that says so.
    pub ends_early: Option<String>,
}

impl Opened {
    /// Opens the backup of which `text` names any part.
    ///
    /// # Errors
    /// When there is none, or its store cannot be read.
    pub async fn named(text: &str) -> Result<Self, Problem> {
        let none =
            || Problem::new(Code::NotFound, format!("{text}: there is no continuous backup"));
        let opened = Self::of(&Part::of(Path::new(text))?.ok_or_else(none)?).await?;
        Some(opened).filter(|it| !it.catalog.timelines.is_empty()).ok_or_else(none)
    }

    /// The timeline with this name, or the one that was named with the backup, or the default.
    ///
    /// # Errors
    /// When there is none, or more than one.
    pub fn choose(&self, name: Option<&str>, until: Until) -> Result<&Timeline, Problem> {
        if let Some((part, name)) = self.timeline.as_ref().zip(name)
            && !part.starts_with(name)
        {
            let reason = format!("the source is in timeline {part}, but --timeline is {name}");
            return Err(Problem::usage(reason));
        }
        let chosen = self.catalog.choose(self.timeline.as_deref().or(name), until);
        chosen.map_err(|error| self.failure(&error))
    }

    /// Exactly the state of that moment; without one, the newest.
    ///
    /// # Errors
    /// When the backup lacks it.
    pub async fn past(&self, name: Option<&str>, at: Option<Moment>) -> Result<Past, Problem> {
        let until = until(at);
        let timeline = self.choose(name, until)?;
        let backup = self.replay_to(timeline, at).await?;
        if let Some(reach) = backup.reach.as_ref().filter(|reach| reach.is_lossy()) {
            let why = format!("the backup lacks that moment: {}", reach.damage.join("; "));
            return Err(Problem::new(Code::Integrity, why));
        }
        let ends_early = match wanted(timeline, until, &backup) {
            Wanted::Time { at_ms, end_ms } if end_ms < at_ms => {
                Some(format!("the backup ends at {}, before {}", time(end_ms), time(at_ms)))
            }
            _ => None,
        };
        Ok(Past { backup, ends_early })
    }

    /// # Errors
    /// When the store cannot be read. Damage is in the result.
    pub async fn verify(&self, timeline: &Timeline) -> Result<Verified, Problem> {
        let verified = Reader::new(&self.repository, timeline).verify::<Backup>().await;
        verified.map_err(|error| self.failure(&error))
    }

    /// With the exit code for its kind.
    #[must_use]
    pub fn failure(&self, error: &Error) -> Problem {
        failure(&self.location, error)
    }

    async fn of(part: &Part) -> Result<Self, Problem> {
        let open = async |location: &Location| {
            let repository = Repository::open(location);
            let catalog = Catalog::read(&repository).await.map_err(|it| failure(location, &it))?;
            let (location, timeline) = (location.clone(), part.timeline.clone());
            Ok::<Self, Problem>(Self { location, repository, catalog, timeline })
        };
        match (open(&part.location).await?, &part.outer) {
            (opened, Some(outer)) if opened.catalog.timelines.is_empty() => open(outer).await,
            (opened, _) => Ok(opened),
        }
    }

    /// Only the end of a timeline knows every step of the clock, and so what a time means.
    async fn replay_to(&self, timeline: &Timeline, at: Option<Moment>) -> Result<Backup, Problem> {
        let Until::Time(time_ms) = until(at) else { return self.replay(timeline, until(at)).await };
        let end = self.replay(timeline, Until::End).await?;
        let (calendar, last_write) = (end.state().calendar(), end.state().now());
        drop(end);
        // An idle group uploads nothing, so it may have run until now.
        let now = Timestamp(wall_ms().saturating_sub_signed(calendar.offset_ms(last_write)));
        let oldest_ms = timeline.spans().first().map_or(0, |it| it.from.time_ms);
        let kept = Timestamp(oldest_ms)..now.max(last_write);
        let moments = match at {
            Some(Moment::Ago(age)) => calendar.moments_ago(milliseconds(age), kept),
            _ => calendar.moments(time_ms, kept),
        };
        let (mut found, mut last) = (Vec::new(), None);
        for moment in moments {
            // One state at a time is in memory.
            drop(last.take());
            let backup = last.insert(self.replay(timeline, Until::Time(moment.0)).await?);
            let state = backup.state();
            let has_workers = state.channel_count() > 0 || state.collection_count() > 0;
            let contents = (state.keys().revision(), has_workers.then(|| state.revision()));
            found.push((contents, (state.revision(), backup.written_ms())));
        }
        found.dedup_by_key(|it| it.0);
        last.filter(|_| found.len() == 1).ok_or_else(|| {
            Problem::new(Code::Conflict, ambiguous(found.into_iter().map(|it| it.1)))
        })
    }

    async fn replay(&self, timeline: &Timeline, until: Until) -> Result<Backup, Problem> {
        let backup = Backup::replay(&self.repository, timeline, until).await;
        backup.map_err(|error| self.failure(&error))
    }
}

pub(super) async fn read(part: Part, request: &Request) -> Result<Read, Problem> {
    let (opened, name) = (Opened::of(&part).await?, request.timeline.as_deref());
    let at = match (&part.snapshot, request.at) {
        (None, at) => at,
        (Some(snapshot), None) => {
            let missing = || opened.failure(&Error::OutOfReach(format!("{snapshot} is missing")));
            let revision = opened.choose(name, Until::End)?.revision_of(snapshot);
            Some(Moment::Revision(revision.ok_or_else(missing)?))
        }
        (Some(_), Some(_)) => {
            return Err(Problem::usage("a snapshot has one moment: with --at, name its timeline"));
        }
    };
    let until = until(at);
    let timeline = opened.choose(name, until)?;
    let backup = opened.replay_to(timeline, at).await?;
    let asked = wanted(timeline, until, &backup);
    let mut read = Read::new(backup, Kind::Continuous, Path::new(""));
    if until != Until::End {
        // If Milvus went on under a later restore, that timeline has what it did last.
        let end = opened.replay(opened.choose(name, Until::End)?, Until::End);
        read.later = read.backup.beside(end).await?;
    }
    let is_latest = until == Until::End && name.is_none() && part.timeline.is_none();
    read.wanted = if is_latest { Wanted::Latest } else { asked };
    (read.name, read.timeline) = (opened.location.to_string(), Some(timeline.name.clone()));
    read.beside.push(Listing::beside(&opened.location, opened.catalog.clone()).await);
    Ok(read)
}

impl Backup {
    /// The state at that moment, or the last one before it that the backup has: see `reach`.
    pub(crate) async fn replay(
        repository: &Repository,
        timeline: &Timeline,
        until: Until,
    ) -> Result<Self, Error> {
        let Restored { mut state, at, entries_lost, is_disputed, damage } =
            Reader::new(repository, timeline).restore::<Self>(until).await?;
        if let Until::Revision { revision, .. } = until
            && (state.revision() != revision && entries_lost == 0)
        {
            let (name, last) = (&timeline.name, state.revision());
            let why = format!("timeline {name} ends at revision {last}, before {revision}");
            return Err(Error::OutOfReach(why));
        }
        let last_index = at.index;
        state.index = Some(last_index);
        state.reach =
            Some(Reach { last_index, entries_lost, entries_behind_damage: 0, damage, is_disputed });
        Ok(state)
    }
}

impl Replay for Backup {
    fn restore(snapshot: impl io::Read + Send + Sync + 'static) -> Result<Self, Unusable> {
        let unusable = |error: RestoreError| match error {
            RestoreError::Memory(why) => Unusable::TooLarge(why),
            other => Unusable::Undecodable(other.to_string()),
        };
        let open = read_snapshot(snapshot).map_err(unusable)?;
        let witness = open.header.witness;
        let backup = Self::of_snapshot(open).map_err(unusable)?;
        if backup.witness() != witness {
            return Err("its state has another witness than its header".into());
        }
        Ok(backup)
    }

    fn apply(&mut self, meta: &EntryMeta, body: &[u8], revision_max: u64) -> Result<(), Unusable> {
        let applied = replay::apply_until(&mut self.state, meta, body, Revision(revision_max));
        applied.map_err(|fault| match fault {
            Fault::Memory(why) => Unusable::TooLarge(why),
            other => Unusable::Undecodable(other.to_string()),
        })
    }

    fn revision(&self) -> u64 {
        self.state.revision().0
    }

    fn witness(&self) -> [u8; 16] {
        self.state.witness().0
    }

    fn violations(&self) -> Vec<String> {
        let broken = state::check(&self.state).into_iter();
        broken.map(|violation| format!("an invariant does not hold: {violation}")).collect()
    }
}

fn until(at: Option<Moment>) -> Until {
    match at {
        None => Until::End,
        Some(Moment::Revision(revision)) => {
            Until::Revision { revision, generation: Revision(revision).generation() }
        }
        Some(Moment::Time(at_ms)) => Until::Time(at_ms),
        Some(Moment::Ago(age)) if age.is_zero() => Until::End,
        Some(Moment::Ago(age)) => Until::Time(wall_ms().saturating_sub(milliseconds(age))),
    }
}

fn milliseconds(age: Duration) -> u64 {
    u64::try_from(age.as_millis()).unwrap_or(u64::MAX)
}

fn wanted(timeline: &Timeline, until: Until, found: &Backup) -> Wanted {
    let Until::Time(at_ms) = until else { return Wanted::Named };
    // After a clock was set back, the backup can go on beyond a time that is later than its end.
    let goes_on = found.index < timeline.end().map(|it| it.index);
    let end_ms = timeline.written_ms();
    Wanted::Time { at_ms, end_ms: if goes_on { end_ms.max(at_ms) } else { end_ms } }
}

fn failure(location: &Location, error: &Error) -> Problem {
    let code = match error {
        Error::Store(_) | Error::Missing(_) => Code::Unavailable,
        Error::Damaged(_) => Code::Integrity,
        Error::Member(_) => Code::Failed,
        Error::OutOfReach(_) => Code::NotFound,
        Error::Ambiguous(_) | Error::TooLarge(_) => Code::Conflict,
    };
    Problem::new(code, format!("{location}: {error}"))
}
