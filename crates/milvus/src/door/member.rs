//! This member, as the rest of the crate sees it.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use coordinator::forward::{self, Timeouts};
use coordinator::{Core, limits};
use milvus_guard::session::Fate;
use proto::members::answered::Answer;
use proto::members::asked::Call;
use state::State;
use state::command::{Command, Request};
use state::epoch::{Revision, Timestamp};
use state::ids::Text;
use state::node::NodeRef;
use state::outcome::Outcome;

use crate::{Host, Unavailable};

const TIMEOUTS: Timeouts = Timeouts {
    // A load asks the root and data coordinators of Milvus first.
    answer: Duration::from_secs(30),
    // Whoever loaded something asks this member next how far it is.
    applied: limits::READ_WAIT_MAX,
    ..forward::USUAL
};

/// See the head of the file.
#[derive(Debug, Clone)]
pub(crate) struct Member {
    pub(crate) core: Arc<Core>,
}

impl Host for Member {
    fn state(&self) -> Arc<State> {
        self.core.views.now().state
    }

    fn now(&self) -> Timestamp {
        self.core.clock.stamp()
    }

    async fn changed(&self, seen: Revision) {
        let mut views = self.core.views.subscribe();
        // It fails when the member stops: then nothing changes any more.
        if views.wait_for(|view| view.state.revision() != seen).await.is_err() {
            std::future::pending::<()>().await;
        }
    }

    async fn submit(&self, commands: Vec<Command>) -> Result<Vec<Outcome>, Unavailable> {
        if let Some(Command::Query(first)) = commands.first() {
            self.core.views.until_nodes_count_for(first).await;
        }
        let actor = Text::cut("milvus");
        let request = |command| Request { actor: actor.clone(), retry: None, command };
        let requests = commands.into_iter().map(request).collect();
        let done = self.core.proposer.record(requests).await;
        done.map(|done| done.outcomes).map_err(|error| Unavailable(error.to_string()))
    }

    async fn ask(&self, request: Bytes) -> Result<Bytes, Unavailable> {
        ask(&self.core, request).await
    }

    async fn leads(&self) -> bool {
        // Members that follow have the leader confirm: only one that leads has a quorum.
        self.core.raft.read_index().await.is_ok() && self.core.raft.quorum_age().is_some()
    }

    async fn heard(&self, node: NodeRef) {
        if let Some(leader) = self.core.leading() {
            leader.sessions.renew(&self.state(), &self.core.clock, node).await;
        }
    }

    fn is_left(&self, key: &[u8]) -> bool {
        Fate::of(self.state().keys(), key) == Fate::HungUp
    }
}

/// Has the leader answer a request by `Leader::answer`.
pub(super) async fn ask(core: &Core, request: Bytes) -> Result<Bytes, Unavailable> {
    match forward::ask(core, String::new(), Call::Milvus(request), TIMEOUTS).await {
        Ok(Answer::Milvus(answer)) => Ok(answer),
        Ok(_) => Err(Unavailable(String::from("the leader gave another answer"))),
        Err(error) => Err(Unavailable(error.to_string())),
    }
}
