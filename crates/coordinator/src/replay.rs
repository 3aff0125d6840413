//! States that are not the running one: of the past, replayed from a snapshot and the log, and what
//! a new group begins with.

mod beside;
pub(crate) mod room;

use input::moments::time;
use raft::{EntryMeta, Fault, Lineage, Replay, RestoreError, SectionReader, Seed};
use state::State;
use state::epoch::{Revision, Timestamp};

pub use self::beside::{Allowance, Beside, Stop};
pub use self::room::Held;
use crate::clock::wall_ms;
use crate::machine::{decode, job, read_state, too_large};

/// A state that is brought to a revision and no further: one entry can hold many commands.
#[derive(Debug)]
pub struct Past {
    /// As far as it has come.
    pub state: State,
    until: Revision,
}

impl Past {
    /// An empty state, to be brought to this revision.
    #[must_use]
    pub fn until(until: Revision) -> Self {
        Self { state: State::new(0), until }
    }
}

impl Replay for Past {
    fn restore(&mut self, sections: &mut dyn SectionReader) -> Result<bool, RestoreError> {
        let state = read_state(sections)?;
        let fits = state.revision() <= self.until;
        if fits {
            self.state = state;
        }
        Ok(fits)
    }

    fn apply(&mut self, meta: &EntryMeta, body: &[u8]) -> Result<(), Fault> {
        apply_until(&mut self.state, meta, body, self.until)
    }

    fn witness(&self) -> Option<[u8; 16]> {
        (self.state.revision() < self.until).then(|| self.state.witness().0)
    }
}

/// Applies the commands of an entry until the state has that revision.
///
/// # Errors
/// When the body cannot be decoded, or the state outgrows the memory of this process.
pub fn apply_until(
    state: &mut State,
    meta: &EntryMeta,
    body: &[u8],
    until: Revision,
) -> Result<(), Fault> {
    let (context, batch) = decode(meta, body)?;
    for request in &batch {
        if state.revision() >= until {
            break;
        }
        state.apply(&context, request);
    }
    let fits = room::left().map_or(Ok(()), |left| state.fits(left));
    fits.map_err(|shortage| Fault::Memory(too_large(room::lacks(shortage))))
}

/// What a group of this generation begins with; none if the state is not of an earlier one.
/// `replaced`: the groups that have had this state, the last one first.
#[must_use]
pub fn seed(state: State, generation: u16, replaced: Vec<String>) -> Option<Seed> {
    let lineage = Lineage::new(replaced, generation, wall_ms(), state.witness().0);
    let state = state.in_generation(generation, Timestamp(wall_ms()))?;
    Some(Seed { term: state.leader().term.0, job: job(state), lineage: Some(lineage) })
}

/// Why a time of day names no single moment. Each of these has its revision, and the time of day of
/// that.
#[must_use]
pub fn ambiguous(moments: impl Iterator<Item = (Revision, u64)>) -> String {
    let one = |(revision, time_ms): (Revision, u64)| {
        format!("{} (written {})", revision.0, time(time_ms))
    };
    format!(
        "the group's clock was set, and has shown that time twice or skipped it. It fits moments \
         whose keys differ, such as the revisions {}. Give a revision instead; `quorate events` \
         lists them",
        Vec::from_iter(moments.map(one)).join(", ")
    )
}
