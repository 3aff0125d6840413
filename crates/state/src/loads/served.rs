//! Whether searches see what was put. A target is promoted before its shard leaders know of it, and
//! a leader that is coming or going may have an older one.

use alloc::vec::Vec;

use crate::epoch::Revision;
use crate::ids::{CollectionId, NodeId, Shard};
use crate::items::{Item, ItemKey, Place, ShardKey};
use crate::state::State;

/// A node that may still answer by an older target.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Lagging {
    pub node: NodeId,
    /// Set if it leads the shard, and has only to acknowledge its view.
    pub leads: Option<ShardKey>,
}

impl State {
    /// Whether the target that searches get, now or after the load, has all that the catalogue had
    /// of this collection at that revision. So it is for one that is not loaded.
    #[must_use]
    pub fn is_in_target(&self, collection: CollectionId, revision: Revision) -> bool {
        let target = self.load(collection).and_then(|it| it.current.as_ref().or(it.next.as_ref()));
        let both = target.zip(self.collection(collection));
        both.is_none_or(|(target, found)| target.version >= found.version.min(revision))
    }

    /// The nodes that may not know what the current target was at that revision.
    #[must_use]
    pub fn lagging_leaders(&self, collection: CollectionId, revision: Revision) -> Vec<Lagging> {
        let shards = self.collection(collection).map_or(0, |it| it.channels.len());
        let load = self.load(collection).filter(|it| it.current.is_some());
        let mut lagging = Vec::new();
        for shard in (0_u16..).map(Shard).take(shards) {
            let former = self.query().leaving_copies_of(collection, Item::Channel(shard));
            lagging.extend(former.map(|(copy, _)| Lagging { node: copy.node, leads: None }));
            for &replica in load.into_iter().flat_map(|it| &it.replicas) {
                let key = ShardKey { replica, shard };
                let view = self.shard_view(key);
                match self.item(ItemKey::channel(replica, shard)).map(|it| it.place) {
                    Some(Place::Serving { on }) if view.acked < view.changed.min(revision) => {
                        lagging.push(Lagging { node: on, leads: Some(key) });
                    }
                    place => {
                        let next = place.and_then(|it| it.loading());
                        lagging.extend(next.map(|node| Lagging { node, leads: None }));
                    }
                }
            }
        }
        lagging
    }
}
