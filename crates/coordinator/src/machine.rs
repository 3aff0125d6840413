//! The state as a machine of the raft crate: decode, apply, publish.
//! No rule of the domain and no IO lives here. Called by the raft crate's applier only.

use std::cell::RefCell;
use std::convert::identity;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use raft::{
    EntryMeta, Fault, Machine, Reply, RestoreError, SectionReader, SectionWriter, SnapshotError,
    SnapshotJob,
};
use state::codec::CodecError;
use state::command::{Command, Request};
use state::epoch::{Term, Timestamp};
use state::keys::command::KeysCommand;
use state::keys::memory::{Memory, Shortage};
use state::outcome::Outcome;
use state::serving::command::QueryCommand;
use state::snapshot::DigestMismatch;
use state::{Context, State};

use crate::history::History;
use crate::repacking::Repacking;
use crate::replay::room;
use crate::view::{Applied, Publisher};

/// The outcomes of one entry, one for each command, in order.
#[derive(Debug)]
pub struct Outcomes(pub Vec<Outcome>);

/// Applies entries to the state and publishes what came of them.
#[derive(Debug)]
pub struct StateMachine {
    state: State,
    /// Entries since the last view.
    unpublished: Vec<(u64, Arc<Outcomes>)>,
    /// Whether all of their commands were transactions on keys.
    is_keys_only: bool,
    /// The last body that was judged quick or not, and its commands: it is applied next.
    judged: RefCell<Option<(Vec<u8>, Vec<Request>)>>,
    publisher: Publisher,
    history: Arc<History>,
    level: Arc<AtomicU32>,
    budget: memory::Budget,
    repacking: Repacking,
    /// Of the entries since the last view.
    unpublished_bytes: usize,
}

impl StateMachine {
    /// A machine with this state, publishing to the given places.
    #[must_use]
    pub fn new(state: State, publisher: Publisher, history: Arc<History>) -> Self {
        Self {
            state,
            unpublished: Vec::new(),
            is_keys_only: true,
            judged: RefCell::default(),
            publisher,
            history,
            level: Arc::default(),
            budget: memory::Budget::default(),
            repacking: Repacking::default(),
            unpublished_bytes: 0,
        }
    }

    /// It stops rather than take a state that cannot be in this memory.
    #[must_use]
    pub fn within(self, budget: memory::Budget) -> Self {
        Self { budget, ..self }
    }

    /// Follows the level of the state.
    #[must_use]
    pub fn level(&self) -> Arc<AtomicU32> {
        Arc::clone(&self.level)
    }

    fn publish(&mut self, index: u64, term: u64) {
        self.level.store(self.state.level(), Ordering::Relaxed);
        if std::mem::replace(&mut self.is_keys_only, true) {
            self.publisher.publish_keys(self.state.clone(), index, term);
        } else {
            self.publisher.publish(self.state.clone(), index, term);
        }
        let entries = std::mem::take(&mut self.unpublished);
        self.publisher.announce(Applied { entries, key_revision: self.state.keys().revision() });
    }

    fn run(&mut self, index: u64, context: &Context, batch: Vec<Request>) -> Vec<Outcome> {
        let mut outcomes = Vec::with_capacity(batch.len());
        for request in batch {
            self.is_keys_only &= is_transaction(&request.command);
            self.budget.make_room(applying_bytes(&self.state, &request.command));
            let before = ends_sessions(&request.command).then(|| self.state.clone());
            let mut outcome = self.state.apply(context, &request);
            if let Outcome::Accepted(receipt) = &mut outcome {
                if let Some(before) = before {
                    self.history.ended.note(&before, &receipt.record);
                }
                self.history.ended.note_rival(&receipt.record);
                Arc::make_mut(&mut receipt.record).strip_for_readers();
                self.history.push(index, Arc::clone(&receipt.record));
            }
            outcomes.push(outcome);
        }
        outcomes
    }
}

/// Whether the state may lose nodes by this command: who they were is only in the one before.
const fn ends_sessions(command: &Command) -> bool {
    match command {
        Command::RegisterSession(_)
        | Command::Revoke { .. }
        | Command::ExpireSession { .. }
        | Command::Query(QueryCommand::Restart { .. })
        | Command::NodeExited { .. } => true,
        Command::LeaderStart { .. }
        | Command::SessionsObserved { .. }
        | Command::SetStopping { .. }
        | Command::UnsetStopping { .. }
        | Command::WatchChannels(_)
        | Command::MarkDropped { .. }
        | Command::RemoveChannel { .. }
        | Command::Release { .. }
        | Command::NodeAck(_)
        | Command::OpTimeout { .. }
        | Command::ExtendDeadline { .. }
        | Command::CommitMeta { .. }
        | Command::EffectDone { .. }
        | Command::Place(_)
        | Command::Freeze { .. }
        | Command::Thaw { .. }
        | Command::SetPolicy { .. }
        | Command::SetLevel { .. }
        | Command::Tick
        | Command::RegisterCleaner { .. }
        | Command::DeregisterCleaner { .. }
        | Command::Query(_)
        | Command::Balance(_)
        | Command::Keys(_)
        | Command::Checked(_)
        | Command::RecordOutage { .. }
        | Command::SetClock { .. }
        | Command::Access(_) => false,
    }
}

/// What apply allocates for a command beyond a multiple of its own size, about.
pub(crate) fn applying_bytes(state: &State, command: &Command) -> u64 {
    match command {
        Command::Keys(command) => state.keys().applying_bytes(command),
        Command::Checked(checked) => state.keys().applying_bytes(&checked.command),
        _ => 0,
    }
}

pub(crate) fn is_transaction(command: &Command) -> bool {
    matches!(command, Command::Keys(KeysCommand::Transact(_)))
        || matches!(command, Command::Checked(it) if matches!(it.command, KeysCommand::Transact(_)))
}

impl Machine for StateMachine {
    fn apply(&mut self, meta: &EntryMeta, body: &[u8]) -> Result<Reply, Fault> {
        let (context, batch) = match self.judged.get_mut().take_if(|(bytes, _)| bytes == body) {
            Some((_, batch)) => (context_of(meta), batch),
            None => decode(meta, body)?,
        };
        let count = batch.len();
        // Apply is total; should it panic all the same, every member would at this index.
        let run = AssertUnwindSafe(|| self.run(meta.index, &context, batch));
        let outcomes = catch_unwind(run).map_err(|_| {
            let detail = format!("while applying {count} commands");
            Fault::Panicked { index: meta.index, detail }
        })?;
        let fits = self.budget.limit().map_or(Ok(()), |it| self.state.fits(Memory(it)));
        fits.map_err(|shortage| Fault::Memory(too_large(shortage)))?;
        self.unpublished_bytes += body.len();
        let outcomes = Arc::new(Outcomes(outcomes));
        self.unpublished.push((meta.index, Arc::clone(&outcomes)));
        Ok(Reply(outcomes))
    }

    fn is_quick(&self, stamp_ms: u64, body: &[u8]) -> bool {
        let Ok(batch) = state::codec::decode_batch(body) else { return false };
        let is_quick = self.state.is_quick(Timestamp(stamp_ms), &batch);
        self.judged.replace(Some((body.to_vec(), batch)));
        is_quick
    }

    fn applied(&mut self, index: u64, term: u64) {
        if !self.unpublished.is_empty() {
            let written_bytes = std::mem::take(&mut self.unpublished_bytes);
            self.repacking.step(&mut self.state, &self.budget, written_bytes);
            self.publish(index, term);
        } else {
            self.publisher.advance(index, term);
        }
    }

    fn witness(&self) -> [u8; 16] {
        self.state.witness().0
    }

    fn digest(&self) -> [u8; 16] {
        self.state.digest().0
    }

    fn snapshot(&self) -> Box<dyn SnapshotJob> {
        job(self.state.clone())
    }

    fn vacate(&mut self) {
        self.publisher.vacate();
        self.unpublished.clear();
        self.state = State::new(0);
    }

    fn restore(
        &mut self,
        index: u64,
        term: u64,
        sections: &mut dyn SectionReader,
    ) -> Result<(), RestoreError> {
        self.state = read_within(sections, self.budget.limit().map(Memory), identity)?;
        self.unpublished.clear();
        self.is_keys_only = false;
        self.history.restored(self.state.revision());
        self.publish(index, term);
        Ok(())
    }
}

/// The commands of an entry, with what apply may know of it.
///
/// # Errors
/// [`Fault::Entry`] when the body is no batch of commands.
pub(crate) fn decode(meta: &EntryMeta, body: &[u8]) -> Result<(Context, Vec<Request>), Fault> {
    let batch = state::codec::decode_batch(body)
        .map_err(|error| Fault::Entry { index: meta.index, detail: error.to_string() })?;
    Ok((context_of(meta), batch))
}

const fn context_of(meta: &EntryMeta) -> Context {
    Context { term: Term(meta.term), now: Timestamp(meta.stamp_ms) }
}

/// Reads a whole state, section by section.
///
/// # Errors
/// [`RestoreError`] when a section cannot be read, or the state in them is not sound.
pub fn read_state(sections: &mut dyn SectionReader) -> Result<State, RestoreError> {
    read_within(sections, room::left(), room::lacks)
}

fn read_within(
    sections: &mut dyn SectionReader,
    memory: Option<Memory>,
    lacks: fn(Shortage) -> Shortage,
) -> Result<State, RestoreError> {
    let refused = |error| match error {
        CodecError::Memory(shortage) => RestoreError::Memory(too_large(lacks(shortage))),
        other => RestoreError::Refused(other.to_string()),
    };
    let mut restore = state::snapshot::Restore::within(memory);
    while let Some((kind, bytes)) = sections.section()? {
        restore.section(kind, &bytes).map_err(refused)?;
    }
    restore.finish().map_err(refused)
}

pub(crate) fn too_large(shortage: Shortage) -> String {
    format!("{shortage}: {}", memory::guest::advice())
}

/// Joins what can go wrong on the side of the state with what can on the side of the file.
struct Unwritten(SnapshotError);

impl From<SnapshotError> for Unwritten {
    fn from(error: SnapshotError) -> Self {
        Self(error)
    }
}

impl From<DigestMismatch> for Unwritten {
    fn from(error: DigestMismatch) -> Self {
        Self(SnapshotError::Inconsistent(error.to_string()))
    }
}

/// What writes this state as a snapshot.
pub fn job(state: State) -> Box<dyn SnapshotJob> {
    Box::new(Job { state })
}

struct Job {
    state: State,
}

impl SnapshotJob for Job {
    fn write(self: Box<Self>, out: &mut dyn SectionWriter) -> Result<(), SnapshotError> {
        let written: Result<(), Unwritten> =
            state::snapshot::write(&self.state, &mut |kind, bytes| Ok(out.section(kind, bytes)?));
        written.map_err(|unwritten| unwritten.0)
    }

    fn digest(&self) -> [u8; 16] {
        self.state.digest().0
    }

    fn witness(&self) -> [u8; 16] {
        self.state.witness().0
    }
}
