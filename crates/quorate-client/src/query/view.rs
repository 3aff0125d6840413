//! The view of a shard as its leader gets it, and whether it can be searched.
//! When views are fetched is decided in views.rs.

use bytes::Bytes;

use crate::proto;
use crate::scatter::Layout;

/// What the leader of a shard has to know of it.
#[derive(Debug, Clone, PartialEq)]
pub struct ShardView {
    /// Of which replica.
    pub replica_id: u64,
    /// The channel of the shard.
    pub channel: String,
    /// Which segments are served where, and the target that searches see. Not every route is to be
    /// searched: [`Self::plan`] has those that are.
    pub view: proto::GetShardViewResponse,
}

/// What a search has to read to find each row of a shard once.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct SearchPlan {
    /// Sealed segments with rows, each with the node id to ask. A node that lacks one must fail.
    pub sealed: Vec<(u64, u64)>,
    /// Segments of deletions. The leader applies them itself, and must fail if it lacks one.
    pub deletions: Vec<u64>,
    /// Growing segments, which the leader has itself.
    pub growing: Vec<u64>,
    /// Where in the channel the sealed segments end; empty: nothing was published. After a restore
    /// it can be earlier than that of the view before.
    pub position: Bytes,
    /// Send it to the router with the answer.
    pub layout: Layout,
}

/// Why searches by a view have to fail.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum IncompleteView {
    /// The shard has no target yet, or no longer.
    #[error("the shard is not loaded")]
    NoTarget,
    /// The ids of the segments that nobody serves.
    #[error("nobody serves {} of the shard's segments", .0.len())]
    Missing(Vec<u64>),
}

impl ShardView {
    /// What to search. On an error the leader refuses searches until a later view has none.
    pub fn plan(&self) -> Result<SearchPlan, IncompleteView> {
        if self.view.target_version == 0 {
            return Err(IncompleteView::NoTarget);
        }
        let (mut sealed, mut deletions, mut missing) = (Vec::new(), Vec::new(), Vec::new());
        for route in self.routes() {
            match (route.node_id, route.level_zero) {
                (0, _) => missing.push(route.segment_id),
                (_, true) => deletions.push(route.segment_id),
                (node_id, false) => sealed.push((route.segment_id, node_id)),
            }
        }
        if !missing.is_empty() {
            return Err(IncompleteView::Missing(missing));
        }
        let (growing, position) = (self.view.growing.clone(), self.view.position.clone());
        let layout = Layout { version: self.view.layout_version, shards: self.view.layout_shards };
        Ok(SearchPlan { sealed, deletions, growing, position, layout })
    }

    /// The sealed segments that searches see, each with the node id to ask. That is 0 if nobody
    /// serves it, and the search has to fail: prefer [`Self::plan`], which checks this.
    pub fn searched(&self) -> impl Iterator<Item = (u64, u64)> {
        self.routes().map(|route| (route.segment_id, route.node_id))
    }

    fn routes(&self) -> impl Iterator<Item = &proto::Route> {
        self.view.routes.iter().filter(|route| !route.next_only)
    }
}
