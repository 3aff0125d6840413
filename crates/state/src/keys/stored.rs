//! The key space as records: for snapshots, the digest and the invariants.

use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use super::beside::Beside;
use super::changes::ChangeIndex;
use super::history::{History, LeanChange, lean_size};
use super::milvus::diary::{Happening, Note, NoteId};
use super::milvus::loss::Loss;
use super::range::Found;
use super::record::{Change, ChangeId, Entry, Lease, LeaseId};
use super::tables::{Counter, Derived, Entries, Keys, Present};
use super::undo::Reversal;
use crate::codec::CodecError;
use crate::digest::{Sum, Table};
use crate::maps::FromSorted;
use crate::octets::Octets;
use crate::snapshot::{self, LEAN_CHANGES, LOST_KEYS, NOTES, Out, STAGED_KEYS};
use crate::{legacy, weight};

/// What to show in place of a key's value; none: the value.
pub type Mask<'a> = &'a dyn Fn(&[u8], &[u8]) -> Option<Octets>;

/// Entries by key.
pub(crate) const ENTRIES: u16 = 32;
/// What writes did, as far back as it is kept; only below the level that has [`LEAN_CHANGES`].
const CHANGES: u16 = 33;
/// Leases by number.
const LEASES: u16 = 34;
/// Counters.
const COUNTERS: u16 = 35;

/// Records of the key space of a whole state, each table ascending by key.
#[derive(Debug, Default)]
pub struct Records {
    /// The entries before `entries`, section by section. One list would double as it grows, and
    /// would be there beside the whole tree.
    pub earlier: Vec<Vec<(Octets, Arc<Entry>)>>,
    pub entries: Vec<(Octets, Arc<Entry>)>,
    pub changes: Vec<(ChangeId, Change)>,
    pub lean_changes: Vec<LeanChange>,
    pub leases: Vec<(LeaseId, Lease)>,
    pub counters: Vec<(Counter, u64)>,
    pub notes: Vec<(NoteId, Arc<Note>)>,
    pub staged: Vec<(Octets, Reversal)>,
    pub lost: Vec<(Octets, Loss)>,
    /// If there is one, the entries go there.
    pub beside: Option<Beside>,
}

/// What the records of a snapshot take in memory.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Taken {
    pub(crate) weight: u64,
    pub(crate) history: u64,
}

impl Keys {
    /// A key space of these records, in a state of this level.
    pub(crate) fn from_records(records: Records, level: u32) -> Self {
        let entries = match records.beside {
            Some(beside) => beside.entries,
            None => {
                let all = records.earlier.into_iter().flatten().chain(records.entries);
                all.map(|(key, entry)| Present(key, entry)).collect()
            }
        };
        let history = if records.lean_changes.is_empty() {
            History::of(records.changes, legacy::history_is_lean(level))
        } else {
            History::of_lean(records.lean_changes, entries.iter().map(Present::found))
        };
        let mut keys = Self {
            entries,
            history,
            leases: crate::maps::from_sorted(records.leases),
            counters: FromSorted::from_sorted(records.counters),
            notes: records.notes.into_iter().collect(),
            staged: FromSorted::from_sorted(
                records.staged.into_iter().map(|it| (it.0, it.1.into())),
            ),
            lost: records.lost.into_iter().collect(),
            derived: Derived::default(),
            like: Entries::default(),
        };
        keys.derived = keys.derived_of_records();
        keys
    }

    /// Whether what is derived is as it must be.
    pub(crate) fn is_derived(&self) -> bool {
        let history = &self.history;
        self.derived == self.derived_of_records()
            && history.bytes == history.clone().counted().bytes
            && history.indexed().eq(ChangeIndex::of(&history.log).0.iter())
    }

    fn derived_of_records(&self) -> Derived {
        let mut derived = Derived::default();
        self.entries().for_each(|(key, entry)| derived.entry(key, entry, true));
        derived
    }

    #[cfg(feature = "internals")]
    pub(crate) const fn derived(&self) -> (&Derived, u64) {
        (&self.derived, self.history.bytes)
    }

    pub(super) fn entries(&self) -> impl Iterator<Item = Found<'_>> {
        self.entries.iter().map(Present::found)
    }

    fn counters(&self) -> impl Iterator<Item = (Counter, u64)> {
        self.counters.iter().map(|(counter, count)| (*counter, *count))
    }

    /// Adds all records to a sum.
    pub(crate) fn sum(&self, sum: &mut Sum) {
        sum.add_all(Table::KeyEntries, self.entries());
        sum.add_all(Table::KeyChanges, self.history.full_records());
        sum.add_all(Table::KeyChanges, self.history.lean_records());
        sum.add_all(Table::Leases, self.leases.iter());
        sum.add_all(Table::KeyCounters, self.counters());
        sum.add_all(Table::Notes, self.notes.iter());
        sum.add_all(Table::StagedKeys, self.reversals());
        sum.add_all(Table::LostKeys, self.lost.iter());
    }

    /// Every record with all its fields, behind the name of its table.
    pub(crate) fn lines<'a>(&'a self, mask: Mask<'a>) -> impl Iterator<Item = String> {
        let shown = move |key: &[u8], entry: &Arc<Entry>| match mask(key, &entry.value) {
            Some(mask) => Arc::new(Entry { value: mask.into(), ..Entry::clone(entry) }),
            None => Arc::clone(entry),
        };
        let entries =
            self.entries().map(move |(key, it)| format!("keys {key:?}: {:?}", shown(key, it)));
        let changes = self.changes().iter().map(move |(at, it)| {
            let [before, after] =
                [&it.before, &it.after].map(|entry| Some(shown(&it.key, entry.as_ref()?)));
            format!("key_changes {at}: {:?}", Change { key: it.key.clone(), before, after })
        });
        let leases = self.leases().map(|(lease, found)| format!("{lease}: {found:?}"));
        let counters = self.counters().map(|(name, it)| format!("key_counters {name:?}: {it}"));
        let notes = self.notes.iter().map(move |(id, note)| {
            let mut note = Note::clone(note);
            if let Happening::Ended { key, session, .. } = &mut note.what
                && let Some(masked) = mask(key, session)
            {
                *session = masked;
            }
            format!("notes {id:?}: {note:?}")
        });
        let staged = self.reversals().map(move |(key, it)| {
            let value = it.value.map(|value| mask(key, &value).unwrap_or(value));
            format!("staged_keys {key:?}: {:?}", Reversal { value, replaces: it.replaces })
        });
        let lost = self.lost.iter().map(|(key, it)| format!("lost_keys {key:?}: {it:?}"));
        entries.chain(changes).chain(leases).chain(counters).chain(notes).chain(staged).chain(lost)
    }

    /// Hands out the tables in order, but for [`Self::write_last`].
    pub(crate) fn write<E>(&self, out: &mut Out<'_, E>, sum: &mut Sum) -> Result<(), E> {
        snapshot::table(out, ENTRIES, sum, Table::KeyEntries, self.entries())?;
        snapshot::table(out, CHANGES, sum, Table::KeyChanges, self.history.full_records())?;
        snapshot::table(out, LEASES, sum, Table::Leases, self.leases.iter())?;
        snapshot::table(out, COUNTERS, sum, Table::KeyCounters, self.counters()).map(drop)
    }

    /// Sections ascend by kind, and these are behind the users.
    pub(crate) fn write_last<E>(&self, out: &mut Out<'_, E>, sum: &mut Sum) -> Result<u64, E> {
        snapshot::table(out, LEAN_CHANGES, sum, Table::KeyChanges, self.history.lean_by_key())?;
        snapshot::table(out, NOTES, sum, Table::Notes, self.notes.iter())?;
        snapshot::table(out, STAGED_KEYS, sum, Table::StagedKeys, self.reversals())?;
        snapshot::table(out, LOST_KEYS, sum, Table::LostKeys, self.lost.iter())
    }

    /// All records, to build another state from.
    #[cfg(feature = "internals")]
    pub fn to_records(&self) -> Records {
        Records {
            earlier: Vec::new(),
            entries: self.entries().map(|(key, entry)| (key.clone(), Arc::clone(entry))).collect(),
            changes: self.changes().iter().map(|(at, it)| (*at, Change::clone(it))).collect(),
            lean_changes: Vec::new(),
            leases: self.leases.iter().map(|(id, lease)| (*id, *lease)).collect(),
            counters: self.counters().collect(),
            notes: self.notes.clone().into_iter().collect(),
            staged: self.reversals().map(|(key, it)| (key.clone(), it)).collect(),
            lost: self.lost.clone().into_iter().collect(),
            beside: None,
        }
    }
}

impl Records {
    /// Takes a section and adds its records to the sum; false: it is of another kind.
    pub(crate) fn section(
        &mut self,
        kind: u16,
        payload: &[u8],
        sum: &mut Sum,
        taken: &mut Taken,
    ) -> Result<bool, CodecError> {
        let (full, lean) = (self.changes.len(), self.lean_changes.len());
        match kind {
            ENTRIES => self.more_entries(payload, sum, &mut taken.weight)?,
            CHANGES => snapshot::records(payload, sum, Table::KeyChanges, &mut self.changes)?,
            LEASES => snapshot::records(payload, sum, Table::Leases, &mut self.leases)?,
            COUNTERS => snapshot::records(payload, sum, Table::KeyCounters, &mut self.counters)?,
            LEAN_CHANGES => {
                snapshot::records(payload, sum, Table::KeyChanges, &mut self.lean_changes)?;
            }
            NOTES => snapshot::records(payload, sum, Table::Notes, &mut self.notes)?,
            STAGED_KEYS => snapshot::records(payload, sum, Table::StagedKeys, &mut self.staged)?,
            LOST_KEYS => snapshot::records(payload, sum, Table::LostKeys, &mut self.lost)?,
            _ => return Ok(false),
        }
        let full = self.changes.iter().skip(full).map(|(_, it)| (&it.key, &it.before));
        let lean = self.lean_changes.iter().skip(lean).map(|((key, _), (before, _))| (key, before));
        let sizes = full.chain(lean).map(|(key, before)| lean_size(key, before.as_deref()));
        taken.history = sizes.fold(taken.history, u64::saturating_add);
        Ok(true)
    }

    fn more_entries(
        &mut self,
        payload: &[u8],
        sum: &mut Sum,
        total: &mut u64,
    ) -> Result<(), CodecError> {
        // The last one stays, since the next has to come after it.
        let done = self.entries.len().saturating_sub(1);
        match &mut self.beside {
            Some(beside) => beside.take(self.entries.drain(..done)),
            None => self.earlier.push(self.entries.drain(..done).collect()),
        }
        let weighed = self.entries.len();
        snapshot::records(payload, sum, Table::KeyEntries, &mut self.entries)?;
        let new = self.entries.iter().skip(weighed);
        let weights = new.map(|(key, it)| weight::of_key(key, &it.value, it.lease().is_some()));
        *total = weights.fold(*total, u64::saturating_add);
        Ok(())
    }

    /// After the last section.
    pub(crate) fn close(&mut self) {
        if let Some(beside) = &mut self.beside {
            beside.take(self.entries.drain(..));
            beside.close();
        }
    }

    /// Whether the history has the format of this level, and the result of every put is there.
    pub(crate) fn fit(&self, level: u32) -> bool {
        let has_records = !(self.staged.is_empty() && self.lost.is_empty());
        if has_records && !legacy::records_losses_and_undos(level) {
            return false;
        }
        if !legacy::history_is_lean(level) {
            return self.lean_changes.is_empty() && self.notes.is_empty();
        }
        let shared = self.beside.iter().flat_map(|it| it.entries.iter()).map(|it| &it.0);
        let own = self.earlier.iter().flatten().chain(&self.entries).map(|(key, _)| key);
        let mut entries = shared.chain(own).peekable();
        let mut by_key = self.lean_changes.chunk_by(|(one, _), (other, _)| one.0 == other.0);
        self.changes.is_empty()
            && by_key.all(|changes| {
                let Some(((key, _), _)) = changes.first() else { return true };
                while entries.next_if(|other| *other < key).is_some() {}
                let results = changes.iter().skip(1).map(|(_, (before, _))| before.is_some());
                let results = results.chain([entries.peek() == Some(&key)]);
                results.eq(changes.iter().map(|(_, (_, exists))| *exists))
            })
    }
}
