//! What the backups say about a volume: whether there was data, whether the volume is an old copy,
//! and which backup to restore. Every backup is judged by itself, so no file can hide another.

use std::fs;
use std::path::Path;
use std::time::Duration;

use backup::{Location, Timeline};
use coordinator::clock::wall_ms;
use coordinator::contact::last_offset_ms;
use raft::offline::{LogBody, inspect_log};
use raft::{Lineage, Member};
use remedy::{Command, Remedy};
use tokio::time::timeout;
use tracing::warn;

use crate::advice::Choices;
use crate::generation::Record;
use crate::known::{Known, Position, mark_copies};
use crate::listing::{ListedFile, Listing, is_same, position};
use crate::source::backup::last;

/// In a member's directory: the name of the last backup file that it has saved.
pub const LAST_BACKUP: &str = "last-backup";
/// A volume with data starts without the bucket; its uploader compares the two later.
const LISTING_WAIT: Duration = Duration::from_secs(5);

pub(super) struct Evidence {
    /// `--backup-dir`.
    pub(super) dir: Listing,
    /// `backup.to`, if that is another place.
    elsewhere: Option<Listing>,
    /// The last generation that a restore has noted in `dir`.
    restored_generation: u16,
}

/// How far a volume has come.
struct Standing {
    position: Position,
    /// Log time of its last entry.
    logged_ms: u64,
    is_alone: bool,
    last_backup: Option<String>,
}

impl Evidence {
    /// `is_brief`: a slow `backup.to` counts as one that does not answer.
    pub(super) async fn gather(dir: &Path, continuous: Option<&Location>, is_brief: bool) -> Self {
        let dir = Location::Directory(dir.to_owned());
        let elsewhere = match continuous.filter(|it| !is_same(it, &dir)) {
            Some(location) if is_brief => {
                let listed = timeout(LISTING_WAIT, Listing::of(location)).await;
                Some(listed.unwrap_or_else(|_| Listing::unanswered(location, "no answer")))
            }
            Some(location) => Some(Listing::of(location).await),
            None => None,
        };
        let restored_generation = Record::at(&dir).read().await.unwrap_or(0);
        Self { dir: Listing::of(&dir).await, elsewhere, restored_generation }
    }

    /// So that [`Self::advice`] brings no loss back.
    pub(super) async fn look_for_losses(&mut self) {
        for place in [&mut self.dir].into_iter().chain(&mut self.elsewhere) {
            place.look_for_losses().await;
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.places().all(Listing::is_empty)
    }

    /// `backup.to` and the reason, if it could not be listed.
    pub(super) fn silent_place(&self) -> Option<(&Location, &str)> {
        let listing = self.elsewhere.as_ref()?;
        Some((&listing.location, listing.error.as_deref()?))
    }

    /// Those that the newest readable file names.
    pub(super) fn newest_members(&self) -> &[Member] {
        let newest = self.dir.files.iter().rfind(|file| !file.members.is_empty());
        newest.map_or(&[], |file| &file.members)
    }

    pub(super) fn forget_files(&mut self) {
        self.dir.files.clear();
    }

    /// How to restore the newest state, in words that follow "run". If there is an `own` directory,
    /// no stranger's backup is offered in its place.
    pub(super) fn advice(&self, own: Option<&Path>, target: &Command) -> Remedy {
        let all = self.known();
        let volume = own.and_then(Standing::of);
        let is_kin = |it: &Known| {
            let is_unread = it.position.index.is_none();
            is_unread || volume.as_ref().is_none_or(|own| it.position.is_related_to(&own.position))
        };
        let (kin, strangers): (Vec<_>, Vec<_>) = all.into_iter().partition(is_kin);
        Choices::among(&kin, &self.dir.known(), !strangers.is_empty(), target).commands(target)
    }

    /// An old copy of the volume would be served as current, with Milvus collecting garbage. A
    /// volume that cannot be read is left to the start.
    pub(super) fn is_ahead_of(&self, own: &Path) -> bool {
        for Listing { location, error, .. } in self.places() {
            if let Some(error) = error {
                warn!(%location, error, "cannot compare the volume with its backups");
            }
        }
        Standing::of(own).is_some_and(|it| self.has_later_writes(&it) || self.has_successor(&it))
    }

    fn known(&self) -> Vec<Known> {
        let mut all = Vec::from_iter(self.places().flat_map(Listing::known));
        mark_copies(&mut all);
        all
    }

    fn places(&self) -> impl Iterator<Item = &Listing> {
        [&self.dir].into_iter().chain(&self.elsewhere)
    }

    /// Of its own group, and without other members that would bring it up to date.
    fn has_later_writes(&self, volume: &Standing) -> bool {
        let Position { group, index, .. } = &volume.position;
        // It has run since. Its Milvus may have written too, which only the running member can
        // tell.
        let timelines = self.places().flat_map(|it| &it.catalog.timelines);
        let mut ends = timelines.filter(|it| it.cluster_id == *group).filter_map(Timeline::end);
        if ends.any(|end| Some(end.index) > *index && end.time_ms < volume.logged_ms) {
            return false;
        }
        let own = || self.dir.files.iter().filter(|file| file.known.position.is_of(group));
        let newest = own().max_by_key(|file| file.known.position.index);
        if let Some(newest) = newest.filter(|file| file.known.position.index > *index) {
            return newest.members.len() == 1;
        }
        // Of several timelines one may be this volume's; the uploader compares the entries.
        let is_ahead = |place: &Listing| {
            let own = place.catalog.timelines.iter().filter(|it| it.cluster_id == *group);
            own.filter_map(|it| Some(it.end()?.index)).min() > *index
        };
        let mut unread = own().filter(|file| file.known.position.index.is_none());
        volume.is_alone
            && (self.places().any(is_ahead) || unread.any(|it| volume.is_older_than(it)))
    }

    /// Only a descendant can be one: a restore has chosen against the backups of its ancestors, and
    /// those of a stranger say nothing. It does not count if the volume's own group has gone on
    /// after that restore, which was then only a test.
    fn has_successor(&self, volume: &Standing) -> bool {
        let (known, own) = (self.known(), &mut volume.position.clone());
        own.learn_from(known.iter().map(|it| &it.position));
        let own = &*own;
        let has_taken_over = |place: &Listing, other: &Timeline| {
            let end = position(other, other.end().unwrap_or_default());
            let may_succeed =
                !other.knows_predecessors() && !other.is_copy && other.generation > own.generation;
            let ours = || place.catalog.timelines.iter().filter(|it| own.is_of(&it.cluster_id));
            let went_on = |it: &Timeline| (1..it.written_ms()).contains(&other.restored_ms());
            (end.succeeds(own) || may_succeed)
                && (ours().any(|it| other.replaces(it))
                    || (end.written_ms > own.written_ms && !ours().any(went_on)))
        };
        let is_in =
            |place: &Listing| place.catalog.timelines.iter().any(|it| has_taken_over(place, it));
        self.places().any(is_in) || self.has_file_of_successor(own, &known)
    }

    /// For groups without a timeline here. A file does not say when its group was restored.
    fn has_file_of_successor(&self, own: &Position, known: &[Known]) -> bool {
        let files = || known.iter().filter(|it| it.timeline.is_none()).map(|it| &it.position);
        let saved = files().filter(|it| it.is_of(&own.group)).map(|it| it.written_ms);
        let went_on_ms = saved.chain([own.written_ms]).filter(|ms| *ms <= wall_ms()).max();
        let has_timeline = |file: &Position| {
            self.places().flat_map(|it| &it.catalog.timelines).any(|it| file.is_of(&it.cluster_id))
        };
        // Neither a compressed file nor one from below level 7 names its ancestors.
        let may_succeed = |it: &Position| {
            let generation = it.index.map_or(self.restored_generation, |_| it.generation);
            it.ancestors.is_empty() && generation > own.generation && !it.is_related_to(own)
        };
        let mut later = files().filter(|it| Some(it.written_ms) > went_on_ms);
        later.any(|it| (it.succeeds(own) || may_succeed(it)) && !has_timeline(it))
    }
}

/// The data that a volume has, as one more source that a restore is compared with.
pub(super) fn known(own: &Path) -> Option<Known> {
    let position = Standing::of(own)?.position;
    Some(Known { source: own.display().to_string(), position, ..Known::default() })
}

impl Standing {
    fn of(own: &Path) -> Option<Self> {
        let (log, lineage) = (inspect_log(own).ok()?, Lineage::of_directory(own));
        let (index, members) = last(own, &log);
        let stamps = log.entries.iter().filter_map(|entry| match &entry.body {
            LogBody::Proposal { stamp_ms, .. } => Some(*stamp_ms),
            LogBody::Membership(_) | LogBody::Blank => None,
        });
        let (generation, ancestors, restored_ms) =
            lineage.map(|it| (it.generation, it.predecessors, it.made_ms)).unwrap_or_default();
        let logged_ms = stamps.max().unwrap_or(0);
        let written_ms = logged_ms.saturating_add_signed(last_offset_ms(own)).max(restored_ms);
        let (group, index) = (log.cluster_id?, Some(index));
        Some(Self {
            position: Position { group, generation, ancestors, index, written_ms, is_copy: false },
            logged_ms,
            is_alone: members.len() == 1,
            last_backup: fs::read_to_string(own.join(LAST_BACKUP)).ok(),
        })
    }

    /// By its name alone: it was saved after the volume's last write, and not from this volume.
    fn is_older_than(&self, file: &ListedFile) -> bool {
        if file.known.position.written_ms <= self.position.written_ms {
            return false;
        }
        let Some(last) = self.last_backup.as_deref().filter(|last| !last.is_empty()) else {
            warn!(file = %file.path.display(), "cannot compare the volume with this backup");
            return false;
        };
        let name = file.path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
        name > last && !name.starts_with(last)
    }
}
