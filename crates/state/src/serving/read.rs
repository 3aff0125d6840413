//! What may be read of the query side: records, what is derived from them, and who may get what.

use alloc::sync::Arc;
use alloc::vec::Vec;

use imbl::OrdSet;

use crate::items::candidate::STREAMING_LABEL;

use crate::catalog::{Collection, Database, Growing, Segment, SegmentKey};
use crate::groups::GroupConfig;
use crate::ids::{ChannelName, CollectionId, GroupName, NodeId, ReplicaId, SegmentId, Shard, Text};
use crate::items::counts::{ReplicaCounts, ShardCounts, range_of};
use crate::items::{ItemKey, ShardKey};
use crate::loads::replica::{Members, Replica};
use crate::loads::{FailedLoad, Load};
use crate::node::{Node, NodeStatus, Role};
use crate::serving::tables::{self, Serving};
use crate::settings::Setting;
use crate::state::State;

impl Serving {
    /// Whether a database has any collection.
    pub(crate) fn has_collections(&self, database: &Text) -> bool {
        let first = (database.clone(), Text::default());
        let mut names = self.counts.names.range(first..);
        names.next().is_some_and(|((of, _), _)| of == database)
    }

    /// Who serves the channel of a shard.
    pub(crate) fn leader_of(&self, shard: ShardKey) -> Option<NodeId> {
        let key = ItemKey::channel(shard.replica, shard.shard);
        self.items.get(&key)?.place.serving()
    }

    pub(crate) fn is_serviceable(&self, collection: CollectionId, shard: ShardKey) -> bool {
        let at = shard.shard.index();
        let wanted = self.counts.wanted.get(&collection).and_then(|shards| shards.get(at));
        let wanted = wanted.map_or(0, |shard| shard.current);
        let served = self.counts.replicas.get(&shard.replica);
        let served = served.and_then(|counts| counts.served.get(at));
        let view = self.views.get(&shard).copied().unwrap_or_default();
        wanted > 0
            && served.is_some_and(|served| served.current == wanted)
            && self.leader_of(shard).is_some()
            && view.acked >= view.must
    }
}

/// The catalogue.
impl State {
    /// A collection by its id.
    #[must_use]
    pub fn collection(&self, collection: CollectionId) -> Option<&Arc<Collection>> {
        self.query().collections.get(&collection)
    }

    /// All collections, ascending, after this one; all for `None`.
    pub fn collections_after(
        &self,
        after: Option<CollectionId>,
    ) -> impl Iterator<Item = (&CollectionId, &Arc<Collection>)> {
        let start = after.map_or(core::ops::Bound::Unbounded, core::ops::Bound::Excluded);
        self.query().collections.range((start, core::ops::Bound::Unbounded))
    }

    /// How many collections there are.
    #[must_use]
    pub fn collection_count(&self) -> usize {
        self.query().collections.len()
    }

    /// A collection by name or alias.
    #[must_use]
    pub fn collection_named(&self, database: &Text, name: &Text) -> Option<CollectionId> {
        self.query().counts.names.get(&(database.clone(), name.clone())).copied()
    }

    /// Those with this name or alias in any database, at the cost of two lookups for each database.
    pub fn collections_named(&self, name: &Text) -> impl Iterator<Item = CollectionId> {
        let names = &self.query().counts.names;
        let last = names.get_max().map(|((database, _), _)| database);
        let databases = core::iter::successors(last, |database| {
            let before = names.range(..((*database).clone(), Text::default())).next_back();
            before.map(|((database, _), _)| database)
        });
        databases.filter_map(|database| self.collection_named(database, name))
    }

    /// The collection and shard of a channel.
    #[must_use]
    pub fn shard_named(&self, channel: &ChannelName) -> Option<(CollectionId, Shard)> {
        self.query().counts.channels.get(channel).copied()
    }

    /// Properties of a database.
    #[must_use]
    pub fn database(&self, name: &Text) -> Option<&Arc<Database>> {
        self.query().databases.get(name)
    }

    /// Databases that have properties, ascending.
    pub fn databases(&self) -> impl Iterator<Item = (&Text, &Arc<Database>)> {
        self.query().databases.iter()
    }

    /// A sealed segment.
    #[must_use]
    pub fn segment(&self, collection: CollectionId, segment: SegmentId) -> Option<&Segment> {
        self.query().segments.get(&SegmentKey { collection, segment })
    }

    /// All sealed segments of a collection, ascending; those that only a target still has included.
    pub fn segments_of(
        &self,
        collection: CollectionId,
    ) -> impl Iterator<Item = (SegmentId, &Segment)> {
        let range = self.query().segments.range(range_of(collection));
        range.map(|(key, segment)| (key.segment, segment))
    }

    /// All growing segments of a collection, ascending.
    pub fn growing_of(
        &self,
        collection: CollectionId,
    ) -> impl Iterator<Item = (SegmentId, &Growing)> {
        let range = self.query().growing.range(range_of(collection));
        range.map(|(key, growing)| (key.segment, growing))
    }

    /// How many segments the catalogue and the targets have.
    #[must_use]
    pub fn segment_count(&self) -> usize {
        self.query().segments.len()
    }
}

/// Groups.
impl State {
    /// The settings of a resource group; the default one always has some.
    #[must_use]
    pub fn group(&self, name: &GroupName) -> Option<Arc<GroupConfig>> {
        let found = self.query().groups.get(name).cloned();
        found.or_else(|| name.is_default().then(|| Arc::new(GroupConfig::of_default_group())))
    }

    /// All resource groups with their settings, in name order; the default one among them.
    #[must_use]
    pub fn groups(&self) -> Vec<(GroupName, Arc<GroupConfig>)> {
        let stored = self.query().groups.iter();
        let mut groups: Vec<_> = stored.map(|(name, c)| (name.clone(), Arc::clone(c))).collect();
        let default = GroupName::default_group();
        if let Err(place) = groups.binary_search_by(|(name, _)| name.cmp(&default)) {
            groups.insert(place, (default, Arc::new(GroupConfig::of_default_group())));
        }
        groups
    }

    /// How many resource groups there are, the default one included.
    #[must_use]
    pub fn group_count(&self) -> usize {
        let default = usize::from(!self.query().groups.contains_key(&GroupName::default_group()));
        self.query().groups.len().saturating_add(default)
    }

    /// The nodes of a group, ascending.
    #[must_use]
    pub fn nodes_in(&self, group: &GroupName) -> OrdSet<NodeId> {
        self.query().counts.groups.get(group).cloned().unwrap_or_default()
    }

    /// The nodes of a group that have the labels it demands, ascending: the others are members
    /// until they leave, and get nothing.
    #[must_use]
    pub fn accepted_in(&self, group: &GroupName) -> Vec<NodeId> {
        let accepted =
            |node: &NodeId| self.node(*node).is_some_and(|found| self.is_accepted(found));
        self.nodes_in(group).into_iter().filter(accepted).collect()
    }

    /// Whether the node has the labels that its group demands.
    #[must_use]
    pub fn is_accepted(&self, node: &Node) -> bool {
        let group = self.group_of(node.node).filter(|group| !group.is_default());
        let config = group.and_then(|group| self.query().groups.get(group));
        config.is_none_or(|config| config.accepts(node))
    }

    /// The group of a node.
    #[must_use]
    pub fn group_of(&self, node: NodeId) -> Option<&GroupName> {
        self.query().memberships.get(&node)
    }

    /// Replicas in a group, ascending.
    #[must_use]
    pub fn replicas_in(&self, group: &GroupName) -> OrdSet<ReplicaId> {
        self.query().counts.group_replicas.get(group).cloned().unwrap_or_default()
    }

    /// Whether this node serves channels only, where streaming is on.
    #[must_use]
    pub fn is_streaming(&self, node: &Node) -> bool {
        let labels = &node.registration.labels;
        labels.get(&Text::cut(STREAMING_LABEL)).is_some_and(|value| value.as_str() == "true")
    }

    /// The zone of a node; empty if it lacks the label, or the setting names none.
    #[must_use]
    pub fn zone_of(&self, node: NodeId) -> &str {
        let name = self.setting(Setting::ZoneLabel);
        let mut labels = self.node(node).into_iter().flat_map(|node| &node.registration.labels);
        labels
            .find(|(key, _)| !name.is_empty() && key.as_str() == name)
            .map_or("", |it| it.1.as_str())
    }

    /// Whether this node belongs in a group: a query node that is up, not frozen, and no streaming
    /// node.
    #[must_use]
    pub fn may_join(&self, node: &Node) -> bool {
        node.registration.role == Role::Query
            && node.status == NodeStatus::Up
            && !self.is_frozen(&node.registration.name)
            && !self.is_streaming(node)
    }

    /// The nodes that belong in a group, and are in none yet.
    pub fn joining(&self) -> impl Iterator<Item = NodeId> {
        let nodes = self.nodes().filter(|node| self.may_join(node)).map(|node| node.node);
        nodes.filter(|node| self.group_of(*node).is_none())
    }
}

/// Loads and replicas.
impl State {
    /// A load.
    #[must_use]
    pub fn load(&self, collection: CollectionId) -> Option<&Arc<Load>> {
        self.query().loads.get(&collection)
    }

    /// All loads, ascending.
    pub fn loads(&self) -> impl Iterator<Item = &Arc<Load>> {
        self.query().loads.values()
    }

    /// How many collections are, or are to be, served.
    #[must_use]
    pub fn load_count(&self) -> usize {
        self.query().loads.len()
    }

    /// How many of those are not complete yet.
    #[must_use]
    pub fn loading_count(&self) -> usize {
        self.query().counts.loading.len()
    }

    /// The loads that were given up, and not begun again; ascending.
    pub fn failed_loads(&self) -> impl Iterator<Item = (CollectionId, &Arc<FailedLoad>)> {
        self.query().failed.iter().map(|(collection, failed)| (*collection, failed))
    }

    /// Why the last load of a collection was given up.
    #[must_use]
    pub fn failed_load(&self, collection: CollectionId) -> Option<&Arc<FailedLoad>> {
        self.query().failed.get(&collection)
    }

    /// A replica.
    #[must_use]
    pub fn replica(&self, replica: ReplicaId) -> Option<&Arc<Replica>> {
        self.query().replicas.get(&replica)
    }

    /// All replicas, ascending.
    pub fn replicas(&self) -> impl Iterator<Item = &Arc<Replica>> {
        self.query().replicas.values()
    }

    /// The id that the next replica gets.
    #[must_use]
    pub fn next_replica(&self) -> ReplicaId {
        ReplicaId(self.query().counters.get(&tables::REPLICAS).copied().unwrap_or(1))
    }

    /// Nodes that may get segments of the replica, ascending: members of its group, without those
    /// that still have copies of another replica of the collection.
    #[must_use]
    pub fn usable_nodes(&self, replica: &Replica) -> Vec<NodeId> {
        let usable = |node: &NodeId| !self.has_sibling(replica, *node);
        match &replica.members {
            Members::Listed(nodes) => nodes.iter().copied().filter(usable).collect(),
            Members::Whole => self.nodes_in(&replica.group).into_iter().filter(usable).collect(),
        }
    }

    /// Whether [`Self::usable_nodes`] names any; asked with every acknowledgement.
    #[must_use]
    pub fn has_usable_node(&self, replica: &Replica) -> bool {
        let usable = |node: &NodeId| !self.has_sibling(replica, *node);
        match &replica.members {
            Members::Listed(nodes) => nodes.iter().any(usable),
            Members::Whole => self
                .query()
                .counts
                .groups
                .get(&replica.group)
                .is_some_and(|nodes| nodes.iter().any(usable)),
        }
    }

    /// Whether the node has something of another replica of the same collection.
    #[must_use]
    pub fn has_sibling(&self, replica: &Replica, node: NodeId) -> bool {
        let Some(load) = self.load(replica.collection) else { return false };
        let mut others = load.replicas.iter().filter(|other| **other != replica.replica);
        others.any(|other| self.copies(*other, node) > 0)
    }

    /// Copies of a replica on a node, in whatever state: served, being loaded, not yet released.
    #[must_use]
    pub fn copies(&self, replica: ReplicaId, node: NodeId) -> u32 {
        self.query().counts.held.get(&(replica, node)).map_or(0, |held| held.copies)
    }

    /// The memory of those copies.
    #[must_use]
    pub fn bytes_on(&self, replica: ReplicaId, node: NodeId) -> u64 {
        self.query().counts.held.get(&(replica, node)).map_or(0, |held| held.bytes)
    }

    /// Nodes that have copies of a replica, ascending.
    pub fn holders(&self, replica: ReplicaId) -> impl Iterator<Item = NodeId> {
        let range = (replica, NodeId(0))..=(replica, NodeId(u64::MAX));
        self.query().counts.held.range(range).map(|((_, node), _)| *node)
    }

    /// Replicas of which something that a target needs has no place, ascending.
    pub fn lacking(&self) -> impl Iterator<Item = ReplicaId> {
        self.query().counts.lacking.iter().copied()
    }

    /// What the targets of a collection need, by shard.
    #[must_use]
    pub fn wanted(&self, collection: CollectionId) -> &[ShardCounts] {
        self.query().counts.wanted.get(&collection).map_or(&[], Vec::as_slice)
    }

    /// Memory that one replica needs for the targets of a collection, in bytes.
    #[must_use]
    pub fn replica_bytes(&self, collection: CollectionId) -> u64 {
        self.query().counts.needs.get(&collection).map_or(0, |need| need.bytes)
    }

    /// What a replica serves and has placed, by shard.
    #[must_use]
    pub fn replica_counts(&self, replica: ReplicaId) -> Option<&ReplicaCounts> {
        self.query().counts.replicas.get(&replica)
    }
}

/// For the planner, which asks before it plans again.
impl State {
    /// Whether nothing that placement on the query side is decided by differs between these states;
    /// O(1). May say no where nothing differs, never yes where something does.
    #[must_use]
    pub fn same_query_side(&self, other: &Self) -> bool {
        self.query().same_for_planning(other.query()) && self.same_nodes(other)
    }
}
