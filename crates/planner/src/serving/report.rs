//! What the stages of the query side left, and why: as data and in words.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::fmt;

use state::Size;
use state::epoch::{Revision, Timestamp};
use state::ids::{CollectionId, GroupName, NodeId, NodeName, ReplicaId, Text};
use state::items::candidate::NotItemCandidate;
use state::items::{Item, ItemKey, ShardKey};
use state::loads::replica::Replica;

/// Lines listed for each stage; further ones are only counted.
const LISTED_MAX: usize = 200;

/// A stage.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum QueryStage {
    /// Which node belongs in which group.
    Groups,
    /// Which nodes a replica may use.
    Replicas,
    /// Suspects that need a node.
    Trials,
    /// Channels that nobody serves.
    Channels,
    /// Segments that nobody serves.
    Segments,
    /// What leaders of shards know.
    Leaders,
    /// Indexes finished since.
    Index,
    /// Nodes that had no room.
    Exhausted,
    /// Items that are to be on a worker.
    Pins,
    /// Nodes that are to be emptied.
    Drain,
    /// Load is evened out.
    Balance,
}

impl QueryStage {
    /// Its name.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Groups => "groups",
            Self::Replicas => "replicas",
            Self::Trials => "trials",
            Self::Channels => "channels",
            Self::Segments => "segments",
            Self::Leaders => "leaders",
            Self::Index => "index",
            Self::Exhausted => "exhausted",
            Self::Pins => "pins",
            Self::Drain => "drain",
            Self::Balance => "balance",
        }
    }
}

/// Why something was left.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum QueryWhy {
    /// An operator turned the stage off.
    Off,
    /// Somebody paused the stage.
    Paused {
        /// Who.
        owner: Text,
        /// Why.
        reason: Text,
        /// When it ends by itself.
        until: Option<Timestamp>,
    },
    /// Items are on their way to where somebody wants them.
    Pinned {
        /// How many.
        items: u64,
    },
    /// The replica has no node it may use.
    NoNode {
        /// Its group.
        group: GroupName,
    },
    /// The one node that it should go to is none that it may go to.
    NotThere {
        /// Which.
        node: NodeId,
        /// Why.
        why: NotItemCandidate,
    },
    /// No node has the memory now.
    NoRoom {
        /// Bytes needed.
        needed: u64,
        /// Bytes free on the node that has most.
        largest: u64,
    },
    /// Every node with room cools down for it.
    CoolingDown {
        /// The first cool-down ends.
        until: Timestamp,
    },
    /// It failed again and again, on whatever node.
    Failing {
        /// How often in a row.
        attempts: u32,
        /// The next try.
        until: Timestamp,
    },
    /// Every node with room had none a while ago.
    Exhausted {
        /// The first of them gets something again.
        until: Timestamp,
    },
    /// Every node with room does not answer.
    Silent {
        /// The first of them is tried again, unless it answers before.
        until: Timestamp,
    },
    /// Every node loads as much as it may at a time.
    Busy,
    /// Every node still has to release an older copy.
    Leaving,
    /// Memory is kept for it, which nodes have yet to release.
    Releasing,
    /// Nobody leads the shard yet.
    NoLeader {
        /// Which shard.
        shard: ShardKey,
    },
    /// The leader of the shard has not acknowledged what it must know.
    NotKnown {
        /// Which shard.
        shard: ShardKey,
        /// Who leads it.
        leader: NodeId,
    },
    /// The decision is full.
    Deferred,
    /// As many items are on the way as may be.
    MovesInFlight,
    /// Channels go before segments.
    ChannelsFirst,
    /// The group has fewer nodes than it asks for, and no other can give any.
    GroupShort {
        /// Which.
        group: GroupName,
        /// How many it misses.
        missing: u64,
    },
    /// Other replicas of the collection have the nodes of its group.
    ReplicaShort {
        /// How many it would take.
        missing: u64,
    },
    /// Nodes move between groups only when told to.
    RecoveryOff,
    /// What somebody waits for has the nodes of its group for itself.
    Awaited {
        /// Which group.
        group: GroupName,
    },
    /// What could go was moved or loaded not long ago.
    Rests {
        /// The first of it may be moved again.
        until: Timestamp,
    },
    /// What the node can hold changed lately: balance leaves it alone.
    Resized {
        /// Until when, if it stays as it is.
        until: Timestamp,
    },
    /// The memory that the node uses has jumped: balance leaves it alone.
    MemoryJumped {
        /// Until when, if it stays as it is.
        until: Timestamp,
    },
    /// Its worker has announced a restart.
    Restarting {
        /// Which.
        worker: NodeName,
        /// By when it has to be back.
        until: Timestamp,
    },
    /// A worker has just returned, and others may be about to.
    Returning {
        /// The end of the wait.
        until: Timestamp,
    },
    /// A node died while loading it, so it is only loaded alone.
    Suspect {
        /// When that is next considered; none: once a node is free for it.
        until: Option<Timestamp>,
    },
    /// A node died while loading nothing else.
    Quarantined {
        /// The next trial.
        until: Timestamp,
    },
    /// A new segment waits for its index.
    IndexBuilding,
    /// Load is evened out only while every node is of a newer version.
    OldVersion {
        /// The first that is not.
        node: NodeId,
    },
}

impl QueryWhy {
    /// Whether an item that waits for this gets a node soon, by itself.
    const fn passes(&self) -> bool {
        matches!(
            self,
            Self::Busy
                | Self::Leaving
                | Self::Releasing
                | Self::CoolingDown { .. }
                | Self::Exhausted { .. }
                | Self::Deferred
                | Self::Restarting { .. }
                | Self::Returning { .. }
        )
    }
}

/// What was left.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct QueryWaiting {
    /// In which stage.
    pub stage: QueryStage,
    /// Of which collection.
    pub collection: Option<CollectionId>,
    /// Of which replica.
    pub replica: Option<ReplicaId>,
    /// The first item meant.
    pub item: Option<Item>,
    /// The node meant.
    pub node: Option<NodeId>,
    /// How many items wait for the same reason.
    pub count: u64,
    /// Why.
    pub why: QueryWhy,
}

impl QueryWaiting {
    /// Something of a stage, to be completed.
    #[must_use]
    pub const fn new(stage: QueryStage, why: QueryWhy) -> Self {
        Self { stage, collection: None, replica: None, item: None, node: None, count: 1, why }
    }

    pub(super) fn of(stage: QueryStage, replica: &Replica, key: ItemKey, why: QueryWhy) -> Self {
        let (collection, item) = (Some(replica.collection), Some(key.item));
        Self { collection, replica: Some(replica.replica), item, ..Self::new(stage, why) }
    }
}

/// What one plan of the query side left, and why.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct QueryReport {
    /// Revision of the state it was computed from.
    pub revision: Revision,
    /// Time it was computed for.
    pub at: Timestamp,
    /// In the order of the stages.
    pub waiting: Vec<QueryWaiting>,
    /// Lines that are not listed.
    pub omitted: u64,
    wake_at: Option<Timestamp>,
    listed: BTreeMap<QueryStage, usize>,
    /// Of each replica the first item that gets a node soon.
    soon: BTreeMap<ReplicaId, QueryWaiting>,
}

impl QueryReport {
    pub(super) fn new(revision: Revision, at: Timestamp) -> Self {
        let (waiting, omitted, soon) = (Vec::new(), 0, BTreeMap::new());
        Self { revision, at, waiting, omitted, wake_at: None, listed: BTreeMap::new(), soon }
    }

    /// Items without a place that get one soon, one of each replica.
    pub(super) fn soon(&self) -> impl Iterator<Item = &QueryWaiting> {
        self.soon.values()
    }

    /// When a cool-down that something waits for ends.
    #[must_use]
    pub const fn wake_at(&self) -> Option<Timestamp> {
        self.wake_at
    }

    pub(super) fn wake(&mut self, at: Timestamp) {
        self.wake_at = self.wake_at.into_iter().chain([at]).min();
    }

    pub(super) fn waits(&mut self, waiting: QueryWaiting) {
        if let QueryWhy::CoolingDown { until }
        | QueryWhy::Failing { until, .. }
        | QueryWhy::Exhausted { until }
        | QueryWhy::Silent { until }
        | QueryWhy::Resized { until }
        | QueryWhy::MemoryJumped { until }
        | QueryWhy::Returning { until }
        | QueryWhy::Quarantined { until }
        | QueryWhy::Suspect { until: Some(until) }
        | QueryWhy::Rests { until } = waiting.why
        {
            self.wake(until);
        }
        let lacks = matches!(waiting.stage, QueryStage::Channels | QueryStage::Segments);
        if let Some(replica) = waiting.replica.filter(|_| lacks && waiting.why.passes()) {
            self.soon.entry(replica).or_insert_with(|| waiting.clone());
        }
        if let Some(last) = self.waiting.last_mut()
            && (last.stage, last.replica, last.node, &last.why)
                == (waiting.stage, waiting.replica, waiting.node, &waiting.why)
        {
            last.count = last.count.saturating_add(waiting.count);
            return;
        }
        let listed = self.listed.entry(waiting.stage).or_default();
        if *listed >= LISTED_MAX {
            self.omitted = self.omitted.saturating_add(1);
            return;
        }
        *listed = listed.saturating_add(1);
        self.waiting.push(waiting);
    }
}

impl fmt::Display for QueryWhy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Off => f.write_str("an operator turned this off"),
            Self::Paused { owner, reason, until } => {
                write!(f, "paused by {owner}: {reason}")?;
                until.map_or(Ok(()), |until| write!(f, "; until {until}"))
            }
            Self::Pinned { items } => {
                write!(f, "{items} pinned items have not reached their node yet")
            }
            Self::NoNode { group } => write!(f, "no node of resource group {group} may get it"),
            Self::NotThere { node, why } => write!(f, "{node} may not get it: {why}"),
            Self::NoRoom { needed, largest } => no_room(f, Size(*needed), Size(*largest)),
            Self::CoolingDown { until } => {
                write!(f, "every node with room failed to load it; the next try is at {until}")
            }
            Self::Failing { attempts, until } => {
                write!(f, "it failed {attempts} times in a row; the next try is at {until}")
            }
            Self::Exhausted { until } => {
                write!(f, "no node had room or answered recently; the next try is at {until}")
            }
            Self::Silent { until } => {
                write!(f, "the node stopped answering; next try at {until}")
            }
            Self::Busy => f.write_str("every node loads as much as it may at a time"),
            Self::Leaving => f.write_str("every node still has to release an older copy"),
            Self::Releasing => f.write_str("it gets memory that nodes are still releasing"),
            Self::NoLeader { shard } => write!(f, "{shard} has no leader yet"),
            Self::NotKnown { shard, leader } => {
                write!(f, "{leader}, the leader of {shard}, has not acknowledged its latest view")
            }
            Self::Deferred => f.write_str("the decision is full; it follows in the next one"),
            Self::MovesInFlight => f.write_str("as many items are moving as may at a time"),
            Self::ChannelsFirst => f.write_str("channels move before segments"),
            Self::GroupShort { group, missing } => {
                write!(f, "group {group} is {missing} nodes short; no other group has spare nodes")
            }
            Self::ReplicaShort { missing: n } => {
                write!(f, "{n} more nodes are needed; other replicas use all nodes of its group")
            }
            Self::Awaited { group } => {
                write!(f, "it is loaded first; balancing of resource group {group} follows")
            }
            Self::Rests { until } => {
                write!(f, "everything movable was moved recently; next move possible at {until}")
            }
            Self::Resized { until } => {
                write!(f, "its capacity changed recently; balancing skips it until {until}")
            }
            Self::MemoryJumped { until } => {
                write!(f, "its memory in use has jumped; balancing skips it until {until}")
            }
            Self::Restarting { worker, until } => {
                write!(f, "{worker} is restarting, and keeps its place until {until}")
            }
            Self::Returning { until } => write!(f, "more workers may return until {until}"),
            Self::Suspect { .. } => f.write_str("a node died loading it, so it waits to be alone"),
            Self::Quarantined { until } => write!(f, "it is quarantined until {until}"),
            Self::IndexBuilding => f.write_str("its index is not built yet, see wait_for_index"),
            Self::OldVersion { node } => {
                write!(f, "{node} runs a version below balance_version_min")
            }
            Self::RecoveryOff => {
                f.write_str("moving nodes between resource groups is switched off")
            }
        }
    }
}

fn no_room(f: &mut fmt::Formatter<'_>, needed: Size, largest: Size) -> fmt::Result {
    write!(f, "it needs {needed}, and no node has more than {largest} free")
}

impl fmt::Display for QueryWaiting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.write(f, None)
    }
}

impl QueryWaiting {
    /// The line with the name of its collection in place of the id.
    #[must_use]
    pub fn with_name(&self, state: &state::State) -> alloc::string::String {
        let name = self.collection.and_then(|id| state.collection(id)).map(|it| it.name.as_str());
        alloc::format!("{}", fmt::from_fn(|f| self.write(f, name)))
    }

    fn write(&self, f: &mut fmt::Formatter<'_>, name: Option<&str>) -> fmt::Result {
        write!(f, "{}: ", self.stage.name())?;
        if (self.collection, self.replica, self.node, self.item) == (None, None, None, None) {
            return write!(f, "{}", self.why);
        }
        if let Some(name) = name {
            write!(f, "collection {name:?} ")?;
        } else if let Some(collection) = self.collection {
            write!(f, "{collection} ")?;
        }
        if let Some(replica) = self.replica {
            write!(f, "{replica} ")?;
        }
        if let Some(node) = self.node {
            write!(f, "{node} ")?;
        }
        if let Some(item) = self.item {
            write!(f, "{item} ")?;
        }
        if self.count > 1 {
            write!(f, "and {} more ", self.count.saturating_sub(1))?;
        }
        let verb = if self.count > 1 { "wait" } else { "waits" };
        write!(f, "{verb}: {}", self.why)
    }
}
