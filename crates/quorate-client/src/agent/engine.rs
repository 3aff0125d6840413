//! The loop of an agent: waits for whatever comes next, asks the clock first, then acts.
//! What follows from a coordinator's message is in incoming.rs; what to run, the duties know.
//! Called by `agent::run`.

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;

use crate::agent::AgentOptions;
use crate::agent::clock::Clock;
use crate::agent::dialer::Dialer;
use crate::agent::duties::Duties;
use crate::agent::event::{AgentEvent, FenceCause};
use crate::agent::fence::{Guard, Lease};
use crate::agent::group_identity::GroupIdentity;
use crate::agent::session::Link;
use crate::channel::ChannelPool;
use crate::error::{Error, ErrorKind};
use crate::proto::session_request::Body;
use crate::proto::{Goodbye, Register, Report, SessionResponse};
use crate::request_id::random16;

/// The level of the workers' protocol that this agent speaks.
const PROTOCOL_LEVEL: u32 = 1;
/// Least time for one try to open a stream.
const DIAL_MIN: Duration = Duration::from_millis(300);

type Dialed = Result<Link, (String, Error)>;

/// One worker's agent. Fields are grouped as: who, what it does, session, stream, stop.
pub(crate) struct Engine<D: Duties> {
    pub(crate) options: AgentOptions,
    pool: ChannelPool,
    pub(crate) guard: Arc<Guard>,

    pub(crate) duties: D,

    pub(crate) node: Option<(u64, u64)>,
    pub(crate) lease: Option<Lease>,
    /// The lease is over, and the duties go on until it is known whether the session is.
    pub(crate) is_lapsed: bool,
    pub(crate) born_at: Instant,
    pub(crate) ttl: Duration,
    pub(crate) leader_term: u64,
    /// With the number, it tells the group that a new session is not of another process.
    process: String,
    session_number: u64,
    pub(crate) group_identity: GroupIdentity,

    pub(crate) dialer: Dialer,
    dial: Option<BoxFuture<'static, Dialed>>,
    pub(crate) link: Option<Link>,
    pub(crate) is_registered: bool,
    pub(crate) renew_every: Duration,
    pub(crate) next_report: Instant,
    /// The report that carries acknowledgements never sent before, until it is answered.
    pub(crate) ack_seq: Option<u64>,
    seq: u64,

    drain_until: Option<Instant>,
    /// The group lets the items of a node wait for its restart.
    pub(crate) may_restart: bool,
    /// What the goodbye announces in place of a drain; 0: nothing.
    restart_within_ms: u64,
    /// The first report on this stream that said that the worker stops.
    pub(crate) stopping_seq: Option<u64>,
    pub(crate) stopping_heard: bool,
}

enum Wake<T> {
    /// Some time came; the loop looks which.
    Clock,
    Stop,
    Dialed(Box<Dialed>),
    Message(Result<SessionResponse, Error>),
    Done(T),
}

impl<D: Duties> Engine<D> {
    /// `guard` is the one that the duties look at.
    pub(crate) fn new(options: AgentOptions, guard: Arc<Guard>, duties: D) -> Result<Self, Error> {
        let now = guard.clock.now();
        Ok(Self {
            pool: ChannelPool::new(
                options.calls.transport.clone(),
                options.endpoints.credentials(),
            ),
            guard,
            duties,
            node: None,
            lease: None,
            is_lapsed: false,
            born_at: now,
            ttl: Duration::ZERO,
            leader_term: 0,
            process: random16()?.iter().map(|byte| format!("{byte:02x}")).collect(),
            session_number: 1,
            group_identity: GroupIdentity::default(),
            dialer: Dialer::new(&options.endpoints, options.calls.pause_min),
            dial: None,
            link: None,
            is_registered: false,
            renew_every: options.calls.attempt_timeout,
            next_report: now,
            ack_seq: None,
            seq: 0,
            drain_until: None,
            may_restart: false,
            restart_within_ms: 0,
            stopping_seq: None,
            stopping_heard: false,
            options,
        })
    }

    pub(crate) async fn run(mut self, stop: CancellationToken) -> Result<(), Error> {
        let ended = self.serve(&stop).await;
        self.guard.close();
        self.duties.end().await;
        ended
    }

    async fn serve(&mut self, stop: &CancellationToken) -> Result<(), Error> {
        loop {
            // This process may have been stopped since the last step: the clock comes first.
            if self.lease_is_over() && !self.is_lapsed {
                self.lapse().await?;
                continue;
            }
            if let Some(drained) = self.may_leave() {
                self.leave(drained).await;
                return Ok(());
            }
            if !self.group_identity.is_settled {
                stop.run_until_cancelled(self.group_identity.settle(&self.options)).await;
            }
            self.report_if_due().await?;
            self.dial_if_needed();
            let wake = self.wake(stop).await;
            // What woke us is worth nothing if the session ended meanwhile.
            if !self.lease_is_over() || self.duties.outlives_lease() {
                self.handle(wake).await?;
            }
        }
    }

    async fn wake(&mut self, stop: &CancellationToken) -> Wake<D::Done> {
        let fence_at = self.lease.as_ref().map(Lease::fence_at).filter(|_| !self.is_lapsed);
        let clock = [fence_at, self.drain_until, self.link.is_some().then_some(self.next_report)];
        let clock = clock.into_iter().flatten().min();
        let is_stopping = self.drain_until.is_some();
        let Self { dial, link, duties, guard, .. } = self;
        tokio::select! {
            biased;
            () = until(&guard.clock, clock) => Wake::Clock,
            () = stop.cancelled(), if !is_stopping => Wake::Stop,
            dialed = dialed(dial) => Wake::Dialed(Box::new(dialed)),
            message = next_message(link) => Wake::Message(message),
            done = duties.next() => Wake::Done(done),
        }
    }

    async fn handle(&mut self, wake: Wake<D::Done>) -> Result<(), Error> {
        match wake {
            Wake::Clock => {}
            Wake::Stop => {
                self.drain_until = Some(self.now() + self.options.drain_timeout);
                self.next_report = self.now();
                let within = self.duties.restart_within().filter(|_| self.may_restart);
                let within_ms = within.unwrap_or_default().as_millis();
                self.restart_within_ms = u64::try_from(within_ms).unwrap_or(u64::MAX);
                if self.restart_within_ms == 0 {
                    self.tell(&AgentEvent::Draining);
                }
            }
            Wake::Dialed(dialed) => match *dialed {
                Ok(link) => {
                    self.link = Some(link);
                    // The registration must be answered by then.
                    self.next_report = self.now() + self.options.calls.attempt_timeout;
                    self.duties.stream_opened();
                }
                Err((address, error)) => self.lost(&address, error).await?,
            },
            Wake::Message(Ok(message)) => self.incoming(message).await?,
            Wake::Message(Err(error)) => self.lost_link(error).await?,
            Wake::Done(done) => self.duties.done(done),
        }
        Ok(())
    }

    /// No renewal was confirmed in time.
    async fn lapse(&mut self) -> Result<(), Error> {
        if !self.duties.outlives_lease() {
            return self.fence(FenceCause::Silence).await;
        }
        self.is_lapsed = true;
        // A registration that is under way does not name what is kept.
        self.hang_up();
        self.group_identity.session_ended();
        let coordinator = self.options.endpoints.addresses().join(",");
        let error = format!("{}; keeping what is loaded", FenceCause::Silence);
        self.tell(&AgentEvent::Disconnected { coordinator, error });
        Ok(())
    }

    /// Ends the session and its stream: the next registration is for another.
    pub(crate) async fn fence(&mut self, cause: FenceCause) -> Result<(), Error> {
        self.hang_up();
        self.end_session(cause).await;
        // Only a leader that commits can answer a new registration: its term is the one to trust.
        self.leader_term = 0;
        self.session_number += 1;
        self.group_identity.session_ended();
        self.dialer.session_ended(self.now().duration_since(self.born_at) < self.ttl);
        Ok(())
    }

    /// Nothing is served under the session once this returns.
    pub(crate) async fn end_session(&mut self, cause: FenceCause) {
        self.guard.close();
        let stopped = self.duties.end_session().await;
        (self.lease, self.is_lapsed) = (None, false);
        if let Some((node_id, node_epoch)) = self.node.take() {
            self.tell(&AgentEvent::Fenced { node_id, node_epoch, cause, stopped });
        }
    }

    /// Gives the stream up, with all that waited for an answer on it.
    fn hang_up(&mut self) {
        (self.link, self.dial, self.is_registered) = (None, None, false);
        (self.ack_seq, self.stopping_seq) = (None, None);
        if let Some(lease) = self.lease.as_mut() {
            lease.forget_sent();
        }
    }

    pub(crate) async fn lost_link(&mut self, error: Error) -> Result<(), Error> {
        let address = self.link.as_ref().map(|link| link.address.clone()).unwrap_or_default();
        self.lost(&address, error).await
    }

    /// A stream could not be opened or broke. The session may live on over another one.
    async fn lost(&mut self, address: &str, error: Error) -> Result<(), Error> {
        let was_registered = self.is_registered;
        self.hang_up();
        self.pool.failed(address, &error);
        self.group_identity.refused(&self.options, address, &error);
        match error.kind() {
            ErrorKind::Invalid => return Err(error),
            ErrorKind::Precondition if self.node.is_some() => {
                self.dialer.refused(address, &error);
                return self.fence(FenceCause::Told(error.to_string())).await;
            }
            _ => {}
        }
        if was_registered {
            self.dialer.broke(address, &error);
            let (coordinator, error) = (address.to_owned(), error.to_string());
            self.tell(&AgentEvent::Disconnected { coordinator, error });
        } else {
            tracing::debug!(address, %error, "no session here");
            self.dialer.refused(address, &error);
        }
        Ok(())
    }

    fn dial_if_needed(&mut self) {
        if self.link.is_some() || self.dial.is_some() {
            return;
        }
        if self.is_lapsed {
            // A restored group counts its terms anew.
            self.leader_term = 0;
        }
        let (pause, address) = self.dialer.next();
        let seq = self.next_seq();
        let mut register = Register {
            name: self.options.name.clone(),
            address: self.options.address.clone(),
            role: self.options.role.into(),
            version: self.options.version.clone(),
            labels: self.options.labels.clone().into_iter().collect(),
            incarnation: format!("{}#{}", self.process, self.session_number),
            level: PROTOCOL_LEVEL,
            ..Register::default()
        };
        self.group_identity.show(&mut register);
        self.duties.register(&mut register, self.is_lapsed);
        let channel = self.pool.channel(&address);
        // A coordinator that hangs must not cost the time in which the others could be asked.
        let limit = self.options.calls.attempt_timeout.min(self.renew_every / 2).max(DIAL_MIN);
        let clock = self.guard.clock.clone();
        self.dial = Some(Box::pin(async move {
            sleep(pause).await;
            match channel {
                Ok(channel) => Link::open(address, channel, seq, register, limit, &clock).await,
                Err(error) => Err((address, error)),
            }
        }));
    }

    async fn report_if_due(&mut self) -> Result<(), Error> {
        let now = self.now();
        if self.link.is_none() {
            return Ok(());
        }
        if !self.is_registered {
            if now >= self.next_report {
                return self.lost_link(self.silent("no answer to a registration")).await;
            }
            return Ok(());
        }
        let unanswered = self.lease.as_ref().and_then(Lease::unanswered_since);
        if unanswered.is_some_and(|since| now >= since + self.renew_every) {
            return self.lost_link(self.silent("no answer to a renewal")).await;
        }
        let acks_wait = self.duties.has_unsent() && self.ack_seq.is_none();
        if now >= self.next_report || acks_wait {
            return self.report(now).await;
        }
        Ok(())
    }

    async fn report(&mut self, now: Instant) -> Result<(), Error> {
        let (Some((node_id, node_epoch)), Some(_)) = (self.node, &self.link) else {
            return Ok(());
        };
        let seq = self.next_seq();
        if self.duties.has_unsent() {
            self.ack_seq = Some(seq);
        }
        let stopping = self.drain_until.is_some();
        if stopping && self.stopping_seq.is_none() {
            self.stopping_seq = Some(seq);
        }
        let mut report = Report { node_id, node_epoch, stopping, ..Report::default() };
        self.duties.report(seq, &mut report);
        if let Some(lease) = self.lease.as_mut() {
            lease.sent(seq, now);
        }
        self.next_report = now + self.renew_every;
        if self.link.as_ref().is_some_and(|link| link.send(seq, Body::Report(report))) {
            return Ok(());
        }
        self.lost_link(self.silent("the coordinator does not read")).await
    }

    /// Whether a graceful stop is complete, and if so whether everything was moved elsewhere.
    fn may_leave(&self) -> Option<bool> {
        let until = self.drain_until?;
        if self.node.is_none() {
            return Some(true);
        }
        let is_restart = self.restart_within_ms > 0;
        if (is_restart && self.is_registered) || (self.is_lapsed && !self.is_registered) {
            return Some(false);
        }
        if self.stopping_heard && self.duties.is_idle() {
            return Some(true);
        }
        (self.now() >= until).then_some(false)
    }

    async fn leave(&mut self, drained: bool) {
        self.guard.close();
        self.duties.end().await;
        if let (Some((node_id, node_epoch)), Some(mut link)) = (self.node, self.link.take()) {
            let restart_within_ms = self.restart_within_ms;
            let last = Report { node_id, node_epoch, restart_within_ms, ..Report::default() };
            if (restart_within_ms == 0 || link.send(self.next_seq(), Body::Report(last)))
                && link.send(self.next_seq(), Body::Goodbye(Goodbye { node_id, node_epoch }))
            {
                // The coordinator ends the stream once the goodbye is in the log.
                let end = async { while link.next().await.is_ok() {} };
                let _ = timeout(self.options.calls.attempt_timeout, end).await;
            }
        }
        self.tell(&AgentEvent::Left { drained });
    }

    /// All times in here are of this clock.
    pub(crate) fn now(&self) -> Instant {
        self.guard.clock.now()
    }

    fn lease_is_over(&self) -> bool {
        self.lease.as_ref().is_some_and(|lease| lease.is_over(self.now()))
    }

    fn silent(&self, detail: &'static str) -> Error {
        let address = self.link.as_ref().map(|link| link.address.as_str());
        Error::unreachable(address.unwrap_or_default(), detail)
    }

    fn next_seq(&mut self) -> u64 {
        self.seq += 1;
        self.seq
    }

    pub(crate) fn tell(&self, event: &AgentEvent) {
        self.options.observer.tell(event);
    }
}

impl<D: Duties> Drop for Engine<D> {
    fn drop(&mut self) {
        self.guard.close();
    }
}

async fn until(clock: &Clock, at: Option<Instant>) {
    match at {
        Some(at) => clock.until(at).await,
        None => std::future::pending().await,
    }
}

async fn dialed(dial: &mut Option<BoxFuture<'static, Dialed>>) -> Dialed {
    match dial.as_mut() {
        Some(future) => {
            let dialed = future.await;
            *dial = None;
            dialed
        }
        None => std::future::pending().await,
    }
}

async fn next_message(link: &mut Option<Link>) -> Result<SessionResponse, Error> {
    match link.as_mut() {
        Some(link) => link.next().await,
        None => std::future::pending().await,
    }
}
