//! Calls of a worker of data channels that are under way, at most one per channel.
//! Which call to make is decided in ledger.rs; results go back to it through data.rs.
//! Called by data.rs.

use std::sync::Arc;

use tokio::runtime::Handle;

use crate::agent::handle::SessionHandle;
use crate::agent::ledger::{Action, Outcome};
use crate::agent::tasks::Tasks;
use crate::proto::Directive;
use crate::worker::{Assignment, ReleaseFailure, WatchFailure, Worker};

/// The end of one call.
#[derive(Debug)]
pub(crate) struct Finished {
    pub(crate) channel: String,
    pub(crate) term: u64,
    pub(crate) serial: u64,
    pub(crate) outcome: Outcome,
}

/// Everything under way, by channel and term.
pub(crate) struct Operations<W> {
    worker: Arc<W>,
    tasks: Tasks<String, (u64, Outcome)>,
}

impl<W: Worker> Operations<W> {
    pub(crate) fn new(worker: Arc<W>, home: Handle) -> Self {
        Self { worker, tasks: Tasks::new(home) }
    }

    /// The next call that ended. May be dropped and called again.
    pub(crate) async fn next(&mut self) -> Option<Finished> {
        let finished = self.tasks.next().await?;
        let (term, outcome) = finished.outcome;
        Some(Finished { channel: finished.key, term, serial: finished.serial, outcome })
    }

    /// Carries an action out. Whatever is under way for the channel is ended first.
    pub(crate) fn begin(
        &mut self,
        action: Action,
        session: impl FnOnce(&str, u64) -> SessionHandle,
    ) {
        let worker = Arc::clone(&self.worker);
        match action {
            Action::Watch { serial, directive } => {
                let (channel, term) = (directive.channel.clone(), directive.term);
                let (assignment, session) = (assignment(directive), session(&channel, term));
                let work = async move { (term, watched(worker.watch(assignment, session).await)) };
                self.tasks.begin(serial, channel, (term, panicked()), work);
            }
            Action::Release { serial, channel, term } => {
                let name = channel.clone();
                let work = async move { (term, ended(worker.release(&name, term).await)) };
                self.tasks.begin(serial, channel, (term, panicked()), work);
            }
            Action::Stop { serial, channel, term } => {
                let name = channel.clone();
                let work = async move { (term, ended(worker.stop(&name, term).await)) };
                self.tasks.begin(serial, channel, (term, panicked()), work);
            }
        }
    }

    /// Ends all calls, then everything the worker runs. Nothing runs once this returns.
    pub(crate) async fn stop_all(&mut self) {
        self.tasks.end_all().await;
        self.worker.stop_all().await;
    }

    pub(crate) fn progress(&self, channel: &str, term: u64) -> Option<u64> {
        self.worker.progress(channel, term)
    }
}

fn panicked() -> Outcome {
    Outcome::Failed { reason: "the worker panicked".to_owned(), stopped: false }
}

fn assignment(directive: Directive) -> Assignment {
    Assignment {
        channel: directive.channel,
        term: directive.term,
        collection: directive.collection,
        pchannel: directive.pchannel,
        positions: directive.positions,
        schema_ref: directive.schema_ref,
        subscription: directive.subscription,
    }
}

fn watched(result: Result<(), WatchFailure>) -> Outcome {
    match result {
        Ok(()) => Outcome::Done,
        Err(WatchFailure { reason, stopped }) => Outcome::Failed { reason, stopped },
    }
}

fn ended(result: Result<(), ReleaseFailure>) -> Outcome {
    match result {
        Ok(()) => Outcome::Done,
        Err(ReleaseFailure { reason }) => Outcome::Failed { reason, stopped: false },
    }
}
