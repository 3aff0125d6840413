//! What people asked for, with what was before: pauses, drains, freezes, settings, pins and more.
//! Derived from the history that is kept, so every member tells the same.

mod asked;
mod catalog;

use std::collections::{BTreeMap, VecDeque};

use coordinator::history::Recorded;
use parking_lot::Mutex;
use prost::Message;
use proto::v1;
use state::State;
use state::access::AccessEvent;
use state::epoch::Revision;
use state::event::{Event, EventRecord};
use state::ids::NodeId;
use state::keys::KeysEvent;
use state::limits::TEXT_BYTES_MAX;
use state::node::{DownCause, NodeRef};
use state::overrides::event::BalanceEvent;
use state::overrides::switch::Checker;
use state::serving::event::QueryEvent;

pub(crate) use self::asked::is_asked;
use self::catalog::Catalog;
use super::kept::Kept;
use crate::convert;
use crate::pages::Room;

/// Audits whose next page is prepared, and what they may take together, in bytes, about.
const BOOKMARKS_MAX: usize = 32;
const BOOKMARKS_BYTES_MAX: usize = 4 << 20;
const FACT_BYTES: usize = 160;
/// Changes told of one record; its events count the others.
const CHANGES_MAX: usize = 100;

/// What was set by the records so far.
#[derive(Debug, Default)]
struct Audit {
    /// The history goes back to the first command: what nobody set is as in a new group.
    complete: bool,
    /// Settings of a new group.
    defaults: BTreeMap<&'static str, String>,
    values: BTreeMap<String, String>,
    names: BTreeMap<NodeId, String>,
    catalog: Catalog,
}

/// Where pages have ended, oldest first. Without one, a page reads all records before it again.
#[derive(Debug, Default)]
pub(super) struct Bookmarks(Mutex<VecDeque<Bookmark>>);

/// The first record of the next page, which the audit has taken in already.
#[derive(Debug)]
struct Bookmark(v1::EventRecord, Audit);

impl Bookmarks {
    fn take(&self, revision: Revision) -> Option<Bookmark> {
        let mut all = self.0.lock();
        let at = all.iter().position(|Bookmark(next, _)| next.revision == revision.0)?;
        all.remove(at)
    }

    fn keep(&self, bookmark: Bookmark) {
        let bytes = |Bookmark(next, audit): &Bookmark| {
            let facts = audit.values.len() + audit.names.len() + audit.catalog.len();
            next.encoded_len() + facts * FACT_BYTES
        };
        let mut all = self.0.lock();
        all.push_back(bookmark);
        while all.len() > BOOKMARKS_MAX
            || all.iter().map(bytes).sum::<usize>() > BOOKMARKS_BYTES_MAX
        {
            all.pop_front();
        }
    }
}

/// Records that people asked for, from a revision on.
pub(super) async fn page(
    bookmarks: &Bookmarks,
    mut kept: Kept<'_>,
    oldest: Revision,
    from: Revision,
    rows: usize,
) -> v1::ListEventsResponse {
    let (mut answer, mut room) = (v1::ListEventsResponse::default(), Room::for_piece(rows));
    let (mut until, mut gaps) = (kept.until(), 0);
    let mut audit =
        if let Some(Bookmark(first, audit)) = bookmarks.take(from).filter(|_| from <= until) {
            room.takes(first.encoded_len());
            answer.records.push(first);
            kept.skip(from);
            audit
        } else {
            let settings = State::new(0).settings().into_iter();
            let defaults = settings.map(|info| (info.name, info.default)).collect();
            kept.skip(Revision(oldest.0.saturating_sub(1)));
            Audit { complete: oldest.0 <= 1, defaults, ..Audit::default() }
        };
    'kept: while let Some(records) = kept.next().await {
        if kept.gaps() > gaps {
            // Whatever was set may have been set again since.
            gaps = kept.gaps();
            (audit.complete, audit.values) = (false, BTreeMap::new());
            audit.catalog = Catalog::default();
        }
        for recorded in records {
            let revision = recorded.record.revision;
            let Some(asked) = audit.take(&recorded).filter(|_| revision >= from) else { continue };
            if !room.takes(asked.encoded_len()) {
                answer.next_revision = revision.0;
                until = revision;
                bookmarks.keep(Bookmark(asked, audit));
                break 'kept;
            }
            answer.records.push(asked);
        }
    }
    answer.missing = kept.missing_before(until);
    answer.missing.retain(|gap| gap.last >= from.0);
    answer
}

/// Something that is set, and to what.
type Fact = (String, String);

impl Audit {
    /// Takes a record in; gives it back if people asked for it.
    fn take(&mut self, recorded: &Recorded) -> Option<v1::EventRecord> {
        let record = &recorded.record;
        let mut changes = self.catalog.take(record, self.complete);
        let asked = is_asked(record) || !changes.is_empty();
        let facts: Vec<Fact> = record.events.iter().flat_map(|event| self.facts(event)).collect();
        for (what, now) in facts {
            let before = self.values.insert(what.clone(), now.clone());
            let known = before.or_else(|| self.complete.then(|| self.at_first(&what)));
            let told = match &known {
                Some(was) => *was != now,
                // Settings come all together: the command names those that were meant.
                None => !self.defaults.contains_key(what.as_str()) || names(record, &what),
            };
            if asked && told {
                let was_forgotten = known.is_none();
                changes.push(v1::Change {
                    what,
                    was: known.unwrap_or_default(),
                    now,
                    was_forgotten,
                });
            }
        }
        let reason = record.events.iter().find_map(reason).unwrap_or_default();
        let mut told =
            asked.then(|| v1::EventRecord { changes, reason, ..convert::record(recorded) })?;
        if let Some(more @ 1..) = told.changes.len().checked_sub(CHANGES_MAX) {
            told.changes.truncate(CHANGES_MAX);
            let (kind, text) = (String::from("NotShown"), format!("and {more} more changes"));
            told.events.push(v1::Event { kind, text, ..v1::Event::default() });
        }
        Some(told)
    }

    fn facts(&mut self, event: &Event) -> Vec<Fact> {
        let one = |what: String, now: &str| vec![(what, now.to_owned())];
        match event {
            Event::NodeCameUp { node, registration } => {
                self.names.insert(node.node, registration.name.to_string());
                Vec::new()
            }
            Event::NodeWentDown { node, cause } => {
                let what = self.node(*node);
                self.names.remove(&node.node);
                match cause {
                    DownCause::Revoked => one(what, "revoked"),
                    DownCause::Expired | DownCause::Replaced | DownCause::Exited => Vec::new(),
                }
            }
            Event::NodeBeganStopping { node } => one(self.node(*node), "draining"),
            Event::NodeStoppedStopping { node } => one(self.node(*node), "up"),
            Event::NodeFroze { name } => one(format!("worker {name}"), "frozen"),
            Event::NodeThawed { name } => one(format!("worker {name}"), "not frozen"),
            Event::LevelRaised { level } => one(String::from("level"), &level.to_string()),
            Event::ChoiceChanged { setting, value } => one(setting.to_string(), value.as_str()),
            Event::PolicyChanged { policy } => {
                let settings = policy.describe().into_iter();
                settings.map(|info| (info.name.to_owned(), info.value)).collect()
            }
            Event::Query(QueryEvent::SwitchSet { checker, active, .. }) => {
                one(checker_of(*checker), if *active { "on" } else { "off" })
            }
            Event::Access(AccessEvent::UserPut { name, user }) => {
                one(format!("user {name}"), &user.to_string())
            }
            Event::Access(AccessEvent::UserRemoved { name }) => one(format!("user {name}"), "none"),
            Event::Balance(event) => balance(event),
            _ => Vec::new(),
        }
    }

    /// What holds in a group where nobody set it.
    fn at_first(&self, what: &str) -> String {
        let first = match what.split_once(' ') {
            Some(("node", _)) => "up",
            Some(("worker", _)) => "not frozen",
            Some(("user", _)) => "none",
            Some(("checker", _)) => "on",
            Some(_) => "anywhere",
            None => self.defaults.get(what).map_or("1", String::as_str),
        };
        first.to_owned()
    }

    fn node(&self, node: NodeRef) -> String {
        match self.names.get(&node.node) {
            Some(name) => format!("node {} {name}", node.node),
            None => format!("node {}", node.node),
        }
    }
}

fn checker_of(checker: Checker) -> String {
    format!("checker {checker}")
}

fn balance(event: &BalanceEvent) -> Vec<Fact> {
    match event {
        BalanceEvent::CheckerPaused { checker, pause } => {
            let until = pause.until.map_or_else(String::new, |until| format!(" until {until}"));
            vec![(checker_of(*checker), format!("paused by {:?}{until}", pause.owner.as_str()))]
        }
        BalanceEvent::CheckerResumed { checker, .. } => {
            vec![(checker_of(*checker), String::from("on"))]
        }
        BalanceEvent::ItemsPinned { items, pin } => {
            let how = if pin.stays { "to stay on" } else { "to go to" };
            let now = format!("{how} {} until {}", pin.worker, pin.until);
            items.iter().map(|key| (key.to_string(), now.clone())).collect()
        }
        BalanceEvent::ItemsUnpinned { items, .. } => {
            items.iter().map(|key| (key.to_string(), String::from("anywhere"))).collect()
        }
        _ => Vec::new(),
    }
}

/// Whether the command names the setting, as far as its line goes.
fn names(record: &EventRecord, setting: &str) -> bool {
    let line = record.caused_by.as_str();
    line.len() + 4 > TEXT_BYTES_MAX || line.contains(&format!(" {setting}="))
}

pub(crate) fn reason(event: &Event) -> Option<String> {
    let given = match event {
        Event::Query(QueryEvent::SwitchSet { reason, .. }) => reason,
        Event::Balance(BalanceEvent::CheckerPaused { pause, .. }) => &pause.reason,
        Event::Balance(BalanceEvent::ItemsPinned { pin, .. }) => &pin.reason,
        Event::Balance(BalanceEvent::ReasonGiven { reason }) => reason,
        Event::Keys(KeysEvent::KeysReverted { done, .. }) => &done.reason,
        _ => return None,
    };
    (!given.as_str().is_empty()).then(|| given.to_string())
}
