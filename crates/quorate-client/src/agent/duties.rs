//! What a session is for: the part of an agent that knows what the coordinator tells this kind of
//! node, and what is to be said of it. Data channels are in data.rs, query items in ../query.
//! Called by engine.rs and incoming.rs.

use std::future::Future;
use std::time::Duration;

use crate::proto::{Directives, Register, Renewed, Report};

/// What a worker does under its session.
pub(crate) trait Duties: Send + 'static {
    /// Something that ended by itself.
    type Done: Send;

    /// The next thing that ended by itself. May be dropped and called again.
    fn next(&mut self) -> impl Future<Output = Self::Done> + Send;

    /// Takes that in.
    fn done(&mut self, done: Self::Done);

    /// Says in a registration what is held. `is_lapsed`: the answer may be another session.
    fn register(&self, register: &mut Register, is_lapsed: bool);

    /// A stream was opened: half a message of an earlier one is worth nothing.
    fn stream_opened(&mut self);

    /// The session, a new one or the same, is registered on this stream. `keep`: how long what was
    /// kept of earlier sessions waits for its directives.
    fn registered(&mut self, node: (u64, u64), keep: Duration);

    /// Takes directives in; false: they do not fit what is held, so the stream cannot be used.
    fn directives(&mut self, directives: Directives) -> bool;

    /// The report with this seq was answered at this revision.
    fn renewed(&mut self, seq: u64, revision: u64, renewed: &Renewed);

    /// Whether something is to be said that was never said, so that a report should not wait.
    fn has_unsent(&self) -> bool;

    /// Completes the report with this seq.
    fn report(&mut self, seq: u64, report: &mut Report);

    /// Nothing is wanted of this worker, nothing runs, and nothing is left to be said.
    fn is_idle(&self) -> bool;

    /// Ends everything, and forgets what was wanted: the session is over. Nothing runs once this
    /// returns; gives how many things had run.
    fn end(&mut self) -> impl Future<Output = usize> + Send;

    /// The same, except for what is kept for the next session.
    fn end_session(&mut self) -> impl Future<Output = usize> + Send {
        self.end()
    }

    /// Whether all goes on when the lease is over, until a coordinator says that the session is.
    fn outlives_lease(&self) -> bool {
        false
    }

    /// Within which time the worker, which is told to stop, will be back.
    fn restart_within(&self) -> Option<Duration> {
        None
    }
}
