//! What a service adds to the core. The core calls these, and so never has to name a service.

use std::fmt::Debug;
use std::sync::Arc;

use futures::future::BoxFuture;
use proto::members::asked::Call;
use state::ids::{CollectionId, NodeId};

use crate::Core;
use crate::forward::{Forwarded, Reply};
use crate::leader::LeaderTerm;

/// A service, as the core sees it. The core holds it, so it must not hold the core for longer than
/// a leadership.
#[tonic::async_trait]
pub trait Door: Debug + Send + Sync {
    /// Answers, on the leader, a call that a member has forwarded; none: it is another door's.
    async fn answer(&self, forwarded: &Forwarded<'_>, call: &Call) -> Option<Reply>;

    /// What it does for as long as this member leads. It is dropped when the leadership ends.
    fn duty(&self, _core: &Arc<Core>, _term: &Arc<LeaderTerm>) -> Option<BoxFuture<'static, ()>> {
        None
    }

    /// Whether it writes keys of its own as leader, which could replace imported ones.
    fn holds_keys(&self) -> bool {
        false
    }

    /// Whether clients get the keys from it at this member.
    fn serves_keys(&self) -> bool {
        false
    }

    /// Where this member looks for the files of Milvus.
    fn milvus_storage(&self) -> Option<String> {
        None
    }

    /// Why a Milvus that starts without keys might delete files there; none: it finds none.
    async fn objection_to_new_milvus(&self, _core: &Core) -> Option<String> {
        None
    }

    /// Lines for `explain`: what it knows, beside the state, of these collections on these nodes.
    fn explain(&self, _about: &dyn Fn(CollectionId, NodeId) -> bool) -> Vec<String> {
        Vec::new()
    }
}
