//! The duties of a worker of data channels: directives in, watches and releases carried out,
//! acknowledgements out. Decisions are in ledger.rs and desired.rs.
//! Called by engine.rs and incoming.rs.

use std::sync::Arc;
use std::time::Duration;

use tokio::runtime::Handle;
use tokio::sync::mpsc;

use crate::agent::desired::{Desired, Taken};
use crate::agent::duties::Duties;
use crate::agent::event::{AgentEvent, Observer};
use crate::agent::fence::Guard;
use crate::agent::handle::{Death, SessionHandle};
use crate::agent::ledger::{Action, Change, Ledger};
use crate::agent::operations::{Finished, Operations};
use crate::agent::publish::Publisher;
use crate::operator::Operator;
use crate::proto::{self, Directives, Register, Renewed, Report, Verdict};
use crate::worker::Worker;

/// Dead consumers waiting to be reported.
const DEATHS: usize = 256;
/// A list of what runs is left out of a message above this many bytes of names.
const RUNNING_BYTES_MAX: usize = 2 << 20;

/// Everything a worker of data channels does under its session.
pub(crate) struct DataDuties<W> {
    operations: Operations<W>,
    ledger: Ledger,
    desired: Desired,
    deaths: (mpsc::Sender<Death>, mpsc::Receiver<Death>),
    node: Option<(u64, u64)>,
    tell_running: bool,
    guard: Arc<Guard>,
    operator: Operator,
    observer: Observer,
}

/// What ends by itself.
pub(crate) enum Done {
    Call(Finished),
    Consumer(Death),
}

impl<W: Worker> DataDuties<W> {
    pub(crate) fn new(
        worker: W,
        home: Handle,
        guard: Arc<Guard>,
        operator: Operator,
        observer: Observer,
    ) -> Self {
        Self {
            operations: Operations::new(Arc::new(worker), home),
            ledger: Ledger::default(),
            desired: Desired::default(),
            deaths: mpsc::channel(DEATHS),
            node: None,
            tell_running: false,
            guard,
            operator,
            observer,
        }
    }

    fn finished(&mut self, finished: Finished) {
        let Finished { channel, term, serial, outcome } = finished;
        let (change, action) = self.ledger.finished(&channel, serial, outcome, &self.desired);
        if let Some(change) = change {
            self.observer.tell(&match change {
                Change::Watched => AgentEvent::Watching { channel, term },
                Change::WatchFailed(reason) => AgentEvent::WatchFailed { channel, term, reason },
                Change::Released => AgentEvent::Released { channel, term },
                Change::Stopped => AgentEvent::Stopped { channel, term },
                Change::StopFailed(reason) => AgentEvent::StopFailed { channel, term, reason },
            });
        }
        self.begin(action.into_iter().collect());
    }

    fn died(&mut self, death: &Death) {
        let Death { channel, term, reason, .. } = death;
        if self.node == Some(death.node) && self.ledger.died(channel, *term, reason) {
            let (channel, reason) = (channel.clone(), reason.clone());
            self.observer.tell(&AgentEvent::WatchFailed { channel, term: *term, reason });
        }
    }

    fn begin(&mut self, actions: Vec<Action>) {
        let Some(node) = self.node else { return };
        for action in actions {
            let mut position = None;
            if let Action::Watch { directive, .. } = &action {
                position = Some(directive.positions.clone());
                let (channel, term) = (directive.channel.clone(), directive.term);
                self.observer.tell(&AgentEvent::Starting { channel, term });
            }
            let session = |channel: &str, term| SessionHandle {
                node,
                guard: Arc::clone(&self.guard),
                operator: self.operator.clone(),
                deaths: self.deaths.0.clone(),
                publisher: Arc::new(Publisher::new(channel, term, position.clone())),
            };
            self.operations.begin(action, session);
        }
    }

    fn running(&self) -> Option<Vec<proto::Running>> {
        let running = self.ledger.running();
        let bytes: usize = running.iter().map(|one| one.channel.len() + 16).sum();
        (bytes <= RUNNING_BYTES_MAX).then_some(running)
    }
}

impl<W: Worker> Duties for DataDuties<W> {
    type Done = Done;

    async fn next(&mut self) -> Done {
        let Self { operations, deaths, .. } = self;
        tokio::select! {
            biased;
            Some(finished) = operations.next() => Done::Call(finished),
            Some(death) = deaths.1.recv() => Done::Consumer(death),
            // Both have a sender here, so neither ends.
            else => std::future::pending().await,
        }
    }

    fn done(&mut self, done: Done) {
        match done {
            Done::Call(finished) => self.finished(finished),
            Done::Consumer(death) => self.died(&death),
        }
    }

    fn register(&self, register: &mut Register, _is_lapsed: bool) {
        register.running = self.running().unwrap_or_default();
        register.desired_digest = self.desired.digest();
    }

    fn stream_opened(&mut self) {
        self.desired.begin_stream();
    }

    fn registered(&mut self, node: (u64, u64), _keep: Duration) {
        self.node = Some(node);
        self.tell_running = true;
    }

    fn directives(&mut self, directives: Directives) -> bool {
        match self.desired.take(directives) {
            Taken::Piece => true,
            Taken::Gap => false,
            Taken::Changed { touched, refused } => {
                for lower in refused {
                    let (channel, term, highest) = (lower.channel, lower.term, lower.highest);
                    self.observer.tell(&AgentEvent::LowerTermRefused { channel, term, highest });
                }
                let actions = touched
                    .iter()
                    .filter_map(|channel| self.ledger.reconcile(channel, &self.desired))
                    .collect();
                self.begin(actions);
                true
            }
        }
    }

    fn renewed(&mut self, seq: u64, _revision: u64, renewed: &Renewed) {
        for verdict in &renewed.acks {
            if self.ledger.verdict(seq, verdict, &self.desired) {
                let (channel, term) = (verdict.channel.clone(), verdict.term);
                let recorded = verdict.verdict() == Verdict::Recorded;
                self.observer.tell(&AgentEvent::AckSettled { channel, term, recorded });
            }
        }
    }

    fn has_unsent(&self) -> bool {
        self.ledger.acks.has_unsent()
    }

    fn report(&mut self, seq: u64, report: &mut Report) {
        let actions = self.ledger.retry_stuck(&self.desired);
        self.begin(actions);
        let running = if std::mem::take(&mut self.tell_running) { self.running() } else { None };
        report.acks = self.ledger.acks(seq);
        report.running_complete = running.is_some();
        report.running = running.unwrap_or_default();
        report.progress =
            self.ledger.progress(|channel, term| self.operations.progress(channel, term));
    }

    fn is_idle(&self) -> bool {
        self.desired.is_known() && self.desired.is_empty() && self.ledger.is_idle()
    }

    async fn end(&mut self) -> usize {
        self.operations.stop_all().await;
        let stopped = self.ledger.len();
        self.ledger.clear();
        self.desired.clear();
        self.node = None;
        stopped
    }
}
