//! What tests need to look into a state, and to break it in ways that no command can.
//! Called by this crate's tests only; the program is built without it.

use crate::epoch::{Revision, Timestamp};
use crate::event::Event;
use crate::ids::ChannelName;
use crate::{State, Witness};

pub use crate::codec::crc32c;
pub use crate::digest::Sum;
pub use crate::index::Index;
pub use crate::invariants::check_records;
pub use crate::keys::stored::Records as KeysRecords;
pub use crate::maps::from_sorted;
pub use crate::serving::tables::Records;
pub use crate::settings::similar::unknown;
pub use crate::state::tables::{Scalars, Tables};

/// A state of these records, sound or not.
pub fn from_tables(scalars: Scalars, witness: Witness, tables: Tables) -> State {
    State::from_tables(scalars, witness, tables)
}

/// What is not in a table.
pub const fn scalars(state: &State) -> &Scalars {
    state.scalars()
}

/// What is derived from the records of workers and channels.
pub const fn index(state: &State) -> &Index {
    state.index()
}

/// The records of the query side.
pub fn query_records(state: &State) -> Records {
    state.query().to_records()
}

/// Whether both have derived the same from their keys and from their query side.
pub fn derive_the_same(one: &State, other: &State) -> bool {
    one.keys().derived() == other.keys().derived() && one.query().counts == other.query().counts
}

/// Lets log time pass, as the first step of applying a request does.
pub fn advance(state: &mut State, now: Timestamp) {
    state.advance(now);
}

/// Goes to this revision, as an accepted command does before its events.
pub fn begin(state: &mut State, revision: Revision) {
    state.begin(revision);
}

/// Takes in an event that no command has led to.
pub fn evolve(state: &mut State, event: &Event) {
    state.evolve(event);
}

/// Gives the state this fault from now on.
pub const fn poison(state: &mut State, poison: Poison) {
    state.poison = poison;
}

/// What is wrong with this replica.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Poison {
    #[default]
    None,
    /// `evolve` forgets events of this kind.
    Drop(&'static str),
    /// The handler of a leaving node goes through its channels backwards.
    SortBackwards,
}

impl Poison {
    pub(crate) fn drops(self, event: &Event) -> bool {
        matches!(self, Self::Drop(kind) if kind == event.kind())
    }

    pub(crate) fn sort(self, names: &mut [ChannelName]) {
        if self == Self::SortBackwards {
            names.reverse();
        }
    }
}
