//! A worker of the benchmark that owns the channels whose positions are committed: the agent of the
//! client library keeps its session, and every watch succeeds at once.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use client::agent::{AgentOptions, SessionHandle};
use client::proto::{
    DescribeNodeRequest, FindOwnerRequest, OwnerClaim, Role, WatchChannelsRequest,
};
use client::{
    Assignment, CancellationToken, Endpoints, ErrorKind, Operator, ReleaseFailure, WatchFailure,
    Worker, node_named,
};
use console::Failure;
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::leftovers::{remove, run_name};
use super::load::{Claim, spec};
use crate::group::wait;

const PATIENCE: Duration = Duration::from_secs(60);
/// More channels than this only make the beginning longer.
const CHANNELS_MAX: u32 = 1024;

type Claims = Arc<Mutex<BTreeMap<String, OwnerClaim>>>;

/// The worker with its channels.
pub(super) struct Owner {
    operator: Operator,
    names: Vec<String>,
    run: String,
    claims: Claims,
    stop: CancellationToken,
    /// Ends when this is dropped: it would register again after it was revoked.
    agent: JoinSet<Result<(), client::Error>>,
}

/// Accepts every channel, and does nothing with it.
pub(super) struct Idle {
    claims: Claims,
}

impl Idle {
    pub(super) fn new() -> (Self, Claims) {
        let claims = Claims::default();
        (Self { claims: Arc::clone(&claims) }, claims)
    }

    fn with<T>(&self, look: impl FnOnce(&mut BTreeMap<String, OwnerClaim>) -> T) -> T {
        look(&mut self.claims.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

impl Worker for Idle {
    async fn watch(
        &self,
        assignment: Assignment,
        session: SessionHandle,
    ) -> Result<(), WatchFailure> {
        let claim = session.claim(assignment.term);
        self.with(|claims| claims.insert(assignment.channel, claim));
        Ok(())
    }

    async fn release(&self, channel: &str, _term: u64) -> Result<(), ReleaseFailure> {
        self.with(|claims| claims.remove(channel));
        Ok(())
    }

    async fn stop(&self, channel: &str, _term: u64) -> Result<(), ReleaseFailure> {
        self.with(|claims| claims.remove(channel));
        Ok(())
    }

    async fn stop_all(&self) {
        self.with(BTreeMap::clear);
    }
}

/// How a worker of the benchmark registers.
pub(super) fn agent(addresses: &Endpoints, name: String) -> AgentOptions {
    let mut options = AgentOptions::new(addresses.clone(), name, Role::Data);
    // Nobody takes over what a benchmark leaves: its channels are removed.
    options.drain_timeout = Duration::ZERO;
    options
}

impl Owner {
    /// Registers it, announces one channel for each client, and waits until all are owned: by this
    /// worker, or in a group with other workers by those too.
    pub(super) async fn start(
        operator: &Operator,
        addresses: &Endpoints,
        clients: u32,
    ) -> Result<Self, Failure> {
        let run = run_name()?;
        let (idle, claims) = Idle::new();
        let stop = CancellationToken::new();
        let options = agent(addresses, format!("bench-{run}"));
        let mut agent = JoinSet::new();
        agent.spawn(client::agent::run(options, idle, stop.clone()));
        let names: Vec<String> =
            (0..clients.min(CHANNELS_MAX)).map(|number| format!("bench-{run}-{number}")).collect();
        let owner = Self { operator: operator.clone(), names, run, claims, stop, agent };
        owner.registered().await?;
        owner.acquire().await?;
        Ok(owner)
    }

    pub(super) fn run(&self) -> &str {
        &self.run
    }

    /// Those of its own channels that it has now. It may be given others, whose positions are real.
    pub(super) fn claims(&self) -> Vec<Claim> {
        let claims = self.claims.lock().unwrap_or_else(PoisonError::into_inner);
        let claim = |name: &String| Some(Claim { name: name.clone(), claim: *claims.get(name)? });
        self.names.iter().filter_map(claim).collect()
    }

    /// Removes its channels and ends its session.
    pub(super) async fn stop(self) {
        // What stays is removed at the end, or goes with the group.
        let _left = remove(&[self.operator], self.names).await;
        self.stop.cancel();
        let _ended = self.agent.join_all().await;
    }

    /// Channels that are announced earlier all go to other workers.
    async fn registered(&self) -> Result<(), Failure> {
        let until = Instant::now() + PATIENCE;
        loop {
            let node = Some(node_named(format!("bench-{}", self.run)));
            match self.operator.describe_node(DescribeNodeRequest { read: None, node }).await {
                Ok(_) => return Ok(()),
                Err(error) if error.kind() == ErrorKind::NotFound => {}
                Err(error) => return Err(error.into()),
            }
            wait(until, "the benchmark's worker to register").await?;
        }
    }

    async fn all_are_elsewhere(&self) -> bool {
        for name in self.names.iter().cloned() {
            let found = self.operator.find_owner(FindOwnerRequest { read: None, name }).await;
            let owner = found.ok().and_then(|found| found.owner);
            if owner.is_none_or(|owner| owner.node_name.ends_with(&self.run)) {
                return false;
            }
        }
        true
    }

    async fn acquire(&self) -> Result<(), Failure> {
        let channels = self.names.iter().cloned().map(spec).collect();
        self.operator.watch_channels(WatchChannelsRequest { write: None, channels }).await?;
        let until = Instant::now() + PATIENCE;
        let (mut last, mut since) = (0, Instant::now());
        loop {
            let owned = self.claims().len();
            if owned != last {
                (last, since) = (owned, Instant::now());
            }
            // Other workers may have got the rest: enough once nothing comes any more.
            let enough = since.elapsed() > Duration::from_secs(1)
                && (owned > 0 || self.all_are_elsewhere().await);
            if owned >= self.names.len() || enough {
                return Ok(());
            }
            wait(until, "the benchmark's worker to own channels").await?;
        }
    }
}
