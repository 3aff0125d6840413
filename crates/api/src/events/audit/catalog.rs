//! What a change of the catalogue removes or overwrites, for the audit. What only adds is left out:
//! every flush does that.

use std::collections::BTreeMap;

use proto::v1;
use state::catalog::{CatalogChange, CollectionSpec};
use state::event::{Event, EventRecord};
use state::ids::{GroupName, SegmentId};
use state::serving::event::QueryEvent;

/// Removed segments that are named in one line.
const SEGMENTS_NAMED: usize = 10;
/// The actor that mirrors the compactions of a Milvus, which nobody asked for.
const MIRROR: &str = "milvus";

/// Collections and databases in words, as the records so far left them.
#[derive(Debug, Default)]
pub(super) struct Catalog {
    known: BTreeMap<String, String>,
}

impl Catalog {
    pub(super) fn len(&self) -> usize {
        self.known.len()
    }

    /// Takes a record in. `complete`: all records before it were taken in, too.
    pub(super) fn take(&mut self, record: &EventRecord, complete: bool) -> Vec<v1::Change> {
        let mut told = Vec::new();
        // A writer's compactions are as routine as those of Milvus.
        let is_publication = |event: &Event| matches!(event, Event::MetaCommitted { .. });
        let mirrored = record.actor.as_str() == MIRROR || record.events.iter().any(is_publication);
        for event in &record.events {
            let Event::Query(QueryEvent::CatalogChanged { changes }) = event else { continue };
            told.extend(changes.iter().filter_map(|one| self.change(one, complete, mirrored)));
        }
        told
    }

    fn change(
        &mut self,
        change: &CatalogChange,
        complete: bool,
        mirrored: bool,
    ) -> Option<v1::Change> {
        match change {
            CatalogChange::Database { name, properties } => {
                let now = defaults(properties.replica_number, &properties.groups);
                let now = now.unwrap_or_else(|| String::from("no defaults"));
                self.put(format!("database {:?}", name.as_str()), now, complete)
            }
            CatalogChange::Collection(spec) => {
                self.put(spec.collection.to_string(), described(spec), complete)
            }
            CatalogChange::DropCollection { collection } => {
                let what = collection.to_string();
                let was = self.known.remove(&what);
                Some(changed(what, was, "dropped"))
            }
            CatalogChange::DropPartition { collection, partition } => {
                Some(removed(format!("partition {} of {collection}", partition.0)))
            }
            CatalogChange::Segments { collection, remove, .. } => (!remove.is_empty() && !mirrored)
                .then(|| removed(format!("segments {} of {collection}", listed(remove)))),
            CatalogChange::Partition { .. } | CatalogChange::Metadata { .. } => None,
        }
    }

    /// Where the history does not reach back, any put may have overwritten something.
    fn put(&mut self, what: String, now: String, complete: bool) -> Option<v1::Change> {
        let was = self.known.insert(what.clone(), now.clone());
        was.as_ref().map_or(!complete, |was| *was != now).then(|| changed(what, was, &now))
    }
}

fn changed(what: String, was: Option<String>, now: &str) -> v1::Change {
    let was_forgotten = was.is_none();
    v1::Change { what, was: was.unwrap_or_default(), now: now.to_owned(), was_forgotten }
}

fn removed(what: String) -> v1::Change {
    changed(what, Some(String::from("present")), "removed")
}

/// All that a put replaces. Partitions and channels that it does not name stay.
fn described(spec: &CollectionSpec) -> String {
    let mut aliases: Vec<&str> = spec.aliases.iter().map(|alias| alias.as_str()).collect();
    aliases.sort_unstable();
    aliases.dedup();
    let parts = [
        Some(format!("{:?}", spec.name.as_str())),
        (!aliases.is_empty()).then(|| format!("aliases {aliases:?}")),
        (!spec.schema.is_empty()).then(|| format!("schema {:08x}", crc32fast::hash(&spec.schema))),
        defaults(spec.replica_number, &spec.groups),
    ];
    parts.into_iter().flatten().collect::<Vec<_>>().join(", ")
}

fn defaults(replicas: u32, groups: &[GroupName]) -> Option<String> {
    let groups: Vec<&str> = groups.iter().map(|group| group.as_str()).collect();
    (replicas != 0 || !groups.is_empty()).then(|| format!("replicas {replicas}, groups {groups:?}"))
}

fn listed(segments: &[SegmentId]) -> String {
    let named: Vec<_> = segments.iter().take(SEGMENTS_NAMED).map(|id| id.0.to_string()).collect();
    match segments.len().saturating_sub(SEGMENTS_NAMED) {
        0 => named.join(", "),
        more => format!("{} and {more} more", named.join(", ")),
    }
}
