//! What has become of the channels that a node had: how many still wait for a living owner, and
//! when the last of the others was open again.

use std::collections::{BTreeMap, BTreeSet};

use state::keys::milvus::diary::Topic;

use super::progress::is_open;
use super::{Assignment, Channel, Channels, Condition};
use crate::names::{PHYSICAL, WATCHES};
use crate::notes::Step;

/// Milvus moves all channels of a lost node in one round.
const ROUND_MS: u64 = 10_000;

/// Of one node.
#[derive(Clone, Copy, Default)]
pub(crate) struct HandOver {
    pub(crate) waiting: u64,
    pub(crate) opened_at_ms: u64,
}

/// One channel in the diary.
#[derive(Default)]
struct Trail {
    first_ms: u64,
    first_opened_ms: Option<u64>,
    /// The nodes that have had it since it last opened on another.
    holders: BTreeSet<i64>,
    /// Where, and since when.
    open: Option<(i64, u64)>,
}

impl Channels<'_> {
    /// For these nodes, each with the time at which it was lost.
    pub(crate) fn hand_overs(&self, lost: &BTreeMap<i64, u64>) -> BTreeMap<i64, HandOver> {
        let mut found = BTreeMap::new();
        if lost.is_empty() {
            return found;
        }
        let mut trails = self.trails(&mut found);
        if self.is_streaming {
            for (node, lost_ms) in lost {
                guess(*node, *lost_ms, &mut trails, &mut found);
            }
        }
        for (name, channel) in self.by_name.iter().filter(|(name, it)| self.waits(name, it)) {
            let holders = trails.get(&**name).into_iter().flat_map(|it| &it.holders);
            for node in BTreeSet::from_iter(holders.chain(&channel.owner)) {
                found.entry(*node).or_default().waiting += 1;
            }
        }
        found
    }

    /// Only those count that are assigned by a key of their own.
    fn waits(&self, name: &[u8], channel: &Channel<'_>) -> bool {
        let is_closed =
            matches!(channel.assignment, Assignment::State(it) if !is_open(self.is_streaming, it));
        channel.is_physical == self.is_streaming
            && match self.condition(name, channel) {
                Condition::Dropped => false,
                condition => condition == Condition::Orphaned || is_closed,
            }
    }

    /// `found` gets every node that the diary names.
    fn trails(&self, found: &mut BTreeMap<i64, HandOver>) -> BTreeMap<&[u8], Trail> {
        let folder = self.milvus.key(if self.is_streaming { PHYSICAL } else { WATCHES });
        let mut trails = BTreeMap::new();
        let notes = self.milvus.keys.notes(Topic::Channels);
        for note in notes.filter(|it| it.what.key().is_some_and(|key| key.starts_with(&folder))) {
            let (Some(step), at_ms) = (Step::of(&note.what), note.at.0) else { continue };
            let trail =
                trails.entry(step.name).or_insert(Trail { first_ms: at_ms, ..Trail::default() });
            let Some(node) = step.node() else { continue };
            found.entry(node).or_default();
            trail.holders.insert(node);
            // A move may delete the old key after the channel has opened under the new one.
            let is_left_over = step.watch.is_err() && trail.open.is_some_and(|it| it.0 != node);
            if !is_left_over {
                let has_opened = step.watch.is_ok_and(|it| is_open(self.is_streaming, it.state));
                trail.open = has_opened.then_some((node, at_ms));
            }
            let Some((owner, opened_ms)) = trail.open else { continue };
            trail.first_opened_ms.get_or_insert(opened_ms);
            for former in trail.holders.extract_if(.., |it| *it != owner) {
                let at_ms = &mut found.entry(former).or_default().opened_at_ms;
                *at_ms = opened_ms.max(*at_ms);
            }
        }
        trails
    }
}

/// After an import, the diary does not say who had a physical channel before its first move. A node
/// that it never names had those that moved first after its loss.
fn guess(
    node: i64,
    lost_ms: u64,
    trails: &mut BTreeMap<&[u8], Trail>,
    found: &mut BTreeMap<i64, HandOver>,
) {
    let round = trails.values().map(|it| it.first_ms).filter(|at| *at >= lost_ms).min();
    let Some(round_ms) = round.filter(|_| !found.contains_key(&node)) else { return };
    let round = round_ms..round_ms.saturating_add(ROUND_MS);
    let hand_over = found.entry(node).or_default();
    for trail in trails.values_mut().filter(|it| round.contains(&it.first_ms)) {
        match trail.first_opened_ms {
            Some(at_ms) => hand_over.opened_at_ms = at_ms.max(hand_over.opened_at_ms),
            None => trail.holders.extend([node]),
        }
    }
}
