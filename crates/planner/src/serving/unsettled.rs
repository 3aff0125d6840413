//! The collections that the stages have to look at. Most are at rest, and stay so until their own
//! records change, or what all of them depend on.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;

use state::State;
use state::ids::{CollectionId, NodeId, ReplicaId};
use state::loads::Load;
use state::loads::replica::Replica;
use state::serving::LoadTables;

use super::needs::drain;
use super::replicas;
use super::unit::Small;
use crate::view::View;

/// A cache that spares a plan the collections at rest. It never changes what is decided.
#[derive(Debug, Default)]
pub struct Unsettled {
    known: Option<(LoadTables, Small)>,
    /// Their replicas may have to use other nodes.
    pub(super) sharing: BTreeSet<CollectionId>,
    /// Copies on nodes that their replica may not use, in the order in which they are drained.
    pub(super) strays: BTreeSet<(NodeId, ReplicaId)>,
    strays_of: BTreeMap<CollectionId, Vec<(NodeId, ReplicaId)>>,
    /// They are spread by their items, perhaps unevenly.
    pub(super) spread: BTreeSet<CollectionId>,
    /// They have a target that is not served yet.
    pub(super) preparing: BTreeSet<CollectionId>,
}

impl Unsettled {
    /// Takes no collection for being at rest.
    pub(super) fn all(state: &State) -> Self {
        let all = BTreeSet::from_iter(state.loads().map(|load| load.collection));
        Self {
            known: None,
            sharing: all.clone(),
            strays: state.replicas().flat_map(|it| copies(state, it)).collect(),
            strays_of: BTreeMap::new(),
            spread: all.clone(),
            preparing: all,
        }
    }

    /// Looks at the collections that have changed since the last call.
    pub(super) fn follow(&mut self, view: &View<'_>) {
        let (state, small) = (view.state, Small::of(view.state));
        let known = self.known.take().filter(|(_, before)| *before == small);
        let changed = known.and_then(|(before, _)| state.changed_loads(&before));
        let changed = changed.unwrap_or_else(|| {
            *self = Self::default();
            state.loads().map(|load| load.collection).collect()
        });
        let sharing = replicas::Sharing::of(view);
        for collection in changed {
            let load = state.load(collection);
            let any = |holds: &dyn Fn(&Replica) -> bool| {
                load.is_some_and(|load| replicas_of(state, load).any(|it| holds(it)))
            };
            for (set, is_in) in [
                (&mut self.sharing, load.is_some_and(|it| !sharing.is_at_rest(it))),
                (&mut self.spread, any(&|it| !small.is_together(state, it))),
                (&mut self.preparing, load.is_some_and(|it| it.is_loading() || it.next.is_some())),
            ] {
                let _ = if is_in { set.insert(collection) } else { set.remove(&collection) };
            }
            for stray in self.strays_of.remove(&collection).unwrap_or_default() {
                self.strays.remove(&stray);
            }
            for replica in load.into_iter().flat_map(|load| replicas_of(state, load)) {
                let has_strayed = |(node, _): &_| drain::may_have_strayed(state, replica, *node);
                for stray in copies(state, replica).filter(has_strayed) {
                    self.strays.insert(stray);
                    self.strays_of.entry(collection).or_default().push(stray);
                }
            }
        }
        self.known = Some((state.load_tables(), small));
    }
}

fn copies<'a>(
    state: &'a State,
    replica: &'a Replica,
) -> impl Iterator<Item = (NodeId, ReplicaId)> + 'a {
    state.holders(replica.replica).map(|node| (node, replica.replica))
}

pub(super) fn loads<'a>(
    state: &'a State,
    of: &'a BTreeSet<CollectionId>,
) -> impl Iterator<Item = &'a Arc<Load>> {
    of.iter().filter_map(|collection| state.load(*collection))
}

pub(super) fn replicas_of<'a>(
    state: &'a State,
    load: &'a Load,
) -> impl Iterator<Item = &'a Arc<Replica>> {
    load.replicas.iter().filter_map(|replica| state.replica(*replica))
}
