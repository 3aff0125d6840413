//! A record of the history: as `-o json` shows it, and as people read it.

use client::proto;
use serde::Serialize;

use crate::render;

/// One event of a record.
#[derive(Debug, Clone, Serialize)]
pub struct Event {
    pub kind: String,
    pub text: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub channel: String,
    #[serde(skip_serializing_if = "is_zero")]
    pub node_id: u64,
    #[serde(skip_serializing_if = "is_zero")]
    pub term: u64,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub cause: String,
}

/// Something that people set.
#[derive(Debug, Clone, Serialize)]
pub struct Change {
    pub what: String,
    /// None: beyond the history that is kept.
    pub was: Option<String>,
    pub now: String,
}

/// What one accepted command did.
#[derive(Debug, Clone, Serialize)]
pub struct EventRecord {
    pub revision: u64,
    pub index: u64,
    pub term: u64,
    pub at_ms: u64,
    pub caused_by: String,
    pub actor: String,
    pub request_id: String,
    pub events: Vec<Event>,
    /// Of an audit.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub changes: Vec<Change>,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub reason: String,
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde calls it with a reference")]
fn is_zero(value: &u64) -> bool {
    *value == 0
}

impl From<proto::Event> for Event {
    fn from(event: proto::Event) -> Self {
        Self {
            kind: event.kind,
            text: event.text,
            channel: event.channel,
            node_id: event.node_id,
            term: event.term,
            cause: event.cause,
        }
    }
}

impl From<proto::EventRecord> for EventRecord {
    fn from(record: proto::EventRecord) -> Self {
        let change = |change: proto::Change| Change {
            what: change.what,
            was: (!change.was_forgotten).then_some(change.was),
            now: change.now,
        };
        Self {
            revision: record.revision,
            index: record.index,
            term: record.term,
            at_ms: record.at_ms,
            caused_by: record.caused_by,
            actor: record.actor,
            request_id: hex::encode(&record.request_id),
            events: record.events.into_iter().map(Event::from).collect(),
            changes: record.changes.into_iter().map(change).collect(),
            reason: record.reason,
        }
    }
}

impl EventRecord {
    /// For people: what was asked for, then a line for each event.
    pub fn text(&self) -> String {
        let actor = match self.actor.as_str() {
            "" => String::new(),
            actor => format!(" by {actor}"),
        };
        let mut lines = vec![format!(
            "{:>8}  {}  {}{actor}",
            render::revision(self.revision),
            render::time(self.at_ms),
            self.caused_by
        )];
        lines.extend(self.events.iter().map(|event| format!("          {}", event.text)));
        lines.join("\n")
    }
}
