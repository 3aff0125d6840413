//! What a program implements to be a query worker: load items, release them, take views in.
//! Sessions, acknowledgements, epochs and fencing are the agent's business (query.rs).
//! Implemented by users of this crate and by demo/query.rs.

use std::fmt;
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use crate::agent::fence::Guard;
use crate::query::item::{Content, ItemId};
use crate::query::view::ShardView;
use crate::worker::ReleaseFailure;

/// An item to be loaded.
#[derive(Debug, Clone)]
pub struct Load {
    /// What.
    pub item: ItemId,
    /// Of the directive; rises with each decision about the item.
    pub epoch: u64,
    /// What is known of it.
    pub content: Content,
    /// It is served already and stays so until this load is done: an index was finished, say.
    pub reload: bool,
    /// Under which it is served; ask it before every search.
    pub session: QuerySession,
}

impl Load {
    /// Of a segment: the opaque bytes that it was published with, such as a path.
    pub fn metadata(&self) -> &Bytes {
        &self.session.metadata
    }
}

/// Why an item was not loaded. Nothing new of it is left; of a reload, what was served before is.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LoadFailure {
    /// Any other reason: this node gets it again only after a pause.
    Failed(String),
    /// No memory or disk is left here: this node gets nothing for a while.
    Exhausted(String),
    /// The storage does not have it.
    Missing(String),
}

/// What a node can hold, and what it uses of that.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Resources {
    /// Memory for items, in bytes; 0: not said.
    pub memory_bytes: u64,
    /// Processors; 0: not said.
    pub cpus: u32,
    /// Memory in use, in bytes: by items, and by what shares it with them, growing segments above
    /// all. What the items do not explain is not given to others. 0: not said.
    pub used_bytes: u64,
}

/// Loads and serves items. The agent calls at most one of `load_*` and `release` at a time for one
/// item, and at most one `update_view` at a time for one channel.
///
/// A future returned here is dropped when it is no longer wanted. Of a reload nothing may be left
/// then; after any other, `release` follows, or a load of the same item in place of it; and
/// `stop_all` when the session ends.
pub trait QueryWorker: Send + Sync + 'static {
    /// Loads a segment; done once it is served.
    fn load_segment(&self, load: Load) -> impl Future<Output = Result<(), LoadFailure>> + Send;

    /// Subscribes to a channel; done once growing segments of it are served. Its first view
    /// follows by `update_view`, and only then this node may lead the shard.
    fn load_channel(&self, load: Load) -> impl Future<Output = Result<(), LoadFailure>> + Send;

    /// Gives an item up, in any stage: nothing of it is left once this returns.
    fn release(&self, item: &ItemId) -> impl Future<Output = Result<(), ReleaseFailure>> + Send;

    /// Takes the newest view of a shard in: searches use it once this returns.
    fn update_view(&self, view: ShardView) -> impl Future<Output = ()> + Send;

    /// Ends everything, at once: the session is over. Nothing is served once this returns.
    fn stop_all(&self) -> impl Future<Output = ()> + Send;

    /// What this node can hold and uses. Asked for every report; must return at once.
    fn resources(&self) -> Resources;

    /// How busy items have been over the last few seconds, in a unit that all nodes share; those
    /// not named are idle. None: not measured. Must return at once.
    fn item_loads(&self) -> Option<Vec<(ItemId, u64)>> {
        None
    }

    /// Served items that have broken since the last call, each with the reason. The agent releases
    /// them, and the group loads them elsewhere. Asked for every report while the group is at level
    /// 9 or above; must return at once.
    fn take_broken_items(&self) -> Vec<(ItemId, String)> {
        Vec::new()
    }

    /// Whether sealed segments outlive a session; asked once. If so, nothing is stopped while no
    /// coordinator answers. Once the session is known to be over, channels and unfinished loads get
    /// `release` in place of `stop_all`, and each segment later [`Self::resume_segment`] or
    /// `release`. `stop_all` still comes when the agent ends or joins another group.
    fn keeps_segments(&self) -> bool {
        false
    }

    /// A kept segment is wanted again, with the same content: serve it as `load.item`, which may
    /// be of another replica, under `load.session`. False: it is released and loaded anew. Must
    /// return at once.
    fn resume_segment(&self, kept: &ItemId, load: Load) -> bool {
        let _ = (kept, load);
        false
    }

    /// Asked when the agent is told to stop: within which time this worker will be back under its
    /// name. It then leaves at once and its items wait for it, if the group allows that.
    /// Otherwise, and with none, it is drained.
    fn restart_within(&self) -> Option<Duration> {
        None
    }
}

/// One session of a query worker. It stays of that session: after fencing every check fails.
#[derive(Debug, Clone)]
pub struct QuerySession {
    pub(crate) node: (u64, u64),
    pub(crate) guard: Arc<Guard>,
    /// Of the load that it came with. A field of `Load` would break programs that take one apart.
    pub(crate) metadata: Bytes,
}

impl QuerySession {
    /// Node id of this session.
    pub fn node_id(&self) -> u64 {
        self.node.0
    }

    /// Epoch of this session.
    pub fn node_epoch(&self) -> u64 {
        self.node.1
    }

    /// Whether the session is certain to be alive now. Reads the clock: right also when this
    /// process was stopped and the agent has not run since.
    pub fn may_serve(&self) -> bool {
        self.time_left().is_some()
    }

    /// Whether a caller that accepts stale answers may be served: at a worker that keeps segments,
    /// for the group's `stale_read_ms` longer than [`Self::may_serve`]. In that time, mark answers
    /// as stale and name the position for which they are exact.
    pub fn may_serve_stale(&self) -> bool {
        self.guard.allows_stale_reads(self.node)
    }

    /// How long the session is certain to live without another renewal.
    pub fn time_left(&self) -> Option<Duration> {
        self.guard.left(self.node)
    }
}

impl fmt::Display for LoadFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Failed(reason) | Self::Exhausted(reason) | Self::Missing(reason) => {
                f.write_str(reason)
            }
        }
    }
}
