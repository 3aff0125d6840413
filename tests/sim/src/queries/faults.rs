//! What workers and single loads suffer, and what nobody should have said: forged decisions and
//! reports, wishes about sessions that are over. Readers must notice nothing of it. Workers go in
//! `restarts` and `deaths`.

use state::command::{Command, Request};
use state::decision::{Basis, Cause};
use state::epoch::{AssignmentEpoch, Revision, Term};
use state::ids::{NodeId, SegmentId, Shard, Text};
use state::items::decision::{ItemAction, ItemDecision, ItemMove};
use state::items::{ItemAck, ItemKey, ItemResult, Place};
use state::node::NodeRef;
use state::serving::command::QueryCommand;

use super::{GIB, SLOTS, World};
use crate::coverage::Kind;

impl World {
    /// One step of trouble.
    pub(super) fn trouble_workers(&mut self) {
        if self.rng.permille(12) {
            self.trouble_worker();
        }
        if self.rng.permille(25) {
            self.forge();
        }
        if self.rng.permille(8) {
            self.forge_report();
        }
        if self.rng.permille(8) {
            self.take_away_again();
        }
    }

    fn trouble_worker(&mut self) {
        let slot = self.rng.index(SLOTS);
        let kind = self.rng.between(0, 4);
        let worker = &mut self.workers[slot];
        match kind {
            0 => {
                self.seen.hit(Kind::Fault, "worker_slow");
                worker.slow = *self.rng.pick(&[1, 1, 3, 15]).expect("there are some");
            }
            1 => worker.fails = *self.rng.pick(&[0, 0, 100, 500]).expect("there are some"),
            2 => {
                self.seen.hit(Kind::Fault, "worker_mute");
                worker.own.mute_until = self.now + self.rng.between(100, 1_200);
            }
            3 => {
                self.seen.hit(Kind::Fault, "capacity_changed");
                worker.own.bytes = GIB * self.rng.between(1, 30);
            }
            _ => {
                self.seen.hit(Kind::Fault, "worker_hung");
                worker.hang(self.now, self.rng.between(50, 800));
            }
        }
    }

    /// A session that is over is to end, or its node to be emptied: the wish of somebody who does
    /// not know yet.
    fn take_away_again(&mut self) {
        let ended: Vec<NodeRef> = self.oracle.down.keys().copied().collect();
        let Some(node) = self.rng.pick(&ended).copied() else { return };
        self.seen.hit(Kind::Fault, "stale_wish");
        let revoke = self.rng.permille(500);
        let command = if revoke { Command::Revoke { node } } else { Command::SetStopping { node } };
        self.ask("operator", vec![command]);
    }

    /// A node says of a load that runs that it ended, and names another directive; or another node
    /// says so.
    fn forge_report(&mut self) {
        let state = self.oracle.reference.clone();
        let pending: Vec<ItemKey> = state.pending_items().map(|(_, key)| key).collect();
        let Some(key) = self.rng.pick(&pending).copied() else { return };
        let Some(item) = state.item(key) else { return };
        let nodes: Vec<NodeId> = state.nodes().map(|node| node.node).collect();
        let (mut node, mut epoch) = (item.place.loading(), item.epoch);
        if self.rng.permille(500) {
            epoch = AssignmentEpoch(epoch.0.saturating_sub(self.rng.between(1, 20)));
        } else {
            node = self.rng.pick(&nodes).copied().filter(|other| Some(*other) != node);
        }
        let Some(node) = node.and_then(|node| state.node_ref(node)) else { return };
        self.seen.hit(Kind::Fault, "forged_report");
        let result = ItemResult::Loaded { view: state.revision() };
        let acks = vec![ItemAck { key, epoch, result }];
        self.forged(QueryCommand::Report { node, acks, views: Vec::new() });
    }

    fn forged(&mut self, command: QueryCommand) {
        let (actor, command) = (Text::cut("forger"), Command::Query(command));
        self.submit(vec![Request { actor, retry: None, command }]);
    }

    /// A decision that no planner made: what apply lets through must be harmless.
    fn forge(&mut self) {
        let count = self.rng.between(1, 3);
        let moves: Vec<ItemMove> = (0..count).filter_map(|_| self.forged_move()).collect();
        if moves.is_empty() {
            return;
        }
        self.seen.hit(Kind::Fault, "forged_decision");
        let (mut term, mut revision) = (self.term, self.oracle.reference.revision());
        match self.rng.between(0, 9) {
            0 => term = Term(self.rng.between(1, term.0.max(1))),
            1 => revision = Revision(revision.0 + self.rng.between(1, 30)),
            _ => {}
        }
        let decision = ItemDecision { basis: Basis { term, revision }, moves };
        self.forged(QueryCommand::Place(decision));
    }

    fn forged_move(&mut self) -> Option<ItemMove> {
        let state = self.oracle.reference.clone();
        let replicas: Vec<_> = state.replicas().map(|replica| replica.replica).collect();
        let replica = *self.rng.pick(&replicas)?;
        let placed: Vec<ItemKey> = state.items_of(replica).map(|(key, _)| *key).collect();
        let key = match self.rng.between(0, 9) {
            0 => ItemKey::segment(replica, SegmentId(self.rng.between(1, 60))),
            1 => ItemKey::channel(replica, Shard(u16::try_from(self.rng.between(0, 2)).ok()?)),
            _ => *self.rng.pick(&placed)?,
        };
        let nodes: Vec<NodeId> = if self.rng.permille(150) {
            self.oracle.sessions.keys().map(|session| session.node).collect()
        } else {
            let replica = state.replica(replica)?;
            state.usable_nodes(replica)
        };
        let to = *self.rng.pick(&nodes)?;
        let item = state.item(key);
        let action = match item.map(|item| item.place) {
            None => ItemAction::Assign { to },
            Some(Place::Serving { on }) if self.rng.permille(800) => {
                ItemAction::Move { from: on, to }
            }
            Some(Place::Serving { on }) => ItemAction::Reload { on },
            Some(Place::Loading { on } | Place::Moving { to: on, .. }) => {
                ItemAction::Cancel { from: on }
            }
        };
        let epoch = state.item_epoch(key);
        let old = AssignmentEpoch(self.rng.between(0, epoch.0));
        let guard = if self.rng.permille(850) { epoch } else { old };
        let cause = match action {
            ItemAction::Move { .. } => *self.rng.pick(&[Cause::Manual, Cause::Drain])?,
            ItemAction::Reload { .. } => Cause::Index,
            ItemAction::Assign { .. } | ItemAction::Cancel { .. } => Cause::Unassigned,
        };
        Some(ItemMove { key, guard, action, cause })
    }
}
