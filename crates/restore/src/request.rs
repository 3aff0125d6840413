//! From what the operator has typed to a plan: reads the source, gathers the facts from wherever
//! newer backups may be, and hands them to `plan`. Every destination begins here.

use std::path::{Path, PathBuf};

use backup::{Location, Repository, Until};
use coordinator::clock::wall_ms;
use coordinator::replay::Held;
use input::Moment;
use proto::v1::FindBackupsResponse;
use remedy::{Code, Problem};

use crate::contents::Reach;
use crate::files;
use crate::generation::Record;
use crate::known::{Known, mark_copies, newest};
use crate::listing::{Listing, is_blank, is_same};
use crate::outlook::Outlook;
use crate::plan::{Facts, Kind, Plan, Wanted};
use crate::source::{self, Read, etcd};
use crate::storage::Evidence;
use crate::users::Users;
use crate::{Backup, guards};
use state::epoch::Timestamp;

/// What all commands that restore are given.
#[derive(Debug, Clone, Default)]
pub struct Request {
    pub source: PathBuf,
    pub at: Option<Moment>,
    pub timeline: Option<String>,
    pub generation: Option<u16>,
    pub accepts_loss: bool,
    pub milvus_is_stopped: bool,
    /// Where Milvus has its files.
    pub milvus_storage: Option<Location>,
    /// The users are those of the source, whatever a later backup has.
    pub keeps_own_users: bool,
    pub is_dry_run: bool,
    /// The code of the only plan that may be carried out.
    pub confirmed: Option<String>,
    /// For a source that is an etcd.
    pub etcd: etcd::Options,
}

/// Where the destination has its own backups. A source from anywhere else is compared with them.
#[derive(Debug, Default)]
pub struct Places {
    pub(crate) locations: Vec<Location>,
    /// What empty members see at their `backup.to`, which this process may be unable to read.
    pub(crate) reported: Vec<FindBackupsResponse>,
    /// The data that the restore is to replace.
    pub(crate) replaced: Option<Known>,
    /// Its state without the keys, if that can be read.
    pub(crate) replaced_users: Option<Backup>,
}

/// All that a plan is made of.
struct Gathered {
    facts: Facts,
    /// It has the users that the facts name.
    read: Read,
    evidence: Evidence,
}

/// Nothing has changed yet.
pub struct Planned {
    pub outlook: Outlook,
    /// Where the generation is to be noted.
    pub record: Record,
    backup: Backup,
    evidence: Evidence,
}

impl Request {
    /// # Errors
    /// When the source cannot be read, or has no such state.
    pub async fn read(&self) -> Result<Read, Problem> {
        source::read(self).await
    }

    /// # Errors
    /// When no generation can be chosen, or memory is short. What needs consent is in the plan.
    pub async fn plan(
        &self,
        read: Read,
        places: &Places,
        record: Record,
    ) -> Result<Planned, Problem> {
        let Gathered { facts, read, mut evidence } = self.gather(read, places, &record).await?;
        let milvus_files = std::mem::take(&mut evidence.files);
        let outlook = Outlook { milvus_files, ..read.outlook(facts.plan()?) };
        Ok(Planned { outlook, record, backup: read.backup, evidence })
    }

    /// What a restore of this source has given that is done already, as this generation.
    ///
    /// # Errors
    /// When the source cannot be restored at all.
    pub fn repeated(&self, read: &Read, generation: u16) -> Result<Outlook, Problem> {
        let plan = Facts { generation: None, successor: None, ..self.facts(read) }.plan()?;
        Ok(read.outlook(Plan { generation, ..plan }))
    }

    async fn gather(
        &self,
        mut read: Read,
        places: &Places,
        record: &Record,
    ) -> Result<Gathered, Problem> {
        let (mut facts, held) = (self.facts(&read), Held::of(read.backup.state()));
        let noted = match (record.read().await, record) {
            (Ok(noted), _) => noted,
            (Err(_), _) if self.generation.is_some() => 0,
            // It is old enough to be archived, and the timelines show all generations that wrote.
            (Err(problem), Record::Bucket(_)) => {
                facts.warnings.push(problem.reason);
                0
            }
            (Err(problem), Record::Folder(_) | Record::Pipe) => return Err(problem),
        };
        let own = read.beside.iter().map(|it| it.catalog.generation).max();
        facts.used_generation = noted.max(own.unwrap_or(0));
        let listings = list(&read, places, &mut facts).await;
        let stranger = places.newest_stranger(&facts);
        if read.later.is_none() {
            // Names promise more than damage has left.
            facts.known.retain(|it| {
                it.timeline.is_none() || it.timeline != read.timeline || it.source != read.name
            });
        }
        let later = match &read.later {
            Some(later) => Some(later.clone()),
            None if read.backup.reach.as_ref().is_some_and(Reach::is_lossy) => None,
            None => later_state(&read.backup, &listings, &mut facts).await,
        };
        facts.warnings.extend(read.backup.warnings(later.as_ref()));
        facts.warnings.extend(self.deleted_files(&read.backup, later.as_ref()));
        // The end of a member's directory is in no listing.
        let end = read.later.as_ref().filter(|_| read.kind == Kind::Directory);
        let end = end.map(|it| Known {
            source: read.name.clone(),
            position: it.position(),
            ..Known::default()
        });
        let mut around =
            Facts { known: facts.known.iter().cloned().chain(end).collect(), ..facts.clone() };
        let at_hand = Vec::from_iter(later.iter().chain(&places.replaced_users));
        let (mut users, successor) =
            Users::follow(&mut read.backup, &at_hand, self.keeps_own_users, &mut around).await;
        if !self.keeps_own_users {
            let replaced = places.replaced.as_ref().zip(places.replaced_users.as_ref());
            users.mind_login_of(replaced, stranger.as_ref(), &read.backup).await;
        }
        held.finish().map_err(|why| Problem::new(Code::Conflict, why))?;
        let (later, storage) = (successor.or(later), self.milvus_storage.as_ref());
        let evidence =
            Evidence::gather(&read.backup, later.as_ref(), storage, facts.generation()?).await;
        let facts = Facts {
            users,
            warnings: [around.warnings, evidence.warnings.clone()].concat(),
            mark: read.backup.mark(),
            old_storage: evidence.objection.clone(),
            ..facts
        };
        Ok(Gathered { facts, read, evidence })
    }

    fn deleted_files(&self, backup: &Backup, later: Option<&Backup>) -> Option<String> {
        let asked = match self.at {
            Some(Moment::Time(ms)) => ms,
            Some(Moment::Ago(ago)) => {
                wall_ms().saturating_sub(ago.as_millis().try_into().unwrap_or(u64::MAX))
            }
            Some(Moment::Revision(_)) | None => 0,
        };
        let at = Timestamp(backup.written_ms().max(asked));
        let later = later.map(|it| (it.state(), Timestamp(it.written_ms())));
        files::warning((backup.state(), at), later, Timestamp(wall_ms()))
    }

    fn facts(&self, read: &Read) -> Facts {
        let Read { backup, kind, name, wanted, .. } = read;
        let mut warnings = read.notes.clone();
        if let (Some(Moment::Revision(_)), Wanted::Named) = (self.at, wanted) {
            warnings.push(format!(
                "--at counts the revisions of `quorate events`, which are not etcd's: the keys are \
                 restored as etcd clients saw them at their revision {}",
                backup.state().keys().revision().0
            ));
        }
        Facts {
            kind: *kind,
            source: name.clone(),
            timeline: read.timeline.clone(),
            position: backup.position(),
            reach: backup.reach.clone(),
            etcd_losses: read.etcd_losses.clone(),
            successor: backup.successor.as_ref().map(|it| (it.cluster_id.clone(), it.generation)),
            milvus_roots: guards::milvus_roots(backup.state()),
            before_loss: backup.before_loss(),
            milvus_is_stopped: self.milvus_is_stopped,
            warnings,
            now_ms: wall_ms(),
            wanted: *wanted,
            generation: self.generation,
            accepts_loss: self.accepts_loss,
            mark: backup.mark(),
            confirmed: self.confirmed.clone(),
            ..Facts::default()
        }
    }
}

impl Places {
    /// For members without data, which have said what they see at their `backup.to`.
    #[must_use]
    pub fn reported(reported: Vec<FindBackupsResponse>) -> Self {
        Self { reported, ..Self::default() }
    }

    /// The newest backup of the target, if it has nothing to do with the source. A survivor and an
    /// etcd that is taken over keep the clients that they have, and so open nothing.
    fn newest_stranger(&self, facts: &Facts) -> Option<Known> {
        if matches!(facts.wanted, Wanted::Survivor | Wanted::TakeOver) {
            return None;
        }
        let all = || facts.known.iter().filter(|it| it.position.index.is_some() && self.has(it));
        let last = newest(all().filter(|it| !facts.is_aside(it))).or_else(|| newest(all()));
        last.filter(|it| !it.position.is_related_to(&facts.position)).cloned()
    }

    fn has(&self, known: &Known) -> bool {
        let place = match known.timeline {
            Some(_) => known.source.parse().ok(),
            None => Path::new(&known.source).parent().map(|dir| Location::Directory(dir.into())),
        };
        let mut reported = self.reported.iter().flat_map(|it| &it.backups);
        reported.any(|it| it.source == known.source)
            || place.is_some_and(|place| self.locations.iter().any(|it| is_same(it, &place)))
    }
}

impl Planned {
    /// What the new group is made of.
    ///
    /// # Errors
    /// When the sessions in it cannot be ended.
    pub fn into_beginning(self) -> Result<(Backup, Outlook, Record), Problem> {
        Ok((beginning(self.backup, &self.evidence)?, self.outlook, self.record))
    }
}

impl Read {
    /// Whether a group that began with this witness was restored from this source.
    #[must_use]
    pub fn begins_with(&self, witness: &[u8]) -> bool {
        beginning(self.backup.clone(), &Evidence::default())
            .is_ok_and(|it| *witness == it.witness())
    }

    fn outlook(&self, plan: Plan) -> Outlook {
        let (backup, reach) = (self.backup.contents(), self.backup.reach.clone());
        Outlook { backup, plan, reach, timeline: self.timeline.clone(), milvus_files: Vec::new() }
    }
}

fn beginning(mut backup: Backup, evidence: &Evidence) -> Result<Backup, Problem> {
    backup.end_sessions().map_err(|why| Problem::new(Code::Conflict, why))?;
    Ok(backup.fitted(evidence))
}

/// Lists every place once. What is wrong beside a source that was named stops nothing.
async fn list(read: &Read, places: &Places, facts: &mut Facts) -> Vec<Listing> {
    let mut listings = read.beside.clone();
    for location in &places.locations {
        let listed = listings.iter().find(|it| is_same(&it.location, location));
        let error = if let Some(listed) = listed {
            listed.error.clone()
        } else {
            let listing = Listing::of(location).await;
            listings.push_mut(listing).error.clone()
        };
        facts.unlisted.extend(error.map(|why| (location.to_string(), why)));
    }
    facts.known = listings.iter().flat_map(Listing::known).chain(places.replaced.clone()).collect();
    facts.known.retain(|it| it.position.is_related_to(&facts.position) || !is_blank(it));
    facts.listed = facts.known.iter().map(|it| it.source.clone()).collect();
    let listed = listings.iter().filter(|it| it.error.is_none());
    let mut seen = Vec::from_iter(listed.map(|it| it.location.to_string()));
    // One member that can read a place is enough.
    let (whole, failed): (Vec<_>, Vec<_>) =
        places.reported.iter().partition(|it| it.error.is_empty());
    for FindBackupsResponse { location, backups, error, .. } in whole.into_iter().chain(failed) {
        // A directory of the same name on a member's machine may be another one.
        if error.is_empty() || !seen.contains(location) {
            facts.known.extend(backups.iter().cloned().map(Known::from));
            facts.unlisted.extend((!error.is_empty()).then(|| (location.clone(), error.clone())));
            seen.push(location.clone());
        }
    }
    mark_copies(&mut facts.known);
    facts.position.learn_from(facts.known.iter().map(|it| &it.position));
    listings
}

/// The end of a continuous backup that goes on after `backup`, which shows what Milvus did since.
/// If its further entries changed nothing, as those of an election do, it is no newer after all.
async fn later_state(backup: &Backup, listings: &[Listing], facts: &mut Facts) -> Option<Backup> {
    let own = backup.position();
    let (listing, timeline) = listings.iter().find_map(|listing| {
        let timeline = listing.catalog.timelines.iter().find(|it| {
            it.cluster_id == own.group
                && facts.is_own_history(Some(&it.name))
                && it.reach().map(|reach| reach.index) > own.index
        });
        Some((listing, timeline?))
    })?;
    let repository = Repository::open(&listing.location);
    let later = Backup::replay(&repository, timeline, Until::End).await.ok()?;
    if later.state().revision() > backup.state().revision() {
        return Some(later);
    }
    let end = later.position().index;
    facts.known.retain(|it| !(it.position.is_of(&own.group) && it.position.index <= end));
    None
}
