//! The objects of one group, and what their names say can be restored. Pure.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::object::{Kind, Object, Point};
use crate::store::Listed;

/// Below the location, so that other backups can lie beside it.
pub(crate) const FOLDER: &str = "continuous";
pub(crate) const ORIGIN: &str = "origin.json";
/// Begins the name of an [`Outlived`].
const OUTLIVED: &str = "outlived-";
/// From a restore's note of its generation to the making of its group. One that is made later has
/// only taken the same number.
const RESTORE_MS_MAX: u64 = 600_000;

/// A timeline's group still had its quorum when a restore took this generation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Outlived {
    pub(crate) generation: u16,
    pub(crate) at_ms: u64,
}

impl Outlived {
    pub(crate) fn name(self) -> String {
        format!("{OUTLIVED}{}-{}", self.generation, self.at_ms)
    }

    fn parse(name: &str) -> Option<Self> {
        let (generation, at_ms) = name.strip_prefix(OUTLIVED)?.split_once('-')?;
        Some(Self { generation: generation.parse().ok()?, at_ms: at_ms.parse().ok()? })
    }
}

/// Where a timeline comes from; written once, before its first snapshot.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Origin {
    /// The groups that its group has replaced, first the one whose state it began with.
    pub(crate) predecessors: Vec<String>,
    /// Wall clock of that restore or recovery.
    pub(crate) restored_ms: u64,
    /// The last index of each other timeline when this one began.
    pub(crate) others: BTreeMap<String, u64>,
}

/// A stretch of history of which every moment can be restored.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Span {
    pub from: Point,
    pub to: Point,
}

#[derive(Debug, Clone, Default)]
pub struct Timeline {
    /// `gGENERATION-GROUP`, with a further part for a copy of that group.
    pub name: String,
    pub generation: u16,
    pub cluster_id: String,
    /// What else is in its folder, each with the reason.
    pub ignored: Vec<String>,
    /// Whether its group was restored while the original ran, or from such a group. It has then
    /// taken nobody's place but that of another copy. Set by a [`Catalog`](crate::Catalog).
    pub is_copy: bool,
    pub(crate) outlived: Vec<Outlived>,
    /// By index.
    pub(crate) snapshots: Vec<Object>,
    /// By their first index.
    pub(crate) pieces: Vec<Object>,
    /// Cut, compressed or damaged: they still prove that the group got so far.
    pub(crate) unusable: Vec<Object>,
    pub(crate) has_origin: bool,
    /// None: it was not read, or could not be.
    pub(crate) origin: Option<Origin>,
}

impl Timeline {
    /// An empty one, if that is the name of a timeline.
    #[must_use]
    pub fn named(name: &str) -> Option<Self> {
        let mut parts = name.strip_prefix('g')?.split('-');
        let is_hex = |part: &str| !part.is_empty() && part.bytes().all(|it| it.is_ascii_hexdigit());
        parts.clone().all(is_hex).then_some(())?;
        let (generation, cluster_id) = (parts.next()?.parse().ok()?, parts.next()?.to_owned());
        Some(Self { name: name.to_owned(), generation, cluster_id, ..Self::default() })
    }

    /// Those in a listing, oldest generation first. `damaged` has keys.
    pub(crate) fn all(listing: Vec<Listed>, damaged: &BTreeSet<String>) -> Vec<Self> {
        let mut found = BTreeMap::new();
        for listed in &listing {
            let mut parts = listed.key.splitn(3, '/').skip(1);
            // Some tools make an empty object for each folder.
            let (folder, name) = (parts.next(), parts.next().filter(|name| !name.is_empty()));
            let (Some(folder), Some(name)) = (folder, name) else { continue };
            if let Some(timeline) = found.entry(folder).or_insert_with(|| Self::named(folder)) {
                timeline.add(name, listed, damaged.contains(&listed.key));
            }
        }
        let mut all = Vec::from_iter(found.into_values().flatten());
        for timeline in &mut all {
            timeline.snapshots.sort_by_key(Object::after);
            timeline.pieces.sort_by_key(Object::after);
            timeline.ignored.sort();
        }
        all.sort_by_key(|timeline| timeline.generation);
        all
    }

    fn add(&mut self, name: &str, listed: &Listed, is_damaged: bool) {
        if name == ORIGIN {
            self.has_origin = true;
            return;
        }
        if let Some(outlived) = Outlived::parse(name) {
            return self.outlived.push(outlived);
        }
        let Some(mut object) = Object::parse(&self.cluster_id, name) else {
            return self.ignored.push(format!("{name}: not an object of this group"));
        };
        object.stored_ms = listed.stored_ms;
        let why = match object.kind {
            _ if object.name != name => "renamed or compressed; undo that to use it",
            _ if object.bytes != listed.bytes => "truncated, or compressed in place",
            _ if is_damaged => "damaged",
            Kind::Snapshot { .. } => return self.snapshots.push(object),
            Kind::Piece { .. } => return self.pieces.push(object),
        };
        self.ignored.push(format!("{name}: {why}"));
        self.unusable.push(object);
    }

    pub(crate) fn key(&self, name: &str) -> String {
        format!("{FOLDER}/{}/{name}", self.name)
    }

    pub(crate) fn objects(&self) -> impl Iterator<Item = &Object> {
        self.snapshots.iter().chain(&self.pieces).chain(&self.unusable)
    }

    /// The groups that its group has replaced, first the one whose state it began with. Empty
    /// unless it comes from a [`Catalog`](crate::Catalog) and its `origin.json` could be read.
    #[must_use]
    pub fn predecessors(&self) -> &[String] {
        self.origin.as_ref().map_or(&[], |origin| &origin.predecessors)
    }

    /// The wall clock at the restore or recovery that began it; 0: there was none, or as above.
    #[must_use]
    pub fn restored_ms(&self) -> u64 {
        self.origin.as_ref().map_or(0, |origin| origin.restored_ms)
    }

    /// Whether [`Self::predecessors`] has them all. If not, it may descend from any group.
    #[must_use]
    pub const fn knows_predecessors(&self) -> bool {
        self.generation == 0 || self.origin.is_some()
    }

    /// Its group, and those that this has replaced.
    pub(crate) fn family(&self) -> Vec<String> {
        [self.predecessors(), std::slice::from_ref(&self.cluster_id)].concat()
    }

    /// Whether it is known to be of none of these groups, and to descend from none.
    pub(crate) fn is_unrelated_to(&self, family: &[String]) -> bool {
        self.knows_predecessors() && !self.family().iter().any(|id| family.contains(id))
    }

    /// How many usable objects it has, and their bytes.
    #[must_use]
    pub fn size(&self) -> (usize, u64) {
        let usable = self.snapshots.iter().chain(&self.pieces);
        usable.fold((0, 0), |(count, bytes), it| (count + 1, bytes.saturating_add(it.bytes)))
    }

    /// The fewest pieces that go on from an index as far as any do. They may overlap.
    pub(crate) fn path(&self, mut index: u64) -> Vec<&Object> {
        let (mut path, mut rest) = (Vec::new(), self.pieces.iter().peekable());
        loop {
            let begun = std::iter::from_fn(|| rest.next_if(|piece| piece.after() <= index));
            let best = begun.max_by_key(|piece| rank(piece));
            let Some(best) = best.filter(|piece| piece.end.index > index) else { return path };
            index = best.end.index;
            path.push(best);
        }
    }

    /// Oldest first. Between two of them lies a gap.
    #[must_use]
    pub fn spans(&self) -> Vec<Span> {
        let mut spans: Vec<Span> = Vec::new();
        for from in self.snapshots.iter().map(|snapshot| snapshot.end) {
            if spans.last().is_none_or(|span| span.to.index < from.index) {
                let to = self.path(from.index).last().map_or(from, |piece| piece.end);
                spans.push(Span { from, to });
            }
        }
        spans
    }

    /// The revision of the snapshot with this name.
    #[must_use]
    pub fn revision_of(&self, snapshot: &str) -> Option<u64> {
        match self.snapshots.iter().find(|it| it.name == snapshot)?.kind {
            Kind::Snapshot { revision } => Some(revision),
            Kind::Piece { .. } => None,
        }
    }

    /// The last point that can be restored.
    #[must_use]
    pub fn reach(&self) -> Option<Point> {
        let from = self.snapshots.last()?.end;
        Some(self.path(from.index).last().map_or(from, |piece| piece.end))
    }

    /// The last point that its group is known to have reached.
    #[must_use]
    pub fn end(&self) -> Option<Point> {
        self.objects().map(|object| object.end).max_by_key(|point| point.index)
    }

    /// What the group's clock showed at a point at which an object ends.
    #[must_use]
    pub fn time_of_day(&self, at: Point) -> u64 {
        self.objects().find(|it| it.end.index == at.index).map_or(at.time_ms, |it| it.day_ms)
    }

    /// The time of day at its [end](Self::end); 0 if it has none.
    #[must_use]
    pub fn written_ms(&self) -> u64 {
        self.end().map_or(0, |end| self.time_of_day(end))
    }

    /// The points from which no piece goes on: where a writer has stopped, or is now.
    pub(crate) fn loose_ends(&self) -> Vec<Point> {
        let continued = BTreeSet::from_iter(self.pieces.iter().map(Object::after));
        self.objects().map(|it| it.end).filter(|end| !continued.contains(&end.index)).collect()
    }

    /// Whether a group of this generation that was there at `by_ms` began while this one ran.
    #[must_use]
    pub fn has_outlived(&self, generation: u16, by_ms: u64) -> bool {
        let is_it = |it: &Outlived| {
            it.generation == generation && by_ms <= it.at_ms.saturating_add(RESTORE_MS_MAX)
        };
        !self.is_copy && self.outlived.iter().any(is_it)
    }

    /// Whether this one has taken the place of that one, which has not gone on since. Descent and
    /// indexes say so, but not for the time between the restore and this one's first upload. Only
    /// there a clock is asked, and it can do no more than make the user choose.
    #[must_use]
    pub fn replaces(&self, other: &Self) -> bool {
        let Some(Origin { predecessors, restored_ms, others }) = &self.origin else { return false };
        let end = other.end().unwrap_or_default();
        // The leader's clock may have been ahead, and nothing is stored before it is written.
        let last = other.objects().filter(|it| it.end.index == end.index);
        let stored_ms = last.map(|it| it.stored_ms).filter(|ms| *ms > 0).min();
        self.generation > other.generation
            && (other.is_copy || !self.is_copy)
            && other.family().iter().any(|id| predecessors.contains(id))
            && others.get(&other.name).is_some_and(|then| end.index <= *then)
            && other.written_ms().min(stored_ms.unwrap_or(u64::MAX)) <= *restored_ms
    }
}

/// One order for all writers. Each deletes a piece only for one of a higher rank that contains it,
/// so no two of them delete each other's copy.
pub(crate) fn rank(piece: &Object) -> impl Ord {
    (piece.end.index, Reverse(piece.after()), &piece.name)
}
