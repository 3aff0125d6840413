//! Joins this crate to the core: the port where Milvus finds its query coordinator, the leader's
//! duty, and findings of `health`. The rest of the crate sees the core only as a [`crate::Host`].

mod duty;
mod findings;
mod member;
pub(crate) mod reasons;

use std::sync::Arc;

use coordinator::Core;
use coordinator::access::rules::{Needs, Rule, Rules};
use coordinator::door::Door;
use coordinator::forward::{Failed, Forwarded, Reply};
use coordinator::leader::LeaderTerm;
pub(crate) use coordinator::liveness::rules::{PollSigns, is_gone};
use coordinator::port::{self, Port};
use coordinator::verdict::check::{Check, Loads};
use coordinator::verdict::findings::Verdict;
use coordinator::view::View;
use futures::future::{BoxFuture, FutureExt as _};
use net::host::Listener;
use proto::members::answered::Answer;
use proto::members::asked::Call;
use proto::milvus::query::query_coord_server::QueryCoordServer;
use state::State;
use state::ids::{CollectionId, NodeId};
use tonic::Status;
use tonic::service::Routes;

use self::duty::Seat;
use self::member::Member;
use crate::Service;
use crate::inspection::Growing;

/// What a member knows of the cluster.
#[derive(Debug, Clone)]
pub struct DoorConfig {
    /// Where the cluster has its keys.
    pub root: String,
    /// Where it reaches this member; none: the member has no Milvus port.
    pub advertised: Option<String>,
}

/// What the query coordinator of Milvus adds to the core.
#[derive(Debug)]
pub struct MilvusDoor {
    config: DoorConfig,
    seat: Seat,
}

impl MilvusDoor {
    /// Every member has one, with or without a Milvus port.
    #[must_use]
    pub fn new(config: DoorConfig) -> Self {
        Self { config, seat: Seat::default() }
    }
}

#[tonic::async_trait]
impl Door for MilvusDoor {
    async fn answer(&self, forwarded: &Forwarded<'_>, call: &Call) -> Option<Reply> {
        let Call::Milvus(asked) = call else { return None };
        let Some(leader) = self.seat.leader() else {
            let why = "the leader does not take the place of a Milvus query coordinator";
            return Some(Err(Failed::not_ready(why)));
        };
        // It came by Raft's port, and its work grows with the collection.
        let asked = asked.clone();
        let answer = net::aside::call(async move { leader.answer(asked).await }).await;
        let Some(answer) = answer else { return Some(Err(Failed::no_outcome())) };
        Some(Ok((forwarded.core.views.now().index, Answer::Milvus(answer))))
    }

    fn duty(&self, core: &Arc<Core>, term: &Arc<LeaderTerm>) -> Option<BoxFuture<'static, ()>> {
        let (DoorConfig { root, advertised }, core) = (self.config.clone(), Arc::clone(core));
        Some(match advertised {
            Some(at) => duty::run(core, Arc::clone(term), root, at, self.seat.clone()).boxed(),
            None => duty::stay_out(core, root).boxed(),
        })
    }

    fn holds_keys(&self) -> bool {
        self.config.advertised.is_some()
    }

    /// The growing segments that shard leaders last reported.
    fn explain(&self, about: &dyn Fn(CollectionId, NodeId) -> bool) -> Vec<String> {
        let all = self.seat.leader().map(|leader| leader.growing()).unwrap_or_default();
        let lines = all.into_iter().filter(|((collection, node), _)| about(*collection, *node));
        let line = |((collection, node), Growing { segments, rows })| {
            format!("{node} has {segments} growing segments of {collection}, with {rows} rows")
        };
        lines.map(line).collect()
    }
}

#[tonic::async_trait]
impl Check for MilvusDoor {
    async fn judge(&self, core: &Core, state: &State, verdict: &mut Verdict) -> Loads {
        findings::judge(self, core, state, verdict).await
    }

    async fn judge_past(&self, _: &Core, view: &View, verdict: &mut Verdict) -> Loads {
        match self.config.advertised {
            Some(_) => findings::judge_version(&view.state, &self.config.root, verdict),
            None => Loads::Ours,
        }
    }
}

/// Serves the processes of the Milvus with this root until the core stops.
pub async fn serve(listener: Listener, core: Arc<Core>, root: String) {
    let service = Service::new(Arc::new(Member { core: Arc::clone(&core) }), root);
    let port = Port {
        name: "milvus",
        rules: Rules::Always(Rule::new("QueryCoord", Needs::Network)),
        not_admitted: |refusal| Status::new(refusal.code(), refusal.to_string()),
        fenced: |_, _| Some(Status::unavailable("this coordinator is fenced")),
        below_level: |_| Some(Status::unavailable(coordinator::leader::levels::NOT_SERVED)),
        has_tls: false,
        is_lenient: false,
        holds_messages: true,
    };
    let services = Routes::new(QueryCoordServer::new(service));
    let front = Arc::new(port::Guard::call);
    port::serve(&core, port, listener, services, front, core.stop.clone()).await;
}
