//! The keys of a state, and what only changes where they lie in memory.

use super::State;
use crate::keys::{Keys, Repack};

impl State {
    /// What etcd keeps for others.
    #[must_use]
    pub const fn keys(&self) -> &Keys {
        &self.keys
    }

    /// For a replay: a put whose result is in `like` takes it from there, and allocates no entry.
    /// The state keeps `like` alive, until it is given empty keys instead.
    pub fn share_keys_with(&mut self, like: &Keys) {
        self.keys.share_with(like);
    }

    /// Moves about so many bytes of keys and values to new places on the heap. Returns where to go
    /// on; none: that was the rest.
    pub fn repack_keys(&mut self, from: Repack, bytes: u64) -> Option<Repack> {
        self.keys.repack(from, bytes)
    }

    /// The same with other keys. Its digest no longer fits, so it is only to be read.
    #[must_use]
    pub fn with_keys(&self, keys: Keys) -> Self {
        Self { keys, ..self.clone() }
    }

    /// A copy that keeps no keys alive. Only for comparing: its digest still counts them.
    #[must_use]
    pub fn without_keys(&self) -> Self {
        Self { keys: Keys::default(), ..self.clone() }
    }
}
