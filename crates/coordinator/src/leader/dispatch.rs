//! Wakes the stream of each node whose directives may have changed. The directives themselves are
//! derived from the state by the stream: nothing is queued here that could be lost.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use parking_lot::Mutex;
use state::State;
use state::epoch::Revision;
use state::event::Event;
use state::ids::{CollectionId, NodeId, Shard};
use state::items::decision::ItemAction;
use state::items::{Item, ItemKey, ShardKey};
use state::serving::event::QueryEvent;
use tokio::sync::Notify;

use super::{LeaderTerm, Parts};
use crate::history::{After, Recorded};
use crate::limits;

/// The nodes whose streams are open here.
#[derive(Debug, Default)]
pub struct Dispatch {
    waiting: Mutex<BTreeMap<NodeId, Arc<Notify>>>,
    /// Live nodes whose last stream here has ended.
    hung_up: Mutex<BTreeSet<NodeId>>,
    awaited_views: Mutex<BTreeMap<NodeId, BTreeSet<ShardKey>>>,
}

impl Dispatch {
    /// A stream of this node is open; the handle is notified when its directives may have changed.
    /// A newer stream of the same node takes the place of an older one.
    #[must_use]
    pub fn join(&self, node: NodeId) -> Arc<Notify> {
        let notify = Arc::new(Notify::new());
        self.waiting.lock().insert(node, Arc::clone(&notify));
        self.hung_up.lock().remove(&node);
        notify
    }

    /// The stream that got this handle has ended.
    pub fn leave(&self, node: NodeId, notify: &Arc<Notify>) {
        let mut waiting = self.waiting.lock();
        if waiting.get(&node).is_some_and(|held| Arc::ptr_eq(held, notify)) {
            waiting.remove(&node);
            self.awaited_views.lock().remove(&node);
            self.hung_up.lock().insert(node);
        }
    }

    /// Has it logged once the node knows the present view of this shard, which otherwise happens
    /// only if the state waits for that.
    pub fn await_view(&self, node: NodeId, shard: ShardKey) {
        if let Some(stream) = self.waiting.lock().get(&node) {
            self.awaited_views.lock().entry(node).or_default().insert(shard);
            stream.notify_one();
        }
    }

    /// The shards of [`Self::await_view`] since the last call.
    #[must_use]
    pub fn take_awaited_views(&self, node: NodeId) -> BTreeSet<ShardKey> {
        self.awaited_views.lock().remove(&node).unwrap_or_default()
    }

    /// Whether this node has a stream.
    #[must_use]
    pub fn is_open(&self, node: NodeId) -> bool {
        self.waiting.lock().contains_key(&node)
    }

    /// Whether this node had a stream and has none. Those of Milvus never have one.
    #[must_use]
    pub fn has_hung_up(&self, node: NodeId) -> bool {
        self.hung_up.lock().contains(&node)
    }

    /// Streams that are open.
    #[must_use]
    pub fn streams(&self) -> usize {
        self.waiting.lock().len()
    }

    fn wake(&self, nodes: &BTreeSet<NodeId>) {
        let waiting = self.waiting.lock();
        nodes.iter().filter_map(|node| waiting.get(node)).for_each(|notify| notify.notify_one());
    }

    fn wake_all(&self) {
        self.waiting.lock().values().for_each(|notify| notify.notify_one());
    }
}

/// Who may have something new to be told.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Concerned {
    /// These.
    pub(crate) nodes: BTreeSet<NodeId>,
    /// And all others.
    pub(crate) all: bool,
}

impl Concerned {
    /// The nodes that these records speak of, directly or through what they own or lead.
    pub(crate) fn of(state: &State, records: &[Recorded]) -> Self {
        let mut concerned = Self::default();
        let events = records.iter().flat_map(|entry| &entry.record.events);
        for event in events.filter(|event| !is_routine(event)) {
            concerned.nodes.extend(event.node());
            if let Event::Query(event) = event {
                concerned.query(state, event);
                continue;
            }
            // A release names only the channel; a later change of owner has an event of its own.
            let owner = event
                .channel()
                .and_then(|name| state.channel(name))
                .and_then(|channel| channel.phase.owner());
            concerned.nodes.extend(owner.map(|owner| owner.node));
        }
        concerned
    }

    fn query(&mut self, state: &State, event: &QueryEvent) {
        match event {
            QueryEvent::ItemsPlaced { items, .. } => {
                for item in items {
                    match item.action {
                        ItemAction::Assign { to } => self.nodes.extend([to]),
                        ItemAction::Move { from, to } => self.nodes.extend([from, to]),
                        ItemAction::Reload { on } => self.nodes.extend([on]),
                        ItemAction::Cancel { from } => self.nodes.extend([from]),
                    }
                }
            }
            QueryEvent::ItemsServed { keys, .. } => self.served(state, keys),
            // If it was being served, its shard has another view, or no leader.
            QueryEvent::ItemFailed { key, .. } => self.nodes.extend(state.holders(key.replica)),
            QueryEvent::ViewAcked { shard, .. } => self.nodes.extend(state.holders(shard.replica)),
            QueryEvent::ReplicaRemoved { replica } => self.nodes.extend(state.holders(*replica)),
            QueryEvent::NextTargetSet { collection, .. }
            | QueryEvent::TargetPromoted { collection } => self.loaded(state, *collection),
            QueryEvent::LoadChanged { load } => self.loaded(state, load.collection),
            QueryEvent::CollectionReleased { collection }
                if state.collection(*collection).is_some() =>
            {
                self.nodes.extend(state.leaving_of(*collection).map(|(copy, _)| copy.node));
            }
            // What they had is no longer known by then.
            QueryEvent::CollectionReleased { .. } | QueryEvent::ItemsLost { .. } => {
                self.all = true;
            }
            _ => {}
        }
    }

    /// Leaders learn where segments are, as do the nodes that are taking over from them. A new
    /// leader, or none, changes what others may release.
    fn served(&mut self, state: &State, keys: &[ItemKey]) {
        let mut last = None;
        for key in keys {
            let channel = matches!(key.item, Item::Channel(_));
            if last == Some(key.replica) && !channel {
                continue;
            }
            last = Some(key.replica);
            let Some(replica) = state.replica(key.replica) else { continue };
            let shards = (0_u16..).map(Shard).zip(state.wanted(replica.collection));
            let leader = |(shard, _)| state.shard_leader(ShardKey { replica: key.replica, shard });
            let leaders: Vec<Option<NodeId>> = shards.map(leader).collect();
            if channel || leaders.contains(&None) {
                self.nodes.extend(state.holders(key.replica));
            }
            self.nodes.extend(leaders.into_iter().flatten());
            let channels = state.items_of(key.replica);
            let channels = channels.take_while(|(key, _)| matches!(key.item, Item::Channel(_)));
            self.nodes.extend(channels.filter_map(|(_, item)| item.place.loading()));
        }
    }

    fn loaded(&mut self, state: &State, collection: CollectionId) {
        let replicas = state.load(collection).into_iter().flat_map(|load| &load.replicas);
        self.nodes.extend(replicas.flat_map(|replica| state.holders(*replica)));
    }
}

/// The two most frequent events. Neither changes what any node is told, and finding that out anew
/// would take a look at every channel of the node.
pub const fn is_routine(event: &Event) -> bool {
    match event {
        Event::MetaCommitted { .. } | Event::WatchCompleted { .. } => true,
        Event::LeaderStarted { .. }
        | Event::OutageEnded { .. }
        | Event::ClockSet { .. }
        | Event::NodeCameUp { .. }
        | Event::NodeBeganStopping { .. }
        | Event::NodeStoppedStopping { .. }
        | Event::NodeWentDown { .. }
        | Event::NodeForgotten { .. }
        | Event::SessionSilenceChanged { .. }
        | Event::SilenceReported { .. }
        | Event::NodeFroze { .. }
        | Event::NodeThawed { .. }
        | Event::ChannelAdded { .. }
        | Event::ChannelPlaced { .. }
        | Event::WatchDeadlineExtended { .. }
        | Event::WatchFailed { .. }
        | Event::ReleaseStarted { .. }
        | Event::ChannelUnassigned { .. }
        | Event::ChannelMarkedDropped { .. }
        | Event::ChannelRemoved { .. }
        | Event::FormerOwnerCleared { .. }
        | Event::PolicyChanged { .. }
        | Event::LevelRaised { .. }
        | Event::RequestRemembered { .. }
        | Event::CooldownCleared { .. }
        | Event::ChoiceChanged { .. }
        | Event::CleanerRegistered { .. }
        | Event::CleanerDeregistered { .. }
        | Event::Query(_)
        | Event::Balance(_)
        | Event::Access(_)
        | Event::Keys(_) => false,
    }
}

/// The duty: follows the history and wakes who is concerned.
pub async fn run(parts: Parts, leader: Arc<LeaderTerm>) {
    let mut views = parts.views.subscribe_beyond_keys();
    let mut seen: Revision = views.state().revision();
    leader.dispatch.wake_all();
    loop {
        if views.changed().await.is_err() {
            return;
        }
        let state = views.state();
        leader.dispatch.hung_up.lock().retain(|node| state.live_id(*node).is_some());
        while seen < state.revision() {
            match parts.history.after(seen, limits::DUTIES_BATCH_MAX) {
                After::Records(records) => {
                    let Some(last) = records.last() else { break };
                    seen = last.record.revision;
                    let concerned = Concerned::of(&state, &records);
                    if concerned.all {
                        leader.dispatch.wake_all();
                    } else {
                        leader.dispatch.wake(&concerned.nodes);
                    }
                }
                After::Gone { .. } => {
                    seen = state.revision();
                    leader.dispatch.wake_all();
                }
            }
        }
    }
}
