//! What one query node's stream was told so far, and the pieces that bring it up to date. Pure:
//! costs what changed, not what the node has. Used by `session` only.

use std::collections::{BTreeMap, BTreeSet};
use std::iter::Peekable;
use std::vec::IntoIter;

use imbl::ordmap::DiffItem;
use proto::v1;
use proto::v1::item_key::Item as Wire;
use state::epoch::{AssignmentEpoch, Revision};
use state::ids::{NodeId, ReplicaId};
use state::items::counts::Told;
use state::items::{Item, ItemAck, ItemKey, ItemResult, Place, ShardKey, ViewAck};
use state::serving::ShardViews;
use state::{DenseMap, State};

use crate::convert::items;
use crate::limits;

/// Encoded size at which a piece is closed, in bytes.
const CHUNK_BYTES_MAX: usize = 1024 * 1024;
/// What a line takes beside its names, at most.
const LINE_BYTES: usize = 96;
/// Looking at so few channels costs less than finding out which have changed in the whole group.
const FEW_CHANNELS: usize = 64;

/// A channel that the node is told of.
#[derive(Debug)]
struct Channel {
    name: String,
    epoch: AssignmentEpoch,
    /// The newest view it was told of, and the newest it said it knows.
    noticed: Revision,
    known: Revision,
    /// Somebody waits until the log says that it knows this one.
    awaited: Revision,
    /// Whether it has said that it has loaded the channel. Before, it could not use a notice.
    is_loaded: bool,
}

/// The set a stream holds.
#[derive(Debug, Default)]
pub struct ItemOutbox {
    told: Option<(Revision, DenseMap<ItemKey, Told>)>,
    channels: BTreeMap<ItemKey, Channel>,
    nameless: Vec<ItemAck>,
    /// As they were when the two sets below were last added to; none: the node has few channels.
    views: Option<ShardViews>,
    /// The channels that may need a notice, and those of which an acknowledgement may be due.
    to_notice: BTreeSet<ItemKey>,
    to_ack: BTreeSet<ItemKey>,
}

/// What is new to a node.
#[derive(Debug)]
enum Line {
    Set(ItemKey, Told),
    Gone(v1::ItemKey),
    View(v1::ViewNotice),
}

/// Pieces that are made when they are sent: a whole set may be large.
#[derive(Debug)]
pub struct Pieces {
    head: v1::Directives,
    lines: Peekable<IntoIter<Line>>,
    done: bool,
}

fn items_of(state: &State, node: NodeId) -> DenseMap<ItemKey, Told> {
    state.node_items(node).map(|items| items.items.clone()).unwrap_or_default()
}

impl ItemOutbox {
    /// The node holds this set already: nothing of it is sent.
    pub fn assume(&mut self, state: &State, node: NodeId) {
        let present = items_of(state, node);
        for (key, told) in &present {
            self.follow(state, node, *key, *told);
        }
        self.told = Some((state.revision(), present));
    }

    /// The pieces that turn the held set into the present one; none when nothing differs.
    pub fn update(&mut self, state: &State, node: NodeId) -> Pieces {
        let present = items_of(state, node);
        let (full, from, held) = match self.told.take() {
            None => (true, Revision::default(), DenseMap::default()),
            Some((from, held)) => (false, from, held),
        };
        let mut lines = Vec::new();
        for item in held.diff(&present) {
            match item {
                DiffItem::Add(key, told) | DiffItem::Update { new: (key, told), .. } => {
                    self.follow(state, node, *key, *told);
                    lines.push(Line::Set(*key, *told));
                }
                DiffItem::Remove(key, _) => {
                    let gone = match key.item {
                        Item::Segment(segment) => Some(Wire::SegmentId(segment.0)),
                        Item::Channel(_) => {
                            self.channels.remove(key).map(|channel| Wire::Channel(channel.name))
                        }
                    };
                    let key = gone.map(|item| {
                        Line::Gone(v1::ItemKey { replica_id: key.replica.0, item: Some(item) })
                    });
                    lines.extend(key);
                }
            }
        }
        lines.extend(self.notices(state, node).into_iter().map(Line::View));
        let done = !full && lines.is_empty();
        let to = if done { from } else { state.revision() };
        self.told = Some((to, present));
        let head = v1::Directives {
            full,
            from_revision: from.0,
            to_revision: to.0,
            ..v1::Directives::default()
        };
        Pieces { head, lines: lines.into_iter().peekable(), done }
    }

    fn follow(&mut self, state: &State, node: NodeId, key: ItemKey, told: Told) {
        if !matches!(key.item, Item::Channel(_)) {
            return;
        }
        self.to_notice.insert(key);
        if self.channels.get(&key).is_some_and(|channel| channel.epoch == told.epoch) {
            return;
        }
        let epoch = told.epoch;
        if let Some(name) = state.told_channel(node, key) {
            let ([noticed, known, awaited], name) = ([Revision::default(); 3], name.to_string());
            let channel = Channel { name, epoch, noticed, known, awaited, is_loaded: false };
            self.channels.insert(key, channel);
        } else if told.release {
            self.nameless.push(ItemAck { key, epoch, result: ItemResult::Released });
        }
    }

    fn look_for_changes(&mut self, state: &State) {
        let present = (self.channels.len() > FEW_CHANNELS).then(|| state.shard_views());
        let before = std::mem::replace(&mut self.views, present);
        let changed =
            self.views.as_ref().zip(before).and_then(|(now, then)| now.changed_since(&then));
        let keys: Vec<ItemKey> = match changed {
            Some(shards) => {
                shards.iter().map(|it| ItemKey::channel(it.replica, it.shard)).collect()
            }
            None => self.channels.keys().copied().collect(),
        };
        for key in keys.into_iter().filter(|key| self.channels.contains_key(key)) {
            self.to_notice.insert(key);
            self.to_ack.insert(key);
        }
    }

    /// Views that the node was not told of, of the shards that it leads or is ready to take over.
    fn notices(&mut self, state: &State, node: NodeId) -> Vec<v1::ViewNotice> {
        let mut notices = Vec::new();
        self.look_for_changes(state);
        for key in &std::mem::take(&mut self.to_notice) {
            let Some(channel) = self.channels.get_mut(key) else { continue };
            let next = || taken_over(state, node, *key).filter(|_| channel.is_loaded);
            let Some(shard) = led(state, node, *key).or_else(next) else { continue };
            let changed = state.shard_view(shard).changed;
            if channel.noticed < changed {
                channel.noticed = changed;
                notices.push(v1::ViewNotice {
                    replica_id: shard.replica.0,
                    channel: channel.name.clone(),
                    revision: changed.0,
                });
            }
        }
        notices
    }

    /// The node says that it knows the view of a shard up to this revision.
    pub fn knows(&mut self, ack: ViewAck) {
        let key = ItemKey::channel(ack.shard.replica, ack.shard.shard);
        if let Some(channel) = self.channels.get_mut(&key) {
            channel.known = channel.known.max(ack.revision);
            self.to_ack.insert(key);
        }
    }

    /// Acknowledgements of this shard's views are due up to this one.
    pub fn await_view(&mut self, shard: ShardKey, revision: Revision) {
        let key = ItemKey::channel(shard.replica, shard.shard);
        if let Some(channel) = self.channels.get_mut(&key) {
            channel.awaited = revision;
            self.to_ack.insert(key);
        }
    }

    /// The node says that it has loaded an item. Of a channel, the views that it has acknowledged
    /// since count as well: it repeats this with the view that it first had.
    ///
    /// 1. A channel moves to the node, which acknowledges it with view 10.
    /// 2. The hand-over waits for the deletions. Meanwhile a leader must come to know view 12.
    /// 3. Unless the node is told of view 12, and its answer counts, it never takes over.
    pub fn loaded(&mut self, ack: &mut ItemAck) {
        let channel = self.channels.get_mut(&ack.key).filter(|it| it.epoch == ack.epoch);
        if let (Some(channel), ItemResult::Loaded { view }) = (channel, &mut ack.result) {
            channel.is_loaded = true;
            self.to_notice.insert(ack.key);
            channel.noticed = channel.noticed.max(*view);
            *view = channel.known.max(*view);
        }
    }

    /// What it knows and the log does not, as far as it matters.
    #[must_use]
    pub fn due(&mut self, state: &State, node: NodeId) -> Vec<ViewAck> {
        self.look_for_changes(state);
        let mut due = Vec::new();
        self.to_ack.retain(|key| {
            let Some(channel) = self.channels.get(key) else { return false };
            let revision = channel.known.min(state.revision());
            let shard = led(state, node, *key).filter(|it| {
                state.shard_view(*it).acked < revision.min(channel.awaited)
                    || state.view_ack_matters(*it, revision)
            });
            due.extend(shard.map(|shard| ViewAck { shard, revision }));
            shard.is_some() || channel.known > revision
        });
        due
    }

    /// Channels of collections that are gone from the catalogue: the node cannot be told their
    /// names, so it drops them with the rest of what it is not told, and nothing else would end
    /// them here.
    #[must_use]
    pub fn take_nameless(&mut self) -> Vec<ItemAck> {
        std::mem::take(&mut self.nameless)
    }

    /// The channel of this replica that the node was told of by this name.
    #[must_use]
    pub fn named(&self, replica: ReplicaId, name: &str) -> Option<ItemKey> {
        let range = ItemKey::first(replica)..=ItemKey::last(replica);
        let mut channels = self.channels.range(range);
        channels.find(|(_, channel)| channel.name == name).map(|(key, _)| *key)
    }
}

/// The shard of a channel, if this node leads it.
fn led(state: &State, node: NodeId, key: ItemKey) -> Option<ShardKey> {
    let Item::Channel(shard) = key.item else { return None };
    let shard = ShardKey { replica: key.replica, shard };
    (state.shard_leader(shard) == Some(node)).then_some(shard)
}

/// The shard of a channel, if it is moving to this node.
fn taken_over(state: &State, node: NodeId, key: ItemKey) -> Option<ShardKey> {
    let Item::Channel(shard) = key.item else { return None };
    let is_moving = matches!(state.item(key)?.place, Place::Moving { to, .. } if to == node);
    is_moving.then_some(ShardKey { replica: key.replica, shard })
}

fn key_bytes(key: Option<&v1::ItemKey>) -> usize {
    let name = match key.and_then(|key| key.item.as_ref()) {
        Some(Wire::Channel(name)) => name.len(),
        Some(Wire::SegmentId(_)) | None => 0,
    };
    LINE_BYTES + name
}

impl Pieces {
    /// The next piece; none: all were sent.
    pub fn next(&mut self, state: &State, node: NodeId) -> Option<v1::Directives> {
        if self.done {
            return None;
        }
        let mut piece = self.head.clone();
        let (mut count, mut bytes) = (0, 0);
        while let Some(line) =
            self.lines.next_if(|_| count < limits::DIRECTIVES_CHUNK_MAX && bytes < CHUNK_BYTES_MAX)
        {
            count += 1;
            match line {
                Line::Set(key, told) => {
                    let Some(told) = items::directive(state, node, key, told) else { continue };
                    bytes += key_bytes(told.key.as_ref()) + told.channel.len();
                    bytes += 10 * told.field_ids.len() + told.metadata.len();
                    piece.items.push(told);
                }
                Line::Gone(key) => {
                    bytes += key_bytes(Some(&key));
                    piece.items_gone.push(key);
                }
                Line::View(notice) => {
                    bytes += LINE_BYTES + notice.channel.len();
                    piece.views.push(notice);
                }
            }
        }
        self.done = self.lines.peek().is_none();
        piece.last_chunk = self.done;
        Some(piece)
    }
}
