//! Puts the names of collections beside their ids, which are all that the stored events have.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use client::proto::EventRecord;
use tokio::sync::Mutex;

use crate::names::Names;

const BEFORE_ID: &str = "collection ";

/// Asks for each id once. A collection that is gone keeps only its id.
pub(super) struct CollectionNames<'a> {
    /// None: the texts stay as they are, as for JSON.
    names: Option<Names<'a>>,
    known: Mutex<BTreeMap<u64, Option<String>>>,
}

impl<'a> CollectionNames<'a> {
    pub(super) fn new(names: Option<Names<'a>>) -> Self {
        Self { names, known: Mutex::default() }
    }

    pub(super) async fn add_to(&self, mut record: EventRecord) -> EventRecord {
        let events = record.events.iter_mut().map(|event| &mut event.text);
        for text in events.chain([&mut record.caused_by]) {
            if let Some((at, name)) = self.missing_in(text).await {
                text.insert_str(at, &format!(" ({name})"));
            }
        }
        record
    }

    /// The name of the first collection in a text, and where it goes.
    async fn missing_in(&self, text: &str) -> Option<(usize, String)> {
        let names = self.names.as_ref()?;
        // What follows a quote may be a key or a reason.
        let (_, rest) = text.split_once(BEFORE_ID).filter(|(before, _)| !before.contains('"'))?;
        let id = rest.split(|it: char| !it.is_ascii_digit()).next()?;
        let mut known = self.known.lock().await;
        let name = match known.entry(id.parse().ok()?) {
            Entry::Occupied(name) => name.into_mut(),
            Entry::Vacant(place) => place.insert(names.collection(id).await.ok().map(|it| it.name)),
        };
        let name = name.clone().filter(|name| !text.contains(&format!("{name}\"")))?;
        Some((text.len() - rest.len() + id.len(), name))
    }
}
