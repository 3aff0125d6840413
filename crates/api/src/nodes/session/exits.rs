//! With `replace_dead_query_nodes`, a query worker's session ends early on two signs: its stream
//! has closed, and its address, which has answered before, refuses. A wrong verdict costs loads but
//! no rows. For a writer it would make two owners, so writers always get their full time.

use std::sync::Arc;
use std::time::Duration;

use coordinator::leader::LeaderTerm;
use coordinator::liveness::port_probe::PortProbe;
use state::State;
use state::command::{Command, Request};
use state::ids::Text;
use state::node::{NodeRef, Role};
use state::settings::Setting;
use tokio::time::sleep;
use tracing::{info, warn};

use crate::ApiContext;

/// Doubles with each try: a dying process may close its stream before its listener.
const FIRST_PAUSE: Duration = Duration::from_millis(20);

/// Watches over the worker of one stream.
pub(super) struct ExitMonitor {
    node: NodeRef,
    probe: Option<PortProbe>,
}

impl ExitMonitor {
    pub(super) const fn new(node: NodeRef) -> Self {
        Self { node, probe: None }
    }

    pub(super) fn begin_probe(&mut self, state: &State) {
        let (address, begun) = (self.address(state), self.probe.take());
        self.probe = address.map(|it| begun.unwrap_or_else(|| PortProbe::begin(it.to_owned())));
    }

    /// The stream has ended. Goes on by itself until the worker is back or its session is over.
    pub(super) fn await_exit(self, api: Arc<ApiContext>, leader: Arc<LeaderTerm>) {
        if self.probe.is_some() {
            net::host::spawn(async move {
                leader.over.run_until_cancelled(self.probe_until_back(&api, &leader)).await
            });
        }
    }

    /// None: it is not watched.
    fn address<'a>(&self, state: &'a State) -> Option<&'a str> {
        let worker = &state.live(self.node)?.registration;
        let is_watched = worker.role == Role::Query && state.flag(Setting::ReplaceDeadQueryNodes);
        is_watched.then_some(worker.address.as_str())
    }

    async fn probe_until_back(&self, api: &ApiContext, leader: &LeaderTerm) {
        let (node, mut pause) = (self.node, FIRST_PAUSE);
        let Some(probe) = &self.probe else { return };
        let is_away = || {
            !leader.dispatch.is_open(node.node)
                && self.address(&api.core.views.now().state).is_some()
        };
        while is_away() {
            if probe.has_exited(is_away).await {
                info!(%node, "a query worker has exited; ending its session");
                let actor = Text::cut(&format!("sessions:{}", api.core.raft.place().member));
                let request = Request { actor, retry: None, command: Command::NodeExited { node } };
                if let Err(error) = api.core.proposer.record_duty(vec![request]).await {
                    warn!(%error, "an exit was not recorded");
                }
            }
            sleep(pause).await;
            pause *= 2;
        }
    }
}
