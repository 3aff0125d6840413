//! The agent of a query node: keeps a session, holds the items that are wanted of it, knows the
//! views of the shards it leads, fences itself. The session is kept by the same engine as that of
//! workers of data channels (agent.rs). Called by programs that are query workers.

mod duties;
mod event;
mod item;
mod kept;
mod ledger;
mod operations;
mod view;
mod views;
mod wanted;
mod worker;

use std::sync::Arc;

pub use event::QueryEvent;
pub use item::{Content, Item, ItemId};
use tokio::runtime::Handle;
use tokio_util::sync::CancellationToken;
pub use view::{IncompleteView, SearchPlan, ShardView};
pub use worker::{Load, LoadFailure, QuerySession, QueryWorker, Resources};

use crate::agent::AgentOptions;
use crate::agent::engine::Engine;
use crate::agent::fence::Guard;
use crate::endpoints::Endpoints;
use crate::error::Error;
use crate::operator::Operator;
use crate::proto::Role;
use crate::query::duties::QueryDuties;

/// Loads under way at a time unless an option says otherwise; the same as the group's setting
/// `item_loads_per_node_max`.
const LOADS_MAX: usize = 256;

/// Who this query worker is, and how it behaves.
#[derive(Debug, Clone)]
pub struct QueryOptions {
    /// As of every worker.
    pub agent: AgentOptions,
    /// Loads handed to the worker at a time, at least 1; the others wait for their turn, channels
    /// first. Keep the group's setting `item_loads_per_node_max` at this number or below: a load
    /// has to end within `segment_timeout_ms` of its decision, its wait included.
    pub loads_max: usize,
}

impl QueryOptions {
    /// Options with defaults for all but who the worker is and whom it asks.
    pub fn new(endpoints: Endpoints, name: impl Into<String>) -> Self {
        let agent = AgentOptions::new(endpoints, name, Role::Query);
        Self { agent, loads_max: LOADS_MAX }
    }
}

/// Runs the query worker until `stop` is cancelled and everything was moved elsewhere or the time
/// for that is over. An error means that the group will never accept this worker as it is.
pub async fn run<W: QueryWorker>(
    options: QueryOptions,
    worker: W,
    stop: CancellationToken,
) -> Result<(), Error> {
    engine(options, worker)?.run(stop).await
}

/// The same with the session on a thread of its own, as [`crate::agent::run_apart`] has it.
pub async fn run_apart<W: QueryWorker>(
    options: QueryOptions,
    worker: W,
    stop: CancellationToken,
) -> Result<(), Error> {
    crate::agent::apart(engine(options, worker)?, stop).await
}

fn engine<W: QueryWorker>(
    options: QueryOptions,
    worker: W,
) -> Result<Engine<QueryDuties<W>>, Error> {
    let QueryOptions { mut agent, loads_max } = options;
    agent.role = Role::Query;
    let guard: Arc<Guard> = Arc::default();
    let operator = Operator::connect(&agent.endpoints, agent.calls.clone());
    let observer = agent.observer.clone();
    let home = Handle::current();
    let duties =
        QueryDuties::new((worker, loads_max), &home, Arc::clone(&guard), operator, observer);
    Engine::new(agent, guard, duties)
}
