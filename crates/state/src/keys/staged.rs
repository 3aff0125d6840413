//! The changes of an undo while they wait, and the memory that an undo takes. How they are held may
//! differ between members; what is stored and hashed is their [`Reversal`].

use alloc::boxed::Box;
use alloc::sync::Arc;

use super::record::Entry;
use super::tables::Keys;
use super::undo::Reversal;
use super::value::OWN_BYTES_MAX;
use crate::octets::Octets;
use crate::weight;

/// A place among the staged changes.
const STAGED_BYTES: u64 = 48;
/// The change of a key in the history, and all lists of it.
const CHANGE_BYTES: u64 = 160;

/// A [`Reversal`] that does not copy a value which is in memory anyway.
#[derive(Debug, Clone)]
pub enum Staged {
    /// The key is absent, and gets the value of this entry.
    Deleted(Arc<Entry>),
    Given(Box<Reversal>),
}

/// What an undo allocates on every member, in bytes, about.
#[derive(Debug, Clone, Copy, Default)]
pub struct Needs {
    pub bytes: u64,
    /// The part for deleted keys that only its plan still has.
    pub planned_bytes: u64,
}

impl Staged {
    /// Takes a key from what it is to what it was.
    #[must_use]
    pub fn of(was: Option<&Arc<Entry>>, is: Option<&Entry>) -> Self {
        if let (Some(was), None) = (was, is) {
            return Self::Deleted(Arc::clone(was));
        }
        let (value, replaces) = (was.map(|it| it.value.to_octets()), is.map(|it| it.modified));
        Self::Given(Box::new(Reversal { value, replaces }))
    }

    /// As it is logged and stored.
    #[must_use]
    pub fn reversal(&self) -> Reversal {
        match self {
            Self::Deleted(was) => Reversal { value: Some(was.value.to_octets()), replaces: None },
            Self::Given(reversal) => Reversal::clone(reversal),
        }
    }

    /// None: the key is deleted.
    #[must_use]
    pub fn value(&self) -> Option<&[u8]> {
        match self {
            Self::Deleted(was) => Some(&was.value),
            Self::Given(reversal) => reversal.value.as_deref(),
        }
    }

    /// The state before the commit is still being read, so a short value is there twice.
    fn writing_bytes(&self) -> u64 {
        let copied = self.value().filter(|value| value.len() <= OWN_BYTES_MAX);
        weight::of_key(&[], copied.unwrap_or_default(), false).saturating_add(CHANGE_BYTES)
    }
}

impl From<Reversal> for Staged {
    fn from(reversal: Reversal) -> Self {
        Self::Given(Box::new(reversal))
    }
}

impl Keys {
    /// For these changes to be staged, and then written.
    #[must_use]
    pub fn undo_needs(&self, changes: &[(Octets, Staged)]) -> Needs {
        let mut needs = Needs::default();
        for (key, staged) in changes {
            let value = staged.value().unwrap_or_default();
            let is_put_back = matches!(staged, Staged::Deleted(_));
            let is_kept = is_put_back && self.deleted_with(key, value).is_some();
            let copy = if is_kept { 0 } else { weight::of_key(key, value, false) };
            let parts = [STAGED_BYTES, copy, staged.writing_bytes()];
            needs.bytes = parts.into_iter().fold(needs.bytes, u64::saturating_add);
            if is_put_back {
                needs.planned_bytes = needs.planned_bytes.saturating_add(copy);
            }
        }
        needs
    }

    /// What the commit of the staged changes allocates, in bytes, about.
    #[must_use]
    pub fn undo_commit_bytes(&self) -> u64 {
        self.staged.values().map(Staged::writing_bytes).fold(0, u64::saturating_add)
    }

    pub(super) fn reversals(&self) -> impl Iterator<Item = (&Octets, Reversal)> {
        self.staged.iter().map(|(key, staged)| (key, staged.reversal()))
    }

    /// Shares key and value with the history, if that still has the delete.
    pub(super) fn to_stage(&self, key: &Octets, reversal: &Reversal) -> (Octets, Staged) {
        let value = reversal.value.as_ref().filter(|_| reversal.replaces.is_none());
        match value.and_then(|value| self.deleted_with(key, value)) {
            Some((key, was)) => (key.clone(), Staged::Deleted(Arc::clone(was))),
            None => (key.clone(), reversal.clone().into()),
        }
    }

    fn deleted_with(&self, key: &[u8], value: &[u8]) -> Option<(&Octets, &Arc<Entry>)> {
        let (_, last) = self.history_of(key).next_back()?;
        Some((&last.key, last.before.as_ref().filter(|was| *was.value == *value)?))
    }
}
