//! All timelines at a location, and which of them a restore means.

use crate::error::Error;
use crate::reader::Until;
use crate::repository::Repository;
use crate::timeline::{ORIGIN, Timeline};

#[derive(Debug, Clone, Default)]
pub struct Catalog {
    /// Those that have objects, oldest generation first.
    pub timelines: Vec<Timeline>,
    /// The highest of any timeline.
    pub generation: u16,
}

impl Catalog {
    /// # Errors
    /// When the store cannot be read.
    pub async fn read(repository: &Repository) -> Result<Self, Error> {
        let mut timelines = repository.timelines().await?;
        let generation = timelines.last().map_or(0, |timeline| timeline.generation);
        timelines.retain(|timeline| timeline.end().is_some());
        for timeline in timelines.iter_mut().filter(|timeline| timeline.has_origin) {
            // Without its origin it replaces no other one, so the user is asked.
            let note = repository.read_note(&timeline.key(ORIGIN)).await?;
            match serde_json::from_slice(&note.unwrap_or_default()) {
                Ok(origin) => timeline.origin = origin,
                Err(_) => timeline.ignored.push(format!("{ORIGIN}: damaged")),
            }
        }
        Ok(Self { timelines, generation })
    }

    /// The timeline whose name begins so. Without a name: the only one that no other has replaced,
    /// or its ancestor if the moment is before the restore that began it.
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
        let heads = all().filter(|it| !all().any(|other| other.replaces(it)));
        let mut chosen = only(heads, "there is no continuous backup")?;
        while until.is_before(chosen) {
            let (parent, generation) = (chosen.origin.predecessors.first(), chosen.generation);
            let parents =
                all().filter(|it| Some(&it.cluster_id) == parent && it.generation < generation);
            chosen = only(parents, "that is before a restore whose source has no timeline here")?;
        }
        Ok(chosen)
    }
}

fn only<'a>(
    found: impl Iterator<Item = &'a Timeline>,
    if_none: &str,
) -> Result<&'a Timeline, Error> {
    let words = |it: &&Timeline| {
        format!("{} (last write {} ms)", it.name, it.end().unwrap_or_default().time_ms)
    };
    match Vec::from_iter(found).as_slice() {
        [] => Err(Error::OutOfReach(if_none.to_owned())),
        [one] => Ok(one),
        several => Err(Error::Ambiguous(Vec::from_iter(several.iter().map(words)).join(", "))),
    }
}
