//! What every handler gets and gives: the state to read, events to emit, and a verdict. Handlers
//! validate first and emit after: a command that is refused changes nothing.

use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::epoch::{Revision, Term, Timestamp};
use crate::event::Event;
use crate::keys::KeysAnswer;
use crate::keys::record::{Change, ChangeId};
use crate::outcome::{AckOutcome, Facts, RefusedItem, RefusedMove, RefusedStep, Rejection};
use crate::state::State;

/// All that apply may know of the world.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Context {
    /// Raft term of the log entry.
    pub term: Term,
    /// Stamp of the log entry; an older one than the state has seen does not turn the clock back.
    pub now: Timestamp,
}

/// What a handler did, if it did not reject.
pub(crate) enum Verdict {
    /// It emitted.
    Done,
    /// It emitted, and did not take these moves.
    DoneExcept(Vec<RefusedMove>),
    /// The same, of moves and steps of the query side.
    DoneQuery(Vec<RefusedItem>, Vec<RefusedStep>),
    /// It emitted, and judged these acknowledgements.
    DoneAcks(Vec<AckOutcome>),
    /// It emitted, and answers.
    DoneKeys(KeysAnswer),
    /// It emitted nothing: there was nothing to change.
    NoChange(Facts),
}

pub(crate) type Handled = Result<Verdict, Rejection>;

/// Nothing to change, and nothing more to say.
pub(crate) const ALREADY: Handled = Ok(Verdict::NoChange(Facts::Already));

/// One command on its way through a handler: the state to read, and the events so far.
pub(crate) struct Tx<'a> {
    state: &'a mut State,
    context: Context,
    revision: Revision,
    events: Vec<Event>,
    pub(crate) key_changes: Vec<(ChangeId, Arc<Change>)>,
}

impl<'a> Tx<'a> {
    /// `None` when the state has counted all the commands it can.
    pub(crate) fn new(state: &'a mut State, context: Context) -> Option<Self> {
        let revision = state.revision().next()?;
        Some(Self { state, context, revision, events: Vec::new(), key_changes: Vec::new() })
    }

    /// The same command on another state, to see what would happen.
    pub(crate) const fn on<'b>(&self, state: &'b mut State) -> Tx<'b> {
        Tx {
            state,
            context: self.context,
            revision: self.revision,
            events: Vec::new(),
            key_changes: Vec::new(),
        }
    }

    /// Does something, and takes it back unless the states before and after it pass a check.
    pub(crate) fn attempt<T, E>(
        &mut self,
        change: impl FnOnce(&mut Self) -> Result<T, E>,
        check: impl FnOnce(&State, &State) -> Result<(), E>,
    ) -> Result<T, E> {
        let (before, events, changes) =
            (self.state.clone(), self.events.len(), self.key_changes.len());
        let done = change(self)?;
        check(&before, self.state).map(|()| done).inspect_err(|_| {
            *self.state = before;
            self.events.truncate(events);
            self.key_changes.truncate(changes);
        })
    }

    pub(crate) const fn state(&self) -> &State {
        self.state
    }

    /// Raft term of the entry.
    pub(crate) const fn term(&self) -> Term {
        self.context.term
    }

    /// Log time, this command's stamp included.
    pub(crate) const fn now(&self) -> Timestamp {
        self.state.now()
    }

    /// The revision this command gets if it emits.
    pub(crate) const fn revision(&self) -> Revision {
        self.revision
    }

    /// Whether anything was emitted.
    pub(crate) const fn is_empty(&self) -> bool {
        self.events.is_empty()
    }

    /// Applies an event and records it.
    pub(crate) fn emit(&mut self, event: Event) {
        if self.events.is_empty() {
            self.state.begin(self.revision);
            // Most commands have one, and its record is kept for long.
            self.events.reserve_exact(1);
        }
        self.state.evolve(&event);
        self.events.push(event);
    }

    /// Keeps the last changes of keys for the receipt, before the history can drop them.
    pub(crate) fn note_key_changes(&mut self, count: usize) {
        let noted = self.key_changes.len();
        self.key_changes.extend(self.state.keys().changes().last(count));
        self.key_changes.get_mut(noted..).unwrap_or_default().reverse();
    }

    /// What was emitted, in order.
    pub(crate) fn into_events(self) -> Vec<Event> {
        self.events
    }
}
