//! This member, as the crate milvus sees it.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use milvus::{Host, Unavailable};
use prost::Message;
use proto::members::answered::Answer;
use proto::members::asked::Call;
use proto::members::{Answered, Asked};
use raft::Patience;
use state::State;
use state::command::{Command, Request};
use state::epoch::{Revision, Timestamp};
use state::ids::Text;
use state::node::NodeRef;
use state::outcome::Outcome;

use crate::api::ApiContext;
use crate::limits;

/// A load asks the root and data coordinators of Milvus first.
const PATIENCE: Patience =
    Patience { leader: Duration::from_secs(5), answer: Duration::from_secs(30) };

/// See the head of the file.
#[derive(Debug, Clone)]
pub(crate) struct Member {
    pub(crate) api: Arc<ApiContext>,
}

impl Host for Member {
    fn state(&self) -> Arc<State> {
        self.api.views.now().state
    }

    fn now(&self) -> Timestamp {
        self.api.clock.stamp()
    }

    async fn changed(&self, seen: Revision) {
        let mut views = self.api.views.subscribe();
        // It fails when the member stops: then nothing changes any more.
        if views.wait_for(|view| view.state.revision() != seen).await.is_err() {
            std::future::pending::<()>().await;
        }
    }

    async fn submit(&self, commands: Vec<Command>) -> Result<Vec<Outcome>, Unavailable> {
        let actor = Text::cut("milvus");
        let request = |command| Request { actor: actor.clone(), retry: None, command };
        let requests = commands.into_iter().map(request).collect();
        let done = self.api.writes.propose(requests).await;
        let done = done.map_err(|error| Unavailable(error.to_string()))?;
        let applied = self.api.views.at_index(done.index, limits::READ_WAIT_MAX).await;
        applied.map_err(|error| Unavailable(error.to_string()))?;
        Ok(done.outcomes)
    }

    async fn ask(&self, request: Bytes) -> Result<Bytes, Unavailable> {
        ask(&self.api, request).await
    }

    async fn leads(&self) -> bool {
        // Members that follow have the leader confirm: only one that leads has a quorum.
        self.api.raft.read_index().await.is_ok() && self.api.raft.quorum_age().is_some()
    }

    async fn heard(&self, node: NodeRef) {
        if let Some(leader) = self.api.writes.leading() {
            leader.sessions.renew(&self.state(), &self.api.clock, node).await;
        }
    }

    fn is_left(&self, key: &[u8]) -> bool {
        let state = self.state();
        let lease = state.keys().get(key).and_then(|entry| entry.lease);
        lease.is_some_and(|lease| self.api.milvus.is_left(lease))
    }
}

/// Has the leader answer a request of the crate milvus.
pub(super) async fn ask(api: &ApiContext, request: Bytes) -> Result<Bytes, Unavailable> {
    let asked = Asked { call: Some(Call::Milvus(request)), actor: String::new() }.encode_to_vec();
    let answer = api.raft.ask(asked.into(), PATIENCE).await;
    let answer = answer.map_err(|error| Unavailable(error.to_string()))?;
    let answered = Answered::decode(answer).map_err(|error| Unavailable(error.to_string()))?;
    // Whoever loaded something asks this member next how far it is.
    let _ = api.views.at_index(answered.index, limits::READ_WAIT_MAX).await;
    match answered.answer {
        Some(Answer::Milvus(answer)) => Ok(answer),
        Some(Answer::Refused(refused)) => Err(Unavailable(refused.message)),
        _ => Err(Unavailable(String::from("the leader gave another answer"))),
    }
}
