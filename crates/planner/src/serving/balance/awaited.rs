//! Resource groups in which load is not evened out yet: something that somebody waits for is on its
//! way there, or gets a node soon. What no node can have, or what fails again and again,
//! holds nothing up.

use alloc::collections::BTreeMap;

use state::State;
use state::decision::Cause;
use state::ids::GroupName;
use state::items::ItemKey;
use state::items::candidate::TRIES_MAX;
use state::loads::replica::Replica;

use crate::serving::report::{QueryReport, QueryStage, QueryWaiting, QueryWhy};
use crate::serving::unit::Small;

/// Groups that are held up, each with the first item that is waited for.
#[derive(Debug, Default)]
pub(super) struct Awaited {
    groups: BTreeMap<GroupName, QueryWaiting>,
}

impl Awaited {
    /// What the needs left for now, and what is being loaded. Small collections do not
    /// count: with many tenants, one of them is always being loaded.
    pub(super) fn of(state: &State, small: Small, report: &QueryReport) -> Self {
        let mut awaited = Self::default();
        let large = |id| state.replica(id).filter(|replica| !small.has(state, replica));
        for waiting in report.soon() {
            let Some(replica) = waiting.replica.and_then(large) else { continue };
            awaited
                .hold(replica, waiting.item.map(|item| ItemKey { replica: replica.replica, item }));
        }
        if state.items_arriving() == 0 {
            return awaited;
        }
        let groups = state.groups().len();
        for (_, key) in state.pending_items() {
            // A large load has hundreds of thousands under way.
            if awaited.groups.len() >= groups {
                break;
            }
            let Some(item) = state.item(key) else { continue };
            let moved = matches!(item.cause, Cause::Drain | Cause::Balance | Cause::Manual);
            if !moved && !keeps_failing(state, key) {
                let Some(replica) = large(key.replica) else { continue };
                awaited.hold(replica, Some(key));
            }
        }
        awaited
    }

    fn hold(&mut self, replica: &Replica, key: Option<ItemKey>) {
        if self.groups.contains_key(&replica.group) {
            return;
        }
        let group = replica.group.clone();
        let why = QueryWhy::Awaited { group: group.clone() };
        let waiting = QueryWaiting {
            collection: Some(replica.collection),
            replica: Some(replica.replica),
            item: key.map(|key| key.item),
            ..QueryWaiting::new(QueryStage::Balance, why)
        };
        self.groups.insert(group, waiting);
    }

    /// Whether load is not evened out in this group.
    pub(super) fn holds(&self, group: &GroupName) -> bool {
        self.groups.contains_key(group)
    }

    /// Says who holds up whom.
    pub(super) fn tell(&self, report: &mut QueryReport) {
        self.groups.values().for_each(|waiting| report.waits(waiting.clone()));
    }
}

/// Whether an item failed so often that nobody waits for its next try.
fn keeps_failing(state: &State, key: ItemKey) -> bool {
    state.trouble(key).is_some_and(|trouble| trouble.attempts >= TRIES_MAX)
}
