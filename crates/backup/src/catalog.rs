//! All timelines at a location, and which of them a restore means.

use futures::{FutureExt, StreamExt};
use input::moments::time;

use crate::error::{Error, split_remedy};
use crate::reader::Until;
use crate::repository::Repository;
use crate::timeline::{ORIGIN, Timeline};

const READS_AT_ONCE: usize = 16;

#[derive(Debug, Clone, Default)]
pub struct Catalog {
    /// Those that have objects, oldest generation first.
    pub timelines: Vec<Timeline>,
    /// The highest that any timeline has, or has seen a restore take.
    pub generation: u16,
}

impl Catalog {
    /// # Errors
    /// When the store cannot be listed to the end.
    pub async fn read(repository: &Repository) -> Result<Self, Error> {
        Ok(Self::with_origins(repository, repository.timelines().await?).await)
    }

    /// An origin that cannot be read stops nothing: its timeline then replaces no other one, so
    /// the user is asked if there are several.
    pub(crate) async fn with_origins(
        repository: &Repository,
        mut timelines: Vec<Timeline>,
    ) -> Self {
        let outlived = timelines.iter().flat_map(|it| &it.outlived).map(|it| it.generation);
        let generation =
            outlived.chain(timelines.last().map(|it| it.generation)).max().unwrap_or(0);
        timelines.retain(|timeline| timeline.end().is_some());
        let described = timelines.iter_mut().filter(|timeline| timeline.has_origin);
        let reads = Vec::from_iter(described.map(|it| read_origin(repository, it).boxed()));
        futures::stream::iter(reads).buffer_unordered(READS_AT_ONCE).collect::<()>().await;
        let mut judged: Vec<Timeline> = Vec::new();
        for timeline in timelines {
            let makes_it_a_copy = |older: &Timeline| {
                (older.is_copy && timeline.predecessors().contains(&older.cluster_id))
                    || (older.has_outlived(timeline.generation, timeline.restored_ms())
                        && !timeline.is_unrelated_to(&older.family()))
            };
            judged.push(Timeline { is_copy: judged.iter().any(makes_it_a_copy), ..timeline });
        }
        Self { timelines: judged, generation }
    }

    /// Those that no other has replaced.
    pub fn heads(&self) -> impl Iterator<Item = &Timeline> {
        self.timelines.iter().filter(|it| !self.timelines.iter().any(|other| other.replaces(it)))
    }

    /// The timeline whose name begins so. Without a name: the only one that no other has replaced,
    /// or its ancestor if the moment is before the restore that began it. Only a relative replaces
    /// a timeline, so of two unrelated groups neither is chosen, whichever is newer.
    ///
    /// # Errors
    /// When there is none, or more than one.
    pub fn choose(&self, name: Option<&str>, until: Until) -> Result<&Timeline, Error> {
        let all = || self.timelines.iter();
        if let Some(name) = name {
            let exact = all().find(|it| it.name == name);
            let missing = format!("there is no timeline {name}; `quorate backup list` shows them");
            return exact
                .map_or_else(|| only(all().filter(|it| it.name.starts_with(name)), &missing), Ok);
        }
        let mut chosen = only(self.heads(), "there is no continuous backup")?;
        while until.is_before(chosen) {
            let (parent, generation) = (chosen.predecessors().first(), chosen.generation);
            let parents =
                all().filter(|it| Some(&it.cluster_id) == parent && it.generation < generation);
            chosen = only(parents, "that is before a restore whose source has no timeline here")?;
        }
        Ok(chosen)
    }
}

async fn read_origin(repository: &Repository, timeline: &mut Timeline) {
    let why = match repository.read_note(&timeline.key(ORIGIN)).await {
        Ok(note) => match serde_json::from_slice(&note.unwrap_or_default()) {
            Ok(origin) => return timeline.origin = Some(origin),
            Err(_) => "damaged".to_owned(),
        },
        Err(error) => format!("cannot be read: {}", split_remedy(&error.to_string()).0),
    };
    timeline.ignored.push(format!("{ORIGIN}: {why}"));
}

fn only<'a>(
    found: impl Iterator<Item = &'a Timeline>,
    if_none: &str,
) -> Result<&'a Timeline, Error> {
    let found = Vec::from_iter(found);
    let words = |it: &&Timeline| {
        let (name, family) = (&it.name, it.family());
        let mut others = found.iter().filter(|other| other.name != *name);
        let descent = if !it.knows_predecessors() {
            format!(", whose {ORIGIN} cannot be read")
        } else if it.is_copy {
            ", a copy that was restored while the original ran".to_owned()
        } else if others.all(|other| other.is_unrelated_to(&family)) {
            ", of an unrelated group".to_owned()
        } else {
            String::new()
        };
        format!("{name} (last write {}{descent})", time(it.written_ms()))
    };
    match found.as_slice() {
        [] => Err(Error::OutOfReach(if_none.to_owned())),
        [one] => Ok(one),
        several => Err(Error::Ambiguous(Vec::from_iter(several.iter().map(words)).join(", "))),
    }
}
