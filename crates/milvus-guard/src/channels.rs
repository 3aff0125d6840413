//! The data channels of a Milvus: who has each, whether that node lives, and how far it is stored.

mod hand_overs;
mod progress;

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use proto::v1::{MilvusChannel, MilvusChannelStep};
use remedy::{Remedy, remedy};
use state::keys::milvus::diary::Topic;

pub(crate) use self::hand_overs::HandOver;
use self::progress::{Progress, Stuck};
use crate::collections::{Catalogue, is_meant};
use crate::names::{CHECKPOINTS, PHYSICAL, REMOVALS, WATCHES};
use crate::notes::{REMOVED, Step, UNREADABLE, owner, state_name};
use crate::processes::Process;
use crate::values::{
    CollectionChannels, PhysicalChannel, Position, WatchInfo, channel_parts, milliseconds, number,
    read, split_last,
};
use crate::words::{counted, shown, span};
use crate::{Milvus, Placed, advice};

/// A healthy checkpoint waits for `dataNode.segment.syncPeriod`, by default a third of this.
pub(crate) const STALLED_AFTER_MS: u64 = 30 * 60_000;
const HISTORY_MAX: usize = 1_000;
/// Milvus allows 16 by default.
const SHARDS_MAX: usize = 1_024;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Condition {
    Ok,
    Orphaned,
    Stuck,
    Stalled,
    Dropped,
    Unreadable,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Assignment {
    #[default]
    Missing,
    Unreadable,
    State(u64),
}

#[derive(Clone, Copy, Default)]
pub(crate) struct Channel<'a> {
    pub(crate) owner: Option<i64>,
    collection: Option<i64>,
    assignment: Assignment,
    checkpoint: Option<&'a [u8]>,
    pub(crate) is_physical: bool,
    stuck: Option<Stuck>,
    /// Of its collection.
    created_at_ms: Option<u64>,
}

/// All channels, with what it takes to judge them.
pub(crate) struct Channels<'a> {
    milvus: &'a Milvus<'a>,
    pub(crate) catalogue: Catalogue<'a>,
    pub(crate) by_name: BTreeMap<Cow<'a, [u8]>, Channel<'a>>,
    nodes: BTreeMap<i64, &'a Process<'a>>,
    removed: BTreeSet<&'a [u8]>,
    is_streaming: bool,
    /// The later of the time of day and Milvus' own.
    latest_ms: u64,
}

impl Milvus<'_> {
    /// The first `most` after this place. `collection`: NAME, DATABASE/NAME or an id; empty: any.
    #[must_use]
    pub fn channels(
        &self,
        collection: &str,
        after: &str,
        most: usize,
    ) -> Vec<Placed<MilvusChannel>> {
        let roster = self.roster();
        let channels = Channels::of(self, &roster);
        let is_wanted = |id| is_meant(&channels.catalogue.row(id), collection);
        let all = channels.by_name.iter();
        let wanted =
            all.filter(|(_, it)| collection.is_empty() || it.collection.is_some_and(is_wanted));
        let placed = wanted.map(|it| (shown(it.0), it)).filter(|it| it.0.as_str() > after);
        let first = BTreeMap::from_iter(placed).into_iter().take(most);
        first.map(|(place, (name, channel))| (place, channels.row(name, channel))).collect()
    }

    /// With its history; none: neither a key nor the diary has it.
    #[must_use]
    pub fn channel(&self, name: &str) -> Option<MilvusChannel> {
        let roster = self.roster();
        let channels = Channels::of(self, &roster);
        let steps = self.keys.notes(Topic::Channels).rev().filter_map(|note| {
            let step = Step::of(&note.what).filter(|step| step.concerns(name))?;
            (self.meta_root() == step.root).then_some((note, step))
        });
        let steps = Vec::from_iter(steps.take(HISTORY_MAX));
        let row = match channels.by_name.iter().find(|it| shown(it.0) == name) {
            Some((name, it)) => {
                MilvusChannel { summary: channels.summary(name, it), ..channels.row(name, it) }
            }
            None if steps.iter().any(|it| it.1.is_named(name)) => MilvusChannel {
                state: REMOVED.into(),
                condition: "dropped".into(),
                summary: String::from("Milvus has removed this channel"),
                ..channels.row(name.as_bytes(), &Channel::default())
            },
            None => return None,
        };
        let history = steps.iter().rev().map(|(note, step)| MilvusChannelStep {
            at_ms: note.at.0,
            revision: note.revision.0,
            node: step.node(),
            state: step.state(),
        });
        let mut history = Vec::from_iter(history);
        // A move puts the new key before it deletes the old one, which would read as a loss.
        history.sort_by_key(|step| (step.revision, step.state != REMOVED));
        Some(MilvusChannel { history, ..row })
    }
}

impl<'a> Channels<'a> {
    pub(crate) fn of(milvus: &'a Milvus<'a>, roster: &'a [Process<'a>]) -> Self {
        let is_streaming = milvus.under(PHYSICAL).next().is_some();
        let marks = milvus.under(REMOVALS);
        let mut channels = Self {
            milvus,
            catalogue: Catalogue::of(milvus),
            by_name: BTreeMap::new(),
            nodes: BTreeMap::new(),
            removed: marks.filter(|it| *it.1.value == *b"removed").map(|it| it.0).collect(),
            is_streaming,
            latest_ms: milvus.time_of_day().max(milvus.own_time_ms()),
        };
        let role = channels.role();
        for node in roster.iter().filter(|it| it.row.role == role) {
            if !channels.is_alive(node.row.server_id) {
                channels.nodes.extend(node.row.server_id.map(|id| (id, node)));
            }
        }
        let progress = Progress::of(milvus, is_streaming);
        // An upgrade to 2.6 leaves the keys of data nodes behind.
        if is_streaming {
            channels.read_physical(&progress)
        } else {
            channels.read_watches(&progress)
        }
        channels.read_checkpoints();
        channels.read_collections();
        channels
    }

    /// Of the processes that own channels.
    pub(crate) const fn role(&self) -> &'static str {
        if self.is_streaming { "streamingnode" } else { "datanode" }
    }

    fn read_physical(&mut self, progress: &Progress<'_>) {
        for (name, entry) in self.milvus.under(PHYSICAL) {
            let info = read::<PhysicalChannel>(&entry.value);
            let stuck = info.as_ref().and_then(|it| progress.stuck(name, it.state, entry));
            let (owner, assignment) = match info {
                Some(it) => (it.node.and_then(|it| owner(it.id)), Assignment::State(it.state)),
                None => (None, Assignment::Unreadable),
            };
            let channel =
                Channel { owner, assignment, stuck, is_physical: true, ..Channel::default() };
            self.by_name.insert(name.into(), channel);
        }
    }

    fn read_watches(&mut self, progress: &Progress<'_>) {
        let found = self.milvus.under(WATCHES).filter_map(|(path, entry)| {
            let (node, name) = split_last(path, b'/')?;
            let (owner, info) = (owner(number(node)?), read::<WatchInfo>(&entry.value));
            let assignment =
                info.as_ref().map_or(Assignment::Unreadable, |it| Assignment::State(it.state));
            let stuck = info.as_ref().and_then(|it| progress.stuck(name, it.state, entry));
            let collection = channel_parts(name).map(|it| it.1).or_else(|| Some(info?.channel?.id));
            let channel = Channel { owner, collection, assignment, stuck, ..Channel::default() };
            Some(((name, self.is_alive(owner), entry.modified), channel))
        });
        // A move that was cut short leaves two keys: the last in this order counts.
        let ranked = BTreeMap::from_iter(found);
        self.by_name = ranked.into_iter().map(|(rank, channel)| (rank.0.into(), channel)).collect();
    }

    fn read_checkpoints(&mut self) {
        for (name, entry) in self.milvus.under(CHECKPOINTS) {
            let checkpoint = Some(&*entry.value);
            if let Some(channel) = self.by_name.get_mut(name) {
                channel.checkpoint = checkpoint;
            } else if let Some((_, id)) = channel_parts(name)
                && !self.catalogue.is_dropped(id)
            {
                self.by_name.insert(name.into(), Channel { checkpoint, ..self.carried(name, id) });
            }
        }
    }

    /// A collection names its channels even if no other key does.
    fn read_collections(&mut self) {
        let mut living = BTreeSet::new();
        for (id, value) in Vec::from_iter(self.catalogue.created()) {
            living.insert(id);
            let CollectionChannels { create_time, names } = read(value).unwrap_or_default();
            for name in names.into_iter().take(SHARDS_MAX) {
                let carried = self.carried(&name, id);
                let channel = self.by_name.entry(name.into()).or_insert(carried);
                channel.created_at_ms = milliseconds(create_time);
            }
        }
        // While a drop is broadcast, its channels go before the collection does.
        if self.removed.is_empty() || self.milvus.pending_broadcasts().next().is_some() {
            return;
        }
        for (name, mark) in self.milvus.under(REMOVALS).filter(|it| self.removed.contains(it.0)) {
            let Some(channel) = self.by_name.get_mut(name) else { continue };
            if channel.collection.is_some_and(|id| living.contains(&id)) {
                let at_ms = self.milvus.written_by_ms(mark.modified).unwrap_or(u64::MAX);
                channel.stuck =
                    Some(Stuck::Removed { for_ms: self.milvus.now.0.saturating_sub(at_ms) });
            }
        }
    }

    /// A channel without an assignment of its own has that of its physical channel.
    fn carried(&self, name: &[u8], collection: i64) -> Channel<'a> {
        let carrier = channel_parts(name).and_then(|it| self.by_name.get(it.0)).copied();
        Channel { collection: Some(collection), is_physical: false, ..carrier.unwrap_or_default() }
    }

    /// Channels of dropped collections that nodes still recover from an old position, each after
    /// its age. A checkpoint alone is often left behind, and holds nothing. Without one there is no
    /// age to go by: the position of a physical channel stands still whenever that is idle.
    pub(crate) fn leftovers(&self) -> Vec<(u64, &[u8])> {
        let is_dropped =
            |name| channel_parts(name).is_some_and(|it| self.catalogue.is_dropped(it.1));
        let mut found = Vec::new();
        for (name, channel) in &self.by_name {
            let Some(physical) = str::from_utf8(name).ok().filter(|_| channel.is_physical) else {
                found.extend(self.age_ms(channel).filter(|_| is_dropped(name)).zip(Some(&**name)));
                continue;
            };
            for name in
                self.milvus.recovered_channels(physical).into_iter().filter(|it| is_dropped(it))
            {
                let own = self.milvus.keys.get(&[&self.milvus.key(CHECKPOINTS), name].concat());
                let own = Channel { checkpoint: own.map(|it| &*it.value), ..Channel::default() };
                found.extend(self.age_ms(&own).zip(Some(name)));
            }
        }
        found.retain(|(age_ms, _)| *age_ms > STALLED_AFTER_MS);
        found
    }

    /// For how long nothing of it is known to have been flushed.
    pub(crate) fn unflushed_ms(&self, channel: &Channel<'_>) -> Option<u64> {
        match channel.checkpoint {
            Some(_) => self.age_ms(channel),
            None => self.milvus.time_of_day().checked_sub(channel.created_at_ms?),
        }
    }

    /// What is wrong with one that is stuck, after "channel NAME".
    pub(crate) fn trouble(&self, channel: &Channel<'_>) -> String {
        let holder = self.holder(channel.owner);
        match channel.stuck {
            Some(Stuck::Unopened { for_ms, attempts, reserved }) => {
                let tried = if attempts > 1 { &format!(" in {attempts} attempts") } else { "" };
                let state = self.state(channel);
                let cause = match reserved {
                    0 => String::new(),
                    count => format!(
                        ", where Woodpecker has yet to close {} that a restore reserved",
                        counted(count, "segment")
                    ),
                };
                let time = span(for_ms);
                format!("has not opened for {time}{tried}: it is {state} on {holder}{cause}")
            }
            Some(Stuck::Flapping { for_ms, times }) => {
                format!("was reopened {times} times in {}, last on {holder}", span(for_ms))
            }
            Some(Stuck::Removed { for_ms }) => format!(
                "has been marked as removed for at least {}, but its collection {} exists: a drop \
                 may have been replayed after a restore",
                span(for_ms),
                self.catalogue.row(channel.collection.unwrap_or_default()).name
            ),
            None => String::new(),
        }
    }

    /// What mends one that is stuck, if its cause is known.
    pub(crate) fn remedy(&self, channel: &Channel<'_>) -> Option<Remedy> {
        match channel.stuck? {
            Stuck::Unopened { reserved: 1.., .. } => Some(remedy!(
                "wait while that number falls, which can take minutes on a busy machine. If it \
                 stays, and Milvus logs \"invalid footer record\", stop Milvus, {reserve}, and \
                 start Milvus",
                reserve = advice::reserve(self.milvus.keys, Some(self.milvus.meta_root()), None)
            )),
            Stuck::Removed { .. } => {
                let name = self.catalogue.row(channel.collection?).name;
                Some(remedy!(
                    "if collection {name} was dropped after the moment that you went back to, drop \
                     it again in Milvus: it is empty, and refuses inserts"
                ))
            }
            Stuck::Unopened { .. } | Stuck::Flapping { .. } => None,
        }
    }

    fn state(&self, channel: &Channel<'_>) -> String {
        match channel.assignment {
            Assignment::Missing => "unassigned".into(),
            Assignment::Unreadable => UNREADABLE.into(),
            Assignment::State(state) => state_name(self.is_streaming, state),
        }
    }

    fn node(&self, owner: Option<i64>) -> Option<&'a Process<'a>> {
        self.nodes.get(&owner?).copied()
    }

    fn is_alive(&self, owner: Option<i64>) -> bool {
        self.node(owner).is_some_and(Process::is_alive)
    }

    pub(crate) fn age_ms(&self, channel: &Channel<'_>) -> Option<u64> {
        let at_ms = milliseconds(read::<Position>(channel.checkpoint?)?.timestamp)?;
        let now_ms = self.milvus.time_of_day();
        // A checkpoint has Milvus' time, which cannot be a day beyond what Milvus has reserved.
        (at_ms.saturating_sub(self.latest_ms) < 86_400_000).then(|| now_ms.saturating_sub(at_ms))
    }

    pub(crate) fn condition(&self, name: &[u8], channel: &Channel<'_>) -> Condition {
        let is_unreadable = channel.assignment == Assignment::Unreadable;
        let age_ms = self.age_ms(channel);
        if matches!(channel.stuck, Some(Stuck::Removed { .. })) {
            Condition::Stuck
        } else if self.removed.contains(name)
            || channel.collection.is_some_and(|id| self.catalogue.is_dropped(id))
        {
            Condition::Dropped
        } else if !(self.is_alive(channel.owner) || (is_unreadable && self.is_streaming)) {
            Condition::Orphaned
        } else if channel.stuck.is_some() {
            Condition::Stuck
        } else if self.unflushed_ms(channel) > Some(STALLED_AFTER_MS) {
            Condition::Stalled
        } else if is_unreadable
            || channel.checkpoint.is_some_and(|it| {
                it.is_empty()
                    || read::<Position>(it).is_none_or(|it| it.timestamp > 0 && age_ms.is_none())
            })
        {
            Condition::Unreadable
        } else {
            Condition::Ok
        }
    }

    /// What follows "assigned to".
    pub(crate) fn holder(&self, owner: Option<i64>) -> String {
        match (owner, self.node(owner)) {
            (_, Some(node)) if node.is_alive() => node.name(),
            (_, Some(node)) => format!("{} ({})", node.name(), node.row.state),
            (Some(id), None) => format!("{} {id} (no session)", self.role()),
            (None, None) => format!("no {}", self.role()),
        }
    }

    fn summary(&self, name: &[u8], channel: &Channel<'_>) -> String {
        let more = match self.condition(name, channel) {
            Condition::Ok => "",
            Condition::Orphaned => "; nothing is flushed until Milvus gives it to a running node",
            Condition::Stuck => return format!("this Milvus channel {}", self.trouble(channel)),
            Condition::Stalled if channel.checkpoint.is_none() => "; it has no checkpoint",
            Condition::Stalled => &format!(
                "; its checkpoint is {} old, so look for failing flushes in that node's log",
                span(self.age_ms(channel).unwrap_or_default())
            ),
            Condition::Dropped => "; its collection was dropped",
            Condition::Unreadable if channel.assignment == Assignment::Unreadable => {
                return String::from("the value that assigns this Milvus channel is unreadable");
            }
            Condition::Unreadable => "; its checkpoint is unreadable",
        };
        format!("Milvus has assigned this channel to {}{more}", self.holder(channel.owner))
    }

    fn row(&self, name: &[u8], channel: &Channel<'_>) -> MilvusChannel {
        let collection = channel.collection.map(|id| self.catalogue.row(id)).unwrap_or_default();
        let address = self.node(channel.owner).map(|node| node.row.address.clone());
        MilvusChannel {
            root: self.milvus.root.clone(),
            channel: shown(name),
            collection_id: channel.collection,
            collection: collection.name,
            database: collection.database,
            owner: channel.owner,
            owner_address: address.unwrap_or_default(),
            owner_alive: self.is_alive(channel.owner),
            state: self.state(channel),
            physical: channel.is_physical,
            checkpoint_age_ms: self.age_ms(channel),
            condition: String::from(match self.condition(name, channel) {
                Condition::Ok => "ok",
                Condition::Orphaned => "orphaned",
                Condition::Stuck => "stuck",
                Condition::Stalled => "stalled",
                Condition::Dropped => "dropped",
                Condition::Unreadable => UNREADABLE,
            }),
            ..MilvusChannel::default()
        }
    }
}
