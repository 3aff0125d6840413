//! What coordinators and query workers say to each other beyond sessions. What is done with it is
//! in `leader` and `worker`.

use std::collections::BTreeMap;
use std::rc::Rc;

use state::State;
use state::epoch::{AssignmentEpoch, Revision, Term};
use state::ids::{NodeId, SegmentId};
use state::items::counts::{Needed, Told};
use state::items::{ItemAck, ItemKey, ItemResult, ShardKey, ViewAck};
use state::loads::Target;
use state::node::NodeRef;

/// What a node is told of one item.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Line {
    pub(super) told: Told,
    /// Memory it takes.
    pub(super) bytes: u64,
}

/// A piece of what a node should serve: all of it, or what changed since `from`.
#[derive(Debug, Clone)]
pub(crate) struct Items {
    pub(super) full: bool,
    pub(super) from: Revision,
    pub(super) to: Revision,
    pub(super) set: Vec<(ItemKey, Line)>,
    pub(super) gone: Vec<ItemKey>,
    /// Views of the shards it leads that are others.
    pub(super) views: Vec<(ShardKey, Revision)>,
}

/// What the leader of a shard knows.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ShardRoutes {
    pub(super) revision: Revision,
    /// What searches should see.
    pub(super) target: Option<Target>,
    /// Segments of that target.
    pub(super) needed: Vec<SegmentId>,
    /// Where they are served, and those of the next target.
    pub(super) routes: BTreeMap<SegmentId, NodeId>,
}

#[derive(Debug, Clone)]
pub(crate) enum Message {
    Report(Report),
    /// These acknowledgements are in the log, or of the past.
    Recorded {
        session: NodeRef,
        acks: Vec<(ItemKey, AssignmentEpoch, ItemResult)>,
    },
    Items {
        session: NodeRef,
        term: Term,
        items: Rc<Items>,
    },
    Fetch {
        session: NodeRef,
        shard: ShardKey,
        at_least: Revision,
    },
    View {
        session: NodeRef,
        shard: ShardKey,
        view: Rc<ShardRoutes>,
    },
}

/// All that was not recorded yet.
#[derive(Debug, Clone)]
pub(crate) struct Report {
    pub(super) bytes: u64,
    /// The set it holds.
    pub(super) held: Option<(Term, Revision)>,
    pub(super) acks: Vec<ItemAck>,
    pub(super) views: Vec<ViewAck>,
}

/// The view of a shard as this state has it; none: there is no such shard.
pub(super) fn view_of(state: &State, shard: ShardKey) -> Option<ShardRoutes> {
    let collection = state.replica(shard.replica)?.collection;
    let load = state.load(collection)?;
    let channel = state.collection(collection)?.channels.get(shard.shard.index())?;
    let mut view = ShardRoutes {
        revision: state.revision(),
        target: load.searched(channel).cloned(),
        needed: Vec::new(),
        routes: BTreeMap::new(),
    };
    for (segment, record) in state.segments_of(collection) {
        if record.shard != shard.shard || !Needed::segment(load, record).any() {
            continue;
        }
        if view.target.as_ref().is_some_and(|target| target.has(record)) {
            view.needed.push(segment);
        }
        let item = state.item(ItemKey::segment(shard.replica, segment));
        if let Some(on) = item.and_then(|item| item.place.serving()) {
            view.routes.insert(segment, on);
        }
    }
    Some(view)
}
