//! Everything about a Milvus that has this group as its etcd: what its keys say about it, the
//! [rule](rule) for its start, and the watch over its sessions. Only `guard` and `monitor` touch a
//! running member; in the rest a state and a time go in.

pub mod advice;
mod census;
mod channels;
mod checkup;
mod collections;
pub mod decode;
mod deleted_pause;
pub mod folders;
mod guard;
mod incidents;
pub mod losses;
pub mod missed;
mod monitor;
pub mod names;
pub mod notes;
mod processes;
pub mod reasons;
pub mod records;
mod recovery;
pub mod reserve;
mod roles;
pub mod routine;
pub mod rule;
pub mod secrets;
pub mod session;
pub mod since;
mod space;
pub mod standstill;
mod streaming;
#[cfg(test)]
mod tests;
pub mod undo;
mod values;
mod waiting;
pub mod woodpecker;
mod words;
mod writes;

use std::collections::{BTreeMap, BTreeSet};

use state::State;
use state::epoch::Timestamp;
use state::keys::Keys;
use state::keys::milvus::root_path;
use state::keys::record::{Entry, Hearing, KeyRevision, LeaseId};

pub use census::{Census, Counted};
pub use checkup::{Checkup, Problem};
pub use guard::{Backups, Config, Guard, Look, Port, Sight, Storage, fit_reserve, settings_of};
pub use monitor::Revoking;
pub use space::Space;
pub use words::{counted, shown};

/// Further ones are seen only when they are asked for by name.
const ROOTS_MAX: usize = 1_000;

/// A row with its place: the rows of one Milvus ascend by it, so a page can go on after it.
pub type Placed<Row> = (String, Row);

/// One Milvus at one time.
#[derive(Debug)]
pub struct Milvus<'a> {
    state: &'a State,
    keys: &'a Keys,
    now: Timestamp,
    /// Of its sessions; empty for a past state.
    hearing: BTreeMap<LeaseId, Hearing>,
    /// The meta root and a slash.
    prefix: Vec<u8>,
    /// The meta root, for people.
    pub root: String,
}

impl<'a> Milvus<'a> {
    /// Those with this meta root or root path, ascending; empty: all.
    #[must_use]
    pub fn find(state: &'a State, now: Timestamp, wanted: &str) -> Vec<Self> {
        Self::among(state.keys().milvus_roots(), state, now, wanted)
    }

    /// The same, and those that have no keys any more although their processes have leases.
    #[must_use]
    pub fn find_with_deleted(state: &'a State, now: Timestamp, wanted: &str) -> Vec<Self> {
        let keys = state.keys();
        let running = keys.unregistered().filter(|it| keys.is_renewed(it.lease.lease));
        let deleted =
            BTreeSet::from_iter(running.map(|it| it.root).filter(|it| !keys.is_milvus(it)));
        Self::among(keys.milvus_roots().chain(deleted), state, now, wanted)
    }

    /// Up to which Milvus has reserved its timestamps; 0 if it has not.
    fn own_time_ms(&self) -> u64 {
        let stored = missed::clock(self.keys, self.meta_root());
        stored.and_then(|it| standstill::clock_ms(&it.value)).unwrap_or(0)
    }

    fn among(
        roots: impl Iterator<Item = &'a [u8]>,
        state: &'a State,
        now: Timestamp,
        wanted: &str,
    ) -> Vec<Self> {
        let keys = state.keys();
        let is = |path| shown(path).trim_end_matches('/') == wanted.trim_end_matches('/');
        let roots = roots.filter(|it| wanted.is_empty() || is(*it) || is(root_path(it)));
        let one = |root: &[u8]| Self {
            state,
            hearing: BTreeMap::new(),
            keys,
            now,
            prefix: [root, b"/"].concat(),
            root: shown(root),
        };
        let mut found = Vec::from_iter(roots.take(ROOTS_MAX).map(one));
        found.sort_by(|one, other| one.root.cmp(&other.root));
        found
    }

    fn meta_root(&self) -> &[u8] {
        self.prefix.strip_suffix(b"/").unwrap_or_default()
    }

    /// The present as Milvus' own clocks should show it.
    fn time_of_day(&self) -> u64 {
        self.state.time_of_day(self.now)
    }

    fn written_by_ms(&self, revision: KeyRevision) -> Option<u64> {
        self.state.key_written_by(revision).map(|at| at.0)
    }

    fn key(&self, path: &str) -> Vec<u8> {
        [&self.prefix, path.as_bytes()].concat()
    }

    /// The keys in a folder below the root, each without that beginning.
    fn under(&self, folder: &str) -> impl Iterator<Item = (&'a [u8], &'a Entry)> + use<'a> {
        let prefix = self.key(folder);
        let found = self.keys.starting_at(&prefix);
        found.map_while(move |(key, entry)| Some((key.strip_prefix(&*prefix)?, &**entry)))
    }
}

/// What answers about this state cannot show.
#[must_use]
pub fn remarks(state: &State) -> Vec<String> {
    let (roots, mut remarks) = (state.keys().milvus_roots().take(ROOTS_MAX + 1).count(), vec![]);
    if roots == 0 {
        return vec![String::from("no Milvus has keys in this group")];
    }
    if roots > ROOTS_MAX {
        remarks.push(format!("only the first {ROOTS_MAX} roots are read; ask for others by name"));
    }
    if state.keys().is_importing() {
        remarks.push(String::from("an import is under way: these keys may be incomplete"));
    }
    remarks
}
