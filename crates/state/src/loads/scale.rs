//! The replicas of a marked collection that the leader may add and take away. How many it should
//! have is the planner's choice.

use alloc::format;
use alloc::sync::Arc;
use alloc::vec::Vec;

use super::Load;
use super::demand::by_default;
use super::room::{Demand, check_room};
use super::update::reload;
use super::wanted::{self, Wanted};
use crate::ids::{CollectionId, GroupName};
use crate::serving::reject::{QueryRejection, parameter};
use crate::state::State;
use crate::tx::{Handled, Tx};
use crate::{level, limits};

pub(super) fn scale(
    tx: &mut Tx<'_>,
    collection: CollectionId,
    group: &GroupName,
    replicas: u32,
) -> Handled {
    let state = tx.state();
    let old = state.load(collection).ok_or(QueryRejection::CollectionNotLoaded { collection })?;
    let (old, mut wanted) = (old.clone(), wanted::present(state, old));
    let floor = state.replica_floors(collection).get(group).copied();
    let Some((floor, present)) = floor.zip(wanted.insert(group.clone(), replicas)) else {
        return Err(parameter("collection", collection, "its replicas do not follow its defaults"));
    };
    let others = wanted::total(&wanted).saturating_sub(replicas);
    let most = u32::try_from(limits::REPLICAS_MAX).unwrap_or(u32::MAX).saturating_sub(others);
    let (least, most) =
        (floor.min(present), if state.has_fixed_replicas(collection) { floor } else { most });
    if !(least..=most).contains(&replicas) {
        return Err(parameter("replica_number", replicas, &format!("{least} to {most}")));
    }
    check_room(state, Some(&old), &old, &wanted, &mut Demand::new())?;
    reload(tx, &old, &wanted, false)
}

/// The loads with added replicas, and what they would have without those.
pub(super) fn scaled(state: &State) -> Vec<(Arc<Load>, Wanted)> {
    let without_extra = |load: &Arc<Load>| {
        let present = wanted::present(state, load);
        let usual = |(group, count): (&GroupName, &u32)| {
            (group.clone(), count.saturating_sub(state.extra_replicas(load.collection, group)))
        };
        let usual = Wanted::from_iter(present.iter().map(usual));
        (usual != present).then(|| (Arc::clone(load), usual))
    };
    state.loads().filter(|it| it.replica_number > 1).filter_map(without_extra).collect()
}

impl State {
    /// The default replicas of a loaded collection in each resource group. None if it has no mark,
    /// or if a request has named its replicas: then the leader leaves them alone.
    #[must_use]
    pub fn replica_floors(&self, collection: CollectionId) -> Wanted {
        let follows = self.level() >= level::SCALING
            && self.is_on_demand(collection)
            && self.load(collection).is_some_and(|it| !it.user_specified);
        let floors = follows.then(|| wanted::of_load(self, &by_default(collection), None).ok());
        floors.flatten().unwrap_or_default()
    }

    /// Whether the collection has a number of its own, beyond which it gets no replicas.
    #[must_use]
    pub fn has_fixed_replicas(&self, collection: CollectionId) -> bool {
        self.collection(collection).is_some_and(|it| it.replica_number > 0)
    }

    /// How many replicas it has in this resource group beyond its floor.
    #[must_use]
    pub fn extra_replicas(&self, collection: CollectionId, group: &GroupName) -> u32 {
        let load = self.load(collection).filter(|it| it.replica_number > 1);
        let extra = load.and_then(|load| {
            let floor = *self.replica_floors(collection).get(group)?;
            wanted::present(self, load).get(group)?.checked_sub(floor)
        });
        extra.unwrap_or_default()
    }
}
