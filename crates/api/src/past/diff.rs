//! What differs between two states. Large tables are walked side by side, without what they share,
//! and only the rows that are shown are put into words.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::fmt::Display;

use input::moments::time;
use milvus_guard::{Milvus, decode, shown};
use proto::v1::{DiffRow, DiffSection};
use state::State;
use state::ids::NodeId;
use state::items::{Item, ItemKey, Place};
use state::keys::record::Entry;
use state::overrides::pause::Pause;
use state::overrides::pin::Pin;
use state::overrides::switch::CHECKERS;

/// A small table in words: what there is, and how it is.
type Facts = BTreeMap<String, String>;

/// The sections in which something differs, each with at most `rows` rows.
#[must_use]
pub fn between(was: &State, now: &State, rows: usize) -> Vec<DiffSection> {
    let pair = Pair { was, now, rows };
    let sections = [
        pair.facts("nodes", nodes),
        pair.facts("channels", channels),
        pair.facts("collections", collections),
        pair.section("items", side_by_side(items(was), items(now)), item),
        pair.facts("settings", settings),
        pair.keys(),
    ];
    sections.into_iter().chain(pair.of_milvus()).filter(|it| !it.rows.is_empty()).collect()
}

/// The same for states of which only the keys are those of their moments, and between which only
/// keys were written. None: what they say of a Milvus has changed, which needs the whole states.
pub(super) fn of_keys(was: &State, now: &State, rows: usize) -> Option<Vec<DiffSection>> {
    let pair = Pair { was, now, rows };
    let is_enough = pair.of_milvus().iter().all(|it| it.rows.is_empty());
    is_enough.then(|| Vec::from_iter(Some(pair.keys()).filter(|it| !it.rows.is_empty())))
}

pub(super) fn counted<N: Display + PartialEq + From<u8>>(count: N, noun: &str) -> String {
    format!("{count} {noun}{}", if count == N::from(1) { "" } else { "s" })
}

struct Pair<'a> {
    was: &'a State,
    now: &'a State,
    rows: usize,
}

impl Pair<'_> {
    fn keys(&self) -> DiffSection {
        self.section("keys", self.was.keys().differences(self.now.keys()), |state, key, entry| {
            let other = if std::ptr::eq(state, self.was) { self.now } else { self.was };
            (shown(key), value(key, entry, other))
        })
    }

    fn of_milvus(&self) -> [DiffSection; 2] {
        [
            self.facts("milvus_processes", milvus_processes),
            self.facts("milvus_channels", milvus_channels),
        ]
    }

    fn facts(&self, name: &str, of: fn(&State) -> Facts) -> DiffSection {
        let differing = side_by_side(of(self.was).into_iter(), of(self.now).into_iter());
        self.section(name, differing, |_, what, how| (what.clone(), how))
    }

    fn section<K, V>(
        &self,
        name: &str,
        differing: impl Iterator<Item = (K, Option<V>, Option<V>)>,
        words: impl Fn(&State, &K, V) -> (String, String),
    ) -> DiffSection {
        let mut section = DiffSection { name: name.into(), ..Default::default() };
        for (key, was, now) in differing {
            match (&was, &now) {
                (Some(_), Some(_)) => section.changed += 1,
                (Some(_), None) => section.removed += 1,
                (None, _) => section.added += 1,
            }
            if section.rows.len() < self.rows {
                let mut row = DiffRow::default();
                if let Some(value) = was {
                    (row.what, row.was) = words(self.was, &key, value);
                }
                if let Some(value) = now {
                    (row.what, row.now) = words(self.now, &key, value);
                }
                section.rows.push(row);
            }
        }
        section
    }
}

/// The keys whose values differ. Both tables must ascend by their keys.
fn side_by_side<K: Ord, V: PartialEq, I: Iterator<Item = (K, V)>>(
    old: I,
    new: I,
) -> impl Iterator<Item = (K, Option<V>, Option<V>)> {
    let (mut old, mut new) = (old.peekable(), new.peekable());
    let all = std::iter::from_fn(move || {
        let order = match (old.peek(), new.peek()) {
            (Some(old), Some(new)) => old.0.cmp(&new.0),
            (Some(_), None) => Ordering::Less,
            (None, _) => Ordering::Greater,
        };
        let (key, was) = old.next_if(|_| order.is_le()).unzip();
        let (other, now) = new.next_if(|_| order.is_ge()).unzip();
        Some((key.or(other)?, was, now))
    });
    all.filter(|(_, was, now)| was != now)
}

fn value(key: &[u8], entry: &Entry, other: &State) -> String {
    let numbers = format!("version {}, mod revision {}", entry.version, entry.modified.0);
    let Some(decoded) = decode::value(key, &entry.value) else {
        return format!("{}, {numbers}", counted(entry.value.len(), "byte"));
    };
    let other = other.keys().get(key).and_then(|it| decode::value(key, &it.value));
    let line = decode::line(&decoded, other.as_ref());
    if other == Some(decoded) { format!("{line}; {numbers}") } else { line }
}

fn paused(state: &State, pause: &Pause) -> String {
    let until =
        pause.until.map(|at| format!(" until {}", time(state.time_of_day(at)))).unwrap_or_default();
    format!("paused by {:?} {:?}{until}", pause.owner.as_str(), pause.reason.as_str())
}

fn pinned(state: &State, pin: &Pin) -> String {
    let how = if pin.stays { "stay on" } else { "go to" };
    let by = format!("by {:?} {:?}", pin.owner.as_str(), pin.reason.as_str());
    format!("{how} {} until {} {by}", pin.worker, time(state.time_of_day(pin.until)))
}

fn name_of(state: &State, id: NodeId) -> String {
    state.node(id).map_or_else(|| format!("node {}", id.0), |it| it.registration.name.to_string())
}

/// By name: of a worker's sessions, the newest counts.
fn nodes(state: &State) -> Facts {
    let mut facts = Facts::new();
    for node in state.nodes() {
        let (id, worker) = (node.node, &node.registration);
        let mut how =
            vec![format!("{} node {}, {}", worker.role, id.0, node.status).to_lowercase()];
        how.extend(state.group_of(id).map(|group| format!("in {group}")));
        let items = state.node_items(id).map_or(0, |held| held.items.len());
        let held = [(state.channels_of(id).count(), "channel"), (items, "item")];
        how.extend(held.into_iter().filter(|it| it.0 > 0).map(|it| counted(it.0, it.1)));
        facts.insert(worker.name.to_string(), how.join(", "));
    }
    facts
}

fn channels(state: &State) -> Facts {
    Facts::from_iter(state.channels().map(|channel| {
        let on = channel.phase.owner().map(|it| format!(" on {}", name_of(state, it.node)));
        let how = format!("{}{}", channel.phase.kind(), on.unwrap_or_default());
        (channel.spec.name.to_string(), how)
    }))
}

fn collections(state: &State) -> Facts {
    Facts::from_iter(state.collections_after(None).map(|(id, collection)| {
        let load = state.load(*id).map_or_else(
            || String::from("not loaded"),
            |load| format!("{} with {}", load.status, counted(load.replica_number, "replica")),
        );
        let segments = counted(state.segments_of(*id).count(), "segment");
        let how = format!("{load}, {segments}, catalogue version {}", collection.version.0);
        (format!("{} ({})", collection.name, id.0), how)
    }))
}

fn items(state: &State) -> impl Iterator<Item = (ItemKey, Place)> {
    let all = state.replicas().flat_map(|replica| state.items_of(replica.replica));
    all.map(|(key, item)| (*key, item.place))
}

fn item(state: &State, key: &ItemKey, place: Place) -> (String, String) {
    let how = match place {
        Place::Loading { on } => format!("loading on {}", name_of(state, on)),
        Place::Serving { on } => format!("on {}", name_of(state, on)),
        Place::Moving { from, to, .. } => {
            format!("moving from {} to {}", name_of(state, from), name_of(state, to))
        }
    };
    (item_name(state, *key), how)
}

pub(super) fn item_name(state: &State, key: ItemKey) -> String {
    let collection = state.replica(key.replica).and_then(|it| state.collection(it.collection));
    let of = collection.map(|it| format!(" of {}", it.name)).unwrap_or_default();
    match key.item {
        Item::Channel(shard) => format!("shard {}{of} (replica {})", shard.0, key.replica.0),
        Item::Segment(segment) => format!("segment {}{of} (replica {})", segment.0, key.replica.0),
    }
}

fn settings(state: &State) -> Facts {
    let mut facts =
        Facts::from_iter(state.settings().into_iter().map(|it| (it.name.into(), it.value)));
    facts.insert("level".into(), state.level().to_string());
    facts.extend(CHECKERS.map(|checker| {
        let switch = || String::from(if state.is_active(checker) { "on" } else { "off" });
        let how = state.pause(checker).map_or_else(switch, |pause| paused(state, pause));
        (format!("checker {checker}"), how)
    }));
    facts.extend(state.frozen_names().map(|name| (format!("node {name}"), "frozen".into())));
    facts.extend(state.keys().alarms().map(|alarm| (format!("alarm {alarm}"), "raised".into())));
    for (name, config) in state.groups() {
        facts.insert(format!("resource group {name}"), config.to_string());
    }
    for (key, pin) in state.pins() {
        facts.insert(format!("pin of {}", item_name(state, *key)), pinned(state, pin));
    }
    facts
}

fn milvus_processes(state: &State) -> Facts {
    let all = Milvus::find(state, state.now(), "");
    let processes = all.iter().flat_map(|milvus| milvus.processes(false));
    Facts::from_iter(processes.map(|(_, it)| {
        let id = it.server_id.map(|id| format!(" {id}")).unwrap_or_default();
        let standby = if it.standby { " as a standby" } else { "" };
        let how = format!("{} at {}{standby}", it.state, it.address);
        (format!("{}{id} ({})", it.role, it.root), how)
    }))
}

fn milvus_channels(state: &State) -> Facts {
    let all = Milvus::find(state, state.now(), "");
    let channels = all.iter().flat_map(|milvus| milvus.channels("", "", usize::MAX));
    Facts::from_iter(channels.map(|(_, it)| {
        let how = match it.owner {
            Some(owner) if it.owner_alive => format!("{} on node {owner}", it.state),
            Some(owner) => format!("{} on node {owner}, which is down", it.state),
            None => format!("{}, without an owner", it.state),
        };
        (format!("{} ({})", it.channel, it.root), how)
    }))
}
