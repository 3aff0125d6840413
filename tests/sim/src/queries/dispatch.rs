//! What workers are told: the whole set first, then what changed, and the views of the shards that
//! they lead. As the server does it, with a net that loses and reorders.

use std::collections::BTreeMap;

use state::State;
use state::epoch::{Revision, Term};
use state::ids::NodeId;
use state::items::counts::Told;
use state::items::{Item, ItemKey, Place, ShardKey};
use state::loads::replica::ReplicaPhase;
use state::node::NodeRef;

use super::Desk;
use super::messages::{Items, Line};
use crate::broken::Broken;

/// What was sent and is not held after this long is sent again.
const RESEND_MS: u64 = 250;

/// What one worker was told by this leader.
#[derive(Debug, Default)]
pub(crate) struct Outbox {
    told: Option<(Revision, BTreeMap<ItemKey, Line>)>,
    noticed: BTreeMap<ShardKey, Revision>,
    /// Revision of the state that was looked at last.
    looked: Revision,
    sent_ms: u64,
}

impl Outbox {
    /// The node says what it holds: if that is not what it was sent, it is sent everything again.
    pub(super) fn heard(&mut self, term: Term, held: Option<(Term, Revision)>, now: u64) {
        let Some((sent, _)) = &self.told else { return };
        if held != Some((term, *sent)) && now >= self.sent_ms + RESEND_MS {
            self.told = None;
        }
    }

    /// What is news to it.
    pub(super) fn update(
        &mut self,
        state: &State,
        session: NodeRef,
        desk: &Desk<'_>,
    ) -> Option<Items> {
        if self.told.is_some() && self.looked == state.revision() {
            return None;
        }
        self.looked = state.revision();
        let present = lines(state, session.node, desk.broken);
        let full = self.told.is_none();
        if full {
            self.noticed.clear();
        }
        let (from, old) = self.told.take().unwrap_or_default();
        let changed = |(key, line): &(&ItemKey, &Line)| old.get(key) != Some(*line);
        let set: Vec<_> = present.iter().filter(changed).map(|(k, line)| (*k, *line)).collect();
        let gone: Vec<_> = old.keys().filter(|key| !present.contains_key(key)).copied().collect();
        let views = self.views(state, session.node, &present);
        if !full && set.is_empty() && gone.is_empty() && views.is_empty() {
            self.told = Some((from, old));
            return None;
        }
        let to = state.revision();
        self.told = Some((to, present));
        self.sent_ms = desk.now;
        Some(Items { full, from, to, set, gone, views })
    }

    fn views(
        &mut self,
        state: &State,
        node: NodeId,
        present: &BTreeMap<ItemKey, Line>,
    ) -> Vec<(ShardKey, Revision)> {
        let mut views = Vec::new();
        for key in present.keys() {
            let Item::Channel(shard) = key.item else { continue };
            let shard = ShardKey { replica: key.replica, shard };
            if state.shard_leader(shard) != Some(node) {
                self.noticed.remove(&shard);
                continue;
            }
            let changed = state.shard_view(shard).changed;
            if self.noticed.get(&shard).is_none_or(|noticed| *noticed < changed) {
                self.noticed.insert(shard, changed);
                views.push((shard, changed));
            }
        }
        views
    }
}

/// What this node is told; a broken rule tells it something else.
fn lines(state: &State, node: NodeId, broken: Option<Broken>) -> BTreeMap<ItemKey, Line> {
    let Some(items) = state.node_items(node) else { return BTreeMap::new() };
    let line = |(key, told): (&ItemKey, &Told)| {
        let bytes = state.item_bytes(*key);
        let release = told.release || broken.is_some_and(|b| releases(state, node, *key, b));
        (*key, Line { told: Told { release, ..*told }, bytes })
    };
    items.items.iter().map(line).collect()
}

fn releases(state: &State, node: NodeId, key: ItemKey, broken: Broken) -> bool {
    let item = state.item(key);
    match broken {
        Broken::ReleaseFirst => item.is_some_and(|item| {
            matches!(item.place, Place::Moving { from, to, .. } if from == node && to != node)
        }),
        Broken::ViewsNotAwaited => state.leaving(node, key).is_some(),
        Broken::RetireFirst => state
            .replica(key.replica)
            .is_some_and(|replica| replica.phase == ReplicaPhase::Retiring),
        _ => false,
    }
}
