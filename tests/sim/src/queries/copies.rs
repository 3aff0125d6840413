//! The copies of a query worker: what it serves, loads and releases, and how that ends. Obeys
//! directives in the order of their epochs (F9).

use state::epoch::AssignmentEpoch;
use state::ids::Text;
use state::items::{FailureKind, Item, ItemKey, ItemResult, ShardKey};
use state::node::NodeRef;

use super::messages::Line;
use super::{Scene, Worker};
use crate::broken::Broken;
use crate::coverage::Kind;

/// A load that runs.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Loading {
    epoch: AssignmentEpoch,
    until: u64,
    fails: Option<FailureKind>,
}

/// An item on a node.
#[derive(Debug, Clone, Default)]
pub(crate) struct Copy {
    /// Epoch under which it is served.
    pub(super) serving: Option<AssignmentEpoch>,
    loading: Option<Loading>,
    /// Epoch of the release, and when it ends.
    releasing: Option<(AssignmentEpoch, u64)>,
    /// Epoch under which it was loaded first. A reload that ended too late for the coordinator is
    /// given up there: what is in force again is an epoch between this one and that of the reload.
    first: AssignmentEpoch,
    /// Epoch of the last load, which failed.
    failed: Option<AssignmentEpoch>,
    bytes: u64,
}

impl Copy {
    /// Whether anything of it is there.
    pub(super) const fn is_there(&self) -> bool {
        self.serving.is_some() || self.loading.is_some() || self.releasing.is_some()
    }

    pub(super) const fn loads(&self) -> bool {
        self.loading.is_some()
    }
}

impl Worker {
    /// Does what the set it holds says.
    pub(super) fn obey(&mut self, session: NodeRef, scene: &mut Scene<'_>) {
        let stray: Vec<ItemKey> = self
            .own
            .copies
            .keys()
            .filter(|key| !self.own.told.contains_key(key))
            .copied()
            .collect();
        for key in stray {
            self.drop_copy(session, key);
        }
        self.own.acks.retain(|(key, epoch), _| {
            self.own.told.get(key).is_some_and(|line| line.told.epoch == *epoch)
        });
        let told: Vec<(ItemKey, Line)> =
            self.own.told.iter().map(|(key, line)| (*key, *line)).collect();
        for (key, line) in told {
            self.follow(session, key, line, scene);
        }
    }

    fn follow(&mut self, session: NodeRef, key: ItemKey, line: Line, scene: &mut Scene<'_>) {
        let epoch = line.told.epoch;
        if line.told.release && self.own.acks.get(&(key, epoch)) == Some(&ItemResult::Released) {
            return;
        }
        let copy = self.own.copies.entry(key).or_default();
        copy.bytes = line.bytes;
        if epoch < copy.first {
            scene.seen.hit(Kind::Note, "F9 node refused a lower epoch");
            return;
        }
        if line.told.release {
            if copy.releasing.is_some() || self.broken == Some(Broken::Hoarders) {
                return;
            }
            let served = copy.serving.take();
            copy.loading = None;
            copy.releasing = Some((epoch, scene.now + scene.rng.between(5, 80)));
            self.stopped(session, key, served);
            return;
        }
        copy.releasing = None;
        if copy.failed == Some(epoch) || copy.loading.is_some_and(|run| run.epoch == epoch) {
            return;
        }
        if let Some(serving) = copy.serving
            && epoch <= serving
        {
            // What was to replace it, or has replaced it, was given up.
            copy.serving = Some(epoch);
            copy.loading = None;
            return;
        }
        let took = scene.rng.between(20, 300) * self.slow;
        let fails = self.fate(key, line.bytes, scene);
        let copy = self.own.copies.entry(key).or_default();
        copy.loading = Some(Loading { epoch, until: scene.now + took, fails });
        if self.broken == Some(Broken::EarlyAcks) {
            let result = ItemResult::Loaded { view: state::epoch::Revision(0) };
            self.own.acks.insert((key, epoch), result);
        }
    }

    /// How a load will end.
    fn fate(&self, key: ItemKey, bytes: u64, scene: &mut Scene<'_>) -> Option<FailureKind> {
        let used: u64 = self
            .own
            .copies
            .iter()
            .filter(|(other, _)| **other != key)
            .map(|(_, copy)| copy.bytes)
            .sum();
        if used + bytes > self.own.bytes {
            scene.seen.hit(Kind::Fault, "worker_had_no_room");
            return Some(FailureKind::Exhausted);
        }
        if !scene.trouble || !scene.rng.permille(self.fails) {
            return None;
        }
        scene.seen.hit(Kind::Fault, "worker_load_failed");
        let kinds = [FailureKind::Other, FailureKind::Other, FailureKind::Exhausted];
        let kind = match key.item {
            Item::Segment(_) if scene.rng.permille(200) => FailureKind::Missing,
            _ => *scene.rng.pick(&kinds).expect("there are some"),
        };
        Some(kind)
    }

    /// Nothing says that it should have this.
    fn drop_copy(&mut self, session: NodeRef, key: ItemKey) {
        let Some(copy) = self.own.copies.remove(&key) else { return };
        self.stopped(session, key, copy.serving);
        self.forget_view(key);
    }

    fn stopped(&mut self, session: NodeRef, key: ItemKey, served: Option<AssignmentEpoch>) {
        if let Some(epoch) = served {
            self.own.dropped.push((session, key, epoch));
            self.own.changed = true;
        }
    }

    fn forget_view(&mut self, key: ItemKey) {
        if let Item::Channel(shard) = key.item {
            self.own.views.remove(&ShardKey { replica: key.replica, shard });
        }
    }

    /// Loads and releases end.
    pub(super) fn load_and_release(&mut self, scene: &mut Scene<'_>) {
        let now = scene.now;
        let mut released = Vec::new();
        for (key, copy) in &mut self.own.copies {
            if let Some((epoch, _)) = copy.releasing.filter(|(_, until)| *until <= now) {
                released.push((*key, epoch));
            }
            let Some(run) = copy.loading.filter(|run| run.until <= now) else { continue };
            copy.loading = None;
            let result = match run.fails {
                None => {
                    if copy.serving.replace(run.epoch).is_none() {
                        copy.first = run.epoch;
                    }
                    self.own.changed = true;
                    ItemResult::Loaded { view: state::epoch::Revision(0) }
                }
                Some(kind) => {
                    copy.failed = Some(run.epoch);
                    ItemResult::Failed { kind, reason: Text::cut("as chance had it") }
                }
            };
            self.own.acks.insert((*key, run.epoch), result);
        }
        for (key, epoch) in released {
            self.own.copies.remove(&key);
            self.forget_view(key);
            self.own.acks.insert((key, epoch), ItemResult::Released);
        }
    }
}
