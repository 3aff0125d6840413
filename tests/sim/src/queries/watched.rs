//! What collections stayed readable through: counts the changes that happen while a collection is
//! one that has to stay readable. The judgement itself is in `readable`.

use state::State;
use state::event::Event;
use state::ids::CollectionId;
use state::items::counts::Needed;
use state::items::decision::ItemAction;
use state::loads::Load;
use state::loads::replica::{Replica, ReplicaPhase};
use state::node::DownCause;
use state::serving::event::{PlacedItem, QueryEvent};

use super::{Mood, Oracle};
use crate::coverage::{Coverage, Kind};

impl Oracle {
    /// An event happened to this state.
    pub(super) fn count_watched(&self, before: &State, event: &Event, seen: &mut Coverage) {
        if self.own.mood == Mood::Rough || self.own.armed.is_empty() {
            return;
        }
        let holds = |node| before.node_items(node).is_some();
        let case = match event {
            Event::LeaderStarted { .. } => Some("a leader changed"),
            Event::NodeCameUp { node, registration } => {
                let mut others = self.sessions.iter().filter(|(other, _)| *other != node);
                let back = others.any(|(_, other)| other.name == registration.name);
                Some(if back { "a node came back" } else { "a node came" })
            }
            Event::NodeBeganStopping { node } if holds(node.node) => Some("a drain began"),
            Event::NodeWentDown { node, .. } if !holds(node.node) => Some("a drained node went"),
            Event::NodeWentDown { cause: DownCause::Expired | DownCause::Replaced, .. } => {
                Some("a node died with its copies")
            }
            Event::Query(event) => self.watched_change(before, event),
            _ => None,
        };
        if let Some(case) = case {
            seen.hit(Kind::Watched, case);
        }
    }

    fn watched_change(&self, before: &State, event: &QueryEvent) -> Option<&'static str> {
        let is_armed = |collection: &CollectionId| self.own.armed.contains(collection);
        let of = |id| before.replica(id).filter(|replica| is_armed(&replica.collection));
        match event {
            QueryEvent::NodeLeftGroup { node, .. } => {
                let live = before.live_id(*node).is_some() && before.node_items(*node).is_some();
                live.then_some("a node with copies left its group")
            }
            QueryEvent::LoadChanged { load } => {
                let old = before.load(load.collection).filter(|load| is_armed(&load.collection))?;
                load_change(old, load)
            }
            QueryEvent::ReplicaPut { replica } if is_armed(&replica.collection) => {
                replica_change(before, replica)
            }
            QueryEvent::ReplicaRemoved { replica } => of(*replica).map(|_| "a replica went"),
            QueryEvent::MembersSet { replica, .. } => {
                of(*replica).map(|_| "a replica got other nodes")
            }
            QueryEvent::TargetPromoted { collection } if is_armed(collection) => {
                let load = before.load(*collection)?;
                let mut needed =
                    before.segments_of(*collection).map(|(_, s)| Needed::segment(load, s));
                let swapped = needed.any(|needed| needed.current && !needed.next);
                let without = "a target was promoted without segments of the old one";
                Some(if swapped { without } else { "a target was promoted" })
            }
            QueryEvent::ItemsPlaced { items, .. } => {
                let moves = |item: &PlacedItem| matches!(item.action, ItemAction::Move { .. });
                let mut moved = items.iter().filter(|item| moves(item));
                moved.find_map(|item| of(item.key.replica)).map(|_| "a served item began to move")
            }
            _ => None,
        }
    }
}

fn load_change(old: &Load, new: &Load) -> Option<&'static str> {
    if new.replica_number > old.replica_number {
        return Some("more replicas were asked for");
    }
    if new.replica_number < old.replica_number {
        return Some("fewer replicas were asked for");
    }
    if old.partitions.keys().any(|partition| !new.partitions.contains_key(partition)) {
        return Some("partitions were released");
    }
    let more = new.partitions.keys().any(|partition| !old.partitions.contains_key(partition));
    more.then_some("more partitions were asked for")
}

fn replica_change(before: &State, new: &Replica) -> Option<&'static str> {
    let Some(old) = before.replica(new.replica) else { return Some("a replica was added") };
    if old.group != new.group {
        return Some("a replica was moved to another group");
    }
    let retires = old.phase != new.phase && new.phase == ReplicaPhase::Retiring;
    retires.then_some("a replica began to retire")
}
