//! Replays a timeline to a moment. What it gives is always a state that the group had: at the first
//! entry that is missing, damaged or of another history it stops, and says so.

use std::collections::{BTreeMap, VecDeque};
use std::io::Read;

use futures::TryStreamExt;
use input::moments::time;
use raft::{AppliedEntry, EntryMeta};

use crate::error::Error;
use crate::object::{Kind, Object, Point};
use crate::piece::mark;
use crate::repository::Repository;
use crate::timeline::Timeline;

/// How far back an entry can attest.
const WITNESSES_KEPT: usize = 4_096;
/// Listings in a row that may name objects which are gone when they are asked for.
const VANISHED_MAX: u32 = 8;

/// Why a snapshot or an entry leads to no state.
#[derive(Debug)]
pub enum Unusable {
    Undecodable(String),
    /// For the memory of this process. That is no damage, and no reason to settle for less.
    TooLarge(String),
}

impl From<&str> for Unusable {
    fn from(why: &str) -> Self {
        Self::Undecodable(why.into())
    }
}

impl Unusable {
    fn or_damage(self, reject: impl FnOnce(String) -> Error) -> Error {
        match self {
            Self::Undecodable(why) => reject(why),
            Self::TooLarge(why) => Error::TooLarge(why),
        }
    }
}

/// The state that a backup is of.
pub trait Replay: Sized + Send + 'static {
    /// May block: a large snapshot is downloaded while it is read.
    ///
    /// # Errors
    /// When the snapshot cannot be decoded, or does not fit.
    fn restore(snapshot: impl Read + Send + Sync + 'static) -> Result<Self, Unusable>;

    /// Applies the commands of an entry, as far as they do not lead beyond a revision.
    ///
    /// # Errors
    /// When the body cannot be decoded, so that nothing was applied, or the result does not fit.
    fn apply(&mut self, meta: &EntryMeta, body: &[u8], revision_max: u64) -> Result<(), Unusable>;

    fn revision(&self) -> u64;

    fn witness(&self) -> [u8; 16];

    /// The invariants that do not hold.
    fn violations(&self) -> Vec<String>;
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Until {
    End,
    /// The last write up to this time, in milliseconds: the time of day for the choice of a
    /// timeline, and log time within it.
    Time(u64),
    Revision {
        revision: u64,
        generation: u16,
    },
}

impl Until {
    /// Whether it is before the restore that began this timeline.
    pub(crate) fn is_before(self, timeline: &Timeline) -> bool {
        match self {
            Self::End => false,
            Self::Time(at_ms) => at_ms < timeline.restored_ms(),
            Self::Revision { generation, .. } => generation < timeline.generation,
        }
    }

    /// The latest time and the highest revision that it allows.
    const fn bounds(self) -> (u64, u64) {
        match self {
            Self::End => (u64::MAX, u64::MAX),
            Self::Time(at_ms) => (at_ms, u64::MAX),
            Self::Revision { revision, .. } => (u64::MAX, revision),
        }
    }
}

#[derive(Debug)]
pub struct Restored<R> {
    pub state: R,
    pub at: Point,
    /// Entries that are wanted, or may be, and cannot be reached.
    pub entries_lost: u64,
    /// Whether a witness or another copy of the group contradicts it.
    pub is_disputed: bool,
    /// One line for each damage that was met, also if there was a way around it.
    pub damage: Vec<String>,
}

#[derive(Debug, Default, serde::Serialize)]
pub struct Verified {
    pub snapshots: u64,
    pub entries: u64,
    /// Those in entries and snapshots that the replay has matched.
    pub witnesses: u64,
    /// Empty: all that the timeline's spans promise can be restored, and it ends with them.
    pub damage: Vec<String>,
}

/// Its group may go on merging and pruning meanwhile.
pub struct Reader {
    repository: Repository,
    timeline: Timeline,
    found: Verified,
    is_forked: bool,
    /// Why the store did not hand out a snapshot for which an older one stands in.
    refused: Option<Error>,
}

struct Cursor<R> {
    state: R,
    at: Point,
    /// After each of the last entries, newest first.
    witnesses: VecDeque<[u8; 16]>,
    /// A leader whose own state was wrong attests wrongly until it is stopped. The witness is a
    /// running hash, so a later one that matches settles it.
    disputed_at: Option<u64>,
}

impl Reader {
    #[must_use]
    pub fn new(repository: &Repository, timeline: &Timeline) -> Self {
        let (repository, timeline) = (repository.clone(), timeline.clone());
        Self { repository, timeline, found: Verified::default(), is_forked: false, refused: None }
    }

    /// # Errors
    /// When the store cannot be read, or has no sound snapshot that is old enough.
    pub async fn restore<R: Replay>(mut self, until: Until) -> Result<Restored<R>, Error> {
        let end = self.timeline.end().unwrap_or_default().index;
        let mut cursor = self.base(until).await?;
        let mut entries_lost = 0;
        if !self.advance(&mut cursor, until, end).await? {
            // Nothing is lost that the store only withholds.
            self.refused.take().map_or(Ok(()), Err)?;
            let mut later = self.timeline.snapshots.iter().map(|it| it.end.index);
            let next = later.find(|index| *index > cursor.at.index).unwrap_or(end);
            entries_lost = next - cursor.at.index;
            self.note_break(cursor.at);
        }
        self.note_dispute(&cursor);
        let is_disputed = self.is_forked || cursor.disputed_at.is_some();
        let Cursor { state, at, .. } = cursor;
        Ok(Restored { state, at, entries_lost, is_disputed, damage: self.found.damage })
    }

    /// Reads every snapshot, and replays the log from each to the next and to the end.
    ///
    /// # Errors
    /// When the store cannot be read.
    pub async fn verify<R: Replay>(mut self) -> Result<Verified, Error> {
        let end = self.timeline.end().unwrap_or_default().index;
        let mut cursor: Option<Cursor<R>> = None;
        for snapshot in self.timeline.snapshots.clone() {
            let mut replayed = None;
            if let Some(cursor) = &mut cursor {
                let is_there = self.advance(cursor, Until::End, snapshot.end.index).await?;
                replayed = is_there.then(|| cursor.state.witness());
                self.found
                    .damage
                    .extend(self.obstacles(cursor.at).filter(|_| !is_there).collect::<Vec<_>>());
            }
            let Some(next) = self.load::<R>(&snapshot).await? else { continue };
            match replayed {
                Some(witness) if witness == next.state.witness() => self.found.witnesses += 1,
                Some(_) => {
                    self.found.damage.push(format!("the log does not lead to {}", snapshot.name))
                }
                None => cursor.iter().for_each(|cursor| self.note_dispute(cursor)),
            }
            cursor = Some(next);
        }
        let Some(mut cursor) = cursor else {
            self.found.damage.push("there is no sound snapshot".into());
            return Ok(self.found);
        };
        if !self.advance(&mut cursor, Until::End, end).await? {
            self.note_break(cursor.at);
        }
        self.note_dispute(&cursor);
        self.found.damage.extend(cursor.state.violations());
        Ok(self.found)
    }

    /// The newest sound snapshot that is not too late.
    async fn base<R: Replay>(&mut self, until: Until) -> Result<Cursor<R>, Error> {
        let (time_max, revision_max) = until.bounds();
        let fits = |it: &&Object| match it.kind {
            Kind::Snapshot { revision } => revision <= revision_max && it.end.time_ms <= time_max,
            Kind::Piece { .. } => false,
        };
        let mut tried = Vec::new();
        while let Some(snapshot) = self
            .timeline
            .snapshots
            .iter()
            .filter(fits)
            .rfind(|it| !tried.contains(&it.name))
            .cloned()
        {
            match self.load(&snapshot).await {
                Ok(Some(cursor)) => return Ok(cursor),
                Ok(None) => {}
                Err(error @ Error::TooLarge(_)) => return Err(error),
                // The log from an older one leads to the same state.
                Err(error) if self.refused.is_none() => self.refused = Some(error),
                Err(error) => return Err(error),
            }
            tried.push(snapshot.name);
            self.timeline = self.repository.relist(&self.timeline).await?;
        }
        self.refused.take().map_or(Ok(()), Err)?;
        let name = &self.timeline.name;
        Err(match self.timeline.snapshots.first().filter(|_| self.found.damage.is_empty()) {
            Some(oldest) => Error::OutOfReach(format!(
                "timeline {name} reaches back only to {}",
                time(oldest.day_ms)
            )),
            None => Error::Damaged(format!(
                "timeline {name} has no sound snapshot to begin with; {}",
                self.found
                    .damage
                    .first()
                    .map_or("`quorate backup list` shows what is there", |it| it)
            )),
        })
    }

    /// None: it is damaged, or was pruned meanwhile.
    async fn load<R: Replay>(&mut self, snapshot: &Object) -> Result<Option<Cursor<R>>, Error> {
        let read = self.repository.read_snapshot(&self.timeline, snapshot, R::restore).await;
        let unreadable = |why| {
            self.repository.reject(&self.timeline, snapshot, &format!("cannot be read: {why}"))
        };
        match read.and_then(|state| state.map_err(|it| it.or_damage(unreadable))) {
            Ok(state) => {
                self.found.snapshots += 1;
                let witnesses = VecDeque::from([state.witness()]);
                return Ok(Some(Cursor { state, at: snapshot.end, witnesses, disputed_at: None }));
            }
            Err(Error::Damaged(why)) => self.found.damage.push(why),
            Err(Error::Missing(_)) => {}
            Err(error) => return Err(error),
        }
        Ok(None)
    }

    /// Applies entries up to the moment or to the index `last`. False: they end before both.
    async fn advance<R: Replay>(
        &mut self,
        cursor: &mut Cursor<R>,
        until: Until,
        last: u64,
    ) -> Result<bool, Error> {
        let mut vanished = 0;
        loop {
            let before = cursor.at.index;
            match self.follow_path(cursor, until, last).await {
                Ok(true) => return Ok(true),
                Ok(false) => {}
                Err(Error::Damaged(why)) => self.found.damage.push(why),
                Err(Error::Missing(_)) if cursor.at.index > before => vanished = 0,
                Err(Error::Missing(_)) if vanished < VANISHED_MAX => vanished += 1,
                Err(error) => return Err(error),
            }
            // A listing during a merge may have had neither the old pieces nor the new one.
            self.timeline = self.repository.relist(&self.timeline).await?;
            if self.timeline.path(cursor.at.index).is_empty() {
                return Ok(false);
            }
        }
    }

    async fn follow_path<R: Replay>(
        &mut self,
        cursor: &mut Cursor<R>,
        until: Until,
        last: u64,
    ) -> Result<bool, Error> {
        let Self { repository, timeline, found, is_forked, .. } = self;
        let (time_max, revision_max) = until.bounds();
        let is_there = |it: &Cursor<R>| it.at.index >= last || it.state.revision() >= revision_max;
        let mut ends = BTreeMap::<u64, Vec<Point>>::new();
        timeline.objects().for_each(|it| ends.entry(it.end.index).or_default().push(it.end));
        let mut pieces = repository.read_pieces(timeline, &timeline.path(cursor.at.index));
        while !is_there(cursor) {
            let Some((object, piece)) = pieces.try_next().await? else { return Ok(false) };
            let Some(entries) = piece.continuing(cursor.at) else {
                *is_forked = true;
                return Err(repository.reject(timeline, object, "is of another history"));
            };
            for entry in entries {
                if entry.meta.stamp_ms > time_max || is_there(cursor) {
                    return Ok(true);
                }
                let applied = cursor.apply(entry, revision_max, found);
                let reject = |why| {
                    let why = format!("cannot be replayed by this version: {why}");
                    repository.reject(timeline, object, &why)
                };
                applied.map_err(|it| it.or_damage(reject))?;
                let mut claims = ends.get(&cursor.at.index).into_iter().flatten();
                *is_forked |= claims.any(|claim| claim.contradicts(cursor.at.mark));
            }
        }
        Ok(true)
    }

    /// What would go on from this point if it could be used.
    fn obstacles(&self, at: Point) -> impl Iterator<Item = String> {
        let Timeline { unusable, ignored, .. } = &self.timeline;
        let needed =
            unusable.iter().filter(move |it| (it.after()..it.end.index).contains(&at.index));
        needed.flat_map(|it| ignored.iter().filter(|line| line.starts_with(&it.name))).cloned()
    }

    fn note_break(&mut self, at: Point) {
        let mut lines = Vec::from_iter(self.obstacles(at));
        lines.push(format!(
            "the log is missing after entry {} of {}",
            at.index,
            time(self.timeline.time_of_day(at))
        ));
        self.found.damage.extend(lines);
    }

    fn note_dispute<R>(&mut self, cursor: &Cursor<R>) {
        let disputed =
            |index| format!("at entry {index} the leader had another state than the replay");
        let forked = || String::from("two copies of the group have written to this timeline");
        let lines = cursor.disputed_at.map(disputed).into_iter().chain(self.is_forked.then(forked));
        self.found.damage.extend(lines);
    }
}

impl<R: Replay> Cursor<R> {
    fn apply(
        &mut self,
        entry: &AppliedEntry,
        revision_max: u64,
        found: &mut Verified,
    ) -> Result<(), Unusable> {
        if let Some((index, theirs)) = entry.attested
            && let Some(back) = self.at.index.checked_sub(index)
            && let Some(ours) = self.witnesses.get(usize::try_from(back).unwrap_or(usize::MAX))
        {
            found.witnesses += u64::from(*ours == theirs);
            self.disputed_at = self.disputed_at.or(Some(index)).filter(|_| *ours != theirs);
        }
        if let Some(body) = &entry.body {
            self.state.apply(&entry.meta, body, revision_max)?;
        }
        let time_ms = self.at.time_ms.max(entry.meta.stamp_ms);
        self.at = Point { index: entry.meta.index, mark: mark(entry), time_ms };
        self.witnesses.push_front(self.state.witness());
        self.witnesses.truncate(WITNESSES_KEPT);
        found.entries += 1;
        Ok(())
    }
}
